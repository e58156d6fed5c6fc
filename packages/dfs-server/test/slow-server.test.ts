import { DfsMeta, type RepairStatus } from '@grp/dfs';
import { encodeCommands, type Command } from '@grp/dfs/internal';
import { expect, test } from 'vitest';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { SlowServer } from '../src/servers/slow-server.ts';

/** Each letter is a server. */
function storeOf(ids: string) {
  const meta = new DfsMeta();
  const { state } = meta;
  const clock = new ManualClock();
  const logger = recordingLogger();
  const facts = { freeBytes: 1e9, isMaster: true };
  const apply = (command: Command) => meta.apply(encodeCommands([command]), state.position + 1);
  const join = (node: string) => apply({ kind: 'join', node, life: `${state.position}`, address: 'a:1', zone: '' });
  const ackOf = (node: string) => ({
    node,
    incarnation: state.servers.get(node)?.incarnation ?? 0,
    epoch: state.position,
  });
  const status = async () => {
    const servers = [...state.servers.values()].map(({ id, up, incarnation }) => ({
      id,
      up,
      incarnation,
      freeBytes: facts.freeBytes,
    }));
    return facts.isMaster ? ({ servers } as unknown as RepairStatus) : undefined;
  };
  const slow = new SlowServer({ meta, status, reserveBytes: 1_000, clock, logger });
  for (const id of ids) join(id);
  slow.start();

  return {
    slow,
    logger,
    facts,
    join,
    down: (node: string) => apply({ kind: 'down', node, incarnation: ackOf(node).incarnation }),
    repair: (node: string) =>
      apply({ kind: 'add-holders', items: [...state.deficient].map((blob) => ({ blob, ack: ackOf(node) })) }),
    /** In each second, one put for each list of holders. */
    run: async (seconds: number, ...puts: readonly string[]) => {
      for (let second = 0; second < seconds; second++) {
        for (const holders of puts) {
          const blob = state.position.toString(16).padStart(32, '0');
          const file = { name: blob, blob, bytes: 100, sha256: 'ab'.repeat(32), replicas: 3, keep: undefined, at: 0 };
          apply({ kind: 'put', ...file, requestId: blob, epoch: state.position, acks: holders.split('').map(ackOf) });
        }
        await clock.advance(1_000);
      }
    },
  };
}

test.each([
  ['abc', ['ab', 'ab', 'abc']],
  ['abcd', ['ab', 'bd', 'abd', 'acd']],
])('a server of %s that keeps missing puts is logged once, and named until it has caught up', async (ids, puts) => {
  const { slow, logger, run, repair } = storeOf(ids);
  await run(55, ...puts);
  expect(slow.warning()).toEqual({ code: 'slow-peer', reason: expect.stringContaining('file server c ') });

  await run(60, ...puts);
  repair('c');
  await run(35, 'abc');
  expect(slow.warning()).toBeUndefined();
  expect(logger.lines).toMatchObject([{ event: 'dfs.slow-server', server: 'c' }]);
});

test('a slow server that goes down is no longer named', async () => {
  const { slow, run, down } = storeOf('abc');
  await run(55, 'ab');
  down('c');
  await run(4, 'ab');
  expect(slow.warning()).toBeUndefined();
});

test.each<[string, (store: ReturnType<typeof storeOf>) => unknown, string[]]>([
  ['all servers miss puts', () => {}, ['ab', 'ab', 'bc', 'ac']],
  ['the last of equally slow servers misses a few', () => {}, ['ab', 'abc', 'abc', 'abc']],
  ['a server has stood still for 15 s', ({ run }) => run(15, 'ab'), ['abc']],
  ['a server is down', ({ down }) => down('c'), ['ab']],
  ['a restarted server is being refilled', ({ join }) => join('c'), ['ab']],
  ['a new server is being filled', ({ down, join }) => [down('c'), join('d')], ['ab']],
  ['a server is full', ({ facts }) => (facts.freeBytes = 1_050), ['ab']],
  ['a server retires', ({ facts }) => (facts.freeBytes = 0), ['ab']],
  ['this node is not the master', ({ facts }) => (facts.isMaster = false), ['ab']],
])('no server is named if %s', async (_, change, puts) => {
  const store = storeOf('abc');
  await store.run(10, 'abc');
  await change(store);
  await store.run(120, ...puts);
  expect(store.logger.lines).toEqual([]);
});
