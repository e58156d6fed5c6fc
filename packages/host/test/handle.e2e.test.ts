// A host follows the convention of all handles.
import type { GrpError } from '@grp/core';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test, vi } from 'vitest';
import { createHost, defineRole, type HostOptions, type RoleContext, type RunningRole } from '../src/index.ts';
import type { InternalRoleContext } from '../src/internal.ts';

async function open(running: RunningRole = {}, options: Partial<HostOptions> = {}) {
  const errors: GrpError[] = [];
  const oven = defineRole<{}, RoleContext>({ name: 'oven', summary: '', open: (service) => ({ ...running, service }) });
  const host = await createHost({ roles: [oven()], onError: (error) => void errors.push(error), ...options });
  return { host, errors, context: host.service(oven) as InternalRoleContext };
}

test('its events end with it, and a listener that throws reaches onError', async () => {
  const { host, errors, context } = await open();
  const events = host.events();
  host.on('ready', () => {
    throw new Error('oops');
  });
  expect(() => host.on('redy' as 'ready', () => {})).toThrow('"ready"');
  await host.start();
  context.publish({ noun: 'oven', type: 'hot' });
  await host.close();
  const seen = [];
  for await (const { type } of events) seen.push(type);
  expect([seen, await host.closed]).toEqual([['ready', 'published', 'stopping'], undefined]);
  expect(errors).toMatchObject([{ code: 'CALLBACK_FAILED', cause: { message: 'oops' } }]);
});

test('whoever has seen it ready hears when that ends, even before the next poll', async () => {
  let isHot = false;
  const { host, context } = await open({ ready: () => isHot });
  await host.start();
  isHot = true;
  expect(host.status().ready).toBe(true);

  const seen: string[] = [];
  host.on('not-ready', ({ type }) => void seen.push(type));
  isHot = false;
  context.noteReady();
  await host.close();
  expect(seen).toEqual(['not-ready']);
});

test('closed and onError tell why it has ended', async () => {
  const { host, errors, context } = await open();
  await host.start();
  context.fail(new Error('disk on fire'));
  expect(await host.closed).toMatchObject({ code: 'NODE_FAILED' });
  expect(errors).toMatchObject([{ code: 'NODE_FAILED' }]);
});

test('a wait ends with its time or its signal, and the node continues', async () => {
  const { host, errors } = await open({ notReady: () => ({ code: 'cold', reason: 'it is cold' }) });
  await host.start({ timeoutMs: 60_000 });
  await expect(host.ready({ timeoutMs: 1 })).rejects.toThrow('oven: it is cold');
  await expect(host.ready({ signal: AbortSignal.abort('enough') })).rejects.toBe('enough');
  expect([host.status().state, errors]).toEqual(['running', []]);
  await host.close();
});

test.for([
  [{ timeoutMs: 'soon' }, 'ARGUMENT_INVALID', true],
  [{ timeout: 5_000 }, 'OPTION_UNKNOWN', true],
  [{ timeout: 5_000, leave: false }, 'OPTION_UNKNOWN', false],
  [{ timeoutMs: 5_000 }, undefined, true],
] as const)('stop(%j) stops the node, and then rejects only if an option is invalid', async ([given, code, leave]) => {
  const stop = vi.fn<NonNullable<RunningRole['stop']>>();
  const { host, errors } = await open({ stop });
  await host.start();
  const outcome = await host.stop(given as never).catch((error: GrpError) => error.code);
  expect([outcome, host.status().state, errors]).toEqual([code, 'stopped', []]);
  expect(stop).toHaveBeenCalledExactlyOnceWith(expect.objectContaining({ leave }));
});

test('a signal cancels the opening, also of a role that never opens, and frees the directory', async () => {
  const [dataDir, cancel] = [await temporaryFolder(), new AbortController()];
  const stuck = defineRole({
    name: 'stuck',
    summary: '',
    open: () => new Promise<never>(() => cancel.abort('enough')),
  });
  await expect(createHost({ roles: [stuck()], dataDir, signal: cancel.signal })).rejects.toBe('enough');
  await (await open({}, { dataDir })).host.close();
});

test('the logger of a role never throws, and the history keeps what JSON refuses as text', async () => {
  const { host, context } = await open();
  const error = new Error('refused');
  Object.assign(error, { request: { error } });
  context.logger.log('warn', 'oven.failed', { balance: 10n, error, count: 1 } as never);
  const unreadable = Object.defineProperty({}, 'heat', { enumerable: true, get: () => expect.unreachable() });
  using warnings = vi.spyOn(process, 'emitWarning').mockReturnValue();
  context.logger.log('warn', 'oven.odd', unreadable);
  expect(warnings).toHaveBeenCalledOnce();
  expect(context.host.history.since('log', 0, 65_536)).toContain(
    '{"balance":"10n","error":"Error: refused","count":1}',
  );
  await host.close();
});

test('roles that hang in stop keep no other role running, and each is stopped once', async () => {
  const steps: string[] = [];
  const released = Promise.withResolvers<void>();
  const role = (name: string, stopped: () => Promise<void> | void) => {
    const stop = async (): Promise<void> => {
      steps.push(`stop ${name}`);
      await stopped();
    };
    return defineRole({ name, summary: '', open: () => ({ stop, close: () => void steps.push(`close ${name}`) }) })();
  };
  const hang = (): Promise<void> => released.promise;
  const host = await createHost({
    roles: [role('first', released.resolve), role('second', hang), role('third', hang)],
  });
  await host.start();
  await host.stop({ timeoutMs: 0 });
  expect(steps).toEqual(['stop third', 'stop second', 'stop first', 'close third', 'close second', 'close first']);
});

test.each([
  ['gms', 'check `join`'],
  ['oven', 'check --join'],
])('a wait for the role %s that times out says: %s', async (name, words) => {
  const notReady = () => ({ code: 'cold', reason: 'check --join' });
  const role = defineRole({ name, summary: '', open: () => ({ service: undefined, notReady }) });
  await using host = await createHost({ roles: [role()] });
  await host.start();
  await expect(host.ready({ timeoutMs: 1 })).rejects.toThrow(`${name}: ${words}`);
});
