import type { Millis } from '@grp/core';
import { warnOfUnknown } from '../warnings.ts';
import { Findings, type Checker } from '../history.ts';

/** All faults have ended. */
export interface CalmEvent {
  readonly type: 'calm';
  readonly at: Millis;
}

/** An operation has succeeded. */
export interface ProgressEvent {
  readonly type: 'progress';
  readonly at: Millis;
  readonly node: string;
}

/**
 * Liveness: after the last `calm`, all given clients make progress within `withinMs`. A run without a `calm` event is a
 * violation, and so is an empty list of nodes. Other events are ignored.
 */
export function livenessAfterCalm(options: {
  readonly withinMs: Millis;
  readonly nodes: readonly string[];
}): Checker<{ readonly type: string } | CalmEvent | ProgressEvent> {
  warnOfUnknown('livenessAfterCalm', options, ['withinMs', 'nodes']);
  const findings = new Findings('liveness after calm');
  const { withinMs, nodes } = options;
  let calmAt: Millis | undefined;
  const progressAt = new Map<string, Millis>();
  return findings.checker(
    (event) => {
      if (event.type === 'calm') {
        calmAt = (event as CalmEvent).at;
        progressAt.clear();
      } else if (event.type === 'progress') {
        const { node, at } = event as ProgressEvent;
        if (!progressAt.has(node)) progressAt.set(node, at);
      }
    },
    () => {
      if (calmAt === undefined) return findings.add('Calm never came.');
      if (nodes.length === 0) return findings.add('No node has made progress, because the list of nodes is empty.');
      for (const node of nodes) {
        const at = progressAt.get(node);
        if (at !== undefined && at <= calmAt + withinMs) continue;
        const when = at === undefined ? 'made no progress at all' : `made progress only at ${at} ms`;
        findings.add(`${node} ${when}; calm came at ${calmAt} ms.`, { node });
      }
    },
  );
}
