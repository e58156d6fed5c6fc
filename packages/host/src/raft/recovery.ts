import { join } from 'node:path';
import { defined, systemClock, systemRandom } from '@grp/core';
import { checkOptions, checkValue, is, required } from '@grp/core/edge';
import type { SnapshotPieces, StateMachine } from '@grp/raft';
import type { Identity, Remains, ServerFolder } from '@grp/raft/internal';
import { readContent, firstPart, type RaftBackupFacts } from '@grp/storage/internal';
import { groupsIn, openDataDirAsOwner, type DataDir } from '../data/data-dir.ts';
import { contentFoldersOf } from '../data/layout.ts';
import { forgetPeers } from '../data/peers-file.ts';
import type { OfflineState, ReplicatedFacts, Role } from '../roles/role.ts';
import { readKeyFile } from '../options/secrets.ts';
import { raftFactsOf, readBackup, recoveryError } from './backup.ts';
import { groupFolder, isFolderOfProgram, lineageOfFork, logFolder, saveLabelOfFork } from './identity.ts';
import { writeNewGroups, type NewGroup } from './new-groups.ts';

/** The roles, or their factories, whose groups may be in a data directory. */
export type RecoveredRoles = readonly Pick<Role, 'definition'>[];

/** Called with the number of restored bytes and of all bytes. */
type OnProgress = (doneBytes: number, allBytes: number) => void;

/** The options of `restoreGroup`. */
export interface RestoreOptions {
  /** The backup. */
  readonly file: string;
  /** The data directory of the new group's first node, which must not run. */
  readonly dataDir: string;
  /** The name that this node will have. */
  readonly name: string;
  /** Gets the number of restored bytes, and that of all bytes. */
  readonly onProgress?: OnProgress;
}

/** The restored group, with one server. */
export interface RestoredGroup extends RaftBackupFacts {
  readonly lineage: string;
}

/** Reads all of a backup and changes nothing. @throws GrpError as `readBackup` */
export async function checkBackup(file: string, onProgress: OnProgress = () => {}): Promise<RaftBackupFacts> {
  checkValue('checkBackup', 'onProgress', onProgress, is.function);
  const parts = readBackup(file);
  const facts = raftFactsOf(file, await firstPart(parts));
  for await (const _ of readContent(parts, (done) => onProgress(done, facts.bytes)));
  return facts;
}

/**
 * Creates a new Raft group with one server from a backup. Servers of the old group cannot join it. If the process ends
 * early, the directory has no log.
 * @throws GrpError RESTORE_FOLDER_TAKEN, NODE_DATA_DIR_LOCKED, and as `readBackup`
 */
export async function restoreGroup(options: RestoreOptions, roles: RecoveredRoles): Promise<RestoredGroup> {
  const [restored] = await restoreGroups(options, [options], roles);
  return restored as RestoredGroup;
}

/** As `restoreGroup`, for several backups. The directory gets all their groups, or none. */
export async function restoreGroups(
  node: Pick<RestoreOptions, 'dataDir' | 'name'>,
  backups: readonly Pick<RestoreOptions, 'file' | 'onProgress'>[],
  roles: RecoveredRoles,
): Promise<readonly RestoredGroup[]> {
  const { indexAfterLoss } = await import('@grp/raft/internal');
  const [found, groups]: [RaftBackupFacts[], NewGroup[]] = [[], []];
  // Opens the files first, so that an invalid one creates no directory.
  for (const { file, onProgress } of backups) {
    const parts = readBackup(file);
    const facts = raftFactsOf(file, await firstPart(parts));
    const { group, index, term, bytes: allBytes } = facts;
    const saved = readContent(parts, (done) => onProgress?.(done, allBytes));
    const content = await restoredContent(await replicatedFacts(roles, group)?.offline(), saved, facts);
    found.push(facts);
    groups.push({ group, position: { index: indexAfterLoss(index, systemClock().wallMs()), term }, content });
  }

  refuseFolderOfProgram(node.dataDir);
  const lineages = await writeNewGroups(node, groups, contentFoldersOf(roles));
  return found.map((facts, at) => ({ ...facts, lineage: lineages[at] as string }));
}

/** The first snapshot of the group that a backup becomes. */
async function restoredContent(
  state: OfflineState | undefined,
  saved: AsyncIterable<Uint8Array>,
  { firstLimits }: RaftBackupFacts,
): Promise<SnapshotPieces> {
  if (state?.rewrite === undefined) return saved;
  const { stateMachine, rewrite } = state;
  const { SessionedStateMachine } = await import('@grp/raft/portable');
  const { LimitedState } = await import('./limited-state.ts');
  const limited = firstLimits !== undefined && stateMachine instanceof LimitedState ? stateMachine : undefined;
  limited?.beginWith(firstLimits ?? {});
  const machine = new SessionedStateMachine(stateMachine);
  return (async function* rewritten() {
    await machine.restore(saved);
    limited?.keepInSnapshots();
    rewrite();
    yield* machine.snapshot();
  })();
}

/** Returns the new group's lineage. @throws GrpError as `restoreGroup` */
export async function beginGroup({
  dataDir,
  name,
  ...group
}: NewGroup & Pick<RestoreOptions, 'dataDir' | 'name'>): Promise<string> {
  refuseFolderOfProgram(dataDir);
  const [lineage] = await writeNewGroups({ dataDir, name }, [group]);
  return lineage as string;
}

/** The data that a stopped server has of its group. */
export interface SurvivorFacts extends Remains {
  readonly group: string;
  readonly lost?: NonNullable<Remains['lost']> & {
    /** The same as `contentKeptIn` of the facts. */
    readonly contentKeptIn?: string;
  };
  /** The directory that keeps the stored content as it is now, if the group has any. */
  readonly contentKeptIn?: string;
  /** The servers of the old group that run and have longer logs, the longest first. */
  readonly ahead?: readonly { readonly id: string; readonly address: string; readonly lastIndex: number }[];
  /** The addresses of the old group at which nobody has responded. Its servers may still run. */
  readonly silent?: readonly string[];
}

/** The options of `goOnFromSurvivor`. */
export interface GoOnOptions {
  /** The data directory of the remaining server, which must not run. */
  readonly dataDir: string;
  /** Required if the directory contains several groups. */
  readonly group?: string | undefined;
  /** The key file of the cluster. Without it, the servers of a cluster with a key do not respond. */
  readonly keyFile?: string | undefined;
  /** Called before anything changes. If it throws an error, nothing changes. */
  readonly confirm: (facts: SurvivorFacts) => Promise<void>;
}

/** The new group, which continues with one server. */
export interface ContinuedGroup extends SurvivorFacts {
  readonly lineage: string;
}

/**
 * Turns one stopped server into a new Raft group, without the majority. Committed entries that it lacks are lost. The
 * group gets a new lineage, so that servers of the old one can never connect to it.
 * @throws GrpError RAFT_GROUP_RUNS if a leader of the old group responds; RECOVERY_NO_SERVER, RECOVERY_GROUP_NEEDED, NODE_DATA_DIR_LOCKED, RAFT_LOG_EMPTY,
 * RAFT_SURVIVOR_INCOMPLETE, RAFT_SNAPSHOT_UNSAVED, RAFT_RECOVERY_UNFINISHED. The call can be repeated after each of them
 */
export async function continueFromSurvivor(
  { dataDir: path, group: given, keyFile, confirm }: GoOnOptions,
  roles: RecoveredRoles,
): Promise<ContinuedGroup> {
  const group = await findGroup(path, given);
  const { continueAlone, dialRequests, finishSwap, pollOldGroup, randomDigits, refuseLeader } =
    await import('@grp/raft/internal');
  const { askNode } = await import('./rpc.ts');
  const keys = defined({ keys: keyFile === undefined ? undefined : await readKeyFile(keyFile) });
  const lineage = randomDigits();
  const stopped = await stoppedRole(roles, group, lineage);
  if (stopped.state === undefined) throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
  const dataDir = await openDataDirAsOwner(path, contentFoldersOf(roles));
  try {
    const folder = await groupFolder(dataDir.folder, group);
    await finishSwap(folder);
    const identity = await folder.readIdentity();
    if (identity === undefined) throw noServer(path, group, [group]);
    const hint = `Nothing was changed. A recovery would stop that group permanently. If this server only lacks data, run "grp node set-aside". For a separate cluster from a copy, run "grp raft fork --single-copy".`;
    let facts: SurvivorFacts | undefined;
    await continueAlone(folder, {
      ...(await stopped.survivor(folder, dataDir)),
      identity,
      lineage,
      replacesGroup: true,
      async prepare(remains, addresses) {
        const polled = { remains, addresses, lineage: identity.lineage };
        const old = await dialRequests('goOnFromSurvivor', keys, (requests) =>
          pollOldGroup(folder, { ...polled, ask: (...asked) => askNode(requests, ...asked) }),
        );
        refuseLeader(group, old, hint);

        const { silent, ahead } = old;
        const found = stopped.factsOf(remains, dataDir);
        facts = { ...found, ...(silent.length > 0 && { silent }), ...(ahead.length > 0 && { ahead }) };
        await confirm(facts);
        // Even a whole log may lack the names of files whose replicas this server has.
        await stopped.keepContent(dataDir, found.contentKeptIn);
        await stopped.renewStoreRecord(dataDir);
        return stopped.lastCommands(found);
      },
    });
    return { ...(facts as unknown as SurvivorFacts), lineage };
  } finally {
    await dataDir.release();
  }
}

/** Stands for the state machine of a role that this program does not have. */
const unknownMachine = (group: string): StateMachine => ({
  inPieces: true,
  apply: () => new Uint8Array(0),
  restore() {},
  snapshot() {
    throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
  },
});

/**
 * What the role of a group does when one server continues alone. This loads all modules, before the user changes.
 * @param suffix makes the names in `set-aside` unique
 */
async function stoppedRole(roles: RecoveredRoles, group: string, suffix: string) {
  const { keepContent, renewStoreRecord } = await import('../data/keep-content.ts');
  const { readFirstLimits } = await import('./first-limits.ts');
  const { LimitedState } = await import('./limited-state.ts');
  const { contentFolder: content, contentNames } = replicatedFacts(roles, group) ?? {};
  const state = await replicatedFacts(roles, group)?.offline();
  return {
    state,
    async survivor({ path }: ServerFolder, { folder }: DataDir) {
      const { stateMachine = unknownMachine(group), raiseLevel, rewrite } = state ?? {};
      if (stateMachine instanceof LimitedState) stateMachine.beginWith((await readFirstLimits(path)) ?? {});
      const keepIn = logFolder(join(folder, 'set-aside', `${group}-log-before-${suffix}`), group);
      return { stateMachine, raiseLevel, rewrite, keepIn, keepsEntries: state === undefined };
    },
    factsOf({ lost, ...remains }: Remains, { folder }: DataDir): SurvivorFacts {
      const kept = defined({ contentKeptIn: content && join(folder, 'set-aside', `${content}-before-${suffix}`) });
      return { group, ...remains, ...kept, ...(lost && { lost: { ...lost, ...kept } }) };
    },
    async keepContent(dataDir: DataDir, keptIn: string | undefined): Promise<void> {
      if (content !== undefined && keptIn !== undefined) await keepContent(dataDir.file(content), keptIn, contentNames);
    },
    async renewStoreRecord(dataDir: DataDir): Promise<void> {
      if (content !== undefined) await renewStoreRecord(dataDir.file(content));
    },
    lastCommands({ lost }: SurvivorFacts): readonly Uint8Array[] {
      // Lost entries need a snapshot.
      if (lost !== undefined && state === undefined) {
        throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
      }
      return state?.lastCommands?.() ?? [];
    },
  };
}

/** The options of `forkGroups`. */
export interface ForkOptions {
  /** The copied data directory, whose node must not run. */
  readonly dataDir: string;
  /** The label of the new cluster. */
  readonly label: string;
  /** This is the only copy, so its server becomes the only voter of each group (default false). */
  readonly singleCopy?: boolean | undefined;
}

/** The result of `forkGroups`. */
export interface ForkedGroups {
  readonly groups: readonly string[];
  readonly lineage: string;
  /** With `singleCopy`: the stored files of which this copy has no replica. */
  readonly lackedFiles?: readonly string[];
}

/**
 * Makes the Raft groups in a stopped node's data directory those of a new cluster, with the same data. Directories that
 * are forked with the same label belong together if they start together. They forget the addresses of the cluster from
 * which they were copied, and can never connect to it.
 * @throws GrpError RECOVERY_NO_SERVER, RECOVERY_COPY_INCOMPLETE, and as `openDataDir`
 */
export async function forkGroups(options: ForkOptions, roles: RecoveredRoles = []): Promise<ForkedGroups> {
  const checks = { dataDir: required(is.string), label: required(is.string), singleCopy: is.flag };
  const { dataDir: path, label, singleCopy = false } = checkOptions('forkGroups', options, checks);
  refuseFolderOfProgram(path);
  const all = await groupsIn(path);
  if (all.length === 0) throw noServer(path, undefined, all);
  const { continueAlone, finishSwap, inspectRemains, lostEntries, randomDigits } = await import('@grp/raft/internal');
  const { forkedMemory } = await import('@grp/raft/protocol');
  const { renewStoreRecord } = await import('../data/keep-content.ts');
  const stoppedRoles = singleCopy
    ? await Promise.all(all.map((group) => stoppedRole(roles, group, randomDigits())))
    : [];
  const dataDir = await openDataDirAsOwner(path, contentFoldersOf(roles));
  const lineage = lineageOfFork(label);
  const lackedFiles: string[] = [];

  async function forkWithOthers(
    folder: ServerFolder,
    { id, bootstrap, lineage: own, forkedAt }: Identity,
  ): Promise<void> {
    // The lineage is written last, and shows that the group is forked. So the command can be repeated.
    if (own !== lineage) {
      await folder.saveMemory(forkedMemory(await folder.readMemory(), systemRandom(), systemClock().wallMs()));
      forkedAt = await folder.lastIndex();
    }
    await folder.writeIdentity({ id, bootstrap: bootstrap && { ...bootstrap, addresses: {} }, lineage, forkedAt });
  }

  try {
    // All groups are checked before the first one changes.
    const servers = [];
    for (const [at, group] of all.entries()) {
      const [folder, stopped] = [await groupFolder(dataDir.folder, group), stoppedRoles[at]];
      await finishSwap(folder);
      const identity = await folder.readIdentity();
      if (identity === undefined) continue;
      servers.push({ folder, identity, stopped });

      if (stopped === undefined) {
        // If no other copy has these entries, the fork never elects a leader.
        const entries = await lostEntries(folder);
        if (entries !== undefined) {
          throw recoveryError('RECOVERY_COPY_INCOMPLETE', { context: { folder: folder.path, entries } });
        }
      } else {
        const { remains } = await inspectRemains(folder, identity);
        await stopped.keepContent(dataDir, stopped.factsOf(remains, dataDir).lost?.contentKeptIn);
      }
    }

    await forgetPeers(dataDir.folder);
    await saveLabelOfFork(dataDir.folder, label);
    for (const content of contentFoldersOf(roles)) await renewStoreRecord(dataDir.file(content));
    for (const { folder, identity, stopped } of servers) {
      if (stopped === undefined) await forkWithOthers(folder, identity);
      else {
        const prepare = async (remains: Remains): Promise<readonly Uint8Array[]> => {
          for (const file of (await stopped.state?.lackedFiles?.(dataDir.folder)) ?? []) lackedFiles.push(file);
          return stopped.lastCommands(stopped.factsOf(remains, dataDir));
        };
        // A snapshot replaces the entries, and so the addresses in them.
        const survivor = await stopped.survivor(folder, dataDir);
        await continueAlone(folder, { ...survivor, identity, lineage, replacesGroup: false, prepare });
      }
    }
    return { groups: servers.map(({ folder }) => folder.group), lineage, ...(singleCopy && { lackedFiles }) };
  } finally {
    await dataDir.release();
  }
}

/** @throws GrpError RECOVERY_FOLDER_OF_PROGRAM */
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

/** What the role of a group says about its recovery; undefined: none of these roles has the group. */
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
