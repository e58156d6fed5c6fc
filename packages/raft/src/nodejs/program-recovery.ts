// Restores or recovers the directory of a stopped server of `openRaft`.
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { GrpError, jsonCodec } from '@grp/core';
import { checkOptions, guardedLogger, is, reporterOf, required } from '@grp/core/edge';
import { backupParts, contentOf, firstPart, raftFactsIn, type RaftBackupFacts } from '@grp/storage/internal';
import { nodeDisk } from '@grp/storage/node';
import { raftError } from '../errors.ts';
import { wireGroup } from '../managed/lineage.ts';
import { offlineError } from '../server/offline.ts';
import { valueMachine } from '../state/value-machine.ts';
import { dialRequests } from './connect-raft.ts';
import { continueAlone, refuseLeader, restoreInto, type Remains } from './new-group.ts';
import { claimFolder, fileFailure, ownRecord, programAsk, programFormat } from './program-formats.ts';
import { checkedOptions, type CheckedOptions, type RaftServerOptions } from './program-options.ts';
import { randomDigits, ServerFolder, type Identity } from './server-folder.ts';

/** What a backup contains. */
export type RaftBackup = Omit<RaftBackupFacts, 'kind'>;

/** The backup for `restoreRaft`. */
export interface RestoreRaftOptions {
  /** A file that `backup` of a server has written. */
  readonly file: string;
}

/** How `recoverRaft` continues. */
export interface RecoverRaftOptions {
  /** Without `true`, nothing changes, and the result only shows what this server has. */
  readonly acceptDataLoss: boolean;
}

/** What the server of `recoverRaft` has of its old group. */
export type RaftRemains = Remains;

/**
 * The new group leaves out so many indexes. The id of a session is an index, and clients may still have sessions that the
 * old group has opened later. So the indexes that `apply` gets do not repeat either.
 */
const skippedCount = 1_000_000_000;

/**
 * Writes a backup into the empty directory of one server, which becomes the only voter of a new group. Open it with the
 * same options, and then the other servers with empty directories.
 * @param options those of `openRaft`
 * @throws GrpError RAFT_LOG_TAKEN, RAFT_BACKUP_UNFIT, RAFT_FILE_FAILED, DISK_LOCKED, STORAGE_NO_BACKUP,
 * STORAGE_BACKUP_INCOMPLETE, STORAGE_BACKUP_DAMAGED
 */
export async function restoreRaft<Command, Answer, Query = Command, Result = Answer>(
  options: RaftServerOptions<Command, Answer, Query, Result>,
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
    const facts = raftFactsIn(await firstPart(parts));
    if (facts?.group !== group) {
      const problem = facts === undefined ? 'it has other data' : `it has the group ${facts.group}`;
      throw raftError('RAFT_BACKUP_UNFIT', { context: { file, group, problem } });
    }
    const { kind: _kind, ...restored } = facts;
    await withFolder(checked, async (folder) => {
      await ownRecord(folder, checked);
      const index = await folder.lastIndex();
      if (index > 0) throw offlineError('RAFT_LOG_TAKEN', { context: { index } });
      const position = { index: facts.index + skippedCount, term: facts.term };
      await restoreInto(folder, { id, address: servers[id], position, content: contentOf(parts) });
    });
    return restored;
  } finally {
    await parts.return(undefined);
  }
}

/**
 * The last resort after the majority is lost permanently: makes one stopped server the only voter of a new group.
 * Acknowledged commands that it lacks are lost. Servers of the old group stop when they meet the new one. Open the server
 * with the same options, and then the other servers with empty directories.
 * @param options those of `openRaft`. The state machine gets the whole log
 * @throws GrpError RAFT_GROUP_RUNS if a leader of the old group responds; RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE,
 * RAFT_FOLDER_TAKEN, RAFT_FILE_FAILED, DISK_LOCKED
 */
export async function recoverRaft<Command, Answer, Query = Command, Result = Answer>(
  options: RaftServerOptions<Command, Answer, Query, Result>,
  how: RecoverRaftOptions,
): Promise<RaftRemains> {
  const checked = checkedOptions('recoverRaft', options);
  const { acceptDataLoss } = checkOptions('recoverRaft', how, { acceptDataLoss: required(is.boolean) });
  const { id, servers, codec = jsonCodec, signal, onError } = checked;
  const report = reporterOf({ onError, logger: guardedLogger(checked.logger) }, 'raft.error');
  const levels = () => ({ obtain: async () => undefined });
  const { stateMachine } = valueMachine(checked.stateMachine, { codec, report, levels });
  // The lock would create a directory whose name is mistyped.
  await stat(checked.dataDir).catch(fileFailure(checked.dataDir));
  return withFolder(checked, async (folder) => {
    if ((await folder.lastIndex()) === 0) throw offlineError('RAFT_LOG_EMPTY');
    await claimFolder(folder, checked, true);
    const identity = (await folder.readIdentity()) as Identity;
    const continuation = { identity, stateMachine, address: servers[id], skippedCount, lineage: randomDigits() };
    return continueAlone(folder, {
      ...continuation,
      replacesGroup: true,
      async prepare(_remains, addresses) {
        if (!acceptDataLoss) return undefined;
        await askOldGroup(checked, folder, { lineage: identity.lineage, addresses });
        signal?.throwIfAborted();
        return [];
      },
    });
  });
}

/** @throws GrpError RAFT_GROUP_RUNS */
async function askOldGroup(
  options: CheckedOptions<unknown, unknown, unknown, unknown>,
  folder: ServerFolder,
  old: { readonly lineage: string | undefined; readonly addresses: readonly string[] },
): Promise<void> {
  const { group, servers } = options;
  const asked = { wireName: wireGroup(group, old.lineage), addresses: [...Object.values(servers), ...old.addresses] };
  await dialRequests('recoverRaft', options, (requests) =>
    refuseLeader(folder, { ...asked, ask: programAsk(requests, group) }),
  );
}

/** Locks the directory of a server. Returns it, and the function that releases it. @throws GrpError DISK_LOCKED */
export async function lockedFolder(
  options: Pick<CheckedOptions<never, unknown, never, unknown>, 'id' | 'group' | 'servers' | 'dataDir' | 'logger'>,
): Promise<{ readonly folder: ServerFolder; readonly release: () => Promise<void> }> {
  const disk = nodeDisk(options.dataDir);
  const release = await disk.lock().finally(() => disk.close());
  const [path, logger] = [disk.folder, guardedLogger(options.logger)];
  const format = programFormat(path, options);
  return { folder: new ServerFolder({ path, group: options.group, format, logger }), release };
}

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
