import type { Address, Millis } from '@grp/core';
import { encodeMessage, type Message } from '@grp/memberlist-wire';
import { isLive, type MemberFacts, memberId, type MemberRecord, metaBytesMax, readMeta } from './members.ts';
import { currentOutage, type Outage } from './outage.ts';
import { confirmationsNeeded, scaledByMembers, suspicionMs, understands } from './rules.ts';
import { encodeAlive, type Runtime } from './runtime.ts';

type News = Extract<Message, { type: 'alive' | 'suspect' | 'dead' }>;
type Accusation = Omit<Extract<Message, { type: 'suspect' | 'dead' }>, 'type'>;

/** Functions of the other parts of the machine. */
interface ClaimHooks {
  /** Another node claims this node's name. */
  selfSeen(facts: MemberFacts): void;
  /** Another member suspects this member, so this node probes it, too. */
  confirm(record: MemberRecord): void;
  /** Two addresses claim one name. Checks whether the known one still answers. */
  doubt(record: MemberRecord): void;
  joined(record: MemberRecord): void;
  gone(record: MemberRecord): void;
  forgotten(record: MemberRecord): void;
}

/** How a claim came here. */
interface ClaimSource {
  /** This node found it first, so it tells all members at once. */
  readonly origin?: boolean;
  /** The other members know it already, because this node learned it from them. */
  readonly known?: boolean;
  /** The member that said so, for a direct correction. */
  readonly teller?: Address | undefined;
}

/**
 * Above this, only the member itself can raise its incarnation, and only in small steps, so that it can still refute a
 * forged maximum. Members start at the Unix time in seconds, which reaches this value in 2097.
 */
export const incarnationMax = 0xf000_0000;
/** By how much a member's own incarnation may exceed its known one or `incarnationMax`. */
const refutationsMax = 1_024;
const incarnationEnd = 0xffff_0000;
/** Serf's limit. memberlist has none, so a peer could store any data here without this one. */
const nameLengthMax = 128;

/** Decides which messages about members are valid: alive, suspect, dead or left. SWIM §4.2, Lifeguard §IV-B. */
export class Claims {
  readonly #runtime: Runtime;
  readonly #hooks: ClaimHooks;
  readonly #suspicions = new Map<string, Suspicion>();
  /** Members whose Serf agent said that they leave: their death counts as a leave. */
  readonly #leaving = new Map<string, { readonly prune: boolean }>();
  readonly #pruned = new Set<MemberRecord>();
  /** A second node with the name of a living member. It replaces the known one when that one no longer answers. */
  readonly #claimants = new Map<MemberRecord, { readonly facts: MemberFacts; readonly until: Millis }>();
  /** When this node last continued after a pause. */
  #resumedAt: Millis = -Infinity;

  constructor(runtime: Runtime, hooks: ClaimHooks) {
    this.#runtime = runtime;
    this.#hooks = hooks;
  }

  alive(facts: MemberFacts, { origin = false, known: told = false, teller }: ClaimSource = {}): void {
    const { list, self, now } = this.#runtime;
    if (facts.name.length > nameLengthMax || facts.meta.length > metaBytesMax) return this.#runtime.drop('member-size');
    // With such a member in the list, all members would refuse each other's lists.
    if (!understands(facts.versions)) return this.#runtime.drop('versions');
    const record = list.get(facts.name);
    const known = record?.incarnation ?? 0;
    if (!this.#believable(facts.incarnation, Math.max(known, incarnationMax) + refutationsMax)) return;
    if (facts.name === self.name) return this.#hooks.selfSeen(facts);
    if (record === undefined) {
      if (list.size >= this.#runtime.config.membersMax) return this.#runtime.drop('members-limit');
      this.#welcome(list.add(facts, 'alive', now), origin, told);
      return;
    }
    if (facts.incarnation <= record.incarnation) {
      if (facts.incarnation < record.incarnation) this.#runtime.drop('stale');
      if (!isLive(record.status)) this.#correct(record, teller);
      return;
    }
    this.#renew(record, facts, origin);
  }

  suspect({ node, incarnation, from }: Accusation, { origin = false, teller }: ClaimSource = {}): void {
    const record = this.#accused(node, incarnation, from);
    if (record === undefined) return;
    if (!isLive(record.status)) return this.#correct(record, teller);
    // A greater incarnation means that the member has refuted the old suspicion. This is a new one.
    if (incarnation > record.incarnation) this.#endSuspicion(record);
    const suspicion = this.#suspicions.get(node);
    if (suspicion === undefined) {
      this.#startSuspicion(record, { node, incarnation, from }, origin);
      this.#hooks.confirm(record);
    } else if (suspicion.confirm(from)) {
      this.#schedule(record, suspicion);
      const part = encodeMessage({ type: 'suspect', node, incarnation, from });
      this.#runtime.spread(`${node}|${from}`, part, { urgent: origin });
    }
  }

  /**
   * Returns true for known news. A member hears the same news many times, so this check comes first. Wrong news that
   * must be corrected does not count as known.
   */
  isKnown(news: News): boolean {
    const { node, incarnation } = news;
    // There are few suspects and failed members, so their maps are faster to search than the list.
    if (news.type === 'dead') return this.#runtime.list.down.get(node)?.incarnation === incarnation;
    if (news.type === 'suspect') return this.#suspicions.get(node)?.knows(incarnation, news.from) === true;
    const number = numberOf(news);
    const { list } = this.#runtime;
    if (list.hasHeard(number)) return true;
    const isKnown = this.isKnownAlive(node, incarnation);
    if (isKnown) list.hear(list.get(node) as MemberRecord, number);
    return isKnown;
  }

  /** Whether the message that this member is alive would change nothing. */
  isKnownAlive(name: string, incarnation: number): boolean {
    const { list, self } = this.#runtime;
    const record = list.get(name);
    return record?.incarnation === incarnation && isLive(record.status) && record !== self;
  }

  /** If `from` equals `node`, the member has left. */
  dead({ node, incarnation, from }: Accusation, { origin = false, teller }: ClaimSource = {}): void {
    const record = this.#accused(node, incarnation, from);
    if (record === undefined || !isLive(record.status)) return;
    const { list, now, config, canSweep } = this.#runtime;
    const intent = this.#leaving.get(node);
    const left = from === node || intent !== undefined;
    // This verdict has waited in the socket while this node was paused. The member may have been paused, too.
    const isLate = canSweep && teller !== undefined && now - this.#resumedAt < config.probeTimeoutMinMs;
    if (isLate && !left) return this.suspect({ node, incarnation, from }, { teller });
    this.#leaving.delete(node);
    record.isUnconfirmed = origin && !left && this.#suspicions.get(node)?.wasInWideOutage === true;
    this.#endSuspicion(record);
    list.setStatus(record, left ? 'left' : 'down', incarnation, now);
    this.#runtime.changedAt = now;
    this.#runtime.memberEvent(left ? 'leave' : 'down', record);
    const part = encodeMessage({ type: 'dead', node, incarnation, from });
    if (!record.isUnconfirmed)
      this.#runtime.spread(node, part, { urgent: origin, twice: true, alsoTo: record.address });
    // Members that left receive no gossip. If one returns with an old incarnation, it must learn the newest one to
    // exceed it.
    if (left && teller !== undefined && teller !== record.address)
      this.#runtime.sendProbe(record.address, [part], { piggyback: false });
    this.#hooks.gone(record);
    if (intent?.prune === true) this.#prune(record);
  }

  /** A probe from here found nothing. `refused`: the host answered that nothing listens at that address. */
  accuse(record: MemberRecord, evidence: 'silent' | 'refused'): void {
    const { self, now } = this.#runtime;
    const claimant = this.#claimants.get(record);
    if (claimant !== undefined && now <= claimant.until && claimant.facts.incarnation > record.incarnation) {
      // The member has restarted, and its old process does not answer. So there is no reason to wait.
      this.#succeed(record, claimant.facts, true);
      return;
    }
    this.suspect({ node: record.name, incarnation: record.incarnation, from: self.name }, { origin: true });
    const suspicion = this.#suspicions.get(record.name);
    if (suspicion === undefined) return;
    suspicion.witness(evidence);
    if (evidence === 'refused') record.refusal = 'seen';
    this.#schedule(record, suspicion);
  }

  /** The member answered a probe, so another node cannot take its name. */
  answered(record: MemberRecord): void {
    this.#claimants.delete(record);
  }

  /** The suspicion's deadline has come without a refutation. */
  expire(name: string): void {
    const record = this.#runtime.list.get(name);
    const suspicion = this.#suspicions.get(name);
    if (record === undefined || suspicion === undefined) return;
    // An outage ends later if one of its members was heard in the meantime.
    if (suspicion.wasInOutage && this.#runtime.now < this.#deadline(suspicion))
      return this.#schedule(record, suspicion);
    const { name: node, incarnation } = record;
    this.dead({ node, incarnation, from: this.#runtime.self.name }, { origin: true });
  }

  /** Refutes a suspicion with a higher incarnation. */
  refute(accusedIncarnation: number): void {
    const { list, self, now, health } = this.#runtime;
    const incarnation = Math.max(self.incarnation, accusedIncarnation) + 1;
    list.setStatus(self, 'alive', incarnation, now);
    health.worsen();
    this.#runtime.spread(self.name, this.#runtime.aliveSelf(), { urgent: true });
  }

  /** This node was paused for `lostMs`. Suspects get this time in addition. */
  postpone(lostMs: number): void {
    this.#resumedAt = this.#runtime.now;
    for (const suspicion of this.#suspicions.values()) suspicion.postpone(lostMs);
    this.#scheduleAll();
  }

  /** This node's suspicion of a member, for the member to refute. Undefined: the member is alive. */
  accusation({ name: node, incarnation, status }: MemberRecord): Uint8Array | undefined {
    const from = this.#runtime.self.name;
    if (status === 'suspect') return encodeMessage({ type: 'suspect', node, incarnation, from });
    return status === 'down' ? encodeMessage({ type: 'dead', node, incarnation, from }) : undefined;
  }

  /** A Serf agent says that this member leaves; one that is down already has left. With `prune` it is forgotten too. */
  leaveIntended(name: string, prune: boolean): void {
    const { list, now } = this.#runtime;
    const record = list.get(name);
    if (record === undefined) return;
    if (isLive(record.status)) return void this.#leaving.set(name, { prune });
    if (record.status === 'down') {
      list.setStatus(record, 'left', record.incarnation, now);
      this.#runtime.memberEvent('leave', record);
      this.#hooks.gone(record);
    }
    if (prune) this.#prune(record);
  }

  /** A newer join intent: the member stays after all. */
  leaveWithdrawn(name: string): void {
    this.#leaving.delete(name);
  }

  /** False for a member that was pruned: kept as one that left, shown to nobody. */
  isListed(record: MemberRecord): boolean {
    return !this.#pruned.has(record);
  }

  forget(record: MemberRecord): void {
    this.#endSuspicion(record);
    this.#leaving.delete(record.name);
    this.#runtime.list.forget(record);
    if (!this.#pruned.delete(record)) this.#runtime.memberEvent('forget', record);
    this.#hooks.forgotten(record);
  }

  /**
   * Removes the member from the list at once. Its record stays for as long as that of other members that left. Without
   * it, old gossip would add the member again, and a Serf agent that returns would not learn which incarnation it must
   * exceed.
   */
  #prune(record: MemberRecord): void {
    if (this.#pruned.has(record)) return;
    this.#pruned.add(record);
    this.#runtime.memberEvent('forget', record);
  }

  #believable(incarnation: number, max: number): boolean {
    if (incarnation <= Math.min(max, incarnationEnd)) return true;
    this.#runtime.drop('incarnation-limit');
    return false;
  }

  /** The record that an accusation is about, unless it is this node (which refutes), unknown, or of an older life. */
  #accused(node: string, incarnation: number, from: string): MemberRecord | undefined {
    const { list, self, leaving } = this.#runtime;
    const record = list.get(node);
    if (!this.#believable(incarnation, Math.max(record?.incarnation ?? 0, incarnationMax))) return undefined;
    if (from.length > nameLengthMax) {
      this.#runtime.drop('member-size');
    } else if (record === undefined) {
      this.#runtime.drop('unknown-member');
    } else if (incarnation < record.incarnation) {
      this.#runtime.drop('stale');
    } else if (record === self) {
      if (!leaving) this.refute(incarnation);
    } else {
      return record;
    }
    return undefined;
  }

  #startSuspicion(record: MemberRecord, accusation: Accusation, origin: boolean): void {
    const { list, config, now } = this.#runtime;
    const live = list.liveCount;
    const suspicion = new Suspicion(accusation, now, {
      minMs: scaledByMembers(config.suspicionMinMs, live),
      refusedMinMs: scaledByMembers(config.refusedSuspicionMinMs, live),
      maxFactor: config.suspicionMaxFactor,
      needed: confirmationsNeeded(config.confirmationCount, live),
    });
    this.#suspicions.set(record.name, suspicion);
    list.setStatus(record, 'suspect', accusation.incarnation, now);
    this.#schedule(record, suspicion);
    if (suspicion.wasInOutage) this.#scheduleAll();
    this.#runtime.memberEvent('suspect', record);
    this.#runtime.spread(record.name, encodeMessage({ type: 'suspect', ...accusation }), { urgent: origin });
  }

  #schedule(record: MemberRecord, suspicion: Suspicion): void {
    this.#runtime.deadlines.set(`suspicion:${record.name}`, this.#deadline(suspicion));
  }

  #scheduleAll(): void {
    for (const [name, suspicion] of this.#suspicions)
      this.#schedule(this.#runtime.list.get(name) as MemberRecord, suspicion);
  }

  #deadline(suspicion: Suspicion): Millis {
    const [first = suspicion] = this.#suspicions.values();
    const outage = currentOutage(this.#runtime, first.startedAt, this.#resumedAt);
    suspicion.wasInOutage ||= outage !== undefined;
    suspicion.wasInWideOutage ||= outage?.isWide === true;
    return suspicion.deadline(this.#runtime.health.intervalFactor, outage);
  }

  #endSuspicion(record: MemberRecord): void {
    this.#claimants.delete(record);
    const suspicion = this.#suspicions.get(record.name);
    if (suspicion === undefined) return;
    this.#suspicions.delete(record.name);
    this.#runtime.deadlines.delete(`suspicion:${record.name}`);
    for (const accuser of suspicion.accusers()) this.#runtime.gossip.drop(`${record.name}|${accuser}`);
  }

  #welcome(record: MemberRecord, origin: boolean, told = false): void {
    this.#runtime.changedAt = this.#runtime.now;
    this.#leaving.delete(record.name);
    this.#pruned.delete(record);
    this.#runtime.memberEvent('join', record);
    this.#runtime.spreadJoin(record, { urgent: origin, told });
    this.#hooks.joined(record);
  }

  /** A greater incarnation: a refutation, new tags, a return, or a new life under the same name. */
  #renew(record: MemberRecord, facts: MemberFacts, origin: boolean): void {
    if (isLive(record.status) && !isSameLife(record, facts) && record.address !== facts.address) {
      // Either two living nodes have the same name, or the known one has crashed unnoticed. So the known one is probed
      // first.
      this.#runtime.drop('name-conflict');
      // A grp member insists on its name only after it has probed the known one. A Serf agent does not check, so it
      // must wait until the known one is down.
      if (readMeta(facts.meta).startedAt !== undefined) this.#noteClaimant(record, facts);
      this.#hooks.doubt(record);
      return;
    }
    this.#succeed(record, facts, origin);
  }

  #noteClaimant(record: MemberRecord, facts: MemberFacts): void {
    const { now, config } = this.#runtime;
    this.#claimants.set(record, { facts, until: now + 2 * config.probeIntervalMs });
  }

  /** Replaces the known data of a member by new data. */
  #succeed(record: MemberRecord, facts: MemberFacts, origin: boolean): void {
    const { list, now } = this.#runtime;
    const { startedAt } = readMeta(facts.meta);
    const sameLife = isSameLife(record, facts);
    const before = record.status;
    this.#endSuspicion(record);
    const changed = record.address !== facts.address || memberId(record) !== memberId({ name: facts.name, startedAt });
    if (isLive(before) && !sameLife) {
      list.setStatus(record, 'down', record.incarnation, now); // nobody had noticed the end of the old process
      this.#runtime.memberEvent('down', record);
      this.#hooks.gone(record);
    }
    if (!sameLife) record.refusal = 'none';
    else if (record.refusal === 'seen' && startedAt !== undefined) record.refusal = 'blocked';
    const oldTags = record.meta;
    list.refresh(record, facts);
    list.setStatus(record, 'alive', facts.incarnation, now);
    record.heardAt = now; // it has said this itself, a moment ago
    if (before === 'suspect' && this.#runtime.canSweep) this.#scheduleAll(); // an outage may have ended
    this.#runtime.deadlines.delete(`forget:${record.name}`);
    if (!sameLife || before === 'left') return this.#welcome(record, origin);
    this.#runtime.changedAt = now;
    if (before !== 'alive') this.#runtime.memberEvent('alive', record);
    if (changed || oldTags !== record.meta) this.#runtime.memberEvent('update', record);
    if (before !== 'down') return this.#runtime.spread(record.name, encodeAlive(record), { urgent: origin });
    this.#runtime.spreadJoin(record, { urgent: origin });
    this.#hooks.joined(record);
  }

  /**
   * Corrects a member that still believes a failed member to be alive or suspect. The failed member itself is told,
   * too: a Serf agent restarts with incarnation 1 and must exceed its old one.
   */
  #correct(record: MemberRecord, teller: Address | undefined): void {
    if (teller === undefined) return;
    const { name: node, incarnation, status } = record;
    if (status === 'down' && record.isUnconfirmed) return;
    const from = status === 'left' ? node : this.#runtime.self.name;
    this.#runtime.sendProbe(teller, [encodeMessage({ type: 'dead', node, incarnation, from })], { piggyback: false });
  }
}

function isSameLife(record: MemberRecord, { address, meta }: MemberFacts): boolean {
  const { startedAt } = readMeta(meta);
  return startedAt === record.startedAt && (startedAt !== undefined || record.address === address);
}

/** Numbers from 1 for messages alive. Equal messages usually are the same object. */
const numbers = new WeakMap<Message, number>();
let lastNumber = 0;

function numberOf(message: Message): number {
  let number = numbers.get(message);
  if (number === undefined) numbers.set(message, (number = ++lastNumber));
  return number;
}

/** The results of `factsOf`, because the members of a simulation receive the same messages. */
const knownFacts = new WeakMap<Message, MemberFacts>();

/** The data about a member in an alive message. */
export function factsOf(message: Extract<Message, { type: 'alive' }>): MemberFacts {
  let facts = knownFacts.get(message);
  if (facts !== undefined) return facts;
  const { node: name, address, incarnation, meta, versions } = message;
  facts = { name, address, meta, incarnation, state: 'alive', versions };
  knownFacts.set(message, facts);
  return facts;
}

/** Whether the message is about the status of a member. */
export function isNews(message: Message): message is News {
  return message.type === 'suspect' || message.type === 'dead' || message.type === 'alive';
}

/** The result of this node's own probe of a suspect. `refused`: the host has refused the TCP connection. */
type Evidence = 'none' | 'silent' | 'refused';

interface SuspicionBounds {
  readonly minMs: number;
  readonly refusedMinMs: number;
  readonly maxFactor: number;
  readonly needed: number;
}

/** One suspicion of one member: who reported it, and until when the suspect can refute. */
export class Suspicion {
  /** The suspect's incarnation. A higher one refutes the suspicion. */
  readonly incarnation: number;
  wasInOutage = false;
  wasInWideOutage = false;
  readonly #accusers: Set<string>;
  readonly #bounds: SuspicionBounds;
  #startedAt: Millis;
  #evidence: Evidence = 'none';

  constructor(first: Pick<Accusation, 'incarnation' | 'from'>, startedAt: Millis, bounds: SuspicionBounds) {
    this.incarnation = first.incarnation;
    this.#accusers = new Set([first.from]);
    this.#startedAt = startedAt;
    this.#bounds = bounds;
  }

  get startedAt(): Millis {
    return this.#startedAt;
  }

  accusers(): Iterable<string> {
    return this.#accusers;
  }

  /** Whether this report changes nothing, because it is known or no more confirmations are needed. */
  knows(incarnation: number, accuser: string): boolean {
    return incarnation === this.incarnation && !this.#needs(accuser);
  }

  /** Adds a confirmation. True: it is new and needed, so pass it on. */
  confirm(accuser: string): boolean {
    if (!this.#needs(accuser)) return false;
    this.#accusers.add(accuser);
    return true;
  }

  witness(evidence: 'silent' | 'refused'): void {
    this.#evidence = evidence;
  }

  /** Gives the suspect additional time for a pause of this node. */
  postpone(lostMs: number): void {
    this.#startedAt += lostMs;
  }

  /**
   * `healthFactor` ≥ 1 extends the time if this node's own health is bad. In an outage, silent members get three
   * times the shortest time, because they are often only paused. But no wait lasts beyond the end of the outage.
   */
  deadline(healthFactor: number, outage?: Outage): Millis {
    const { minMs, refusedMinMs, maxFactor, needed } = this.#bounds;
    const shortest = this.#evidence === 'refused' ? refusedMinMs : minMs;
    const confirmations = this.#accusers.size - 1;
    const waitMs = suspicionMs({ minMs: shortest, maxMs: minMs * maxFactor, confirmations, needed });
    const usual = this.#startedAt + healthFactor * waitMs;
    if (outage === undefined || (!outage.isWide && confirmations < needed)) return usual;
    const patient =
      this.#evidence === 'refused' ? usual : Math.max(usual, this.#startedAt + Math.min(3, maxFactor) * minMs);
    return Math.min(patient, Math.max(outage.endsAt, this.#startedAt + minMs / 2));
  }

  #needs(accuser: string): boolean {
    return this.#accusers.size <= this.#bounds.needed && !this.#accusers.has(accuser);
  }
}
