// Explains to an operator why a Raft server is not ready to serve. `ManagedServer` uses these functions for its
// readiness check. The texts describe only the problem, because the remedy depends on who runs the server: a grp node
// adds the command that helps, and `openRaft` adds the function to call.
//
// The file also has the filter that keeps repeated elections from flooding the log output.
import { currentNodeOf, type ServerOnNode } from '@grp/core/internal';
import { allServers } from '../protocol/configurations.ts';
import type { RaftStatus } from '../protocol/machine.ts';
import type { RoleName, ServerId, Term } from '../protocol/types.ts';
import type { GroupConflict } from './group/conflict.ts';

/** Why a server is not ready. */
export interface NotReady {
  /**
   * - `starting`: the server is reading its log or checking its group.
   * - `stopping`: it has been closed.
   * - `unfounded`: the group does not exist yet, and is created only when all listed servers respond.
   * - `no-leader`: it knows no leader, usually because it cannot reach a majority.
   * - `behind`: it is catching up with the leader.
   * - `recovering`: its disk has lost entries, which it must fetch from the other servers.
   * - `not-added`, `removed`: it is not a member of the group.
   * - `disk`: its disk is full.
   * - `differs`: it is quarantined, because its state differs from that of the majority.
   * - `other-group`, `superseded`: its directory belongs to another group, or to one that was replaced.
   */
  readonly code:
    | 'starting'
    | 'stopping'
    | 'unfounded'
    | 'no-leader'
    | 'behind'
    | 'recovering'
    | 'not-added'
    | 'removed'
    | 'disk'
    | 'differs'
    | 'other-group'
    | 'superseded';
  /** An explanation for operators. */
  readonly reason: string;
}

/**
 * Returns why a server with this status is not ready, or undefined if it is ready.
 * @param known the voters' nodes and whether they are silent, so that the text can say which nodes to start
 */
export function notReadyBy(
  group: string,
  status: RaftStatus,
  isRemoved: boolean,
  known: readonly (ServerOnNode & { readonly isSilent?: boolean })[] = [],
): NotReady | undefined {
  const { id, configuration, leader, isRecovering, isCaughtUp, recoveringVoters } = status;
  const { voters } = configuration;
  const names = (ids: readonly ServerId[]): string => ids.map((voter) => currentNodeOf(voter, known)).join(', ');
  const silent = voters.filter((voter) => known.some((server) => server.id === voter && server.isSilent === true));
  const start = silent.length === 0 ? '' : `; start ${names(silent)}`;
  if (isRecovering) {
    return { code: 'recovering', reason: `its log has lost entries, and ${recoveryText(status, names, start)}` };
  }
  if (isRemoved) return { code: 'removed', reason: `it was removed from the Raft group ${group}` };
  if (!allServers(configuration).includes(id)) {
    return { code: 'not-added', reason: `it waits to be added to the Raft group ${group}` };
  }
  if (leader === undefined && status.isLowOnSpace === true) {
    return { code: 'disk', reason: 'its disk is full, so it cannot lead; free some space, and it continues by itself' };
  }
  if (leader === undefined && recoveringVoters !== undefined) {
    return {
      code: 'no-leader',
      reason: `there is no leader: the log is corrupt on ${names(recoveringVoters)}, or its last write is torn, so the election may need all of ${names(voters)}${start}`,
    };
  }
  if (leader === undefined) {
    if (voters.join(' ') === id) return { code: 'starting', reason: 'it is not the leader yet' };
    const needed = voters.length === 1 ? `the only voter ${names(voters)}` : `a majority of ${names(voters)}`;
    return { code: 'no-leader', reason: `there is no leader: ${needed} must run` };
  }
  return isCaughtUp ? undefined : { code: 'behind', reason: 'it has not caught up with the leader yet' };
}

/** Returns the reason for a first voter of a listed group, while the servers `awaited` have not responded. */
export function notReadyByFounders(awaited: readonly ServerId[], group: string): NotReady {
  return {
    code: 'unfounded',
    reason: `there is no leader yet: the Raft group ${group} is created only when every listed server responds, in case one of them has data; it waits for ${awaited.join(', ')}; to do without a server, take it off the list and empty the directories of the waiting servers`,
  };
}

/** Says why an empty node creates no group while these entries of its `--join` have not answered. */
export function awaitedSeedsText(awaited: readonly string[]): string {
  return `every host in --join must answer first, in case one of them has data; it waits for ${awaited.join(', ')}; to do without a host, remove it from --join and restart the waiting nodes`;
}

/** Describes what a server that has lost log entries is doing or waiting for. */
function recoveryText(
  { leader, loss }: RaftStatus,
  names: (ids: readonly ServerId[]) => string,
  start: string,
): string {
  if (leader !== undefined) return 'it fetches them from the other servers';
  if (loss === undefined) return `it waits for a leader, whose election may need all voters${start}`;
  if (loss.silentVoters.length > 0) return `there is no leader: it waits for ${names(loss.silentVoters)}`;
  if (loss.missingIndex === undefined) return 'there is no leader: another voter may lack entries';
  return `there is no leader: no server has supplied a good copy of entry ${loss.missingIndex}`;
}

/** Returns the reason for a server whose directory is a copy, or belongs to a different or replaced group. */
export function notReadyByConflict({ cause, other }: GroupConflict, group: string, dataDir: string): NotReady {
  const reason = {
    copy: `${dataDir} is a copy of a server of the Raft group ${group}, which continues at ${other}`,
    'other-label': `${dataDir} is a copy from the cluster of ${other}, which has another label`,
    superseded: `the Raft group ${group} continues from another server without this one`,
    'other-group': `${dataDir} has another Raft group ${group} than ${other}`,
  }[cause];
  return { code: cause === 'superseded' ? cause : 'other-group', reason };
}

/** The fields of a server's `role` event. */
interface RoleChange {
  readonly role: RoleName;
  readonly term: Term;
  readonly leader: ServerId | undefined;
}

/**
 * Creates a filter that decides which role changes are logged. Without a majority, a server starts several elections
 * per second, possibly for hours, and only the first should be logged.
 *
 * The filter returns undefined for a change that should be skipped. Otherwise it returns how many changes were skipped
 * since the last logged one, so that the log line can include that number.
 */
export function roleNews(): (change: RoleChange) => number | undefined {
  let last: RoleChange | undefined;
  let repeated = 0;
  return (change) => {
    const { leader, term } = change;
    if (last !== undefined && last.leader === leader && (leader === undefined || last.term === term)) {
      repeated++;
      return undefined;
    }
    const before = repeated;
    last = change;
    repeated = 0;
    return before;
  };
}
