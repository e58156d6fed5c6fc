import { fraction, pick, type Address, type Millis } from '@grp/core';
import type { NodeState, StreamMessage, Coordinate } from '@grp/memberlist-wire';
import type { Claims } from './claims.ts';
import { readMeta, type MemberRecord } from './members.ts';
import { protocolSpoken, pushPullIntervalMs, scaledByMembers, understands } from './rules.ts';
import type { Runtime } from './runtime.ts';

type PushPull = Extract<StreamMessage, { type: 'push-pull' }>;

/**
 * Up to this many members, no periodic exchange is skipped, because it costs little. Above, the interval also grows.
 */
const smallMembersMax = 32;
/** At most this many periodic exchanges in a row are skipped because digests are equal. */
const sparedMax = 3;

export interface SyncHooks {
  userState(join: boolean): Uint8Array;
  mergeUserState(state: Uint8Array, join: boolean): void;
  /**
   * A member answers but lists this node as suspect or down. True: this is right, because others cannot reach this
   * node.
   */
  isRightlyAccused(): boolean;
  /** A member joins through this node, with a stream from the address `from`. */
  joins(name: string, advertised: Address, from: Address): void;
}

/** A running exchange of lists. */
interface Exchange {
  readonly to: Address;
  readonly join: boolean;
  /** The peer sends only members that this one does not know. */
  readonly compares?: boolean;
}

/** One `join` of the application: the seeds without an answer, and the results of the others. */
interface Join {
  readonly ticket: number;
  /** By the ticket of the exchange. */
  readonly open: Map<number, Address>;
  readonly contacted: Address[];
  readonly failed: { readonly address: Address; readonly reason: string }[];
}

/**
 * Exchanges whole lists: with seeds, from time to time with a random member, and with members whose digest differs. So
 * an incomplete list is complete again within one probe cycle.
 */
export class Sync {
  readonly #runtime: Runtime;
  readonly #claims: Claims;
  readonly #hooks: SyncHooks;
  readonly #exchanges = new Map<number, Exchange>();
  readonly #joins = new Set<Join>();
  #digestSyncAt = 0;
  /** The earliest time for another correction of a peer with wrong data. */
  #contradictAt = 0;
  /** When a member last sent an ack with the digest of this list. */
  #agreedAt = -Infinity;
  /** Periodic exchanges that were skipped since the last one, because digests were equal. */
  #spared = 0;
  /** The random part of the first interval after which this member exchanges lists; undefined afterwards. */
  #firstShare: number | undefined;

  constructor(runtime: Runtime, claims: Claims, hooks: SyncHooks) {
    this.#runtime = runtime;
    this.#claims = claims;
    this.#hooks = hooks;
  }

  start(): void {
    const { config, random, deadlines, now } = this.#runtime;
    this.#firstShare = fraction(random);
    if (config.pushPullIntervalMs > 0) deadlines.set('push-pull', now + this.#firstShare * config.pushPullIntervalMs);
  }

  /**
   * The interval is over. The first interval was chosen before the size of the cluster was known, so it may be too
   * short. Then the exchange is postponed.
   */
  due(): void {
    const { config, deadlines, now, list } = this.#runtime;
    const share = this.#firstShare ?? 0;
    this.#firstShare = undefined;
    const intervalMs = pushPullIntervalMs(config.pushPullIntervalMs, list.liveCount);
    const restMs = share * (intervalMs - config.pushPullIntervalMs);
    if (restMs > 0) deadlines.set('push-pull', now + restMs);
    else if (this.#isSpared()) deadlines.set('push-pull', now + intervalMs);
    else this.round();
  }

  /**
   * Whether to skip this exchange, because the list is long and digests are equal. Some exchanges take place
   * nevertheless, because digests contain only live members and can be equal by chance. Small lists cost little, and an
   * exchange also ends suspicions and corrects addresses. Serf agents send no digests and need more data than the
   * members.
   */
  #isSpared(): boolean {
    const { now, config, list } = this.#runtime;
    const isAgreed = now - this.#agreedAt <= 2 * config.probeIntervalMs;
    const isDear = list.liveCount > smallMembersMax && !list.hasStrangers;
    this.#spared = isAgreed && isDear && this.#spared < sparedMax ? this.#spared + 1 : 0;
    return this.#spared > 0;
  }

  /** Periodic exchange with a random member. */
  round(): void {
    const { config, deadlines, now, list } = this.#runtime;
    // The name guard can ask for a round even if there are no periodic ones. With an interval of 0, that round would
    // never end.
    if (config.pushPullIntervalMs > 0)
      deadlines.set('push-pull', now + pushPullIntervalMs(config.pushPullIntervalMs, list.liveCount));
    const [peer] = list.sampleLive(1, (record) => record.status === 'alive');
    if (peer !== undefined) this.exchange(peer.address);
  }

  /** Starts one exchange; returns its ticket. */
  exchange(to: Address, join = false): number {
    return this.#start({ to, join }, this.#localState(join));
  }

  #start(exchange: Exchange, message: PushPull): number {
    const ticket = this.#runtime.nextTicket();
    this.#exchanges.set(ticket, exchange);
    const { streamTimeoutMs: timeoutMs } = this.#runtime.config;
    this.#runtime.effect({ type: 'exchange', ticket, to: exchange.to, message, timeoutMs });
    return ticket;
  }

  /** Asks another member only for those that this one does not know. */
  compare(peer = this.#runtime.list.sampleLive(1, ({ status }) => status === 'alive')[0]): void {
    const { list, self } = this.#runtime;
    if (peer === undefined || list.hasStrangers) return;
    this.#start({ to: peer.address, join: false, compares: true }, { ...differences([self]), known: list.hashes() });
  }

  /** A grp member has sent an ack with the digest of its list. */
  onDigest(peer: MemberRecord, digest: number): void {
    const { list, now, rushAt } = this.#runtime;
    if (digest === list.digest >>> 0) this.#agreedAt = now;
    else if (!this.onDifference(peer) && now - rushAt < 4 * this.#spreadMs()) this.compare(peer);
  }

  /**
   * The list of a member differs from this one. Shortly after a change of this list, that means nothing. Later, one of the
   * two lists is incomplete. Exchanges of longer lists cost more, so they are rarer. True: an exchange has started.
   */
  onDifference(peer: MemberRecord): boolean {
    const { list, now, changedAt, config } = this.#runtime;
    if (now - changedAt < this.#spreadMs() || now < this.#digestSyncAt) return false;
    this.#digestSyncAt = now + Math.max(config.digestSyncMinMs, 50 * list.size);
    this.exchange(peer.address);
    return true;
  }

  /** Messages need log n rounds to reach all members. */
  #spreadMs(): Millis {
    return scaledByMembers(this.#runtime.config.digestSyncMinMs, this.#runtime.list.liveCount);
  }

  /** Exchanges lists with all seeds at the same time. */
  startJoin(ticket: number, addresses: readonly Address[]): void {
    const join: Join = { ticket, open: new Map(), contacted: [], failed: [] };
    this.#joins.add(join);
    for (const address of new Set(addresses))
      if (address !== this.#runtime.self.address) join.open.set(this.exchange(address, true), address);
  }

  /** The application no longer waits, so seeds without an answer count as failed. */
  endJoin(ticket: number, reason: string): void {
    for (const join of this.#joins) {
      if (join.ticket !== ticket) continue;
      for (const address of join.open.values()) join.failed.push({ address, reason });
      join.open.clear();
    }
  }

  /** Reports the result of each join whose exchanges have all ended. */
  settleJoins(): void {
    for (const join of this.#joins) {
      if (join.open.size > 0) continue;
      this.#joins.delete(join);
      const { ticket, contacted, failed } = join;
      this.#runtime.effect({ type: 'joined', ticket, contacted, failed });
    }
  }

  /** The end of an exchange that this object may have started. True: a seed of a join has answered. */
  onReply(ticket: number, outcome: StreamMessage | string): boolean {
    const exchange = this.#exchanges.get(ticket);
    if (exchange === undefined) return false;
    this.#exchanges.delete(ticket);
    const { to } = exchange;
    const reason = this.#outcomeOf(exchange, outcome);
    const join = [...this.#joins].find(({ open }) => open.has(ticket));
    join?.open.delete(ticket);
    if (reason === undefined) join?.contacted.push(to);
    else join?.failed.push({ address: to, reason });
    return join !== undefined && reason === undefined;
  }

  /** Merges the list of the peer. Undefined, or why this was not possible. */
  #outcomeOf(exchange: Exchange, outcome: StreamMessage | string): string | undefined {
    if (typeof outcome === 'string') return outcome;
    if (outcome.type === 'error') return outcome.message;
    if (outcome.type !== 'push-pull') return `answered with ${outcome.type}`;
    const { self } = this.#runtime;
    const { incarnation } = self;
    const problem = this.#merge(outcome, exchange);
    if (problem === undefined && self.incarnation !== incarnation) this.#contradict(exchange);
    return problem;
  }

  /**
   * The peer lists this node as down or left, or lists an earlier start with a higher incarnation. Datagrams with the
   * refutation may be dropped, because the others do not know this address yet. So the lists are exchanged again.
   */
  #contradict({ to, join }: Exchange): void {
    const { now, config } = this.#runtime;
    if (now < this.#contradictAt) return;
    this.#contradictAt = now + config.digestSyncMinMs;
    this.exchange(to, join);
  }

  /** Answers an exchange. The member's list is merged first, so that the answer includes its news. */
  onRequest(ticket: number, from: Address, message: PushPull): void {
    const problem = this.#merge(message);
    if (problem !== undefined) {
      this.#runtime.drop('push-pull-versions'); // a peer must not choose the name of a counter
      this.#runtime.effect({ type: 'answer', ticket, message: { type: 'error', message: `${problem} (${from})` } });
      return;
    }
    // A grp member is the first in its own list.
    const [sender] = message.nodes;
    if (message.join && sender !== undefined && this.#runtime.list.get(sender.name)?.address === sender.address)
      this.#hooks.joins(sender.name, sender.address, from);
    const { known, join } = message;
    const answer = known === undefined ? this.#localState(join) : differences(this.#runtime.list.missingIn(known));
    this.#runtime.effect({ type: 'answer', ticket, message: answer });
  }

  #localState(join: boolean): PushPull {
    const nodes = Array.from(this.#runtime.list.all(), stateOf);
    return { type: 'push-pull', join, nodes, userState: this.#hooks.userState(join) };
  }

  /**
   * Merges a list. Returns undefined, or the reason why it was refused. `exchange`: this node has asked for the list.
   */
  #merge({ nodes, userState, join }: PushPull, exchange?: Exchange): string | undefined {
    const { list, self } = this.#runtime;
    const asked = exchange?.to;
    for (const { state, versions, name } of nodes) {
      if (isLiveState(state) && !understands(versions)) return `${name} speaks no protocol ${protocolSpoken}`;
    }
    // If a peer joins through this node, or this node through the peer, all members should hear of it at once.
    const origin = join || exchange?.join === true;
    // A new member must not send the received list back as gossip, and what a comparison brings is known to many.
    const told = exchange?.compares === true || (asked !== undefined && list.live().length === 0);
    const teller = asked === undefined ? undefined : list.at(asked);
    for (const node of nodes) {
      const { name: member, incarnation, state } = node;
      if (state === 'alive' && this.#claims.isKnownAlive(member, incarnation)) continue; // most entries of long lists
      const isAccused = state === 'suspect' || state === 'dead';
      if (asked !== undefined && isAccused && this.#isOwnLife(node) && this.#hooks.isRightlyAccused()) continue;
      if (isLiveState(state)) this.#claims.alive(node, { origin, known: told });
      if (state === 'alive') continue;
      const known = list.get(member) !== undefined;
      const accusation = { node: member, incarnation, from: teller?.name ?? self.name };
      // The end of an unknown member is ignored. A member that is dead in the peer's list only becomes a suspect here,
      // so this node checks it itself.
      if (state === 'left' && known) this.#claims.dead({ ...accusation, from: member });
      if (state === 'suspect' || (state === 'dead' && known)) this.#claims.suspect(accusation);
    }
    // Only the joining side skips earlier events. The other side may still receive events of the new member.
    if (userState.length > 0) this.#hooks.mergeUserState(userState, exchange?.join === true);
    return undefined;
  }

  #isOwnLife({ name, address, meta }: NodeState): boolean {
    const { self } = this.#runtime;
    return name === self.name && address === self.address && readMeta(meta).startedAt === self.startedAt;
  }
}

/** A list without the state of the protocol above. */
function differences(members: readonly MemberRecord[]): PushPull {
  return { type: 'push-pull', join: false, nodes: members.map(stateOf), userState: new Uint8Array(0) };
}

/** A member as other members receive it. It is the received object if possible, because that is already encoded. */
function stateOf({ facts, name, address, meta, incarnation, versions, status }: MemberRecord): NodeState {
  const state = status === 'down' ? 'dead' : status;
  if (facts.state === state && facts.incarnation === incarnation) return facts as NodeState;
  return { name, address, meta, incarnation, versions, state };
}

/**
 * Chooses a member that is down, to check whether it has returned. So the cluster is complete again after a partition.
 */
export function pickDown(runtime: Runtime): MemberRecord | undefined {
  const { list, random } = runtime;
  // Skips members whose address now belongs to another member.
  const down = [...list.down.values()].filter((record) => list.at(record.address) === record);
  return pick(random, down);
}

function isLiveState(state: NodeState['state']): boolean {
  return state === 'alive' || state === 'suspect';
}

/**
 * The payload of an ack between grp members: `g`, the digest of the sender's live members, and in some acks its network
 * coordinate. Serf agents get another payload.
 */
export interface AckPayload {
  readonly digest: number;
  readonly coordinate: Coordinate | undefined;
}

const mark = 0x67; // 'g'
const shortBytes = 5;
const dimensions = 8;
const longBytes = shortBytes + 4 * (dimensions + 3);

export function encodeAckPayload({ digest, coordinate }: AckPayload): Uint8Array {
  const bytes = new Uint8Array(coordinate === undefined ? shortBytes : longBytes);
  bytes[0] = mark;
  for (let index = 1; index < shortBytes; index++) bytes[index] = digest >>> (32 - 8 * index);
  if (coordinate !== undefined) {
    const view = new DataView(bytes.buffer);
    const { vector, error, adjustment, height } = coordinate;
    const numbers = [error, adjustment, height, ...vector];
    for (const [index, value] of numbers.slice(0, dimensions + 3).entries())
      view.setFloat32(shortBytes + 4 * index, value);
  }
  return bytes;
}

/** Undefined for a payload that is not of a grp member. */
export function decodeAckPayload(payload: Uint8Array): AckPayload | undefined {
  if (payload[0] !== mark || (payload.length !== shortBytes && payload.length !== longBytes)) return undefined;
  let digest = 0;
  for (let index = 1; index < shortBytes; index++) digest = (digest << 8) | (payload[index] as number);
  digest >>>= 0;
  if (payload.length === shortBytes) return { digest, coordinate: undefined };
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length);
  const number = (index: number): number => view.getFloat32(shortBytes + 4 * index);
  const vector = Array.from({ length: dimensions }, (_, index) => number(3 + index));
  return { digest, coordinate: { error: number(0), adjustment: number(1), height: number(2), vector } };
}
