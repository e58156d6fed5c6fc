// Keeps work on a large database away from the event loop and from the fsyncs of Raft's log. Both would cause elections.
import { once } from 'node:events';
import { open, stat } from 'node:fs/promises';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, Worker, workerData } from 'node:worker_threads';

/** Before 3.51.3, a checkpoint beside a commit can lose that commit: https://sqlite.org/wal.html#the_wal_reset_bug */
const hasWalResetBug = process.versions.sqlite.localeCompare('3.51.3', 'en', { numeric: true }) < 0;

/** Flushes a file in small steps until `writing` has ended. One fsync of a gigabyte would stall all others on the disk. */
export async function flushWhile(path, writing) {
  async function flush() {
    await using file = await open(path, 'a');
    for (let isDone = false; !isDone; await file.datasync()) {
      isDone = await Promise.race([writing.then(() => true), sleep(10, false)]);
    }
  }
  await Promise.all([writing, flush()]);
}

/**
 * A view is a second connection, whose transaction keeps the state of one moment while later commands are applied.
 * @param writer returns the connection that applies them
 */
export function openViews(file, writer) {
  let closing = Promise.resolve();

  // The view has kept later commits in the write-ahead log. The next commit would copy them all on the event loop.
  async function close(view) {
    const db = writer();
    view.close();
    if (!db.isOpen || hasWalResetBug) return;
    db.exec('pragma wal_autocheckpoint = 0');
    await checkpoint(file);
    if (db.isOpen) db.exec('pragma wal_autocheckpoint = 1000');
  }

  return {
    open() {
      writer(); // creates the file
      const view = new DatabaseSync(file, { readOnly: true, timeout: 5_000 });
      view.exec('begin; select count(*) from sqlite_schema');
      return view;
    },
    close: (view) => (closing = closing.then(() => close(view))),
    idle: () => closing,
  };
}

/** Copies a long write-ahead log into its database, on another thread. If that fails, a later commit does it. */
async function checkpoint(file) {
  try {
    if ((await stat(`${file}-wal`)).size <= 8_000_000) return;
    await once(new Worker(new URL(import.meta.url), { workerData: { checkpoint: file } }), 'exit');
  } catch (error) {
    console.warn(`The checkpoint of ${file} has failed: ${error.message}`);
  }
}

/** Reads all pages of a database on another thread. A bad one gives an error with SQLite's code for corruption. */
export async function checkIntegrity(file) {
  await once(new Worker(new URL(import.meta.url), { workerData: { check: file } }), 'exit');
}

if (!isMainThread && workerData?.check !== undefined) {
  using db = new DatabaseSync(workerData.check);
  // A row that breaks a CHECK constraint is on all servers, so it must not count as corruption.
  db.exec('pragma ignore_check_constraints = true');
  const { integrity_check: result } = db.prepare('pragma integrity_check(1)').get();
  if (result !== 'ok') throw Object.assign(new Error(result), { errcode: 11 });
}

if (!isMainThread && workerData?.checkpoint !== undefined) {
  using db = new DatabaseSync(workerData.checkpoint, { timeout: 5_000 });
  // Each round copies what was committed during the one before.
  for (let round = 0; round < 3; round++) db.exec('pragma wal_checkpoint');
}
