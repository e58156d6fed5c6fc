// Sends the chat messages in the outbox (outbox.ts) in order, and retries after transient errors. Each message keeps
// its id, by which the servers recognize a repeat.
import type { Message } from '../../src/web/messages.ts';
import type { Unsent } from '../../src/web/written.ts';
import type { Outbox } from './outbox.ts';
import { pause, type ApiError } from './requests.ts';
import type { SessionStore } from './session.ts';

/** Called when a server has stored a message that was sent to `room`, just before it leaves the outbox. */
type OnConfirmed = (room: string, message: Message) => void;
/** Called when a server has refused a message for good. */
type OnRefused = (one: Unsent, problem: string) => void;

export class Sender {
  readonly #sessions: SessionStore;
  readonly #outbox: Outbox;
  readonly #onConfirmed: OnConfirmed;
  readonly #onRefused: OnRefused;
  #isDelivering = false;
  /** The ids of the messages that were in the outbox at the last call of `deliverLeftOver`. */
  #unsentAtLastPoll = new Set<string>();

  constructor(sessions: SessionStore, outbox: Outbox, onConfirmed: OnConfirmed, onRefused: OnRefused) {
    this.#sessions = sessions;
    this.#outbox = outbox;
    this.#onConfirmed = onConfirmed;
    this.#onRefused = onRefused;
  }

  /** Queues a refused message again, with the same id. */
  sendAgain(one: Unsent): void {
    this.#drop(one);
    this.send({ ...one, problem: undefined });
  }

  /** Moves a refused message back into the draft of its room. */
  edit(one: Unsent): void {
    this.#drop(one);
    const draft = this.#outbox.draft(one.room);
    this.#outbox.setDraft(one.room, draft === '' ? one.text : `${one.text}\n${draft}`);
  }

  send(one: Unsent): void {
    this.#outbox.unsent = [...this.#outbox.unsent, one];
    void this.deliver();
  }

  /**
   * Sends the messages in the outbox one at a time, so that they keep their order. Each is retried until a server
   * confirms it or refuses it permanently, or the session ends. A refused message stays in the outbox with its
   * `problem`, and does not block later ones.
   */
  async deliver(): Promise<void> {
    if (this.#isDelivering || !this.#sessions.session.value) return;
    this.#isDelivering = true;
    const next = (): Unsent | undefined =>
      this.#outbox.unsent.find(({ problem, proof }) => (problem ?? proof) === undefined);
    for (let one = next(); one !== undefined; one = next()) {
      const { id, room, text, incarnation } = one;
      try {
        const request = { method: 'POST', body: { id, room, text }, incarnation } as const;
        const message = await this.#sessions.ask<Message>('/api/messages', request);
        this.#onConfirmed(room, message);
        this.#drop(one);
      } catch (cause) {
        const { isPassing, message: problem, code } = cause as ApiError;
        if (code === 'CHAT_NOT_LOGGED_IN') break; // it is sent after the next login
        if (isPassing) await pause();
        else {
          this.#outbox.unsent = this.#outbox.unsent.map((other) => (other.id === id ? { ...other, problem } : other));
          this.#onRefused(one, problem);
        }
      }
    }
    this.#isDelivering = false;
  }

  /**
   * Sends messages that a closed tab may have left in the shared outbox. A message is treated as left over if it is
   * there at two consecutive polls. If the other tab is in fact still sending it, the servers deduplicate it by its id.
   */
  deliverLeftOver(): void {
    const ids = this.#outbox.unsent.map(({ id }) => id);
    if (ids.some((id) => this.#unsentAtLastPoll.has(id))) void this.deliver();
    this.#unsentAtLastPoll = new Set(ids);
  }

  #drop(one: Unsent): void {
    this.#outbox.unsent = this.#outbox.unsent.filter(({ id }) => id !== one.id);
  }
}
