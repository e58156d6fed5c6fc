import { encodeShape } from '@grp/core/internal';
import { Command } from '../src/log-messages.ts';
import type { Outcome } from '../src/model.ts';
import { StateRestorer } from '../src/snapshot.ts';
import type { ChatState } from '../src/state.ts';

export type ChangeInit = Command['change'];

/** 16 bytes that name a request. */
export function requestId(number: number): Uint8Array {
  const id = new Uint8Array(16);
  new DataView(id.buffer).setUint32(12, number);
  return id;
}

/** The hash of a token, which here is just bytes. */
export function tokenOf(name: string): Uint8Array {
  const hash = new Uint8Array(32);
  hash.set(new TextEncoder().encode(name));
  return hash;
}

export function encode(id: Uint8Array, atMs: number, change: ChangeInit): Uint8Array {
  return encodeShape(Command, { requestId: id, atMs, change });
}

/** A log with one writer: each change gets the next index, its own request id and one more millisecond. */
export class Script {
  readonly log: Uint8Array[] = [];
  readonly state: ChatState;

  constructor(state: ChatState) {
    this.state = state;
  }

  do(change: ChangeInit, id = requestId(this.log.length + 1)): Outcome {
    const entry = encode(id, 1_000 + this.log.length, change);
    this.log.push(entry);
    return this.state.apply(this.log.length, entry);
  }

  /** Registers and logs in; the token is the name. */
  arrive(name: string): void {
    this.do({ case: 'register', value: { name, passwordHash: `hash of ${name}` } });
    const account = this.state.account(name);
    const index = account?.index ?? 0;
    const login = {
      name,
      tokenHash: tokenOf(name),
      expiresAtMs: 1_000_000,
      accountIndex: index,
      passwordIndex: index,
    };
    this.do({ case: 'login', value: login });
  }

  send(name: string, room: string, text: string, id?: Uint8Array): Outcome {
    return this.do({ case: 'send', value: { tokenHash: tokenOf(name), room, text } }, id);
  }

  texts(room: string): readonly string[] {
    return [...(this.state.room(room)?.messages ?? [])].map(({ text }) => text);
  }
}

/** Restores a state from the chunks of `captureState`. */
export function restoreState(chunks: Iterable<Uint8Array>): ChatState {
  const restorer = new StateRestorer();
  for (const chunk of chunks) restorer.push(chunk);
  return restorer.finish();
}

/** Everything that a state holds, as plain data. */
export function factsOf(state: ChatState): unknown {
  return {
    head: [state.version, state.appliedIndex, state.nowMs, state.sizeBytes, state.sequenceFloor],
    accounts: [...state.accounts()],
    sessions: [...state.sessions()].map(({ tokenHash, account, expiresAtMs }) => [
      tokenHash,
      account.index,
      expiresAtMs,
    ]),
    rooms: [...state.rooms()].map(({ members, messages, ...room }) => ({
      ...room,
      members: [...members],
      messages: [...messages],
      counts: [
        messages.length,
        messages.forgotten,
        messages.forgottenSkipped,
        messages.deletedCount,
        messages.textBytes,
      ],
    })),
    invitations: [...state.invitations()],
    deleted: [state.deletedMessages, ...state.deletedRooms()],
    retention: [state.retention.nowMs, ...state.retention.ages, ...state.retention.floors],
    requests: [...state.requests()],
  };
}
