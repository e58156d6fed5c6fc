// `restoreRaft` and `recoverRaft`, which begin a new group after the majority of an `openRaft` group is lost. Both work
// on the directory of one stopped server, and make it the only voter. `restoreRaft` takes the data from a backup, and
// `recoverRaft` from that server's own log.
//
// The new group gets a new "lineage": a random tag that is appended to the group's name in messages, so that servers of
// the old and the new group cannot mix their logs. It is stored in the server's "identity", next to the server's id.
//
// A state machine that keeps its own database (`onDisk`) needs extra care, because an interrupted recovery can leave
// data in it that the group never had. The "mark", a flag file that `folder.unfinished` reads and writes, says that the
// database is untrusted. While it is set, a starting server never continues from the database's content. `onDisk` sets
// the mark when needed, once `useMark` has told it where the file is, and `onDisk.trust` clears it.
//
// This file checks the arguments, locks the directory, and connects the user's state machine. The actual work is done
// in new-group.ts. That is shared with the nodes of `@grp/host`, whereas the prefix "program" denotes code for a user's
// program that calls `openRaft`. `lockedFolder` is also how `openRaft` locks its directory.
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { GrpError, jsonCodec, systemClock } from '@grp/core';
import { checkOptions, guardedLogger, is, reporterOf, required } from '@grp/core/internal';
import {
  backupParts,
  claimVolumes,
  isVolume,
  readContent,
  recordMounts,
  refuseMissingMounts,
  firstPart,
  raftFactsIn,
  type RaftBackupFacts,
} from '@grp/storage/internal/node';
import { nodeDisk } from '@grp/storage/node';
import { raftError } from '../errors.ts';
import { indexAfterLoss, offlineError } from '../server/offline.ts';
import { isDatabase } from '../state/database-members.ts';
import { SessionedStateMachine, type StateMachine } from '../state/state-machine.ts';
import { valueMachine, type ValueMachine } from '../state/value-machine.ts';
import { finishSwap } from './log-swap.ts';
import { continueAlone, inspectRemains, restoreInto, type Remains } from './new-group.ts';
import { requireOldGroupGone } from './old-group.ts';
import { fileFailure, firstVoter, ownRecord, programAsk, programFormat } from './program-formats.ts';
import { checkedOptions, type CheckedOptions, type OpenRaftOptions } from './program-options.ts';
import { ServerFolder } from './server-folder.ts';
import { randomDigits } from './server-system.ts';

/** Describes a backup: its group, its position in the log, its size, and when and by which server it was written. */
export type RaftBackup = Omit<RaftBackupFacts, 'kind'>;

/** The backup for `restoreRaft`. */
export interface RestoreRaftOptions {
  /** A file that `RaftServer.backup` has written. */
  readonly file: string;
}

/** The confirmation that `recoverRaft` requires. */
export interface RecoverRaftOptions {
  /**
   * Must be true to perform the recovery. If false, nothing changes, and the result only shows what this server has.
   */
  readonly acceptDataLoss: boolean;
}

/** The result of `recoverRaft`: what the server has of its old group's data. */
export type RaftRemains = Remains;

/**
 * Writes a backup into the empty directory of one server, which becomes the only voter of a new group. Afterwards, open
 * this server with the same options, and then open the other servers with empty directories.
 * @param options the same options as for `openRaft`
 * @throws GrpError RAFT_LOG_TAKEN, RAFT_BACKUP_UNFIT, RAFT_FILE_FAILED, DISK_LOCKED, STORAGE_NO_BACKUP,
 * STORAGE_BACKUP_INCOMPLETE, STORAGE_BACKUP_DAMAGED
 */
export async function restoreRaft<Command, Answer, Query = Command, Result = Answer>(
  options: OpenRaftOptions<Command, Answer, Query, Result>,
  backup: RestoreRaftOptions,
): Promise<RaftBackup> {
  const checked = checkedOptions('restoreRaft', options);
  const { file } = checkOptions('restoreRaft', backup, { file: required(is.name) });
  const { id, group, servers, signal } = checked;

  const chunks = async function* (): AsyncGenerator<Uint8Array> {
    try {
      for await (const bytes of createReadStream(file) as AsyncIterable<Uint8Array>) {
        signal?.throwIfAborted();
        yield bytes;
      }
    } catch (cause) {
      fileFailure(file)(cause);
    }
  };
  const parts = backupParts(chunks(), file);
  try {
    // The backup's first part describes it, and the remaining parts hold the snapshot.
    const facts = raftFactsIn(await firstPart(parts));
    if (facts?.group !== group) {
      const problem = facts === undefined ? 'it has other data' : `it has the group ${facts.group}`;
      throw raftError('RAFT_BACKUP_UNFIT', { context: { file, group, problem } });
    }
    const { kind: _kind, ancestry, ...restored } = facts;

    await withFolder(checked, async (folder) => {
      await ownRecord(folder, checked); // only a check: throws if the directory belongs to another server or group
      const index = await folder.lastIndex();
      if (index > 0) throw offlineError('RAFT_LOG_TAKEN', { context: { index } });

      // A state machine with its own database may still hold other data. Set the mark, so that the first start
      // restores the backup into it, whatever `appliedIndex` it reports.
      if (isDatabase(checked.stateMachine) && checked.stateMachine.appliedIndex) await folder.unfinished.write(true);
      // Clients may have seen higher indexes than the backup has, so skip ahead to avoid reusing them.
      const position = { index: indexAfterLoss(facts.index, systemClock().wallMs()), term: facts.term };
      await restoreInto(folder, { id, address: servers[id], position, content: readContent(parts) }, ancestry);
    });
    return restored;
  } finally {
    await parts.return(undefined);
  }
}

/**
 * Makes one stopped server the only voter of a new group. This is the last resort after the majority is lost
 * permanently, because acknowledged commands that this server lacks are lost. Servers of the old group stop when they
 * meet the new group. Afterwards, open this server with the same options, and then open the other servers with empty
 * directories.
 * @param options the same options as for `openRaft`, with the same requirements for the state machine. The recovery
 * replays the log into that state machine, unless `acceptDataLoss` is false or the old group still runs
 * @throws GrpError RAFT_GROUP_RUNS if a leader of the old group responds; RAFT_SURVIVOR_BEHIND if a running server has
 * more data; RAFT_OLD_GROUP_UNCHECKED if one refuses the key; RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE,
 * RAFT_FOLDER_TAKEN, RAFT_FILE_FAILED, RAFT_SNAPSHOT_UNSAVED, RAFT_RECOVERY_UNFINISHED, DISK_LOCKED. The call can be
 * repeated after each of them. Use a fresh state machine for that if its `snapshot` fails on the initial state
 */
export async function recoverRaft<Command, Answer, Query = Command, Result = Answer>(
  options: OpenRaftOptions<Command, Answer, Query, Result>,
  how: RecoverRaftOptions,
): Promise<RaftRemains> {
  const checked = checkedOptions('recoverRaft', options);
  const { acceptDataLoss } = checkOptions('recoverRaft', how, { acceptDataLoss: required(is.boolean) });
  const { id, group, servers, signal } = checked;
  const { stateMachine, onDisk } = offlineMachine(checked);
  // Check that the directory exists. If its name is mistyped, taking the lock would create it.
  await stat(checked.dataDir).catch(fileFailure(checked.dataDir));

  return withFolder(checked, async (folder) => {
    // 1. Find out what this server has left (`remains`). If its identity files are lost, treat it as a first voter.
    if ((await folder.lastIndex()) === 0) throw offlineError('RAFT_LOG_EMPTY');
    await ownRecord(folder, checked); // only a check: throws if the directory belongs to another server or group
    const identity = (await folder.readIdentity()) ?? firstVoter(checked);
    const { remains, addresses, hasSnapshot } = await inspectRemains(folder, identity);
    if (!acceptDataLoss) return remains;

    // 2. Refuse if the old group still has a leader, or a running server with more data.
    await requireOldGroupGone(folder, {
      remains,
      lineage: identity.lineage,
      addresses: [...Object.values(servers), ...addresses],
      call: 'recoverRaft',
      keys: checked,
      askThrough: (requests) => programAsk(requests, group),
    });
    signal?.throwIfAborted();

    // 3. Prepare for a failure. The program may then retry with the same state machine, which would apply the log
    // twice. A snapshot or a database's `appliedIndex` prevents that. Without either, save the initial state and reset
    // to it on failure. If that save fails, the recovery still goes ahead, but a retry needs a fresh state machine.
    onDisk?.useMark(folder.unfinished);
    const reset = hasSnapshot || onDisk !== undefined ? undefined : await captureState(stateMachine).catch(() => {});

    // 4. Replay the log into the state machine, and replace the log with a snapshot of the result. The replay includes
    // entries that may never have been committed, so it sets the mark before a database receives the first of them.
    const lineage = randomDigits();
    const continued = await continueAlone(folder, {
      identity,
      lineage,
      stateMachine,
      onDisk,
      address: servers[id],
      replacesGroup: true,
      // The old log is kept here if a part of it is corrupt and has to be given up.
      keepIn: join(folder.path, 'set-aside', `before-${lineage}`),
      // There are no extra commands to apply after the replay.
      prepare: async () => [],
    }).catch(async (cause: unknown) => {
      // If the replay found the database corrupt, the mark is being written. Wait for that before releasing the lock.
      await onDisk?.corruptionMarked;
      await reset?.();
      throw cause;
    });

    // 5. Clear the mark. Everything that the database has received is now committed in the new group.
    await onDisk?.trust();
    return continued;
  });
}

/** Takes a snapshot in memory, and returns a function that resets the state machine to it. */
async function captureState(stateMachine: StateMachine): Promise<() => void | Promise<void>> {
  const machine = new SessionedStateMachine(stateMachine);
  const pieces: Uint8Array[] = [];
  for await (const piece of machine.snapshot()) pieces.push(new Uint8Array(piece));
  return () => machine.restore(pieces);
}

/** Wraps the user's state machine for a recovery. */
function offlineMachine(options: CheckedOptions<unknown, unknown, unknown, unknown>): ValueMachine {
  const { stateMachine, codec = jsonCodec, onError, logger } = options;
  const report = reporterOf({ onError, logger: guardedLogger(logger) }, 'raft.error');
  return valueMachine(stateMachine, { codec, report });
}

/**
 * Locks the directory of a server, and completes or discards an interrupted recovery in it. Returns the directory and a
 * function that releases the lock.
 * @throws GrpError DISK_LOCKED, DISK_SHARED, DISK_LINK_DANGLING, DISK_NOT_MOUNTED
 */
export async function lockedFolder(
  options: Pick<CheckedOptions<never, unknown, never, unknown>, 'id' | 'group' | 'servers' | 'dataDir' | 'logger'>,
): Promise<{ readonly folder: ServerFolder; readonly release: () => Promise<void> }> {
  const disk = nodeDisk(options.dataDir);
  const unlock = await disk.lock().finally(() => disk.close());
  const [path, logger] = [disk.folder, guardedLogger(options.logger)];
  const format = programFormat(path, options);
  const folder = new ServerFolder({ path, group: options.group, format, logger });

  let unlockLog = async (): Promise<void> => {};
  const release = (): Promise<void> => unlockLog().finally(unlock);
  try {
    const log = join(path, 'log');
    await refuseMissingMounts(path);
    // A log behind a link or a mount point needs its own lock, because a copy of the directory may share that log.
    if (await isVolume(log)) unlockLog = await claimVolumes(path, [log]);
    await recordMounts(path, [log]);
    await finishSwap(folder);
  } catch (cause) {
    await release();
    throw cause;
  }
  return { folder, release };
}

/** Calls `use` while holding the lock on the directory. Fails with DISK_LOCKED if the server still runs. */
async function withFolder<Value>(
  options: Parameters<typeof lockedFolder>[0],
  use: (folder: ServerFolder) => Promise<Value>,
): Promise<Value> {
  const { folder, release } = await lockedFolder(options).catch((cause: unknown) => {
    if (!(cause instanceof GrpError) || cause.code !== 'DISK_LOCKED') throw cause;
    const { code, kind, message, context } = cause;
    throw new GrpError({ code, kind, message, context, hint: 'Stop the server first. Nothing was changed.' });
  });
  return use(folder).catch(fileFailure(folder.path)).finally(release);
}
