export { nodeCrypto } from './crypto.ts';
export { tlsStreams, type RenewableStreams } from './tls-streams.ts';
export type { TlsClientOptions, TlsServerOptions, TlsStreamsOptions } from './tls-streams.ts';
export { followName, openTracker, openTrackerClient } from './open.ts';
export type { OpenedTracker, OpenedTrackerClient, OpenTrackerClientOptions, OpenTrackerOptions } from './open.ts';
export type { RelayedMessage } from './open.ts';
