import { systemClock } from '@grp/core';
import { expect, test } from 'vitest';
import { raftError } from '../src/errors.ts';
import { changeServers, transferHere, type ChangingServer } from '../src/managed/changes.ts';

test('a transfer without a target says in a whole sentence that it has failed', async () => {
  const raft = { status: () => ({ role: 'leader', id: 'a', leader: 'a' }), transfer: async () => false };
  expect(await transferHere({ raft } as unknown as ChangingServer, undefined)).toMatchObject({
    error: { code: 'RAFT_TRANSFER_FAILED', message: 'The leader could not hand over to any other voter.' },
  });
});

test('a change that a new leader has overwritten is sent to that leader', async () => {
  let status = { role: 'leader', id: 'a', leader: 'a' };
  const asked: string[] = [];
  const server = {
    clock: systemClock(),
    raft: { status: () => ({ ...status, configuration: { voters: [], learners: [] } }) },
    manager: {
      async changeByOperator() {
        status = { role: 'follower', id: 'a', leader: 'b' };
        throw raftError('RAFT_OVERWRITTEN');
      },
      peer: () => undefined,
    },
    addressOf: (id: string) => `${id}:1`,
    async ask(address: string) {
      asked.push(address);
      return { status: {} };
    },
  };
  await changeServers(server as unknown as ChangingServer, { steps: [] });
  expect(asked).toEqual(['b:1']);
});

/** A follower whose requests to the leader end in these ways. The last one repeats. */
function followerWith(...outcomes: readonly ('broken' | 'unreached' | 'done')[]): ChangingServer {
  let count = 0;
  async function ask(address: string): Promise<object> {
    const outcome = outcomes[count++] ?? outcomes.at(-1);
    if (outcome === 'done') return { status: {} };
    throw raftError('RAFT_PEER_SILENT', { context: { address, problem: 'reset', isConnected: outcome === 'broken' } });
  }
  const raft = { status: () => ({ role: 'follower', id: 'a', leader: 'b' }) };
  return { clock: systemClock(), raft, addressOf: () => 'b:1', ask } as unknown as ChangingServer;
}

test.each([
  ['RAFT_NO_LEADER', ['unreached']],
  ['RAFT_OUTCOME_UNKNOWN', ['broken', 'unreached']],
] as const)('a change ends with %s after the attempts %j', async (code, outcomes) => {
  await expect(changeServers(followerWith(...outcomes), { steps: [], timeoutMs: 200 })).rejects.toMatchObject({ code });
});

test('a change whose leader has crashed succeeds at the next one', async () => {
  expect(await changeServers(followerWith('broken', 'unreached', 'done'), { steps: [] })).toEqual({});
});

test('after a transfer, the new leader is told to stay, because it may have won an ordinary election', async () => {
  const asked: unknown[] = [];
  let leader = 'c';
  const status = () => ({ role: leader === 'c' ? 'leader' : 'follower', id: 'c', leader });
  const raft = { status, transfer: async () => Boolean((leader = 'b')) };
  const ask = async (address: string, request: object) => asked.push(address, request);
  const server = { raft, ask, wireName: 'kv', addressOf: (id: string) => `${id}:1` } as unknown as ChangingServer;
  expect(await transferHere(server, undefined)).toEqual({ status: { from: 'c', leader: 'b' } });
  expect(asked).toEqual(['b:1', { ask: 'transfer', group: 'kv', to: 'b' }]);
});

test('a transfer has failed if the same server leads again', async () => {
  const raft = { status: () => ({ role: 'leader', id: 'a', leader: 'a' }), transfer: async () => true };
  const response = await transferHere({ raft } as unknown as ChangingServer, undefined);
  expect(JSON.stringify(response)).toContain('RAFT_TRANSFER_FAILED');
});
