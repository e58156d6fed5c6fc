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
 * @param usable the last entry before the first corrupt one
 */
export async function readDamage(log: LogInspection, usable: LogPosition): Promise<Damage> {
  const { damage, compacted, commitHint, hardState, lastIndex } = log.recovered;
  const noted = decodeHardState(hardState).damage;
  const isEndUncertain = damage?.uncertainFrom !== undefined;
  const found = {
    log:
      isEndUncertain || (damage?.corrupt.length ?? 0) > 0 || damage?.snapshotLost !== undefined || noted?.log === true,
    hardState: damage?.hardState === 'suspect' || noted?.hardState === true,
  };
  const isEndKnown = (noted === undefined || noted.isEndKnown === true) && !isEndUncertain && !found.hardState;
  if (lossOf(log) === undefined && noted?.committed === undefined) return found.log ? { ...found, isEndKnown } : found;

  const history = historyOf(log);
  const stored = { index: history.at(-1)?.to ?? 0, term: history.at(-1)?.term ?? 0 };
  const held = [stored, log.lostLast ?? stored, noted?.held ?? stored].toSorted(comparePositions).at(-1) as LogPosition;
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
