// Each call that a blob store makes to its disk fails in turn, and then the disk works again.
import { GrpError } from '@grp/core';
import { createWorld, type Host } from '@grp/sim';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import type { StoreFolder } from '../../src/nodejs/store/files.ts';
import { openSimulated } from './simulated-folder.ts';
import { isIntact, store } from './store-support.ts';

/** Small ones that fill a segment, one for the other log, and one with its own file. */
const sizes = [...Array.from({ length: 18 }, () => 4_000), 9_000, 70_000];
const removedCount = 14;
const blobOf = (number: number): string => String(number).padStart(32, '0');
const diskCalls = new Set(['open', 'list', 'remove', 'sync', 'freeBytes', 'write', 'read', 'size', 'truncate']);

/** The directory and its files, except that the call with this number fails. */
function failingAt(number: number, code: string) {
  const calls = { count: 0 };
  /** For each file that was opened, the users that have not released it yet. */
  const users = new Map<object, number>();
  const wrap = <Target extends object>(target: Target, isFolder: boolean): Target =>
    new Proxy(target, {
      get(_, name: string) {
        const member = (target as Record<string, (...all: unknown[]) => Promise<object>>)[name];
        // Only these calls take a descriptor.
        const canFail = code === 'EMFILE' ? isFolder && ['open', 'list', 'sync'].includes(name) : diskCalls.has(name);
        if (name === 'retain' || name === 'release') {
          return () => {
            users.set(target, (users.get(target) ?? 1) + (name === 'retain' ? 1 : -1));
            return member?.();
          };
        }
        if (!diskCalls.has(name)) return member;
        return async (...given: unknown[]) => {
          if (canFail && ++calls.count === number) throw Object.assign(new Error(code), { code });
          const result = await member?.(...given);
          return name === 'open' ? wrap(result as object, false) : result;
        };
      },
    });
  return { calls, users, through: (folder: StoreFolder) => wrap(folder, true) };
}

/** Stores and removes blobs, so that a segment is sealed and rewritten. Then the power fails. */
async function run(number: number, code: string) {
  const world = createWorld<Host>({ seed: 1, nodes: ['a'], start: (host) => host });
  const settle = async <Value>(promise: Promise<Value>): Promise<Value> => {
    let isOver = false;
    const over = (): void => void (isOver = true);
    promise.then(over, over);
    await world.runUntil(() => isOver, { what: `call ${number}` });
    return promise;
  };
  const { calls, users, through } = failingAt(number, code);
  const known = new Map<number, 'stored' | 'removed' | 'unsure'>();
  const change = async (at: number, to: 'stored' | 'removed', opened: BlobStore): Promise<void> => {
    for (let attempt = 0; attempt < 2 && known.get(at) !== to; attempt++) {
      known.set(at, 'unsure');
      try {
        if (to === 'removed') await opened.remove(blobOf(at));
        else await store(opened, sizes[at] as number, { blob: blobOf(at), isBuffered: false });
        known.set(at, to);
      } catch (cause) {
        if (!(cause instanceof GrpError)) throw cause;
        await new Promise<void>((done) => world.host('a').clock.wakeAt(world.host('a').clock.now() + 300, done));
        opened.status(); // measures the free space again
        await new Promise<void>((done) => world.host('a').clock.wakeAt(world.host('a').clock.now() + 50, done));
      }
    }
  };
  const work = async (opened: BlobStore): Promise<void> => {
    for (const at of sizes.keys()) await change(at, 'stored', opened);
    for (let at = 0; at < removedCount; at++) await change(at, 'removed', opened);
    await opened.settled();
  };
  const opened = await settle(openSimulated(world.host('a'), through)).catch(() => undefined);
  if (opened !== undefined) await settle(work(opened));
  const { failure, compactions } = opened?.status() ?? {};
  // A second close of a descriptor could hit any file that has been opened since, such as a log.
  expect(Math.min(0, ...users.values()), `call ${number}: a file was released too often`).toBe(0);
  world.crash('a', 'host');
  world.restart('a');
  const again = await settle(openSimulated(world.host('a')));
  for (const [at, state] of known) {
    if (state === 'unsure') continue;
    const isThere = again.has(blobOf(at)) && (await settle(isIntact(again, blobOf(at), sizes[at] as number)));
    expect(isThere, `call ${number}, blob ${at}`).toBe(state === 'stored');
  }
  return { callCount: calls.count, failure, compactions, isDone: ![...known.values()].includes('unsure') };
}

const codes = isLong ? ['ENOSPC', 'EIO', 'EMFILE'] : ['ENOSPC', 'EMFILE'];

test.each(codes)('%s at any call loses nothing that was acknowledged', async (code) => {
  const { callCount, ...whole } = await run(0, code);
  expect(whole).toEqual({ failure: undefined, compactions: 1, isDone: true });
  for (let number = 1; number <= callCount; number++) {
    const { failure, isDone } = await run(number, code);
    // The store continues, or says that it has failed. A lack of descriptors only fails one request.
    expect(isDone || (failure !== undefined && code !== 'EMFILE'), `call ${number}`).toBe(true);
  }
});
