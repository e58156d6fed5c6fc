// The fault of a slow node, and its liveness check. `slowNode` throttles a node's links in one or both directions.
// `checkProgress` runs an open-loop load on the other nodes, which must serve it as well as if that node were dead.
import { pick, type Millis } from '@grp/core';
import type { Run } from './run.ts';

type AnyRun = Pick<Run<unknown>, 'world' | 'random' | 'count' | 'figure' | 'violate'>;

const directions = ['outgoing', 'incoming', 'both'] as const;

/** The links of a slow node. */
export interface SlowLinks {
  /** Bytes per second to or from each other node (default: 1 Mbit/s). */
  readonly bandwidth?: number;
  /** Default: a random one. */
  readonly direction?: (typeof directions)[number] | undefined;
  /** More datagrams are dropped (default: what the link carries in 200 ms). */
  readonly queueBytesMax?: number;
}

/** Throttles the links of one node, until `run.calm()`. */
export function slowNode(run: AnyRun, name: string, links: SlowLinks = {}): void {
  const { bandwidth = 125_000, direction = pick(run.random, directions) } = links;
  const { queueBytesMax = Math.max(1_500, Math.round(bandwidth / 5)) } = links;
  const { network } = run.world;
  if (direction !== 'incoming') network.set({ bandwidth, queueBytesMax }, { from: name });
  if (direction !== 'outgoing') network.set({ bandwidth, queueBytesMax }, { to: name });
  run.count(`slow-${direction}`);
}

/** Calls at a fixed rate, which do not wait for each other. */
export interface SteadyLoad {
  /** Begins one call of a healthy node. It calls `succeed` if and when it has succeeded. */
  readonly call: (succeed: () => void) => void;
  readonly everyMs: Millis;
  /** The time in which the others may still wait for the slow node. These calls are not checked (default 15 s). */
  readonly graceMs?: Millis;
  /** How long the load continues after that. */
  readonly durationMs: Millis;
  /** A later success counts as a failure (default 2 s). */
  readonly withinMs?: Millis;
}

const onTimeShareMin = 0.95;

/** Runs the load. It is a violation if fewer than 95 % of the checked calls succeed in time. */
export function checkProgress(run: AnyRun, load: SteadyLoad): void {
  const { world } = run;
  const { call, everyMs, graceMs = 15_000, durationMs, withinMs = 2_000 } = load;
  for (const endsAt = world.now + graceMs; world.now < endsAt; world.runFor(everyMs)) call(() => {});

  const count = Math.max(1, Math.ceil(durationMs / everyMs));
  const onTime = new Set<number>();
  for (let number = 0; number < count; number++) {
    const dueAt = world.now + withinMs;
    call(() => {
      if (world.now <= dueAt) onTime.add(number);
    });
    world.runFor(everyMs);
  }
  world.runFor(withinMs);

  run.figure('onTimePercent', Math.floor((100 * onTime.size) / count));
  if (onTime.size < onTimeShareMin * count) {
    run.violate('progress', `Beside one slow node, ${onTime.size} of ${count} calls succeeded within ${withinMs} ms.`);
  }
}
