import { createWorld, type Host } from '@grp/sim';
import { openLog } from '@grp/storage';
import { expect, test, vi } from 'vitest';
import { createRaft, type Raft } from '../src/index.ts';
import { Budget, budgetOf, GroupKeeper, JoiningNetwork, Overseer, sizedValues } from '../src/protocol.ts';

const mebibyte = 1_048_576;

/** A single server, put together as in release 0.2.0. Its state is as large as its commands. */
async function openServer(host: Host, address: string) {
  const { name, clock, random, logger, disk } = host;
  const group = () => ({ name: 'raft', wireName: 'raft', raft });
  const mark = { read: () => 1, write() {}, remove() {} };
  const overseer: Overseer = new Overseer(
    { group, mark, newestLevel: 6, ask: async () => undefined, clock, logger },
    {},
  );
  const joins = vi.spyOn(overseer.level, 'join');
  const network = new JoiningNetwork({ streams: host.streams(7_950), clock, logger }, (...args) =>
    overseer.join(...args),
  );

  let usedBytes = 0;
  const apply = (command: Uint8Array): Uint8Array => Uint8Array.of((usedBytes += command.length));
  const stateMachine = overseer.watch({ apply, snapshot: () => new Uint8Array(), restore() {} });
  const memory = { usedBytes: () => usedBytes, grows: () => true };
  const tidying = vi.fn<(maxBytes: number) => undefined>();
  const sized = { ...sizedValues(memory, { decode: (bytes) => bytes, report() {} }), tidying };
  const budget = new Budget({ group: 'raft', name, ownBytes: () => 150, clock, logger }, sized);

  const log = await openLog({ disk, clock, exclusive: false });
  const bootstrap = { voters: [name], addresses: { [name]: address } };
  const raft: Raft = createRaft(
    { log, network, clock, random },
    { id: name, bootstrap, stateMachine, overseer, budget },
  );
  await raft.start();
  return { raft, budget, joins, tidying };
}

test('a server from the parts of release 0.2.0 joins once, and stores commands up to its budget', async () => {
  const world = createWorld({ seed: 1, nodes: ['a'], start: () => ({}) });
  const settled = async <Value>(promise: Promise<Value>): Promise<Value> => {
    let isOver = false;
    void Promise.allSettled([promise]).then(() => (isOver = true));
    await world.runUntil(() => isOver, { withinMs: 10_000 });
    return promise;
  };
  const { raft, budget, joins, tidying } = await settled(openServer(world.host('a'), world.address('a', 7_950)));
  await world.runUntil(() => raft.status().role === 'leader', { withinMs: 10_000 });

  await settled(raft.propose(new Uint8Array(100).fill(1)));
  await expect(settled(raft.propose(new Uint8Array(100).fill(1)))).rejects.toMatchObject({ code: 'RAFT_FULL' });
  expect([joins.mock.calls.length, budget.facts.budgetBytes, tidying.mock.lastCall?.[0]]).toEqual([1, 150, 150]);

  budget.look({ servers: () => ['a', 'b'], peer: () => ({ facts: { budgetBytes: 120 } }) });
  expect(budget.status).toMatchObject({ usedBytes: 100, maxBytes: 120, server: 'b' });
});

test('budgetOf gives the result of each release for its arguments', () => {
  const [heapBytes, memoryBytes] = [332 * mebibyte, 760 * mebibyte];
  expect(budgetOf({ heapBytes })).toBe(100 * mebibyte);
  expect(budgetOf({ heapBytes, containerBytes: 190 * mebibyte })).toBe(10 * mebibyte);

  const ofProcess = budgetOf({ heapBytes, memoryBytes, containerBytes: undefined });
  expect(ofProcess).toStrictEqual({ heapBytes: 120 * mebibyte, memoryBytes: 200 * mebibyte });
  expect(ofProcess / 2).toBe(50 * mebibyte);
});

test('a GroupKeeper calls onLook, also if its ports are methods of a class', async () => {
  const host = createWorld({ seed: 1, nodes: ['a'], start: () => ({}) }).host('a');
  class Ports {
    readonly clock = host.clock;
    readonly random = host.random;
    readonly logger = host.logger;
    readonly calls: unknown[] = [];
    readonly ask = () => Promise.reject(new Error('no peers'));
    raft(): undefined {}
    async save() {}
    learn() {}
    startOver() {}
    surroundings() {
      return { contacts: [], members: [], announced: [] };
    }
    onLook() {
      this.calls.push('look');
    }
    onFatal(cause: unknown) {
      this.calls.push(cause);
    }
  }
  const ports = new Ports();
  const options = { group: 'raft', name: 'a', address: 'a:1', label: '', hasSeeds: false, voters: undefined };
  const keeper = new GroupKeeper(ports, options);

  keeper.notice();
  await keeper.stop();

  expect(ports.calls).toEqual(['look']);
});
