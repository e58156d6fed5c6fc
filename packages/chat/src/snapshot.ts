import { defineErrors } from '@grp/core';
import { chunksOf, decodeShape, encodeShape, FrameReader, frameOf } from '@grp/core/wire';
import { ByteRange, bytesOfKey, isText, keyOf, decodeText, utf8 } from './fields.ts';
import { SnapshotRecord, outcomeOf, outcomeRecord } from './log-messages.ts';
import { readMessageRecord, type MessageRecord, type Account, type Room } from './model.ts';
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

const idBytes = 16;

/**
 * Returns the current state in chunks of about 64 KiB, which can be read while later commands are applied. The call
 * itself only stores references. If something changes before it is written, its old value is written.
 */
export function captureState(state: ChatState): Iterable<Uint8Array> {
  const before = new Before();
  const cancel = state.onChange(before);
  return chunksOf(recordsOf(state, before), cancel);
}

/** The old values of everything that has changed since the start of a snapshot. */
class Before implements StateChanges {
  readonly passwords = new Map<Account, { readonly passwordHash: string; readonly passwordIndex: number }>();
  readonly members = new Map<Room, readonly (readonly [number, number])[]>();
  /** Rooms that are not written yet, with their messages at the start. */
  readonly rooms = new Map<
    Room,
    { readonly length: number; readonly forgotten: number; readonly pages: readonly Uint8Array[] }
  >();

  account(account: Account): void {
    const { passwordHash, passwordIndex } = account;
    if (!this.passwords.has(account)) this.passwords.set(account, { passwordHash, passwordIndex });
  }

  membership(room: Room): void {
    if (this.rooms.has(room) && !this.members.has(room)) this.members.set(room, [...room.members]);
  }
}

/** Stores references when it is called, and creates the records when they are read. */
function recordsOf(state: ChatState, before: Before): Iterable<Uint8Array> {
  const head = { version: state.version, appliedIndex: state.appliedIndex, atMs: state.nowMs };
  const accounts = [...state.accounts()];
  const sessions = [...state.sessions()];
  const requests = [...state.requests()];
  const invitations = [...state.invitations()];
  const deletedRooms = [...state.deletedRooms()];
  const [ages, retentionMs] = [[...state.retention.ages], state.retention.nowMs];
  const floors = [...state.retention.floors];
  for (const room of state.rooms()) {
    const { messages } = room;
    before.rooms.set(room, { length: messages.length, forgotten: messages.forgotten, pages: messages.capture() });
  }
  return (function* () {
    const names = new Map<number, string>();
    yield framed({ case: 'head', value: head });
    for (const account of accounts) {
      names.set(account.index, account.name);
      yield framed({ case: 'account', value: { ...account, ...before.passwords.get(account) } });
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
    for (const [room, { length, forgotten, pages }] of before.rooms) {
      const { name, createdAtMs, invitedOnly } = room;
      yield framed({ case: 'room', value: { name, lastSequence: length, createdAtMs, invitedOnly } });
      if (forgotten > 0) yield framed({ case: 'forgotten', value: { room: name, sequence: forgotten } });
      const members = before.members.get(room) ?? [...room.members];
      before.rooms.delete(room);
      before.members.delete(room);
      for (const [account, read] of members) {
        yield framed({ case: 'membership', value: { room: name, name: names.get(account) ?? '', read } });
      }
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

/** Restores a state from the output of `captureState`, in chunks of any size. */
export class StateRestorer {
  readonly #state: ChatState;
  /** No limit, as in the writer. The reader holds only bytes that have arrived, so a corrupt length reserves no memory. */
  readonly #reader = new FrameReader(Infinity);
  #begun = false;

  constructor(config?: Partial<StateConfig>) {
    this.#state = new ChatState(config);
  }

  /** @throws GrpError CHAT_SNAPSHOT_INVALID */
  push(chunk: Uint8Array): void {
    for (const record of this.#reader.push(chunk) ?? []) {
      const message = this.#begun ? readMessageRecord(record, 0, record.length) : undefined;
      if (message === undefined) this.#restore(readRecord(record));
      else this.#message(decodeText(message.room) ?? '', message);
    }
  }

  /** @throws GrpError CHAT_SNAPSHOT_INVALID */
  finish(): ChatState {
    if (this.#reader.pendingBytes > 0) throw invalid('it ends in the middle of a record');
    if (!this.#begun) throw invalid('it is empty');
    return this.#state;
  }

  #restore({ record }: SnapshotRecord): void {
    if (record.case === 'head') {
      const { version, appliedIndex, atMs } = record.value;
      if (!versions.includes(version)) {
        throw invalid(`it has version ${version}`, { isNewer: version > Math.max(...versions) });
      }
      this.#state.restoreHead(appliedIndex, atMs, version);
      this.#begun = true;
      return;
    }
    if (!this.#begun) throw invalid('it has no head');
    switch (record.case) {
      case 'account':
        return this.#state.restoreAccount(record.value);
      case 'session':
        return this.#session(record.value);
      case 'request':
        return this.#request(record.value);
      case 'room': {
        const { name, createdAtMs, invitedOnly } = record.value;
        return void this.#state.restoreRoom(name, createdAtMs, invitedOnly);
      }
      case 'invitation':
        return this.#state.restoreInvitation({ ...record.value, hash: keyOf(new ByteRange(record.value.hash)) });
      case 'deletedRoom':
        return this.#state.restoreDeletedRoom(record.value);
      case 'forgotten':
        return this.#room(record.value.room).messages.forget(record.value.sequence);
      case 'retention':
        return this.#state.retention.set(record.value.room, record.value.ageMs);
      case 'retentionTime':
        return void (this.#state.retention.nowMs = record.value.atMs);
      case 'retentionFloor':
        return this.#state.retention.addFloor(record.value);
      case 'membership':
        return this.#membership(record.value);
      case 'message':
        return this.#message(record.value.room, messageOf(record.value));
      default:
        throw invalid('a record of an unknown kind');
    }
  }

  #request({ requestId, outcome }: ContentOf<'request'>): void {
    this.#state.restoreRequest(keyOf(new ByteRange(requestId)), outcomeOf(outcome));
  }

  #session({ tokenHash, accountIndex, expiresAtMs }: ContentOf<'session'>): void {
    const account = this.#state.accountAt(accountIndex);
    if (account === undefined) throw invalid('a session of nobody');
    this.#state.restoreSession({ tokenHash: keyOf(new ByteRange(tokenHash)), account, expiresAtMs });
  }

  #membership({ room, name, read }: ContentOf<'membership'>): void {
    const account = this.#state.account(name);
    if (account === undefined) throw invalid('a membership of nobody');
    this.#state.addMember(this.#room(room), account.index, read);
  }

  #message(name: string, message: MessageRecord): void {
    const room = this.#room(name);
    const { sequence, index, id, from, text, atMs } = message;
    if (sequence !== room.messages.length + 1) throw invalid('messages out of order');
    const isSound = index > 0 && Math.max(index, atMs) <= Number.MAX_SAFE_INTEGER && id.length === idBytes;
    if (!isSound || from.length === 0 || !isText(from) || !isText(text)) throw invalid('a message that cannot be');
    this.#state.restoreMessage(room, message);
  }

  #room(name: string): Room {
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

function invalid(problem: string, facts: { readonly isNewer?: boolean } = {}) {
  return snapshotError('CHAT_SNAPSHOT_INVALID', { context: { problem, ...facts } });
}
