// Tests that one slow node does not hold back a cluster. `slowNode` throttles a node's links in one or both directions.
// `checkProgress` then puts a steady load on the other nodes, which must serve it as if the slow node were dead.
import type { Millis } from '@grp/core';
import { pick } from '@grp/core/internal';
import type { Run } from './run.ts';

type AnyRun = Pick<Run<unknown>, 'world' | 'random' | 'count' | 'figure' | 'violate'>;

const directions = ['outgoing', 'incoming', 'both'] as const;

/** How `slowNode` throttles the links. */
export interface SlowLinks {
  /** Bytes per second to or from each other node (default: 1 Mbit/s). */
  readonly bandwidth?: number;
  /** Which links of the node are throttled (default: chosen at random). */
  readonly direction?: (typeof directions)[number] | undefined;
  /**
   * Datagrams are dropped when this many bytes are queued (default: what the link carries in 200 ms, at least 1,500).
   */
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

/** An open-loop load: a call starts every `everyMs`, whether or not the earlier calls have finished. */
export interface SteadyLoad {
  /** Starts one call on a healthy node. It must invoke `succeed` when the call succeeds. */
  readonly call: (succeed: () => void) => void;
  readonly everyMs: Millis;
  /** How long the cluster may take to adapt to the slow node. Calls during this time are not checked (default 15 s). */
  readonly graceMs?: Millis;
  /** How long the load continues after the grace period. */
  readonly durationMs: Millis;
  /** A call that takes longer than this is treated as failed (default 2 s). */
  readonly withinMs?: Millis;
}

const onTimeShareMin = 0.95;

/** Runs the load, and records a violation if fewer than 95 % of the calls after the grace period succeed in time. */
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
