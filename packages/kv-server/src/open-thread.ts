// The program's side of `openKv({ thread })`. It starts a worker thread that runs the server (serve-thread.ts), and
// returns a `Kv` whose calls go to that thread over a message port (thread-backend.ts).
//
// The options cross to the thread as plain data. The logger, `onError` and `signal` cannot, so they stay here and are
// connected through messages (thread-messages.ts).
//
// The thread sends `opened` when the store is ready, and `ended` when the server has stopped or failed to start. We
// then terminate the thread. If it exits without having sent `ended`, it has crashed, and the store fails with
// KV_THREAD_ENDED. See docs/adr/0031-the-thread-opens-the-store.md.
import { randomUUID } from 'node:crypto';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { MessageChannel, receiveMessageOnPort, Worker, workerData } from 'node:worker_threads';
import type { GrpError } from '@grp/core';
import {
  causeText,
  systemErrorCode,
  withResolvers,
  guardedLogger,
  ownThreadOptions,
  reporterOf,
  tagOf,
} from '@grp/core/internal';
import type { Role } from '@grp/host';
import { arrangeRoles } from '@grp/host/internal';
import { Kv } from '@grp/kv';
import { memoryLimits } from '@grp/storage/internal/node';
import { threadError, type Follower, type ServerOptions } from './open-server.ts';
import { ThreadBackend } from './thread-backend.ts';
import { errorOfData, send, type News, type Reply, type RoleData, type ThreadData } from './thread-messages.ts';

const mebibyte = 1_048_576;
/**
 * The size of the thread's young generation. It is the same as in the busy nodes that `grp cluster` starts. V8's
 * default would use up to 96 MiB.
 */
const youngMiB = 24;
/** The limit on the nesting of options. Real options are shallow, so this only stops an object that contains itself. */
const depthMax = 16;

/**
 * The script that the thread runs. thread-entry.ts exports an `entry` for it to call, whereas a program's own file
 * calls `serveKvThread` while it loads.
 */
const bootstrap = `import('node:worker_threads').then(async ({ workerData }) => {
  const { entry } = await import(workerData.file);
  if (entry?.module === workerData.file) entry.serve();
  if (!workerData.isServed) throw new Error(workerData.file + ' does not call serveKvThread');
})`;

/**
 * Starts the server on a new thread, and resolves when the store is ready.
 * @param ownFile the program's own file for the thread to run, or undefined for thread-entry.ts
 * @throws GrpError the errors of `openKv`
 */
export async function openThread(given: ServerOptions, ownFile: URL | undefined, follower?: Follower): Promise<Kv> {
  if ((workerData as Partial<ThreadData> | null)?.kvThread === true) {
    throw threadError('KV_THREAD_MISUSED', { context: { problem: 'its file must not call openKv with a thread' } });
  }
  const { logger: _, onError, signal, roles, ...options } = given;
  arrangeRoles(roles); // throws if an item is not a role
  const logger = guardedLogger(given.logger);
  const report = reporterOf({ onError });
  const { port1: port, port2 } = new MessageChannel();
  const data: ThreadData = {
    kvThread: true,
    file: ownFile?.href ?? (await defaultFile()),
    port: port2,
    channel: `grp-kv-${randomUUID()}`,
    options: toPlainData(options, '') as object,
    roles: roles.map((role) => dataOfRole(role, ownFile !== undefined)),
    feed: follower?.role,
    waitingLines: given.logger && new Int32Array(new SharedArrayBuffer(4)),
  };
  signal?.throwIfAborted();
  const worker = startWorker(data, ownFile !== undefined);
  const backend = Object.assign(new ThreadBackend(port), {
    leaseRoute: async () => ({ module: (await import('./lease-channel.ts')).route.module, target: () => data.channel }),
  });
  const opened = withResolvers<void>();
  const ended = withResolvers<Error | undefined>();
  let isOpen = false;
  /** The content of the thread's `ended` message, once that has arrived. */
  let last: { readonly error: Error | undefined } | undefined;
  const receive = (message: Reply | News): void => {
    if (message.type === 'value' || message.type === 'error') backend.receive(message);
    else if (message.type === 'opened') {
      isOpen = true;
      opened.resolve();
    } else if (message.type === 'reported') report(errorOfData(message.error) as GrpError);
    else if (message.type === 'feed') follower?.onNews(message.news);
    else if (message.type === 'warning') process.emitWarning(message.message, message.options);
    else if (message.type === 'log') {
      Atomics.sub(data.waitingLines as Int32Array, 0, 1);
      logger.log(...message.line);
    } else {
      last = { error: message.error && errorOfData(message.error) };
      void worker.terminate();
    }
  };
  let crash: unknown;
  port.on('message', receive);
  worker.on('error', (cause) => (crash ??= cause));
  // Report the end only after the thread has exited, because only then are the data directory and the ports free.
  worker.on('exit', (code) => {
    // Process the messages that are still queued, which may include `ended`.
    for (let got = receiveMessageOnPort(port); got !== undefined; got = receiveMessageOnPort(port)) {
      receive(got.message as Reply | News);
    }
    port.close();
    const death = last === undefined ? threadEndedError(crash ?? `it has exited with code ${code}`, isOpen) : undefined;
    const error = death ?? last?.error;
    if (death !== undefined && isOpen) reporterOf({ onError, logger }, 'kv.thread-ended')(death);
    ended.resolve(error);
    opened.reject(signal?.aborted === true ? signal.reason : error);
    if (error !== undefined) backend.fail(error);
  });
  const stop = (): void => send(port, { type: 'close' });
  signal?.addEventListener('abort', stop);
  await opened.promise.finally(() => signal?.removeEventListener('abort', stop));
  const onClose = async (): Promise<void> => {
    // If the thread has already exited, `kv.closed` reports its error, and `close` does not throw it again.
    const isRunning = worker.threadId !== -1;
    stop();
    const error = await ended.promise;
    if (isRunning && error !== undefined) throw error;
  };
  return new Kv(backend, { logger: given.logger, onError, onClose, ended: ended.promise });
}

/**
 * Returns the URL of thread-entry.ts.
 * @throws GrpError KV_THREAD_BUNDLED
 */
async function defaultFile(): Promise<string> {
  const { module } = (await import('./thread-entry.ts')).entry;
  // If a bundler has merged that file into the program, `module` is the URL of the bundle, and the thread would run the
  // whole program a second time.
  if (/\/thread-entry[\w-]*\.[jt]s$/.test(module)) return module;
  throw threadError('KV_THREAD_BUNDLED');
}

function startWorker(data: ThreadData, isOwnFile: boolean): Worker {
  const resourceLimits = {
    maxOldGenerationSizeMb: Math.floor(memoryLimits.heapBytes / mebibyte),
    maxYoungGenerationSizeMb: youngMiB,
  };
  // The program's own file may need the program's loaders, so in that case the thread inherits all Node.js flags.
  const flags = isOwnFile ? {} : ownThreadOptions();
  try {
    return new Worker(bootstrap, { eval: true, ...flags, resourceLimits, workerData: data, transferList: [data.port] });
  } catch (cause) {
    throw threadEndedError(cause, false);
  }
}

function threadEndedError(cause: unknown, wasOpen: boolean): GrpError {
  const isFull = systemErrorCode(cause) === 'ERR_WORKER_OUT_OF_MEMORY';
  const otherHint = wasOpen ? undefined : 'It could not start. Remove this cause, or leave out the option thread.';
  const hint = isFull ? 'Raise --max-old-space-size, which also counts for the thread, and start again.' : otherHint;
  return threadError('KV_THREAD_ENDED', { context: { problem: causeText(cause) }, cause, hint });
}

/**
 * Describes a role as plain data, from which the thread can recreate it.
 * @throws GrpError KV_THREAD_ROLE_MISSING, KV_THREAD_OPTION
 */
function dataOfRole(role: Role, hasOwnFile: boolean): RoleData {
  const { name, module } = role.definition;
  // The thread cannot import a role from the program's main file, because that would run the program a second time.
  const isOfProgram = process.argv[1] !== undefined && module === pathToFileURL(process.argv[1]).href;
  if (!hasOwnFile && (module === undefined || isOfProgram)) {
    throw threadError('KV_THREAD_ROLE_MISSING', { context: { role: name } });
  }
  return { name, module: hasOwnFile ? undefined : module, options: toPlainData(role.options, name) };
}

/**
 * Returns a deep copy of an option that can be sent to the thread. A file URL becomes a path.
 * @param option the name of the option, for the error message
 * @throws GrpError KV_THREAD_OPTION if the value is not plain data
 */
function toPlainData(value: unknown, option: string, depth = 0): unknown {
  if (value instanceof URL) return fileURLToPath(value);
  if (tagOf(value) === 'Uint8Array') return new Uint8Array(value as Uint8Array);
  if (value === null || !['object', 'function', 'symbol'].includes(typeof value)) return value;
  if (Array.isArray(value) && depth < depthMax) return value.map((item) => toPlainData(item, option, depth + 1));
  // An object is plain if its prototype chain has at most one link. Comparing with `Object.prototype` would fail under
  // Jest, where plain objects can come from a different realm.
  const prototype: unknown = Object.getPrototypeOf(value);
  if (
    typeof value !== 'object' ||
    depth === depthMax ||
    Object.getPrototypeOf(prototype ?? Object.prototype) !== null
  ) {
    const hint = option === 'keyring' ? 'Give keyFile or keys instead.' : undefined;
    throw threadError('KV_THREAD_OPTION', { context: { option }, hint });
  }
  const within = (name: string): string => (option === '' ? name : `${option}.${name}`);
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, toPlainData(one, within(name), depth + 1)]),
  );
}
