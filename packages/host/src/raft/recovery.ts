// Creates new Raft groups in the data directory of a stopped node. There are three ways to do so:
// - `restoreGroup` (`grp raft restore`) starts a group from a backup.
// - `continueFromSurvivor` (`grp raft recover`) starts a group from the log of one remaining server, the "survivor",
//   after the majority has been lost permanently. The new group replaces the old one.
// - `forkGroups` (`grp raft fork`) turns a copy of a cluster's directories into a separate cluster, for example for
//   staging. The original keeps running.
//
// In each case the group gets a new "lineage". That string is part of the group's name in Raft's messages, which keeps
// the servers of the old and the new group from mixing their logs.
//
// The work on the log itself is in @grp/raft. This file locks the data directory and supplies what depends on the
// group's role: its state machine, and the handling of its "content". Content is data that a role stores outside the
// log, such as the files of dfs. A new group may delete content that its log does not refer to, so a recovery first
// preserves the content under `set-aside`, normally as hard links. That is the directory in which a node keeps data
// that it no longer uses but must not delete. A "store record" says which group owns the content.
//
// Modules are loaded before `openDataDirAsOwner`, because that call may switch to a user who cannot read them.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock, systemRandom } from '@grp/core';
import { defined, checkOptions, checkValue, is, required } from '@grp/core/internal';
import type { SnapshotPieces, StateMachine } from '@grp/raft';
import type { Identity, Remains, ServerFolder } from '@grp/raft/internal/node';
import { readContent, firstPart, type RaftBackupFacts } from '@grp/storage/internal/node';
import { groupsIn, openDataDirAsOwner, type DataDir } from '../data/data-dir.ts';
import { contentFoldersOf } from '../data/layout.ts';
import { forgetPeers } from '../data/peers-file.ts';
import type { OfflineState, ReplicatedFacts, Role } from '../roles/role.ts';
import { readKeyFile } from '../options/secrets.ts';
import { raftFactsOf, readBackup, recoveryError } from './backup.ts';
import { groupFolder, isFolderOfProgram, lineageOfFork, logFolder, saveLabelOfFork, sealedMark } from './identity.ts';
import { writeNewGroups, type NewGroup } from './new-groups.ts';

/** The roles, or their factories, whose groups may be in a data directory. */
export type RecoveredRoles = readonly Pick<Role, 'definition'>[];

type OnProgress = (doneBytes: number, allBytes: number) => void;

/** The options of `restoreGroup`. */
export interface RestoreOptions {
  /** The path of the backup file. */
  readonly file: string;
  /** The data directory of the new group's first node. That node must not be running. */
  readonly dataDir: string;
  /** The name that this node will have. */
  readonly name: string;
  /** Called with the number of bytes restored so far, and the total. */
  readonly onProgress?: OnProgress;
}

/** The restored group, with one server. */
export interface RestoredGroup extends RaftBackupFacts {
  readonly lineage: string;
}

/**
 * Checks a backup by reading all of it, and returns its description. Changes nothing.
 * @throws GrpError the errors of `readBackup`
 */
export async function checkBackup(file: string, onProgress: OnProgress = () => {}): Promise<RaftBackupFacts> {
  checkValue('checkBackup', 'onProgress', onProgress, is.function);
  const parts = readBackup(file);
  const facts = raftFactsOf(file, await firstPart(parts));
  for await (const _ of readContent(parts, (done) => onProgress(done, facts.bytes)));
  return facts;
}

/**
 * Creates a new Raft group with one server from a backup. Servers of the old group cannot join it. If the restore is
 * interrupted, the node later finds either the complete log or none.
 * @throws GrpError RESTORE_FOLDER_TAKEN, NODE_DATA_DIR_LOCKED, and the errors of `readBackup`
 */
export async function restoreGroup(options: RestoreOptions, roles: RecoveredRoles): Promise<RestoredGroup> {
  const { groups } = await restoreGroups(options, [options], roles);
  return groups[0] as RestoredGroup;
}

/** A group whose backup is not a snapshot, because its role has content. The role rebuilds both from the backup. */
export interface RebuiltGroup {
  readonly group: string;
  /** The highest index that the backup is known to have used. */
  readonly lastIndex: number;
  /** The state, which `build` fills. */
  readonly stateMachine: StateMachine;
  /** Writes the content into the directory `draft`, and fills the state for a log that begins at `index`. */
  readonly build: (draft: string, index: number) => Promise<void>;
}

/**
 * Like `restoreGroup`, but for several backups. Either all of their groups are restored, or none. If the content of a
 * `rebuilt` group replaces old content, `setAside` is the directory to which that has moved.
 */
export async function restoreGroups(
  node: Pick<RestoreOptions, 'dataDir' | 'name'>,
  backups: readonly Pick<RestoreOptions, 'file' | 'onProgress'>[],
  roles: RecoveredRoles,
  rebuilt: readonly RebuiltGroup[] = [],
): Promise<{ readonly groups: readonly RestoredGroup[]; readonly setAside: string | undefined }> {
  const { indexAfterLoss } = await import('@grp/raft/internal');
  const { SessionedStateMachine } = await import('@grp/raft/protocol');
  const backupFacts: RaftBackupFacts[] = [];
  const groups: NewGroup[] = [];
  // Read the header of every backup first, so that no directory is created if one of them is invalid.
  for (const { file, onProgress } of backups) {
    const parts = readBackup(file);
    const facts = raftFactsOf(file, await firstPart(parts));
    const { group, index, term, bytes: allBytes } = facts;
    const saved = readContent(parts, (done) => onProgress?.(done, allBytes));
    const state = await replicatedFacts(roles, group)?.offline();
    const content = await restoredContent(state, saved, facts);
    backupFacts.push(facts);
    // Clients may have seen later indexes than the backup has, so the new log skips ahead to avoid reusing them.
    groups.push({
      group,
      position: { index: indexAfterLoss(index, systemClock().wallMs()), term },
      content,
      level: state?.level,
    });
  }
  // These come last, so that a damaged Raft group fails the restore before the long copy of the content.
  for (const { group, lastIndex, stateMachine, build } of rebuilt) {
    const index = indexAfterLoss(lastIndex, systemClock().wallMs());
    const content = (async function* snapshot() {
      yield* new SessionedStateMachine(stateMachine).snapshot();
    })();
    groups.push({ group, position: { index, term: 1 }, content, writeFiles: (draft) => build(draft, index) });
  }

  refuseFolderOfProgram(node.dataDir);
  const { lineages, setAside } = await writeNewGroups(node, groups, roles);
  return { groups: backupFacts.map((facts, at) => ({ ...facts, lineage: lineages[at] as string })), setAside };
}

/**
 * Returns the snapshot that a restored group starts from. This is the backup's snapshot as it is, unless the role has a
 * `rewrite` step (kv uses it to skip lost revisions). In that case the state is loaded, rewritten and saved again.
 */
async function restoredContent(
  state: OfflineState | undefined,
  saved: AsyncIterable<Uint8Array>,
  { firstLimits }: RaftBackupFacts,
): Promise<SnapshotPieces> {
  if (state?.rewrite === undefined) return saved;
  const { stateMachine, rewrite } = state;
  const { SessionedStateMachine } = await import('@grp/raft/protocol');
  const { LimitedState } = await import('./limited-state.ts');
  // If the snapshot holds no limits, such as a maximum number of keys, the backup's `firstLimits` apply. They are
  // saved in the new snapshot, so that all servers of the new group use them.
  const limited = firstLimits !== undefined && stateMachine instanceof LimitedState ? stateMachine : undefined;
  limited?.beginWith(firstLimits ?? {});
  // A snapshot also contains the clients' sessions, which this wrapper reads and writes.
  const machine = new SessionedStateMachine(stateMachine);
  return (async function* rewritten() {
    await machine.restore(saved);
    limited?.keepInSnapshots();
    rewrite();
    yield* machine.snapshot();
  })();
}

/**
 * Creates a new Raft group with one server from the given snapshot, and returns its lineage.
 * @throws GrpError RESTORE_FOLDER_TAKEN, NODE_DATA_DIR_LOCKED
 */
export async function beginGroup({
  dataDir,
  name,
  ...group
}: NewGroup & Pick<RestoreOptions, 'dataDir' | 'name'>): Promise<string> {
  refuseFolderOfProgram(dataDir);
  const { lineages } = await writeNewGroups({ dataDir, name }, [group]);
  return lineages[0] as string;
}

/** What a stopped server still has of its group, and what a recovery from it would lose. */
export interface SurvivorFacts extends Remains {
  readonly group: string;
  readonly lost?: NonNullable<Remains['lost']> & {
    /** The same as the top-level `contentKeptIn`. */
    readonly contentKeptIn?: string;
  };
  /** The directory in which the recovery preserves the group's stored files. Absent if its role stores none. */
  readonly contentKeptIn?: string;
  /** The addresses of the old group's servers that did not respond. These servers may still be running. */
  readonly silent?: readonly string[];
}

/** The options of `goOnFromSurvivor`, the public function that calls `continueFromSurvivor`. */
export interface GoOnOptions {
  /** The data directory of the remaining server. Its node must not be running. */
  readonly dataDir: string;
  /** Required if the directory contains several groups. */
  readonly group?: string | undefined;
  /** The key file of the cluster. It is required if the cluster has a key, to ask the old group's servers. */
  readonly keyFile?: string | undefined;
  /** Called with the findings before anything is changed. Throw to cancel the recovery. */
  readonly confirm: (facts: SurvivorFacts) => Promise<void>;
}

/** The new group, which continues with one server. */
export interface ContinuedGroup extends SurvivorFacts {
  readonly lineage: string;
}

/**
 * Turns one stopped server into a new Raft group, without the consent of a majority. Committed entries that this server
 * lacks are lost. The group gets a new lineage, so that servers of the old group cannot join it with their logs.
 *
 * The call can be repeated after any of the errors below.
 * @throws GrpError RAFT_GROUP_RUNS if a leader of the old group responds; RAFT_SURVIVOR_BEHIND if a running server has
 * more data; RAFT_OLD_GROUP_UNCHECKED if the key is missing or wrong; RECOVERY_NO_SERVER, RECOVERY_GROUP_NEEDED,
 * RECOVERY_ROLE_UNKNOWN, NODE_DATA_DIR_LOCKED, RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE, RAFT_SNAPSHOT_UNSAVED,
 * RAFT_RECOVERY_UNFINISHED
 */
export async function continueFromSurvivor(
  { dataDir: path, group: wanted, keyFile, confirm }: GoOnOptions,
  roles: RecoveredRoles,
): Promise<ContinuedGroup> {
  // Load everything that is needed before locking the data directory.
  const group = await findGroup(path, wanted);
  const { continueAlone, finishSwap, randomDigits, requireOldGroupGone } = await import('@grp/raft/internal/node');
  const { raftError } = await import('@grp/raft/internal');
  const { askNode } = await import('./rpc.ts');
  const keys = defined({ keys: keyFile === undefined ? undefined : await readKeyFile(keyFile) });
  const lineage = randomDigits();
  const steps = await survivorSteps(roles, group, lineage);
  if (steps.state === undefined) throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
  const dataDir = await openDataDirAsOwner(path, contentFoldersOf(roles));
  try {
    const folder = await groupFolder(dataDir.folder, group);
    await finishSwap(folder); // Completes or discards an earlier recovery that was interrupted.
    const identity = await folder.readIdentity();
    if (identity === undefined) throw noServer(path, group, [group]);

    const leaderHint = `Nothing was changed. A recovery would stop that group permanently. If this server only lacks data, run "grp node set-aside". For a separate cluster from a copy, run "grp raft fork --single-copy".`;
    let facts: SurvivorFacts | undefined;
    // `continueAlone` replays the old log, calls `prepare`, and then atomically swaps in a new identity and log.
    await continueAlone(folder, {
      ...(await steps.survivor(folder, dataDir)),
      identity,
      lineage,
      replacesGroup: true,
      // Runs after the log has been replayed and before it is replaced, so throwing here cancels the recovery.
      async prepare(remains, addresses) {
        // Servers with a key ignore a request without it, so they would look as if they were gone.
        const mark = sealedMark(folder.path);
        const hasOthers = [...remains.voters, ...remains.learners].some((id) => id !== remains.id);
        if (keyFile === undefined && hasOthers && existsSync(mark)) {
          const hint = `Nothing was changed. Add --key-file. If the cluster no longer has a key, delete ${mark}.`;
          throw raftError('RAFT_OLD_GROUP_UNCHECKED', { context: { group, problem: 'its servers have a key' }, hint });
        }
        const silent = await requireOldGroupGone(folder, {
          remains,
          addresses,
          lineage: identity.lineage,
          call: 'goOnFromSurvivor',
          keys,
          askThrough: (requests) => (to, request, timeoutMs) => askNode(requests, to, request, timeoutMs),
          leaderHint,
        });

        const ownFacts = steps.factsOf(remains, dataDir);
        facts = { ...ownFacts, ...(silent.length > 0 && { silent }) };
        await confirm(facts);

        // Preserve the content even if the log is intact. The log may lag behind the lost majority, and so not refer to
        // some files that this server already stores.
        await steps.keepContent(dataDir, ownFacts.contentKeptIn);
        await steps.renewStoreRecord(dataDir);
        return steps.lastCommands();
      },
    });
    return { ...(facts as unknown as SurvivorFacts), lineage };
  } finally {
    await dataDir.release();
  }
}

/** A placeholder for the state machine of a role that this program does not have. It cannot take a snapshot. */
const unknownMachine = (group: string): StateMachine => ({
  inPieces: true,
  apply: () => new Uint8Array(0),
  restore() {},
  snapshot() {
    throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
  },
});

/**
 * Returns the role-specific steps for making one stopped server the only voter of its group. Call this before
 * `openDataDirAsOwner`, because it imports modules.
 * @param suffix makes the names of the directories under `set-aside` unique
 */
async function survivorSteps(roles: RecoveredRoles, group: string, suffix: string) {
  const { keepContent, renewStoreRecord } = await import('../data/keep-content.ts');
  const { readFirstLimits } = await import('./first-limits.ts');
  const { LimitedState } = await import('./limited-state.ts');
  const { contentFolder: content, contentNames } = replicatedFacts(roles, group) ?? {};
  const state = await replicatedFacts(roles, group)?.offline();
  return {
    /** The role's offline state machine, or undefined if none of `roles` has this group. */
    state,
    /**
     * Returns the options for `continueAlone`. If the role is unknown, the entries are copied instead of being replaced
     * by a snapshot.
     */
    async survivor({ path }: ServerFolder, { folder }: DataDir) {
      const { stateMachine = unknownMachine(group), raiseLevel, rewrite, level } = state ?? {};
      if (stateMachine instanceof LimitedState) stateMachine.beginWith((await readFirstLimits(path)) ?? {});
      // The old log is kept in this directory if the recovery gives up a part of it.
      const keepIn = logFolder(join(folder, 'set-aside', `${group}-log-before-${suffix}`), group);
      return { stateMachine, raiseLevel, rewrite, level, keepIn, keepsEntries: state === undefined };
    },
    /** Adds the group's name and the place for its preserved content to `remains`, which describes the log. */
    factsOf({ lost, ...remains }: Remains, { folder }: DataDir): SurvivorFacts {
      const kept = defined({ contentKeptIn: content && join(folder, 'set-aside', `${content}-before-${suffix}`) });
      return { group, ...remains, ...kept, ...(lost && { lost: { ...lost, ...kept } }) };
    },
    async keepContent(dataDir: DataDir, keptIn: string | undefined): Promise<void> {
      if (content !== undefined && keptIn !== undefined) await keepContent(dataDir.file(content), keptIn, contentNames);
    },
    /** Removes the record of which group owns the content, so that the new group adopts the content. */
    async renewStoreRecord(dataDir: DataDir): Promise<void> {
      if (content !== undefined) await renewStoreRecord(dataDir.file(content));
    },
    /** Returns the commands that the role adds to the old log. For example, dfs marks all file servers down. */
    lastCommands(): readonly Uint8Array[] {
      return state?.lastCommands?.() ?? [];
    },
  };
}

/** The options of `forkGroups`. */
export interface ForkOptions {
  /** The copied data directory. Its node must not be running. */
  readonly dataDir: string;
  /** The label of the new cluster. */
  readonly label: string;
  /**
   * Set this if no other directory was copied. This server then becomes the only voter of each group (default false).
   */
  readonly singleCopy?: boolean | undefined;
}

/** The result of `forkGroups`. */
export interface ForkedGroups {
  readonly groups: readonly string[];
  readonly lineage: string;
  /** With `singleCopy`, the names of the stored files of which this copy has no replica. */
  readonly lackedFiles?: readonly string[];
}

/**
 * Turns the Raft groups in a stopped node's copied data directory into those of a new cluster, with the same data.
 * Directories that are forked with the same label form one cluster if they are started together. They forget the
 * addresses of the cluster that they were copied from, and can never connect to it.
 * @throws GrpError RECOVERY_NO_SERVER, RECOVERY_COPY_INCOMPLETE, and the errors of `openDataDir`
 */
export async function forkGroups(options: ForkOptions, roles: RecoveredRoles = []): Promise<ForkedGroups> {
  const checks = { dataDir: required(is.string), label: required(is.string), singleCopy: is.boolean };
  const { dataDir: path, label, singleCopy = false } = checkOptions('forkGroups', options, checks);
  refuseFolderOfProgram(path);
  const groups = await groupsIn(path);
  if (groups.length === 0) throw noServer(path, undefined, groups);
  const { continueAlone, finishSwap, inspectRemains, lostEntries, randomDigits } =
    await import('@grp/raft/internal/node');
  const { forkedMemory } = await import('@grp/raft/internal');
  const { renewStoreRecord } = await import('../data/keep-content.ts');
  const stepsOfGroups = singleCopy
    ? await Promise.all(groups.map((group) => survivorSteps(roles, group, randomDigits())))
    : [];
  const dataDir = await openDataDirAsOwner(path, contentFoldersOf(roles));
  // The lineage is derived from the label, so copies that are forked separately get the same one.
  const lineage = lineageOfFork(label);
  const lackedFiles: string[] = [];

  /**
   * Forks one of several copies. The log and the voters stay, but the group gets a new id and lineage. The original's
   * addresses are dropped from `bootstrap`, the first configuration, and ignored in the log up to the index `forkedAt`.
   */
  async function forkWithOthers(
    folder: ServerFolder,
    { id, bootstrap, lineage: oldLineage, forkedAt }: Identity,
  ): Promise<void> {
    // The lineage is written last and marks the group as forked, so an interrupted command can be run again.
    if (oldLineage !== lineage) {
      await folder.saveMemory(forkedMemory(await folder.readMemory(), systemRandom(), systemClock().wallMs()));
      forkedAt = await folder.lastIndex();
    }
    await folder.writeIdentity({ id, bootstrap: bootstrap && { ...bootstrap, addresses: {} }, lineage, forkedAt });
  }

  try {
    // Check all groups before forking any of them. `steps` is defined only with `singleCopy`.
    const servers = [];
    for (const [at, group] of groups.entries()) {
      const folder = await groupFolder(dataDir.folder, group);
      const steps = stepsOfGroups[at];
      await finishSwap(folder);
      const identity = await folder.readIdentity();
      if (identity === undefined) continue;
      servers.push({ folder, identity, steps });

      if (steps === undefined) {
        // Refuse a copy that has lost entries. If no other copy had them, the fork would never elect a leader.
        const entries = await lostEntries(folder);
        if (entries !== undefined) {
          throw recoveryError('RECOVERY_COPY_INCOMPLETE', { context: { folder: folder.path, entries } });
        }
      } else {
        const { remains } = await inspectRemains(folder, identity);
        // A log that has lost entries must be replaced by a snapshot, which only the role's state machine can write.
        if (remains.lost !== undefined && steps.state === undefined) {
          throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
        }
        // The content is preserved only if the log has lost entries.
        await steps.keepContent(dataDir, steps.factsOf(remains, dataDir).lost?.contentKeptIn);
      }
    }

    // Detach the directory from the original cluster, and then fork each group.
    await forgetPeers(dataDir.folder);
    await saveLabelOfFork(dataDir.folder, label);
    for (const content of contentFoldersOf(roles)) await renewStoreRecord(dataDir.file(content));
    for (const { folder, identity, steps } of servers) {
      if (steps === undefined) await forkWithOthers(folder, identity);
      else {
        const prepare = async (): Promise<readonly Uint8Array[]> => {
          for (const file of (await steps.state?.lackedFiles?.(dataDir.folder)) ?? []) lackedFiles.push(file);
          return steps.lastCommands();
        };
        // If the role is known, a snapshot replaces the entries, and with them the original cluster's addresses.
        const survivor = await steps.survivor(folder, dataDir);
        await continueAlone(folder, { ...survivor, identity, lineage, replacesGroup: false, prepare });
      }
    }
    return { groups: servers.map(({ folder }) => folder.group), lineage, ...(singleCopy && { lackedFiles }) };
  } finally {
    await dataDir.release();
  }
}

/**
 * Throws if the directory belongs to a program that calls `openRaft` directly, rather than to a node.
 * @throws GrpError RECOVERY_FOLDER_OF_PROGRAM
 */
export function refuseFolderOfProgram(folder: string): void {
  if (isFolderOfProgram(folder)) throw recoveryError('RECOVERY_FOLDER_OF_PROGRAM', { context: { folder } });
}

/** Returns the wanted group, or the only one in the directory. */
async function findGroup(dataDir: string, wanted: string | undefined): Promise<string> {
  refuseFolderOfProgram(dataDir);
  const groups = await groupsIn(dataDir);
  const [only, ...others] = groups;
  if (wanted === undefined && others.length > 0) {
    throw recoveryError('RECOVERY_GROUP_NEEDED', { context: { folder: dataDir, groups: groups.join(', ') } });
  }
  const group = wanted ?? only;
  if (group === undefined || !groups.includes(group)) throw noServer(dataDir, wanted, groups);
  return group;
}

/** The error for a data directory that lacks the wanted group. */
export function noServer(folder: string, group: string | undefined, groups: readonly string[]): Error {
  const context = { group: group ?? 'of any role', folder, groups: groups.join(', ') || 'none' };
  return recoveryError('RECOVERY_NO_SERVER', { context });
}

/** Returns what a group's role declares about recovering it, or undefined if none of `roles` has the group. */
export function replicatedFacts(roles: RecoveredRoles, group: string): ReplicatedFacts | undefined {
  return allFacts(roles).find((facts) => facts.group === group);
}

/** The names of the groups of these roles. */
export function groupsOf(roles: RecoveredRoles): readonly string[] {
  return allFacts(roles).map(({ group }) => group);
}

function allFacts(roles: RecoveredRoles): readonly ReplicatedFacts[] {
  return roles.flatMap(({ definition: { replicated } }) => (typeof replicated === 'object' ? replicated : []));
}
