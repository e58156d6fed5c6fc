// The parts of a server, with functions of a program that fail.
import { Readable } from 'node:stream';
import type { GrpError } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { createWorld, type Host } from '@grp/sim';
import { expect, test } from 'vitest';
import { createMetaService, DfsMeta, type MetaServiceOptions } from '../../src/index.ts';
import { createFileServer, openBlobStore, Peers } from '../../src/nodejs/index.ts';
import { InlineWriter } from '../../src/nodejs/store/inline-writer.ts';
import { scrub } from '../../src/nodejs/store/scrub.ts';
import { blobId, sha256 } from '../support.ts';
import { memoryLog } from './cluster.ts';
import { openSimulated } from './simulated-folder.ts';

const thrower = (): never => {
  throw new Error('mine');
};
const rejecter = async (): Promise<never> => thrower();

async function onHost(story: (host: Host, errors: GrpError[], onError: (error: GrpError) => void) => Promise<void>) {
  const world = createWorld({ seed: 1 });
  const errors: GrpError[] = [];
  let reported: Promise<void> | undefined;
  let isOver = false;
  world.addNode('n1', (host) => {
    reported = story(host, errors, (error) => errors.push(error)).finally(() => (isOver = true));
    reported.catch(() => {});
  });
  await world.runUntil(() => isOver, { withinMs: 600_000 });
  await reported;
}

function serviceOf({ clock, random }: Host, options: Partial<MetaServiceOptions>) {
  const meta = options.meta ?? new DfsMeta();
  return createMetaService({
    meta,
    log: memoryLog(meta),
    membership: { up: () => ['n1', 'n2'], onChange: () => () => {} },
    orders: { copy: rejecter, verify: thrower, remove: rejecter },
    clock,
    random,
    onFatal: (cause) => expect.unreachable(String(cause)),
    ...options,
  });
}

const join = (node: string) =>
  ({ kind: 'join', node, life: node, address: `${node}:1`, zone: '', freeBytes: 1e12 }) as const;

test('the metadata service reports the errors of its ports, and continues', () =>
  onHost(async (host, errors, onError) => {
    const meta = new DfsMeta();
    const log = { ...memoryLog(meta), leader: thrower, isCurrent: thrower };
    const service = serviceOf(host, { meta, log, retiring: rejecter as never, onError });
    const replies = await Promise.all(['n1', 'n2'].map((node) => service.answer(join(node))));
    const [incarnation = 0, other = 0] = replies.map((reply) => (reply.kind === 'joined' ? reply.incarnation : 0));
    for (const [node, its] of [
      ['n1', incarnation],
      ['n2', other],
    ] as const) {
      await service.answer({ kind: 'heartbeat', node, incarnation: its, freeBytes: 1e12 });
      await service.answer({ kind: 'hold-report', node, incarnation: its, asOf: other, blobs: [] });
    }
    const acks = [{ node: 'n1', incarnation, epoch: other }];
    const put = { kind: 'commit-put', name: 'a', requestId: 'r', blob: blobId(1), epoch: other, bytes: 9 } as const;
    expect(await service.answer({ ...put, sha256, acks, replicas: 1 })).toMatchObject({ kind: 'committed' });
    await service.answer({ kind: 'rot-report', node: 'n1', incarnation, blob: blobId(1) });
    await sleep(host.clock, 500);
    expect(await service.answer({ kind: 'servers' })).toMatchObject({ kind: 'servers-listed' });
    const failed = new Set(errors.map(({ context }) => context['what']));
    expect(failed).toEqual(new Set(['log.leader', 'log.isCurrent', 'retiring', 'orders.verify']));
    await service.close();
    expect(await service.closed).toBeUndefined();
  }));

test.each([
  ['throws', thrower],
  ['gives no result', async () => undefined as never],
])('if the log %s, the outcome is unknown', (_what, propose) =>
  onHost(async (host, errors, onError) => {
    const service = serviceOf(host, { log: { ...memoryLog(new DfsMeta()), propose }, onError });
    expect(await service.answer(join('n1'))).toMatchObject({ kind: 'failed', outcomeUnknown: true });
    expect(errors).toMatchObject([{ code: 'CALLBACK_FAILED' }]);
  }),
);

test('long attributes are spread over several log entries', () =>
  onHost(async (host) => {
    const meta = new DfsMeta();
    const log = memoryLog(meta);
    const sizes: number[] = [];
    const propose = (entry: Uint8Array) => (sizes.push(entry.length), log.propose(entry, {}));
    const service = serviceOf(host, { meta, log: { ...log, propose } });
    const attributes = '€'.repeat(16_384);
    const names = Array.from({ length: 40 }, (_, index) => `file-${index}`);
    await Promise.all(names.map((name) => service.answer({ kind: 'remove', name, requestId: name, attributes })));
    expect([meta.state.files.size, Math.max(...sizes) < 400_000]).toEqual([40, true]);
  }));

test('a file server reports a failing response, and its events end with it', () =>
  onHost(async (host, errors, onError) => {
    const store = await openSimulated(host);
    const parts = { node: 'n1', store, streams: host.streams(1), clock: host.clock };
    const server = createFileServer({ ...parts, incarnation: () => 1, answer: rejecter, onError });
    expect(await server.answer({ kind: 'servers' })).toMatchObject({ kind: 'failed' });
    expect(errors).toMatchObject([{ cause: { message: 'mine' } }]);
    const events = Promise.all([Readable.from(server.events()).toArray(), Readable.from(store.events()).toArray()]);
    expect(() => store.create('no id', 1)).toThrow('32 hex digits');
    await server.close();
    await store.close();
    expect([await events, await server.closed, await store.closed]).toEqual([[[], []], undefined, undefined]);
  }));

test.each<[string, (value: never) => unknown]>([
  ['createMetaService', createMetaService],
  ['createFileServer', createFileServer],
  ['openBlobStore', openBlobStore],
  ['scrub', (value) => scrub(value, value)],
  ['new InlineWriter', (value) => new InlineWriter(value)],
  ['new Peers', (value) => new Peers(value)],
])('%s says what is missing', async (call, open) => {
  for (const value of [undefined, {}, 'text', Promise.resolve({})]) {
    await expect(async () => open(value as never)).rejects.toMatchObject({
      code: 'ARGUMENT_INVALID',
      context: { call },
    });
  }
});
