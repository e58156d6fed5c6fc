import { setTimeout as sleep } from 'node:timers/promises';
import { defined, GrpError, nodeOfServer } from '@grp/core';
import type { MembershipStep } from '@grp/raft';
import { wasConnected } from '@grp/raft/protocol';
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
    return changeAnywhere(this.find(name), change);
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
    const { role, id, leader = '' } = group.raft.status();
    if (role !== 'leader') throw nodeError('RAFT_NOT_LEADER', { context: { id, leader } });
    if (to !== undefined) requireServers(group, [{ type: 'promote', id: to }]);
    const [server] = to === undefined ? [] : group.keeper.serversMeant({ type: 'promote', id: to });
    if (!(await group.raft.transfer(server)))
      throw nodeError('RAFT_TRANSFER_FAILED', { context: { to: to ?? 'any other voter' } });
    return asDocument('raft.transfer', { from: id, leader: (await nextLeader(group)) ?? null });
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

type Change = Pick<Extract<NodeQuestion, { ask: 'change' }>, 'steps' | 'timeoutMs'>;

/** Changes the servers of a group through its leader. Returns the leader's status. @throws GrpError */
async function changeAnywhere(group: HostedGroup, change: Change): Promise<RaftStatusDocument> {
  const deadline = performance.now() + leaderKnownMs;
  for (;;) {
    try {
      const answer = await changeOnce(group, change);
      if ('status' in answer) return answer.status as RaftStatusDocument;
      throw errorOf(answer);
    } catch (cause) {
      // The leadership is changing. Nothing was done, and there will soon be a new leader.
      const isMoving = cause instanceof GrpError && movingCodes.has(cause.code) && !wasConnected(cause.cause);
      if (!isMoving || performance.now() > deadline) throw cause;
      await sleep(pollMs);
    }
  }
}

const movingCodes: ReadonlySet<string> = new Set(['RAFT_NO_LEADER', 'RAFT_TRANSFERRING', 'RAFT_NOT_LEADER']);

async function changeOnce(group: HostedGroup, change: Change): Promise<ChangeAnswer> {
  const { role, id, leader } = group.raft.status();
  const peer = group.servers().find((server) => server.leader)?.peer;
  if (role === 'leader' || leader === undefined || peer === undefined) return changeHere(group, change);
  // A leader of an older release takes only ids, and pins no learners.
  const facts = group.keeper.peer(leader)?.facts;
  const isOlder = facts !== undefined && facts.view?.neverVotes === undefined;
  const steps = isOlder ? await group.keeper.withIds(change.steps) : change.steps;
  if (isOlder && facts.view !== undefined && steps.some(({ type }) => type === 'demote')) {
    throw nodeError('RAFT_LEADER_OLDER', { context: { leader } });
  }
  const question = { ask: 'change', group: group.wireName, ...change, steps } as const;
  try {
    return await group.ask(peer, question, (change.timeoutMs ?? changeTimeoutMs) + lookTimeoutMs);
  } catch (cause) {
    // The leader's version does not accept changes from other servers, so the caller must ask it directly.
    if (wasConnected(cause)) throw nodeError('RAFT_NOT_LEADER', { context: { id, leader }, cause });
    throw cause;
  }
}

/** Changes the servers of a group on the leader itself. */
export async function changeHere(group: HostedGroup, { steps, timeoutMs }: Change): Promise<ChangeAnswer> {
  try {
    requireServers(group, steps);
    const looks = Promise.all(steps.map(async (step) => successorOf(group, step) ?? silenceOf(group, step)));
    const [warnings] = await Promise.all([looks, group.change(steps, timeoutMs)]);
    const warning = warnings.filter((text) => text !== undefined).join(' ');
    return { status: { ...raftStatus(group), ...(warning !== '' && { warning }) } };
  } catch (cause) {
    return errorAnswer(cause);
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
