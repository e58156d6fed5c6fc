import type { Cancel } from '@grp/core';
import type { DeliveredMark } from '../api.ts';
import type { Effect } from '../protocol/state.ts';

/** The effects that the program does not see. */
const unseen: ReadonlySet<Effect['type']> = new Set(['send', 'fan-out', 'hint', 'watch', 'track', 'forget', 'log']);

/**
 * Holds deliveries back during the turn in which `join()` resolves, because the program may add its listeners only
 * then.
 */
export interface Welcome {
  /** The position of the received state. */
  readonly mark: DeliveredMark;
  /** The first delivery, and all later effects that the program sees. */
  readonly held: Effect[];
  readonly cancel: Cancel;
}

/** Whether the effect must wait for the end of the welcome. */
export function mustHold({ held }: Welcome, effect: Effect): boolean {
  return held.length > 0 ? !unseen.has(effect.type) : effect.type === 'deliver';
}
