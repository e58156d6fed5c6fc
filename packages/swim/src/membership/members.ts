// The member list: one record for each member that this node knows, including itself. This file only stores the
// records. claims.ts and departure.ts decide when they change.
//
// Besides the lookups by name and by address, `MemberList` maintains two views of the "live" members, which are those
// that are alive or suspect:
// - The "ring" has their names in sorted order, and determines who probes whom in each round
//   (docs/adr/0006-a-shared-probe-schedule.md).
// - The "digest" is the XOR of a hash of each one's name and incarnation. Acks carry it, so that two members notice
//   cheaply when their lists differ (docs/adr/0003-list-digest-in-acks.md).
//
// A member is either a grp member or an agent of HashiCorp's Serf. Only grp members announce a start time, which
// identifies one "start", or lifetime, of their process. So `startedAt === undefined` is the test for a Serf agent.
import { equalBytes, below, shuffle } from '@grp/core/internal';
import { invariant, type Address, type Millis, type NodeId, type Random } from '@grp/core';
import { decodeTags, encodeTags, type NodeState } from '@grp/memberlist-wire';
import type { Member, MemberStatus, Tags } from '../api.ts';
import { memberHash, type RoundTrip } from '../protocol/rules.ts';

/** The tag in which a grp member announces its start time, in Unix milliseconds and base 36. */
export const startTag = 'grp';
/** The largest size of a member's meta, which is memberlist's name for the bytes that hold the encoded tags. */
export const metaBytesMax = 512;
/** The longest member name, as in Serf. memberlist has no limit, so a peer could otherwise store any data in a name. */
export const nameLengthMax = 128;
/** The size of the cache `RedundantAlives`. It is enough for 1,000 members with one message each. */
const slotCount = 1_024;
/**
 * The most unadvertised addresses that are kept for one member. A host has few interfaces, but a NAT gateway that keeps
 * changing its port could otherwise add addresses without limit.
 */
const otherAddressesMax = 4;

/** What this node knows about one member. There is one record for each name, and it describes the latest start. */
export interface MemberRecord {
  readonly name: string;
  /** The data of the last accepted alive message. In a simulation, all members share this object. */
  facts: MemberFacts;
  address: Address;
  status: MemberStatus;
  incarnation: number;
  /** The encoded form of `tags` and `startedAt`. */
  meta: Uint8Array;
  /** The protocol versions that the member supports, in memberlist's six bytes. */
  versions: Uint8Array;
  tags: Tags;
  startedAt: number | undefined;
  /** When the status was last set. */
  changedAt: Millis;
  /**
   * When this node last had a sign of life from the member. In a cluster of more than `sweepMembersMax` members, only
   * successful probes and new incarnations update it, and other datagrams do not.
   */
  heardAt: Millis;
  /**
   * This node declared the member down while at least half of the cluster was silent. This node may be the one that is
   * cut off, so it does not gossip that verdict.
   */
  isUnconfirmed: boolean;
  /** The member failed, and has the status `left` only because somebody then removed it. See `noteLeaveIntent`. */
  isForcedOut: boolean;
  /** This node was suspended for a long time, and has had no news of the member since. See sleep.ts. */
  isOutdated: boolean;
  /** A later start of the member is reported dead, so one failed probe is enough to declare this start down. */
  isSuperseded: boolean;
  /** The member's last direct ack was empty, which means that it does not recognize this node's source address. */
  doesNotKnowUs: boolean;
  /** The next ping must include this node's name and address, because the member may not recognize its source. */
  needsName: boolean;
  /** How many probes have succeeded only over TCP since the member's last direct ack. Detects blocked UDP. */
  streamAcks: number;
  roundTrip: RoundTrip | undefined;
  /**
   * `seen` means that the member's host has refused a TCP connection during this start, which usually shows that the
   * process has ended. If the member then turns out to be alive, a firewall must be refusing the connections. The value
   * becomes `blocked`, and later refusals are ignored.
   */
  refusal: 'none' | 'seen' | 'blocked';
  /**
   * The probe cycle in which the schedule last chose this member, or 0 if it never has. A "cycle" is one pass of this
   * node through all the others. See `MemberList.scheduled`.
   */
  probedCycle: number;
  /** The member's index in `MemberList.live()`, or −1 if it is this node or is not live. */
  liveIndex: number;
  /** The id of the last message about this member that was cached in `RedundantAlives`, or 0 if there was none. */
  redundantAlive: number;
}

/** What an alive message or an entry in a peer's list says about a member. */
export type MemberFacts = Omit<NodeState, 'state'> & { readonly state?: NodeState['state'] };

/** The decoded meta of a member. */
interface Meta {
  readonly tags: Tags;
  readonly startedAt: number | undefined;
}

/** Caches the results of `readMeta`, which is called many times for the same bytes. */
const decodedMetas = new WeakMap<Uint8Array, Meta>();

/** Splits a member's meta into its tags and its start time. Malformed meta has no tags and no start time. */
export function readMeta(meta: Uint8Array): Meta {
  let decoded = decodedMetas.get(meta);
  if (decoded === undefined) {
    decoded = decodeMeta(meta);
    decodedMetas.set(meta, decoded);
  }
  return decoded;
}

function decodeMeta(meta: Uint8Array): Meta {
  const { [startTag]: stamp, ...tags } = decodeTags(meta) ?? {};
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
 * A direct-mapped cache of the ids of alive messages that are known to change nothing (see `isKnownNews` in claims.ts).
 * Gossip repeats each message many times, and this lookup is faster than finding the member's record. That matters most
 * in simulations, whose lists do not fit into the CPU's cache. An id may evict another, but a miss only costs the
 * lookup of the record.
 *
 * A member has at most one entry, which must be deleted whenever its status or its facts change.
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

/** All members that have not been forgotten yet, including this node. */
export class MemberList {
  readonly #random: Random;
  readonly #selfName: string;
  readonly #records = new Map<string, MemberRecord>();
  readonly #byAddress = new Map<Address, MemberRecord>();
  /** Addresses that members have responded from but do not advertise, oldest first. See `learnAddress`. */
  readonly #otherAddresses = new Map<Address, MemberRecord>();
  /** The live members except this node. They are in an unordered array, so that a random pick costs O(1). */
  readonly #live: MemberRecord[] = [];
  /** The hash that each member in `#live` contributes to the digest, at the same index. */
  readonly #hashes: number[] = [];
  /** Members that are down and not forgotten yet, by name. */
  readonly down = new Map<string, MemberRecord>();
  /** The number of live Serf agents. */
  #serfAgents = 0;
  /** The sorted names of the live members, including this node. */
  readonly #ring: string[] = [];
  /** The index of this node in the ring. */
  #ownIndex = 0;
  readonly redundantAlives = new RedundantAlives();
  /** The number of the current probe cycle. Incrementing it marks all members as not yet probed. */
  #cycle = 1;
  /** The digest of the live members, as a signed 32-bit number. */
  digest = 0;

  constructor(self: string, random: Random) {
    this.#selfName = self;
    this.#random = random;
  }

  /** The number of members, including those that are down or have left. */
  get size(): number {
    return this.#records.size;
  }

  /** Whether any live member is a Serf agent. Agents need some messages that grp members do not. */
  get hasSerfAgents(): boolean {
    return this.#serfAgents > 0;
  }

  /** The number of live members. It always includes this node, even after it has left. */
  get liveCount(): number {
    return this.#live.length + Number(this.#records.has(this.#selfName));
  }

  get(name: string): MemberRecord | undefined {
    return this.#records.get(name);
  }

  /** Returns the member that advertises this address, or that has responded to a probe from it. */
  at(address: Address): MemberRecord | undefined {
    return this.#byAddress.get(address) ?? this.#otherAddresses.get(address);
  }

  /**
   * Records that the member has responded from an address that it does not advertise, because its host has several
   * interfaces or is behind a NAT gateway. From now on, messages from that address are attributed to the member.
   */
  learnAddress(record: MemberRecord, address: Address): void {
    const learned = [...this.#otherAddresses].filter(([, owner]) => owner === record);
    if (learned.length >= otherAddressesMax) this.#otherAddresses.delete((learned[0] as [Address, MemberRecord])[0]);
    this.#otherAddresses.set(address, record);
  }

  all(): IterableIterator<MemberRecord> {
    return this.#records.values();
  }

  /** All members, sorted by name. */
  sorted(): MemberRecord[] {
    const gone = [...this.#records.values()].filter(({ status }) => !isLive(status));
    const live = this.#ring.map((name) => this.#records.get(name) as MemberRecord);
    return [...live, ...gone].toSorted((a, b) => (a.name < b.name ? -1 : 1)); // fast, because the ring is sorted
  }

  /** The live members except this node. The array is not a copy, so it is valid only until the list changes. */
  live(): readonly MemberRecord[] {
    return this.#live;
  }

  /** Creates the record of a member whose name is not in the list yet. */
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
    if (isLive(status)) this.#addToLive(record);
    this.#toggleInDigest(record);
    return record;
  }

  /** Stores the address, incarnation, versions and meta of a newer claim. Does not change the status. */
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
      // The name may have passed from a grp member to a Serf agent, or the other way round.
      if (record.liveIndex >= 0) this.#serfAgents += Number(record.startedAt === undefined) - Number(wasSerfAgent);
    }
    this.#toggleInDigest(record);
  }

  /** Sets the status and the incarnation, and keeps the ring, the digest and the other indexes in step. */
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
    if (nowLive && !wasLive) this.#addToLive(record);
    if (wasLive && !nowLive) this.#removeFromLive(record);
    this.#toggleInDigest(record);
  }

  forget(record: MemberRecord): void {
    this.redundantAlives.delete(record);
    this.#toggleInDigest(record);
    if (isLive(record.status)) this.#removeFromLive(record);
    this.down.delete(record.name);
    this.#records.delete(record.name);
    this.#releaseAddress(record);
    this.#forgetOtherAddresses(record);
  }

  /**
   * Returns the member that this node should probe in a round, or undefined if this node is alone or has left.
   *
   * SWIM §4.3 has each member shuffle its list, so a crashed member can go unprobed for seconds by chance. Here, in
   * round r, the member at position p of a ring of n probes position p + 1 + (r mod (n − 1)). If the members agree on
   * the round and the ring, each is probed exactly once per round, by a different member each time. For example, in
   * the ring [ann, bob, cid], ann probes bob in even rounds and cid in odd ones. A round is one probe interval.
   *
   * In case they disagree, this node also skips members that it has already probed in the current "cycle". A new cycle
   * begins once it has probed all the others, or when the ring changes.
   */
  scheduled(round: number): MemberRecord | undefined {
    const ring = this.#ring;
    if (ring.length < 2 || ring[this.#ownIndex] !== this.#selfName) return undefined;
    const first = this.#ownIndex + 1 + (round % (ring.length - 1));
    // The second pass is needed only if the first finds the cycle complete.
    for (let tries = 0; tries < 2; tries++) {
      for (let step = 0; step < ring.length; step++) {
        const record = this.#records.get(ring[(first + step) % ring.length] as string) as MemberRecord;
        if (record.probedCycle !== this.#cycle && record.name !== this.#selfName) return record;
      }
      this.#cycle++; // all have been probed
    }
    return undefined;
  }

  /** Returns the members that the schedule assigns to another live member in these rounds, except this node. */
  scheduledFor({ name }: MemberRecord, rounds: readonly number[]): MemberRecord[] {
    const ring = this.#ring;
    const position = ring.indexOf(name);
    const targets = rounds.map((round) => ring[(position + 1 + (round % (ring.length - 1))) % ring.length]);
    return this.#live.filter((record) => targets.includes(record.name));
  }

  /** Like `scheduled`, but also marks the member as probed in this cycle. */
  nextToProbe(round: number): MemberRecord | undefined {
    const record = this.scheduled(round);
    if (record !== undefined) record.probedCycle = this.#cycle;
    return record;
  }

  /** Picks up to `count` distinct live members that `accept` allows, in random order. Never picks this node. */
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

  /** Encodes the hashes of the live members except this node, 4 bytes each. A peer passes them to `missingIn`. */
  hashes(): Uint8Array {
    const view = new DataView(new ArrayBuffer(4 * this.#hashes.length));
    for (let index = 0; index < this.#hashes.length; index++) view.setInt32(4 * index, this.#hashes[index] as number);
    return new Uint8Array(view.buffer);
  }

  /** Returns the live members, except this node, that are missing from a peer's `hashes()`. */
  missingIn(hashes: Uint8Array): MemberRecord[] {
    const view = new DataView(hashes.buffer, hashes.byteOffset);
    const known = new Set<number>();
    for (let at = 0; at + 4 <= hashes.length; at += 4) known.add(view.getInt32(at));
    return this.#live.filter((_, index) => !known.has(this.#hashes[index] as number));
  }

  /** Returns the member as the application sees it. `wallMs` converts the machine's time into wall-clock time. */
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

  #addToLive(record: MemberRecord): void {
    const index = this.#ringIndex(record.name);
    invariant(this.#ring[index] !== record.name, 'a member is in the ring only once');
    this.#ring.splice(index, 0, record.name);
    this.#cycle++; // the positions in the ring have shifted, so start a new cycle
    if (record.name === this.#selfName) {
      this.#ownIndex = index;
      return;
    }
    if (index <= this.#ownIndex) this.#ownIndex++;
    if (record.startedAt === undefined) this.#serfAgents++;
    record.liveIndex = this.#live.push(record) - 1;
  }

  /** Finds the index in the ring at which a name is, or at which it would be inserted. */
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
   * Removes the member from the lookup by address. If a live member has the same address, lookups find that member from
   * now on. Two records share an address if a node has restarted under a new name, or if a peer sent wrong data.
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

  /**
   * XORs a live member's hash into the digest. Call it before a change to take the old hash out, and after the change
   * to put the new hash in.
   */
  #toggleInDigest(record: MemberRecord): void {
    if (!isLive(record.status)) return;
    const hash = memberHash(record.name, record.incarnation) | 0;
    this.digest ^= hash;
    if (record.liveIndex >= 0) this.#hashes[record.liveIndex] = hash;
  }

  #removeFromLive(record: MemberRecord): void {
    const position = this.#ringIndex(record.name);
    invariant(this.#ring[position] === record.name, 'each live member is in the ring');
    this.#ring.splice(position, 1);
    this.#cycle++;
    if (position < this.#ownIndex) this.#ownIndex--;
    const index = record.liveIndex;
    if (index < 0) return; // this node is in the ring, but not in `#live`
    invariant(this.#live[index] === record, 'a live member knows its index');
    if (record.startedAt === undefined) this.#serfAgents--;
    record.liveIndex = -1;
    // Fill the gap with the last element, so that no other index changes.
    const last = this.#live.pop() as MemberRecord;
    const hash = this.#hashes.pop() as number;
    if (last === record) return;
    last.liveIndex = index;
    this.#live[index] = last;
    this.#hashes[index] = hash;
  }
}
