import type { Millis } from '@grp/core';
import { checkOptions, is, required } from '@grp/core/internal';
import { warnOfNothingChecked } from '../warnings.ts';
import { Findings, type Checker } from '../history.ts';

/** Reports the current length of one of a node's queues. */
export interface QueueEvent {
  readonly type: 'queue';
  readonly at: Millis;
  readonly node: string;
  readonly queue: string;
  readonly size: number;
}

/**
 * Checks that no queue ever exceeds its limit, and that the last reported length of each queue is at most `restMax`.
 * Events of other types are ignored.
 */
export function boundedQueues(options: {
  /** The maximum length of each queue, by name. A queue that is reported but not listed here is a violation. */
  readonly limits: Readonly<Record<string, number>>;
  /** How many entries may be left in a queue at the end of the run (default: any number). */
  readonly restMax?: number;
}): Checker<{ readonly type: string } | QueueEvent> {
  const findings = new Findings('bounded queues');
  const { limits, restMax = Infinity } = checkOptions('boundedQueues', options, {
    limits: required(is.recordOf(is.number({ max: Infinity }))),
    restMax: is.whole({ max: Infinity }),
  });
  const last = new Map<string, QueueEvent>();
  // Report only each queue's greatest length. A queue that is too long usually stays so for many events.
  const worst = new Map<string, QueueEvent>();
  return findings.checker(
    (event) => {
      if (!isQueueEvent(event)) return;
      const { node, queue, size } = event;
      const key = `${node} ${queue}`;
      last.set(key, event);
      if (size > (limits[queue] ?? -1) && size > (worst.get(key)?.size ?? -1)) worst.set(key, event);
    },
    () => {
      if (last.size === 0) warnOfNothingChecked('boundedQueues', 'no event has the type queue');
      for (const event of worst.values()) {
        const { node, queue, size } = event;
        const limit = limits[queue];
        const problem = limit === undefined ? 'has no limit' : `held ${size}, and its limit is ${limit}`;
        findings.add(`${queue} of ${node} ${problem}.`, event);
      }
      for (const event of last.values()) {
        const { node, queue, size } = event;
        if (size > restMax) {
          findings.add(`${queue} of ${node} still holds ${size} at the end; ${restMax} would be right.`, event);
        }
      }
    },
  );
}

function isQueueEvent(event: { readonly type: string }): event is QueueEvent {
  return event.type === 'queue';
}
