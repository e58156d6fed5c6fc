// Works out what a corrupt log still reveals: how far it went, which terms its entries had, and who the voters are.
// log-storage.ts calls this when a server starts, and the protocol uses the resulting `Damage` to vote safely and to
// repair the log (protocol/recovery.ts and protocol/repair.ts).
//
// There are two sources. One is what `@grp/storage` found when it opened the log. The other is a note that an earlier
// start left in the hard state, because the corrupt entries themselves may have been removed since.
import { GrpError } from '@grp/core';
import type { LogInspection } from '@grp/storage';
import type { ConfigurationEntry } from '../protocol/configurations.ts';
import { addSpan, type History, type TermSpan } from '../protocol/history.ts';
import { PayloadCodec } from '../protocol/payload.ts';
import type { Damage } from '../protocol/state.ts';
import { comparePositions, type LogIndex, type LogPosition } from '../protocol/types.ts';
import { decodeHardState } from './hard-state.ts';
import { lossOf } from './loss.ts';

const readBytes = 1_048_576;

/**
 * Combines the corruption that is visible now with the note from an earlier start.
 *
 * A restart must not forget that note. For example, suppose that the log went up to entry 9, and the previous run
 * truncated it to 5. The log now looks intact, but the server must still vote as one that has stored entry 9.
 * @param usable the last entry before the first corrupt one
 */
export async function readDamage(log: LogInspection, usable: LogPosition): Promise<Damage> {
  const noted = decodeHardState(log.recovered.hardState).damage;
  const { isEndKnown, ...found } = findingsOf(log, noted);
  const hasLoss = lossOf(log) !== undefined || noted?.committed !== undefined;
  if (!hasLoss) return found.log ? { ...found, isEndKnown } : found;

  const { compacted, commitHint, lastIndex } = log.recovered;
  const history = historyOf(log);
  const stored = endOf(history);
  const held = newestOf(stored, log.lostLast, noted?.held);
  const configuration = await readNewestConfiguration(log);
  return {
    ...found,
    committed: Math.max(commitHint, compacted.index, noted?.committed ?? 0),
    ...(comparePositions(held, usable) > 0 && { held }),
    // The end is known only if the term of the last stored entry is known too.
    isEndKnown: isEndKnown && stored.index === lastIndex,
    ...(configuration && { configuration }),
    history,
    ...(compacted.index > usable.index && { gapAfter: usable.index }),
  };
}

/** Which parts are corrupt, and whether the server knows how far its log went. */
function findingsOf({ recovered: { damage } }: LogInspection, noted: Damage | undefined) {
  const isEndUncertain = damage?.uncertainFrom !== undefined;
  const lacksEntries = damage !== undefined && (damage.corrupt.length > 0 || damage.snapshotLost !== undefined);
  const hardState = damage?.hardState === 'suspect' || noted?.hardState === true;
  const wasEndKnown = noted === undefined || noted.isEndKnown === true;
  return {
    log: isEndUncertain || lacksEntries || noted?.log === true,
    hardState,
    // If the newest hard state is lost, it may have contained a note that the log went further.
    isEndKnown: wasEndKnown && !isEndUncertain && !hardState,
  };
}

function endOf(history: History): LogPosition {
  const last = history.at(-1);
  return last === undefined ? { index: 0, term: 0 } : { index: last.to, term: last.term };
}

function newestOf(first: LogPosition, ...others: readonly (LogPosition | undefined)[]): LogPosition {
  let newest = first;
  for (const other of others) if (other !== undefined && comparePositions(other, newest) > 0) newest = other;
  return newest;
}

/** Collects the terms of all stored entries, except those that the corruption has made unknown. */
function historyOf({ entries }: LogInspection): History {
  const history: TermSpan[] = [];
  for (let index = entries.firstIndex - 1; index <= entries.lastIndex; index++) {
    const term = entries.term(index);
    if (term !== undefined) addSpan(history, { term, from: index, to: index });
  }
  return history;
}

/**
 * Returns the newest configuration that is later than the snapshot, if there is one. It looks at the copy in the hard
 * state and at all readable entries, including those after a corrupt entry.
 */
export async function readNewestConfiguration(log: LogInspection): Promise<ConfigurationEntry | undefined> {
  const { entries, recovered } = log;
  const payloads = new PayloadCodec();
  const covered = recovered.snapshot?.index ?? -1;
  const noted = decodeHardState(recovered.hardState).configuration;
  let newest = noted !== undefined && noted.index > covered ? noted : undefined;

  for (let next = Math.max(entries.firstIndex, newest?.index ?? covered + 1); next <= entries.lastIndex;) {
    const hole = recovered.damage?.corrupt.find(({ from, to }) => from <= next && next <= to);
    const read = hole === undefined ? await readOrNothing(log, next, entries.lastIndex) : [];
    for (const { index, payload: bytes } of read) {
      const payload = payloads.decode(bytes);
      if (payload?.type === 'configuration') newest = { index, configuration: payload.configuration };
    }
    // Continue after the entries that were read. If there were none, skip the corrupt range or the unreadable entry.
    next = (read.at(-1)?.index ?? hole?.to ?? next) + 1;
  }
  return newest;
}

/** Reads a batch of entries that starts at `from`. Returns an empty list if the entry at `from` is corrupt. */
export async function readOrNothing(log: LogInspection, from: LogIndex, to: LogIndex) {
  try {
    return await log.entries.read(from, to, readBytes);
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'STORAGE_DAMAGED') return [];
    throw cause;
  }
}
