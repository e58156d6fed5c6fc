/**
 * For programs whose members continue without a tracker, such as `@grp/messenger`.
 *
 * @module
 */
import {
  Deadlines,
  fraction,
  parseRecord,
  type Machine,
  type Millis,
  type NodeId,
  type Random,
  type Wake,
} from '@grp/core';
import type { Signer, TrackerCrypto } from './ports.ts';
import { isSigned } from './encoding.ts';
import {
  checkSuccession,
  majorityOf,
  signSuccession,
  successionBytes,
  type Succession,
  type SuccessionStatement,
  type SuccessionView,
} from './succession.ts';
import { utf8 } from '@grp/core/wire';
import { isWrong, listOf, nested, optional, pair, readShape, whole, type Shape, type ValueOf } from './wire/fields.ts';
import { commandShapes, idField, signatureField } from './wire/messages.ts';

export { relayBytesMax } from './client/client.ts';
export { fromBase64, randomBytes } from './encoding.ts';
export { LatencyHistogram, type LatencyBuckets } from './histogram.ts';
export { checkName, foldName, type Name, type NameProblem } from './names.ts';
export type { Succession, SuccessionStatement, SuccessionView } from './succession.ts';

/** An input of the machine. */
export type AgreementInput =
  /** The current view, from the tracker or from an agreement. */
  | { readonly type: 'view'; readonly view: SuccessionView }
  /** Whether the tracker can be reached. Agreements start only if it cannot. */
  | { readonly type: 'tracker'; readonly isThere: boolean }
  /** All members that do not respond. Replaces the previous list. */
  | { readonly type: 'suspects'; readonly members: readonly NodeId[] }
  /** `from` is the sender that the transport has verified. */
  | { readonly type: 'message'; readonly from: NodeId; readonly message: AgreementMessage };

/** `idle`: there is nothing to decide. `blocked`: only a minority responds, so the view cannot change. */
export type AgreementStatus = 'idle' | 'agreeing' | 'blocked';

/** An effect of the machine. The host performs effects in order. */
export type AgreementEffect =
  | { readonly type: 'send'; readonly to: NodeId; readonly message: AgreementMessage }
  /** Pass the succession to `TrackerClient.adopt`, and the new view to the machine. */
  | { readonly type: 'decided'; readonly succession: Succession }
  | { readonly type: 'status'; readonly status: AgreementStatus };

/** The options of the machine. */
export interface AgreementMachineOptions {
  readonly group: string;
  readonly self: NodeId;
  readonly signer: Signer;
  readonly crypto: TrackerCrypto;
  readonly random: Random;
  /** Longest time for one round (default 500 ms). It must be some round trips. */
  readonly roundMs?: Millis;
}

interface Accepted {
  readonly round: number;
  readonly removed: readonly NodeId[];
}

/** A round that this member leads. */
interface Lead {
  readonly round: number;
  readonly promises: Map<NodeId, Accepted | undefined>;
  /** Undefined until a majority has sent promises. */
  proposal: SuccessionStatement | undefined;
  readonly signatures: Map<NodeId, string>;
}

/** A decision is sent at most this many times to members that do not confirm it. */
const sendsMax = 20;
/** Decisions that are kept for members that have missed them. */
const historyMax = 8;
const roundMsDefault = 500;
/** Each failed attempt adds a round to the wait, up to this many. */
const backoffRoundsMax = 4;
const messageBytesMax = 262_144;

/**
 * Agrees with the other members of a view on the next view, while the tracker cannot be reached. It uses single-decree
 * Paxos (Lamport, "Paxos Made Simple", 2001) with one instance for each view. The members are the acceptors, and the
 * value is the list of removed members. Each acceptance is a signature, so a majority of them later proves the decision
 * to the tracker and others. Two successions of one view never differ, unless a member breaks the protocol. A crashed
 * member returns with a new id, so nothing must be stored on disk.
 */
export class AgreementMachine implements Machine<AgreementInput, AgreementEffect> {
  readonly #options: AgreementMachineOptions;
  readonly #roundMs: Millis;
  readonly #deadlines = new Deadlines<'round' | 'resend' | 'tell'>();
  /** Known decisions, newest last, for members that have missed them. */
  readonly #history: Succession[] = [];
  #effects: AgreementEffect[] = [];
  #now: Millis = 0;
  #view: SuccessionView = { number: 0, members: [] };
  #suspects: ReadonlySet<NodeId> = new Set();
  #isTrackerThere = true;
  #promised = 0;
  #accepted: Accepted | undefined;
  #lead: Lead | undefined;
  #attempt = 0;
  #status: AgreementStatus = 'idle';
  /** Members that have not confirmed the last decision. */
  #unaware = new Set<NodeId>();
  #sendCount = 0;

  constructor(options: AgreementMachineOptions) {
    this.#options = options;
    this.#roundMs = options.roundMs ?? roundMsDefault;
  }

  get status(): AgreementStatus {
    return this.#status;
  }

  step(inputs: readonly (AgreementInput | Wake)[], now: Millis): readonly AgreementEffect[] {
    this.#now = now;
    for (const input of inputs) this.#take(input);
    for (let due = this.#deadlines.takeDue(now); due !== undefined; due = this.#deadlines.takeDue(now)) {
      if (due === 'round') this.#prepare();
      else if (due === 'resend') this.#resend();
      else this.#sendDecision();
    }
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#deadlines.earliest();
  }

  #take(input: AgreementInput | Wake): void {
    if (input.type === 'wake') return;
    if (input.type === 'message') return this.#receive(input.from, input.message);
    if (input.type === 'tracker') this.#isTrackerThere = input.isThere;
    else if (input.type === 'suspects') this.#suspects = new Set(input.members);
    else if (input.view.number <= this.#view.number) return;
    else {
      this.#view = input.view;
      this.#promised = 0;
      this.#accepted = undefined;
      this.#lead = undefined;
      this.#attempt = 0;
      this.#deadlines.delete('round');
    }
    this.#consider();
  }

  /** Starts an agreement if there is something to decide and a majority responds. */
  #consider(): void {
    const { members } = this.#view;
    const gone = members.filter(({ id }) => this.#suspects.has(id)).length;
    const isMember = members.some(({ id }) => id === this.#options.self);
    const isNeeded = !this.#isTrackerThere && gone > 0 && isMember;
    const isPossible = members.length - gone >= majorityOf(members.length);
    this.#setStatus(isNeeded ? (isPossible ? 'agreeing' : 'blocked') : 'idle');
    if (!isNeeded || !isPossible) {
      this.#deadlines.delete('round');
      this.#lead = undefined;
    } else if (this.#lead === undefined && this.#deadlines.get('round') === undefined) {
      this.#deadlines.set('round', this.#now + this.#waitMs());
    }
  }

  /**
   * The first running member starts at once. Each later one waits one round longer, so that two rarely start together.
   */
  #waitMs(): Millis {
    const responding = this.#view.members.filter(({ id }) => !this.#suspects.has(id));
    const rank = responding.findIndex(({ id }) => id === this.#options.self);
    const jitter = (rank + this.#attempt) * this.#roundMs * fraction(this.#options.random);
    return (rank + Math.min(this.#attempt, backoffRoundsMax)) * this.#roundMs + jitter;
  }

  #prepare(): void {
    const { members } = this.#view;
    const rank = members.findIndex(({ id }) => id === this.#options.self);
    const past = Math.max(this.#promised, this.#lead?.round ?? 0);
    // Different members use different round numbers.
    const round = (Math.floor(past / members.length) + 1) * members.length + rank;
    this.#lead = { round, promises: new Map(), proposal: undefined, signatures: new Map() };
    this.#attempt++;
    this.#deadlines.set('round', this.#now + 2 * this.#roundMs + this.#waitMs());
    this.#deadlines.set('resend', this.#now + this.#roundMs / 2);
    this.#broadcast({ type: 'prepare', base: this.#view.number, round });
  }

  /** Asks the members again that have not responded in this round. */
  #resend(): void {
    const lead = this.#lead;
    if (lead === undefined) return;
    const { round, proposal, promises, signatures } = lead;
    const { number: base, members } = this.#view;
    const responded: ReadonlyMap<NodeId, unknown> = proposal === undefined ? promises : signatures;
    for (const { id } of members) {
      if (responded.has(id) || this.#suspects.has(id)) continue;
      if (proposal === undefined) this.#send(id, { type: 'prepare', base, round });
      else this.#send(id, { type: 'accept', base, round, removed: proposal.removed });
    }
    this.#deadlines.set('resend', this.#now + this.#roundMs / 2);
  }

  #receive(from: NodeId, message: AgreementMessage): void {
    if (message.type === 'decided') return this.#onDecided(from, message.succession);
    if (message.type === 'learned') {
      if (message.base === this.#history.at(-1)?.base) this.#unaware.delete(from);
      return;
    }
    if (message.base !== this.#view.number) {
      const succession = this.#history.find(({ base }) => base === message.base);
      if (succession !== undefined) this.#send(from, { type: 'decided', base: message.base, succession });
      return;
    }
    if (!this.#view.members.some(({ id }) => id === from)) return;
    if (message.type === 'prepare') this.#onPrepare(from, message.round);
    else if (message.type === 'accept') this.#onAccept(from, message.round, message.removed);
    else if (message.type === 'promise') this.#onPromise(from, message.round, message.accepted);
    else if (message.type === 'accepted') this.#onAccepted(from, message.round, message.signature);
    else this.#onRefuse(message.round, message.promised);
  }

  #onPrepare(from: NodeId, round: number): void {
    const { number: base } = this.#view;
    if (round < this.#promised) return this.#send(from, { type: 'refuse', base, round, promised: this.#promised });
    this.#promised = round;
    this.#send(from, { type: 'promise', base, round, ...(this.#accepted && { accepted: this.#accepted }) });
  }

  #onPromise(from: NodeId, round: number, accepted: Accepted | undefined): void {
    const lead = this.#lead;
    if (lead?.round !== round || lead.proposal !== undefined) return;
    lead.promises.set(from, accepted);
    if (lead.promises.size < majorityOf(this.#view.members.length)) return;
    let last: Accepted | undefined;
    for (const other of lead.promises.values()) {
      if (other !== undefined && other.round > (last?.round ?? -1)) last = other;
    }
    // A value that may already be decided must be proposed again, even if this member now suspects others.
    const removed = last?.removed ?? this.#view.members.flatMap(({ id }) => (this.#suspects.has(id) ? [id] : []));
    if (removed.length === 0) return; // all members respond again
    lead.proposal = this.#statement(round, removed);
    this.#broadcast({ type: 'accept', base: this.#view.number, round, removed });
  }

  #onAccept(from: NodeId, round: number, removed: readonly NodeId[]): void {
    const { number: base, members } = this.#view;
    if (round < this.#promised) return this.#send(from, { type: 'refuse', base, round, promised: this.#promised });
    const gone = new Set(removed);
    const inOrder = members.filter(({ id }) => gone.has(id)).map(({ id }) => id);
    // A valid proposal contains only members of the view, in its order. A member must accept the list even if it is on
    // this list itself. Otherwise, after a wrong suspicion, too few members might accept.
    if (removed.length === 0 || inOrder.join() !== removed.join()) return;
    this.#promised = round;
    this.#accepted = { round, removed };
    const signature = signSuccession(this.#statement(round, removed), this.#options.signer);
    this.#send(from, { type: 'accepted', base, round, signature });
  }

  #onAccepted(from: NodeId, round: number, signature: string): void {
    const { crypto } = this.#options;
    const lead = this.#lead;
    const { members } = this.#view;
    const key = members.find(({ id }) => id === from)?.key;
    if (lead?.round !== round || lead.proposal === undefined || key === undefined) return;
    if (!isSigned(crypto, key, successionBytes(lead.proposal), signature)) return;
    lead.signatures.set(from, signature);
    if (lead.signatures.size < majorityOf(members.length)) return;
    this.#decide({ ...lead.proposal, signatures: [...lead.signatures] });
  }

  #onRefuse(round: number, promised: number): void {
    if (this.#lead?.round !== round) return;
    this.#promised = Math.max(this.#promised, promised);
    this.#lead = undefined;
    this.#deadlines.set('round', this.#now + this.#waitMs());
  }

  #onDecided(from: NodeId, succession: Succession): void {
    const isKnown = succession.base < this.#view.number || this.#history.at(-1)?.base === succession.base;
    if (!isKnown) {
      const verdict = checkSuccession(succession, this.#view, this.#options.crypto);
      if (succession.group !== this.#options.group || verdict !== 'valid') return;
      this.#decide(succession);
    }
    this.#send(from, { type: 'learned', base: succession.base });
  }

  #decide(succession: Succession): void {
    const { self } = this.#options;
    this.#lead = undefined;
    this.#deadlines.delete('round');
    this.#history.push(succession);
    if (this.#history.length > historyMax) this.#history.shift();
    const gone = new Set(succession.removed);
    const others = this.#view.members.filter(({ id }) => id !== self && !gone.has(id));
    this.#unaware = new Set(others.map(({ id }) => id));
    this.#sendCount = 0;
    this.#effects.push({ type: 'decided', succession });
    this.#sendDecision();
  }

  /** Each member that knows the decision sends it to others, because the one that decided may have crashed. */
  #sendDecision(): void {
    const succession = this.#history.at(-1);
    if (succession === undefined || this.#unaware.size === 0 || this.#sendCount >= sendsMax) return;
    for (const to of this.#unaware) this.#send(to, { type: 'decided', base: succession.base, succession });
    this.#sendCount++;
    this.#deadlines.set('tell', this.#now + this.#roundMs);
  }

  #statement(round: number, removed: readonly NodeId[]): SuccessionStatement {
    const { number: base } = this.#view;
    return { group: this.#options.group, base, number: base + 1, removed, round };
  }

  #setStatus(status: AgreementStatus): void {
    if (status === this.#status) return;
    this.#status = status;
    this.#effects.push({ type: 'status', status });
  }

  /** Sends to all members that are not suspected, and handles the message itself at once. */
  #broadcast(message: AgreementMessage): void {
    for (const { id } of this.#view.members) if (!this.#suspects.has(id)) this.#send(id, message);
  }

  #send(to: NodeId, message: AgreementMessage): void {
    if (to === this.#options.self) this.#receive(to, message);
    else this.#effects.push({ type: 'send', to, message });
  }
}

const removedField = listOf(idField, 256);

const successionShape = { ...commandShapes.adopt, signatures: listOf(pair(idField, signatureField), 1_024) };

const shapes = {
  prepare: { base: whole(), round: whole() },
  promise: { base: whole(), round: whole(), accepted: optional(nested({ round: whole(), removed: removedField })) },
  accept: { base: whole(), round: whole(), removed: removedField },
  accepted: { base: whole(), round: whole(), signature: signatureField },
  /** The member has promised a higher round, from which the receiver can continue. */
  refuse: { base: whole(), round: whole(), promised: whole() },
  decided: { base: whole(), succession: nested(successionShape) },
  learned: { base: whole() },
} as const;

type Kind = keyof typeof shapes;

/** The messages with which members agree on a view without the tracker. */
export type AgreementMessage = { [K in Kind]: { readonly type: K } & ValueOf<(typeof shapes)[K]> }[Kind];

/** Encodes a message, for a transport that verifies the sender. */
export function encodeAgreement(message: AgreementMessage): Uint8Array {
  return utf8(JSON.stringify({ v: 1, ...message }));
}

/** Undefined if the bytes are not a message. Never throws. */
export function decodeAgreement(bytes: Uint8Array): AgreementMessage | undefined {
  const object = bytes.length > messageBytesMax ? undefined : parseRecord(bytes);
  const type = object?.['type'];
  if (object?.['v'] !== 1 || typeof type !== 'string' || !Object.hasOwn(shapes, type)) return undefined;
  const body = readShape(shapes[type as Kind] as Shape, object);
  return isWrong(body) ? undefined : ({ type, ...body } as AgreementMessage);
}
