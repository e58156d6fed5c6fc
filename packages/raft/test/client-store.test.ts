// A client whose given server is replaced by one of another group.
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { RaftClient, RaftNetwork } from '../src/index.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';

const port = 7_950;

/** The server gives each session the id 2, and responds to no command that is 0. */
function setUp(ownStore?: string) {
  const world = createWorld({ seed: 1, nodes: [], start: () => ({}) });
  world.addNode('server');
  world.addNode('client');
  const [server, host] = [world.host('server'), world.host('client')];
  const network = new RaftNetwork({ streams: server.streams(port), clock: server.clock, logger: server.logger });
  const received: string[] = [];
  const startGroup = (name: string): { close(): void } =>
    network.join({
      receive() {},
      connected() {},
      disconnected() {},
      payloads: new PayloadCodec(),
      group: 'raft',
      self: 'server',
      groupId: { greeting: () => '', admits: () => true, mayServe: () => true, storeName: () => name },
      serveClient(payload, respond) {
        const command = payload.type === 'command' ? payload.command[0] : payload.type;
        received.push(`${name} ${command}`);
        if (command !== 0) respond({ type: 'done', index: 2, answer: Uint8Array.of(7) });
      },
    });

  const ports = { streams: host.streams(port), clock: host.clock, random: host.random, ownStore: () => ownStore };
  const client = new RaftClient(ports, { servers: [world.address('server', port)] });
  const propose = (command: number): Promise<unknown> =>
    client.propose(Uint8Array.of(command)).catch(({ code }: { readonly code: string }) => code);
  return { world, received, startGroup, propose };
}

test.each([
  ['the same group gets it again, in the same session', 'a+', ['a+ 0', 'a+ 1']],
  ['a restored group never gets it, and opens a new session', 'a+0000abcd', ['a+0000abcd register', 'a+0000abcd 1']],
])('if a server stops with a command in flight, %s', async (_, name, expected) => {
  const { world, received, startGroup, propose } = setUp();
  const first = startGroup('a+');
  const inFlight = propose(0);
  await world.run(200);
  expect(received.splice(0)).toEqual(['a+ register', 'a+ 0']);

  first.close();
  startGroup(name);
  await world.run(200);
  const later = propose(1);
  await world.run(6_000);
  expect(received).toEqual(expected);
  expect([await inFlight, await later]).toEqual(['RAFT_OUTCOME_UNKNOWN', Uint8Array.of(7)]);
});

test.each([
  ['uses a given address that has its store', 'a+', ['a+ register', 'a+ 1']],
  ['sends nothing to a given address that has another store', 'b+', []],
  ['uses any given address while its own id is not final', undefined, ['a+ register', 'a+ 1']],
])('the client of a server %s', async (_, ownStore, expected) => {
  const { world, received, startGroup, propose } = setUp(ownStore);
  startGroup('a+');
  const response = propose(1);
  await world.run(6_000);
  expect([received, await response]).toEqual([expected, expected.length > 0 ? Uint8Array.of(7) : 'RAFT_NO_LEADER']);
});
