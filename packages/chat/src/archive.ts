// Exports a chat as JSON Lines, and builds a new chat from such an export (`grp chat export` and `grp chat import`).
//
// An export has everything in `ChatState` except sessions, invitations and the outcomes that are remembered for retried
// requests. Each line is one object, and the lines come in this order:
//
//   the head                        the format's version, and the state's log index and time
//   account …                       identified by `index`, the log index of its registration
//   deleted-room …                  the name and last sequence of a deleted room, after which a new room continues
//   room, member …, message …       repeated for each room
//   retention …, retention-floor …  the maximum ages of messages, and their guards against wrong clocks
//   end                             the number of accounts, rooms, members and messages, to detect missing lines
//
// A message's `sequence` is its number in its room, and a member's `read` is the last sequence that it has read. A
// room's `forgotten` is the sequence up to which its messages were removed, for example because they expired. A "floor"
// says that the messages from a log index on are treated as sent no earlier than a given time (see retention.ts).
//
// The export of a restored or recovered chat has version 7. Its head has `sequenceFloor`, above which new messages are
// numbered, and `skipped` counts the sequences that never had a message: directly before a message, up to a room's
// `forgotten`, or up to a deleted room's `lastSequence`.
//
// An export is a text file that people can edit, so `ArchiveReader` validates each line.
import { ChatMachine } from './chat-machine.ts';
import { deletedHash, isDeleted } from './deleted-accounts.ts';
import { isName, parseRoom } from './names.ts';
import { ByteRange, keyOf, utf8 } from './fields.ts';
import type { Account, Room, StoredMessage } from './model.ts';
import { captureState } from './snapshot.ts';
import { allRooms } from './retention.ts';
import { ChatState, skipsVersion, usualVersion, versions } from './state.ts';
import type { ChatView } from './view.ts';
import { defineErrors } from '@grp/core';
import { checkOptions, checkValue, is, notNull } from '@grp/core/internal';

/** The first line of an export names the format, followed by a slash and the version of the chat's state. */
const schemaName = 'grp.chat.export';

/** The options of an export. */
export interface ArchiveOptions {
  /** Includes the hashes of passwords, so that users can log in after an import (default true). */
  readonly passwords?: boolean;
}

interface Counts {
  accounts: number;
  rooms: number;
  members: number;
  messages: number;
}

/** The longest message that an import accepts. It is well above the highest limit that a server can have (64 KiB). */
const textBytesMax = 524_288;
/** The highest `sequenceFloor` that an import accepts. It leaves the rooms more safe integers than they can use. */
const sequenceFloorMax = 8e15;
/** The latest time that a `Date` can represent. */
const wallMsMax = 8.64e15;

/**
 * Exports a chat. Yields one object for each line of the export, which the caller converts with `JSON.stringify`. The
 * generator reads `view` as it goes, so the chat should not change until it has finished.
 */
export function archiveLines(view: ChatView, options: ArchiveOptions = {}): Generator<object> {
  checkValue('archiveLines', 'view', view, is.objectWith('accounts', 'rooms'));
  const { passwords = true } = checkOptions('archiveLines', options, { passwords: notNull(is.boolean) });
  return linesOf(view, passwords);
}

function* linesOf(view: ChatView, passwords: boolean): Generator<object> {
  const counts: Counts = { accounts: 0, rooms: 0, members: 0, messages: 0 };
  const names = new Map<number, string>();
  const { version, appliedIndex, nowMs, sequenceFloor = 0 } = view;
  const floor = sequenceFloor > 0 && { sequenceFloor };
  yield { schema: `${schemaName}/${version}`, index: appliedIndex, at: isoTime(nowMs), ...floor };
  for (const { name, passwordHash, index, passwordIndex, createdAtMs } of view.accounts()) {
    names.set(index, name);
    counts.accounts++;
    const secret = passwords ? { passwordHash } : {};
    const mark = isDeleted({ passwordHash }) && { deleted: true };
    yield { type: 'account', name, createdAt: isoTime(createdAtMs), index, passwordIndex, ...secret, ...mark };
  }
  for (const room of view.deletedRooms()) yield { type: 'deleted-room', ...room };
  for (const { name: room, createdAtMs, invitedOnly, members, messages } of view.rooms()) {
    counts.rooms++;
    // A conversation is named after two account indexes, such as `@3:17`. Add the names for human readers.
    const pair = /^@(\d+):(\d+)$/.exec(room);
    const between = pair?.slice(1).map((index) => names.get(Number(index)) ?? null);
    yield {
      type: 'room',
      name: room,
      ...(between && { between }),
      ...(invitedOnly && { invitedOnly }),
      ...(messages.forgotten > 0 && { forgotten: messages.forgotten }),
      ...(messages.forgottenSkipped > 0 && { skipped: messages.forgottenSkipped }),
      createdAt: isoTime(createdAtMs),
    };
    for (const [account, read] of members) {
      counts.members++;
      yield { type: 'member', room, account, name: names.get(account), read };
    }
    for (const message of messages) {
      counts.messages++;
      yield messageLine(view, room, message);
    }
  }
  for (const [room, ageMs] of view.retention.ages) {
    yield { type: 'retention', ...(room !== allRooms && { room }), ageMs, at: isoTime(view.retention.nowMs) };
  }
  for (const { index, atMs } of view.retention.floors) yield { type: 'retention-floor', index, at: isoTime(atMs) };
  yield { type: 'end', ...counts };
}

function messageLine(view: ChatView, room: string, message: StoredMessage): object {
  const { sequence, skipped, from, atMs, text, id, index, deleted } = message;
  // The name of a removed account (deleted-accounts.ts) can have been taken again. If the account with this name is
  // newer than the message, it is not the author.
  const author = view.account(from);
  const isGone = author === undefined || author.index > index || isDeleted(author);
  const place = { room, sequence, ...(skipped && { skipped }) };
  const marks = { ...(deleted && { deleted }), ...(isGone && { accountDeleted: true }) };
  return { type: 'message', ...place, from, at: isoTime(atMs), text, id, index, ...marks };
}

type Fields = Readonly<Record<string, unknown>>;

/** Builds a chat from an export. Call `push` with each line in order, and then `finish`. */
export class ArchiveReader {
  readonly #state = new ChatState();
  /** The accounts that were exported with a password hash, by account index. */
  readonly #accounts = new Map<number, Account>();
  /**
   * The accounts that were exported without a password hash, by account index. They are imported as closed accounts.
   * Dropping them would let somebody else register the name, and with it gain the account's rights in the file store.
   */
  readonly #withoutPassword = new Map<number, Account>();
  /** The ids of the messages read so far, to detect duplicates. */
  readonly #ids = new Set<string>();
  readonly #counts: Counts = { accounts: 0, rooms: 0, members: 0, messages: 0 };
  #lineNumber = 0;
  /** The log index from the head. No index in a later line may exceed it. */
  #headIndex = 0;
  #isEnded = false;

  /** How many lines of each type were read so far. `withoutPassword` is the number of accounts without a hash. */
  get counts(): Readonly<Counts> & { readonly withoutPassword: number } {
    return { ...this.#counts, withoutPassword: this.#withoutPassword.size };
  }

  /**
   * Validates the next line of the export, and adds its content to the chat.
   * @throws GrpError CHAT_ARCHIVE_INVALID, CHAT_ARCHIVE_NEWER
   */
  push(line: string): void {
    checkValue('ArchiveReader.push', 'line', line, is.string);
    this.#lineNumber++;
    if (this.#isEnded && /^\s*$/.test(line)) return; // Text editors may add blank lines at the end.
    const fields = this.#parse(line);
    if (this.#isEnded) throw this.#invalid('something follows the end');
    if (this.#lineNumber === 1) return this.#readHead(fields);
    switch (fields['type']) {
      case 'account':
        return this.#readAccount(fields);
      case 'room':
        return this.#readRoom(fields);
      case 'member':
        return this.#readMember(fields);
      case 'message':
        return this.#readMessage(fields);
      case 'deleted-room':
        return this.#readDeletedRoom(fields);
      case 'retention':
        return this.#readRetention(fields);
      case 'retention-floor':
        return this.#readRetentionFloor(fields);
      case 'end':
        return this.#readEnd(fields);
      default:
        throw this.#invalid(
          'its type must be account, room, member, message, deleted-room, retention, retention-floor or end',
        );
    }
  }

  /**
   * Returns the imported chat as a state machine, and the log index that its state corresponds to.
   * @throws GrpError CHAT_ARCHIVE_INCOMPLETE if the export's last line has not been pushed
   */
  finish(): { readonly machine: ChatMachine; readonly index: number } {
    if (!this.#isEnded) throw archiveError('CHAT_ARCHIVE_INCOMPLETE', { context: { line: this.#lineNumber } });
    for (const closed of this.#withoutPassword.values()) {
      if (this.#state.account(closed.name) === undefined) this.#state.restoreAccount(closed);
    }

    // A machine can only be given a state through a snapshot. Hold back one piece, because `restore` must be told which
    // piece is the last.
    const machine = new ChatMachine();
    let pending: Uint8Array | undefined;
    let isFirst = true;
    for (const piece of captureState(this.#state)) {
      if (pending !== undefined) {
        machine.restore(pending, { isFirst, isLast: false });
        isFirst = false;
      }
      pending = piece;
    }
    machine.restore(pending ?? new Uint8Array(0), { isFirst, isLast: true });
    // An empty chat has index 0, but a snapshot needs an index of at least 1.
    return { machine, index: Math.max(1, this.#headIndex) };
  }

  #readHead(fields: Fields): void {
    const { schema } = fields;
    const version = Number(
      typeof schema === 'string' ? /^grp\.chat\.export\/([1-9]\d*)$/.exec(schema)?.[1] : undefined,
    );
    if (Number.isNaN(version)) throw this.#invalid(`it has no "schema": "${schemaName}/${usualVersion}"`);
    if (!versions.includes(version)) throw archiveError('CHAT_ARCHIVE_NEWER', { context: { version } });
    this.#headIndex = this.#wholeNumber(fields, 'index', 0);
    const floor = version >= skipsVersion ? this.#wholeNumber(fields, 'sequenceFloor', 1, sequenceFloorMax) : 0;
    this.#state.restoreHead(this.#headIndex, this.#time(fields, 'at'), version, floor);
  }

  #readAccount(fields: Fields): void {
    const { name, passwordHash } = fields;
    this.#counts.accounts++;
    if (typeof name !== 'string' || !isName(name)) throw this.#invalid('the account name is invalid');
    const index = this.#wholeNumber(fields, 'index', 1, this.#headIndex);
    if (this.#accounts.has(index) || this.#withoutPassword.has(index) || this.#state.account(name) !== undefined) {
      throw this.#invalid('the account is there twice');
    }

    // `deletedHash` matches no password, and marks the account as closed.
    if (passwordHash === undefined) {
      const createdAtMs = fields['createdAt'] === undefined ? 0 : this.#time(fields, 'createdAt');
      this.#withoutPassword.set(index, { name, passwordHash: deletedHash, index, passwordIndex: index, createdAtMs });
      return;
    }

    if (typeof passwordHash !== 'string' || !/^\$[!-~]{1,500}$/.test(passwordHash)) {
      throw this.#invalid('passwordHash is not a valid hash');
    }
    const passwordIndex = this.#wholeNumber(fields, 'passwordIndex', index, this.#headIndex);
    const account = { name, passwordHash, index, passwordIndex, createdAtMs: this.#time(fields, 'createdAt') };
    this.#accounts.set(index, account);
    this.#state.restoreAccount(account);
  }

  #readRoom(fields: Fields): void {
    const { name, invitedOnly = false } = fields;
    this.#counts.rooms++;
    const isRoom = typeof name === 'string' && (/^@\d{1,16}:\d{1,16}$/.test(name) || parseRoom(name)?.type === 'room');
    if (!isRoom || name.startsWith('#')) throw this.#invalid('the room name is invalid');
    if (this.#state.room(name) !== undefined) throw this.#invalid('the room is there twice');
    if (typeof invitedOnly !== 'boolean') throw this.#invalid('invitedOnly is neither true nor false');
    const room = this.#state.restoreRoom(name, this.#time(fields, 'createdAt'), invitedOnly);
    if (fields['forgotten'] === undefined) return;
    // Forgotten messages, like deleted rooms and retentions below, need version 4 of the state.
    this.#state.raise(usualVersion);
    const sequence = this.#wholeNumber(fields, 'forgotten', 1);
    this.#state.restoreForgotten(room, { sequence, skipped: this.#skipped(fields, sequence) });
  }

  #readDeletedRoom(fields: Fields): void {
    const { name } = fields;
    if (typeof name !== 'string' || parseRoom(name)?.type !== 'room') throw this.#invalid('the room name is invalid');
    this.#state.raise(usualVersion);
    const [lastSequence, count] = [this.#wholeNumber(fields, 'lastSequence', 0), this.#wholeNumber(fields, 'count', 1)];
    const skipped = this.#skipped(fields, lastSequence);
    this.#state.restoreDeletedRoom({ name, lastSequence, count, ...(skipped > 0 && { skipped }) });
  }

  #readRetention(fields: Fields): void {
    const { retention } = this.#state;
    this.#state.raise(usualVersion);
    retention.set(
      fields['room'] === undefined ? allRooms : this.#requireRoom(fields).name,
      this.#wholeNumber(fields, 'ageMs', 1),
    );
    retention.nowMs = this.#time(fields, 'at');
  }

  #readRetentionFloor(fields: Fields): void {
    const { retention } = this.#state;
    this.#state.raise(usualVersion);
    // Floors must be in log order.
    const index = this.#wholeNumber(fields, 'index', (retention.floors.at(-1)?.index ?? 0) + 1, this.#headIndex);
    retention.addFloor({ index, atMs: this.#time(fields, 'at') });
  }

  #readMember(fields: Fields): void {
    const room = this.#requireRoom(fields);
    const account = this.#wholeNumber(fields, 'account', 1, this.#headIndex);
    const read = this.#wholeNumber(fields, 'read', 0);
    this.#counts.members++;
    if (room.members.has(account)) throw this.#invalid('the member is there twice');
    // An account without a password is imported as closed, so it does not become a member.
    if (this.#withoutPassword.has(account)) return;
    if (!this.#accounts.has(account)) throw this.#invalid('the member has no account');
    this.#state.addMember(room, account, read);
  }

  #readMessage(fields: Fields): void {
    const { from, text, id, deleted = false } = fields;
    const room = this.#requireRoom(fields);
    this.#counts.messages++;

    const sequence = this.#wholeNumber(fields, 'sequence', 1);
    const skipped = this.#skipped(fields, sequence);
    const expected = room.messages.length + skipped + 1;
    if (sequence !== expected) throw this.#invalid(`sequence ${room.messages.length + 1} is missing`);
    if (typeof from !== 'string' || !isName(from)) throw this.#invalid('from is not a valid account name');
    if (typeof text !== 'string' || !text.isWellFormed()) throw this.#invalid('text is not valid text');
    if (typeof id !== 'string' || !/^[0-9a-f]{32}$/.test(id)) throw this.#invalid('id has not 32 hexadecimal digits');
    if (this.#ids.has(id)) throw this.#invalid('the id is there twice');
    if (typeof deleted !== 'boolean') throw this.#invalid('deleted is neither true nor false');
    this.#ids.add(id);
    const bytes = utf8(text);
    if (bytes.length > textBytesMax) throw this.#invalid('the text is too long');

    const index = this.#wholeNumber(fields, 'index', 1, this.#headIndex);
    const key = keyOf(new ByteRange(Buffer.from(id, 'hex')));
    const message = {
      sequence,
      skipped,
      index,
      id: key,
      from: utf8(from),
      text: bytes,
      atMs: this.#time(fields, 'at'),
      deleted,
    };
    this.#state.restoreMessage(room, message);
  }

  #readEnd(fields: Fields): void {
    for (const key of ['accounts', 'rooms', 'members', 'messages'] as const) {
      if (fields[key] !== this.#counts[key]) throw this.#invalid(`there are ${this.#counts[key]} ${key} before it`);
    }
    this.#isEnded = true;
  }

  #requireRoom({ room: name }: Fields): Room {
    const room = typeof name === 'string' ? this.#state.room(name) : undefined;
    if (room === undefined) throw this.#invalid('its room does not stand before it');
    return room;
  }

  #wholeNumber(fields: Fields, key: string, min: number, max = Number.MAX_SAFE_INTEGER): number {
    const value = fields[key];
    if (Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max) return value as number;
    throw this.#invalid(`${key} is not a whole number from ${min} to ${max}`);
  }

  /** Reads how many of the sequences below `sequence` were skipped. */
  #skipped(fields: Fields, sequence: number): number {
    if (fields['skipped'] === undefined) return 0;
    if (this.#state.version < skipsVersion) throw this.#invalid(`skipped needs version ${skipsVersion}`);
    return this.#wholeNumber(fields, 'skipped', 1, sequence - 1);
  }

  /** Reads a field with an ISO time, and returns it in Unix milliseconds. */
  #time(fields: Fields, key: string): number {
    const value = fields[key];
    // oxlint-disable-next-line no-restricted-globals -- reads no clock
    const wallMs = typeof value === 'string' ? Date.parse(value) : Number.NaN;
    if (wallMs >= 0) return wallMs;
    throw this.#invalid(`${key} is not a time such as 2026-01-31T12:00:00.000Z`);
  }

  #parse(line: string): Fields {
    try {
      const value = JSON.parse(line) as unknown;
      if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Fields;
    } catch {
      // Invalid JSON gets the same error as any other value that is not an object.
    }
    throw this.#invalid('it is not a JSON object');
  }

  #invalid(problem: string): Error {
    return archiveError('CHAT_ARCHIVE_INVALID', { context: { line: this.#lineNumber, problem } });
  }
}

function isoTime(wallMs: number): string {
  // oxlint-disable-next-line no-restricted-globals -- reads no clock
  return new Date(Math.min(wallMs, wallMsMax)).toISOString();
}

/** The errors of exports of the chat. */
export const archiveError = defineErrors({
  CHAT_ARCHIVE_INVALID: {
    kind: 'usage',
    message: 'Line $line of the export is invalid: $problem.',
    hint: 'Use a file that "grp chat export" wrote. Nothing was changed.',
  },
  CHAT_ARCHIVE_NEWER: {
    kind: 'usage',
    message: 'The export has format version $version, but this release reads only the versions 1, 2, 4 and 7.',
    hint: 'Import it with the release that wrote it, or a newer one.',
  },
  CHAT_ARCHIVE_INCOMPLETE: {
    kind: 'failure',
    message: 'The export is incomplete: it ends after line $line.',
    hint: 'Export again, or copy the whole file. Nothing was changed.',
  },
});
