// Merges the lists of other members into this one, and joins a cluster by an exchange with each seed.
import type { Address } from '@grp/core';
import type { NodeState, StreamMessage } from '@grp/memberlist-wire';
import { isKnownAlive, isOtherStart, onAlive, onDead, onSuspect } from '../membership/claims.ts';
import { differences, exchangeLists, failuresIn, localList, type PushPull } from './exchange.ts';
import { isLive, readMeta } from '../membership/members.ts';
import { isRightlyAccused, noteJoiner } from '../detection/reachability.ts';
import { noteHeardFailures } from './reconnect.ts';
import { protocolSpoken, understands } from '../protocol/rules.ts';
import { repeatPrune } from '../serf/intents.ts';
import { mergeSerfState } from '../serf/layer.ts';
import { noteCurrent } from '../detection/sleep.ts';
import { drop, emit, type Exchange, type Join, type SwimState } from '../protocol/state.ts';

/** Exchanges lists with all seeds at the same time. */
export function startJoin(swim: SwimState, ticket: number, addresses: readonly Address[], isBackground = false): void {
  const isRejoin = isBackground && swim.sync.newUntil < Infinity; // it has known other members
  const join: Join = { ticket, open: new Map(), contacted: [], failed: [] };
  swim.sync.joins.add(join);
  for (const address of new Set(addresses)) {
    if (address !== swim.self.address) join.open.set(exchangeLists(swim, address, true, isRejoin), address);
  }
}

/** The application no longer waits, so seeds without a response count as failed. */
export function endJoin(swim: SwimState, ticket: number, reason: string): void {
  for (const join of swim.sync.joins) {
    if (join.ticket !== ticket) continue;
    for (const address of join.open.values()) join.failed.push({ address, reason });
    join.open.clear();
  }
}

/** Reports the result of each join whose exchanges have all ended. */
export function settleJoins(swim: SwimState): void {
  if (swim.rival?.state === 'asked') return; // it is still unclear whether another member has this node's name
  for (const join of swim.sync.joins) {
    if (join.open.size > 0) continue;
    swim.sync.joins.delete(join);
    const { ticket, contacted, failed } = join;
    emit(swim, { type: 'joined', ticket, contacted, failed });
  }
}

/** The end of an exchange, which may be one of lists. True: a seed of a join has responded. */
export function onExchangeReply(swim: SwimState, ticket: number, outcome: StreamMessage | string): boolean {
  const exchange = swim.sync.exchanges.get(ticket);
  if (exchange === undefined) return false;
  swim.sync.exchanges.delete(ticket);
  const { to } = exchange;
  const reason = mergeReply(swim, exchange, outcome);
  const join = [...swim.sync.joins].find(({ open }) => open.has(ticket));
  join?.open.delete(ticket);
  if (reason === undefined) join?.contacted.push(to);
  else join?.failed.push({ address: to, reason });
  return join !== undefined && reason === undefined;
}

/** Merges the list of the peer. Undefined, or why this was not possible. */
function mergeReply(swim: SwimState, exchange: Exchange, outcome: StreamMessage | string): string | undefined {
  if (typeof outcome === 'string') return outcome;
  if (outcome.type === 'error') return outcome.message;
  if (outcome.type !== 'push-pull') return `responded with ${outcome.type}`;
  const { self } = swim;
  const { incarnation } = self;
  const problem = mergeList(swim, outcome, exchange);
  if (problem === undefined && exchange.join) swim.sync.newUntil = -Infinity;
  if (problem === undefined && self.incarnation !== incarnation) contradict(swim, exchange);
  return problem;
}

/**
 * The peer lists this node as down or left, or lists an earlier start with a higher incarnation. Datagrams with the
 * refutation may be dropped, because the others do not know this address yet. So the lists are exchanged again.
 */
function contradict(swim: SwimState, { to, join }: Exchange): void {
  const { now, config } = swim;
  if (now < swim.sync.contradictAt) return;
  swim.sync.contradictAt = now + config.digestSyncMinMs;
  exchangeLists(swim, to, join, true);
}

/** Responds to an exchange. The member's list is merged first, so that the response includes its news. */
export function onPushPull(swim: SwimState, ticket: number, from: Address, message: PushPull): void {
  const problem = mergeList(swim, message);
  if (problem !== undefined) {
    drop(swim, 'push-pull-versions'); // a peer must not choose the name of a counter
    emit(swim, { type: 'answer', ticket, message: { type: 'error', message: `${problem} (${from})` } });
    return;
  }
  // A grp member is the first in its own list.
  const [sender] = message.nodes;
  const isFull = swim.list.liveCount >= swim.config.membersMax;
  if (message.join && isFull && sender !== undefined && swim.list.get(sender.name) === undefined) {
    const reason = `its list is full: raise membersMax, which is ${swim.config.membersMax}`;
    return emit(swim, { type: 'answer', ticket, message: { type: 'error', message: reason } });
  }
  if (message.join && sender !== undefined && swim.list.get(sender.name)?.address === sender.address) {
    noteJoiner(swim, sender.name, sender.address, from);
  }
  const { known, join } = message;
  const response = known === undefined ? localList(swim, join) : differences(swim.list.missingIn(known));
  emit(swim, { type: 'answer', ticket, message: response });
}

/**
 * Merges a list. Returns undefined, or the reason why it was refused. `exchange`: this node has asked for the list.
 */
function mergeList(swim: SwimState, message: PushPull, exchange?: Exchange): string | undefined {
  const { nodes, userState } = message;
  const foreign = nodes.find(({ state, versions }) => isLiveState(state) && !understands(versions));
  if (foreign !== undefined) return `${foreign.name} speaks no protocol ${protocolSpoken}`;

  // Only a new member skips earlier events. The other side may still receive events of the new member.
  const skipsEvents = exchange !== undefined && isNewHere(swim, nodes, exchange);
  const source = sourceOf(swim, message, exchange);
  for (const node of nodes) mergeEntry(swim, node, source);

  const failures = failuresIn(message);
  noteHeardFailures(swim, failures);
  const left = nodes.filter(({ state }) => state === 'left');
  const forcedOut = failures.filter(({ isForcedOut }) => isForcedOut).map(({ node }) => node);
  if (userState.length > 0) mergeSerfState(swim, userState, skipsEvents, [...left, ...forcedOut]);
  for (const { node, isForcedOut } of failures) if (!isForcedOut) repeatPrune(swim, node);
  return undefined;
}

/** How a list came here. */
interface ListSource {
  readonly isResponse: boolean;
  /** A peer joins through this node, or this node through the peer. All members should hear of it at once. */
  readonly origin: boolean;
  /** A new member must not send the received list back as gossip, and what a comparison brings is known to many. */
  readonly known: boolean;
  /** The name under which the list's failures become suspicions. */
  readonly accuser: string;
  /** The entry of the peer itself. */
  readonly first: NodeState | undefined;
}

function sourceOf({ list, self }: SwimState, { join, nodes: [first] }: PushPull, exchange?: Exchange): ListSource {
  if (exchange === undefined) return { isResponse: false, origin: join, known: false, accuser: self.name, first };
  return {
    isResponse: true,
    origin: join || exchange.join,
    known: exchange.compares === true || list.live().length === 0,
    accuser: list.at(exchange.to)?.name ?? self.name,
    first,
  };
}

function mergeEntry(swim: SwimState, node: NodeState, { isResponse, origin, known, accuser, first }: ListSource): void {
  const { name, incarnation, state } = node;
  const record = swim.list.get(name);
  if (record?.isOutdated === true && state === 'alive') noteCurrent(swim, record);
  if (state === 'alive' && isKnownAlive(swim, name, incarnation)) return; // most entries of long lists

  const isAccused = state === 'suspect' || state === 'dead';
  if (isResponse && isAccused && isOwnRun(swim, node) && isRightlyAccused(swim)) return;
  if (isLiveState(state)) onAlive(swim, node, { origin, known, isFirstHand: node === first });
  if (state !== 'alive') mergeAccusation(swim, node, accuser);
}

/** Whether this node enters the peer's cluster for the first time. Only a call of the application changes the cluster. */
function isNewHere(swim: SwimState, nodes: readonly NodeState[], { to, join, isFirst, isRejoin }: Exchange): boolean {
  if (!join || isRejoin === true) return false;
  return isFirst === true || !isOwnCluster(swim, nodes, to);
}

/**
 * Whether this node has been in the cluster of a seed before: it knows the seed or a member that the seed knew before, or
 * one side misses a member that runs on the other. Other live members in both lists prove nothing, because the seed has
 * just merged this node's list.
 */
function isOwnCluster(swim: SwimState, nodes: readonly NodeState[], seed: Address): boolean {
  const { list, self, reconnect } = swim;
  if (list.at(seed) !== undefined) return true;

  // A grp seed lists itself first, and the others as it has met them. Those that it has from this node follow this node.
  const [first] = nodes;
  const isInOrder = first?.address === seed && readMeta(first.meta).startedAt !== undefined;
  const metBeforeCount = isInOrder ? nodes.findIndex(({ name }) => name === self.name) : 1;
  return nodes.some((node, index) => {
    if (node.name === self.name) return node.state !== 'alive' && isOwnRun(swim, node);
    if (!isLiveState(node.state)) return false;
    const record = list.get(node.name);
    if (record === undefined) return reconnect.heard.has(node.name);
    return index < metBeforeCount || !isLive(record.status);
  });
}

/** A member that is dead in the peer's list only becomes a suspect here, so this node checks it itself. */
function mergeAccusation(swim: SwimState, { name, incarnation, state, meta }: NodeState, from: string): void {
  const record = swim.list.get(name);
  if (record === undefined) {
    const heard = swim.reconnect.heard.get(name);
    if (state === 'left' && heard !== undefined && heard.node.incarnation <= incarnation) {
      swim.reconnect.heard.delete(name);
    }
    return;
  }

  const accusation = { node: name, incarnation, from, startedAt: readMeta(meta).startedAt };
  if (state === 'left') onDead(swim, { ...accusation, from: name });
  else if (!isOtherStart(record, accusation)) onSuspect(swim, accusation);
  else if (state === 'dead') onDead(swim, accusation);
}

function isOwnRun(swim: SwimState, { name, address, meta }: NodeState): boolean {
  const { self } = swim;
  return name === self.name && address === self.address && readMeta(meta).startedAt === self.startedAt;
}

function isLiveState(state: NodeState['state']): boolean {
  return state === 'alive' || state === 'suspect';
}
