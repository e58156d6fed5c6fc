// Ranges that do not fit into one response.
import { encodeShape } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import type { KvConfig } from '../src/index.ts';
import { TxnRequest, type RangeRequest } from '../src/messages.ts';
import { oneServer } from './one-server.ts';
import { apply, del, op, put, range, txn } from './support.ts';

const tooLarge = { code: 'KV_ANSWER_TOO_LARGE' };
const names = Array.from({ length: 40 }, (_, at) => `q/${String(at).padStart(2, '0')}`);
const queue = (more: Partial<RangeRequest>) => op(range('q/', { rangeEnd: utf8('q0'), ...more }));

/** Four of its entries fit into a response, or ten keys. */
function filled(config: Partial<KvConfig> = {}) {
  const server = oneServer({ answerBytesMax: 2_100, ...config });
  for (const name of names) apply(server.machine, put(name, 'x'.repeat(300)));
  return server;
}

/** Calls `change` before each read. */
function betweenPages({ log }: ReturnType<typeof filled>, change: (read: number) => void): void {
  let read = 0;
  log.readBarrier = async () => change(++read);
}

test.each([
  [{}, 40],
  [{ keysOnly: true }, 40],
  [{ limit: 23 }, 23],
  [{ revision: 31 }, 30],
])('list reads pages by itself, with %o', async (options, count) => {
  const entries = await filled().kv.list({ prefix: 'q/' }, options);
  expect(entries.map(({ key }) => key)).toEqual(names.slice(0, count));
});

test('all pages have the revision of the first one', async () => {
  const server = filled();
  betweenPages(server, (read) =>
    apply(
      server.machine,
      txn(
        [],
        ['q/00', 'q/39'].map((key) => op(put(key, `${read}`))),
      ),
    ),
  );
  const entries = await server.kv.list({ prefix: 'q/' });
  expect(entries).toHaveLength(40);
  expect(entries[39]?.value).toBe(entries[0]?.value);
});

test('list begins again if the history loses its revision, but not for ever', async () => {
  const server = filled({ historyChangesMax: 1 });
  const compact = (): unknown => [1, 2].map(() => apply(server.machine, put('other', '')));
  betweenPages(server, (read) => read === 12 && compact());
  expect(await server.kv.list({ prefix: 'q/' })).toHaveLength(40);
  betweenPages(server, compact);
  await expect(server.kv.list({ prefix: 'q/' })).rejects.toMatchObject({ code: 'KV_COMPACTED' });
});

test('a page can end with a key of the greatest length', async () => {
  expect(await filled({ keyBytesMax: 4 }).kv.list({ prefix: 'q/' })).toHaveLength(40);
});

test('a single entry that fits into no response is refused', async () => {
  const { kv } = filled();
  await kv.put('q/20', 'x'.repeat(3_000));
  await expect(kv.list({ prefix: 'q/' })).rejects.toMatchObject(tooLarge);
});

test('observe reads pages, too', async () => {
  const states = filled().kv.observe({ prefix: 'q/' });
  expect((await states.next()).value).toHaveLength(40);
  await states.return();
});

test.each([{ limit: 1n }, { limit: 8n, keysOnly: true }, { minModRevision: 40n }, { limit: 2n, sortOrder: 2 }])(
  'a transaction counts only what its read returns, with %o',
  async (options) => {
    const { service } = filled();
    const alone = await service.range(range('q/', { rangeEnd: utf8('q0'), ...options }));
    const reading = await service.execute(txn([], [queue(options)]));
    expect(reading.value.responses[0]?.response.value).toEqual(alone.value);

    const writing = txn([], [queue(options), op(put('other', ''))]);
    const { value } = await service.execute(writing, { timeoutMs: 1_000 });
    expect(value.responses[0]?.response.value).toMatchObject({ count: 40n });
  },
);

test('a transaction of an etcd client counts only what its read returns', async () => {
  const { value } = txn([], [queue({ limit: 1n }), op(del('q/00'))]);
  const { service, machine } = filled();
  await service.txn(value, encodeShape(TxnRequest, value));
  expect(machine.state.store.keyCount).toBe(39);
});

test('a transaction whose read returns too much is refused, although the read has a limit', async () => {
  const request = txn([], [queue({ limit: 30n }), op(put('other', ''))]);
  await expect(filled().service.execute(request, { timeoutMs: 1_000 })).rejects.toMatchObject(tooLarge);
});

test('a transaction counts the large entry that moves up after its deletion', async () => {
  const { service, machine } = filled();
  apply(machine, put('q/01', 'x'.repeat(3_000)));
  await expect(service.execute(txn([], [op(del('q/00')), queue({ limit: 1n })]))).rejects.toMatchObject(tooLarge);
  expect(machine.state.store.keyCount).toBe(40);
});

test('a log entry without the mark counts its whole range', () => {
  const request = txn([], [queue({ limit: 1n }), op(put('other', ''))]);
  expect(() => apply(filled().machine, request)).toThrow(expect.objectContaining(tooLarge));
});
