// What the scenarios ("acts") of `grp demo` have in common. Each act puts load on one part of grp, crashes a process,
// and checks the outcome. The acts share one cluster, so each act restarts the nodes that it has crashed.
//
// An act returns "facts", which are plain measurements, and "promises", which are measurements checked against a
// guarantee (see stage.ts). A violated guarantee is returned as a result. An act throws only if it cannot continue.
import type { ObservedNode } from '../cluster/control.ts';
import type { Fact, Judgement, Narrator } from './stage.ts';

/** The timeout for a step of an act, such as restarting a node. */
export const stepTimeoutMs = 120_000;

/** The cluster in which the acts run. */
export interface Stage {
  readonly dir: string;
  readonly nodes: readonly ObservedNode[];
  /**
   * One entry for each time that a node (`observer`) declared a member down. `at` is the `performance.now()` at which
   * the event reached this process. The array grows while the acts run.
   */
  readonly downs: readonly { readonly observer: string; readonly member: string; readonly at: number }[];
  readonly signal: AbortSignal;
  /** Tells the user what is happening. */
  readonly narrator: Narrator;
}

/** The result of an act. */
export interface Act {
  readonly facts: readonly Fact[];
  readonly promises: readonly Judgement[];
}

export function secondsText(ms: number): string {
  return `${(ms / 1_000).toFixed(2)} s`;
}
