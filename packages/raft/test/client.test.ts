import { chaos, createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { RaftClient, RaftNetwork } from '../src/index.ts';
import type { ClientResponse } from '../src/network/frames.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';

const port = 7_950;
const done: ClientResponse = { type: 'done', index: 0, answer: Uint8Array.of(7) };
const noQueries: ClientResponse = { type: 'not-done', reason: 'no-queries', leader: '' };

function read(seed: number, responses: readonly (ClientResponse | undefined)[]): Promise<unknown> {
  return ask(
    seed,
    responses.map((response) => () => response),
    (client) => client.read(Uint8Array.of(1)),
  );
}

/** Asks servers that give these responses, or none. They know no other servers. */
async function ask(
  seed: number,
  responders: readonly (() => ClientResponse | undefined)[],
  call: (client: RaftClient) => Promise<unknown>,
): Promise<unknown> {
  const world = createWorld({ seed, nodes: [], start: () => ({}) });
  chaos(world, { kinds: [] }); // a keep-alive that arrives in parts is no progress
  const servers = responders.map((nextResponse, at) => {
    world.addNode(`n${at}`);
    const host = world.host(`n${at}`);
    const network = new RaftNetwork({ streams: host.streams(port), clock: host.clock, logger: host.logger });
    const ignored = { receive() {}, connected() {}, disconnected() {}, payloads: new PayloadCodec() };
    network.join({
      ...ignored,
      group: 'raft',
      self: `n${at}`,
      serveClient: (_, respond) => {
        const response = nextResponse();
        if (response !== undefined) respond(response);
      },
    });
    return world.address(`n${at}`, port);
  });
  world.addNode('client');
  const host = world.host('client');
  const client = new RaftClient({ streams: host.streams(port), clock: host.clock, random: host.random }, { servers });
  const ended: unknown[] = [];
  const end = (value: unknown): void => void ended.push(value);
  call(client).then(end, end);
  await world.runUntil(() => ended.length > 0, { withinMs: 10_000 });
  return ended[0];
}

test.each([
  ['never responds to it', undefined],
  ['has no function query yet', noQueries],
])('a query leaves a running server that %s', async (_reason, response) => {
  for (let seed = 1; seed <= 4; seed++) expect(await read(seed, [response, response, done])).toEqual(Uint8Array.of(7));
});

test('a query fails if no server has a function for it', async () => {
  expect(await read(1, [noQueries, noQueries])).toMatchObject({ code: 'RAFT_QUERIES_REFUSED' });
});

test('a refusal does not hide that an earlier attempt may have been applied', async () => {
  const refusal: ClientResponse = { type: 'not-done', reason: 'no-clients', leader: '' };
  const session = { id: 1, sequence: 1, acknowledged: 1 };
  const propose = (...responses: ClientResponse[]): Promise<unknown> =>
    ask(1, [() => responses.shift()], (client) => client.propose(Uint8Array.of(1), { session }));

  const cause = { code: 'RAFT_CLIENTS_REFUSED' };
  expect(await propose(refusal)).toMatchObject(cause);
  expect(await propose({ type: 'unknown' }, refusal)).toMatchObject({ code: 'RAFT_OUTCOME_UNKNOWN', cause });
});
