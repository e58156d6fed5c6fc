import { setTimeout as sleep } from 'node:timers/promises';
import { defined, GrpError, nodeOfServer } from '@grp/core';
import type { MembershipStep } from '@grp/raft';
import { raftError, wasConnected } from '@grp/raft/protocol';
import { asDocument } from '../api/documents.ts';
import { nodeError } from '../errors.ts';
import type { HostedGroup } from './hosted-group.ts';
import { errorAnswer, errorOf, type ChangeAnswer, type NodeQuestion } from './questions.ts';

const snapshotTimeoutMs = 10_000;
const leaderKnownMs = 2_000;
const leaderPollMs = 10;

/** The requests of the HTTP API to the raft groups of a node. Without a name, they mean the first group. */
export class RaftRequests {
  readonly #groups: () => readonly HostedGroup[];

  constructor(groups: () => readonly HostedGroup[]) {
    this.#groups = groups;
  }

  /** @throws GrpError RAFT_GROUP_UNKNOWN */
  find(name: string | undefined): HostedGroup {
    const all = this.#groups();
    const group = name === undefined ? all[0] : all.find((one) => one.name === name);
    if (group !== undefined) return group;
    const groups = all.map((one) => one.name).join(', ');
    throw nodeError('RAFT_GROUP_UNKNOWN', { context: { group: name ?? '', groups } });
  }

  status(name: string | undefined): RaftStatusDocument {
    return raftStatus(this.find(name));
  }

  /** Changes the servers of a group. */
  change(name: string | undefined, change: Change): Promise<RaftStatusDocument> {
    const group = this.find(name);
    return untilLed(Math.min(leaderKnownMs, change.timeoutMs ?? Infinity), () => changeOnce(group, change));
  }

  async snapshot(name: string | undefined, timeoutMs = snapshotTimeoutMs): Promise<RaftStatusDocument> {
    const group = this.find(name);
    if (!(await group.takeSnapshot(timeoutMs))) throw nodeError('RAFT_SNAPSHOT_SLOW', { context: { timeoutMs } });
    return raftStatus(group);
  }

  /** @throws GrpError RAFT_REPLICAS_DIFFER, RAFT_NOT_VERIFIED */
  async verify(name: string | undefined, timeoutMs: number | undefined) {
    const { name: group, overseer } = this.find(name);
    const { index, isEqual, digests } = await overseer.check.verify(defined({ timeoutMs }));
    if (overseer.problem !== undefined) throw overseer.problem;
    return asDocument('raft.verify', { group, index, isEqual, digests });
  }

  /** Hands over the leadership. @param to undefined: to the best of the other servers */
  async transfer(name: string | undefined, to: string | undefined) {
    const group = this.find(name);
    const { from, leader } = await untilLed<Handover>(transferPatienceMs, () => {
      const peer = leaderElsewhere(group);
      if (peer === undefined) return transferHere(group, to);
      return askLeader(group, peer, { ask: 'transfer', group: group.wireName, to }, transferTimeoutMs);
    });
    return asDocument('raft.transfer', { from, leader });
  }
}

interface Handover {
  readonly from: string;
  readonly leader: string | null;
}

/** Hands over the leadership on the leader itself. */
export async function transferHere(group: HostedGroup, to: string | undefined): Promise<ChangeAnswer> {
  try {
    const { role, id, leader } = group.raft.status();
    if (leader === undefined) throw raftError('RAFT_NO_LEADER', { context: { id } });
    if (role !== 'leader') throw nodeError('RAFT_NOT_LEADER', { context: { id, leader } });
    if (to !== undefined) requireServers(group, [{ type: 'promote', id: to }]);
    const [server] = to === undefined ? [] : group.keeper.serversMeant({ type: 'promote', id: to });
    if (!(await group.raft.transfer(server)))
      throw nodeError('RAFT_TRANSFER_FAILED', { context: { to: to ?? 'any other voter' } });
    return { status: { from: id, leader: (await nextLeader(group)) ?? null } satisfies Handover };
  } catch (cause) {
    return errorAnswer(cause);
  }
}

/** Waits for the next leader. The old one steps down first and learns of the new one shortly afterwards. */
async function nextLeader(group: HostedGroup): Promise<string | undefined> {
  for (let waitedMs = 0; waitedMs < leaderKnownMs; waitedMs += leaderPollMs) {
    const { leader } = group.raft.status();
    if (leader !== undefined) return leader;
    await sleep(leaderPollMs);
  }
  return undefined;
}

const changeTimeoutMs = 5_000;
const pollMs = 50;
const lookTimeoutMs = 2_000;
/** A transfer has no time limit from its caller, so it waits only for one election. */
const transferPatienceMs = 1_000;
const transferTimeoutMs = 4_000;

type Change = Pick<Extract<NodeQuestion, { ask: 'change' }>, 'steps' | 'timeoutMs'>;

/** Repeats a request for the leader while the leadership changes, and returns the leader's answer. @throws GrpError */
async function untilLed<Answer>(patienceMs: number, ask: () => Promise<ChangeAnswer>): Promise<Answer> {
  const deadline = performance.now() + patienceMs;
  for (;;) {
    try {
      const answer = await ask();
      if ('status' in answer) return answer.status as Answer;
      throw errorOf(answer);
    } catch (cause) {
      if (!isLeaderMoving(cause) || performance.now() + pollMs > deadline) throw cause;
      await sleep(pollMs);
    }
  }
}

const movingCodes: ReadonlySet<string> = new Set(['RAFT_NO_LEADER', 'RAFT_TRANSFERRING', 'RAFT_NOT_LEADER']);

/** Whether nothing was done, and there may soon be a new leader. */
function isLeaderMoving(cause: unknown): boolean {
  return cause instanceof GrpError && movingCodes.has(cause.code) && !wasConnected(cause.cause);
}

/** The leader and its address, if it is another server. */
function leaderElsewhere(group: HostedGroup): Leader | undefined {
  const { role, leader } = group.raft.status();
  const address = group.servers().find((server) => server.leader)?.peer;
  return role === 'leader' || leader === undefined || address === undefined ? undefined : { leader, address };
}

interface Leader {
  readonly leader: string;
  readonly address: string;
}

async function askLeader(
  group: HostedGroup,
  { leader, address }: Leader,
  question: Extract<NodeQuestion, { ask: 'change' | 'transfer' }>,
  timeoutMs: number,
): Promise<ChangeAnswer> {
  const { id } = group.raft.status();
  try {
    return await group.ask(address, question, timeoutMs);
  } catch (cause) {
    // The leader's version does not accept this from other servers, so the caller must ask it directly.
    if (wasConnected(cause)) throw nodeError('RAFT_NOT_LEADER', { context: { id, leader }, cause });
    // The leader has crashed, and this server has not noticed it yet.
    if (cause instanceof GrpError && cause.context['isConnected'] === false)
      throw raftError('RAFT_NO_LEADER', { context: { id }, cause });
    throw cause;
  }
}

async function changeOnce(group: HostedGroup, change: Change): Promise<ChangeAnswer> {
  const peer = leaderElsewhere(group);
  if (peer === undefined) return changeHere(group, change);
  const { leader } = peer;
  // A leader of an older release takes only ids, and pins no learners.
  const facts = group.keeper.peer(leader)?.facts;
  const isOlder = facts !== undefined && facts.view?.neverVotes === undefined;
  const steps = isOlder ? await group.keeper.withIds(change.steps) : change.steps;
  if (isOlder && facts.view !== undefined && steps.some(({ type }) => type === 'demote')) {
    throw nodeError('RAFT_LEADER_OLDER', { context: { leader } });
  }
  const question = { ask: 'change', group: group.wireName, ...change, steps } as const;
  return askLeader(group, peer, question, (change.timeoutMs ?? changeTimeoutMs) + lookTimeoutMs);
}

/** Changes the servers of a group on the leader itself. */
export async function changeHere(group: HostedGroup, { steps, timeoutMs }: Change): Promise<ChangeAnswer> {
  try {
    requireServers(group, steps);
    const looks = Promise.all(steps.map(async (step) => successorOf(group, step) ?? silenceOf(group, step)));
    const [warnings] = await Promise.all([looks, group.change(steps, timeoutMs)]);
    const warning = warnings.filter((text) => text !== undefined).join(' ');
    // A leader that has demoted itself would report that the group has none.
    if (steps.some(({ type }) => type === 'demote')) await nextLeader(group);
    return { status: { ...raftStatus(group), ...(warning !== '' && { warning }) } };
  } catch (cause) {
    const isUnknown = cause instanceof GrpError && cause.code === 'RAFT_OUTCOME_UNKNOWN';
    const hint = 'No majority has confirmed the change in time. To see the servers: grp raft status';
    return errorAnswer(isUnknown ? raftError('RAFT_OUTCOME_UNKNOWN', { hint }) : cause);
  }
}

/**
 * Checks that the group has these servers. Only the leader knows this for sure; other servers throw that they do not
 * lead.
 */
function requireServers(group: HostedGroup, steps: readonly Pick<MembershipStep, 'id' | 'type'>[]): void {
  const { role, configuration } = group.raft.status();
  const servers = [...configuration.voters, ...configuration.learners];
  for (const { id, type } of steps) {
    if (role !== 'leader' || type === 'add-learner' || group.keeper.serversMeant({ type, id }).length > 0) continue;
    throw nodeError('RAFT_SERVER_UNKNOWN', { context: { id, group: group.name, servers: servers.join(', ') } });
  }
}

/** Returns a warning if the removed id is also the name of a node whose newer server stays. */
function successorOf(group: HostedGroup, { type, id }: MembershipStep): string | undefined {
  if (type !== 'remove') return undefined;
  const meant = group.keeper.serversMeant({ type, id });
  const successor = group.keeper.servers().find((server) => nodeOfServer(server) === id && !meant.includes(server));
  return successor && `${id} was the id of an earlier disk. Its node now runs ${successor}, which stays in the group.`;
}

/**
 * Returns a warning if the new server does not answer. It can be added before it runs, but the address may also have a
 * typing error.
 */
async function silenceOf(group: HostedGroup, step: MembershipStep): Promise<string | undefined> {
  if (step.type !== 'add-learner' || step.address === undefined) return undefined;
  const { id, address } = step;
  try {
    const facts = await group.ask(address, { ask: 'server', group: group.wireName }, lookTimeoutMs);
    if (facts.id === id || (facts.id !== null && facts.node === id)) return undefined;
    return facts.id === null
      ? `The node at ${address} has no server of the group ${group.name}.`
      : `The server at ${address} is ${facts.id}, not ${id}.`;
  } catch (cause) {
    if (wasConnected(cause)) return undefined; // a server of a version that does not answer this
    return `Nobody answers at ${address}: check the address, and that ${id} runs. Add it again with the right address.`;
  }
}

/** `grp.raft.status/1`. After a change, it can contain a warning about the new server. */
export type RaftStatusDocument = ReturnType<typeof raftStatus> & { readonly warning?: string };

/** `GET /v1/raft/status`: the status of one server of a group, and the addresses of the others. */
function raftStatus(group: HostedGroup) {
  const { configuration, ...status } = group.raft.status();
  const { id, role, term, leader, commitIndex, appliedIndex, lastIndex, durableIndex, firstIndex } = status;
  const followers: Readonly<Record<string, { readonly match: number; readonly next: number; readonly mode: string }>> =
    status.followers;
  const permanent = group.keeper.permanentLearners();
  return asDocument('raft.status', {
    group: group.name,
    ...defined({ groupId: group.keeper.finalId }),
    name: group.nodeName,
    id,
    role,
    term,
    leader: leader ?? null,
    commitIndex,
    appliedIndex,
    lastIndex,
    voters: configuration.voters,
    learners: configuration.learners,
    ...defined({ permanentLearners: permanent.length === 0 ? undefined : permanent }),
    outgoing: configuration.outgoing,
    addresses: configuration.addresses,
    firstIndex,
    snapshotIndex: status.snapshotIndex,
    durableIndex,
    recovering: status.isRecovering,
    caughtUp: status.isCaughtUp,
    removed: group.isRemoved,
    ...defined({ leaving: group.keeper.isLeaving || undefined, full: status.isLowOnSpace === true || undefined }),
    notReady: group.notReady()?.reason ?? null,
    servers: group.servers(),
    followers,
  });
}
