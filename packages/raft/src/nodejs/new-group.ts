// Turns the directory of a stopped server into the first and only voter of a new group. This is how an operator gets a
// group back after its majority is lost. `restoreRaft`, `recoverRaft` and the corresponding commands for nodes use it.
//
// - `restoreInto` starts the new group from a backup.
// - `continueAlone` starts it from the data that this server still has, called its "remains". Before that,
//   `inspectRemains` describes the remains, and old-group.ts checks whether the old group still runs. This is a
//   "recovery" if the new group replaces the old one, and a "fork" if it starts from a copy and runs beside it.
//
// The new group gets a new "lineage": eight hex digits that are appended to the group's name in messages, so that
// servers of the old and the new group cannot mix their logs. The lineage is part of the server's "identity", which is
// stored beside the log together with its id. The work on the log itself is in server/offline.ts.
import { join } from 'node:path';
import { inspectLog, type Log, type LogInspection } from '@grp/storage';
import { newestLevel } from '@grp/storage/internal';
import { levelInEntry, levelMin } from '../managed/level/rules.ts';
import { ancestryOf } from '../managed/group/descent.ts';
import { isKeyList, type GroupMemory } from '../managed/group/facts.ts';
import { groupKey } from '../managed/group/identity.ts';
import { lossOf, lossText } from '../server/loss.ts';
import {
  beginFromSnapshot,
  goOnAlone,
  indexAfterLoss,
  inspectSurvivor,
  replaySurvivor,
  type SnapshotBeginning,
  type Survival,
  type Survivor,
} from '../server/offline.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { swapLog } from './log-swap.ts';
import type { Identity, ServerFolder } from './server-folder.ts';

/** The subdirectory in which a restore writes the new log. If it exists at a start, a restore was interrupted. */
export const draftName = 'log.restoring';
/**
 * Log settings for the new log of a recovery. It holds only a snapshot, and must fit on the disk beside the old log.
 */
const smallSegments = { firstSegmentBytes: 16_384, batchBytesMax: 1_024, entryBytesMax: 1_024 };

/**
 * Replaces the log with one that contains only the snapshot from a backup, and returns the lineage of the new group.
 * The new log is moved into place only when it is complete, so a crash never leaves a partly restored log in use.
 * @param ancestry the groups that the backup names. Backups of 0.10.0 and earlier name none
 */
export async function restoreInto(
  folder: ServerFolder,
  beginning: SnapshotBeginning,
  ancestry?: unknown,
): Promise<string> {
  const [draft, log] = [join(folder.path, draftName), join(folder.path, 'log')];
  const { randomDigits, isVolume, makeFolder, removeFolder, renameFile, syncFolder } = folder.system;
  const lineage = randomDigits();
  const identity = {
    id: beginning.id,
    bootstrap: undefined,
    lineage,
    ...(isKeyList(ancestry) && ancestry.length > 0 && { ancestors: ancestry }),
  };
  const memory = { firstLevel: levelMin };
  const begin = (opened: Log): Promise<void> => beginFromSnapshot(opened, { ...randomOf(folder), ...beginning });

  try {
    if (await isVolume(log)) {
      // A link or a mount point cannot be replaced by a rename. Here `draft` stays empty, and only tells the next start
      // that a restore was interrupted.
      await makeFolder(draft);
      await swapLog(folder, { identity, write: (into) => into.withLog(begin), keepIn: undefined });
      await folder.saveMemory(memory);
      return lineage;
    }

    // Write the new log as a draft, replace the files beside the log, and finally move the draft into place.
    await removeFolder(draft);
    await folder.withLog(begin, draftName);
    await removeFolder(log);
    await folder.forgetGroup();
    await folder.writeIdentity(identity);
    await folder.saveMemory(memory);
    await renameFile(draft, log);
    await syncFolder(folder.path);
    return lineage;
  } finally {
    await removeFolder(draft);
  }
}

/** Passes on the simulator's source of randomness, if there is one, so that the same seed writes the same bytes. */
function randomOf({ system: { random } }: ServerFolder): Pick<SnapshotBeginning, 'random'> {
  return random === undefined ? {} : { random };
}

/** What a stopped server still has of its group's data. */
export interface Remains {
  /** The server's id in the group. */
  readonly id: string;
  /** The voters in the latest configuration that this server knows. */
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /**
   * The index of its last log entry. If several servers remain, the one with the highest `lastTerm`, and then the
   * highest `lastIndex`, has the most data.
   */
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Whether the log had further entries after `lastIndex`, which are corrupt. */
  readonly isCut: boolean;
  /** What a recovery gives up. Set only if the corruption is more than a torn last write. */
  readonly lost?: {
    /** The lost entries in words, such as `the entries 4 to 25`. */
    readonly entries: string;
    /** The corrupt or missing files. */
    readonly files: readonly string[];
  };
  /** The directory in which a recovery keeps the old log. Set only if the recovery gives up a part of that log. */
  readonly logKeptIn?: string;
}

/** What a stopped server has, and the addresses of its group's servers. */
interface Finding {
  readonly remains: Remains;
  readonly addresses: readonly string[];
}

function findingOf(folder: ServerFolder, { id, bootstrap }: Identity, survival: Survival): Finding {
  const { configuration, last, isCut, loss } = survival;
  const { voters = [id], learners = [], addresses = {} } = { ...(configuration ?? bootstrap) };
  const lost = loss && { entries: lossText(loss), files: loss.files.map((file) => join(folder.path, file)) };
  const remains = { id, voters, learners, lastIndex: last.index, lastTerm: last.term, isCut, ...(lost && { lost }) };
  return { remains, addresses: Object.values(addresses) };
}

/**
 * Reads what a stopped server has. This writes nothing, and needs no state machine.
 * @throws GrpError RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE
 */
export function inspectRemains(
  folder: ServerFolder,
  identity: Identity,
): Promise<Finding & { readonly hasSnapshot: boolean }> {
  return withInspection(folder, async (log) => ({
    ...findingOf(folder, identity, await inspectSurvivor(log)),
    hasSnapshot: log.recovered.snapshot !== undefined,
  }));
}

/**
 * Describes in words which entries the log of a stopped server has lost. Returns undefined if it has lost nothing, or
 * only a torn last write.
 */
export async function lostEntries(folder: ServerFolder): Promise<string | undefined> {
  const loss = await withInspection(folder, async (log) => lossOf(log));
  return loss && lossText(loss);
}

async function withInspection<Value>(
  folder: ServerFolder,
  use: (log: LogInspection) => Promise<Value>,
): Promise<Value> {
  const disk = folder.system.readOnlyDisk(folder.path);
  try {
    return await use(await inspectLog({ disk }));
  } finally {
    disk.close();
  }
}

/**
 * The options of `continueAlone`. Of the inherited ones, `onDisk` is set if the state machine keeps its own database.
 */
interface Continuation extends Pick<Survivor, 'stateMachine' | 'onDisk' | 'address'> {
  /** Changes the state after the replay in a way that no command can. */
  readonly rewrite?: ((origin: { readonly isFork: boolean }) => void) | undefined;
  /** Returns the format level of the state, which `rewrite` may have raised. */
  readonly level?: (() => number) | undefined;
  /** The identity that the server had in the old group. */
  readonly identity: Identity;
  /** The lineage of the new group. */
  readonly lineage: string;
  /**
   * True for a recovery: the servers of the old group stop when they meet the new group. False for a fork: the old
   * group keeps running beside the new one.
   */
  readonly replacesGroup: boolean;
  /**
   * Set this if `stateMachine` is only a placeholder for one that this process doesn't have. A placeholder cannot write
   * a snapshot, so the new log is a copy of the old entries instead.
   */
  readonly keepsEntries?: boolean;
  /**
   * Called for each entry that raises the format level, the number that says which features the log may contain. This
   * is for a state machine whose rules depend on that level.
   */
  readonly raiseLevel?: ((level: number) => void) | undefined;
  /** A new directory in which to keep the old log if a part of it is given up. */
  readonly keepIn: string;
  /**
   * Called after the state machine has applied all entries, with the addresses of the old group's servers. Returns
   * commands to apply after these entries. If it throws, the log and the identity stay unchanged.
   */
  readonly prepare: (remains: Remains, addresses: readonly string[]) => Promise<readonly Uint8Array[]>;
}

/**
 * Makes a stopped server the only voter of a new group. Committed entries that this server lacks are lost.
 *
 * This replays the old log into the state machine, and then atomically swaps in a new identity and a new log, which
 * normally consists of a snapshot of the resulting state.
 * @throws GrpError RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE, RAFT_SNAPSHOT_UNSAVED, RAFT_RECOVERY_UNFINISHED
 */
export async function continueAlone(folder: ServerFolder, continuation: Continuation): Promise<Remains> {
  const {
    identity,
    lineage,
    replacesGroup,
    keepsEntries = false,
    keepIn,
    prepare,
    raiseLevel,
    rewrite,
    level: levelOfState,
    ...survivorOptions
  } = continuation;
  const { id } = identity;
  const { levelMark, copyFiles } = folder.system;
  const survivor = {
    ...survivorOptions,
    id,
    stateMachine: withLevels(survivorOptions.stateMachine, raiseLevel),
    rewrite: rewrite && ((): void => rewrite({ isFork: !replacesGroup })),
  };
  // Converts what the replay has found in the log (a `Survival`) into the arguments of `prepare`.
  const describe = (found: Survival): [Remains, readonly string[]] => {
    const { remains, addresses } = findingOf(folder, identity, found);
    return [found.isCut || found.loss !== undefined ? { ...remains, logKeptIn: keepIn } : remains, addresses];
  };

  // Replay the old log without changing it. `snapshot` returns the resulting state, which belongs at `position`.
  const { survival, position, snapshot } = await withInspection(folder, (log) =>
    replaySurvivor(log, { ...survivor, prepare: (found) => prepare(...describe(found)) }),
  );
  const [remains] = describe(survival);

  // There are two ways to write the new log into `draft`, a temporary directory.
  async function writeSnapshot(draft: ServerFolder): Promise<void> {
    // Clients may have seen higher indexes in the group that is replaced, so skip ahead to avoid reusing them.
    const index = replacesGroup ? indexAfterLoss(position.index, folder.clock.wallMs()) : position.index;
    const beginning = { ...randomOf(folder), id, address: survivorOptions.address, position: { ...position, index } };
    await draft.withLog((log) => beginFromSnapshot(log, { ...beginning, content: snapshot() }), 'log', smallSegments);
    // Write the mark that keeps older releases from opening a log of this format level.
    const level = Math.max(levelMark(folder.path).read(), levelOfState?.() ?? 1);
    if (level > 1) levelMark(draft.path).write(level);
  }
  async function copyEntries(draft: ServerFolder): Promise<void> {
    await copyFiles(join(folder.path, 'log'), join(draft.path, 'log'));
    await draft.withLog((log) => goOnAlone(log, { ...randomOf(folder), ...survivor }));
  }

  // Swap in the new log and identity. `bootstrap` is undefined because the new log names the voter itself.
  const memory = await folder.readMemory();
  const formerStore = storeOf(identity, memory);
  await swapLog(folder, {
    identity: {
      id,
      bootstrap: undefined,
      lineage,
      ancestors: replacesGroup ? ancestryOf({ identity, memory }) : [],
      ...(replacesGroup && { ...fencingOf(identity, remains), formerStore }),
    },
    write: keepsEntries ? copyEntries : writeSnapshot,
    keepIn: remains.logKeptIn,
  });
  return remains;
}

/** Wraps a state machine so that `raiseLevel` is called for each entry that raises the format level. */
function withLevels(machine: StateMachine, raiseLevel: Continuation['raiseLevel']): StateMachine {
  return {
    inPieces: machine.inPieces === true,
    apply(command, index) {
      const level = levelInEntry(command);
      if (level !== undefined && level <= newestLevel) raiseLevel?.(level);
      return machine.apply(command, index);
    },
    snapshot: () => machine.snapshot(),
    restore: (piece, place) => machine.restore(piece, place),
  };
}

/**
 * Returns the store id by which clients know the old group: its group id plus its lineage. If the server was recovered
 * before, and that group's id is not final yet (stored by all voters), clients still know the store id from before
 * that recovery.
 */
function storeOf({ lineage, formerStore }: Identity, { groupId }: GroupMemory): string | undefined {
  return (groupId?.state === 'final' ? undefined : formerStore) ?? groupKey({ groupId, lineage });
}

/**
 * Returns the other servers of the old group, which must stop if they come back. If a recovery is repeated, this server
 * is already alone in its configuration, so the list from the first recovery is kept.
 */
function fencingOf(identity: Identity, { voters, learners }: Remains): Pick<Identity, 'former' | 'formerLineage'> {
  const { id, lineage, former, formerLineage } = identity;
  const others = [...voters, ...learners].filter((other) => other !== id);
  if (others.length === 0 && former !== undefined) return { former, formerLineage };
  return { former: others, formerLineage: lineage };
}
