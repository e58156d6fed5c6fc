import { once } from 'node:events';
import { access, constants } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { systemErrorCode } from '@grp/core';
import { ownThreadOptions } from '@grp/core/edge';

/**
 * `held`: this process has the lock until `release`. `busy`: another process has it. `unsupported`: this version of
 * Node.js or this file system cannot lock files.
 */
export type KernelLock =
  | { readonly state: 'held'; readonly release: () => Promise<void> }
  | { readonly state: 'busy' | 'unsupported' };

/** Two processes that try at the same moment can refuse each other, so each tries again for about 200 ms. */
const attemptsMax = 9;
const pauseMsMax = 50;
const busyTimeoutMs = 200;

const sqliteFlag = '--experimental-sqlite';
/** With its journal in memory the transaction writes nothing to the disk. */
const statement = 'PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE';
/** SQLITE_BUSY and SQLITE_IOERR_LOCK with its relatives, see https://sqlite.org/rescode.html */
const busyCode = 5;
const primaryCodeMask = 0xff;
const lockFailures: readonly number[] = [3_850, 3_594, 2_314, 2_058];

/**
 * Takes the exclusive lock of a file. The file is created if it is missing, and is never removed, because a lock on a
 * removed file has no effect.
 *
 * The lock is an open transaction of SQLite, which comes with Node. The system holds it (`fcntl` on Unix, `LockFileEx`
 * on Windows) and releases it when the process ends, however it ends. So it works between containers that share a
 * volume, whatever their host names and process numbers are.
 *
 * Network file systems: NFS 4 and SMB pass the lock on to the server; NFS 3 needs its lock service (`nolock` in the
 * mount options keeps locks on one host). A host that the server has not heard for longer than its lease loses the
 * lock.
 *
 * No other code of this process may open and close this file, because `fcntl` would then release the lock.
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

async function tryLock(file: string, take: () => Promise<() => Promise<void>>): Promise<KernelLock> {
  try {
    return { state: 'held', release: await take() };
  } catch (cause) {
    const code = Number((cause as { readonly errcode?: unknown }).errcode);
    if ((code & primaryCodeMask) === busyCode) return { state: 'busy' };
    if (systemErrorCode(cause) === 'ERR_UNKNOWN_BUILTIN_MODULE' || lockFailures.includes(code)) {
      return { state: 'unsupported' };
    }
    await access(dirname(file), constants.W_OK); // throws the reason if the directory is not writable, which SQLite does not report
    throw cause;
  }
}

/** What is used of `node:sqlite`, which Node.js 20 does not have. */
interface Sqlite {
  readonly DatabaseSync: new (file: string) => Database;
}

interface Database {
  exec(statements: string): void;
  close(): void;
}

/** Without a reference, the garbage collector would close a database, and so release its lock. */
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

/** Undefined in Node.js 20, and in 22.12, which has the module only with a flag. */
function loadSqlite(): Sqlite | undefined {
  // oxlint-disable-next-line typescript/unbound-method -- it is put back, not called
  const { emitWarning } = process;
  // Suppresses the warning of Node.js 22 and 24 that the module is experimental, because it is of no use to operators.
  process.emitWarning = () => {};
  try {
    return process.getBuiltinModule('node:sqlite') as Sqlite | undefined;
  } finally {
    process.emitWarning = emitWarning;
  }
}

/**
 * A worker thread can have this flag even if the process was started without it. SQLite waits there and blocks nothing
 * else.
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
  const end = async (): Promise<void> => {
    await worker.terminate();
  }; // closes the database, too
  const [failure] = (await once(worker, 'message')) as [Error | undefined];
  if (failure !== undefined) {
    await end();
    throw Object.assign(new Error(failure.message), failure);
  }
  worker.unref(); // it must not keep the process alive
  return end;
}
