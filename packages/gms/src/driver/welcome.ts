import type { Cancel } from '@grp/core';
import type { DeliveredMark } from '../api.ts';
import type { Effect } from '../protocol/state.ts';

/** The effects that are invisible to the application, and so don't have to stay in order with deliveries. */
const unseen: ReadonlySet<Effect['type']> = new Set(['send', 'fan-out', 'hint', 'watch', 'track', 'forget', 'log']);

/**
 * The "welcome" is the turn of the event loop in which `join()` resolves. Deliveries are held back during it, so that
 * an application that adds its listeners right after `await join()` does not miss a message.
 */
export interface Welcome {
  /** The position of the state that the member has received. `group.delivered` reports it during the welcome. */
  readonly mark: DeliveredMark;
  /** The first delivery, and all later effects that are visible to the application. */
  readonly held: Effect[];
  /** Cancels the timer that ends the welcome. */
  readonly cancel: Cancel;
}

/** Whether the effect must wait for the end of the welcome. */
export function mustHold({ held }: Welcome, effect: Effect): boolean {
  return held.length > 0 ? !unseen.has(effect.type) : effect.type === 'deliver';
}
