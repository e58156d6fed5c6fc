// The parts of a server and of a client in applying a write once. `scripts/test/kv-once.test.ts` runs them together.
import { GrpError, systemClock } from '@grp/core';
import { create } from '@grp/core/internal';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { encodeCommand } from '../src/codec.ts';
import { Positions, type Positioned } from '../src/http/positions.ts';
import { kvError } from '../src/errors.ts';
import { connectKv, type ExecuteOptions, type KvTransport } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';
import { LeaseKeepAliveRequest } from '../src/messages.ts';
import { put } from './support.ts';

const idOf = (number: number) => new Uint8Array(16).fill(number);

test('the store knows up to which entry it has forgotten ids, also after a snapshot', () => {
  const machine = new KvMachine({ requestsMax: 16 });
  const write = (to: KvMachine, index: number) => to.apply(encodeCommand(put('a', ''), idOf(index)), index);
  for (let index = 2; index <= 32; index += 2) write(machine, index);
  expect(machine.sized.requests?.forgottenThrough(33)).toBe(0);
  write(machine, 34);
  expect(machine.sized.requests?.forgottenThrough(34)).toBe(2);

  const restored = new KvMachine({ requestsMax: 16 });
  restored.restore(Buffer.concat([...machine.snapshot()]), { isFirst: true, isLast: true });
  expect(restored.sized.requests?.forgottenThrough(34)).toBe(34 - 16);
  write(restored, 35);
  expect(restored.sized.requests?.forgottenThrough(35)).toBe(35 - 16);
});

const tooOld = kvError('KV_POSITION_TOO_OLD', { context: { position: 900 } });
const noLeader = new GrpError({ code: 'RAFT_NO_LEADER', kind: 'no-quorum', message: 'no leader' });
const lost = new GrpError({ code: 'RAFT_OUTCOME_UNKNOWN', kind: 'unreachable', message: 'unknown' });
const renewal = { case: 'leaseKeepAlive', value: create(LeaseKeepAliveRequest, { ID: 1n }) } as const;

/** Returns the positions of a server's attempts, and how the call ends. The replica advances with each attempt. */
async function atServer(failures: readonly Error[], options: ExecuteOptions, request = put('a', '')) {
  const machine = new KvMachine();
  const positions: (number | undefined)[] = [];
  const log = {
    async propose(command: Uint8Array, { position }: { readonly position?: number | undefined }) {
      const failure = failures[positions.push(position) - 1];
      if (failure !== undefined) throw failure;
      return machine.apply(command);
    },
    position: () => 100 + positions.length,
    readBarrier: async () => {},
    leading: false,
    serving: true,
  };
  const service = new KvService({ machine, log, clock: systemClock(), config: { retryMs: 1 } });
  const outcome = await service.execute(request, options).then(
    () => 'done',
    ({ code }: GrpError) => code,
  );
  service.close();
  return [positions, outcome];
}

test.each([
  ['renews the position of its own write', [noLeader, tooOld], {}, [100, 101, 900], 'done'],
  ['keeps it after an unknown outcome', [lost, noLeader], {}, [100, 100, 100], 'done'],
  ['then ends a refused write as unknown', [lost, tooOld], {}, [100, 100], 'KV_UNAVAILABLE'],
  ['lets a caller with an id retry', [noLeader, tooOld], { requestId: idOf(1) }, [100, 100], 'KV_UNAVAILABLE'],
  ['passes a refusal on to its client', [tooOld], { requestId: idOf(1), position: 5 }, [5], 'KV_POSITION_TOO_OLD'],
  ['tells its client of its own doubt', [lost, tooOld], { requestId: idOf(1), position: 5 }, [5, 5], 'KV_UNAVAILABLE'],
])('a server %s', async (_, failures, options, positions, outcome) => {
  expect(await atServer(failures, options)).toEqual([positions, outcome]);
});

test('the renewal of a lease names no position', async () => {
  const [positions] = await atServer([lost], { requestId: idOf(1) }, renewal as never);
  expect(positions).toEqual([undefined, undefined]);
});

const systemError = (code: string) => Object.assign(new Error(code), { code });
const refusal = { isTooOld: true, position: 900 };

/**
 * Returns the positions of a client's attempts at one put, and how it ends.
 * @param read the response to a read (default: that to the status)
 */
async function atClient(status: object, responses: readonly object[], read = status) {
  const positions: (number | undefined)[] = [];
  const respond = async (response: object) => {
    if (response instanceof Error) throw response;
    return (async function* line() {
      yield JSON.stringify(response);
    })();
  };
  const transport: KvTransport = {
    post: (_server, path, _body, { position }) =>
      respond(path === '/v1/kv/range' ? read : (responses[positions.push(position) - 1] ?? { revision: 2 })),
    get: () => respond(status),
  };
  await using kv = connectKv({ servers: ['one:1', 'two:1'], transport });
  const outcome = await kv.put('a', '', { timeoutMs: 60_000 }).catch(({ code }: GrpError) => code);
  return [positions, outcome];
}

test.each([
  ['repeats a refused write with the new position', { position: 7 }, [refusal], [7, 900], 2],
  ['does so after a refused connection', { position: 7 }, [systemError('ECONNREFUSED'), refusal], [7, 7, 900], 2],
  [
    'gives up after a broken connection',
    { position: 7 },
    [systemError('ECONNRESET'), refusal],
    [7, 7],
    'KV_UNAVAILABLE',
  ],
  [
    'gives up after the doubt of a server',
    { position: 7 },
    [kvError('KV_UNAVAILABLE'), refusal],
    [7, 7],
    'KV_UNAVAILABLE',
  ],
  ['names no position if the status has none', {}, [], [undefined], 2],
  ['writes although a proxy hangs up on the status and on reads', systemError('ECONNRESET'), [refusal], [0, 900], 2],
  ['writes although its transport has no status', new TypeError('no get'), [refusal], [0, 900], 2],
])('a client %s', async (_, status, responses, positions, outcome) => {
  expect(await atClient(status, responses)).toEqual([positions, outcome]);
});

test.each([
  ['refuses', new GrpError({ code: 'KV_UNAVAILABLE', kind: 'not-found', message: 'status 404' })],
  ['has no backend for', new GrpError({ code: 'KV_UNAVAILABLE', kind: 'no-quorum', message: 'status 503' })],
  ['hangs up on', systemError('ECONNRESET')],
])('if a proxy %s the status, a read gives a new client the position for all attempts', async (_, status) => {
  expect(await atClient(status, [systemError('ECONNRESET')], { position: 7 })).toEqual([[7, 7], 2]);
});

/** Starts three writes of a new client. Each request for the status waits until the test responds to it. */
async function threeWrites() {
  const world = createWorld({ seed: 1, nodes: ['client'], start: () => {} });
  await world.run(1);
  const positions = new Positions(world.host('client').clock);
  const fetches: PromiseWithResolvers<Positioned>[] = [];
  const sent: (number | undefined)[] = [];
  const status = (): Promise<Positioned> => {
    const fetch = Promise.withResolvers<Positioned>();
    fetches.push(fetch);
    return fetch.promise;
  };
  const send = async (position: number | undefined): Promise<Positioned> => {
    sent.push(position);
    return {};
  };
  const attempt = { server: 'one:1', signal: new AbortController().signal, status, read: status, probe: status, send };
  for (let count = 0; count < 3; count++) {
    positions
      .beginWrite()(attempt)
      .catch(() => {});
  }
  await world.run(1);
  return { world, fetches, sent };
}

test('writes that start together share one request for the status', async () => {
  const { world, fetches, sent } = await threeWrites();
  fetches[0]?.resolve({ position: 7 });
  await world.run(1);
  expect([fetches.length, sent]).toEqual([1, [7, 7, 7]]);
});

test.each([
  ['fails', 1],
  ['stays silent', 1_001],
])('if the shared request for the status %s, the other writes send their own', async (fate, waitMs) => {
  const { world, fetches, sent } = await threeWrites();
  if (fate === 'fails') fetches[0]?.reject(systemError('ECONNREFUSED'));
  await world.run(waitMs);
  for (const { resolve } of fetches.slice(1)) {
    resolve({ position: 8 });
  }
  await world.run(1);
  expect(sent).toEqual([8, 8]);
});

/**
 * A client of the servers with these statuses. `writes` gets the server and the position of each attempt at a put.
 * @param probed the leader's response to a write that changes nothing
 */
function clientOf(statuses: Readonly<Record<string, object>>, writes: string[], probed: object = refusal) {
  const transport: KvTransport = {
    async post(server, path, _body, { position }) {
      if (path === '/v1/kv/lease-revoke') return probed instanceof Error ? Promise.reject(probed) : lineOf(probed);
      if (path === '/v1/kv/range' && statuses[server] instanceof Error) throw statuses[server];
      if (path !== '/v1/kv/range') writes.push(`${server} ${position}`);
      return lineOf({ revision: 2, ...(path === '/v1/kv/range' && { position: 3 }) });
    },
    async get(server) {
      const status = statuses[server] ?? {};
      if (status instanceof Error) throw status;
      return lineOf(status);
    },
  };
  // With this random source, a client begins at the first server.
  const random = { nextU32: () => 0, fork: () => random };
  return connectKv({ servers: Object.keys(statuses), transport, random });
}

async function* lineOf(response: object): AsyncGenerator<string, void, void> {
  yield JSON.stringify(response);
}

const starting = { position: 0, notReady: 'it reads its log' };

test.each([
  ['at a ready server', { 'one:1': { position: 7, notReady: null }, 'two:1': starting }, 'one:1 7'],
  ['not at one that is not ready', { 'one:1': starting, 'two:1': { position: 7, notReady: null } }, 'two:1 7'],
  ['at its only server, with the position of the leader if that is not ready', { 'one:1': starting }, 'one:1 900'],
  [
    'with the position of the leader if none is ready',
    { 'one:1': starting, 'two:1': { position: 1, notReady: 'there is no leader' } },
    'one:1 900',
  ],
])('a new client writes %s', async (_, statuses, write) => {
  const writes: string[] = [];
  await using kv = clientOf(statuses, writes);
  await kv.put('a', '', { timeoutMs: 60_000 });
  expect(writes).toEqual([write]);
});

test('a client names the position of a server that is not ready, if the leader has forgotten no id', async () => {
  const writes: string[] = [];
  const statuses = { 'one:1': { position: 5, notReady: 'it was removed' } };
  await using kv = clientOf(statuses, writes, kvError('KV_LEASE_NOT_FOUND', { context: { id: 0 } }));
  await kv.put('a', '', { timeoutMs: 60_000 });
  expect(writes).toEqual(['one:1 5']);
});

test('a client sends no write without a position to a server that is just starting', async () => {
  const writes: string[] = [];
  const refusals = [1, 2, 3].map(() => systemError('ECONNREFUSED'));
  const statuses = {
    get 'one:1'() {
      return refusals.pop() ?? { position: 7 };
    },
  };
  await using kv = clientOf(statuses, writes);
  await kv.put('a', '', { timeoutMs: 60_000 });
  expect(writes).toEqual(['one:1 7']);
});

test('a client takes no position from a local read', async () => {
  const writes: string[] = [];
  await using kv = clientOf({ 'one:1': { position: 7 } }, writes);
  await kv.get('a', { local: true });
  await kv.put('a', '', { timeoutMs: 60_000 });
  expect(writes).toEqual(['one:1 7']);
});
