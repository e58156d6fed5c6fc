// Starts new Raft groups from backups, in the data directory of a stopped node (`grp raft restore`). This file reads
// the backups and prepares each group's first snapshot, and new-groups.ts writes them. recovery.ts explains lineages.
//
// "Content" is data that a role stores outside the log, such as the files of dfs.
import { systemClock } from '@grp/core';
import { checkValue, defined, is } from '@grp/core/internal';
import type { SnapshotPieces, StateMachine } from '@grp/raft';
import { readContent, firstPart, type RaftBackupFacts } from '@grp/storage/internal/node';
import { invalidOption, roleNamePattern } from '../roles/define-role.ts';
import type { OfflineState } from '../roles/role.ts';
import { raftFactsOf, readBackup } from './backup.ts';
import { writeNewGroups, type NewGroup } from './new-groups.ts';
import { refuseFolderOfProgram, replicatedFacts, type RecoveredRoles } from './recovery.ts';

type OnProgress = (doneBytes: number, allBytes: number) => void;

/** The options of `restoreGroup`. */
export interface RestoreOptions {
  /** The path of the backup file. */
  readonly file: string;
  /** The data directory of the new group's first node. That node must not be running. */
  readonly dataDir: string;
  /** The name that this node will have. */
  readonly name: string;
  /** The name of the new group (default: the name in the backup). It must be the name of a custom role. */
  readonly group?: string | undefined;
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
  const { group } = options;
  if (group !== undefined && (!roleNamePattern.test(group) || replicatedFacts(roles, group) !== undefined)) {
    throw invalidOption('the new name of the group', 'it must be the name of your own role');
  }
  const { groups } = await restoreGroups(options, [options], roles);
  return groups[0] as RestoredGroup;
}

/** A group whose backup is not a snapshot, because its role has content. The role rebuilds both from the backup. */
export interface RebuiltGroup {
  readonly group: string;
  /** The highest index that the backup is known to have used. */
  readonly lastIndex: number;
  readonly ancestry: NewGroup['ancestry'];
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
  backups: readonly Pick<RestoreOptions, 'file' | 'group' | 'onProgress'>[],
  roles: RecoveredRoles,
  rebuilt: readonly RebuiltGroup[] = [],
): Promise<{ readonly groups: readonly RestoredGroup[]; readonly setAside: string | undefined }> {
  const { indexAfterLoss } = await import('@grp/raft/internal');
  const { SessionedStateMachine } = await import('@grp/raft/protocol');
  const backupFacts: RaftBackupFacts[] = [];
  const groups: NewGroup[] = [];
  // Read the header of every backup first, so that no directory is created if one of them is invalid.
  for (const { file, group: newName, onProgress } of backups) {
    const parts = readBackup(file);
    const facts = { ...raftFactsOf(file, await firstPart(parts)), ...defined({ group: newName }) };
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
      ancestry: facts.ancestry,
      level: state?.level,
    });
  }
  // These come last, so that a damaged Raft group fails the restore before the long copy of the content.
  for (const { group, lastIndex, ancestry, stateMachine, build } of rebuilt) {
    const index = indexAfterLoss(lastIndex, systemClock().wallMs());
    const content = (async function* snapshot() {
      yield* new SessionedStateMachine(stateMachine).snapshot();
    })();
    groups.push({ group, position: { index, term: 1 }, content, ancestry, writeFiles: (draft) => build(draft, index) });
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
