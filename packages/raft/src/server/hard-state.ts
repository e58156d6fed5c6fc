// The bytes of the hard state. The log keeps them in several places, so they also hold what must outlast its corruption.
import { ByteReader, ByteWriter } from '@grp/core/wire';
import { hardStateBytesMax } from '@grp/storage';
import { allVoters, type ConfigurationEntry } from '../protocol/configurations.ts';
import { readConfiguration, writeConfiguration } from '../protocol/payload.ts';
import type { Damage } from '../protocol/state.ts';
import type { HardState } from '../protocol/types.ts';

export interface HardStateRecord {
  readonly hardState: HardState;
  /** Stays until the server has recovered, because the log forgets corruption in entries that it removes. */
  readonly damage?: Damage | undefined;
  /** The newest configuration. If it is too large, it has only the voters, then no addresses, and then it is left out. */
  readonly configuration?: ConfigurationEntry | undefined;
}

/** Releases up to 0.4.0 know the first three, and ignore the bytes after `committed`. */
const flags = { log: 1, hardState: 2, committed: 4, held: 8, isEndKnown: 16 } as const;

export function encodeHardState(record: HardStateRecord): Uint8Array {
  if (record.configuration === undefined) return encode(record);

  const { index, configuration: whole } = record.configuration;
  const addresses = Object.fromEntries(Object.entries(whole.addresses).filter(([id]) => allVoters(whole).includes(id)));
  for (const left of [{}, { learners: [], addresses }, { learners: [], addresses: {} }]) {
    const bytes = encode({ ...record, configuration: { index, configuration: { ...whole, ...left } } });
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
