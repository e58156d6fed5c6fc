// Checks Raft's leader lease, which lets a leader serve reads without asking the other servers. The checker finds any
// moment at which such a read could be stale, whether or not a client happens to read then.
import type { Millis } from '@grp/core';
import type { Checker } from '@grp/sim';
import { Findings } from '@grp/sim/internal';
import type { RaftEvent } from '@grp/sim/checkers';

/** A server considers its lease valid at this moment, so it would serve a read from its local state. */
export interface LeaseEvent {
  readonly at: Millis;
  readonly node: string;
  readonly type: 'leased';
  readonly term: number;
  readonly appliedIndex: number;
}

/**
 * Checks that while a server considers its lease valid, no leader of a later term has been elected, and the server has
 * applied every entry that has been applied anywhere (Ongaro 2014, §6.4.1). Raft guarantees this only if the speeds of
 * the clocks differ by no more than `clockDriftMax`.
 */
export function leaseExcludesOthers(): Checker<RaftEvent | LeaseEvent> {
  const findings = new Findings('lease excludes others');
  /** The pairs of server and term that have been reported, so that each is reported only once. */
  const found = new Set<string>();
  let newest = { node: '', term: 0 };
  let applied = 0;
  return findings.checker((event) => {
    if (event.type === 'role' && event.role === 'leader' && event.term > newest.term) newest = event;
    else if (event.type === 'apply') applied = Math.max(applied, event.entry.index);
    if (event.type !== 'leased') return;
    const { node, term, appliedIndex } = event;
    const problem =
      term < newest.term
        ? `although ${newest.node} leads in term ${newest.term}`
        : appliedIndex < applied
          ? `although its replica ends at entry ${appliedIndex}, and entry ${applied} was applied elsewhere`
          : undefined;
    if (problem === undefined || found.has(`${node} ${term}`)) return;
    found.add(`${node} ${term}`);
    findings.add(`${node} believes in its lease of term ${term}, ${problem}.`, event);
  });
}
