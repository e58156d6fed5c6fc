import { invariant, type Grants } from '@grp/core';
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

/** An account. All times in this file are Unix ms from the log. Names have the spelling of the registration. */
export interface Account {
  readonly name: string;
  passwordHash: string;
  /** Log index of the registration. It identifies this account even if another one gets its name later. */
  readonly index: number;
  /** Log index of the last change of the password. */
  passwordIndex: number;
  readonly createdAtMs: number;
}

export interface Session {
  /** In the form of `keyOf`. */
  readonly tokenHash: string;
  readonly account: Account;
  readonly expiresAtMs: number;
}

export interface StoredMessage {
  readonly sequence: number;
  readonly index: number;
  /** The id of the request that sent it, in hexadecimal. */
  readonly id: string;
  readonly from: string;
  /** Empty after a deletion. The sequence and the id stay. */
  readonly text: string;
  readonly atMs: number;
  readonly deleted: boolean;
}

export interface Room {
  /** `general`, or `@3:17` for the conversation of the accounts with these indices. */
  readonly name: string;
  readonly createdAtMs: number;
  readonly messages: MessageList;
  /** Whether only members can read and write. The one who has been here longest owns the room. */
  readonly invitedOnly: boolean;
  /** Account index → the highest sequence it has read. */
  readonly members: Map<number, number>;
}

/** What stays of the deleted rooms of one name, so that a new room does not get their sequences or their files. */
export interface DeletedRoom {
  readonly name: string;
  readonly lastSequence: number;
  /** How many rooms of this name were deleted. */
  readonly count: number;
}

/** What a server has seen end. It is in no snapshot, and no outcome of a log entry depends on it. */
export interface Endings {
  /** The names whose last deleted room was private. */
  readonly privateRooms: Set<string>;
  /** By index of a closed account: its private rooms, and the hashes of the invitations that they had then. */
  readonly accounts: Map<number, { readonly rooms: readonly string[]; readonly invitations: readonly string[] }>;
}

/** A link with which people can join a room, and get an account. */
export interface Invitation {
  /** The hash of its token, in the form of `keyOf`. */
  readonly hash: string;
  /** The room's name in the state. */
  readonly room: string;
  /** The index of the account that has created it. */
  readonly from: number;
  readonly expiresAtMs: number;
}

/** The rights of an account in a room. Conversations have no other readers, because others cannot name them. */
export function grantsIn({ invitedOnly, members }: Room, { index }: Account): Grants {
  if (!invitedOnly) return { everybody: 'write' };
  if (!members.has(index)) return {};
  return { person: members.keys().next().value === index ? 'owner' : 'write' };
}

/** The outcome of a command, which is the same on all servers. */
export type Outcome =
  | {
      readonly ok: true;
      /** Log index of the created account, session or message. */
      readonly index: number;
      readonly atMs: number;
      /** The sequence of a message. */
      readonly sequence?: number;
      readonly room?: string;
    }
  | { readonly ok: false; readonly error: OutcomeError };

/** Why a command changed nothing. */
export type OutcomeError = keyof typeof outcomeCodes;

/** Converts a key of bytes to hexadecimal digits, as clients see ids. */
export function hex(key: string): string {
  return Buffer.from(key, 'latin1').toString('hex');
}

const pageMessages = 128;
const firstPageBytes = 512;
/** If more than this share of a full page is unused, its buffer is shortened. */
const slackShare = 1 / 8;

/** Up to 128 consecutive messages of a room, as the bytes of a snapshot. */
export class MessagePage {
  /** The room's canonical name. */
  readonly room: string;
  firstSequence: number;
  /** Its number in `MessageIds`, from 1; 0: none yet. */
  number = 0;
  /** Bytes before `size` never change, so a snapshot can share them. */
  bytes: Uint8Array;
  /** The end offset of each record. */
  readonly ends: number[] = [];

  constructor(room: string, firstSequence: number, bytesMax: number) {
    this.room = room;
    this.firstSequence = firstSequence;
    this.bytes = new Uint8Array(bytesMax);
  }

  get size(): number {
    return this.ends.at(-1) ?? 0;
  }

  /** Returns the message with this id; undefined: it is not in this page. */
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

  start(index: number): number {
    return index === 0 ? 0 : (this.ends[index - 1] ?? 0);
  }

  /** Pages end at multiples of 128, also if their first messages are forgotten. */
  get isFull(): boolean {
    return (this.firstSequence + this.ends.length - 1) % pageMessages === 0;
  }

  /** Removes the first records. Copies the others, because a snapshot may still need the old bytes. */
  drop(count: number): void {
    const start = this.start(count);
    this.bytes = this.bytes.slice(start, this.size);
    this.ends.splice(0, this.ends.length, ...this.ends.slice(count).map((end) => end - start));
    this.firstSequence += count;
  }
}

/**
 * The messages of one room by sequence, without gaps. They are stored as bytes in pages. So a million
 * messages need only some thousand objects, and a snapshot can share the bytes.
 */
export class MessageList {
  readonly #room: string;
  readonly #roomBytes: ByteRange;
  readonly #pages: MessagePage[] = [];
  /** The last sequence. */
  length = 0;
  /** The messages up to this sequence are gone. */
  forgotten = 0;
  /** How many of the other messages are deleted. */
  deletedCount = 0;
  /** The length of all texts. */
  textBytes = 0;

  /** @param room its canonical name, which is in each record */
  constructor(room: string) {
    this.#room = room;
    this.#roomBytes = utf8(room);
  }

  /** Adds the next message, with the sequence `length` + 1. Returns the page in which it can be found by its id. */
  append(message: MessageRecord): MessagePage {
    invariant(message.sequence === this.length + 1, 'messages follow each other');
    const page = this.#pageFor(messageRecordSize(this.#roomBytes, message));
    page.ends.push(writeMessageRecord(page.bytes, page.size, this.#roomBytes, message));
    this.length++;
    this.textBytes += message.text.length;
    if (message.deleted) this.deletedCount++;
    if (page.isFull && page.bytes.length - page.size > page.size * slackShare) {
      page.bytes = page.bytes.slice(0, page.size);
    }
    return page;
  }

  /** Returns a message, unless it is forgotten. */
  record(sequence: number): MessageRecord | undefined {
    const page = this.#pageOf(sequence);
    return page?.record(sequence - page.firstSequence);
  }

  at(sequence: number): StoredMessage | undefined {
    const record = this.record(sequence);
    return record === undefined ? undefined : storedMessage(record);
  }

  /** Returns the messages from one sequence on, without the one at `to`. */
  *between(from: number, to: number): Generator<StoredMessage, void, void> {
    for (let sequence = Math.max(this.forgotten + 1, from); sequence < to && sequence <= this.length; sequence++) {
      yield this.at(sequence) as StoredMessage;
    }
  }

  [Symbol.iterator](): Iterator<StoredMessage, void, void> {
    return this.between(1, Infinity);
  }

  /** Deletes the text of a message; its sequence and its id stay. Returns the length of the text in bytes. */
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
    const less = end - start - messageRecordSize(this.#roomBytes, next);
    // Copies the bytes, because a snapshot may still need the old ones.
    const changed = new Uint8Array(page.isFull ? size - less : bytes.length);
    changed.set(bytes.subarray(0, start));
    writeMessageRecord(changed, start, this.#roomBytes, next);
    changed.set(bytes.subarray(end, size), end - less);
    page.bytes = changed;
    for (let at = index; at < page.ends.length; at++) page.ends[at] = (page.ends[at] ?? 0) - less;
    return record.text.length;
  }

  /** Removes the messages up to a sequence, with their ids. Above `length`, the next message follows that sequence. */
  forget(upTo: number): void {
    if (upTo <= this.forgotten) return;
    if (upTo >= this.length) [this.deletedCount, this.textBytes] = [0, 0];
    else {
      for (let sequence = this.forgotten + 1; sequence <= upTo; sequence++) {
        const { deleted, text } = this.record(sequence) as MessageRecord;
        this.textBytes -= text.length;
        if (deleted) this.deletedCount--;
      }
    }
    let emptied = 0;
    for (const page of this.#pages) {
      if (page.firstSequence > upTo) break;
      page.drop(Math.min(page.ends.length, upTo - page.firstSequence + 1));
      if (page.ends.length === 0) emptied++;
    }
    this.#pages.splice(0, emptied);
    this.forgotten = upTo;
    this.length = Math.max(this.length, upTo);
  }

  /** Returns all current records for a snapshot. Later changes do not affect them. */
  capture(): readonly Uint8Array[] {
    return this.#pages.map(({ bytes, size }) => bytes.subarray(0, size));
  }

  #pageOf(sequence: number): MessagePage | undefined {
    if (!(sequence > this.forgotten && sequence <= this.length)) return undefined;
    return this.#pages[Math.floor((sequence - 1) / pageMessages) - Math.floor(this.forgotten / pageMessages)];
  }

  /** Returns the last page, with space for this many bytes. */
  #pageFor(moreBytes: number): MessagePage {
    const last = this.#pages.at(-1);
    if (last === undefined || last.isFull) {
      const page = new MessagePage(this.#room, this.length + 1, Math.max(last?.size ?? firstPageBytes, moreBytes));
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

/** Converts a record into a message with texts instead of bytes. */
export function storedMessage({ sequence, index, id, from, text, atMs, deleted }: MessageRecord): StoredMessage {
  const texts = { id: hex(id), from: decodeText(from) ?? '', text: decodeText(text) ?? '' };
  return { sequence, index, ...texts, atMs, deleted };
}

/** A message as it is stored in a room and in snapshots. Texts are UTF-8. */
export interface MessageRecord {
  readonly sequence: number;
  readonly index: number;
  /** A key of 16 bytes: the id of the request that sent it. */
  readonly id: string;
  readonly from: ByteRange;
  /** Empty once deleted. */
  readonly text: ByteRange;
  readonly atMs: number;
  readonly deleted: boolean;
}

/** Each record follows its length (32 bits, big-endian). */
export const recordLengthBytes = 4;
/** `SnapshotRecord.message`. */
const messageTag = field(5);

/** The length of a record, including the four bytes of its length. */
function messageRecordSize(room: ByteRange, message: MessageRecord): number {
  return recordLengthBytes + bytesSize(contentSize(room, message));
}

function contentSize(room: ByteRange, { sequence, index, id, from, text, atMs, deleted }: MessageRecord): number {
  const texts = bytesSize(room.length) + bytesSize(id.length) + bytesSize(from.length) + bytesSize(text.length);
  return texts + numberSize(sequence) + numberSize(index) + numberSize(atMs) + (deleted ? 2 : 0);
}

/** Writes a record after its length. Returns the offset after it. */
function writeMessageRecord(bytes: Uint8Array, at: number, room: ByteRange, message: MessageRecord): number {
  const { sequence, index, id, from, text, atMs, deleted } = message;
  const writer = new FieldWriter(bytes, at + recordLengthBytes)
    .open(messageTag, contentSize(room, message))
    .bytes(field(1), room)
    .number(numberField(2), sequence)
    .number(numberField(3), index)
    .key(field(4), id)
    .bytes(field(5), from)
    .bytes(field(6), text)
    .number(numberField(7), atMs)
    .number(numberField(8), deleted ? 1 : 0);
  const length = writer.at - at - recordLengthBytes;
  for (let byte = 0; byte < recordLengthBytes; byte++) bytes[at + byte] = (length >>> (24 - 8 * byte)) & 0xff;
  return writer.at;
}

/**
 * Reads one record without its length. The result shares its memory. Undefined: this is another record, or it has
 * another shape. Texts are not checked for valid UTF-8.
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
  return reader.isWhole ? { room, sequence, index, id, from: sender, text, atMs, deleted } : undefined;
}
