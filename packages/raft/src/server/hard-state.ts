// Encodes the hard state: Raft's term and vote. `@grp/storage` keeps these bytes in several places, so we also use them
// for two things that must survive a corrupt log: a note about the corruption, and the newest configuration.
import { ByteReader, ByteWriter } from '@grp/core/wire';
import { hardStateBytesMax } from '@grp/storage/internal';
import { allVoters, type ConfigurationEntry } from '../protocol/configurations.ts';
import { readConfiguration, writeConfiguration } from '../protocol/payload.ts';
import type { Damage } from '../protocol/state.ts';
import type { HardState } from '../protocol/types.ts';

export interface HardStateRecord {
  readonly hardState: HardState;
  /** Kept until the server has recovered, because the log forgets about corrupt entries once they are removed. */
  readonly damage?: Damage | undefined;
  /** The newest configuration, so that the server knows the voters even if the entry or snapshot with it is lost. */
  readonly configuration?: ConfigurationEntry | undefined;
}

/** The bits that encode a `Damage`. */
const flags = { log: 1, hardState: 2, committed: 4, held: 8, isEndKnown: 16 } as const;

/**
 * Encodes the record in at most `hardStateBytesMax` bytes. If the configuration doesn't fit, this first drops the
 * learners, then all addresses, and finally the whole configuration.
 */
export function encodeHardState(record: HardStateRecord): Uint8Array {
  if (record.configuration === undefined) return encode(record);

  const { index, configuration: whole } = record.configuration;
  const addresses = Object.fromEntries(Object.entries(whole.addresses).filter(([id]) => allVoters(whole).includes(id)));
  for (const reduction of [{}, { learners: [], addresses }, { learners: [], addresses: {} }]) {
    const bytes = encode({ ...record, configuration: { index, configuration: { ...whole, ...reduction } } });
    if (bytes.length <= hardStateBytesMax) return bytes;
  }
  return encode({ ...record, configuration: undefined });
}

function encode({ hardState: { term, vote }, damage, configuration }: HardStateRecord): Uint8Array {
  const writer = new ByteWriter(64)
    .varint(term)
    .varint(vote === undefined ? 0 : 1)
    .text(vote ?? '');
  if (damage === undefined && configuration === undefined) return writer.finish();

  const bits =
    (damage?.log === true ? flags.log : 0) |
    (damage?.hardState === true ? flags.hardState : 0) |
    (damage?.committed === undefined ? 0 : flags.committed) |
    (damage?.held === undefined ? 0 : flags.held) |
    (damage?.isEndKnown === true ? flags.isEndKnown : 0);
  writer.varint(bits).varint(damage?.committed ?? 0);
  if (damage?.held !== undefined) writer.varint(damage.held.index).varint(damage.held.term);
  if (configuration !== undefined) writeConfiguration(writer.varint(configuration.index), configuration.configuration);
  return writer.finish();
}

export function decodeHardState(bytes: Uint8Array | undefined): HardStateRecord {
  if (bytes === undefined) return { hardState: { term: 0, vote: undefined } };

  const reader = new ByteReader(bytes);
  const term = reader.varint();
  const hasVote = reader.varint() === 1;
  const vote = reader.text();
  const hardState = { term, vote: hasVote ? vote : undefined };
  if (reader.remaining === 0) return { hardState };

  const [bits, committed] = [reader.varint(), reader.varint()];
  const has = (flag: keyof typeof flags): boolean => (bits & flags[flag]) !== 0;
  const damage = {
    log: has('log'),
    hardState: has('hardState'),
    ...(has('committed') && { committed }),
    ...(has('held') && { held: { index: reader.varint(), term: reader.varint() } }),
    ...(has('isEndKnown') && { isEndKnown: true }),
  };
  const configuration = reader.remaining > 0 && { index: reader.varint(), configuration: readConfiguration(reader) };
  return { hardState, ...(bits !== 0 && { damage }), ...(configuration && { configuration }) };
}
