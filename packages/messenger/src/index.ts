/**
 * Peer-to-peer group messages in FIFO or total order. Members find each other through `@grp/tracker`.
 *
 * {@link openMessenger} returns an {@link OpenedMessenger}, with which you join channels (groups) and send. {@link
 * ChatMessage} is a received message.
 *
 * @module
 */
export { openMessenger } from './open.ts';
export type { OpenedMessenger, OpenMessengerOptions, OpenTypedMessengerOptions } from './open.ts';
export { createMessenger, type MessengerOptions, type TypedMessengerOptions } from './messenger.ts';
export type { ChatMessage, Departure, GroupMetricsReport, GroupState, GroupStatus, GroupView } from './api.ts';
export type { JoinOptions, Messenger, MessengerEvent, MessengerMetrics, PeerInfo, PeerPath } from './api.ts';
export type { StopOptions } from './api.ts';
export { messengerConfig, type MessengerConfig } from './config.ts';
