/**
 * The part of the main entry point that does not depend on Node.js. Browsers get only this part.
 *
 * @module
 */
export { createOrdering, type OrderingOptions } from './create-ordering.ts';
export { orderingConfig, type OrderingConfig } from './config.ts';
export type { Delivery, Gap, InstalledView, Order, Ordering, OrderingEvents, OrderingMember } from './api.ts';
export type { OrderingMemberInput, OrderingStatistics, OrderingStatus, OrderingView } from './api.ts';
export type { OrderingEvent, OrderingViewInput, Links, UnsettledMessage } from './api.ts';
