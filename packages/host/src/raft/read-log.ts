// Lists the entries of a Raft log straight from a data directory, for `grp raft log`. It opens the files read-only and
// takes no lock, so it also works while the node runs.
import { checkValue, is } from '@grp/core/internal';
import type { Payload } from '@grp/raft/protocol';
import { inspectLog } from '@grp/storage';
import { readOnlyDisk } from '@grp/storage/internal/node';
import { groupsIn } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import { isFolderOfProgram, logFolder } from './identity.ts';
import { groupsOf, type RecoveredRoles } from './recovery.ts';

/** One entry of a raft log, without its content. */
export interface LoggedEntry {
  readonly index: number;
  readonly term: number;
  readonly type: Payload['type'] | 'unreadable';
  /** The size of the payload. */
  readonly bytes: number;
  /** The new voters, if the entry changes the configuration. */
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
  /** The client session that sent the command, if any. `sequence` numbers the commands within that session. */
  readonly session?: number;
  readonly sequence?: number;
}

/** The contents of a raft log. */
export type LoggedGroup = Awaited<ReturnType<typeof readRaftLog>>;

const indexCheck = is.such(
  'a number',
  (index) => ['number', 'string'].includes(typeof index) && !Number.isNaN(Number(index)),
);
const pageBytes = 1_048_576;

/**
 * Reads the Raft log of the group `wanted` without changing it. By default, it reads the group of the first of `roles`
 * that has a log in the directory, or else the first group there.
 * @throws GrpError RAFT_LOG_NONE, DISK_IO, STORAGE_NEWER
 */
export async function readRaftLog(dataDir: string, wanted: string | undefined, roles: RecoveredRoles) {
  // A program that calls `openRaft` directly has a single log in its directory, so any group name selects that log.
  const isOfProgram = isFolderOfProgram(dataDir);
  const groups: readonly string[] = isOfProgram ? [wanted ?? 'raft'] : await groupsIn(dataDir);
  const group = wanted ?? groupsOf(roles).find((name) => groups.includes(name)) ?? groups[0];
  if (group === undefined || !groups.includes(group)) {
    const of = wanted === undefined ? '' : ` of the group ${wanted}`;
    const context = { group: of, folder: dataDir, groups: groups.join(', ') || 'none' };
    throw nodeError('RAFT_LOG_NONE', { context });
  }
  const { PayloadCodec } = await import('@grp/raft/protocol');
  const { recovered, entries, snapshots } = await inspectLog({
    disk: readOnlyDisk(isOfProgram ? dataDir : logFolder(dataDir, group)),
  });
  const payloads = new PayloadCodec();
  return {
    group,
    firstIndex: entries.firstIndex,
    lastIndex: entries.lastIndex,
    snapshotIndex: snapshots.latest?.index ?? 0,
    /** The corruption that was found in the log, or null if there is none. */
    damage: recovered.damage ?? null,
    /** Yields the entries with indexes from `from` to `to`, inclusive, as far as the log has them. */
    async *entries(this: void, from: number, to: number): AsyncGenerator<LoggedEntry> {
      for (const [name, index] of Object.entries({ from, to })) checkValue('entries', name, index, indexCheck);
      const last = Math.min(to, entries.lastIndex);
      for (let next = Math.max(from, entries.firstIndex); next <= last;) {
        const page = await entries.read(next, last, pageBytes);
        if (page.length === 0) return;
        for (const { index, term, payload } of page) {
          yield { index, term, bytes: payload.length, ...factsOf(payloads.decode(payload)) };
        }
        next = (page.at(-1)?.index ?? last) + 1;
      }
    },
  };
}

function factsOf(payload: Payload | undefined): Omit<LoggedEntry, 'index' | 'term' | 'bytes'> {
  if (payload === undefined) return { type: 'unreadable' };
  const { type } = payload;
  if (type === 'configuration') {
    const { voters, learners } = payload.configuration;
    return { type, voters, learners };
  }
  if (type !== 'command' || payload.session === 0) return { type };
  return { type, session: payload.session, sequence: payload.sequence };
}
