import type { Millis } from '@grp/core';
import { checkOptions, is, required } from '@grp/core/internal';
import { Findings, type Checker } from '../history.ts';

/** Marks the moment at which all faults ended. Record it when the test calls `world.calm()`. */
export interface CalmEvent {
  readonly type: 'calm';
  readonly at: Millis;
}

/** Reports that an operation of this node has succeeded. */
export interface ProgressEvent {
  readonly type: 'progress';
  readonly at: Millis;
  readonly node: string;
}

/**
 * Checks that the system recovers: each of `nodes` must report progress within `withinMs` of the last `calm` event. A
 * run without a `calm` event is a violation, and so is an empty list of nodes. Events of other types are ignored.
 */
export function livenessAfterCalm(options: {
  readonly withinMs: Millis;
  readonly nodes: readonly string[];
}): Checker<{ readonly type: string } | CalmEvent | ProgressEvent> {
  const findings = new Findings('liveness after calm');
  const { withinMs, nodes } = checkOptions('livenessAfterCalm', options, {
    withinMs: required(is.duration),
    nodes: required(is.listOf(is.string)),
  });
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
