// Keeps what the user has typed in the browser's storage, so that neither a reload nor a move to another node loses it.
import { signal } from '@preact/signals';
import {
  draftIn,
  failuresMax,
  handedOver,
  nothing,
  parseWritten,
  verified,
  withDraft,
  withInput,
  type Note,
  type PendingInput,
  type Unsent,
  type Written,
} from '../../src/web/written.ts';
import { forgetOrRemember, remembered } from '../browser.ts';
import { readCookie, writeCookie } from './cookies.ts';
import { failureText, requestId } from './requests.ts';
import type { Session } from './session.ts';

export const writtenPrefix = 'grp-written ';
/** This cookie lists the latest moves whose input is known to be stored on the node that they led to. */
const arrivedCookie = 'grp-arrived';
/** The moves whose input is stored on this node. The cookie cannot tell, because all nodes of a host share it. */
const receivedKey = 'grp-received';
const movesMax = 8;

/**
 * Holds the user's drafts, the messages that no server has confirmed yet, and the reports of failed actions.
 * sender.ts does the sending.
 *
 * The contents are kept in localStorage until the user logs out, so they survive a reload and are shared between tabs.
 * Each account has its own key, so that the next user of the browser does not send them under a different name.
 *
 * A move to another node takes a copy along (`pack` and `receive`). The original stays here, because the move may fail.
 * It is discarded once this origin learns that the copy has arrived.
 */
export class Outbox {
  readonly #written = signal(nothing);
  /** The account whose contents are loaded. After a move, it is known before the session is. */
  #name: string | undefined;
  #session: Session | undefined;
  /** The changes that `attempt` is waiting for. */
  readonly #unanswered = new Set<{ readonly subject: string; readonly done: string }>();

  constructor() {
    // Adopt changes from other tabs of the same account.
    addEventListener('storage', ({ key, newValue }) => {
      if (this.#name === undefined || key !== writtenPrefix + this.#name) return;
      this.#written.value = parseWritten(newValue ?? undefined);
    });
  }

  /**
   * Adds the input that has come from another node to the outbox of the account `name`. The result is `known` if it was
   * added on this node earlier, and `unstored` if the browser's storage has refused it, so that a reload would lose it.
   */
  receive(input: PendingInput, name: string): 'stored' | 'known' | 'unstored' {
    noteArrived(input.arrived);
    this.#load(name);
    const received = remembered(receivedKey)?.split('.') ?? [];
    if (input.move !== undefined && received.includes(input.move)) return 'known';
    this.#write(withInput(this.#written.peek(), input));
    if (remembered(writtenPrefix + name) !== JSON.stringify(this.#written.peek())) return 'unstored';
    if (input.move !== undefined) {
      noteArrived([input.move]);
      forgetOrRemember(receivedKey, [...received, input.move].slice(-movesMax).join('.'));
    }
    return 'stored';
  }

  /** Loads the outbox of the user who has logged in. */
  open(session: Session): void {
    this.#load(session.name);
    this.#session = session;
    if (this.unsent.some(({ proof }) => proof !== undefined)) this.unsent = verified(this.unsent, session.proof);
  }

  #load(name: string): void {
    if (name === this.#name) return;
    this.#name = name;
    const written = parseWritten(remembered(writtenPrefix + name));
    if (written.move === undefined) this.#written.value = written;
    else if (arrivedMoves().includes(written.move)) this.#write(nothing);
    // The servers recognize a repeated message only for a limited time, so the user decides whether to send it again.
    else this.#written.value = { ...written, unsent: written.unsent.map((one) => ({ problem: handedOver, ...one })) };
  }

  get unsent(): readonly Unsent[] {
    return this.#written.value.unsent;
  }

  set unsent(unsent: readonly Unsent[]) {
    this.#write({ ...this.#written.peek(), unsent });
  }

  draft(room: string): string {
    return draftIn(this.#written.value, room);
  }

  setDraft(room: string, draft: string): void {
    this.#write(withDraft(this.#written.peek(), room, draft));
  }

  /** Records that the file in this line of a draft was uploaded for that draft. */
  noteUploaded(line: string): void {
    const written = this.#written.peek();
    this.#write({ ...written, uploaded: [...written.uploaded, this.#note(line)] });
  }

  isUploaded(line: string): boolean {
    return this.#ownTexts(this.#written.peek().uploaded).includes(line);
  }

  get failures(): readonly string[] {
    return this.#ownTexts(this.#written.value.failures);
  }

  /** Reports a failed action. The page shows the text until the user dismisses it. */
  fail(text: string): void {
    this.dismiss(text);
    const written = this.#written.peek();
    this.#write({ ...written, failures: [...written.failures, this.#note(text)].slice(-failuresMax) });
  }

  /** Runs a change. If it fails, this reports that as "`subject` is not `done`", and returns undefined. */
  async attempt<Result>(subject: string, done: string, work: () => Promise<Result>): Promise<Result | undefined> {
    const change = { subject, done };
    this.#unanswered.add(change);
    try {
      return await work();
    } catch (cause) {
      if (this.#unanswered.has(change)) this.fail(failureText(subject, done, cause));
      return undefined;
    } finally {
      this.#unanswered.delete(change);
    }
  }

  /** Reports the changes that have no response yet, because the page is about to be left and will never get one. */
  abandon(): void {
    for (const { subject, done } of this.#unanswered) {
      this.fail(`${subject} may not be ${done}: the page was left before a server responded.`);
    }
    this.#unanswered.clear();
  }

  dismiss(text: string): void {
    const written = this.#written.peek();
    this.#write({ ...written, failures: written.failures.filter((one) => one.text !== text) });
  }

  /**
   * Returns a copy of the contents for a move to another node. Unchanged contents keep their id, so that they arrive
   * only once if several tabs move to the same node.
   */
  pack(): PendingInput {
    const written = this.#written.peek();
    this.#write(written, written.move ?? requestId());
    const { name, proof, ticket } = this.#session ?? {};
    return { ...this.#written.peek(), name, proof, ticket, arrived: arrivedMoves() };
  }

  /** Discards the contents. This happens at logout, because other people may use this browser afterwards. */
  clear(): void {
    if (this.#name !== undefined) forgetOrRemember(writtenPrefix + this.#name, undefined);
    this.#name = this.#session = undefined;
    this.#written.value = nothing;
  }

  #note(text: string): Note {
    return { text, proof: this.#session?.proof ?? '' };
  }

  #ownTexts(notes: readonly Note[]): readonly string[] {
    return [...new Set(notes.filter(({ proof }) => proof === this.#session?.proof).map(({ text }) => text))];
  }

  #write(contents: Written, move?: string): void {
    const written = { ...contents, move };
    this.#written.value = written;
    if (this.#name !== undefined) forgetOrRemember(writtenPrefix + this.#name, JSON.stringify(written));
  }
}

function arrivedMoves(): readonly string[] {
  return readCookie(arrivedCookie)?.split('.') ?? [];
}

function noteArrived(moves: readonly string[]): void {
  if (moves.length > 0) {
    writeCookie(arrivedCookie, [...new Set([...arrivedMoves(), ...moves])].slice(-movesMax).join('.'));
  }
}
