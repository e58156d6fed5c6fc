// Why a server must not serve although its log is open, and what an operator can do. Hosts make sentences of this.
import { successorOf } from './copies.ts';
import { maySucceed, rivalOf, foreignServersOf, viewNow } from './identity.ts';
import { viewOf } from './machine.ts';
import type { GroupState } from './state.ts';
import { unreplacedRival } from './takeover.ts';

/** What an operator should do. No action deletes data. */
export interface GroupAdvice {
  /**
   * `set-aside`: stop the node, move the group's data away, and start it as a new server. `fork`: stop the node, make its
   * groups those of a new cluster, and start it. `wait`: the other group decides the conflict, by
   * having a leader or not.
   */
  readonly action: 'set-aside' | 'fork' | 'wait';
  /** The node on which to do it. */
  readonly node: string;
}

/** A server's directory does not fit the other servers of its cluster. */
export interface GroupConflict {
  /**
   * `copy`: the directory is a copy of one that runs. `other-label`: the same, but in a cluster with another label.
   * `superseded`: an operator has replaced its group. `other-group`: it is fenced by another group of the same name.
   */
  readonly cause: 'copy' | 'other-label' | 'superseded' | 'other-group';
  /** A node of the side that continues. */
  readonly other: string;
  /**
   * The server must stop. A copy stays so until its process ends, a server of a replaced group also after a restart.
   * Otherwise, it serves again if the cause ends.
   */
  readonly isFinal: boolean;
  /** `other` does not respond, so it is not known whether its group still works. A restart forgets that group. */
  readonly isSilent?: boolean;
  readonly advice: GroupAdvice;
}

/** Undefined: nothing is known against this server. */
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
  if (foreignServersOf(state).length === 0) return undefined;
  const own = viewOf(state);
  const rival = rivalOf(state, own) ?? unreplacedRival(state, own);
  if (rival === undefined) return undefined;
  const view = viewNow(state, rival);
  // This group wins if the other one stays without a leader.
  const isOpen = maySucceed(own, view) && (view.leaderlessMs ?? 0) > 0 && (own.commandIndex ?? 0) > 0;
  const advice = to(isOpen ? 'wait' : 'set-aside');
  return { cause: 'other-group', other: rival.facts.node, isFinal: false, isSilent: rival.reach !== 'answers', advice };
}
