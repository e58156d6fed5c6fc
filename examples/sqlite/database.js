// A SQLite database as the state machine of @grp/raft. A command or query is the name of a statement and its parameters.
import { randomUUID } from 'node:crypto';
import { createReadStream, mkdirSync, rmSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { backup, DatabaseSync } from 'node:sqlite';
import { checkIntegrity, flushWhile, openViews } from './background.js';

// A commit needs no fsync. If the power fails, the database loses its newest commands, and the log has them.
const settings = 'pragma journal_mode = wal; pragma synchronous = normal; pragma journal_size_limit = 8000000;';
const schema = `
  create table if not exists notes(id integer primary key, text text not null check(text <> ''), at integer not null) strict;
  create table if not exists raft(id integer primary key, applied integer not null) strict;`;
const commands = {
  add: 'insert into notes(text, at) values(?, ?) returning id',
  remove: 'delete from notes where id = ? returning id',
};
const queries = {
  get: 'select * from notes where id = ?',
  newest: 'select * from notes order by id desc limit ?',
};

/** SQLite's codes for a wrong command: ERROR, TOOBIG, CONSTRAINT, MISMATCH, RANGE. Any other is a failure of this server. */
const refusals = new Set([1, 18, 19, 20, 25]);
/** CORRUPT and NOTADB. */
const corruptions = new Set([11, 26]);

/** Settings of Raft. On a busy disk, a checkpoint or an fsync can take a second. A crash is still noticed at once. */
export const config = { leaderPatienceMs: 2_000, quorumTimeoutMs: 2_000, storageStallMs: 2_000 };

/** Returns the state machine. It touches no file before its first use, when `openRaft` has locked the directory. */
export function openDatabase(directory) {
  const [file, drafts] = [join(directory, 'notes.sqlite'), join(directory, 'drafts')];
  const prepared = new Map();
  let db;
  const writer = () => (db ??= open());
  const views = openViews(file, writer);

  function open() {
    if (db === undefined) rmSync(drafts, { recursive: true, force: true });
    mkdirSync(drafts, { recursive: true });
    prepared.clear();
    const opened = new DatabaseSync(file, { timeout: 5_000 });
    opened.exec(settings + schema);
    return opened;
  }

  function run(sql, ...parameters) {
    if (sql === undefined) throw new Error('there is no such statement');
    if (!prepared.has(sql)) prepared.set(sql, writer().prepare(sql));
    return prepared.get(sql).all(...parameters);
  }

  return {
    version: 1,
    isDatabase: true,
    appliedIndex: () => run('select applied from raft')[0]?.applied ?? 0,
    isFatal: (error) => error.errcode !== undefined && !refusals.has(error.errcode & 0xff),
    isCorruption: (error) => corruptions.has(error.errcode & 0xff),
    query: ([name, ...parameters]) => run(queries[name], ...parameters),

    apply([name, ...parameters], index) {
      run('begin');
      try {
        const rows = run(commands[name], ...parameters);
        run('replace into raft values(1, ?)', index);
        run('commit');
        return rows;
      } finally {
        if (db.isTransaction) run('rollback');
      }
    },

    // The view opens before the first await, so the copy belongs to exactly one index. Another thread writes it.
    async *snapshot() {
      const [view, copy] = [views.open(), join(drafts, randomUUID())];
      try {
        const copying = backup(view, copy).finally(() => views.close(view));
        await flushWhile(copy, copying);
        await checkIntegrity(copy); // a bad page must not replace the last good snapshot or backup
        yield* createReadStream(copy, { encoding: 'base64' });
      } finally {
        await rm(copy, { force: true });
      }
    },

    async restore(parts) {
      const copy = `${file}.restored`;
      mkdirSync(directory, { recursive: true });
      await flushWhile(copy, writeFile(copy, parts, 'base64'));
      await checkIntegrity(copy);
      db?.close();
      await views.idle(); // no other thread may open the files while they are replaced
      for (const suffix of ['', '-wal', '-shm']) await rm(file + suffix, { force: true });
      await rename(copy, file);
      db = open();
    },

    // Equal databases differ in their bytes, so the servers compare the rows.
    async *digest() {
      const view = views.open();
      try {
        yield* view.prepare('select * from notes').iterate();
      } finally {
        await views.close(view);
      }
    },

    [Symbol.dispose]: () => db?.close(),
  };
}
