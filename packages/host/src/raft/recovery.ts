import { existsSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { defined, silentLogger, systemClock, systemRandom } from '@grp/core';
import { checkOptions, checkValue, is, required } from '@grp/core/edge';
import type { SnapshotPieces } from '@grp/raft';
import { openLog, type Log } from '@grp/storage';
import { readFirstLimits } from '../agreed-limits.ts';
import { openDataDirAsOwner } from '../data-dir.ts';
import { LimitedState } from '../limited-state.ts';
import type { OfflineState, ReplicatedFacts, Role } from '../role.ts';
import { contentOf, firstPart, raftFactsOf, readBackup, recoveryError, type RaftBackupFacts } from './backup.ts';
import {
  groupFile,
  groupsIn,
  lineageOfFork,
  logFolder,
  newLineage,
  readGroupMemory,
  readIdentity,
  writeGroupMemory,
  writeIdentity,
} from './identity.ts';

/** The roles, or their factories, whose groups may be in a data folder. */
export type RecoveredRoles = readonly Pick<Role, 'definition'>[];

/** Called with the number of restored bytes and of all bytes. */
type OnProgress = (doneBytes: number, allBytes: number) => void;

/** The options of `restoreGroup`. */
export interface RestoreOptions {
  /** The backup. */
  readonly file: string;
  /** The data folder of the new group's first node, which must not run. */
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
  for await (const _ of contentOf(parts, (done) => onProgress(done, facts.bytes)));
  return facts;
}

/**
 * Creates a new group with one server from a backup. Servers of the old group cannot join it. If the process ends
 * early, the folder has no log.
 * @throws GrpError RESTORE_FOLDER_TAKEN, NODE_DATA_DIR_LOCKED, and as `readBackup`
 */
export async function restoreGroup(options: RestoreOptions, roles: RecoveredRoles): Promise<RestoredGroup> {
  const { file, dataDir, name, onProgress = () => {} } = options;
  const parts = readBackup(file);
  // Checks the file first, so that an invalid one creates no folder.
  const facts = raftFactsOf(file, await firstPart(parts));
  const { group, index, term, bytes: allBytes } = facts;
  const saved = contentOf(parts, (done) => onProgress(done, allBytes));
  const content = await restoredContent(await replicatedFacts(roles, group)?.offline(), saved);
  const lineage = await beginGroup({ dataDir, name, group, position: { index, term }, content });
  return { ...facts, lineage };
}

/** The first snapshot of the group that a backup becomes. */
async function restoredContent(
  state: OfflineState | undefined,
  saved: AsyncIterable<Uint8Array>,
): Promise<SnapshotPieces> {
  if (state?.rewrite === undefined) return saved;
  const { stateMachine, rewrite } = state;
  const { SessionedStateMachine } = await import('@grp/raft');
  const machine = new SessionedStateMachine(stateMachine);
  return (async function* rewritten() {
    await machine.restore(saved);
    rewrite();
    yield* machine.snapshot();
  })();
}

/** Opens the log in a folder while `use` runs. */
async function withLog<Result>(folder: string, use: (log: Log) => Promise<Result>): Promise<Result> {
  const { nodeDisk } = await import('@grp/storage/node');
  const disk = nodeDisk(folder);
  const log = await openLog({ disk, clock: systemClock(), exclusive: false });
  try {
    return await use(log);
  } finally {
    await log.close();
    disk.close();
  }
}

/** The first state of a new group. */
interface GroupBeginning extends Pick<RestoreOptions, 'dataDir' | 'name'> {
  readonly group: string;
  readonly position: { readonly index: number; readonly term: number };
  readonly content: SnapshotPieces;
}

/** Returns the new group's lineage. @throws GrpError as `restoreGroup` */
export async function beginGroup({ name, group, position, content, ...given }: GroupBeginning): Promise<string> {
  const { beginFromSnapshot } = await import('@grp/raft/protocol');
  const { makeFolder, syncFolder } = await import('@grp/storage/node');
  const dataDir = await openDataDirAsOwner(given.dataDir);
  const folder = logFolder(dataDir.folder, group);
  const draft = `${folder}.restoring`;
  try {
    if (existsSync(folder)) throw recoveryError('RESTORE_FOLDER_TAKEN', { context: { folder, group } });
    await rm(draft, { recursive: true, force: true });
    await makeFolder(draft);
    const lineage = newLineage();
    await writeIdentity(draft, { id: name, bootstrap: undefined, lineage });
    await withLog(draft, (log) => beginFromSnapshot(log, { id: name, position, content }));
    await rename(draft, folder);
    await syncFolder(dirname(folder));
    return lineage;
  } catch (cause) {
    await rm(draft, { recursive: true, force: true });
    throw cause;
  } finally {
    await dataDir.release();
  }
}

/** The data that a stopped server has of its group. */
export interface SurvivorFacts {
  readonly group: string;
  /** The server's id in the group. */
  readonly id: string;
  /** The voters that this server knows. */
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /**
   * Its last entry. Of several remaining servers, the one with the highest term, then the highest index, has the most
   * data.
   */
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Whether entries after the last one were damaged. */
  readonly isCut: boolean;
  /** What is given up, if the damage is more than a torn last write. */
  readonly lost?: {
    /** In words, such as `the entries 4 to 25`. */
    readonly entries: string;
    /** The damaged or missing files. */
    readonly files: readonly string[];
    /** The folder that keeps the stored content as it is now, if the group has any. */
    readonly contentKeptIn?: string;
  };
}

/** The options of `goOnFromSurvivor`. */
export interface GoOnOptions {
  /** The data folder of the remaining server, which must not run. */
  readonly dataDir: string;
  /** Required if the folder contains several groups. */
  readonly group?: string | undefined;
  /** Called before anything changes. If it throws an error, nothing changes. */
  readonly confirm: (facts: SurvivorFacts) => Promise<void>;
}

/** The new group, which continues with one server. */
export interface ContinuedGroup extends SurvivorFacts {
  readonly lineage: string;
}

/**
 * Turns one stopped server into a new group, without the majority. Committed entries that it lacks are lost. The group
 * gets a new lineage, so that servers of the old one can never connect to it.
 * @throws GrpError RECOVERY_NO_SERVER, RECOVERY_GROUP_NEEDED, NODE_DATA_DIR_LOCKED, RAFT_LOG_EMPTY,
 * RAFT_SURVIVOR_INCOMPLETE
 */
export async function goOnFromSurvivor(
  { dataDir: path, group: given, confirm }: GoOnOptions,
  roles: RecoveredRoles,
): Promise<ContinuedGroup> {
  const group = await groupIn(path, given);
  const { goOnAlone, lossText } = await import('@grp/raft/protocol');
  const { keepContent } = await import('../keep-content.ts');
  const content = replicatedFacts(roles, group)?.contentFolder;
  const state = await replicatedFacts(roles, group)?.offline();
  if (state === undefined) throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
  const { stateMachine, lastCommands, rewrite } = state;
  await import('@grp/storage/node'); // the owner of the folder may not be able to read it
  const dataDir = await openDataDirAsOwner(path);
  try {
    const folder = logFolder(dataDir.folder, group);
    const identity = await readIdentity(folder);
    if (identity === undefined) throw noServer(path, group, [group]);
    const { id, bootstrap } = identity;
    if (stateMachine instanceof LimitedState) stateMachine.beginWith((await readFirstLimits(folder)) ?? {});
    const lineage = newLineage();
    let facts: SurvivorFacts | undefined;
    await withLog(folder, (log) =>
      goOnAlone(log, {
        id,
        stateMachine,
        rewrite,
        async prepare({ configuration, last, isCut, loss }) {
          const { voters = [id], learners = [] } = configuration ?? { voters: bootstrap?.voters };
          const contentKeptIn = content && join(dataDir.folder, 'set-aside', `${content}-before-${lineage}`);
          const lost = loss && {
            entries: lossText(loss),
            files: loss.files.map((file) => join(folder, file)),
            ...defined({ contentKeptIn }),
          };
          facts = {
            group,
            id,
            voters,
            learners,
            lastIndex: last.index,
            lastTerm: last.term,
            isCut,
            ...defined({ lost }),
          };
          await confirm(facts);
          if (content !== undefined && lost?.contentKeptIn !== undefined)
            await keepContent(dataDir.file(content), lost.contentKeptIn);
          // This is written before the log changes. After a crash in between, no other server can connect to this one,
          // and the command can be repeated.
          const former = [...voters, ...learners].filter((other) => other !== id);
          await writeIdentity(folder, { id, bootstrap: undefined, lineage, former, formerLineage: identity.lineage });
          await rm(join(folder, groupFile), { force: true }); // the new group gets its own id
          return lastCommands?.() ?? [];
        },
      }),
    );
    return { ...(facts as unknown as SurvivorFacts), lineage };
  } finally {
    await dataDir.release();
  }
}

/**
 * Makes the groups in a stopped node's data folder those of a new cluster, with the same data and servers. Folders that
 * are forked with the same label belong together if they start together, and can never connect to the cluster from which they were copied.
 * @throws GrpError RECOVERY_NO_SERVER, NODE_DATA_DIR_LOCKED
 */
export async function forkGroups(options: {
  readonly dataDir: string;
  /** The label of the new cluster. */
  readonly label: string;
}): Promise<{ readonly groups: readonly string[]; readonly lineage: string }> {
  const { dataDir: path, label } = checkOptions('forkGroups', options, {
    dataDir: required(is.string),
    label: required(is.string),
  });
  const all = await groupsIn(path);
  if (all.length === 0) throw noServer(path, undefined, all);
  const dataDir = await openDataDirAsOwner(path);
  try {
    const { forkedMemory } = await import('@grp/raft/protocol');
    const lineage = lineageOfFork(label);
    const groups: string[] = [];
    for (const group of all) {
      const folder = logFolder(dataDir.folder, group);
      const identity = await readIdentity(folder);
      if (identity === undefined) continue;
      // The lineage is written last, and shows that the group is forked. So the command can be repeated.
      if (identity.lineage !== lineage) {
        const memory = await readGroupMemory(folder, silentLogger);
        await writeGroupMemory(folder, forkedMemory(memory, systemRandom(), systemClock().wallMs()));
      }
      await writeIdentity(folder, { id: identity.id, bootstrap: identity.bootstrap, lineage });
      groups.push(group);
    }
    return { groups, lineage };
  } finally {
    await dataDir.release();
  }
}

/** Returns the wanted group, or the only one in the folder. */
async function groupIn(dataDir: string, wanted: string | undefined): Promise<string> {
  const groups = await groupsIn(dataDir);
  const [only, ...others] = groups;
  if (wanted === undefined && others.length > 0)
    throw recoveryError('RECOVERY_GROUP_NEEDED', { context: { folder: dataDir, groups: groups.join(', ') } });
  const group = wanted ?? only;
  if (group === undefined || !groups.includes(group)) throw noServer(dataDir, wanted, groups);
  return group;
}

function noServer(folder: string, group: string | undefined, groups: readonly string[]): Error {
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
