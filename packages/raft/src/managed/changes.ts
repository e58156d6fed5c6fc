// An operator's change of the servers or of the leader. Any server passes it on to the leader.
import { defined, GrpError, sleep, type Clock, type Millis } from '@grp/core';
import { mayRetry, retryUntil } from '@grp/core/edge';
import { raftError } from '../errors.ts';
import { isFromMuteServer, wasConnected } from '../network/peer-requests.ts';
import type { MembershipStep } from '../protocol/effects.ts';
import type { Raft } from '../server/api.ts';
import type { GroupManager } from './group/manager.ts';
import { wireGroup } from './lineage.ts';
import { abilitiesOf } from './older-releases.ts';
import { errorResponse, unwrapStatus, type AskServer, type ChangeResponse, type GroupRequest } from './rpc.ts';

/** The part of a `ManagedServer` that a change needs. */
export interface ChangingServer {
  readonly group: string;
  readonly wireName: string;
  /** @throws GrpError RAFT_STARTING */
  readonly raft: Raft;
  readonly isEmpty: boolean;
  readonly manager: GroupManager;
  readonly clock: Clock;
  readonly ask: AskServer;
  /** Where another server of the group is reached. */
  addressOf(id: string): string | undefined;
  /** What the leader tells the operator after a change. */
  document(): object;
}

/** The steps of one change. */
export type Change = Pick<Extract<GroupRequest, { ask: 'change' }>, 'steps' | 'timeoutMs'>;

/** The result of a transfer. */
export interface Handover {
  readonly from: string;
  readonly leader: string | null;
}

const leaderKnownMs: Millis = 2_000;
const leaderPollMs: Millis = 10;
const changeTimeoutMs: Millis = 5_000;
const backoffMs: Millis = 50;
const requestTimeoutMs: Millis = 2_000;
/** A transfer has no time limit from its caller, so it waits only for one election. */
const transferRetryMs: Millis = 1_000;
const transferTimeoutMs: Millis = 4_000;
const confirmTimeoutMs: Millis = 1_000;

/**
 * Changes the servers, and returns the leader's document. It has a `warning` if a new server does not respond.
 * With `retries`, it also waits, for the whole timeout, until a learner has caught up and an earlier change has ended
 */
export function changeServers(
  server: ChangingServer,
  change: Change,
  { retries = false, signal }: { readonly retries?: boolean; readonly signal?: AbortSignal | undefined } = {},
): Promise<{ readonly warning?: string }> {
  const { timeoutMs = changeTimeoutMs } = change;
  const retry = {
    clock: server.clock,
    timeoutMs: retries ? timeoutMs : Math.min(leaderKnownMs, timeoutMs),
    backoffMs,
    retriesAfter: (error: GrpError) => signal?.aborted !== true && (isTooEarly(error) ? retries : mayRetry(error)),
  };
  return retryUntil(retry, async () => unwrapStatus(await changeOnce(server, change)));
}

/** Hands over the leadership. @param to undefined: to the best of the other servers */
export async function transferLeadership(server: ChangingServer, to: string | undefined): Promise<Handover> {
  const once = (): Promise<ChangeResponse> => {
    const leader = leaderElsewhere(server);
    if (leader === undefined) return transferHere(server, to);
    return askLeader(server, leader, { ask: 'transfer', group: leader.wireName, to }, transferTimeoutMs);
  };
  const retriesAfter = (error: GrpError): boolean => !isTooEarly(error) && mayRetry(error);
  const retry = { clock: server.clock, timeoutMs: transferRetryMs, backoffMs, retriesAfter };
  return retryUntil(retry, async () => unwrapStatus(await once()) as Handover);
}

/** Whether nothing was done, and the same change may succeed later. That can take much longer than an election. */
function isTooEarly({ code, context: { reason } }: GrpError): boolean {
  return code === 'RAFT_STARTING' || reason === 'not-caught-up' || reason === 'change-pending';
}

interface Leader {
  readonly leader: string;
  readonly address: string;
  readonly wireName: string;
}

/** The leader, if it is another server. A server that waits to be added knows it only from the responses of others. */
function leaderElsewhere(server: ChangingServer): Leader | undefined {
  const { role, leader } = server.raft.status();
  if (leader === undefined && server.isEmpty) {
    const found = server.manager.invitedMembers().find(({ id, view }) => view?.leader === id);
    if (typeof found?.id !== 'string') return undefined;
    return { leader: found.id, address: found.peer, wireName: wireGroup(server.group, found.view?.lineage) };
  }
  if (role === 'leader' || leader === undefined) return undefined;
  const address = server.addressOf(leader);
  return address === undefined ? undefined : { leader, address, wireName: server.wireName };
}

async function askLeader(
  server: ChangingServer,
  { leader, address }: Leader,
  request: Extract<GroupRequest, { ask: 'change' | 'transfer' }>,
  timeoutMs: Millis,
): Promise<ChangeResponse> {
  const { id } = server.raft.status();
  try {
    return await server.ask(address, request, timeoutMs);
  } catch (cause) {
    // The leader's release does not accept this from other servers, so the caller must ask it directly.
    if (isFromMuteServer(cause)) {
      throw raftError('RAFT_NOT_LEADER', { context: { id, leader }, cause, traits: { isTransient: false } });
    }
    // The leader has crashed, and this server has not noticed it yet.
    if (cause instanceof GrpError && cause.context['isConnected'] === false) {
      throw raftError('RAFT_NO_LEADER', { context: { id }, cause });
    }
    throw cause;
  }
}

async function changeOnce(server: ChangingServer, change: Change): Promise<ChangeResponse> {
  const found = leaderElsewhere(server);
  if (found === undefined) return changeHere(server, change);
  const facts = server.manager.peer(found.leader)?.facts;
  const { reportsView, pinsLearners } = abilitiesOf(facts?.view);
  const isOlder = facts !== undefined && !pinsLearners;
  const steps = isOlder ? await server.manager.withIds(change.steps) : change.steps;
  if (isOlder && reportsView && steps.some(({ type }) => type === 'demote')) {
    throw raftError('RAFT_LEADER_OLDER', { context: { leader: found.leader } });
  }
  const request = { ask: 'change', group: found.wireName, ...change, steps } as const;
  return askLeader(server, found, request, (change.timeoutMs ?? changeTimeoutMs) + requestTimeoutMs);
}

/** Changes the servers on the leader itself. */
export async function changeHere(server: ChangingServer, { steps, timeoutMs }: Change): Promise<ChangeResponse> {
  try {
    requireServers(server, steps);
    const found = Promise.all(steps.map(async (step) => successorOf(server, step) ?? probeSilence(server, step)));
    const [warnings] = await Promise.all([found, server.manager.changeByOperator(steps, defined({ timeoutMs }))]);
    const warning = warnings.filter((text) => text !== undefined).join(' ');
    // A leader that has demoted itself would report that the group has none.
    if (steps.some(({ type }) => type === 'demote')) await nextLeader(server);
    return { status: { ...server.document(), ...(warning !== '' && { warning }) } };
  } catch (cause) {
    const isUnknown = cause instanceof GrpError && cause.code === 'RAFT_OUTCOME_UNKNOWN';
    const hint = 'No majority has confirmed the change in time. The status of the group lists its servers.';
    return errorResponse(isUnknown ? raftError('RAFT_OUTCOME_UNKNOWN', { hint }) : cause);
  }
}

/** Hands over the leadership on the leader itself. */
export async function transferHere(server: ChangingServer, to: string | undefined): Promise<ChangeResponse> {
  try {
    const { role, id, leader } = server.raft.status();
    if (leader === undefined) throw raftError('RAFT_NO_LEADER', { context: { id } });
    if (role !== 'leader') throw raftError('RAFT_NOT_LEADER', { context: { id, leader } });
    if (to !== undefined) requireServers(server, [{ type: 'promote', id: to }]);
    const [successor] = to === undefined ? [] : server.manager.serversMeant({ type: 'promote', id: to });
    const isDone = await server.raft.transfer(successor);
    const next = await nextLeader(server);
    // If the successor loses its election, this server may win the next one.
    if (!isDone || (next === id && successor !== id)) {
      throw raftError('RAFT_TRANSFER_FAILED', { context: { to: to ?? 'any other voter' } });
    }
    await confirmChoice(server);
    return { status: { from: id, leader: next ?? null } satisfies Handover };
  } catch (cause) {
    return errorResponse(cause);
  }
}

/**
 * Makes the transfer last, by one to the new leader itself. On a slow link, the others may have elected it before the
 * messages of the transfer have arrived.
 */
async function confirmChoice(server: ChangingServer): Promise<void> {
  const found = leaderElsewhere(server);
  if (found === undefined) return;
  const request = { ask: 'transfer', group: found.wireName, to: found.leader } as const;
  await server.ask(found.address, request, confirmTimeoutMs).catch(() => {}); // usually, it knows already
}

/** Waits for the next leader. The old one steps down first and learns of the new one shortly afterwards. */
async function nextLeader(server: ChangingServer): Promise<string | undefined> {
  for (let waitedMs = 0; waitedMs < leaderKnownMs; waitedMs += leaderPollMs) {
    const { leader } = server.raft.status();
    if (leader !== undefined) return leader;
    await sleep(server.clock, leaderPollMs);
  }
  return undefined;
}

/**
 * Checks that the group has these servers. Only the leader knows this for sure; other servers throw that they do not
 * lead.
 */
function requireServers(server: ChangingServer, steps: readonly Pick<MembershipStep, 'id' | 'type'>[]): void {
  const { role, configuration } = server.raft.status();
  const servers = [...configuration.voters, ...configuration.learners].join(', ');
  for (const { id, type } of steps) {
    if (role !== 'leader' || type === 'add-learner' || server.manager.serversMeant({ type, id }).length > 0) continue;
    throw raftError('RAFT_SERVER_UNKNOWN', { context: { id, group: server.group, servers } });
  }
}

/** Returns a warning if the removed id is also the name of a node whose newer server stays. */
function successorOf({ manager }: ChangingServer, { type, id }: MembershipStep): string | undefined {
  if (type !== 'remove') return undefined;
  const meant = manager.serversMeant({ type, id });
  const successor = manager
    .servers()
    .find((server) => manager.nodeOf(server) === (id as string) && !meant.includes(server));
  return successor && `${id} was the id of an earlier disk. Its node now runs ${successor}, which stays in the group.`;
}

/**
 * Returns a warning if the new server does not respond. It can be added before it runs, but the address may also have a
 * typing error.
 */
async function probeSilence(server: ChangingServer, step: MembershipStep): Promise<string | undefined> {
  if (step.type !== 'add-learner' || step.address === undefined) return undefined;
  const { id, address } = step;
  try {
    const facts = await server.ask(address, { ask: 'server', group: server.wireName }, requestTimeoutMs);
    if (facts.id === id || (facts.id !== null && facts.node === (id as string))) return undefined;
    return facts.id === null
      ? `The node at ${address} has no server of the group ${server.group}.`
      : `The server at ${address} is ${facts.id}, not ${id}.`;
  } catch (cause) {
    if (wasConnected(cause)) return undefined; // its release does not respond to this
    return `Nobody responds at ${address}: check the address, and that ${id} runs. Add it again with the right address.`;
  }
}
