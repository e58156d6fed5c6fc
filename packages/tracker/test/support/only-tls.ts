import { serverContext, type ServerSide, type TlsServerOptions } from '../../src/nodejs/tls-streams.ts';

/** The server's side of `tlsStreams`, with one certificate and without plain connections. */
export function onlyTls(tls: TlsServerOptions): ServerSide {
  const context = serverContext(tls);
  return { contextFor: () => context, mutual: tls.clientCa === undefined ? undefined : tls, acceptsPlain: () => false };
}
