// Restores or recovers the directory of a stopped server of `openRaft`.
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { GrpError, jsonCodec, sleep, type Millis } from '@grp/core';
import { checkOptions, guardedLogger, is, reporterOf, required } from '@grp/core/edge';
import { backupParts, contentOf, firstPart, raftFactsIn, type RaftBackupFacts } from '@grp/storage/internal';
import { nodeDisk } from '@grp/storage/node';
import { raftError } from '../errors.ts';
import { wireGroup } from '../managed/lineage.ts';
import type { AskServer } from '../managed/questions.ts';
import { offlineError } from '../server/offline.ts';
import { isDatabase } from '../state/database-members.ts';
import { valueMachine, type ValueMachine } from '../state/value-machine.ts';
import { dialRequests } from './connect-raft.ts';
import type { ManagedServer } from './managed-server.ts';
import { continueAlone, inspectRemains, refuseLeader, restoreInto, type Remains } from './new-group.ts';
import { fileFailure, firstVoter, ownRecord, programAsk, programFormat, type Owner } from './program-formats.ts';
import { checkedOptions, type CheckedOptions, type RaftServerOptions } from './program-options.ts';
import { randomDigits, ServerFolder } from './server-folder.ts';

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
      // The first start then restores a state on disk, whichever index it has.
      if (isDatabase(checked.stateMachine) && checked.stateMachine.appliedIndex) await folder.unfinished.write(true);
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
 * @param options those of `openRaft`. The state machine must be as for `openRaft`. It gets all entries that
 * it lacks, unless the call only looks or the old group still runs
 * @throws GrpError RAFT_GROUP_RUNS if a leader of the old group responds; RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE,
 * RAFT_FOLDER_TAKEN, RAFT_FILE_FAILED, DISK_LOCKED
 */
export async function recoverRaft<Command, Answer, Query = Command, Result = Answer>(
  options: RaftServerOptions<Command, Answer, Query, Result>,
  how: RecoverRaftOptions,
): Promise<RaftRemains> {
  const checked = checkedOptions('recoverRaft', options);
  const { acceptDataLoss } = checkOptions('recoverRaft', how, { acceptDataLoss: required(is.boolean) });
  const { id, servers, signal } = checked;
  const { stateMachine, onDisk } = offlineMachine(checked);
  // The lock would create a directory whose name is mistyped.
  await stat(checked.dataDir).catch(fileFailure(checked.dataDir));
  return withFolder(checked, async (folder) => {
    if ((await folder.lastIndex()) === 0) throw offlineError('RAFT_LOG_EMPTY');
    await ownRecord(folder, checked);
    const identity = (await folder.readIdentity()) ?? firstVoter(checked);
    const { remains, addresses } = await inspectRemains(folder, identity);
    if (!acceptDataLoss) return remains;

    // A refusal comes before the first entry is applied, because the program may try again with the same state machine.
    await askOldGroup(checked, folder, { lineage: identity.lineage, addresses });
    signal?.throwIfAborted();

    onDisk?.useMark(folder.unfinished);
    const continuation = {
      identity,
      stateMachine,
      onDisk,
      address: servers[id],
      skippedCount,
      lineage: randomDigits(),
    };
    const continued = await continueAlone(folder, { ...continuation, replacesGroup: true, prepare: async () => [] });
    await onDisk?.trust();
    return continued;
  });
}

function offlineMachine(options: CheckedOptions<unknown, unknown, unknown, unknown>): ValueMachine {
  const { stateMachine, codec = jsonCodec, onError, logger } = options;
  const report = reporterOf({ onError, logger: guardedLogger(logger) }, 'raft.error');
  return valueMachine(stateMachine, { codec, report, levels: () => ({ obtain: async () => undefined }) });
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

/** A lost host delays the start of a restored server by this much. */
const rivalAnswerMs: Millis = 500;
const comparisonMs: Millis = 3_000;
const comparisonPollMs: Millis = 20;

/**
 * Users of etcd restore a backup on every server. Here, each then has a group of its own, and all but one are fenced when they
 * meet. So a restored server first meets those that run. Otherwise, it would acknowledge writes and lose them a moment later.
 */
export async function meetOtherRestored(server: ManagedServer, ask: AskServer, { id, servers }: Owner): Promise<void> {
  const { clock, manager, identity } = server;
  if (identity?.lineage === undefined || manager.servers().length > 1) return;

  const contacts = Object.entries(servers).flatMap(([name, address]) => (name === id ? [] : address));
  const question = { ask: 'server', group: server.wireName } as const;
  const answers = await Promise.all(contacts.map((to) => ask(to, question, rivalAnswerMs).catch(() => undefined)));
  const rivals = answers
    .flatMap((answer) => answer?.view ?? [])
    .filter(({ lineage, voters }) => lineage !== undefined && lineage !== identity.lineage && voters.length <= 1);

  const deadline = clock.now() + comparisonMs;
  while (manager.strangers().length < rivals.length && clock.now() < deadline) await sleep(clock, comparisonPollMs);
  manager.notice();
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
