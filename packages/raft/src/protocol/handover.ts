// Leadership handover (Ongaro 2014, §3.10). It begins on request (`requestHandover`), because this server is unfit to
// lead (`resign`), or because a voter with a higher priority is ready (`considerTakeover`). The leader then refuses
// proposals, waits until the target has its whole log, and sends it `timeout-now`. The handover ends when this server
// stops leading, or fails after `transferTimeoutMs`.
//
// A leader is unfit if its disk is stalled or nearly full, or if it is "quarantined" because its state differs from the
// majority's. machine.ts calls these functions. "Ongaro 2014" is the Raft dissertation.
import { comparePriorities } from './configurations.ts';
import type { Ticket } from './effects.ts';
import { successors, isSoleVoter, sendEntries } from './leader.ts';
import type { Progress } from './progress.ts';
import { endHandover, stepDown } from './roles.ts';
import { isLastResort, reportedPriority, updateLag } from './slowness.ts';
import { emit, type RaftState, refuse, send } from './state.ts';
import type { ServerId } from './types.ts';

/**
 * Each handover to a higher priority doubles the time that this server waits before it tries another, up to this
 * factor. That limits the disruption if the handovers fail, or if the leadership keeps coming back.
 */
const backOffMax = 32;

/**
 * Starts a handover to `to`, or by default to the best successor. With `isLasting`, the target becomes a "chosen"
 * leader, which `considerTakeover` does not replace by a server with the same priority and a higher id.
 */
export function requestHandover(state: RaftState, ticket: Ticket, to: ServerId | undefined, isLasting: boolean): void {
  if (state.role !== 'leader') return refuse(state, ticket, 'not-leader');
  if (state.handover.target !== undefined) return refuse(state, ticket, 'transferring');
  if (to === state.id) {
    if (isLasting) state.handover.chosenTerm = state.term;
    return emit(state, { type: 'transferred', ticket, isDone: true });
  }
  const target = successors(state).find(({ id }) => to === undefined || id === to);
  if (target !== undefined) return beginHandover(state, target.id, { ticket, isLasting });
  refuse(state, ticket, to === undefined || state.peers.includes(to) ? 'not-caught-up' : 'unknown-server');
}

/**
 * Gives up the leadership because the disk is stalled or nearly full, or because this server is quarantined. Hands over
 * if there is a successor, and otherwise steps down. A sole voter whose disk is merely stalled carries on.
 */
export function resign(state: RaftState): void {
  if (state.role !== 'leader') return;
  if (isSoleVoter(state) && !state.isLowOnSpace && !state.isQuarantined) return;
  const target = successors(state)[0];
  if (target === undefined) stepDown(state);
  else if (state.handover.target === undefined) beginHandover(state, target.id, { isUrgent: true });
}

export function onHandoverTimeout(state: RaftState): void {
  endHandover(state, /* isDone */ false);
  state.handover.failedAt = state.now;
  // This server cannot lead while its disk does not respond, or its state is in doubt.
  if (state.isStalled || state.isQuarantined) stepDown(state);
  // A full disk is reported only once, and the leader refuses writes until another server takes over, so try again.
  else if (state.isLowOnSpace) resign(state);
}

/** Tells the handover's target to start an election as soon as it has all entries. Called at the end of every step. */
export function continueHandover(state: RaftState): void {
  const { configuration, configurations, commit, handover, leading, log, now } = state;
  const isChanging = configurations.newest.index > commit || configuration.outgoing.length > 0;
  if (!isChanging && now >= handover.handoverCheckAt) considerTakeover(state);
  const { target } = handover;
  if (target === undefined || target.isNotified) return;
  // Wait for a configuration change to finish. The entry that ends a joint configuration follows soon, and a target
  // without that entry could not win the election. A leader that is unfit to lead (`isUrgent`) cannot wait.
  if (isChanging && !target.isUrgent) return;
  const progress = leading.followers.get(target.id);
  if (progress === undefined) return endHandover(state, /* isDone */ false);
  if (progress.match !== log.lastIndex) return;

  target.isNotified = true;
  // Give up the lease. Voters don't wait for it to expire in an election that we have asked for.
  leading.hasAbdicated = true;
  // A heartbeat with `isChosen` tells the target that it is chosen. The format of `timeout-now` has no flags.
  if (target.isLasting) sendEntries(state, progress, []);
  send(state, target.id, { type: 'timeout-now', term: state.term });
}

function beginHandover(
  { handover, deadlines, now, config }: RaftState,
  id: ServerId,
  { ticket, isUrgent = false, isLasting = false }: { ticket?: Ticket; isUrgent?: boolean; isLasting?: boolean } = {},
): void {
  handover.target = { id, ticket, isUrgent, isLasting, isNotified: false };
  deadlines.set('transfer', now + config.transferTimeoutMs);
}

/**
 * Starts a handover to a voter with a higher priority that has kept up for `takeoverStableMs`. Between equal
 * priorities, the higher id wins, unless this leader was chosen by a lasting transfer.
 */
function considerTakeover(state: RaftState): void {
  const { config, now, log, handover, leading } = state;
  // Check only once per heartbeat interval, because comparing the voters costs as much as the rest of a small write.
  handover.handoverCheckAt = now + config.heartbeatMs;
  for (const progress of leading.followers.values()) updateLag(state, progress);
  if (!config.priorityElections || handover.target !== undefined) return;
  // Stay in office for a while after our election, and after a failed handover.
  if (now - Math.max(handover.ledSince, handover.failedAt) < config.takeoverStableMs * handover.backOff) return;
  // With a backlog this old, no successor would receive all entries before the handover times out.
  if (now - (leading.uncommitted[0]?.at ?? now) > config.transferTimeoutMs) return;

  const self = { id: state.id, priority: reportedPriority(state) };
  const shouldTakeOver = (candidate: Progress): boolean =>
    !isLastResort(candidate) &&
    candidate.stableSince !== undefined &&
    now - candidate.stableSince >= config.takeoverStableMs &&
    log.lastIndex - candidate.match <= config.caughtUpEntries &&
    (handover.chosenTerm === state.term ? candidate.priority > state.priority : comparePriorities(candidate, self) < 0);
  const successor = successors(state).filter(shouldTakeOver).toSorted(comparePriorities)[0];
  if (successor === undefined) return;
  handover.backOff = Math.min(handover.backOff * 2, backOffMax);
  beginHandover(state, successor.id);
}
