// The events that a space-time diagram shows: messages that leave and arrive, and "marks" for everything else. Both
// simulated runs and recordings of real nodes are converted to these events.
import type { Millis } from '@grp/core';

interface InLane {
  /** The time of the event, in ms since the start of the trace. */
  readonly at: Millis;
  /** The name of the process, which has its own column ("lane") in the diagram. Empty for a system-wide mark. */
  readonly lane: string;
}

/** A message leaves one process for another. */
export interface Departure extends InLane {
  readonly type: 'departure';
  readonly to: string;
  /** Identifies the message. Its arrival has the same serial. A lost message has no arrival. */
  readonly serial: number;
  readonly label: string;
  /** The protocol's own sequence number for the message, if it has one. */
  readonly number?: number;
  /** The type of the message, such as `ack`. A diagram can hide messages by kind. */
  readonly kind: string;
}

/** A message reaches its receiver. */
export interface Arrival extends InLane {
  readonly type: 'arrival';
  readonly from: string;
  readonly serial: number;
}

/** An event within one process, or an event such as a partition that affects the whole system. */
export interface Mark extends InLane {
  readonly type: 'mark';
  readonly mark: 'send' | 'deliver' | 'view' | 'state' | 'crash' | 'suspect' | 'trouble';
  readonly label: string;
  /**
   * For `deliver` and `state` in the lessons on groups: the new state of the member's "worker", a small state machine
   * whose colour changes with each delivered message.
   */
  readonly worker?: { readonly colour: string; readonly count: number };
  /**
   * For `view`: the new view. Its first member is the leader. For `trouble`: the view with which the group has excluded
   * this process.
   */
  readonly view?: { readonly id: number; readonly members: readonly string[] };
}

/** An event of a space-time diagram (Lamport 1978). */
export type SpaceTimeEvent = Departure | Arrival | Mark;
