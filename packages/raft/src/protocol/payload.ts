// The binary encoding of entry payloads, configurations and snapshot descriptions. The log on disk and the messages
// between servers use the same encoding, so a change here affects both.
//
// A payload is a varint for its kind, followed by the fields of that kind. Commands are the hot path: each one goes to
// the disk and to every follower. A command therefore carries its encoded bytes with it, from the moment when it is
// proposed or decoded, and is not encoded again.
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { Command, Configuration, Payload, SnapshotInfo } from './types.ts';

/** A payload's kind is encoded as its index in this list, so the order must not change. */
const kinds = ['no-op', 'configuration', 'register', 'command'] as const;
const commandKind = kinds.indexOf('command');

/** A command together with its encoded bytes, so that it is encoded only once. */
class EncodedCommand implements Command {
  readonly type = 'command';
  readonly session: number;
  readonly sequence: number;
  readonly acknowledged: number;
  readonly command: Uint8Array;
  readonly #bytes: Uint8Array;

  constructor({ session, sequence, acknowledged, command }: Omit<Command, 'type'>, bytes: Uint8Array) {
    this.session = session;
    this.sequence = sequence;
    this.acknowledged = acknowledged;
    this.command = command;
    this.#bytes = bytes;
  }

  static bytesOf(payload: Payload): Uint8Array | undefined {
    return #bytes in payload ? payload.#bytes : undefined;
  }
}

/** Proposed commands are encoded one after another into a buffer of this size (a "slab"), which saves allocations. */
const slabBytes = 65_536;
/** A command that may need more bytes than this gets a buffer of its own. */
const slabCommandBytesMax = slabBytes / 8;
/** The most bytes that encoding adds to a command: its kind, `session`, `sequence` and `acknowledged`. */
export const commandHeadBytesMax = 28;

/** Encodes payloads for the disk and the network. */
export class PayloadCodec {
  #slab = new Uint8Array(0);
  #slabUsed = 0;

  encode(payload: Payload): Uint8Array {
    return EncodedCommand.bytesOf(payload) ?? encodePayload(payload);
  }

  /** Returns undefined if the bytes are not a valid payload. A decoded command points into `bytes`, without a copy. */
  decode(bytes: Uint8Array): Payload | undefined {
    return decodePayload(bytes);
  }

  /**
   * Encodes a proposed command ahead of time, for the disk and all followers. The result holds a copy of the command's
   * bytes, so the caller may reuse its buffer. A command that is already encoded is returned as it is.
   */
  prepare(command: Command): Command {
    if (EncodedCommand.bytesOf(command) !== undefined) return command;
    const bytesMax = command.command.length + commandHeadBytesMax;
    if (bytesMax > slabCommandBytesMax) return toEncodedCommand(command, encodePayload(command));
    if (this.#slabUsed + bytesMax > this.#slab.length) {
      this.#slab = new Uint8Array(slabBytes);
      this.#slabUsed = 0;
    }
    const room = this.#slab.subarray(this.#slabUsed, this.#slabUsed + bytesMax);
    const bytes = writeCommand(new ByteWriter(room).varint(commandKind), command).finish();
    this.#slabUsed += bytes.length;
    return toEncodedCommand(command, bytes);
  }
}

/**
 * Pairs a command with its encoding. The new `command` field points to the end of `bytes`, not to the original buffer.
 */
function toEncodedCommand({ session, sequence, acknowledged, command }: Command, bytes: Uint8Array): Command {
  const copy = bytes.subarray(bytes.length - command.length);
  return new EncodedCommand({ session, sequence, acknowledged, command: copy }, bytes);
}

function encodePayload(payload: Payload): Uint8Array {
  const size = payload.type === 'command' ? payload.command.length + commandHeadBytesMax : 64;
  const writer = new ByteWriter(size).varint(kinds.indexOf(payload.type));
  if (payload.type === 'configuration') writeConfiguration(writer, payload.configuration);
  else if (payload.type === 'command') writeCommand(writer, payload);
  return writer.finish();
}

function writeCommand(writer: ByteWriter, { session, sequence, acknowledged, command }: Command): ByteWriter {
  return writer.varint(session).varint(sequence).varint(acknowledged).raw(command);
}

function decodePayload(bytes: Uint8Array): Payload | undefined {
  const reader = new ByteReader(bytes);
  const type = kinds[reader.varint()];
  let payload: Payload | undefined;
  if (type === 'configuration') payload = { type, configuration: readConfiguration(reader) };
  else if (type === 'command') {
    const session = reader.varint();
    const sequence = reader.varint();
    const acknowledged = reader.varint();
    payload = new EncodedCommand({ session, sequence, acknowledged, command: reader.raw(reader.remaining) }, bytes);
  } else if (type !== undefined) payload = { type };
  return reader.isBroken || reader.remaining > 0 ? undefined : payload;
}

export function writeConfiguration(writer: ByteWriter, configuration: Configuration): void {
  const { voters, outgoing, learners, addresses } = configuration;
  for (const ids of [voters, outgoing, learners]) {
    writer.varint(ids.length);
    for (const id of ids) writer.text(id);
  }
  const known = Object.entries(addresses);
  writer.varint(known.length);
  for (const [id, address] of known) writer.text(id).text(address);
}

export function readConfiguration(reader: ByteReader): Configuration {
  const ids = (): string[] => Array.from({ length: reader.count() }, () => reader.text());
  const voters = ids();
  const outgoing = ids();
  const learners = ids();
  const addresses: Record<string, string> = {};
  for (let left = reader.count(); left > 0 && !reader.isBroken; left--) {
    const id = reader.text();
    // A plain assignment would not create a property for the id `__proto__`.
    Object.defineProperty(addresses, id, {
      value: reader.text(),
      enumerable: true,
      configurable: true,
      writable: true,
    });
  }
  return { voters, outgoing, learners, addresses };
}

export function writeSnapshotInfo(
  writer: ByteWriter,
  { id, index, term, configuration, sizeBytes }: SnapshotInfo,
): void {
  writer.text(id).varint(index).varint(term).varint(sizeBytes);
  writeConfiguration(writer, configuration);
}

export function readSnapshotInfo(reader: ByteReader): SnapshotInfo {
  const id = reader.text();
  const index = reader.varint();
  const term = reader.varint();
  const sizeBytes = reader.varint();
  return { id, index, term, sizeBytes, configuration: readConfiguration(reader) };
}
