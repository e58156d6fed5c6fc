/**
 * Opens a member of a cluster on the sockets of Node.js.
 *
 * {@link openSwim} returns an {@link OpenedSwim}, with which you join a cluster, list its members and listen for
 * events.
 *
 * @module
 */
export type { OpenedSwim } from '../api.ts';
export { openSwim, type OpenSwimOptions } from './open.ts';
