// The program's side of `openKv({ thread })`.
import { randomUUID } from 'node:crypto';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { MessageChannel, receiveMessageOnPort, Worker, workerData } from 'node:worker_threads';
import { causeText, systemErrorCode, type GrpError } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { guardedLogger, ownThreadOptions, reporterOf, tagOf } from '@grp/core/edge';
import type { Role } from '@grp/host';
import { arrangeRoles } from '@grp/host/internal';
import { Kv } from '@grp/kv';
import { memoryLimits } from '@grp/storage/node';
import { threadError, type ServerOptions } from './open-server.ts';
import { ThreadBackend } from './thread-backend.ts';
import { errorOfData, send, type News, type Reply, type RoleData, type ThreadData } from './thread-messages.ts';

const mebibyte = 1_048_576;
/** The room for new objects, as in a busy node of the command line. V8's default takes up to 96 MiB. */
const youngMiB = 24;
/** Options have a few levels. An object that contains itself ends here. */
const depthMax = 16;

const start = `import('node:worker_threads').then(async ({ workerData }) => {
  const { entry } = await import(workerData.file);
  if (entry?.module === workerData.file) entry.serve();
  if (!workerData.isServed) throw new Error(workerData.file + ' does not call serveKvThread');
})`;

/**
 * Starts the server on a thread.
 * @param ownFile the file that the thread runs, if it is one of the program
 * @throws GrpError as `openKv`
 */
export async function openThread(given: ServerOptions, ownFile: URL | undefined): Promise<Kv> {
  if ((workerData as Partial<ThreadData> | null)?.kvThread === true) {
    throw threadError('KV_THREAD_MISUSED', { context: { problem: 'its file must not call openKv with a thread' } });
  }
  const { logger: _, onError, signal, roles = [], ...options } = given;
  if (roles.length > 0) arrangeRoles(roles); // refuses what is no role
  const logger = guardedLogger(given.logger);
  const report = reporterOf({ onError });
  const { port1: port, port2 } = new MessageChannel();
  const data: ThreadData = {
    kvThread: true,
    file: ownFile?.href ?? (await defaultFile()),
    port: port2,
    channel: `grp-kv-${randomUUID()}`,
    options: portable(options, '') as object,
    roles: roles.map((role) => dataOfRole(role, ownFile !== undefined)),
    waitingLines: given.logger && new Int32Array(new SharedArrayBuffer(4)),
  };
  signal?.throwIfAborted();
  const worker = startWorker(data, ownFile !== undefined);
  const backend = Object.assign(new ThreadBackend(port), {
    leaseRoute: async () => ({ module: (await import('./lease-channel.ts')).route.module, target: () => data.channel }),
  });
  const [opened, ended] = [withResolvers<void>(), withResolvers<Error | undefined>()];
  let isOpen = false;
  /** Defined when the server has said that it has ended. */
  let last: { readonly error: Error | undefined } | undefined;
  const receive = (message: Reply | News): void => {
    if (message.type === 'value' || message.type === 'error') backend.receive(message);
    else if (message.type === 'opened') opened.resolve(void (isOpen = true));
    else if (message.type === 'reported') report(errorOfData(message.error) as GrpError);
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
  // Only now the data directory and the ports are free.
  worker.on('exit', (code) => {
    for (let got = receiveMessageOnPort(port); got !== undefined; got = receiveMessageOnPort(port)) {
      receive(got.message as Reply | News);
    }
    port.close();
    const death = last === undefined ? deathOf(crash ?? `it has exited with code ${code}`, isOpen) : undefined;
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
    // `closed` gives an error that has ended the server before.
    const isRunning = worker.threadId !== -1;
    stop();
    const error = await ended.promise;
    if (isRunning && error !== undefined) throw error;
  };
  return new Kv(backend, { logger: given.logger, onError, onClose, ended: ended.promise });
}

async function defaultFile(): Promise<string> {
  const { module } = (await import('./thread-entry.ts')).entry;
  // In a bundle of one file, the thread would run the whole program again.
  if (/\/thread-entry[\w-]*\.[jt]s$/.test(module)) return module;
  throw threadError('KV_THREAD_BUNDLED');
}

function startWorker(data: ThreadData, isOwnFile: boolean): Worker {
  const resourceLimits = {
    maxOldGenerationSizeMb: Math.floor(memoryLimits.heapBytes / mebibyte),
    maxYoungGenerationSizeMb: youngMiB,
  };
  // A file of the program may need its loaders, so it gets all flags.
  const flags = isOwnFile ? {} : ownThreadOptions();
  try {
    return new Worker(start, { eval: true, ...flags, resourceLimits, workerData: data, transferList: [data.port] });
  } catch (cause) {
    throw deathOf(cause, false);
  }
}

function deathOf(cause: unknown, wasOpen: boolean): GrpError {
  const isFull = systemErrorCode(cause) === 'ERR_WORKER_OUT_OF_MEMORY';
  const otherHint = wasOpen ? undefined : 'It could not start. Remove this cause, or leave out the option thread.';
  const hint = isFull ? 'Raise --max-old-space-size, which also counts for the thread, and start again.' : otherHint;
  return threadError('KV_THREAD_ENDED', { context: { problem: causeText(cause) }, cause, hint });
}

/** @throws GrpError KV_THREAD_ROLE_MISSING, KV_THREAD_OPTION */
function dataOfRole(role: Role, hasOwnFile: boolean): RoleData {
  const { name, module } = role.definition;
  // The thread would run the whole program again.
  const isOfProgram = process.argv[1] !== undefined && module === pathToFileURL(process.argv[1]).href;
  if (!hasOwnFile && (module === undefined || isOfProgram)) {
    throw threadError('KV_THREAD_ROLE_MISSING', { context: { role: name } });
  }
  return { name, module: hasOwnFile ? undefined : module, options: portable(role.options, name) };
}

/** A copy of an option for the thread. @throws GrpError KV_THREAD_OPTION if it is no plain data */
function portable(value: unknown, option: string, depth = 0): unknown {
  if (value instanceof URL) return fileURLToPath(value);
  if (tagOf(value) === 'Uint8Array') return new Uint8Array(value as Uint8Array);
  if (value === null || !['object', 'function', 'symbol'].includes(typeof value)) return value;
  if (Array.isArray(value) && depth < depthMax) return value.map((item) => portable(item, option, depth + 1));
  // Without `Object.prototype`, because under Jest that of another realm is also plain.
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
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, portable(one, within(name), depth + 1)]));
}
