import type { Address, Clock, Logger, NodeId } from '@grp/core';
import { defined } from '@grp/core/internal';
import { createLinks } from '@grp/link';
import { createWorld, type World } from '@grp/sim';
import {
  createGroup,
  createHeartbeatDetector,
  type GroupHandle,
  type GroupOptions,
  type Links,
  type SeedResolver,
} from '../../src/index.ts';
import { decode } from '../../src/protocol/messages.ts';

const port = 7_947;

/** Drops the messages of state comparisons that a member receives. */
function withoutComparisons(links: Links): Links {
  const onReceive: Links['onReceive'] = (listener) =>
    links.onReceive((from, bytes) => {
      if (decode(bytes)?.kind.startsWith('verify-') !== true) listener(from, bytes);
    });
  return { ...links, onReceive };
}

function warningsTo(warnings: string[]): Logger {
  return { log: (level, _, fields) => void (level === 'warn' && warnings.push(String(fields?.['message']))) };
}

/**
 * Whole group members over links on the simulated network; nobody has joined yet. With `streamAfterBytes`, peers with more
 * traffic get streams. Members whose name begins with `deaf` take no part in comparisons.
 */
export function groupWorld(
  names: readonly string[],
  options: (name: string) => GroupOptions = () => ({}),
  seed = 1,
  streamAfterBytes?: number,
  warnings?: string[],
  resolverOf?: (clock: Clock) => SeedResolver,
): World<GroupHandle> {
  return createWorld<GroupHandle>({
    seed,
    nodes: names,
    start: ({ name, incarnation, transport, streams, clock, random, logger }) => {
      const id = `${name}#${incarnation}` as NodeId;
      const carriers = { transport: transport(port), ...(streamAfterBytes && { streams: streams(port) }) };
      const links = createLinks({ ...carriers, clock, random, config: defined({ streamAfterBytes }) });
      const config = { intervalMs: 100, suspectMs: 1_000, hintMs: 400 };
      const detector = createHeartbeatDetector({ links, id, clock, config });
      const defer = (run: () => void): void => void clock.wakeAt(clock.now(), run);
      const own = name.startsWith('deaf') ? withoutComparisons(detector.links) : detector.links;
      const ports = { links: own, detector, clock, random, logger: warnings ? warningsTo(warnings) : logger, defer };
      const resolve = resolverOf?.(clock);
      return createGroup(
        { ...ports, isAddressNew: incarnation === 1, ...defined({ resolve }) },
        { name, id, ...options(name) },
      );
    },
  });
}

export function addressOf(world: World<GroupHandle>, name: string): Address {
  return world.address(name, port);
}

/** The first founds the group, the others join it. */
export async function joinAll(world: World<GroupHandle>): Promise<void> {
  const [first, ...others] = world.names as [string, ...string[]];
  const joins = [world.node(first).join()];
  for (const name of others) joins.push(world.node(name).join([addressOf(world, first)]));
  const count = world.names.length;
  await world.runUntil(() => world.names.every((name) => world.node(name).view?.members.length === count));
  await Promise.all(joins);
}

/** Lets time pass until it settles, and gives what it came to: an error is a value here. */
export async function outcome<Value>(world: World<GroupHandle>, promise: Promise<Value>): Promise<Value | Error> {
  let result: Value | Error | undefined;
  promise.then(
    (value) => (result = value),
    (cause: unknown) => (result = cause as Error),
  );
  let isSettled = false;
  void promise.catch(() => {}).finally(() => (isSettled = true));
  await world.runUntil(() => isSettled, { withinMs: 120_000 });
  return result as Value | Error;
}
