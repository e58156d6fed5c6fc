// Connects the chat's state to a replicated log. The rules of the chat are in `ChatState` (state.ts). This file wraps
// that state in the interface that a log expects: apply a command, take a snapshot, restore a snapshot.
//
// It also tells listeners about new messages, which is how a server feeds its clients' streams. Listeners are
// registered here rather than on the state, because restoring a snapshot replaces the state object.
import type { Cancel, SizedState } from '@grp/core';
import { checkValue, guarded, is, warn } from '@grp/core/internal';
import { stateConfig, type StateConfig } from './config.ts';
import { sizedChat } from './fullness.ts';
import type { Outcome, Room } from './model.ts';
import { encodeOutcome } from './hot-codec.ts';
import { captureState, StateRestorer } from './snapshot.ts';
import { ChatState } from './state.ts';
import type { ChatView } from './view.ts';

const whole = is.whole();

/** Identifies a message that was just applied. Read the message with `room.messages.at(sequence)`. */
export interface AppliedMessage {
  readonly room: Room;
  readonly sequence: number;
}

/**
 * The chat as the state machine of a replicated log. It is deterministic: the same commands at the same indexes give
 * the same responses and the same snapshot on every server. If a listener throws or rejects, the error is reported as a
 * process warning.
 */
export class ChatMachine {
  readonly #messageListeners = new Set<(applied: AppliedMessage) => void>();
  /** The listeners of `follow`, by room name. */
  readonly #followers = new Map<string, Set<(room: Room) => void>>();
  readonly #restoreListeners = new Set<() => void>();
  /** Tells the log to pass snapshots to `restore` piece by piece, so that a whole snapshot is never in memory. */
  readonly inPieces = true;
  /**
   * Reports how much memory the chat uses and how much a command would add, so that the log's leader can refuse
   * commands that would not fit into the memory of its servers.
   */
  readonly sized: SizedState = sizedChat(() => this.#state);
  #state: ChatState;
  #restorer: StateRestorer;

  constructor(config: Partial<StateConfig> = {}) {
    this.#state = new ChatState(config);
    this.#restorer = new StateRestorer(config);
  }

  /** The current state, for reading. `restore` replaces this object, so do not keep a reference to it. */
  get view(): ChatView {
    return this.#state;
  }

  /** Applies the committed log entry at `index`, and returns its encoded outcome, which may be a refusal. */
  apply(command: Uint8Array, index: number): Uint8Array {
    checkValue('ChatMachine.apply', 'command', command, is.bytes);
    checkValue('ChatMachine.apply', 'index', index, whole);
    const outcome = this.#state.apply(index, command);
    // Only a sent message has a `sequence`. A retry returns the original outcome, with an earlier index, and must not
    // notify the listeners again.
    if (outcome.ok && outcome.index === index && outcome.sequence !== undefined) this.#notify(outcome);
    return encodeOutcome(outcome);
  }

  /**
   * Call this when the log applies an entry that raises its format level. It raises `view.version` to the newest
   * version of the chat's format (1, 2 or 4) that does not exceed `level`. The version changes what later entries do,
   * so every replica must call this at the same position in the log.
   */
  raiseLevel(level: number): void {
    checkValue('ChatMachine.raiseLevel', 'level', level, is.whole({ max: Infinity }));
    this.#state.raise(level);
  }

  /**
   * Replaces the limits. Every server must call this at the same position in the log, because the limits affect the
   * outcome of commands.
   * @throws GrpError CONFIG_INVALID
   */
  setLimits(limits: Partial<StateConfig>): void {
    this.#state.limits = stateConfig.resolve(limits);
  }

  /** Returns a snapshot of the current state, in pieces. Commands may be applied while the pieces are being read. */
  snapshot(): Iterable<Uint8Array> {
    return captureState(this.#state);
  }

  /**
   * Restores a snapshot from pieces of any size. The state is replaced only after the last piece.
   * @throws GrpError CHAT_SNAPSHOT_INVALID, in which case the state is unchanged
   */
  restore(piece: Uint8Array, position: { readonly isFirst: boolean; readonly isLast: boolean }): void {
    checkValue('ChatMachine.restore', 'piece', piece, is.bytes);
    checkValue('ChatMachine.restore', 'position', position, is.recordOf(is.anything));
    const { isFirst, isLast } = position;
    if (isFirst) this.#restorer = new StateRestorer(this.#state.limits);
    this.#restorer.push(piece);
    if (!isLast) return;
    const state = this.#restorer.finish();
    state.inherit(this.#state);
    this.#state = state;
    this.#restorer = new StateRestorer(this.#state.limits);
    for (const listener of this.#restoreListeners) listener();
  }

  /** Calls the listener after each new message in any room. Returns a function that removes the listener. */
  onMessage(listener: (applied: AppliedMessage) => void): Cancel {
    const own = guardedListener('onMessage', listener);
    this.#messageListeners.add(own);
    return () => void this.#messageListeners.delete(own);
  }

  /**
   * Calls the listener after each new message in one room. Returns a function that removes the listener.
   * @param room the room's name in the state, such as `general`, or `@3:17` for a conversation
   */
  follow(room: string, listener: (room: Room) => void): Cancel {
    checkValue('ChatMachine.follow', 'room', room, is.string);
    const own = guardedListener('follow', listener);
    const followers = this.#followers.get(room) ?? new Set();
    this.#followers.set(room, followers.add(own));
    return () => {
      followers.delete(own);
      if (followers.size === 0 && this.#followers.get(room) === followers) this.#followers.delete(room);
    };
  }

  /**
   * Calls the listener after a snapshot has replaced the state. Messages that arrive in a snapshot are not reported to
   * `onMessage` or `follow`, so the listener should read the rooms that it follows again.
   */
  onRestored(listener: () => void): Cancel {
    const own = guardedListener('onRestored', listener);
    this.#restoreListeners.add(own);
    return () => void this.#restoreListeners.delete(own);
  }

  #notify({ room: name = '', sequence = 0 }: Extract<Outcome, { ok: true }>): void {
    const followers = this.#followers.get(name);
    if (followers === undefined && this.#messageListeners.size === 0) return;
    const room = this.#state.room(name);
    if (room === undefined) return;
    for (const listener of this.#messageListeners) listener({ room, sequence });
    for (const listener of followers ?? []) listener(room);
  }
}

/** Calls `ChatState.skipSequences` on the state of a machine that no server is using. */
export function skipLostSequences(machine: ChatMachine, floorAfter: (highest: number) => number): void {
  (machine.view as ChatState).skipSequences(floorAfter);
}

/** Wraps a listener so that its errors become warnings instead of interrupting the state machine. */
function guardedListener<Args extends readonly unknown[]>(method: string, listener: (...args: Args) => void) {
  checkValue(`ChatMachine.${method}`, 'listener', listener, is.function);
  return guarded(warn, `A listener of ChatMachine.${method}`, listener);
}
