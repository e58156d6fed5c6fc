// Carries out an operator's request to change the group's membership or to transfer the leadership.
//
// The request can arrive at any server. `changeServers` and `transferLeadership` forward it to the leader (see rpc.ts),
// and retry for a while if there is no leader. The leader executes it in `changeHere` or `transferHere`, which return
// errors as values so that they can be sent back over the network.
//
// An operator may name a server by its id or by the name of its node. The two can differ. For example, a founding
// voter has its node's name as its id, but if the node loses its disk, it comes back with a new server id.
import { GrpError, type Clock, type Millis } from '@grp/core';
import { defined, sleep, mayRetry, retryUntil } from '@grp/core/internal';
import { raftError } from '../errors.ts';
import { wasConnected } from '../network/peer-requests.ts';
import type { MembershipStep } from '../protocol/effects.ts';
import type { Raft } from '../server/api.ts';
import type { GroupManager } from './group/manager.ts';
import { wireGroup } from './lineage.ts';
import { errorResponse, unwrapStatus, type AskServer, type ChangeResponse, type GroupRequest } from './rpc.ts';

/** The part of a `ManagedServer` that a change needs. */
export interface ChangingServer {
  readonly group: string;
  /** The group's name in messages. A restored, recovered or forked group appends a tag, its "lineage". */
  readonly wireName: string;
  /** @throws GrpError RAFT_STARTING */
  readonly raft: Raft;
  /** True if the server has no log yet and belongs to no group. */
  readonly isEmpty: boolean;
  /** Tracks what the other servers report about themselves (their `facts`), and executes changes on the leader. */
  readonly manager: GroupManager;
  readonly clock: Clock;
  readonly ask: AskServer;
  /** Returns the address of another server of the group. */
  addressOf(id: string): string | undefined;
  /** Returns the status document that the operator receives after a change. */
  document(): object;
}

/** A membership change: its steps and its timeout. */
export type Change = Pick<Extract<GroupRequest, { ask: 'change' }>, 'steps' | 'timeoutMs'>;

/** The result of a transfer: the former leader, and the new one or null if it is not known yet. */
export interface Handover {
  readonly from: string;
  readonly leader: string | null;
}

/** How long to wait for a leader to become known. */
const leaderKnownMs: Millis = 2_000;
const leaderPollMs: Millis = 10;
/** The default timeout of a change. */
const changeTimeoutMs: Millis = 5_000;
const backoffMs: Millis = 50;
/** How long to wait for another server's response, on top of the time that a forwarded change may take. */
const requestTimeoutMs: Millis = 2_000;
/** How long a transfer is retried. Its caller gives no timeout, so this allows for about one election. */
const transferRetryMs: Millis = 1_000;
/** How long to wait for the response to a forwarded transfer. */
const transferTimeoutMs: Millis = 4_000;
/** The timeout of the request in `makeTransferLasting`. */
const confirmTimeoutMs: Millis = 1_000;

/**
 * Changes the group's membership, and resolves with the leader's status document. The document has a `warning` if, for
 * example, a new server does not respond.
 *
 * By default, this retries only briefly, to get past an election. With `retries`, it uses the whole timeout, and also
 * waits for this server to start, for a learner to catch up, and for an earlier change to commit.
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
  return retryAtLeader(retry, () => changeOnce(server, change));
}

/** Transfers the leadership to the server `to`. If that is undefined, the leader chooses the best successor. */
export async function transferLeadership(server: ChangingServer, to: string | undefined): Promise<Handover> {
  const once = (): Promise<ChangeResponse> => {
    const leader = leaderElsewhere(server);
    if (leader === undefined) return transferHere(server, to);
    return askLeader(server, leader, { ask: 'transfer', group: leader.wireName, to }, transferTimeoutMs);
  };
  const retriesAfter = (error: GrpError): boolean => !isTooEarly(error) && mayRetry(error);
  const retry = { clock: server.clock, timeoutMs: transferRetryMs, backoffMs, retriesAfter };
  return retryAtLeader(retry, once) as Promise<Handover>;
}

/**
 * Repeats a request until a leader executes it. If a connection to a leader breaks, that leader may have executed the
 * request. The next leader then usually confirms it, but no refusal can prove any more that nothing was changed.
 */
async function retryAtLeader(
  retry: Parameters<typeof retryUntil>[0] & { readonly retriesAfter: (error: GrpError) => boolean },
  once: () => Promise<ChangeResponse>,
): Promise<object> {
  let mayBeDone = false;
  const attempt = async (): Promise<object> => {
    const response = await once().catch((cause: unknown) => {
      mayBeDone ||= cause instanceof GrpError && cause.code === 'RAFT_PEER_SILENT';
      throw cause;
    });
    return unwrapStatus(response);
  };
  // A leader that has closed the connection has probably crashed, so retry as if there were none.
  const retriesAfter = (error: GrpError): boolean =>
    retry.retriesAfter(wasConnected(error) ? raftError('RAFT_NO_LEADER') : error);
  return retryUntil({ ...retry, retriesAfter }, attempt).catch((cause: unknown) => {
    if (!mayBeDone) throw cause;
    const hint = 'The leader got the request, but did not respond. The status of the group shows what has happened.';
    throw raftError('RAFT_OUTCOME_UNKNOWN', { cause, hint });
  });
}

/** Whether the request was refused for a reason that goes away by itself, but may last much longer than an election. */
function isTooEarly({ code, context: { reason } }: GrpError): boolean {
  return code === 'RAFT_STARTING' || reason === 'not-caught-up' || reason === 'change-pending';
}

/** Where to forward a request: the leader's id and address, and the name that it uses for the group. */
interface RemoteLeader {
  readonly leader: string;
  readonly address: string;
  readonly wireName: string;
}

/**
 * Returns the leader if it is known and is a different server. A server that is still waiting to be added gets no Raft
 * messages, so it looks for the leader in what its peers have reported.
 */
function leaderElsewhere(server: ChangingServer): RemoteLeader | undefined {
  const { role, leader } = server.raft.status();
  if (leader === undefined && server.isEmpty) {
    // Among the cluster's responding servers, find one whose report (`view`) names itself as the leader.
    const member = server.manager.invitedMembers().find(({ id, view }) => view?.leader === id);
    if (typeof member?.id !== 'string') return undefined;
    return { leader: member.id, address: member.peer, wireName: wireGroup(server.group, member.view?.lineage) };
  }
  if (role === 'leader' || leader === undefined) return undefined;
  const address = server.addressOf(leader);
  return address === undefined ? undefined : { leader, address, wireName: server.wireName };
}

/** Forwards a request to the leader, and translates network failures into errors that say whether to retry. */
async function askLeader(
  server: ChangingServer,
  { address }: RemoteLeader,
  request: Extract<GroupRequest, { ask: 'change' | 'transfer' }>,
  timeoutMs: Millis,
): Promise<ChangeResponse> {
  const { id } = server.raft.status();
  try {
    return await server.ask(address, request, timeoutMs);
  } catch (cause) {
    // The leader cannot be reached. It has probably crashed and this server has not noticed yet, so report an error
    // that makes the caller retry.
    if (cause instanceof GrpError && cause.context['isConnected'] === false) {
      throw raftError('RAFT_NO_LEADER', { context: { id }, cause });
    }
    throw cause;
  }
}

/** Makes one attempt at a change: forwards it if another server is known to lead, and otherwise executes it here. */
async function changeOnce(server: ChangingServer, change: Change): Promise<ChangeResponse> {
  const remote = leaderElsewhere(server);
  if (remote === undefined) return changeHere(server, change);

  const request = { ask: 'change', group: remote.wireName, ...change } as const;
  return askLeader(server, remote, request, (change.timeoutMs ?? changeTimeoutMs) + requestTimeoutMs);
}

/** Executes a membership change on this server, which must be the leader. */
export async function changeHere(server: ChangingServer, { steps, timeoutMs }: Change): Promise<ChangeResponse> {
  try {
    requireServers(server, steps);
    const checks = Promise.all(
      steps.map(async (step) => successorWarning(server, step) ?? probeNewServer(server, step)),
    );
    const [warnings] = await Promise.all([checks, server.manager.changeByOperator(steps, defined({ timeoutMs }))]);
    const warning = warnings.filter((text) => text !== undefined).join(' ');
    // If the leader has demoted itself, wait for its successor. Otherwise the document would show no leader.
    if (steps.some(({ type }) => type === 'demote')) await waitForLeader(server);
    return { status: { ...server.document(), ...(warning !== '' && { warning }) } };
  } catch (cause) {
    const isUnknown = cause instanceof GrpError && cause.code === 'RAFT_OUTCOME_UNKNOWN';
    const hint = 'No majority has confirmed the change in time. The status of the group lists its servers.';
    return errorResponse(isUnknown ? raftError('RAFT_OUTCOME_UNKNOWN', { hint }) : cause);
  }
}

/** Executes a leadership transfer on this server, which must be the leader. */
export async function transferHere(server: ChangingServer, to: string | undefined): Promise<ChangeResponse> {
  try {
    const { role, id, leader } = server.raft.status();
    if (leader === undefined) throw raftError('RAFT_NO_LEADER', { context: { id } });
    if (role !== 'leader') throw raftError('RAFT_NOT_LEADER', { context: { id, leader } });

    // Resolve `to`, which may be a node name, as for a promotion. That prefers the node's running server.
    if (to !== undefined) requireServers(server, [{ type: 'promote', id: to }]);
    const [successor] = to === undefined ? [] : server.manager.serversMeant({ type: 'promote', id: to });

    const isDone = await server.raft.transfer(successor);
    const next = await waitForLeader(server);
    // The transfer has also failed if the successor lost its election and this server was elected again.
    if (!isDone || (next === id && successor !== id)) {
      throw raftError('RAFT_TRANSFER_FAILED', { context: { to: to ?? 'any other voter' } });
    }
    await makeTransferLasting(server);
    return { status: { from: id, leader: next ?? null } satisfies Handover };
  } catch (cause) {
    return errorResponse(cause);
  }
}

/**
 * Tells the new leader that it was chosen deliberately, by asking it to transfer the leadership to itself. A chosen
 * leader does not yield to a server of equal priority (see `TransferOptions.isLasting`). It usually knows this already,
 * but on a slow link it may have been elected before the messages of the transfer arrived.
 */
async function makeTransferLasting(server: ChangingServer): Promise<void> {
  const remote = leaderElsewhere(server);
  if (remote === undefined) return;
  const request = { ask: 'transfer', group: remote.wireName, to: remote.leader } as const;
  await server.ask(remote.address, request, confirmTimeoutMs).catch(() => {});
}

/** Waits up to `leaderKnownMs` for a leader. After stepping down, a server takes a moment to learn its successor. */
async function waitForLeader(server: ChangingServer): Promise<string | undefined> {
  for (let waitedMs = 0; waitedMs < leaderKnownMs; waitedMs += leaderPollMs) {
    const { leader } = server.raft.status();
    if (leader !== undefined) return leader;
    await sleep(server.clock, leaderPollMs);
  }
  return undefined;
}

/**
 * Throws if a step other than `add-learner` names a server that is not in the group. Only the leader knows the
 * membership for sure, so other servers skip the check. The change itself then fails there, because they do not lead.
 */
function requireServers(server: ChangingServer, steps: readonly Pick<MembershipStep, 'id' | 'type'>[]): void {
  const { role, configuration } = server.raft.status();
  const servers = [...configuration.voters, ...configuration.learners].join(', ');
  for (const { id, type } of steps) {
    if (role !== 'leader' || type === 'add-learner' || server.manager.serversMeant({ type, id }).length > 0) continue;
    throw raftError('RAFT_SERVER_UNKNOWN', { context: { id, group: server.group, servers } });
  }
}

/**
 * Returns a warning if a `remove` step names the server of a node's earlier disk. For example, the node n1 has lost the
 * disk of its server n1, and now runs the server n1.d36f29c2. Removing n1 removes only the old server, although the
 * operator may have meant the whole node.
 */
function successorWarning({ manager }: ChangingServer, { type, id }: MembershipStep): string | undefined {
  if (type !== 'remove') return undefined;
  const meant = manager.serversMeant({ type, id });
  const successor = manager
    .servers()
    .find((server) => manager.nodeOf(server) === (id as string) && !meant.includes(server));
  return successor && `${id} was the id of an earlier disk. Its node now runs ${successor}, which stays in the group.`;
}

/**
 * Contacts a server that is being added, and returns a warning if it does not respond or a different server does. This
 * is not an error, because a server may be added before it is started, but the address could also be mistyped.
 */
async function probeNewServer(server: ChangingServer, step: MembershipStep): Promise<string | undefined> {
  if (step.type !== 'add-learner' || step.address === undefined) return undefined;
  const { id, address } = step;
  try {
    const facts = await server.ask(address, { ask: 'server', group: server.wireName }, requestTimeoutMs);
    if (facts.id === id || (facts.id !== null && facts.node === (id as string))) return undefined;
    return facts.id === null
      ? `The node at ${address} has no server of the group ${server.group}.`
      : `The server at ${address} is ${facts.id}, not ${id}.`;
  } catch (cause) {
    if (wasConnected(cause)) return undefined; // something is listening, perhaps a node that is still starting
    return `Nobody responds at ${address}: check the address, and that ${id} runs. Add it again with the right address.`;
  }
}
