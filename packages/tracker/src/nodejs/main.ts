/**
 * The server through which peers find each other, and its client.
 *
 * {@link openTracker} starts the server. {@link openTrackerClient} connects an {@link OpenedTrackerClient}, which joins
 * channels (groups). In a browser, use {@link createTracker} and {@link createTrackerClient}, which run on the streams
 * and the clock that you supply.
 *
 * @module
 */
export * from '../index.ts';
export { nodeCrypto } from './crypto.ts';
export { openTracker, openTrackerClient } from './open.ts';
export type { OpenedTracker, OpenedTrackerClient, OpenTrackerClientOptions, OpenTrackerOptions } from './open.ts';
export type { OpenedTrackerEvent, RelayedMessage } from './open.ts';
export type { TlsClientOptions, TlsServerOptions } from './tls-streams.ts';
