// An exclusive file lock that the operating system releases when the process exits, even after a crash. It works
// between containers that share a volume, whatever their host names and pids are. folder-lock.ts and volumes.ts use it.
//
// Node.js has no API for file locks, but it includes SQLite, which locks its database file (with `fcntl` on Unix and
// `LockFileEx` on Windows). So we open the file as a database, begin an exclusive transaction, and leave it open. Where
// `node:sqlite` needs a command-line flag (Node.js 22.12), a worker thread with that flag holds the lock. Node.js 20
// has no SQLite, so locking is unsupported there.
//
// NFS 4 and SMB forward the lock to the file server. NFS 3 needs its lock service for that, and with the mount option
// `nolock`, a lock applies to one host only. A host loses its lock if the file server hears nothing from it for longer
// than the server's lease.
import { once } from 'node:events';
import { access, constants } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { systemErrorCode, ownThreadOptions } from '@grp/core/internal';

/**
 * The outcome of `lockByKernel`:
 * - `held`: the caller has the lock until it calls `release`.
 * - `busy`: another process, or another caller in this process, has the lock.
 * - `unsupported`: this version of Node.js or this file system cannot lock files.
 */
export type KernelLock =
  | { readonly state: 'held'; readonly release: () => Promise<void> }
  | { readonly state: 'busy' | 'unsupported' };

/**
 * Two processes that try at the same moment can both fail, so each retries for about 200 ms: after random pauses on
 * this thread, or through SQLite's busy timeout in a worker.
 */
const attemptsMax = 9;
const pauseMsMax = 50;
const busyTimeoutMs = 200;

const sqliteFlag = '--experimental-sqlite';
/** Takes the lock. With the journal in memory, the transaction writes nothing to disk. */
const statement = 'PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE';
/** SQLITE_BUSY, see https://sqlite.org/rescode.html. The low byte of an extended result code is its primary code. */
const busyCode = 5;
const primaryCodeMask = 0xff;
/** SQLITE_IOERR_LOCK, _CHECKRESERVEDLOCK, _RDLOCK and _UNLOCK, which we take to mean that locks are unsupported. */
const lockFailures: readonly number[] = [3_850, 3_594, 2_314, 2_058];

/**
 * Tries to take an exclusive lock on a file. The file is created if it is missing. It is never removed, because a lock
 * on a removed file would not exclude a process that creates the file again.
 *
 * No other code in this process may open the file: closing any of its descriptors releases an `fcntl` lock.
 */
export async function lockByKernel(file: string): Promise<KernelLock> {
  const sqlite = loadSqlite();
  if (sqlite === undefined && !process.allowedNodeEnvironmentFlags.has(sqliteFlag)) return { state: 'unsupported' };
  if (sqlite === undefined) return tryLock(file, () => holdInWorker(file));
  for (let attempt = 1; ; attempt++) {
    const lock = await tryLock(file, async () => hold(sqlite, file));
    if (lock.state !== 'busy' || attempt === attemptsMax) return lock;
    await pause(Math.random() * pauseMsMax);
  }
}

/** Calls `take`, which returns a function that releases the lock, and converts its outcome into a `KernelLock`. */
async function tryLock(file: string, take: () => Promise<() => Promise<void>>): Promise<KernelLock> {
  try {
    return { state: 'held', release: await take() };
  } catch (cause) {
    const code = Number((cause as { readonly errcode?: unknown }).errcode);
    if ((code & primaryCodeMask) === busyCode) return { state: 'busy' };
    if (systemErrorCode(cause) === 'ERR_UNKNOWN_BUILTIN_MODULE' || lockFailures.includes(code)) {
      return { state: 'unsupported' };
    }
    // If the directory is missing or not writable, SQLite doesn't say so. `access` throws a more helpful error.
    await access(dirname(file), constants.W_OK);
    throw cause;
  }
}

/** The part of `node:sqlite` that this file uses. It is declared here because Node.js 20 lacks the module. */
interface Sqlite {
  readonly DatabaseSync: new (file: string) => Database;
}

interface Database {
  exec(statements: string): void;
  close(): void;
}

/** Keeps the open databases reachable. Otherwise the garbage collector would close them and release their locks. */
const held = new Set<Database>();

function hold({ DatabaseSync }: Sqlite, file: string): () => Promise<void> {
  const database = new DatabaseSync(file);
  try {
    database.exec(statement);
  } catch (cause) {
    database.close();
    throw cause;
  }
  held.add(database);
  return async () => {
    held.delete(database);
    database.close();
  };
}

/** Returns undefined on Node.js 20, and on 22.12 unless the process was started with `sqliteFlag`. */
function loadSqlite(): Sqlite | undefined {
  // oxlint-disable-next-line typescript/unbound-method -- it is put back, not called
  const { emitWarning } = process;
  // Node.js 22 and 24 warn that the module is experimental. Suppress the warning, since operators cannot act on it.
  process.emitWarning = () => {};
  try {
    return process.getBuiltinModule('node:sqlite') as Sqlite | undefined;
  } finally {
    process.emitWarning = emitWarning;
  }
}

/**
 * The program of the worker thread that holds the lock. A worker can have `sqliteFlag` even if its process doesn't, and
 * SQLite's busy timeout blocks only the worker. It posts undefined once it has the lock, or else the error.
 */
const workerSource = `
const { parentPort, workerData } = require('node:worker_threads');
try {
  const { DatabaseSync } = require('node:sqlite');
  globalThis.database = new DatabaseSync(workerData.file);
  database.exec('PRAGMA busy_timeout = ' + workerData.busyTimeoutMs);
  database.exec(workerData.statement);
  setInterval(() => {}, 2 ** 31 - 1);
  parentPort.postMessage(undefined);
} catch ({ message, code, errcode }) {
  parentPort.postMessage({ message, code, errcode });
}
`;

async function holdInWorker(file: string): Promise<() => Promise<void>> {
  const execArgv = [sqliteFlag, '--disable-warning=ExperimentalWarning'];
  const worker = new Worker(workerSource, {
    eval: true,
    ...ownThreadOptions(),
    execArgv,
    workerData: { file, statement, busyTimeoutMs },
  });
  // Terminating the worker closes its database, which releases the lock.
  const end = async (): Promise<void> => {
    await worker.terminate();
  };
  const [failure] = (await once(worker, 'message')) as [Error | undefined];
  if (failure !== undefined) {
    await end();
    throw Object.assign(new Error(failure.message), failure);
  }
  worker.unref(); // A held lock must not keep the process alive.
  return end;
}
