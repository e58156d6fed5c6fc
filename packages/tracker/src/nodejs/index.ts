/**
 * Runs a tracker or its client on Node.js sockets.
 *
 * {@link openTracker} starts the server, and {@link openTrackerClient} connects to it.
 *
 * @module
 */
export { nodeCrypto } from './crypto.ts';
export { storedSeed } from './seed.ts';
export { tlsStreams, type RenewableStreams } from './tls-streams.ts';
export type { TlsClientOptions, TlsServerOptions, TlsStreamsOptions } from './tls-streams.ts';
export { followName, openTracker, openTrackerClient } from './open.ts';
export type { OpenedTracker, OpenedTrackerClient, OpenTrackerClientOptions, OpenTrackerOptions } from './open.ts';
export type { OpenedTrackerEvent, RelayedMessage } from './open.ts';
