// What a corrupt log still shows about itself: how far it went, and who votes.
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
 * What this start has found, and what an earlier one has noted before it removed the corrupt entries.
 *
 * Invariant: a restart forgets nothing that is noted. Example: the log went to entry 9, and the last start has cut it back
 * to 5. It looks whole now, but the server must still vote as one that has held entry 9.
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
    // A lost hard state may have had a note of a later end.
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

/** The terms that the log still knows. */
function historyOf({ entries }: LogInspection): History {
  const history: TermSpan[] = [];
  for (let index = entries.firstIndex - 1; index <= entries.lastIndex; index++) {
    const term = entries.term(index);
    if (term !== undefined) addSpan(history, { term, from: index, to: index });
  }
  return history;
}

/** The newest configuration after the snapshot: from the hard state, or from an entry, also behind a corrupt one. */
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
    next = (read.at(-1)?.index ?? hole?.to ?? next) + 1;
  }
  return newest;
}

/** Some entries from `from` on; none if that one is corrupt. */
export async function readOrNothing(log: LogInspection, from: LogIndex, to: LogIndex) {
  try {
    return await log.entries.read(from, to, readBytes);
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'STORAGE_DAMAGED') return [];
    throw cause;
  }
}
