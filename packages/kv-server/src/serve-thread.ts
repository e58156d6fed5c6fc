// The thread's side of `openKv({ thread })`. The program's side is in open-thread.ts.
//
// The thread opens the server with `openServer`, just as a program without a thread would. It then executes the calls
// that arrive from the program, and sends log lines, warnings and errors back to it. Calls also arrive on a
// `BroadcastChannel`, from the helper threads that renew leases while the program is blocked (lease-channel.ts). The
// messages are defined in thread-messages.ts.
import { workerData } from 'node:worker_threads';
import type { Logger } from '@grp/core';
import { checkValue, is } from '@grp/core/internal';
import type { Role, RoleFactory } from '@grp/host';
import { isRoleFactory, type HostNews } from '@grp/host/internal';
import type { KvBackend, WatchedEvents } from '@grp/kv';
import { swim } from '@grp/swim-server';
import { kv } from './definition.ts';
import { openServer, threadError, type ServerOptions } from './open-server.ts';
import { dataOfError, send, type Call, type Channel, type RoleData, type ThreadData } from './thread-messages.ts';
import { packings, withOwnBuffers } from './thread-packing.ts';

/** The maximum number of log lines that can be queued for a blocked program. Further lines are dropped and counted. */
const waitingLinesMax = 10_000;

const rolesCheck = is.listOf(is.such('a role, such as httpApi without ()', isRoleFactory));

/**
 * Runs the server for `openKv({ thread: url })`. Call it while the file at that URL loads. You need such a file if your
 * program is bundled, or if it uses a role whose definition has no `module`.
 * @param roles the factories of the roles that the program passes to `openKv`, such as `httpApi`. Their options come
 *   from the program.
 * @throws GrpError KV_THREAD_MISUSED if it is called twice, or on a thread that `openKv` did not start
 * @example
 * serveKvThread(httpApi);
 */
export function serveKvThread(...roles: readonly Pick<RoleFactory, 'definition'>[]): void {
  checkValue('serveKvThread', 'roles', roles, rolesCheck);
  const data = workerData as ThreadData | null;
  if (data?.kvThread !== true || data.isServed === true) {
    throw threadError('KV_THREAD_MISUSED', {
      context: { problem: 'serveKvThread runs once, and only on that thread' },
    });
  }
  data.isServed = true;
  const end = (error: unknown): void =>
    send(data.port, { type: 'ended', error: error === undefined ? undefined : dataOfError(error) });
  serve(data, [swim, kv, ...roles]).then(end, end);
}

/**
 * Runs the server until it stops. Resolves with the error that stopped it, or with undefined if the program closed it.
 * @param known the role factories that are available without an import
 */
async function serve(data: ThreadData, known: readonly unknown[]): Promise<Error | undefined> {
  const { port, waitingLines } = data;
  // Forward process warnings to the program instead of printing them here, because it may have a listener for them.
  process.removeAllListeners('warning').on('warning', ({ name: type, message, ...rest }: Error) => {
    const { code, detail } = rest as NodeJS.EmitWarningOptions;
    send(port, { type: 'warning', message, options: { type, code, detail } });
  });
  const closing = new AbortController();
  port.on('message', ({ type }: Call) => type === 'close' && closing.abort());
  const options: ServerOptions = {
    ...(data.options as ServerOptions),
    roles: await Promise.all(data.roles.map((role) => loadRole(role, known))),
    logger: waitingLines && loggerOn(port, waitingLines),
    onError: (error) => send(port, { type: 'reported', error: dataOfError(error) }),
    signal: closing.signal,
  };
  const onNews = (news: HostNews): void => send(port, { type: 'feed', news });
  const store = await openServer(options, data.feed === undefined ? undefined : { role: data.feed, onNews });
  const leases = new BroadcastChannel(data.channel);
  const serveLease = callListener(store.backend, leases);
  leases.addEventListener('message', (event) => serveLease((event as MessageEvent).data as Call));
  port.on('message', callListener(store.backend, port));
  send(port, { type: 'opened' });
  return new Promise((resolve, reject) => {
    closing.signal.addEventListener('abort', () => void store.close().then(() => resolve(undefined), reject));
    void store.closed.then((error) => closing.signal.aborted || resolve(error));
  });
}

/** Recreates a role from a factory in `known`, or else from a factory that its module exports. */
async function loadRole({ name, module, options }: RoleData, known: readonly unknown[]): Promise<Role> {
  const find = (all: readonly unknown[]) =>
    all.filter(isRoleFactory).find(({ definition }) => definition.name === name);
  const role = find(known) ?? find(module === undefined ? [] : Object.values((await import(module)) as object));
  if (role !== undefined) return role(options as {});
  throw threadError('KV_THREAD_ROLE_MISSING', { context: { role: name } });
}

/**
 * Returns a logger that sends its lines to the program. `waitingLines` counts the lines in flight in shared memory:
 * this thread increments it, and the program decrements it.
 */
function loggerOn(port: Channel, waitingLines: Int32Array): Logger {
  let droppedCount = 0;
  const pass: Logger['log'] = (...line) => {
    Atomics.add(waitingLines, 0, 1);
    send(port, { type: 'log', line });
  };
  return {
    log(...line) {
      if (Atomics.load(waitingLines, 0) >= waitingLinesMax) return void droppedCount++;
      if (droppedCount > 0) pass('warn', 'kv.log-lines-dropped', { count: droppedCount });
      droppedCount = 0;
      return pass(...line);
    },
  };
}

/** Returns a message listener that executes calls on `backend`, and sends the replies on `channel`. */
function callListener(backend: KvBackend, channel: Channel): (call: Call) => void {
  // The watches, and the calls that can be cancelled, by their id.
  const running = new Map<number, { readonly over: AbortController; readonly watch?: AsyncIterator<WatchedEvents> }>();
  const reply = async (id: number, ask: () => Promise<unknown>, pack: (value: unknown) => unknown): Promise<void> => {
    try {
      send(channel, { type: 'value', id, value: pack(await ask()) });
    } catch (cause) {
      send(channel, { type: 'error', id, error: dataOfError(cause) });
    }
  };
  return (call) => {
    if (call.type === 'close') return;
    const { id } = call;
    if (call.type === 'call') {
      const { request, response } = packings[call.method];
      const { timeoutMs, requestId, hasSignal } = call.options ?? {};
      const over = hasSignal === true ? new AbortController() : undefined;
      if (over !== undefined) running.set(id, { over });
      const options = { timeoutMs, requestId, signal: over?.signal };
      const args = call.request === undefined ? [options] : [request.unpack(call.request), options];
      const method = backend[call.method] as (...given: unknown[]) => Promise<unknown>;
      void reply(id, () => method.apply(backend, args), response.pack).then(() => running.delete(id));
    } else if (call.type === 'cancel') {
      const { over, watch } = running.get(id) ?? {};
      running.delete(id);
      over?.abort();
      watch?.return?.().catch(() => {}); // the caller is no longer interested in errors
    } else {
      // Both `watch` and `next` get the next batch of changes as their reply, or undefined if the watch has ended.
      if (call.type === 'watch') {
        const over = new AbortController();
        running.set(id, { over, watch: backend.watch(call.range, { signal: over.signal })[Symbol.asyncIterator]() });
      }
      void reply(id, async () => (await running.get(id)?.watch?.next())?.value, withOwnBuffers);
    }
  };
}
