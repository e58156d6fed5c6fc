// Makes the directory of a stopped server the beginning of a new group: from a backup, or from what this server has.
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Millis } from '@grp/core';
import { inspectLog } from '@grp/storage';
import { nodeDisk, renameFile, syncFolder } from '@grp/storage/node';
import { raftError } from '../errors.ts';
import { firstLevel } from '../managed/level/rules.ts';
import type { AskServer } from '../managed/questions.ts';
import { lossText } from '../server/loss.ts';
import {
  beginFromSnapshot,
  goOnAlone,
  inspectSurvivor,
  type SnapshotBeginning,
  type Survival,
  type Survivor,
} from '../server/offline.ts';
import { randomDigits, type Identity, type ServerFolder } from './server-folder.ts';

const draftName = 'log.restoring';
const answerTimeoutMs: Millis = 2_000;
/** Most addresses that a recovery asks. */
const addressesMax = 256;

/**
 * Replaces the log by a snapshot, and returns the lineage of the new group. If the process ends early, the directory has
 * no log with data.
 */
export async function restoreInto(folder: ServerFolder, beginning: SnapshotBeginning): Promise<string> {
  const [draft, log] = [join(folder.path, draftName), join(folder.path, 'log')];
  const remove = (path: string): Promise<void> => rm(path, { recursive: true, force: true });
  const lineage = randomDigits();
  try {
    await remove(draft);
    await folder.withLog((opened) => beginFromSnapshot(opened, beginning), draftName);
    await remove(log);
    await folder.forgetGroup();
    await folder.writeIdentity({ id: beginning.id, bootstrap: undefined, lineage });
    await folder.saveMemory({ firstLevel }); // only an offer, because the server may start with a held level
    await renameFile(draft, log);
    await syncFolder(folder.path);
    return lineage;
  } finally {
    await remove(draft);
  }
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
export async function inspectRemains(folder: ServerFolder, identity: Identity): Promise<Finding> {
  const disk = nodeDisk(folder.path);
  try {
    return findingOf(folder, identity, await inspectSurvivor(await inspectLog({ disk })));
  } finally {
    disk.close();
  }
}

interface Continuation extends Pick<Survivor, 'stateMachine' | 'onDisk' | 'rewrite' | 'address' | 'skippedCount'> {
  readonly identity: Identity;
  readonly lineage: string;
  /** False: the old group continues beside the new one. True: its servers stop when they meet the new group. */
  readonly replacesGroup: boolean;
  /**
   * Called when the state machine has all entries, with the addresses of the old group's servers. If it throws, the
   * directory does not change. Returns the last commands of the old log.
   */
  readonly prepare: (remains: Remains, addresses: readonly string[]) => Promise<readonly Uint8Array[]>;
}

/**
 * Makes a stopped server the only voter of a new group. Committed entries that it lacks are lost.
 * @throws GrpError RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE
 */
export async function continueAlone(folder: ServerFolder, continuation: Continuation): Promise<Remains> {
  const { identity, lineage, replacesGroup, prepare, ...survivor } = continuation;
  const { id } = identity;
  const survival = await folder.withLog((log) =>
    goOnAlone(log, {
      ...survivor,
      id,
      async prepare(found) {
        const { remains, addresses } = findingOf(folder, identity, found);
        const commands = await prepare(remains, addresses);
        const former = [...remains.voters, ...remains.learners].filter((other) => other !== id);
        // This is written before the log changes. After a crash in between, no other server can connect to this one, and
        // the call can be repeated.
        const fencing = replacesGroup ? { former, formerLineage: identity.lineage } : {};
        await folder.writeIdentity({ id, bootstrap: undefined, lineage, ...fencing });
        await folder.forgetGroup();
        return commands;
      },
    }),
  );
  return findingOf(folder, identity, survival).remains;
}

/**
 * Asks the servers of a stopped server's group whether it still has a leader. The question has no facts, so it changes
 * nothing there. Returns the addresses at which nobody responds.
 * @throws GrpError RAFT_GROUP_RUNS
 */
export async function refuseLeader(
  folder: ServerFolder,
  old: {
    readonly ask: AskServer;
    readonly wireName: string;
    readonly addresses: readonly string[];
    readonly hint?: string;
  },
): Promise<readonly string[]> {
  const { ask, wireName, addresses, hint } = old;
  const { groupId } = await folder.readMemory();
  const asked = new Set<string>();
  const silent: string[] = [];
  const follow = async (address: string): Promise<void> => {
    if (asked.has(address) || asked.size >= addressesMax) return;
    asked.add(address);
    const answer = await ask(address, { ask: 'server', group: wireName }, answerTimeoutMs).catch(() => undefined);
    if (answer === undefined) return void silent.push(address);
    const { id, view } = answer;
    // Another group may have this address now.
    if (view === undefined || (groupId?.state === 'final' && view.groupId?.value !== groupId.value)) return;
    if (id !== null && view.leader === id)
      throw raftError('RAFT_GROUP_RUNS', { context: { group: folder.group, leader: id, address }, hint });
    await Promise.all(view.voters.map(follow));
  };
  await Promise.all(addresses.map(follow));
  return silent.toSorted();
}
