// Makes the directory of a stopped server the beginning of a new group: from a backup, or from what this server has.
import { join } from 'node:path';
import type { Millis } from '@grp/core';
import { inspectLog, newestLevel, type Log, type LogInspection } from '@grp/storage';
import { raftError } from '../errors.ts';
import { firstLevel, levelInEntry } from '../managed/level/rules.ts';
import { groupKey } from '../managed/group/identity.ts';
import { wireGroup } from '../managed/lineage.ts';
import type { AskServer } from '../managed/rpc.ts';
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

/** The log that a restore is writing. */
export const draftName = 'log.restoring';
const responseTimeoutMs: Millis = 2_000;
/** Most addresses that a recovery asks. */
const addressesMax = 256;
/** A draft gets no entries, and must fit on the disk beside the old log. */
const smallSegments = { firstSegmentBytes: 16_384, batchBytesMax: 1_024, entryBytesMax: 1_024 };

/**
 * Replaces the log by a snapshot, and returns the lineage of the new group. If the process ends early, the directory has
 * no log with data.
 */
export async function restoreInto(folder: ServerFolder, beginning: SnapshotBeginning): Promise<string> {
  const [draft, log] = [join(folder.path, draftName), join(folder.path, 'log')];
  const { randomDigits, isVolume, makeFolder, removeFolder, renameFile, syncFolder } = folder.system;
  const lineage = randomDigits();
  const identity = { id: beginning.id, bootstrap: undefined, lineage };
  const memory = { firstLevel }; // only an offer, because the server may start with a held level
  const begin = (opened: Log): Promise<void> => beginFromSnapshot(opened, { ...randomOf(folder), ...beginning });

  try {
    if (await isVolume(log)) {
      await makeFolder(draft); // tells the next start if the restore is interrupted
      await swapLog(folder, { identity, write: (into) => into.withLog(begin), keepIn: undefined });
      await folder.saveMemory(memory);
      return lineage;
    }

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

/** In the simulator, the same seed must write the same bytes. */
function randomOf({ system: { random } }: ServerFolder): Pick<SnapshotBeginning, 'random'> {
  return random === undefined ? {} : { random };
}

/** The data that a stopped server has of its group. */
export interface Remains {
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
  /** Whether entries after the last one were corrupt. */
  readonly isCut: boolean;
  /** What is given up, if the corruption is more than a torn last write. */
  readonly lost?: {
    /** In words, such as `the entries 4 to 25`. */
    readonly entries: string;
    /** The corrupt or missing files. */
    readonly files: readonly string[];
  };
  /** The directory in which a recovery keeps the old log, if it gives up a part of it. */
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

/** Reads what a stopped server has. It writes nothing, and needs no state machine. @throws GrpError as `continueAlone` */
export function inspectRemains(
  folder: ServerFolder,
  identity: Identity,
): Promise<Finding & { readonly hasSnapshot: boolean }> {
  return withInspection(folder, async (log) => ({
    ...findingOf(folder, identity, await inspectSurvivor(log)),
    hasSnapshot: log.recovered.snapshot !== undefined,
  }));
}

/** The entries that the log of a stopped server has lost, in words; undefined: at most a torn last write. */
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

interface Continuation extends Pick<Survivor, 'stateMachine' | 'onDisk' | 'rewrite' | 'address'> {
  readonly identity: Identity;
  readonly lineage: string;
  /** False: the old group continues beside the new one. True: its servers stop when they meet the new group. */
  readonly replacesGroup: boolean;
  /** The state machine only stands for an unknown one, so the new log has the old entries, and no snapshot of them. */
  readonly keepsEntries?: boolean;
  /** For a state machine whose rules depend on the format level of its log. */
  readonly raiseLevel?: ((level: number) => void) | undefined;
  /** A new directory for the old log, if a part of it is given up. */
  readonly keepIn: string;
  /**
   * Called when the state machine has all entries, with the addresses of the old group's servers. If it throws, the
   * directory does not change. Returns the last commands of the old log.
   */
  readonly prepare: (remains: Remains, addresses: readonly string[]) => Promise<readonly Uint8Array[]>;
}

/**
 * Makes a stopped server the only voter of a new group, whole or not at all. Committed entries that it lacks are lost.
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
    ...given
  } = continuation;
  const { id } = identity;
  const { levelMark, copyFiles } = folder.system;
  const survivor = { ...given, id, stateMachine: withLevels(given.stateMachine, raiseLevel) };
  const describe = (found: Survival): [Remains, readonly string[]] => {
    const { remains, addresses } = findingOf(folder, identity, found);
    return [found.isCut || found.loss !== undefined ? { ...remains, logKeptIn: keepIn } : remains, addresses];
  };

  const { survival, position, snapshot } = await withInspection(folder, (log) =>
    replaySurvivor(log, { ...survivor, prepare: (found) => prepare(...describe(found)) }),
  );
  const [remains] = describe(survival);

  async function writeSnapshot(draft: ServerFolder): Promise<void> {
    const index = replacesGroup ? indexAfterLoss(position.index, folder.clock.wallMs()) : position.index;
    const beginning = { ...randomOf(folder), id, address: given.address, position: { ...position, index } };
    await draft.withLog((log) => beginFromSnapshot(log, { ...beginning, content: snapshot() }), 'log', smallSegments);
    const level = levelMark(folder.path).read();
    if (level > 1) levelMark(draft.path).write(level);
  }
  async function copyEntries(draft: ServerFolder): Promise<void> {
    await copyFiles(join(folder.path, 'log'), join(draft.path, 'log'));
    await draft.withLog((log) => goOnAlone(log, { ...randomOf(folder), ...survivor }));
  }

  const formerStore = await storeOf(folder, identity);
  await swapLog(folder, {
    identity: {
      id,
      bootstrap: undefined,
      lineage,
      ...(replacesGroup && { ...fencingOf(identity, remains), formerStore }),
    },
    write: keepsEntries ? copyEntries : writeSnapshot,
    keepIn: remains.logKeptIn,
  });
  return remains;
}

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

/** The store id that clients know. After a recovery whose server has not run yet, that is still the former one. */
async function storeOf(folder: ServerFolder, { lineage, formerStore }: Identity): Promise<string | undefined> {
  const { groupId } = await folder.readMemory();
  return (groupId?.state === 'final' ? undefined : formerStore) ?? groupKey({ groupId, lineage });
}

/** The servers that must stop when they return. A repeated recovery finds no others, and keeps those of the first one. */
function fencingOf(identity: Identity, { voters, learners }: Remains): Pick<Identity, 'former' | 'formerLineage'> {
  const { id, lineage, former, formerLineage } = identity;
  const others = [...voters, ...learners].filter((other) => other !== id);
  if (others.length === 0 && former !== undefined) return { former, formerLineage };
  return { former: others, formerLineage: lineage };
}

/** What the other servers of a stopped server's group respond. */
interface OldGroup {
  /** The addresses at which nobody responds. */
  readonly silent: readonly string[];
  /** The running servers whose logs are longer, the longest first. */
  readonly ahead: readonly { readonly id: string; readonly address: string; readonly lastIndex: number }[];
  readonly leader: { readonly id: string; readonly address: string } | undefined;
}

/** Polls the servers of a stopped server's group. The request has no facts, so it changes nothing there. */
export async function pollOldGroup(
  folder: ServerFolder,
  old: Finding & { readonly ask: AskServer; readonly lineage: string | undefined },
): Promise<OldGroup> {
  const { ask, lineage, addresses, remains } = old;
  const { groupId } = await folder.readMemory();
  const request = { ask: 'server', group: wireGroup(folder.group, lineage) } as const;
  const asked = new Set<string>();
  const silent: string[] = [];
  const ahead = new Map<string, OldGroup['ahead'][number]>();
  let leader: OldGroup['leader'];

  const follow = async (address: string): Promise<void> => {
    if (asked.has(address) || asked.size >= addressesMax) return;
    asked.add(address);
    const response = await ask(address, request, responseTimeoutMs).catch(() => undefined);
    if (response === undefined) return void silent.push(address);
    const { id, view } = response;
    // Another group may have this address now.
    if (view === undefined || (groupId?.state === 'final' && view.groupId?.value !== groupId.value)) return;
    if (id !== null && view.leader === id) leader = { id, address };
    if (id !== null && view.lastIndex > remains.lastIndex) ahead.set(id, { id, address, lastIndex: view.lastIndex });
    await Promise.all(view.voters.map(follow));
  };
  await Promise.all(addresses.map(follow));

  return {
    silent: silent.toSorted(),
    ahead: [...ahead.values()].toSorted((a, b) => b.lastIndex - a.lastIndex),
    leader,
  };
}

/** @throws GrpError RAFT_GROUP_RUNS if the old group still has a leader */
export function refuseLeader(group: string, { leader }: OldGroup, hint?: string): void {
  if (leader === undefined) return;
  throw raftError('RAFT_GROUP_RUNS', { context: { group, leader: leader.id, address: leader.address }, hint });
}
