/**
 * Membership and failure detection by gossip.
 *
 * {@link openSwim} opens your own member, a {@link Swim}. {@link Member} is an entry of its list, and {@link SwimEvent}
 * reports a change. In a browser, use {@link createSwim}, which runs a member on your own network and clock.
 *
 * @module
 */
export * from '../index.ts';
export { openSwim, type OpenSwimOptions } from './index.ts';
