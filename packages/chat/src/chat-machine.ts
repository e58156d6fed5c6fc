import type { Cancel } from '@grp/core';
import { checkValue, guarded, is, warn, type SizedState } from '@grp/core/edge';
import { stateConfig, type StateConfig } from './config.ts';
import { sizedChat } from './fullness.ts';
import type { Outcome, Room } from './model.ts';
import { encodeOutcome } from './hot-codec.ts';
import { captureState, StateRestorer } from './snapshot.ts';
import { ChatState } from './state.ts';
import type { ChatView } from './view.ts';

const whole = is.whole();

/** A message that was just applied: `room.messages.at(sequence)`. */
export interface AppliedMessage {
  readonly room: Room;
  readonly sequence: number;
}

/**
 * The chat as the state machine of a replicated log. The same commands at the same indices give the same responses and
 * the same snapshot on every server. If a listener throws an error or rejects, this becomes a process warning.
 */
export class ChatMachine {
  readonly #messages = new Set<(applied: AppliedMessage) => void>();
  /** Listeners by room. */
  readonly #followers = new Map<string, Set<(room: Room) => void>>();
  readonly #restored = new Set<() => void>();
  /** Snapshots are restored piece by piece, so they are never in memory as a whole. */
  readonly inPieces = true;
  /** The size of the chat and of its commands, for a log whose leader keeps it within the memory of its servers. */
  readonly sized: SizedState = sizedChat(() => this.#state);
  #state: ChatState;
  #restorer: StateRestorer;

  constructor(config: Partial<StateConfig> = {}) {
    this.#state = new ChatState(config);
    this.#restorer = new StateRestorer(config);
  }

  /** The current state. After `restore`, it is another object. */
  get view(): ChatView {
    return this.#state;
  }

  apply(command: Uint8Array, index: number): Uint8Array {
    checkValue('ChatMachine.apply', 'command', command, is.bytes);
    checkValue('ChatMachine.apply', 'index', index, whole);
    const outcome = this.#state.apply(index, command);
    // A repeated command has the outcome of the first one, whose message was already reported.
    if (outcome.ok && outcome.index === index && outcome.sequence !== undefined) this.#notify(outcome);
    return encodeOutcome(outcome);
  }

  /**
   * Call it when the log applies the entry that raises its format level. From then on, `view.version` is at least this
   * level, and releases that cannot read it refuse the snapshots.
   */
  raiseLevel(level: number): void {
    checkValue('ChatMachine.raiseLevel', 'level', level, is.whole({ max: Infinity }));
    this.#state.raise(level);
  }

  /**
   * Replaces the limits. Every server must call it at the same place in the log.
   * @throws GrpError CONFIG_INVALID
   */
  setLimits(limits: Partial<StateConfig>): void {
    this.#state.limits = stateConfig.resolve(limits);
  }

  /** Returns the current state in pieces. They can be read while later commands are applied. */
  snapshot(): Iterable<Uint8Array> {
    return captureState(this.#state);
  }

  /**
   * Restores a snapshot from pieces of any size. The state changes only after the last piece.
   * @throws GrpError CHAT_SNAPSHOT_INVALID; the state is then as before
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
    for (const listener of this.#restored) listener();
  }

  onMessage(listener: (applied: AppliedMessage) => void): Cancel {
    const own = guardedListener('onMessage', listener);
    this.#messages.add(own);
    return () => void this.#messages.delete(own);
  }

  /** Calls the listener after each new message in a room. */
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

  /** Calls the listener when a snapshot has replaced the state. Then check the followed rooms again. */
  onRestored(listener: () => void): Cancel {
    const own = guardedListener('onRestored', listener);
    this.#restored.add(own);
    return () => void this.#restored.delete(own);
  }

  #notify({ room: name = '', sequence = 0 }: Extract<Outcome, { ok: true }>): void {
    const followers = this.#followers.get(name);
    if (followers === undefined && this.#messages.size === 0) return;
    const room = this.#state.room(name);
    if (room === undefined) return;
    for (const listener of this.#messages) listener({ room, sequence });
    for (const listener of followers ?? []) listener(room);
  }
}

function guardedListener<Args extends readonly unknown[]>(method: string, listener: (...args: Args) => void) {
  checkValue(`ChatMachine.${method}`, 'listener', listener, is.function);
  return guarded(warn, `A listener of ChatMachine.${method}`, listener);
}
