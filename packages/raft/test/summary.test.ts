import { silentLogger } from '@grp/core';
import { createWorld, type Host } from '@grp/sim';
import { openLog } from '@grp/storage';
import { expect, test } from 'vitest';
import { createRaft, RaftNetwork, type Raft } from '../src/index.ts';
import { summaryOf } from '../src/server/node.ts';

async function loneServer(host: Host, address: string): Promise<Raft> {
  const { name: id, clock, random, disk } = host;
  const log = await openLog({ disk, clock, exclusive: false });
  const network = new RaftNetwork({ streams: host.streams(7_950), clock, logger: silentLogger });
  const stateMachine = { apply: () => new Uint8Array(), snapshot: () => new Uint8Array(), restore() {} };
  const bootstrap = { voters: [id], addresses: { [id]: address } };
  return createRaft({ log, network, clock, random }, { id, bootstrap, stateMachine });
}

test('a server has a summary only while it runs, with the values of its status', async () => {
  const world = createWorld({ seed: 1, nodes: ['a'], start: () => ({}) });
  const settled = async <Value>(promise: Promise<Value>): Promise<Value> => {
    await world.run(2_000);
    return promise;
  };
  const raft = await settled(loneServer(world.host('a'), world.address('a', 7_950)));
  expect(summaryOf(raft)).toBeUndefined();

  await settled(raft.start());
  await settled(raft.propose(Uint8Array.of(1)));
  const { term, appliedIndex } = raft.status();
  expect(appliedIndex).toBeGreaterThan(term);
  expect(summaryOf(raft)).toEqual({ role: 'leader', term, leader: 'a', appliedIndex, isRecovering: false });

  await settled(raft.close());
  expect(summaryOf(raft)).toBeUndefined();
});
