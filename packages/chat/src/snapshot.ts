// Writes the chat's state to a snapshot, and restores it from one. `ChatMachine` calls this code for the replicated
// log.
//
// A snapshot is a series of length-prefixed `SnapshotRecord`s. Their order matters, because the restorer resolves each
// reference as soon as it reads it:
// - The head comes first, with the format version.
// - Accounts come before the sessions, memberships and messages that name them.
// - Deleted rooms come before rooms, because a room continues the sequence numbers of a deleted room of the same name.
// - Each room is followed by its members and its messages. A room may have discarded ("forgotten") its oldest messages.
//   A `forgotten` record then gives the last discarded sequence number, and the messages continue from there.
//
// The log keeps applying commands while a snapshot is being written, yet the snapshot must show the state at its start.
// Copying the whole state would be too slow, so `captureState` only collects references. That is enough for sessions,
// invitations and the bytes of stored messages, which are replaced rather than modified. Passwords and the members of
// rooms do change in place, so `OldValues` copies them just before their first change.
import { defineErrors } from '@grp/core';
import { chunksOf, decodeShape, encodeShape, FrameReader, frameOf } from '@grp/core/internal';
import { ByteRange, bytesOfKey, isText, keyOf, decodeText, utf8 } from './fields.ts';
import { SnapshotRecord, outcomeOf, outcomeRecord } from './log-messages.ts';
import { readMessageRecord, type MessageList, type MessageRecord, type Account, type Room } from './model.ts';
import { sequenceBefore } from './skips.ts';
import { ChatState, versions, type StateChanges } from './state.ts';
import type { StateConfig } from './config.ts';

export const snapshotError = defineErrors({
  CHAT_SNAPSHOT_INVALID: {
    kind: 'failure',
    message: 'The snapshot of the chat is invalid: $problem.',
    hint: 'Start this server with an empty data directory. It then fetches the data from another one.',
  },
});

type Content = SnapshotRecord['record'];
type ContentOf<Case extends Content['case']> = Extract<Content, { case: Case }>['value'];

/** The length of a message's id, which is the id of the request that sent it. */
const idBytes = 16;

/**
 * Returns a snapshot of the current state, in chunks of up to 64 KiB. The chunks are encoded lazily, but later commands
 * do not affect their content.
 */
export function captureState(state: ChatState): Iterable<Uint8Array> {
  const oldValues = new OldValues();
  const cancel = state.onChange(oldValues);
  return chunksOf(recordsOf(state, oldValues), cancel);
}

/** Saves the old value of anything that the state modifies in place while a snapshot is being written. */
class OldValues implements StateChanges {
  /** The old password of each changed account. `passwordIndex` is the log index at which that password was set. */
  readonly passwords = new Map<Account, { readonly passwordHash: string; readonly passwordIndex: number }>();
  /** The members of each changed room, as pairs of the account's index and the last sequence number it had read. */
  readonly members = new Map<Room, readonly (readonly [number, number])[]>();
  /**
   * The rooms that have not been written yet, with the messages that they had at the start of the snapshot. `pages` are
   * buffers that hold the encoded messages with the sequence numbers from `forgotten + 1` to `length`.
   */
  readonly rooms = new Map<
    Room,
    Pick<MessageList, 'length' | 'forgotten' | 'forgottenSkipped'> & { readonly pages: readonly Uint8Array[] }
  >();

  account(account: Account): void {
    const { passwordHash, passwordIndex } = account;
    if (!this.passwords.has(account)) this.passwords.set(account, { passwordHash, passwordIndex });
  }

  membership(room: Room): void {
    if (this.rooms.has(room) && !this.members.has(room)) this.members.set(room, [...room.members]);
  }
}

/**
 * Collects references to the state immediately, and returns an iterator that encodes the records on demand. This
 * function cannot be a generator itself, because it would then collect nothing until the first record is requested.
 */
function recordsOf(state: ChatState, oldValues: OldValues): Iterable<Uint8Array> {
  const { version, appliedIndex, nowMs: atMs, sequenceFloor } = state;
  const head = { version, appliedIndex, atMs, ...(sequenceFloor > 0 && { sequenceFloor }) };
  const accounts = [...state.accounts()];
  const sessions = [...state.sessions()];
  const requests = [...state.requests()]; // the outcomes of recent requests, with which retries are answered
  const invitations = [...state.invitations()];
  const deletedRooms = [...state.deletedRooms()];
  // "Retention" is the expiry of old messages. Its state consists of the maximum ages by room, the clock against which
  // ages are measured, and the "floors". A floor says that the messages from some log index on are treated as sent no
  // earlier than some time, so that a clock that was behind does not make them expire early.
  const ages = [...state.retention.ages];
  const retentionMs = state.retention.nowMs;
  const floors = [...state.retention.floors];
  for (const room of state.rooms()) {
    const { length, forgotten, forgottenSkipped } = room.messages;
    oldValues.rooms.set(room, { length, forgotten, forgottenSkipped, pages: room.messages.capture() });
  }

  // The state keeps hashes and request ids as strings ("keys"), which `bytesOfKey` converts back to bytes.
  return (function* () {
    const names = new Map<number, string>();
    yield framed({ case: 'head', value: head });
    for (const account of accounts) {
      names.set(account.index, account.name);
      yield framed({ case: 'account', value: { ...account, ...oldValues.passwords.get(account) } });
    }
    for (const { tokenHash: key, account, expiresAtMs } of sessions) {
      const value = { tokenHash: bytesOfKey(key), name: account.name, accountIndex: account.index, expiresAtMs };
      yield framed({ case: 'session', value });
    }
    for (const [id, outcome] of requests) {
      yield framed({ case: 'request', value: { requestId: bytesOfKey(id), outcome: outcomeRecord(outcome) } });
    }
    for (const value of deletedRooms) yield framed({ case: 'deletedRoom', value });
    for (const [room, ageMs] of ages) yield framed({ case: 'retention', value: { room, ageMs } });
    if (retentionMs > 0) yield framed({ case: 'retentionTime', value: { atMs: retentionMs } });
    for (const value of floors) yield framed({ case: 'retentionFloor', value });

    for (const [room, { length, forgotten, forgottenSkipped: skipped, pages }] of oldValues.rooms) {
      const { name, createdAtMs, invitedOnly } = room;
      yield framed({ case: 'room', value: { name, lastSequence: length, createdAtMs, invitedOnly } });
      if (forgotten > 0) {
        yield framed({
          case: 'forgotten',
          value: { room: name, sequence: forgotten, ...(skipped > 0 && { skipped }) },
        });
      }
      const members = oldValues.members.get(room) ?? [...room.members];
      // From here on, changes to this room's members need not be copied.
      oldValues.rooms.delete(room);
      oldValues.members.delete(room);
      for (const [account, read] of members) {
        yield framed({ case: 'membership', value: { room: name, name: names.get(account) ?? '', read } });
      }
      // Rooms store their messages as framed snapshot records, so the pages need no encoding.
      yield* pages;
    }

    for (const { hash, ...invitation } of invitations) {
      yield framed({ case: 'invitation', value: { hash: bytesOfKey(hash), ...invitation } });
    }
  })();
}

function framed(record: Content): Uint8Array {
  return frameOf(encodeShape(SnapshotRecord, { record }));
}

/** Builds a new state from the output of `captureState`. Call `push` with chunks of any size, and then `finish`. */
export class StateRestorer {
  readonly #state: ChatState;
  /**
   * Accepts records of any size, because the writer has no limit either. This is safe: the reader buffers only bytes
   * that have arrived, so a corrupt length does not make it allocate memory.
   */
  readonly #reader = new FrameReader(Infinity);
  #hasHead = false;

  constructor(config?: Partial<StateConfig>) {
    this.#state = new ChatState(config);
  }

  /** @throws GrpError CHAT_SNAPSHOT_INVALID */
  push(chunk: Uint8Array): void {
    for (const record of this.#reader.push(chunk) ?? []) {
      // Most records are messages, so try their specialized decoder first. The general decoder handles the rest.
      const message = this.#hasHead ? readMessageRecord(record, 0, record.length) : undefined;
      if (message === undefined) this.#restore(readRecord(record));
      else this.#restoreMessage(decodeText(message.room) ?? '', message);
    }
  }

  /** @throws GrpError CHAT_SNAPSHOT_INVALID */
  finish(): ChatState {
    if (this.#reader.pendingBytes > 0) throw invalid('it ends in the middle of a record');
    if (!this.#hasHead) throw invalid('it is empty');
    return this.#state;
  }

  #restore({ record }: SnapshotRecord): void {
    if (record.case === 'head') {
      const { version, appliedIndex, atMs, sequenceFloor } = record.value;
      if (!versions.includes(version)) {
        throw invalid(`it has version ${version}`, { isNewer: version > Math.max(...versions) });
      }
      this.#state.restoreHead(appliedIndex, atMs, version, sequenceFloor);
      this.#hasHead = true;
      return;
    }
    if (!this.#hasHead) throw invalid('it has no head');
    switch (record.case) {
      case 'account':
        return this.#state.restoreAccount(record.value);
      case 'session':
        return this.#restoreSession(record.value);
      case 'request':
        return this.#restoreRequest(record.value);
      case 'room': {
        const { name, createdAtMs, invitedOnly } = record.value;
        return void this.#state.restoreRoom(name, createdAtMs, invitedOnly);
      }
      case 'invitation':
        return this.#state.restoreInvitation({ ...record.value, hash: keyOf(new ByteRange(record.value.hash)) });
      case 'deletedRoom':
        return this.#state.restoreDeletedRoom(record.value);
      case 'forgotten':
        return this.#state.restoreForgotten(this.#requireRoom(record.value.room), record.value);
      case 'retention':
        return this.#state.retention.set(record.value.room, record.value.ageMs);
      case 'retentionTime':
        return void (this.#state.retention.nowMs = record.value.atMs);
      case 'retentionFloor':
        return this.#state.retention.addFloor(record.value);
      case 'membership':
        return this.#restoreMembership(record.value);
      case 'message':
        return this.#restoreMessage(record.value.room, messageOf(record.value));
      default:
        throw invalid('a record of an unknown kind');
    }
  }

  #restoreRequest({ requestId, outcome }: ContentOf<'request'>): void {
    this.#state.restoreRequest(keyOf(new ByteRange(requestId)), outcomeOf(outcome));
  }

  #restoreSession({ tokenHash, accountIndex, expiresAtMs }: ContentOf<'session'>): void {
    const account = this.#state.accountAt(accountIndex);
    if (account === undefined) throw invalid('a session of nobody');
    this.#state.restoreSession({ tokenHash: keyOf(new ByteRange(tokenHash)), account, expiresAtMs });
  }

  #restoreMembership({ room, name, read }: ContentOf<'membership'>): void {
    const account = this.#state.account(name);
    if (account === undefined) throw invalid('a membership of nobody');
    this.#state.addMember(this.#requireRoom(room), account.index, read);
  }

  #restoreMessage(name: string, message: MessageRecord): void {
    const room = this.#requireRoom(name);
    const { index, id, from, text, atMs } = message;
    if (sequenceBefore(message) !== room.messages.length) throw invalid('messages out of order');
    const hasValidFields = index > 0 && Math.max(index, atMs) <= Number.MAX_SAFE_INTEGER && id.length === idBytes;
    if (!hasValidFields || from.length === 0 || !isText(from) || !isText(text)) {
      throw invalid('a message that cannot be');
    }
    this.#state.restoreMessage(room, message);
  }

  #requireRoom(name: string): Room {
    const room = this.#state.room(name);
    if (room === undefined) throw invalid('a message of no room');
    return room;
  }
}

function messageOf({ id, from, text, ...rest }: ContentOf<'message'>): MessageRecord {
  return { ...rest, id: keyOf(new ByteRange(id)), from: utf8(from), text: utf8(text) };
}

function readRecord(bytes: Uint8Array): SnapshotRecord {
  const record = decodeShape(SnapshotRecord, bytes);
  if (record === undefined) throw invalid('a record cannot be read');
  return record;
}

/** `isNewer` says that the snapshot has a later format version than this release knows. */
function invalid(problem: string, facts: { readonly isNewer?: boolean } = {}) {
  return snapshotError('CHAT_SNAPSHOT_INVALID', { context: { problem, ...facts } });
}
