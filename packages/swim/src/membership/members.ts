import { equalBytes } from '@grp/core/wire';
import { below, invariant, shuffle, type Address, type Millis, type NodeId, type Random } from '@grp/core';
import { decodeTags, encodeTags, type NodeState } from '@grp/memberlist-wire';
import type { Member, MemberStatus, Tags } from '../api.ts';
import { memberHash, type RoundTrip } from '../protocol/rules.ts';

/** The tag that contains `startedAt` (ms, base 36). Only grp members have it, not Serf agents. */
export const startTag = 'grp';
export const metaBytesMax = 512;
/** The longest name of a member, as in Serf. memberlist has no limit, so a peer could store any data here. */
export const nameLengthMax = 128;
/** Slots of `RedundantAlives`: enough for 1,000 members with one message each. */
const slotCount = 1_024;
/** A host has few interfaces. The limit keeps a gateway that changes its port repeatedly from filling the list. */
const otherAddressesMax = 4;

/** The record of one member. There is one for each name, for the latest known start. */
export interface MemberRecord {
  readonly name: string;
  /** The data that this record was made from. All members of a simulation share it. */
  facts: MemberFacts;
  address: Address;
  status: MemberStatus;
  incarnation: number;
  meta: Uint8Array;
  versions: Uint8Array;
  tags: Tags;
  startedAt: number | undefined;
  changedAt: Millis;
  /** When its last datagram or response arrived here. Kept up to date only up to `sweepMembersMax` members. */
  heardAt: Millis;
  /** It was declared down in a wide outage. This node may be cut off itself, so it notifies nobody. */
  isUnconfirmed: boolean;
  /** It has the status `left` only because somebody has removed it after a failure: see `noteLeaveIntent`. */
  isForcedOut: boolean;
  /** This node has slept, and has had no news of the member since: `sleep.ts`. */
  isOutdated: boolean;
  /** A later start of the member has ended, so one failed probe shows that this start has ended, too. */
  isSuperseded: boolean;
  /** Its last direct ack shows that it does not know the source address of this node's datagrams. */
  doesNotKnowUs: boolean;
  /** The next ping names this node, because the member may not know its source address. */
  needsName: boolean;
  /** Probes since its last direct ack that succeeded only over TCP. */
  streamAcks: number;
  roundTrip: RoundTrip | undefined;
  /**
   * Whether the member's host has refused a connection since its start (`seen`). Usually, the process has ended then.
   * If the member is alive after all, a firewall refuses the connections (`blocked`), and later refusals are ignored.
   */
  refusal: 'none' | 'seen' | 'blocked';
  /** The probe cycle in which it was last probed. */
  probedCycle: number;
  /** Its index in `MemberList.live()`; −1 if it is this node or not live. */
  liveIndex: number;
  /** The id of its message in `RedundantAlives`; 0 before the first. */
  redundantAlive: number;
}

/** The data about a member in a message. */
export type MemberFacts = Omit<NodeState, 'state'> & { readonly state?: NodeState['state'] };

/** What the meta of a member contains. */
interface Meta {
  readonly tags: Tags;
  readonly startedAt: number | undefined;
}

/** The results of `readMeta`, because members hear the same data many times. */
const decodedMetas = new WeakMap<Uint8Array, Meta>();

/** Splits a member's meta into its tags and its start time. If meta is not a map of tags, both are missing. */
export function readMeta(meta: Uint8Array): Meta {
  let decoded = decodedMetas.get(meta);
  if (decoded === undefined) decodedMetas.set(meta, (decoded = decodeMeta(meta)));
  return decoded;
}

function decodeMeta(meta: Uint8Array): Meta {
  const decoded = decodeTags(meta);
  if ('malformed' in decoded && typeof decoded.malformed === 'string' && !(startTag in decoded)) {
    return { tags: {}, startedAt: undefined };
  }
  const { [startTag]: stamp, ...tags } = decoded as Record<string, string>;
  const startedAt = stamp === undefined ? undefined : Number.parseInt(stamp, 36);
  return { tags, startedAt: Number.isSafeInteger(startedAt) ? startedAt : undefined };
}

/** The inverse of `readMeta`. */
export function writeMeta(tags: Tags, startedAt: number): Uint8Array {
  return encodeTags({ ...tags, [startTag]: startedAt.toString(36) });
}

export function memberId(record: Pick<MemberRecord, 'name' | 'startedAt'>): NodeId {
  return `${record.name}#${record.startedAt ?? 0}` as NodeId;
}

export function isOversized({ name, meta }: MemberFacts): boolean {
  return name.length > nameLengthMax || meta.length > metaBytesMax;
}

export function isLive(status: MemberStatus): boolean {
  return status === 'alive' || status === 'suspect';
}

/**
 * A cache of `alive` messages that would change nothing, by the id of the message. Gossip repeats each message many
 * times, and this lookup is faster than that of the member, above all in simulations, whose lists do not fit into the
 * CPU's cache. An id has one slot, which a later id may take. A miss only costs the lookup of the member.
 *
 * Invariant: a member has at most one entry, and each change of its record deletes it.
 */
class RedundantAlives {
  readonly #slots = new Uint32Array(slotCount);

  has(id: number): boolean {
    return this.#slots[id % slotCount] === id;
  }

  set(record: MemberRecord, id: number): void {
    this.delete(record);
    this.#slots[id % slotCount] = id;
    record.redundantAlive = id;
  }

  delete(record: MemberRecord): void {
    this.#slots[record.redundantAlive % slotCount] = 0;
  }
}

/**
 * The member list: all members that are not forgotten yet, including this node, with the digest and the probe order.
 */
export class MemberList {
  readonly #random: Random;
  readonly #self: string;
  readonly #records = new Map<string, MemberRecord>();
  readonly #byAddress = new Map<Address, MemberRecord>();
  /** Addresses from which members respond without announcing them. */
  readonly #otherAddresses = new Map<Address, MemberRecord>();
  /** Live other members in no order, to choose one at random in O(1). */
  readonly #live: MemberRecord[] = [];
  /** Their hashes in the digest. */
  readonly #hashes: number[] = [];
  /** Members that are down and not forgotten yet, by name. */
  readonly down = new Map<string, MemberRecord>();
  #serfAgents = 0;
  /**
   * The names of the live members, including this one, in order. All members have the same ring, and use it for the
   * probe schedule.
   */
  readonly #ring: string[] = [];
  /** The index of this member in the ring. */
  #ownIndex = 0;
  readonly redundantAlives = new RedundantAlives();
  #cycle = 1;
  digest = 0;

  constructor(self: string, random: Random) {
    this.#self = self;
    this.#random = random;
  }

  /** The number of members, including those that are down or have left. */
  get size(): number {
    return this.#records.size;
  }

  /** Whether there is a live Serf agent, which needs messages that grp members ignore. */
  get hasSerfAgents(): boolean {
    return this.#serfAgents > 0;
  }

  /** The number of live members, including this node while it is one. */
  get liveCount(): number {
    return this.#live.length + Number(this.#records.has(this.#self));
  }

  get(name: string): MemberRecord | undefined {
    return this.#records.get(name);
  }

  /** The member that is at this address, or that has responded to a probe from there. */
  at(address: Address): MemberRecord | undefined {
    return this.#byAddress.get(address) ?? this.#otherAddresses.get(address);
  }

  /**
   * The member has responded from an address that it does not advertise, because its host has several interfaces or is
   * behind a gateway. From now on, messages from there count as its own.
   */
  learnAddress(record: MemberRecord, address: Address): void {
    const known = [...this.#otherAddresses].filter(([, owner]) => owner === record);
    if (known.length >= otherAddressesMax) this.#otherAddresses.delete((known[0] as [Address, MemberRecord])[0]);
    this.#otherAddresses.set(address, record);
  }

  all(): IterableIterator<MemberRecord> {
    return this.#records.values();
  }

  /** All members by name. */
  sorted(): MemberRecord[] {
    const gone = [...this.#records.values()].filter(({ status }) => !isLive(status));
    const live = this.#ring.map((name) => this.#records.get(name) as MemberRecord);
    return [...live, ...gone].toSorted((a, b) => (a.name < b.name ? -1 : 1)); // fast, because the ring is sorted
  }

  /** Live members except this node. The array is valid only until the next change. */
  live(): readonly MemberRecord[] {
    return this.#live;
  }

  add(facts: MemberFacts, status: MemberStatus, now: Millis): MemberRecord {
    invariant(!this.#records.has(facts.name), 'a name has one record');
    const { tags, startedAt } = readMeta(facts.meta);
    // All properties are in one literal, so that all records have the same hidden class.
    const record: MemberRecord = {
      name: facts.name,
      facts,
      address: facts.address,
      status,
      incarnation: facts.incarnation,
      meta: facts.meta,
      versions: facts.versions,
      tags,
      startedAt,
      changedAt: now,
      heardAt: now,
      isUnconfirmed: false,
      isForcedOut: false,
      isOutdated: false,
      isSuperseded: false,
      doesNotKnowUs: false,
      needsName: false,
      streamAcks: 0,
      roundTrip: undefined,
      refusal: 'none',
      probedCycle: 0,
      liveIndex: -1,
      redundantAlive: 0,
    };
    this.#records.set(record.name, record);
    this.#byAddress.set(record.address, record);
    if (isLive(status)) this.#enter(record);
    this.#toggleInDigest(record);
    return record;
  }

  /** Stores the address and meta from a message with a higher incarnation. */
  refresh(record: MemberRecord, facts: MemberFacts): void {
    invariant(facts.incarnation >= record.incarnation, 'an incarnation never decreases');
    this.redundantAlives.delete(record);
    this.#toggleInDigest(record);
    if (record.address !== facts.address) {
      this.#releaseAddress(record);
      this.#forgetOtherAddresses(record);
      record.address = facts.address;
      record.roundTrip = undefined;
    }
    this.#byAddress.set(record.address, record);
    record.incarnation = facts.incarnation;
    record.versions = facts.versions;
    record.facts = facts;
    if (!equalBytes(record.meta, facts.meta)) {
      record.meta = facts.meta;
      const wasSerfAgent = record.startedAt === undefined;
      const { tags, startedAt } = readMeta(facts.meta);
      record.tags = tags;
      record.startedAt = startedAt;
      // A Serf agent may now have the name of a former grp node, or the other way round.
      if (record.liveIndex >= 0) this.#serfAgents += Number(record.startedAt === undefined) - Number(wasSerfAgent);
    }
    this.#toggleInDigest(record);
  }

  setStatus(record: MemberRecord, status: MemberStatus, incarnation: number, now: Millis): void {
    invariant(incarnation >= record.incarnation, 'an incarnation never decreases');
    const wasLive = isLive(record.status);
    const nowLive = isLive(status);
    this.redundantAlives.delete(record);
    this.#toggleInDigest(record);
    record.status = status;
    record.isForcedOut = false;
    record.incarnation = incarnation;
    record.changedAt = now;
    if (status === 'down') this.down.set(record.name, record);
    else this.down.delete(record.name);
    if (nowLive && !wasLive) this.#enter(record);
    if (wasLive && !nowLive) this.#leave(record);
    this.#toggleInDigest(record);
  }

  forget(record: MemberRecord): void {
    this.redundantAlives.delete(record);
    this.#toggleInDigest(record);
    if (isLive(record.status)) this.#leave(record);
    this.down.delete(record.name);
    this.#records.delete(record.name);
    this.#releaseAddress(record);
    this.#forgetOtherAddresses(record);
  }

  /**
   * The member to probe in a round. SWIM §4.3 shuffles the members in each cycle. Here, the member at position p of the
   * sorted ring probes position p + 1 + r mod (n−1) in round r. If members agree on the round, each is probed exactly once
   * in it, each time by another one, so a crash is never overlooked for seconds by chance. If they do not agree, each
   * member still probes every other one once per cycle, because it skips those that it has probed.
   */
  scheduled(round: number): MemberRecord | undefined {
    const ring = this.#ring;
    if (ring.length < 2 || ring[this.#ownIndex] !== this.#self) return undefined;
    const first = this.#ownIndex + 1 + (round % (ring.length - 1));
    for (let tries = 0; tries < 2; tries++) {
      for (let step = 0; step < ring.length; step++) {
        const record = this.#records.get(ring[(first + step) % ring.length] as string) as MemberRecord;
        if (record.probedCycle !== this.#cycle && record.name !== this.#self) return record;
      }
      this.#cycle++; // all have been probed
    }
    return undefined;
  }

  /** The members that another live member has to probe in these rounds. */
  scheduledFor({ name }: MemberRecord, rounds: readonly number[]): MemberRecord[] {
    const ring = this.#ring;
    const position = ring.indexOf(name);
    const targets = rounds.map((round) => ring[(position + 1 + (round % (ring.length - 1))) % ring.length]);
    return this.#live.filter((record) => targets.includes(record.name));
  }

  /** Marks the member as probed in this cycle. */
  nextToProbe(round: number): MemberRecord | undefined {
    const record = this.scheduled(round);
    if (record !== undefined) record.probedCycle = this.#cycle;
    return record;
  }

  /** Up to `count` different live others that pass the test, in random order. */
  sampleLive(count: number, accept: (record: MemberRecord) => boolean = () => true): MemberRecord[] {
    const chosen: MemberRecord[] = [];
    const total = this.#live.length;
    // A short list is shuffled. From a long one, a few random draws are cheaper, although they may find too few.
    if (total <= 3 * count) return shuffle(this.#random, this.#live.filter(accept)).slice(0, count);
    for (let tries = 0; tries < 4 * count && chosen.length < count; tries++) {
      const record = this.#live[below(this.#random, total)] as MemberRecord;
      if (accept(record) && !chosen.includes(record)) chosen.push(record);
    }
    return chosen;
  }

  /** The hashes of the live others, 4 bytes each. */
  hashes(): Uint8Array {
    const view = new DataView(new ArrayBuffer(4 * this.#hashes.length));
    for (let index = 0; index < this.#hashes.length; index++) view.setInt32(4 * index, this.#hashes[index] as number);
    return new Uint8Array(view.buffer);
  }

  /** The live others whose hashes are not among these. */
  missingIn(hashes: Uint8Array): MemberRecord[] {
    const view = new DataView(hashes.buffer, hashes.byteOffset);
    const known = new Set<number>();
    for (let at = 0; at + 4 <= hashes.length; at += 4) known.add(view.getInt32(at));
    return this.#live.filter((_, index) => !known.has(this.#hashes[index] as number));
  }

  /** The member as `members()` returns it. `wallMs` converts a time of the machine into wall-clock time. */
  view(record: MemberRecord, wallMs: (at: Millis) => number): Member {
    return {
      id: memberId(record),
      name: record.name,
      address: record.address,
      status: record.status,
      incarnation: record.incarnation,
      tags: { ...record.tags },
      startedAt: record.startedAt,
      changedAt: Math.round(wallMs(record.changedAt)),
      rttMs: record.roundTrip?.smoothedMs,
    };
  }

  #enter(record: MemberRecord): void {
    const index = this.#ringIndex(record.name);
    invariant(this.#ring[index] !== record.name, 'a member is in the ring only once');
    this.#ring.splice(index, 0, record.name);
    this.#cycle++; // all positions have changed, so the record of probed members is no longer valid
    if (record.name === this.#self) {
      this.#ownIndex = index;
      return;
    }
    if (index <= this.#ownIndex) this.#ownIndex++;
    if (record.startedAt === undefined) this.#serfAgents++;
    record.liveIndex = this.#live.push(record) - 1;
  }

  /** The index in the ring at which a name is or would be. */
  #ringIndex(name: string): number {
    let low = 0;
    let high = this.#ring.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#ring[middle] as string) < name) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * This member no longer has its address. If a live member has the same one, lookups find that member from now on. Two
   * records share an address if a node has restarted with a new name, or somebody sent wrong data.
   */
  #releaseAddress(record: MemberRecord): void {
    const { address } = record;
    if (this.#byAddress.get(address) !== record) return;
    this.#byAddress.delete(address);
    for (const other of this.#records.values()) {
      if (other !== record && other.address === address && isLive(other.status)) this.#byAddress.set(address, other);
    }
  }

  #forgetOtherAddresses(record: MemberRecord): void {
    for (const [address, owner] of this.#otherAddresses) if (owner === record) this.#otherAddresses.delete(address);
  }

  /** Adds a live member to the digest, or takes it out again. Called before and after each change. */
  #toggleInDigest(record: MemberRecord): void {
    if (!isLive(record.status)) return;
    const hash = memberHash(record.name, record.incarnation) | 0;
    this.digest ^= hash;
    if (record.liveIndex >= 0) this.#hashes[record.liveIndex] = hash;
  }

  #leave(record: MemberRecord): void {
    const position = this.#ringIndex(record.name);
    invariant(this.#ring[position] === record.name, 'each live member is in the ring');
    this.#ring.splice(position, 1);
    this.#cycle++;
    if (position < this.#ownIndex) this.#ownIndex--;
    const index = record.liveIndex;
    if (index < 0) return;
    invariant(this.#live[index] === record, 'a live member knows its index');
    if (record.startedAt === undefined) this.#serfAgents--;
    record.liveIndex = -1;
    const last = this.#live.pop() as MemberRecord;
    const hash = this.#hashes.pop() as number;
    if (last === record) return;
    last.liveIndex = index;
    this.#live[index] = last;
    this.#hashes[index] = hash;
  }
}
