/**
 * Membership and failure detection by gossip.
 *
 * {@link openSwim} starts your own member, a {@link Swim}. {@link Member} is an entry in its member list, and
 * {@link SwimEvent} reports a change. In a browser, use {@link createSwim}, which runs a member on a network and a
 * clock that you supply.
 *
 * @module
 */
export * from '../index.ts';
export { openSwim, type OpenSwimOptions } from './open.ts';
