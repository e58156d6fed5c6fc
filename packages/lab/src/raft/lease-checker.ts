import type { Millis } from '@grp/core';
import { Findings, type Checker } from '@grp/sim';
import type { RaftEvent } from '@grp/sim/checkers';

/** A server would serve reads alone at this moment, because it believes in its lease. */
export interface LeaseEvent {
  readonly at: Millis;
  readonly node: string;
  readonly type: 'leased';
  readonly term: number;
  readonly appliedIndex: number;
}

/**
 * Ongaro 2014, §6.4.1: while a server believes in its lease, no server leads in a later term, and its replica has every
 * entry that any server has applied. This holds only if the clocks differ by less than the configured bound.
 */
export function leaseExcludesOthers(): Checker<RaftEvent | LeaseEvent> {
  const findings = new Findings('lease excludes others');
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
