import { type Wake, invariant, type Machine } from '@grp/core';
import {
  changed,
  freshWorker,
  type ColourChange,
  type LevelEffect,
  type LevelInput,
  type LevelView,
  type Numbered,
  type Wire,
  type WorkerState,
} from './messages.ts';

/** What happens to a waiting message: the member uses it now, drops it, or keeps it for later. */
type Verdict = 'take' | 'drop' | 'keep';

/** Mailboxes in Erlang have no limit. Here, messages to a full mailbox are lost. */
const mailboxMax = 4_096;

/**
 * gms1 (KTH ID2201, "Groupy", §3.1): the leader sends each message to the members one after the other, and the other
 * members send their messages to the leader. This is correct while no process crashes and no message is lost. A new
 * member receives the state with its first view; in the assignment, every worker multicasts its state.
 */
export class Gms1 implements Machine<LevelInput, LevelEffect> {
  protected readonly self: string;
  protected view: LevelView | undefined;
  /** The application. */
  protected worker: WorkerState = freshWorker;
  /**
   * The member that it follows as leader, and then those that would take over. The view may still begin with an old
   * leader.
   */
  protected ranks: readonly string[] = [];
  // As in Erlang, messages that match no rule yet wait here. They are tried again in the order of arrival.
  readonly #mailbox: { readonly from: string; readonly wire: Wire }[] = [];
  #effects: LevelEffect[] = [];

  /** Without a view it is outside and has to join. */
  constructor(self: string, view: LevelView | undefined) {
    this.self = self;
    this.view = view;
    this.ranks = view?.members ?? [];
  }

  step(inputs: readonly (LevelInput | Wake)[], now: number): readonly LevelEffect[] {
    this.#effects = [];
    for (const input of inputs) {
      this.handle(input, now);
      this.#drain(now);
    }
    return this.#effects;
  }

  nextDeadline(): number | undefined {
    return undefined;
  }

  get isLeader(): boolean {
    return this.view !== undefined && this.ranks[0] === this.self;
  }

  get isMember(): boolean {
    return this.view !== undefined;
  }

  protected handle(input: LevelInput | Wake, _now: number): void {
    if (input.type === 'receive') {
      if (this.#mailbox.length < mailboxMax) this.#mailbox.push(input);
    } else if (input.type === 'multicast') {
      if (this.isLeader) this.order(input.message);
      else this.send(this.ranks[0] as string, { type: 'request', message: input.message });
    } else if (input.type === 'join') this.send(input.contact, { type: 'join', node: this.self });
  }

  protected judge(_from: string, wire: Wire): Verdict {
    if (this.view === undefined) return wire.type === 'view' ? 'take' : 'keep';
    if (wire.type === 'message' || wire.type === 'view') return this.isLeader ? 'drop' : 'take';
    return 'take';
  }

  protected receive(_from: string, wire: Wire, _now: number): void {
    if (wire.type === 'message') this.deliver(wire.message, wire.number);
    else if (wire.type === 'view') this.install(wire);
    else if (!this.isLeader) this.send(this.ranks[0] as string, wire);
    else if (wire.type === 'request') this.order(wire.message);
    else if (wire.type === 'join') this.admit(wire.node);
  }

  /** The leader sends a message to all others, and then delivers it itself. */
  protected order(message: ColourChange): void {
    this.put({ type: 'order', message, view: this.current.id });
    const wire = { type: 'message', number: this.number(), message } as const;
    this.multicast(wire);
    this.deliver(message, wire.number);
  }

  protected admit(node: string): void {
    const { id, members } = this.current;
    if (members.includes(node)) return;
    const view = { id: id + 1, members: [...members, node] };
    const wire = { type: 'view', number: this.number(), view, state: this.worker } as const;
    this.multicast(wire, view.members);
    this.install(wire);
  }

  protected number(): number {
    return 0;
  }

  /** Sends to all others in the order of the list. The leader may crash after each message. */
  protected multicast(wire: Numbered, members: readonly string[] = this.ranks): void {
    for (const to of members) if (to !== this.self) this.put({ type: 'send', to, wire, inMulticast: true });
  }

  protected deliver(message: ColourChange, number: number): void {
    this.worker = changed(this.worker, message);
    const sequence = number > 0 ? { sequence: number } : {};
    this.put({ type: 'deliver', message, view: this.current.id, worker: this.worker, ...sequence });
  }

  protected install({ view, number, state }: Numbered & { readonly type: 'view' }): void {
    const { id, members } = view;
    if (this.view === undefined) {
      this.worker = state;
      this.put({ type: 'state', view: id, worker: state, ...(number > 0 && { sequence: number - 1 }) });
    }
    this.view = view;
    this.ranks = members;
    const leader = members[0] as string;
    this.put({ type: 'install', view: { id, members, leader }, ...(number > 0 && { sequence: number }) });
  }

  protected send(to: string, wire: Wire): void {
    this.put({ type: 'send', to, wire, inMulticast: false });
  }

  protected put(effect: LevelEffect): void {
    this.#effects.push(effect);
  }

  protected get current(): LevelView {
    invariant(this.view !== undefined, 'only members deliver and order');
    return this.view;
  }

  #drain(now: number): void {
    for (let index = 0; index < this.#mailbox.length;) {
      const { from, wire } = this.#mailbox[index] as { readonly from: string; readonly wire: Wire };
      const verdict = this.judge(from, wire);
      if (verdict === 'keep') {
        index++;
        continue;
      }
      this.#mailbox.splice(index, 1);
      if (verdict === 'drop') continue;
      this.receive(from, wire, now);
      index = 0;
    }
  }
}

/**
 * gms2 (Groupy §3.2) adds an election: if the leader is down, the next member in the list leads and multicasts a view
 * without it. A message that the old leader had sent to some members only is not repeated, so states may differ.
 */
export class Gms2 extends Gms1 {
  readonly #down = new Set<string>();

  protected override handle(input: LevelInput | Wake, now: number): void {
    if (input.type !== 'down') {
      super.handle(input, now);
      return;
    }
    this.#down.add(input.member);
    this.#replaceLeader(now);
  }

  // A member accepts views only from its leader. A view from the next leader waits until the old one is known to have
  // crashed.
  protected override judge(from: string, wire: Wire): Verdict {
    const verdict = super.judge(from, wire);
    if (verdict !== 'take' || wire.type !== 'view' || this.view === undefined) return verdict;
    return wire.view.members[0] === this.ranks[0] ? 'take' : 'keep';
  }

  protected override receive(from: string, wire: Wire, now: number): void {
    super.receive(from, wire, now);
    if (wire.type === 'view') this.#replaceLeader(now); // its leader may already have failed
  }

  protected isDown(member: string): boolean {
    return this.#down.has(member);
  }

  /** Called when this member becomes the leader. */
  protected lead(_now: number): void {
    const view = { id: this.current.id + 1, members: this.ranks };
    const wire = { type: 'view', number: this.number(), view, state: this.worker } as const;
    this.multicast(wire);
    this.install(wire);
  }

  #replaceLeader(now: number): void {
    if (this.view === undefined || this.isLeader) return;
    const before = this.ranks[0];
    while (this.ranks.length > 0 && this.isDown(this.ranks[0] as string)) this.ranks = this.ranks.slice(1);
    if (this.ranks[0] !== before && this.isLeader) this.lead(now);
  }
}

/**
 * gms3 (Groupy §3.3) numbers all multicasts, also views, and every member keeps the last one. A new leader first
 * repeats the last message and then sends its view. Members recognise a repeated message by its number. This is correct
 * if links are reliable and keep the order, the failure detector is always right, and the last message is not a view of
 * a crashed leader.
 */
export class Gms3 extends Gms2 {
  protected last: Numbered | undefined;
  #next = 1;

  protected override judge(from: string, wire: Wire): Verdict {
    const verdict = super.judge(from, wire);
    if (verdict === 'drop' || this.view === undefined || (wire.type !== 'message' && wire.type !== 'view')) {
      return verdict;
    }
    if (wire.number < this.#next) return 'drop';
    return wire.number === this.#next ? verdict : 'keep';
  }

  protected override receive(from: string, wire: Wire, now: number): void {
    if (wire.type === 'message' || wire.type === 'view') this.note(wire);
    super.receive(from, wire, now);
  }

  protected override multicast(wire: Numbered, members?: readonly string[]): void {
    this.note(wire);
    super.multicast(wire, members);
  }

  protected override lead(now: number): void {
    if (this.last !== undefined) super.multicast(this.last);
    super.lead(now);
  }

  protected override number(): number {
    return this.#next;
  }

  /** Remembers the number and the message. */
  protected note(wire: Numbered): void {
    this.#next = wire.number + 1;
    this.last = wire;
  }
}

const tickMs = 100;
/** Messages that one tick repeats to one member, at most. */
const repeatsMax = 32;
/** Messages kept until all members have acknowledged them. Beyond this limit the oldest is dropped. */
const owedMax = 4_096;

/**
 * gms4 (Groupy §4, "what could possibly go wrong") works with lossy links. Members acknowledge numbers, and the leader
 * repeats messages that are not acknowledged. A member repeats its request until it has delivered the message itself,
 * and the leader accepts each request once, in the order of its sender. A new leader knows only the last message, so it
 * cannot repeat older ones.
 */
export class Gms4 extends Gms3 {
  readonly #owed: Numbered[] = [];
  readonly #acked = new Map<string, number>();
  readonly #own: ColourChange[] = [];
  #contact: string | undefined;
  #tickAt: number | undefined;

  override nextDeadline(): number | undefined {
    return this.#tickAt;
  }

  override step(inputs: readonly (LevelInput | Wake)[], now: number): readonly LevelEffect[] {
    const effects = super.step(inputs, now);
    const isWaiting = this.#own.length > 0 || this.#contact !== undefined || this.#owes();
    this.#tickAt = isWaiting ? (this.#tickAt ?? now + tickMs) : undefined;
    return effects;
  }

  protected override handle(input: LevelInput | Wake, now: number): void {
    if (input.type === 'multicast') this.#own.push(input.message);
    if (this.#own.length > owedMax) this.#own.shift();
    if (input.type === 'join') this.#contact = input.contact;
    super.handle(input, now);
    if (this.#tickAt === undefined || now < this.#tickAt) return;
    this.#tickAt = undefined;
    this.#tick();
  }

  protected override judge(from: string, wire: Wire): Verdict {
    if (wire.type === 'ack') return 'take';
    if (wire.type === 'request' && this.isLeader) {
      const { sender, count } = wire.message;
      const taken = this.worker.bySender.get(sender) ?? 0;
      if (count === taken + 1) return 'take';
      return count <= taken ? 'drop' : 'keep';
    }
    const verdict = super.judge(from, wire);
    // The member has this message already, so its acknowledgement was lost. It sends it again.
    if (verdict === 'drop' && !this.isLeader && 'number' in wire) this.#acknowledge(from);
    return verdict;
  }

  protected override receive(from: string, wire: Wire, now: number): void {
    if (wire.type === 'ack') {
      this.#acked.set(from, Math.max(wire.upTo, this.#acked.get(from) ?? 0));
      while (this.#owed.length > 0 && !this.#owesSince((this.#owed[0] as Numbered).number)) this.#owed.shift();
      return;
    }
    super.receive(from, wire, now);
    if ('number' in wire) this.#acknowledge(from);
  }

  protected override multicast(wire: Numbered, members?: readonly string[]): void {
    this.#owed.push(wire);
    if (this.#owed.length > owedMax) this.#owed.shift();
    super.multicast(wire, members);
  }

  protected override lead(now: number): void {
    const last = this.last;
    if (last !== undefined) this.#owed.push(last);
    super.lead(now);
    for (const message of Array.from(this.#own)) this.order(message);
  }

  protected override deliver(message: ColourChange, number: number): void {
    super.deliver(message, number);
    if (message.sender === this.self && this.#own[0]?.id === message.id) this.#own.shift();
  }

  protected override install(wire: Numbered & { readonly type: 'view' }): void {
    super.install(wire);
    this.#contact = undefined;
  }

  #acknowledge(to: string): void {
    this.send(to, { type: 'ack', upTo: this.number() - 1 });
  }

  #tick(): void {
    if (this.view === undefined) {
      if (this.#contact !== undefined) this.send(this.#contact, { type: 'join', node: this.self });
      return;
    }
    if (!this.isLeader) {
      for (const message of this.#own.slice(0, repeatsMax)) {
        this.send(this.ranks[0] as string, { type: 'request', message });
      }
      return;
    }
    for (const to of this.#others) {
      const acked = this.#acked.get(to) ?? 0;
      for (const wire of this.#owed.filter(({ number }) => number > acked).slice(0, repeatsMax)) this.send(to, wire);
    }
  }

  get #others(): readonly string[] {
    return this.ranks.filter((member) => member !== this.self && !this.isDown(member));
  }

  #owes(): boolean {
    return this.isLeader && this.#owed.length > 0 && this.#owesSince((this.#owed[0] as Numbered).number);
  }

  #owesSince(number: number): boolean {
    return this.#others.some((member) => (this.#acked.get(member) ?? 0) < number);
  }
}
