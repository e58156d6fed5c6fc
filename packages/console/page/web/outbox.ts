import { signal } from '@preact/signals';
import { draftIn, withDraft, parseWritten, type PendingInput, type Unsent, type Written } from '../../src/web/place.ts';
import { forgetOrRemember, remembered } from '../browser.ts';
import type { Session } from './session.ts';

const nothing: Written = { drafts: {}, unsent: [] };
const keyOf = (name: string): string => `grp-written ${name}`;

/**
 * What the logged-in person has written and no server has confirmed. The browser keeps it for each account until the
 * logout, so that it survives a reload, and nobody else can send it.
 */
export class Outbox {
  readonly #written = signal(nothing);
  #session: Session | undefined;
  #pendingInput: PendingInput | undefined;

  /** @param pendingInput what another node's page could not send */
  constructor(pendingInput: PendingInput | undefined) {
    this.#pendingInput = pendingInput;
    // Another tab of the same account has changed it. If that tab has moved to another node, this one keeps its copy.
    addEventListener('storage', ({ key, newValue }) => {
      if (this.#session === undefined || key !== keyOf(this.#session.name) || newValue === null) return;
      this.#written.value = parseWritten(newValue);
    });
  }

  /** Somebody has logged in. */
  open(session: Session): void {
    if (this.#pendingInput !== undefined) unpack(this.#pendingInput, session);
    this.#pendingInput = undefined;
    if (session.name !== this.#session?.name) this.#written.value = parseWritten(remembered(keyOf(session.name)));
    this.#session = session;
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

  /** What the page takes along to another node. Nothing stays here, because it would be old when the page returns. */
  pack(): PendingInput {
    const pendingInput = { name: this.#session?.name, proof: this.#session?.proof, ...this.#written.peek() };
    this.clear();
    return pendingInput;
  }

  /** Also before the logout, because others may use this browser afterwards. */
  clear(): void {
    if (this.#session !== undefined) forgetOrRemember(keyOf(this.#session.name), undefined);
    this.#session = undefined;
    this.#written.value = nothing;
  }

  #write(written: Written): void {
    this.#written.value = written;
    if (this.#session !== undefined) forgetOrRemember(keyOf(this.#session.name), JSON.stringify(written));
  }
}

/** Adds what came from another node to what the browser has kept for its author. */
function unpack({ name: author, proof, drafts, unsent }: PendingInput, session: Session): void {
  const name = author ?? session.name;
  const isProven = proof !== undefined && proof === session.proof;
  // Anybody can make a link with messages. So without a proof, a person has to send them.
  const problem = 'this page has moved to another node.';
  const kept = parseWritten(remembered(keyOf(name)));
  const written: Written = {
    drafts: { ...kept.drafts, ...drafts },
    unsent: [...kept.unsent, ...(isProven ? unsent : unsent.map((one) => ({ problem, ...one })))],
  };
  forgetOrRemember(keyOf(name), JSON.stringify(written));
}
