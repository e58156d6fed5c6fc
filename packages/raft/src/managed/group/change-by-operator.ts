// Executes an operator's change of the group's servers on the leader. changes.ts has brought the request there.
//
// The leader also changes the configuration by itself, and would undo the operator's change: it adds a removed server
// again, and promotes a learner. So before it proposes the change, it records the operator's decision in group.json, in
// the lists of removed servers and of "pinned" learners (pinned.ts). operator-changes.ts has the rules.
import { GrpError } from '@grp/core';
import { changeRefused, majorityLost } from '../../errors.ts';
import { allVoters } from '../../protocol/configurations.ts';
import type { MembershipStep } from '../../protocol/effects.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { WaitOptions } from '../../server/node.ts';
import type { GroupMemory } from './facts.ts';
import { nodeOf, peerOf } from './identity.ts';
import { hasHeardMajority, listsAfter, missingMajority, votersAfter } from './operator-changes.ts';
import { listAfter, neverVotes, serversMeant } from './pinned.ts';
import { isDiskFull, type GroupRunner } from './runner.ts';

/** How long an operator's change waits for the running voters to store the new list of pinned learners. */
const pinsCopiedTimeoutMs = 1_000;

/** Implements `GroupManager.changeByOperator`. */
export async function changeByOperator(
  runner: GroupRunner,
  named: readonly MembershipStep[],
  wait: WaitOptions,
): Promise<void> {
  const { state } = runner;
  // Raft allows only one change at a time, so suspend the automatic changes.
  state.operatorChanges++;
  try {
    const isSettled = (): boolean => !state.isChanging && state.status?.configuration.outgoing.length === 0;
    await runner.until(() => state.status?.role !== 'leader' || isSettled());

    const steps = await resolveServerIds(runner, named);
    if (steps.some(({ type, id }) => (type === 'promote' || type === 'add-voter') && neverVotes(state, id))) {
      throw changeRefused('never-votes');
    }
    // Removing a server that has already left needs no Raft change. It only goes on the list of removals.
    const raftSteps = (): readonly MembershipStep[] =>
      steps.filter(({ type, id }) => type !== 'remove' || !state.dropped.includes(id));
    await requireMajority(runner, raftSteps());

    // Store the lists first, so that a crash right after the commit cannot leave the change without them. If Raft
    // refuses the change, the old list of removals is put back.
    const formerRemovals = state.memory.removals?.ids ?? [];
    await storeLists(runner, (status) => listsAfter(state, status, steps));
    try {
      await runner.ports.raft()?.change(raftSteps(), wait);
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code !== 'RAFT_CHANGE_REFUSED') throw cause;
      if (cause.context['reason'] === 'no-change') return;
      await storeLists(runner, (status) => ({ removals: listAfter(state.memory.removals, formerRemovals, status) }));
      throw cause;
    }
  } finally {
    state.operatorChanges--;
    runner.refreshStatus();
  }
}

/**
 * Returns the steps with node names replaced by server ids. If a step has an address, the server there is asked for
 * its id. A name is kept if no server of that node is known.
 */
async function resolveServerIds(
  runner: GroupRunner,
  steps: readonly MembershipStep[],
): Promise<readonly MembershipStep[]> {
  const resolved = steps.map(async (step) => {
    const address = 'address' in step ? step.address : undefined;
    const facts = address === undefined ? undefined : await runner.ports.ask(address, {}).catch(() => undefined);
    const isNamedServer = typeof facts?.id === 'string' && (facts.node === (step.id as string) || facts.id === step.id);
    const ids = isNamedServer ? [facts.id] : serversMeant(runner.state, step);
    return ids.length === 0 ? [step] : ids.map((id) => ({ ...step, id }));
  });
  return (await Promise.all(resolved)).flat();
}

/**
 * Refuses steps after which a majority of the voters would not be running. Asks the servers again first, because one
 * may just have crashed.
 * @throws GrpError RAFT_CHANGE_REFUSED
 */
async function requireMajority(runner: GroupRunner, steps: readonly MembershipStep[]): Promise<void> {
  const { state } = runner;
  const status = runner.status();
  const voters = status?.role === 'leader' ? votersAfter(status, steps) : undefined;
  if (status === undefined || voters === undefined) return;

  await runner.survey((since) => hasHeardMajority(state, voters, since));
  runner.refreshStatus();
  const missing = state.status?.role === 'leader' && !runner.isStopped ? missingMajority(state, voters) : [];
  if (missing.some((id) => !status.configuration.voters.includes(id))) throw changeRefused('not-caught-up');
  if (missing.length > 0) throw majorityLost(missing.map((id) => nodeOf(state, id)));
}

/**
 * On the leader: stores the lists of removed and pinned servers. Then waits briefly for the running voters to copy
 * the pins, because one of them may be the next leader.
 */
async function storeLists(runner: GroupRunner, listsOf: (status: RaftStatus) => GroupMemory): Promise<void> {
  const { state } = runner;
  // Wait for the write in flight. This is a loop, because another write can begin before this function resumes.
  // If that write is waiting for disk space, give up instead.
  while (state.isSaving && !runner.isStopped) {
    if (!runner.isWaitingForSpace) await runner.until(() => !state.isSaving || runner.isWaitingForSpace);
    else if (runner.status()?.role === 'leader') throw changeRefused('disk-full');
    else return;
  }

  const status = runner.status();
  if (status?.role !== 'leader' || runner.isStopped) return;
  const next = { ...state.memory, ...listsOf(status) };
  if (next.removals === state.memory.removals && next.pinned === state.memory.pinned) return;
  state.isSaving = true;
  await runner.save(next).catch((cause: unknown) => {
    // Report the old memory as saved, which resets `isSaving`.
    runner.push({ type: 'saved', memory: state.memory });
    throw isDiskFull(cause) ? changeRefused('disk-full') : cause;
  });
  runner.push({ type: 'saved', memory: next });

  const lacksPins = (id: ServerId): boolean => {
    const peer = peerOf(state, id);
    const view = peer?.reach === 'answers' ? peer.facts.view : undefined;
    return view !== undefined && (view.pinned?.index ?? 0) < (next.pinned?.index ?? 0);
  };
  const deadline = state.now + pinsCopiedTimeoutMs;
  await runner.until(() => state.now >= deadline || !allVoters(status.configuration).some(lacksPins));
}
