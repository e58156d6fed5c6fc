// Hosts with made-up roles, on real sockets.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { parseAddress } from '@grp/core/internal';
import { expect, onTestFinished, test } from 'vitest';
import { createHost } from '../src/lifecycle/create-host.ts';
import { defineRole } from '../src/roles/define-role.ts';
import type { Host, HostOptions } from '../src/host.ts';
import type { Role, RoleContext, RoleDefinition } from '../src/roles/role.ts';
import type { RunningRole } from '../src/roles/running-role.ts';
import { counter } from '@grp/testkit/counter';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';

async function open(roles: readonly Role[], options: Partial<HostOptions> = {}): Promise<Host> {
  const host = await createHost({ bind: '127.0.0.1:0', roles, ...options });
  onTestFinished(() => host.stop({ leave: false }));
  return host;
}

function made(
  name: string,
  openRole: (context: RoleContext) => RunningRole = () => ({}),
  more: Partial<RoleDefinition<{}>> = {},
) {
  return defineRole<{}, unknown>({ name, summary: '', open: openRole, ...more });
}

test('roles open after those that they need, front ends last, and end in reverse order', async () => {
  const calls: string[] = [];
  const traced = (name: string) => (): RunningRole => {
    calls.push(`open ${name}`);
    return {
      service: name,
      start: () => void calls.push(`start ${name}`),
      stop: async ({ leave }) => void calls.push(`stop ${name} ${leave}`),
      close: () => void calls.push(`close ${name}`),
    };
  };
  const [base, front] = [made('base', traced('base')), made('front', traced('front'), { isFrontEnd: true })];
  const host = await open([front(), made('upper', traced('upper'), { needs: [base] })()]);
  expect([host.status().roles, host.service(base), host.service(counter)]).toEqual([
    ['base', 'upper'],
    'base',
    undefined,
  ]);
  await host.start();
  await host.ready();
  await host.stop();
  expect(calls.join(', ')).toBe(
    'open base, open upper, open front, start base, start upper, start front, ' +
      'stop front true, stop upper true, stop base true, close front, close upper, close base',
  );
});

test('a role listens at its offset from the base port, and the node is called after it', async () => {
  const [base = 0] = await freePorts(1);
  let bound = '';
  const echo = made('echo', ({ network }) => ({ service: (bound = network().bound) }), { port: { offset: 1 } });
  const host = await open([echo()], { bind: `127.0.0.1:${base}` });
  expect([host.status().ports, parseAddress(bound).port, host.name]).toEqual([
    { echo: base + 1 },
    base + 1,
    `127.0.0.1-${base + 1}`,
  ]);
});

test('the findings of a role, also of a class, are in the status', async () => {
  class Queue implements RunningRole {
    isFull = true;
    notReady() {
      return this.isFull ? { code: 'full', reason: 'its queue is full' } : undefined;
    }
    warning() {
      return { code: 'old', reason: 'its oldest task waits for a day' };
    }
    summary(): string {
      return 'x'.repeat(1_000);
    }
  }
  const queue = new Queue();
  const host = await open([made('queue', () => queue)()]);
  await host.start();
  expect(host.status()).toMatchObject({
    ready: false,
    notReady: [{ role: 'queue', code: 'full' }],
    summaries: { queue: 'x'.repeat(200) },
    warnings: expect.arrayContaining([expect.objectContaining({ role: 'queue', code: 'old' })]),
  });
  queue.isFull = false;
  await host.ready();
});

const burn = (): never => {
  throw new Error('disk on fire');
};

test('a finding that throws is shown, and the node continues', async () => {
  const host = await open([made('oven', () => ({ notReady: burn, summary: burn }))()]);
  await host.start();
  const reason = 'its code has failed: disk on fire';
  expect(host.status()).toMatchObject({
    state: 'running',
    notReady: [{ role: 'oven', reason }],
    summaries: { oven: reason },
  });
});

test('a role that cannot continue ends the node, and the other roles stop although one fails to', async () => {
  let fail: (cause: unknown) => void = burn;
  const stops: boolean[] = [];
  const first = made('first', () => ({ stop: async ({ leave }) => void stops.push(leave) }));
  const oven = made('oven', (context) => {
    ({ fail } = context);
    return { stop: burn };
  });
  const host = await open([first(), oven()]);
  const stopped = host.closed;
  await host.start();
  fail(new Error('disk on fire'));
  expect(await stopped).toMatchObject({ code: 'NODE_FAILED', message: 'The node failed: disk on fire.' });
  expect(stops).toEqual([false]);
});

const measured = (): RunningRole => ({ metrics: (registry) => registry.add(() => 1, { tasks: ['Tasks.', () => 1] }) });
const at = (name: string, offset: number): Role => made(name, undefined, { port: { offset } })();

test.each<readonly [string, () => readonly unknown[]]>([
  ['needs at least one role', () => []],
  ['counter cannot be used: call its function', () => [counter]],
  ['"kv" cannot be used: defineRole has not made it', () => ['kv']],
  ['counter cannot be used: it is given twice', () => [counter(), counter()]],
  ['two cannot be used: the offset 9 of its port is that of one', () => [at('one', 9), at('two', 9)]],
  ['one cannot be used: the offset 7 of its port is that of the HTTP API', () => [at('one', 7)]],
  ['its name needs 2 to 32', () => [made('../up')()]],
  ['the host uses this name itself', () => [made('node')()]],
  ['The role counter needs a data directory', () => [counter()]],
  [
    'needs replicated: true',
    () => [made('one', ({ replicate }) => ({ service: replicate({ initial: {}, apply: burn }) }))()],
  ],
  ['its definition needs a port', () => [made('one', ({ network }) => ({ service: network() }))()]],
  ['the role oven: disk on fire', () => [made('oven', burn)()]],
  ['the role two: the metric tasks exists already', () => [made('one', measured)(), made('two', measured)()]],
])('refused: %s', async (message, roles) => {
  await expect((async () => open(roles() as readonly Role[]))()).rejects.toThrow(message);
});

test('servers that could never find each other are refused', async () => {
  await expect(open([counter()], { expect: 3, dataDir: await temporaryFolder() })).rejects.toThrow(
    'cannot find each other',
  );
});

test('a replicated state survives a restart, and a command that throws is only refused', async () => {
  const dataDir = await temporaryFolder();
  const run = async () => {
    const host = await open([counter({ limit: 5 })], { dataDir });
    await host.start();
    await expect.poll(() => host.status().ready).toBe(true);
    return { host, state: host.service(counter) };
  };
  const first = await run();
  expect(await first.state?.propose(3)).toBe(3);
  await expect(first.state?.propose(3)).rejects.toMatchObject({
    code: 'NODE_COMMAND_REFUSED',
    message: 'The role counter has refused the command: the limit is 5.',
  });
  await first.host.stop({ leave: false });
  const { state } = await run();
  expect([await state?.read(({ count }) => count), await state?.propose(2)]).toEqual([3, 5]);
});

test.skipIf(process.platform === 'win32')('a role that cannot open is reported also while the disk hangs', async () => {
  const dataDir = await temporaryFolder();
  await (await open([made('base')()], { dataDir })).stop();
  // A write to a named pipe waits for its reader.
  const pipe = join(dataDir, 'disk-check');
  execFileSync('mkfifo', [pipe]);
  onTestFinished(() => closeSync(openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK)));
  const oven = made('oven', () => {
    throw new Error('no gas');
  });

  await expect(open([oven()], { dataDir })).rejects.toThrow('no gas');
});

test.each<[string, () => unknown]>([
  ['throws', (): unknown => JSON.parse('{')],
  ['rejects', () => Promise.reject(new SyntaxError('no greeting'))],
])('if the function accept of a role %s, its connection ends and onError gets the error', async (_name, accept) => {
  const causes: unknown[] = [];
  let port = 0;
  const greeter = made('greeter', ({ clients }) => ({
    async listen() {
      ({ port } = await clients.listener('greeter').listen({ host: '127.0.0.1', port: 0 }, { accept }));
      return { greeter: { port } };
    },
  }));
  const host = await open([greeter()], { onError: ({ cause }) => void causes.push(cause) });
  await host.start();

  for (let count = 0; count < 2; count++) await once(connect(port, '127.0.0.1').resume(), 'close');
  expect(causes).toEqual([expect.any(SyntaxError), expect.any(SyntaxError)]);
});
