// The messages that Raft servers exchange, and their binary encoding.
//
// Besides the three RPCs of the Raft paper (votes, appends and snapshots), there are messages for leadership handover,
// for reads on followers (reads.ts), and for servers with a corrupt log (recovery.ts and repair.ts). Section numbers
// refer to the paper, and "Ongaro 2014" is the dissertation.
//
// Every message has the sender's `term`, except where its comment says otherwise. A "position" is the index and term of
// an entry. A leader's "lease" is the time after a successful round of heartbeats in which no other can be elected.
//
// On the wire, a message is its kind and the sender's term, followed by the fields that `formats` writes. Numbers are
// varints, and booleans are packed into one varint of flags. Different releases have to understand each other: a
// decoder ignores flags that it does not know, but rejects a message with an unknown kind or with extra bytes.
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { Entry, LogIndex, LogPosition, SnapshotInfo, Term } from './types.ts';
import type { History, TermSpan } from './history.ts';
import { type PayloadCodec, readSnapshotInfo, writeSnapshotInfo } from './payload.ts';

/** RequestVote (§5.2), or a pre-vote (Ongaro 2014, §9.6), which asks the same question but changes no term or vote. */
export interface VoteRequest {
  readonly type: 'vote-request';
  /** The candidate's term. For a pre-vote, the term that it would start. */
  readonly term: Term;
  readonly isPreVote: boolean;
  /** The leader asked for this election, so voters need not wait for its lease to expire (Ongaro 2014, §3.10). */
  readonly isTransfer: boolean;
  /** The end of the candidate's log. */
  readonly last: LogPosition;
  /** The candidate's election priority. A voter with a higher priority may refuse a pre-vote and stand itself. */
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
  /** The position just before `entries`. The receiver rejects the request unless its log contains it. */
  readonly previous: LogPosition;
  readonly entries: readonly Entry[];
  /** The leader's commit index. */
  readonly commit: LogIndex;
  /**
   * The leader's current round of heartbeats. A response that echoes it shows that the follower still accepted this
   * leader after the round began.
   */
  readonly round: number;
  /** How many other voters should start an election before the receiver does, if the leader fails. */
  readonly rank: number;
  /**
   * Set if the receiver may have lost part of its log. It has recovered once it has all entries up to `through`. `life`
   * echoes the receiver's `RecoveryRequest`, or is 0 (`unnoticedLife`) if only the leader has noticed the loss.
   */
  readonly recovery?: { readonly life: number; readonly through: LogIndex };
  /**
   * The leader is handing over to the receiver, which should keep the leadership even if another server with the same
   * priority has a higher id.
   */
  readonly isChosen?: boolean;
}

export interface AppendResponse {
  readonly type: 'append-response';
  readonly term: Term;
  /** The sender's log on disk matches the leader's up to this index. */
  readonly match: LogIndex;
  /** The latest round that the sender has received in this term. */
  readonly round: number;
  /**
   * Set if the sender rejected a request, because the logs differ at the index `previous`. `hint` is the last position
   * at which they could agree.
   */
  readonly mismatch?: { readonly previous: LogIndex; readonly hint: LogPosition };
  /**
   * Set while the sender recovers from a possible loss of data, so its `match` must not count towards commits. The
   * value is the `life` of its `RecoveryRequest`.
   */
  readonly recoveringLife?: number;
  /** The sender's disk is nearly full, so it accepts no entries. */
  readonly isLowOnSpace: boolean;
  /** The sender is a learner in a large group, and needs only one heartbeat every `slowBeatMs`. */
  readonly isPatient?: boolean;
  /** The sender's election priority, by which the leader ranks its possible successors. */
  readonly priority: number;
}

/** InstallSnapshot (§7), with one chunk of the snapshot. */
export interface SnapshotRequest {
  readonly type: 'snapshot-request';
  readonly term: Term;
  readonly snapshot: SnapshotInfo;
  /** Where `bytes` start within the snapshot. */
  readonly offset: number;
  readonly bytes: Uint8Array;
  /** As in `AppendRequest`. */
  readonly round: number;
}

export interface SnapshotResponse {
  readonly type: 'snapshot-response';
  readonly term: Term;
  /** The id of the snapshot. */
  readonly id: string;
  /**
   * The offset that the follower needs next. The transfer resumes here after a pause, a lost chunk, or a change to
   * another leader that has the same snapshot.
   */
  readonly nextOffset: number;
  /** As in `AppendResponse`. */
  readonly round: number;
}

/** Asks the receiver to start an election immediately, to take over from the sender (Ongaro 2014, §3.10). */
interface TimeoutNow {
  readonly type: 'timeout-now';
  readonly term: Term;
}

/** A follower asks up to which index it must apply the log before it can serve a read (Ongaro 2014, §6.4). */
export interface ReadIndexRequest {
  readonly type: 'read-index-request';
  readonly term: Term;
  /** Identifies the read on the follower. The response echoes it. */
  readonly ticket: number;
}

export interface ReadIndexResponse {
  readonly type: 'read-index-response';
  readonly term: Term;
  readonly ticket: number;
  /**
   * The commit index that the read must see. Absent if the sender is not the leader, cannot prove that it is, or has
   * too many reads waiting.
   */
  readonly index?: LogIndex;
}

/** A server that may have lost part of its log, or its term and vote, asks where the other servers' logs end. */
interface RecoveryRequest {
  readonly type: 'recovery-request';
  readonly term: Term;
  /** A random number that identifies this recovery. Responses echo it, so that stale ones can be ignored. */
  readonly life: number;
}

export interface RecoveryResponse {
  readonly type: 'recovery-response';
  readonly term: Term;
  /** Echoes the request. */
  readonly life: number;
  /** The last entry that the sender is known to have held, even if it has since lost it to corruption. */
  readonly last: LogPosition;
  /** Whether the sender leads. If so, a receiver that is unsure where its own log ended does not vote yet. */
  readonly isLeader: boolean;
}

/**
 * A server that has no leader asks for the terms in the receiver's log, and for good copies of entries.
 */
export interface RepairRequest {
  readonly type: 'repair-request';
  readonly term: Term;
  /** The sender has lost entries to corruption. This prompts the receiver to look for good copies too. */
  readonly lacksEntries: boolean;
  /** The first entry to send back. If absent, the response has no entries. */
  readonly wanted?: LogPosition;
}

/** What a server knows about its log. */
export interface LogReport {
  /** The last entry that the server is known to have held, even if it has since lost it to corruption. */
  readonly held: LogPosition;
  /** True if the server is certain that it never held an entry after `held`. */
  readonly isEndKnown: boolean;
  /**
   * Two lists that say which ranges of indexes have which terms. The first describes the server's usable log, which
   * ends before any corrupt entry. The second describes the corrupt log that it found at startup, or is empty.
   */
  readonly histories: readonly [History, History];
}

export interface RepairResponse extends LogReport {
  readonly type: 'repair-response';
  readonly term: Term;
  /** Empty if none were wanted, or if the sender cannot supply a good copy of the wanted entry. */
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

/** Encodes and decodes the fields that follow the kind and the term. `read` returns undefined if they are invalid. */
interface Format<Type extends Message['type']> {
  write(writer: ByteWriter, message: Fields<Type>, entriesCodec: EntriesCodec): void;
  read(reader: ByteReader, term: Term, payloads: PayloadCodec): Fields<Type> | undefined;
}

// A message's kind on the wire is its position in this object. Never reorder the keys, and add new kinds at the end.
const formats: { readonly [Type in Message['type']]: Format<Type> } = {
  'vote-request': {
    write(writer, { isPreVote, isTransfer, priority, last }) {
      writePosition(writeFlags(writer, isPreVote, isTransfer).varint(zigzag(priority)), last);
    },
    read(reader) {
      const [isPreVote, isTransfer] = readFlags(reader);
      return { isPreVote, isTransfer, priority: unzigzag(reader.varint()), last: readPosition(reader) };
    },
  },
  'vote-response': {
    write: (writer, { isPreVote, isGranted }) => writeFlags(writer, isPreVote, isGranted),
    read(reader) {
      const [isPreVote, isGranted] = readFlags(reader);
      return { isPreVote, isGranted };
    },
  },
  'append-request': {
    write(writer, { previous, entries, commit, round, rank, recovery, isChosen = false }, entriesCodec) {
      writeFlags(writer, recovery !== undefined, isChosen);
      if (recovery !== undefined) writer.varint(recovery.life).varint(recovery.through);
      writePosition(writer, previous);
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
      writeFlags(writer, isLowOnSpace, mismatch !== undefined, recoveringLife !== undefined, isPatient);
      writer.varint(match).varint(round).varint(zigzag(priority));
      if (mismatch !== undefined) writePosition(writer.varint(mismatch.previous), mismatch.hint);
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
    write: (writer, { ticket, index }) => writeFlags(writer.varint(ticket), index !== undefined).varint(index ?? 0),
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
    write: (writer, { life, isLeader, last }) => writePosition(writeFlags(writer.varint(life), isLeader), last),
    read(reader) {
      const life = reader.varint();
      const [isLeader] = readFlags(reader);
      return { life, isLeader, last: readPosition(reader) };
    },
  },
  // This kind is number 11, which is also the single byte of a keep-alive (network/frames.ts). The two cannot be
  // confused, because a message is always longer than one byte.
  'repair-request': {
    write(writer, { lacksEntries, wanted }) {
      writeFlags(writer, lacksEntries, wanted !== undefined);
      if (wanted !== undefined) writePosition(writer, wanted);
    },
    read(reader) {
      const [lacksEntries, isWanted] = readFlags(reader);
      return { lacksEntries, ...(isWanted && { wanted: readPosition(reader) }) };
    },
  },
  'repair-response': {
    write(writer, { isEndKnown, held, histories, entries }, entriesCodec) {
      writePosition(writeFlags(writer, isEndKnown), held);
      for (const history of histories) {
        writer.varint(history.length);
        for (const { term, from, to } of history) writer.varint(term).varint(from).varint(to);
      }
      // Entries carry no indexes, so write the index just before the first one, or 0 if there are none.
      entriesCodec.write(writer.varint((entries[0]?.index ?? 1) - 1), entries);
    },
    read(reader, term, payloads) {
      const [isEndKnown] = readFlags(reader);
      const held = readPosition(reader);
      const [usable, stored] = [readHistory(reader), readHistory(reader)];
      // The term of the preceding entry is not sent. Term 0 sets no lower limit on the entries' terms.
      const entries = readEntries(reader, { index: reader.varint(), term: 0 }, term, payloads);
      return usable && stored && entries && { isEndKnown, held, histories: [usable, stored], entries };
    },
  },
};
const kinds = Object.keys(formats) as Message['type'][];

/** Encodes a message for the network. `decodeMessage` is the inverse. */
export function encodeMessage(message: Message, payloads: PayloadCodec): Uint8Array {
  const writer = new ByteWriter(message.type === 'append-request' ? 512 : 64);
  writeMessage(writer, message, new EntriesCodec(payloads));
  return writer.finish();
}

/**
 * Encodes lists of entries. It caches the bytes of the last array, so that entries which go to several followers are
 * encoded only once.
 */
export class EntriesCodec {
  readonly #payloads: PayloadCodec;
  #entries: readonly Entry[] | undefined;
  /** The encoding of `#entries`. It is only ever copied, so the next list can overwrite its buffer. */
  #bytes: Uint8Array = new Uint8Array(0);

  constructor(payloads: PayloadCodec) {
    this.#payloads = payloads;
  }

  write(writer: ByteWriter, entries: readonly Entry[]): void {
    if (entries !== this.#entries) this.#encode(entries);
    writer.raw(this.#bytes);
  }

  #encode(entries: readonly Entry[]): void {
    const writer = new ByteWriter(new Uint8Array(this.#bytes.buffer)).varint(entries.length);
    for (const { term, payload } of entries) writer.varint(term).bytes(this.#payloads.encode(payload));
    this.#bytes = writer.finish();
    this.#entries = entries;
  }
}

/** Like `encodeMessage`, but appends to the content of `writer`. */
export function writeMessage(writer: ByteWriter, message: Message, entriesCodec: EntriesCodec): void {
  writer.varint(kinds.indexOf(message.type)).varint(message.term);
  (formats[message.type] as Format<never>).write(writer, message as never, entriesCodec);
}

/**
 * Decodes a message, or returns undefined if the bytes are invalid. Never throws. The message shares memory with
 * `bytes`, so don't modify them afterwards.
 */
export function decodeMessage(bytes: Uint8Array, payloads: PayloadCodec): Message | undefined {
  const reader = new ByteReader(bytes);
  const type = kinds[reader.varint()];
  const term = reader.varint();
  const fields = type && formats[type].read(reader, term, payloads);
  return fields === undefined || reader.isBroken || reader.remaining > 0
    ? undefined
    : ({ type, term, ...fields } as Message);
}

/**
 * Reads the entries that follow `previous`. Their indexes are not on the wire, because they are consecutive. Returns
 * undefined if a payload is invalid, or if a term decreases or exceeds `termMax`.
 */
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

/** Returns undefined unless the spans are in ascending order and don't overlap. */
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

function writePosition(writer: ByteWriter, { index, term }: LogPosition): void {
  writer.varint(index).varint(term);
}

function readPosition(reader: ByteReader): LogPosition {
  return { index: reader.varint(), term: reader.varint() };
}

/** Packs booleans into one varint, with the first in the lowest bit. */
function writeFlags(writer: ByteWriter, ...values: readonly boolean[]): ByteWriter {
  return writer.varint(values.reduce((bits, value, index) => bits + (value ? 2 ** index : 0), 0));
}

function readFlags(reader: ByteReader): readonly [boolean, boolean, boolean, boolean] {
  const bits = reader.varint();
  return [(bits & 1) !== 0, (bits & 2) !== 0, (bits & 4) !== 0, (bits & 8) !== 0];
}

/** Maps 0, -1, 1, -2, … to 0, 1, 2, 3, …, because priorities may be negative and varints are unsigned. */
function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value;
}

function unzigzag(value: number): number {
  return value % 2 === 1 ? -(value + 1) / 2 : value / 2;
}
