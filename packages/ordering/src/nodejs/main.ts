/**
 * Multicast in FIFO, causal or total order.
 *
 * {@link openOrdering} opens a member, an {@link OpenedOrdering}. {@link Order} names the orders. In a browser, use
 * {@link createOrdering}, which runs a member on your own links and clock.
 *
 * @module
 */
export * from '../index.ts';
export { openOrdering, type OpenedOrdering, type OpenOrderingOptions } from './open.ts';
export type { OpenedOrderingEvent, OpenedOrderingEvents, OpenedOrderingMember } from './open.ts';
