// Lets the members of a group remove failed members while the tracker is unreachable.
//
// Normally the tracker issues each view, the numbered list of a group's members. Without it, the members of view b run
// one instance of single-decree Paxos to agree on who is missing from view b + 1. Every member is an acceptor, and any
// member can act as the proposer, which is said to "lead" a round:
//
//   leader                                other members
//     | -- prepare {round} ---------------> |
//     | <- promise {round, accepted?} ----- |   from a majority
//     | -- accept {round, removed} -------> |
//     | <- accepted {round, signature} ---- |   from a majority
//     | -- decided {succession} ----------> |
//     | <- learned ------------------------ |
//
// A member that has promised a higher round answers `prepare` or `accept` with `refuse`. Every message carries b as
// `base`. The decision together with its signatures is called a "succession" (succession.ts). The names of the Paxos
// messages and roles follow Lamport, "Paxos Made Simple" (2001).
//
// The machine does no I/O. Its host, such as group-session.ts in the messenger, supplies the views and the suspected
// members, and carries the messages. See also "Views without the tracker" in PROTOCOL.md.
import { Deadlines, type Machine, type Millis, type NodeId, type Random, type Wake } from '@grp/core';
import { fraction, parseRecord, utf8 } from '@grp/core/internal';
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
import { isWrong, listOf, nested, optional, pair, readShape, whole, type Shape, type ValueOf } from './wire/fields.ts';
import { commandShapes, idField, signatureField } from './wire/messages.ts';

// Other parts of this package that such programs need.

/** An input of `AgreementMachine`. */
export type AgreementInput =
  /** The current view, from the tracker or from an agreement. */
  | { readonly type: 'view'; readonly view: SuccessionView }
  /** Whether the tracker is reachable. An agreement starts only while it is not. */
  | { readonly type: 'tracker'; readonly isThere: boolean }
  /** All members that are suspected to have failed. This replaces the previous list. */
  | { readonly type: 'suspects'; readonly members: readonly NodeId[] }
  /** A message from another member. The transport must have authenticated `from`. */
  | { readonly type: 'message'; readonly from: NodeId; readonly message: AgreementMessage };

/**
 * - `idle`: there is nothing to decide.
 * - `agreeing`: this member is trying to remove the suspected members.
 * - `blocked`: the members that still respond are not a majority, so the view cannot change.
 */
export type AgreementStatus = 'idle' | 'agreeing' | 'blocked';

/** An action that `AgreementMachine` asks its host to perform. The host must perform effects in order. */
export type AgreementEffect =
  | { readonly type: 'send'; readonly to: NodeId; readonly message: AgreementMessage }
  /** The members have agreed. Pass the succession to `TrackerClient.adopt`, and the resulting view to the machine. */
  | { readonly type: 'decided'; readonly succession: Succession }
  | { readonly type: 'status'; readonly status: AgreementStatus };

/** The options of `AgreementMachine`. */
export interface AgreementMachineOptions {
  readonly group: string;
  readonly self: NodeId;
  readonly signer: Signer;
  readonly crypto: TrackerCrypto;
  readonly random: Random;
  /** The time that one round is expected to take at most (default 500 ms). Allow for several network round trips. */
  readonly roundMs?: Millis;
}

/** A proposal that a member has accepted. */
interface Accepted {
  readonly round: number;
  readonly removed: readonly NodeId[];
}

/** A round that this member leads. */
interface Lead {
  readonly round: number;
  /** The members that have promised this round, each with the last proposal that it had accepted, if any. */
  readonly promises: Map<NodeId, Accepted | undefined>;
  /** Undefined until a majority has sent promises. */
  proposal: SuccessionStatement | undefined;
  /** The signatures of the members that have accepted `proposal`. */
  readonly signatures: Map<NodeId, string>;
}

/** How many times a decision is sent to a member that does not acknowledge it. */
const sendsMax = 20;
/** How many past decisions are kept for members that have missed them. */
const historyMax = 8;
const roundMsDefault = 500;
/** The backoff between rounds grows by `roundMs` with each failed attempt, up to this multiple of `roundMs`. */
const backoffRoundsMax = 4;
const messageBytesMax = 262_144;

/**
 * Agrees with the other members of a view on the next view, while the tracker is unreachable.
 *
 * It runs one instance of single-decree Paxos for each view. Its value is the list of members to remove. Each member
 * signs the proposal that it accepts, so a majority of signatures later proves the decision to the tracker and to other
 * members. All successions of one view remove the same members, unless a member violates the protocol.
 *
 * Promises need not be stored on disk, because a member that crashes comes back with a new id.
 */
export class AgreementMachine implements Machine<AgreementInput, AgreementEffect> {
  readonly #options: AgreementMachineOptions;
  readonly #roundMs: Millis;
  /**
   * The timers: `round` starts a new round, `resend` retransmits the current round's request, and `tell` retransmits
   * the last decision.
   */
  readonly #deadlines = new Deadlines<'round' | 'resend' | 'tell'>();
  /** Known decisions, newest last, for members that have missed them. */
  readonly #history: Succession[] = [];
  #effects: AgreementEffect[] = [];
  #now: Millis = 0;
  #view: SuccessionView = { number: 0, members: [] };
  #suspects: ReadonlySet<NodeId> = new Set();
  #isTrackerThere = true;
  /** The highest round that this member has promised, or has learned of from a `refuse`. It refuses lower rounds. */
  #promised = 0;
  #accepted: Accepted | undefined;
  #lead: Lead | undefined;
  /** How many rounds this member has started in the current view. */
  #attempt = 0;
  #status: AgreementStatus = 'idle';
  /** The members that have not acknowledged the last decision. */
  #unaware = new Set<NodeId>();
  /** How many times the last decision has been sent. */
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
    for (const input of inputs) this.#onInput(input);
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

  #onInput(input: AgreementInput | Wake): void {
    if (input.type === 'wake') return;
    if (input.type === 'message') return this.#receive(input.from, input.message);
    if (input.type === 'tracker') this.#isTrackerThere = input.isThere;
    else if (input.type === 'suspects') this.#suspects = new Set(input.members);
    else if (input.view.number <= this.#view.number) return;
    else {
      // A newer view starts a new instance of Paxos.
      this.#view = input.view;
      this.#promised = 0;
      this.#accepted = undefined;
      this.#lead = undefined;
      this.#attempt = 0;
      this.#deadlines.delete('round');
    }
    this.#updateLeading();
  }

  /** Schedules a round if there are members to remove and a majority responds. Otherwise, stops leading. */
  #updateLeading(): void {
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
   * Returns the delay before this member starts a round. The first unsuspected member of the view makes its first
   * attempt immediately, and each later member waits one `roundMs` longer, so that leaders rarely compete. Failed
   * attempts add backoff and jitter.
   */
  #waitMs(): Millis {
    const responding = this.#view.members.filter(({ id }) => !this.#suspects.has(id));
    const rank = responding.findIndex(({ id }) => id === this.#options.self);
    const jitter = (rank + this.#attempt) * this.#roundMs * fraction(this.#options.random);
    return (rank + Math.min(this.#attempt, backoffRoundsMax)) * this.#roundMs + jitter;
  }

  /** Starts a new round as its leader, and schedules another round in case this one reaches no decision. */
  #prepare(): void {
    const { members } = this.#view;
    const rank = members.findIndex(({ id }) => id === this.#options.self);
    const past = Math.max(this.#promised, this.#lead?.round ?? 0);
    // A member's rounds are congruent to its rank modulo the view's size, so no two members use the same round.
    const round = (Math.floor(past / members.length) + 1) * members.length + rank;
    this.#lead = { round, promises: new Map(), proposal: undefined, signatures: new Map() };
    this.#attempt++;
    this.#deadlines.set('round', this.#now + 2 * this.#roundMs + this.#waitMs());
    this.#deadlines.set('resend', this.#now + this.#roundMs / 2);
    this.#broadcast({ type: 'prepare', base: this.#view.number, round });
  }

  /** Retransmits `prepare` or `accept` to the unsuspected members that have not answered it yet. */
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
      // If the sender is still working on a view whose successor has been decided, help it catch up.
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
    // Paxos requires the leader to propose the value that was accepted in the highest round, because that value may
    // already be decided. This holds even if the leader now suspects different members.
    const removed = last?.removed ?? this.#view.members.flatMap(({ id }) => (this.#suspects.has(id) ? [id] : []));
    if (removed.length === 0) return; // nobody is suspected any more
    lead.proposal = this.#statement(round, removed);
    this.#broadcast({ type: 'accept', base: this.#view.number, round, removed });
  }

  #onAccept(from: NodeId, round: number, removed: readonly NodeId[]): void {
    const { number: base, members } = this.#view;
    if (round < this.#promised) return this.#send(from, { type: 'refuse', base, round, promised: this.#promised });
    const gone = new Set(removed);
    const inOrder = members.filter(({ id }) => gone.has(id)).map(({ id }) => id);
    // A valid proposal lists only members of the view, in the view's order. A member accepts even a proposal that
    // removes itself. Otherwise, a false suspicion could leave too few acceptors for a majority.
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
      // Don't acknowledge a decision that fails the check. It may be for a view that this member has not reached yet,
      // in which case a retransmission can succeed.
      if (succession.group !== this.#options.group || verdict !== 'valid') return;
      this.#decide(succession);
    }
    this.#send(from, { type: 'learned', base: succession.base });
  }

  /** Records a decision, reports it to the host, and starts sending it to the members of the new view. */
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

  /**
   * Sends the last decision to the members that have not acknowledged it. Every member that learns a decision does
   * this, because the leader may crash before it has told everyone.
   */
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

  /** Sends to all unsuspected members. This member's own copy is handled synchronously, by `#send`. */
  #broadcast(message: AgreementMessage): void {
    for (const { id } of this.#view.members) if (!this.#suspects.has(id)) this.#send(id, message);
  }

  #send(to: NodeId, message: AgreementMessage): void {
    if (to === this.#options.self) this.#receive(to, message);
    else this.#effects.push({ type: 'send', to, message });
  }
}

const removedField = listOf(idField, 256);

/** The fields of the tracker's `adopt` command, but with up to 1,024 signatures instead of 256. */
const successionShape = { ...commandShapes.adopt, signatures: listOf(pair(idField, signatureField), 1_024) };

const shapes = {
  prepare: { base: whole(), round: whole() },
  promise: { base: whole(), round: whole(), accepted: optional(nested({ round: whole(), removed: removedField })) },
  accept: { base: whole(), round: whole(), removed: removedField },
  accepted: { base: whole(), round: whole(), signature: signatureField },
  /** The sender has already promised the higher round `promised`, so the leader's next round must exceed it. */
  refuse: { base: whole(), round: whole(), promised: whole() },
  decided: { base: whole(), succession: nested(successionShape) },
  learned: { base: whole() },
} as const;

type Kind = keyof typeof shapes;

/** The messages with which members agree on a view without the tracker. */
export type AgreementMessage = { [K in Kind]: { readonly type: K } & ValueOf<(typeof shapes)[K]> }[Kind];

/** Encodes a message. The bytes don't identify the sender, so the transport must authenticate it. */
export function encodeAgreement(message: AgreementMessage): Uint8Array {
  return utf8(JSON.stringify({ v: 1, ...message }));
}

/** Decodes the result of `encodeAgreement`. Returns undefined if the bytes are not a valid message. Never throws. */
export function decodeAgreement(bytes: Uint8Array): AgreementMessage | undefined {
  const object = bytes.length > messageBytesMax ? undefined : parseRecord(bytes);
  const type = object?.['type'];
  if (object?.['v'] !== 1 || typeof type !== 'string' || !Object.hasOwn(shapes, type)) return undefined;
  const body = readShape(shapes[type as Kind] as Shape, object);
  return isWrong(body) ? undefined : ({ type, ...body } as AgreementMessage);
}
