// Works out why a server must not serve although its log is open, and what an operator can do about it. The result is
// plain data, which the host turns into a message. The rules themselves are in copies.ts, rivals.ts and descent.ts.
import { successorOf } from './copies.ts';
import { awaitedAncestor } from './descent.ts';
import { maySucceed, rivalOf, foreignServersOf, viewNow } from './rivals.ts';
import { viewOf } from './own-facts.ts';
import type { GroupState, KnownPeer } from './state.ts';

/** What an operator should do. No action deletes data. */
export interface GroupAdvice {
  /**
   * - `set-aside`: stop the node, move the group's data out of the way, and start the node again as a new server.
   * - `fork`: stop the node, turn its groups into those of a new cluster with `grp raft fork`, and start it again.
   * - `wait`: do nothing yet. This group continues if the other group stays without a leader.
   */
  readonly action: 'set-aside' | 'fork' | 'wait';
  /** The node on which to do it. */
  readonly node: string;
}

/** A conflict between a server's data directory and the other servers of its cluster. */
export interface GroupConflict {
  /**
   * - `copy`: the directory is a copy of one that is in use elsewhere, or an old copy from a group that still runs.
   * - `other-label`: the directory is a copy from a running cluster that has a different label.
   * - `superseded`: an operator has replaced this server's group by a recovered one.
   * - `other-group`: another group with the same name takes precedence over this server's group.
   */
  readonly cause: 'copy' | 'other-label' | 'superseded' | 'other-group';
  /** A node of the side that continues. */
  readonly other: string;
  /**
   * If true, the server must stop. For a copy, this holds until its process ends, and for a server of a replaced group
   * even after a restart. If false, the server serves again as soon as the cause is gone.
   */
  readonly isFinal: boolean;
  /**
   * True if `other` does not respond, so its group may no longer work. A restart makes this server forget that group.
   */
  readonly isSilent?: boolean;
  readonly advice: GroupAdvice;
}

/** Returns the conflict that prevents this server from serving, or undefined if none is known. */
export function conflictOf(state: GroupState): GroupConflict | undefined {
  const { original, gaveWay, options } = state;
  const to = (action: GroupAdvice['action']): GroupAdvice => ({ action, node: options.name });
  if (gaveWay !== undefined) {
    return { cause: gaveWay.cause, other: gaveWay.node, isFinal: true, advice: to('set-aside') };
  }
  if (original?.hasOtherLabel === true) {
    return { cause: 'other-label', other: original.node, isFinal: true, advice: to('fork') };
  }
  const copied = original ?? successorOf(state);
  if (copied !== undefined) {
    return { cause: 'copy', other: copied.node, isFinal: original !== undefined, advice: to('set-aside') };
  }
  const against = ({ facts, reach }: KnownPeer, action: GroupAdvice['action']): GroupConflict => ({
    cause: 'other-group',
    other: facts.node,
    isFinal: false,
    isSilent: reach !== 'answers',
    advice: to(action),
  });
  const ancestor = awaitedAncestor(state);
  if (ancestor !== undefined) return against(ancestor, 'wait');

  if (foreignServersOf(state).length === 0) return undefined;
  const own = viewOf(state);
  const rival = rivalOf(state, own);
  if (rival === undefined) return undefined;
  const view = viewNow(state, rival);
  // A restored or recovered group with data will win if the other group, which has no leader now, stays without one.
  const mayStillWin = maySucceed(own, view) && (view.leaderlessMs ?? 0) > 0 && (own.commandIndex ?? 0) > 0;
  return against(rival, mayStillWin ? 'wait' : 'set-aside');
}
