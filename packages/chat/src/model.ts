// The data types of the chat's replicated state, and the storage of its messages. `ChatState` (state.ts) changes them
// as it applies log entries.
//
// All messages are held in memory, and there can be millions. They are therefore stored as bytes rather than as
// objects: each room has a `MessageList`, which consists of `MessagePage`s, each a buffer with up to 128 encoded
// messages. The encoding is that of a snapshot, so taking a snapshot only needs references to the buffers. For this to
// be safe, bytes that were written to a page are never modified. Removing or changing a message replaces the page's
// buffer.
//
// Terms:
// - A message's "sequence" is its number in its room, from 1. Its "index" is its position in the replicated log.
// - A "skipped" sequence belongs to no message, because a restore or a recovery has jumped over it (see skips.ts).
// - A "deleted" message has lost its text, but keeps its sequence and id.
// - A "forgotten" message is gone entirely, for example because it expired. Rooms forget their oldest messages first.
// - A "conversation" is the room that holds the direct messages between two accounts.
// - A "closed" account was deleted. It stays in the state, so that nobody can register its name again.
//
// All times are Unix times in milliseconds that come from log entries, so they are the same on all servers.
import { invariant } from '@grp/core';
import type { Grants } from '@grp/core/internal';
import type { outcomeCodes } from './errors.ts';
import {
  ByteRange,
  decodeText,
  utf8,
  bytesSize,
  field,
  FieldReader,
  FieldWriter,
  keyOf,
  numberField,
  numberSize,
} from './fields.ts';
import { sequenceBefore } from './skips.ts';

/** A registered user. */
export interface Account {
  /** The name as it was spelled at registration. Lookups ignore case. */
  readonly name: string;
  passwordHash: string;
  /** The log index of the registration. It identifies this account even if another account later gets its name. */
  readonly index: number;
  /** The log index of the last password change, or of the registration if there was none. */
  passwordIndex: number;
  readonly createdAtMs: number;
}

export interface Session {
  /** The SHA-256 of the session token, with one character for each byte (see `keyOf`). */
  readonly tokenHash: string;
  readonly account: Account;
  readonly expiresAtMs: number;
}

/** A message with its fields decoded to strings. `MessageRecord` is the cheaper form with bytes. */
export interface StoredMessage {
  readonly sequence: number;
  /** How many sequences were skipped directly before this one. Absent if none were. */
  readonly skipped?: number;
  readonly index: number;
  /** The id of the request that sent it, in hexadecimal. */
  readonly id: string;
  readonly from: string;
  /** Empty if the message was deleted. */
  readonly text: string;
  readonly atMs: number;
  readonly deleted: boolean;
}

export interface Room {
  /** The canonical name: `general`, or `@3:17` for the conversation between the accounts with the indexes 3 and 17. */
  readonly name: string;
  readonly createdAtMs: number;
  readonly messages: MessageList;
  /** Whether the room is private, which means that only its members can read and write. */
  readonly invitedOnly: boolean;
  /**
   * Maps each member's account index to the highest sequence that it has read. Members are in the order in which they
   * joined, which matters because the longest-standing member owns the room.
   */
  readonly members: Map<number, number>;
}

/**
 * What the state remembers about the deleted rooms with one name. A new room with that name continues after
 * `lastSequence`, and has `count` in its id, so that it reuses neither their sequences nor their files.
 */
export interface DeletedRoom {
  readonly name: string;
  readonly lastSequence: number;
  /** How many rooms of this name were deleted. */
  readonly count: number;
  /** How many of the sequences up to `lastSequence` were skipped. Absent if none were. */
  readonly skipped?: number | undefined;
}

/**
 * Details of deleted rooms and closed accounts that this server remembers from applying the log. Snapshots do not
 * contain them, so servers can differ here, and the outcome of a log entry must not depend on them.
 */
export interface Endings {
  /**
   * The names whose most recently deleted room was private. A client cannot resume watching such a room.
   */
  readonly privateRooms: Set<string>;
  /**
   * The names whose most recently deleted room was public. An invitation recreates only these rooms, because the new
   * room is public, and a deleted room that is in neither set may have been private.
   */
  readonly publicRooms: Set<string>;
  /**
   * For each closed account, by index: the private rooms that it was in when it was closed, and the hashes of their
   * invitations at that time. server/closing.ts uses them to revoke the invitations and to delete abandoned rooms.
   */
  readonly accounts: Map<number, { readonly rooms: readonly string[]; readonly invitations: readonly string[] }>;
}

/** An invitation link, with which people can join a room, and register in a chat that requires an invitation. */
export interface Invitation {
  /** The SHA-256 of the link's token, with one character for each byte (see `keyOf`). */
  readonly hash: string;
  /** The room's canonical name. */
  readonly room: string;
  /** The index of the account that has created it. */
  readonly from: number;
  readonly expiresAtMs: number;
}

/**
 * Returns the rights of an account in a room. A conversation is treated like a public room here. It is still private,
 * because a name such as `@bob` always resolves to one of the caller's own conversations. In the result, `everybody` is
 * the right of all accounts, and `person` is the right of this account.
 */
export function grantsIn({ invitedOnly, members }: Room, { index }: Account): Grants {
  if (!invitedOnly) return { everybody: 'write' };
  if (!members.has(index)) return {};
  return { person: members.keys().next().value === index ? 'owner' : 'write' };
}

/** The outcome of a command, which is the same on all servers. */
export type Outcome =
  | {
      readonly ok: true;
      /** The log index at which the command took effect. For a retry, this is the index of the original command. */
      readonly index: number;
      readonly atMs: number;
      /** The sequence of the new message. Only a `send` has one. */
      readonly sequence?: number;
      readonly room?: string;
    }
  | { readonly ok: false; readonly error: OutcomeError };

/** The reason why the state refused a command. */
export type OutcomeError = keyof typeof outcomeCodes;

/** Converts an id or hash from the form of `keyOf` to the hexadecimal form that clients see. */
export function hex(key: string): string {
  return Buffer.from(key, 'latin1').toString('hex');
}

const pageMessages = 128;
/** The initial buffer size of a room's first page. A later page starts with the size of the page before it. */
const firstPageBytes = 512;
/** When a page becomes full, its buffer is trimmed if the unused space exceeds this fraction of the used space. */
const slackShare = 1 / 8;

/**
 * Up to 128 consecutive messages of a room, encoded as snapshot records. The `index` parameters of its methods are
 * positions in the page, from 0, and not log indexes.
 */
export class MessagePage {
  /** The room's canonical name. */
  readonly room: string;
  firstSequence: number;
  /**
   * The number, from 1, by which `MessageIds` (the table from message ids to pages) refers to this page. It is 0 while
   * the page is not in that table.
   */
  number = 0;
  /** The records, followed by free space. The bytes before `size` are never modified, so a snapshot can share them. */
  bytes: Uint8Array;
  /** The end offset of each record. */
  readonly ends: number[] = [];

  constructor(room: string, firstSequence: number, bytesMax: number) {
    this.room = room;
    this.firstSequence = firstSequence;
    this.bytes = new Uint8Array(bytesMax);
  }

  /** The number of bytes in use. */
  get size(): number {
    return this.ends.at(-1) ?? 0;
  }

  /** Returns the message with this id, or undefined if it is not in this page. */
  find(id: string): MessageRecord | undefined {
    for (let index = 0; index < this.ends.length; index++) {
      const record = this.record(index);
      if (record.id === id) return record;
    }
    return undefined;
  }

  record(index: number): MessageRecord {
    const from = this.start(index) + recordLengthBytes;
    const record = readMessageRecord(this.bytes, from, this.ends[index] ?? 0);
    invariant(record !== undefined, 'a page holds what was written into it');
    return record;
  }

  /** Returns the offset at which a record begins, with its length prefix. */
  start(index: number): number {
    return index === 0 ? 0 : (this.ends[index - 1] ?? 0);
  }

  /** A page is full when its last sequence is a multiple of 128, even if it has fewer messages than that. */
  get isFull(): boolean {
    return (this.firstSequence + this.ends.length - 1) % pageMessages === 0;
  }

  /** Removes the first `count` records. The rest is copied, because a snapshot may still be reading the old buffer. */
  drop(count: number): void {
    const start = this.start(count);
    this.bytes = this.bytes.slice(start, this.size);
    this.ends.splice(0, this.ends.length, ...this.ends.slice(count).map((end) => end - start));
    this.firstSequence += count;
  }
}

/** The sequences after `after` and before `next`, which were skipped. A message has the sequence `next`. */
interface Gap {
  readonly after: number;
  readonly next: number;
}

const noGaps: readonly Gap[] = [];

/**
 * The messages of one room, which have the sequences from `forgotten + 1` to `length`, except for those that were
 * skipped. They are stored in pages, so that a million messages need only thousands of objects.
 */
export class MessageList {
  readonly #room: string;
  readonly #roomBytes: ByteRange;
  readonly #pages: MessagePage[] = [];
  /** The gaps after `forgotten`, oldest first. Each restore or recovery causes at most one. */
  #gaps = noGaps;
  /** The sequence of the last message. Forgetting messages does not reduce it. */
  length = 0;
  /** The messages up to and including this sequence are no longer stored. */
  forgotten = 0;
  /** How many of the sequences up to `forgotten` were skipped. */
  forgottenSkipped = 0;
  /** How many of the stored messages are marked as deleted. */
  deletedCount = 0;
  /** The total size of the stored messages' texts. */
  textBytes = 0;

  /** @param room the room's canonical name, which is written into each record */
  constructor(room: string) {
    this.#room = room;
    this.#roomBytes = utf8(room);
  }

  /** The number of stored messages. */
  get count(): number {
    return this.countAfter(0);
  }

  /** How many of the sequences after `forgotten` were skipped. */
  get skipped(): number {
    return this.length - this.forgotten - this.count;
  }

  /** Counts the stored messages whose sequence is greater than this one. */
  countAfter(sequence: number): number {
    const from = Math.max(sequence, this.forgotten);
    let count = Math.max(0, this.length - from);
    for (const { after, next } of this.#gaps) count -= Math.max(0, next - 1 - Math.max(after, from));
    return count;
  }

  /** Returns the sequence of the first stored message after this sequence. If there is none, it exceeds `length`. */
  next(sequence: number): number {
    const from = Math.max(sequence, this.forgotten);
    for (const { after, next } of this.#gaps) if (from >= after && from < next) return next;
    return from + 1;
  }

  /** Returns the sequence at which the last `count` stored messages begin. */
  startOfLast(count: number): number {
    let before = this.length - count;
    for (const { after, next } of this.#gaps.toReversed()) if (before < next - 1) before -= next - 1 - after;
    return this.next(before);
  }

  /** Appends a message, which must directly follow the sequence `length`. Returns the page that now holds it. */
  append(message: MessageRecord): MessagePage {
    const { sequence } = message;
    invariant(sequenceBefore(message) === this.length, 'messages follow each other');
    if (sequence > this.length + 1) this.#gaps = [...this.#gaps, { after: this.length, next: sequence }];
    const page = this.#pageFor(sequence, messageRecordSize(this.#roomBytes, message));
    page.ends.push(writeMessageRecord(page.bytes, page.size, this.#roomBytes, message));
    this.length = sequence;
    this.textBytes += message.text.length;
    if (message.deleted) this.deletedCount++;
    if (page.isFull && page.bytes.length - page.size > page.size * slackShare) {
      page.bytes = page.bytes.slice(0, page.size);
    }
    return page;
  }

  /** Returns a message without decoding its text, or undefined if it is forgotten or does not exist. */
  record(sequence: number): MessageRecord | undefined {
    const page = this.#pageOf(sequence);
    return page?.record(sequence - page.firstSequence);
  }

  at(sequence: number): StoredMessage | undefined {
    const record = this.record(sequence);
    return record === undefined ? undefined : storedMessage(record);
  }

  /** Yields the stored messages with sequences from `from` up to, but not including, `to`. */
  *between(from: number, to: number): Generator<StoredMessage, void, void> {
    for (let sequence = this.next(from - 1); sequence < to && sequence <= this.length; sequence = this.next(sequence)) {
      yield this.at(sequence) as StoredMessage;
    }
  }

  [Symbol.iterator](): Iterator<StoredMessage, void, void> {
    return this.between(1, Infinity);
  }

  /** Marks a message as deleted and removes its text. Returns the length of the removed text in bytes. */
  delete(sequence: number): number {
    const page = this.#pageOf(sequence);
    const record = this.record(sequence);
    if (page === undefined || record === undefined) return 0;
    if (!record.deleted) this.deletedCount++;
    this.textBytes -= record.text.length;

    const index = sequence - page.firstSequence;
    const { size, bytes } = page;
    const next = { ...record, text: new ByteRange(new Uint8Array(0)), deleted: true };
    const start = page.start(index);
    const end = page.ends[index] ?? 0;
    const savedBytes = end - start - messageRecordSize(this.#roomBytes, next);

    // Build a new buffer, because a snapshot may still be reading the old one.
    const changed = new Uint8Array(page.isFull ? size - savedBytes : bytes.length);
    changed.set(bytes.subarray(0, start));
    writeMessageRecord(changed, start, this.#roomBytes, next);
    changed.set(bytes.subarray(end, size), end - savedBytes);
    page.bytes = changed;
    for (let at = index; at < page.ends.length; at++) page.ends[at] = (page.ends[at] ?? 0) - savedBytes;
    return record.text.length;
  }

  /**
   * Removes the messages up to and including the sequence `upTo`. If `upTo` exceeds `length`, the list skips ahead, so
   * that the next message gets `upTo + 1`. This is how a restored or recreated room continues its numbering.
   * @param skipped how many of the sequences between `length` and `upTo` never had a message
   */
  forget(upTo: number, skipped = 0): void {
    if (upTo <= this.forgotten) return;

    // Subtract the messages from the totals, while they can still be read.
    if (upTo >= this.length) [this.deletedCount, this.textBytes] = [0, 0];
    else {
      for (let sequence = this.next(0); sequence <= upTo; sequence = this.next(sequence)) {
        const { deleted, text } = this.record(sequence) as MessageRecord;
        this.textBytes -= text.length;
        if (deleted) this.deletedCount--;
      }
    }

    // Remove the records, and then the pages that have become empty.
    let emptied = 0;
    for (const page of this.#pages) {
      if (page.firstSequence > upTo) break;
      page.drop(Math.min(page.ends.length, upTo - page.firstSequence + 1));
      if (page.ends.length === 0) emptied++;
    }
    this.#pages.splice(0, emptied);
    for (const { after, next } of this.#gaps) if (next <= upTo) this.forgottenSkipped += next - 1 - after;
    this.#gaps = this.#gaps.filter(({ next }) => next > upTo);
    this.forgottenSkipped += skipped;
    this.forgotten = upTo;
    this.length = Math.max(this.length, upTo);
  }

  /** Returns all current records for a snapshot. Later changes do not affect them. */
  capture(): readonly Uint8Array[] {
    return this.#pages.map(({ bytes, size }) => bytes.subarray(0, size));
  }

  #pageOf(sequence: number): MessagePage | undefined {
    if (!(sequence > this.forgotten && sequence <= this.length)) return undefined;
    // A binary search for the last page that begins at or before the sequence.
    let [low, high] = [0, this.#pages.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#pages[middle] as MessagePage).firstSequence <= sequence) low = middle;
      else high = middle - 1;
    }
    const page = this.#pages[low] as MessagePage;
    return sequence >= page.firstSequence && sequence < page.firstSequence + page.ends.length ? page : undefined;
  }

  /** Returns the page for the next message, after starting a new page or growing the last one to fit `moreBytes`. */
  #pageFor(sequence: number, moreBytes: number): MessagePage {
    const last = this.#pages.at(-1);
    if (last === undefined || last.isFull || sequence > this.length + 1) {
      const page = new MessagePage(this.#room, sequence, Math.max(last?.size ?? firstPageBytes, moreBytes));
      this.#pages.push(page);
      return page;
    }
    const { bytes, size } = last;
    if (size + moreBytes > bytes.length) {
      last.bytes = new Uint8Array(Math.max(bytes.length * 2, size + moreBytes));
      last.bytes.set(bytes.subarray(0, size));
    }
    return last;
  }
}

/** Decodes a record's id, author and text to strings. */
export function storedMessage(record: MessageRecord): StoredMessage {
  const { sequence, skipped = 0, index, id, from, text, atMs, deleted } = record;
  const texts = { id: hex(id), from: decodeText(from) ?? '', text: decodeText(text) ?? '' };
  return { sequence, index, ...texts, atMs, deleted, ...(skipped > 0 && { skipped }) };
}

/** A message as it is stored in pages and snapshots. The author's name and the text are UTF-8 bytes. */
export interface MessageRecord {
  readonly sequence: number;
  /** How many sequences were skipped directly before this one (default 0). */
  readonly skipped?: number | undefined;
  readonly index: number;
  /** The 16-byte id of the request that sent the message, with one character for each byte (see `keyOf`). */
  readonly id: string;
  readonly from: ByteRange;
  /** Empty once deleted. */
  readonly text: ByteRange;
  readonly atMs: number;
  readonly deleted: boolean;
}

/** Each record is preceded by its length, as a 32-bit big-endian number. */
export const recordLengthBytes = 4;
/** The tag of the field `SnapshotRecord.message` in log-messages.ts, which also has the field numbers below. */
const messageTag = field(5);

/** Returns the encoded size of a record, including its length prefix. */
function messageRecordSize(room: ByteRange, message: MessageRecord): number {
  return recordLengthBytes + bytesSize(contentSize(room, message));
}

/** Returns the size of a record's fields. If `deleted` is set, it takes 2 bytes: its tag and its value. */
function contentSize(room: ByteRange, message: MessageRecord): number {
  const { sequence, skipped = 0, index, id, from, text, atMs, deleted } = message;
  const texts = bytesSize(room.length) + bytesSize(id.length) + bytesSize(from.length) + bytesSize(text.length);
  return texts + numberSize(sequence) + numberSize(index) + numberSize(atMs) + (deleted ? 2 : 0) + numberSize(skipped);
}

/** Writes a record with its length prefix at the offset `at`. Returns the offset of the record's end. */
function writeMessageRecord(bytes: Uint8Array, at: number, room: ByteRange, message: MessageRecord): number {
  const { sequence, skipped = 0, index, id, from, text, atMs, deleted } = message;
  const writer = new FieldWriter(bytes, at + recordLengthBytes)
    .open(messageTag, contentSize(room, message))
    .bytes(field(1), room)
    .number(numberField(2), sequence)
    .number(numberField(3), index)
    .key(field(4), id)
    .bytes(field(5), from)
    .bytes(field(6), text)
    .number(numberField(7), atMs)
    .number(numberField(8), deleted ? 1 : 0)
    .number(numberField(9), skipped);
  const length = writer.at - at - recordLengthBytes;
  for (let byte = 0; byte < recordLengthBytes; byte++) bytes[at + byte] = (length >>> (24 - 8 * byte)) & 0xff;
  return writer.at;
}

/**
 * Decodes the snapshot record between `from` and `to`, which exclude the length prefix. The result refers to `bytes`
 * instead of copying them, and its texts are not checked for valid UTF-8. Returns undefined if the record is not a
 * message, or if its fields are not laid out as `writeMessageRecord` writes them.
 */
export function readMessageRecord(
  bytes: Uint8Array,
  from: number,
  to: number,
): (MessageRecord & { readonly room: ByteRange }) | undefined {
  const reader = new FieldReader(bytes, from, to).enter(messageTag);
  const room = reader.bytes(field(1));
  const sequence = reader.number(numberField(2));
  const index = reader.number(numberField(3));
  const id = keyOf(reader.bytes(field(4)));
  const sender = reader.bytes(field(5));
  const text = reader.bytesOrNone(field(6));
  const atMs = reader.numberOr0(numberField(7));
  const deleted = reader.numberOr0(numberField(8)) === 1;
  const skipped = reader.numberOr0(numberField(9));
  return reader.isWhole ? { room, sequence, skipped, index, id, from: sender, text, atMs, deleted } : undefined;
}
