// A client leaves a server that has stopped responding, although its connection stays open.
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { RaftClient, RaftNetwork } from '../src/index.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';

const port = 7_950;

/** Two servers that respond with their number. The client has used one of them. */
async function connected(knowsLeader = false) {
  const world = createWorld({ seed: 1, nodes: ['n0', 'n1', 'client'], start: () => ({}) });
  const holding = new Set<number>();
  const servers = [0, 1].map((at) => {
    const { streams, clock, logger } = world.host(`n${at}`);
    new RaftNetwork({ streams: streams(port), clock, logger }).join({
      group: 'raft',
      self: `n${at}`,
      payloads: new PayloadCodec(),
      receive() {},
      connected() {},
      disconnected() {},
      serveClient: (_, respond) => holding.has(at) || respond({ type: 'done', index: 0, answer: Uint8Array.of(at) }),
    });
    return world.address(`n${at}`, port);
  });
  const { streams, clock, random } = world.host('client');
  const known = { leader: 0 };
  const leader = () => (knowsLeader ? servers[known.leader] : undefined);
  const client = new RaftClient({ streams: streams(port), clock, random, leader }, { servers });

  /** Sends one request, and then idles. Returns the server that has responded. */
  async function ask(kind: 'propose' | 'read', timeoutMs: number): Promise<number | undefined> {
    let from: number | undefined;
    const [bytes, wait] = [Uint8Array.of(1), { timeoutMs }];
    const asked = kind === 'read' ? client.read(bytes, wait) : client.propose(bytes, { ...wait, session: 'none' });
    asked.then(
      ([at]) => (from = at),
      () => {},
    );
    await world.run(timeoutMs + 200);
    return from;
  }

  async function askUntil(kind: 'propose' | 'read', timeoutMs: number, withinMs: number) {
    const until = world.now + withinMs;
    let from: number | undefined;
    while (from === undefined && world.now < until) from = await ask(kind, timeoutMs);
    return from;
  }

  const first = (await ask('propose', 1_000)) as number;
  return { world, holding, known, first, ask, askUntil };
}

test.each([20, 200, 1_200])('a client leaves a frozen server, although callers wait only %i ms', async (timeoutMs) => {
  const { world, first, askUntil } = await connected();
  world.pause(`n${first}`);
  expect(await askUntil('propose', timeoutMs, 3_000)).toBe(1 - first);
});

test('a client leaves a running server that holds its short queries', async () => {
  const { holding, first, askUntil } = await connected();
  holding.add(first);
  expect(await askUntil('read', 100, 3_000)).toBe(1 - first);
});

test('a client stays at a server that has missed one request', async () => {
  const { world, holding, first, ask } = await connected();
  holding.add(first);
  await ask('propose', 100);
  holding.clear();
  expect(await ask('propose', 100)).toBe(first);
  await world.run(5_000);
  expect(await ask('propose', 100)).toBe(first);
});

test('the client of a follower sends the next command to the leader that the follower knows', async () => {
  const { world, known, first, ask } = await connected(true);
  world.pause('n0');
  expect([first, await ask('propose', 100)]).toEqual([0, undefined]);
  known.leader = 1;
  expect(await ask('propose', 100)).toBe(1);
});
