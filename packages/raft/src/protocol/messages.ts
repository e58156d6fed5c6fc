import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { Entry, LogIndex, LogPosition, SnapshotInfo, Term } from './types.ts';
import type { History, TermSpan } from './history.ts';
import { type PayloadCodec, readSnapshotInfo, writeSnapshotInfo } from './payload.ts';

/** RequestVote (§5.2), or a pre-vote (Ongaro 2014, §9.6), which asks the same but changes nothing. */
export interface VoteRequest {
  readonly type: 'vote-request';
  /** The candidate's term. For a pre-vote, the term that it would start. */
  readonly term: Term;
  readonly isPreVote: boolean;
  /** The leader has asked for this election, so its lease does not prevent a vote (Ongaro 2014, §3.10). */
  readonly isTransfer: boolean;
  readonly last: LogPosition;
  readonly priority: number;
}

export interface VoteResponse {
  readonly type: 'vote-response';
  /** The voter's term. For a granted pre-vote, the requested term. */
  readonly term: Term;
  readonly isPreVote: boolean;
  readonly isGranted: boolean;
}

/** AppendEntries (§5.3). Without entries, it is a heartbeat with the commit index. */
export interface AppendRequest {
  readonly type: 'append-request';
  readonly term: Term;
  readonly previous: LogPosition;
  readonly entries: readonly Entry[];
  readonly commit: LogIndex;
  /** The number of the heartbeat round. A response proves that the sender still led when the round began. */
  readonly round: number;
  /** How many other voters start an election before the receiver. */
  readonly rank: number;
  /** For a receiver that has lost a part of its log: it is complete when it has everything up to here. */
  readonly recovery?: { readonly life: number; readonly through: LogIndex };
  /** A lasting transfer to the receiver is under way. Releases up to 0.3.0 ignore this flag. */
  readonly isChosen?: boolean;
}

export interface AppendResponse {
  readonly type: 'append-response';
  readonly term: Term;
  /** Up to here, the sender's log on disk equals the leader's. */
  readonly match: LogIndex;
  /** The latest round that the sender has received in this term. */
  readonly round: number;
  /** The logs differ at `previous`. `hint` is the last position at which they may agree. */
  readonly mismatch?: { readonly previous: LogIndex; readonly hint: LogPosition };
  /** The sender has lost a part of its log, so `match` must not count for commits. */
  readonly recoveringLife?: number;
  /** The sender's disk is nearly full, so it accepts no entries. */
  readonly isLowOnSpace: boolean;
  /** The sender is a learner of a large group, and needs a heartbeat only once in `slowBeatMs`. */
  readonly isPatient?: boolean;
  readonly priority: number;
}

/** One piece of a snapshot (§7). */
export interface SnapshotRequest {
  readonly type: 'snapshot-request';
  readonly term: Term;
  readonly snapshot: SnapshotInfo;
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly round: number;
}

export interface SnapshotResponse {
  readonly type: 'snapshot-response';
  readonly term: Term;
  readonly id: string;
  /**
   * The next offset that the receiver needs. The transfer continues here after a pause, a loss, or a change to another
   * leader with the same snapshot.
   */
  readonly nextOffset: number;
  readonly round: number;
}

/** Asks the receiver to start an election at once (Ongaro 2014, §3.10). */
interface TimeoutNow {
  readonly type: 'timeout-now';
  readonly term: Term;
}

/** A follower asks up to which index it must apply the log before it can serve a read (Ongaro 2014, §6.4). */
export interface ReadIndexRequest {
  readonly type: 'read-index-request';
  readonly term: Term;
  readonly ticket: number;
}

export interface ReadIndexResponse {
  readonly type: 'read-index-response';
  readonly term: Term;
  readonly ticket: number;
  /** Absent: the sender does not lead, or cannot prove it. */
  readonly index?: LogIndex;
}

/** A server that has lost a part of its log asks for the positions of the other logs. */
interface RecoveryRequest {
  readonly type: 'recovery-request';
  readonly term: Term;
  readonly life: number;
}

export interface RecoveryResponse {
  readonly type: 'recovery-response';
  readonly term: Term;
  readonly life: number;
  readonly last: LogPosition;
  readonly isLeader: boolean;
}

/** A server without a leader asks for the terms of another log, and for entries. Releases up to 0.4.0 drop it. */
export interface RepairRequest {
  readonly type: 'repair-request';
  readonly term: Term;
  /** The sender has held entries that it cannot use, so the receiver looks for good copies, too. */
  readonly lacksEntries: boolean;
  /** The first entry to send. */
  readonly wanted?: LogPosition;
}

/** What a server knows about its log. */
export interface LogReport {
  /** The last entry that it is known to have held. */
  readonly held: LogPosition;
  /** It has certainly held no later one. */
  readonly isEndKnown: boolean;
  /** Those of its usable log, and of the corrupt log that its start has found. */
  readonly histories: readonly [History, History];
}

export interface RepairResponse extends LogReport {
  readonly type: 'repair-response';
  readonly term: Term;
  /** Empty: the sender has no good copy of the wanted entry. */
  readonly entries: readonly Entry[];
}

/** All messages between servers. */
export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | SnapshotRequest
  | SnapshotResponse
  | TimeoutNow
  | ReadIndexRequest
  | ReadIndexResponse
  | RecoveryRequest
  | RecoveryResponse
  | RepairRequest
  | RepairResponse;

type Fields<Type extends Message['type']> = Omit<Extract<Message, { type: Type }>, 'type' | 'term'>;

/** What follows the kind and the term on the wire. */
interface Format<Type extends Message['type']> {
  write(writer: ByteWriter, message: Fields<Type>, entriesCodec: EntriesCodec): void;
  read(reader: ByteReader, term: Term, payloads: PayloadCodec): Fields<Type> | undefined;
}

// The order gives the numbers on the wire, so it must not change. Add new kinds at the end.
const formats: { readonly [Type in Message['type']]: Format<Type> } = {
  'vote-request': {
    write(writer, { isPreVote, isTransfer, priority, last }) {
      position(flags(writer, isPreVote, isTransfer).varint(zigzag(priority)), last);
    },
    read(reader) {
      const [isPreVote, isTransfer] = readFlags(reader);
      return { isPreVote, isTransfer, priority: unzigzag(reader.varint()), last: readPosition(reader) };
    },
  },
  'vote-response': {
    write: (writer, { isPreVote, isGranted }) => flags(writer, isPreVote, isGranted),
    read(reader) {
      const [isPreVote, isGranted] = readFlags(reader);
      return { isPreVote, isGranted };
    },
  },
  'append-request': {
    write(writer, { previous, entries, commit, round, rank, recovery, isChosen = false }, entriesCodec) {
      flags(writer, recovery !== undefined, isChosen);
      if (recovery !== undefined) writer.varint(recovery.life).varint(recovery.through);
      position(writer, previous);
      entriesCodec.write(writer.varint(commit).varint(round).varint(rank), entries);
    },
    read(reader, term, payloads) {
      const [isRecovering, isChosen] = readFlags(reader);
      const recovery = isRecovering && { life: reader.varint(), through: reader.varint() };
      const previous = readPosition(reader);
      const commit = reader.varint();
      const round = reader.varint();
      const rank = reader.varint();
      const entries = readEntries(reader, previous, term, payloads);
      if (entries === undefined) return undefined;
      return { previous, entries, commit, round, rank, ...(recovery && { recovery }), ...(isChosen && { isChosen }) };
    },
  },
  'append-response': {
    write(writer, { match, round, mismatch, recoveringLife, isLowOnSpace, isPatient = false, priority }) {
      flags(writer, isLowOnSpace, mismatch !== undefined, recoveringLife !== undefined, isPatient);
      writer.varint(match).varint(round).varint(zigzag(priority));
      if (mismatch !== undefined) position(writer.varint(mismatch.previous), mismatch.hint);
      if (recoveringLife !== undefined) writer.varint(recoveringLife);
    },
    read(reader) {
      const [isLowOnSpace, hasMismatch, isRecovering, isPatient] = readFlags(reader);
      const match = reader.varint();
      const round = reader.varint();
      const priority = unzigzag(reader.varint());
      const mismatch = hasMismatch && { previous: reader.varint(), hint: readPosition(reader) };
      const recovering = isRecovering && { recoveringLife: reader.varint() };
      return {
        match,
        round,
        isLowOnSpace,
        priority,
        ...(mismatch && { mismatch }),
        ...recovering,
        ...(isPatient && { isPatient }),
      };
    },
  },
  'snapshot-request': {
    write(writer, { round, offset, bytes, snapshot }) {
      writeSnapshotInfo(writer.varint(round).varint(offset).bytes(bytes), snapshot);
    },
    read(reader) {
      const round = reader.varint();
      const offset = reader.varint();
      const bytes = reader.bytes();
      return { round, offset, bytes, snapshot: readSnapshotInfo(reader) };
    },
  },
  'snapshot-response': {
    write: (writer, { round, nextOffset, id }) => writer.varint(round).varint(nextOffset).text(id),
    read: (reader) => ({ round: reader.varint(), nextOffset: reader.varint(), id: reader.text() }),
  },
  'timeout-now': { write: () => {}, read: () => ({}) },
  'read-index-request': {
    write: (writer, { ticket }) => writer.varint(ticket),
    read: (reader) => ({ ticket: reader.varint() }),
  },
  'read-index-response': {
    write: (writer, { ticket, index }) => flags(writer.varint(ticket), index !== undefined).varint(index ?? 0),
    read(reader) {
      const ticket = reader.varint();
      const [isKnown] = readFlags(reader);
      const index = reader.varint();
      return isKnown ? { ticket, index } : { ticket };
    },
  },
  'recovery-request': {
    write: (writer, { life }) => writer.varint(life),
    read: (reader) => ({ life: reader.varint() }),
  },
  'recovery-response': {
    write: (writer, { life, isLeader, last }) => position(flags(writer.varint(life), isLeader), last),
    read(reader) {
      const life = reader.varint();
      const [isLeader] = readFlags(reader);
      return { life, isLeader, last: readPosition(reader) };
    },
  },
  // Its kind is also the one byte of a keep-alive, but a message is always longer.
  'repair-request': {
    write(writer, { lacksEntries, wanted }) {
      flags(writer, lacksEntries, wanted !== undefined);
      if (wanted !== undefined) position(writer, wanted);
    },
    read(reader) {
      const [lacksEntries, isWanted] = readFlags(reader);
      return { lacksEntries, ...(isWanted && { wanted: readPosition(reader) }) };
    },
  },
  'repair-response': {
    write(writer, { isEndKnown, held, histories, entries }, entriesCodec) {
      position(flags(writer, isEndKnown), held);
      for (const history of histories) {
        writer.varint(history.length);
        for (const { term, from, to } of history) writer.varint(term).varint(from).varint(to);
      }
      entriesCodec.write(writer.varint((entries[0]?.index ?? 1) - 1), entries);
    },
    read(reader, term, payloads) {
      const [isEndKnown] = readFlags(reader);
      const held = readPosition(reader);
      const [usable, stored] = [readHistory(reader), readHistory(reader)];
      const entries = readEntries(reader, { index: reader.varint(), term: 0 }, term, payloads);
      return usable && stored && entries && { isEndKnown, held, histories: [usable, stored], entries };
    },
  },
};
const kinds = Object.keys(formats) as Message['type'][];

/** Encodes a message. `decodeMessage` returns an equal one. */
export function encodeMessage(message: Message, payloads: PayloadCodec): Uint8Array {
  const writer = new ByteWriter(message.type === 'append-request' ? 512 : 64);
  writeMessage(writer, message, new EntriesCodec(payloads));
  return writer.finish();
}

/** Encodes the entries of append requests. If several followers get the same entries, they are encoded once. */
export class EntriesCodec {
  readonly #payloads: PayloadCodec;
  #entries: readonly Entry[] | undefined;
  #bytes: Uint8Array = new Uint8Array(0);
  #sizeHint = 512;

  constructor(payloads: PayloadCodec) {
    this.#payloads = payloads;
  }

  write(writer: ByteWriter, entries: readonly Entry[]): void {
    if (entries !== this.#entries) this.#encode(entries);
    writer.raw(this.#bytes);
  }

  #encode(entries: readonly Entry[]): void {
    const writer = new ByteWriter(this.#sizeHint).varint(entries.length);
    for (const { term, payload } of entries) writer.varint(term).bytes(this.#payloads.encode(payload));
    this.#bytes = writer.finish();
    this.#entries = entries;
    this.#sizeHint = Math.max(512, this.#bytes.length, this.#sizeHint >> 1);
  }
}

/** Like `encodeMessage`, but appends to the content of `writer`. */
export function writeMessage(writer: ByteWriter, message: Message, entriesCodec: EntriesCodec): void {
  writer.varint(kinds.indexOf(message.type)).varint(message.term);
  (formats[message.type] as Format<never>).write(writer, message as never, entriesCodec);
}

/** Decodes a message; undefined if the bytes are invalid. Never throws. The message shares their memory. */
export function decodeMessage(bytes: Uint8Array, payloads: PayloadCodec): Message | undefined {
  const reader = new ByteReader(bytes);
  const type = kinds[reader.varint()];
  const term = reader.varint();
  const fields = type && formats[type].read(reader, term, payloads);
  return fields === undefined || reader.isBroken || reader.remaining > 0
    ? undefined
    : ({ type, term, ...fields } as Message);
}

/** Undefined: a payload is invalid, or the terms fall or rise above `termMax`. */
function readEntries(
  reader: ByteReader,
  previous: LogPosition,
  termMax: Term,
  payloads: PayloadCodec,
): Entry[] | undefined {
  const entries: Entry[] = [];
  for (let count = reader.count(); count > 0; count--) {
    const term = reader.varint();
    const payload = payloads.decode(reader.bytes());
    const before = entries.at(-1)?.term ?? previous.term;
    if (payload === undefined || term < before || term > termMax) return undefined;
    entries.push({ index: previous.index + 1 + entries.length, term, payload });
  }
  return entries;
}

/** Undefined: the spans do not ascend. */
function readHistory(reader: ByteReader): History | undefined {
  const history: TermSpan[] = [];
  for (let count = reader.count(); count > 0; count--) {
    const span = { term: reader.varint(), from: reader.varint(), to: reader.varint() };
    const before = history.at(-1) ?? { term: -1, to: -1 };
    if (span.term <= before.term || span.from <= before.to || span.to < span.from) return undefined;
    history.push(span);
  }
  return history;
}

function position(writer: ByteWriter, { index, term }: LogPosition): void {
  writer.varint(index).varint(term);
}

function readPosition(reader: ByteReader): LogPosition {
  return { index: reader.varint(), term: reader.varint() };
}

function flags(writer: ByteWriter, ...values: readonly boolean[]): ByteWriter {
  return writer.varint(values.reduce((bits, value, index) => bits + (value ? 2 ** index : 0), 0));
}

function readFlags(reader: ByteReader): readonly [boolean, boolean, boolean, boolean] {
  const bits = reader.varint();
  return [(bits & 1) !== 0, (bits & 2) !== 0, (bits & 4) !== 0, (bits & 8) !== 0];
}

// Priorities may be negative.
function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value;
}

function unzigzag(value: number): number {
  return value % 2 === 1 ? -(value + 1) / 2 : value / 2;
}
