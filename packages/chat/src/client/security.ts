// Turns the client's options `tls` and `credentials` into the gRPC credentials for each server.
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import { defineErrors, tryParseAddress } from '@grp/core';
import { ChannelCredentials } from '@grpc/grpc-js';
import type { Security } from './channels.ts';

// oxlint-disable no-underscore-dangle -- gRPC's credentials have methods with such names
const credentialsError = defineErrors({
  CHAT_CREDENTIALS_UNKNOWN: {
    kind: 'usage',
    message: 'The credentials were not created by gRPC 1.13 or newer.',
    hint: 'Pass the certificates instead: new ChatClient({ tls: { ca }, … })',
  },
});

/** The certificates and the key for TLS connections, each as text in PEM format. */
export interface ChatClientTls {
  /** The certificate authorities to trust. Default: those that Node.js trusts. */
  readonly ca?: string | undefined;
  /** Certificate of the client, for servers that require one. */
  readonly cert?: string | undefined;
  /** Private key of the certificate. */
  readonly key?: string | undefined;
}

/** Channel credentials from `@grpc/grpc-js`, such as the result of `credentials.createSsl()`. */
export interface GrpcCredentials {
  _isSecure(): boolean;
}

type SecureConnector = ReturnType<ChannelCredentials['_createSecureConnector']>;

/**
 * Returns a function that gives the credentials and channel options for a server. `tls` takes precedence over `given`.
 */
export function securityOf(tls?: ChatClientTls, given?: GrpcCredentials): (server: string) => Security {
  const credentials = channelCredentials(tls, given);
  return (server) => {
    const host = tryParseAddress(server)?.host ?? '';
    if (tls === undefined || isIP(host) === 0) return { credentials };
    // grpc-js would send the IP address as the server name (SNI), which TLS forbids. So send a dummy name, and check
    // the certificate against the real address.
    return {
      credentials: ChannelCredentials.createSsl(bytes(tls.ca), bytes(tls.key), bytes(tls.cert), {
        checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
      }),
      options: { 'grpc.ssl_target_name_override': 'unnamed.invalid' },
    };
  };
}

/** Creates the credentials for gRPC. Without arguments, connections have no TLS. */
function channelCredentials(tls?: ChatClientTls, given?: GrpcCredentials): ChannelCredentials {
  if (tls !== undefined) return ChannelCredentials.createSsl(bytes(tls.ca), bytes(tls.key), bytes(tls.cert));
  if (given === undefined) return ChannelCredentials.createInsecure();
  return given instanceof ChannelCredentials ? given : new CredentialsOfAnotherCopy(given);
}

function bytes(pem: string | undefined): Buffer | null {
  return pem === undefined ? null : Buffer.from(pem);
}

/**
 * Wraps credentials that were created by another copy of grpc-js, which the program may have installed. Our copy
 * accepts only instances of its own `ChannelCredentials` class.
 */
class CredentialsOfAnotherCopy extends ChannelCredentials {
  readonly #given: ChannelCredentials;

  constructor(given: GrpcCredentials) {
    super();
    this.#given = given as ChannelCredentials; // checked by the next line
    if (typeof this.#given._createSecureConnector !== 'function') throw credentialsError('CHAT_CREDENTIALS_UNKNOWN');
  }

  override _isSecure(): boolean {
    return this.#given._isSecure();
  }

  override _equals(other: ChannelCredentials): boolean {
    return other instanceof CredentialsOfAnotherCopy && this.#given._equals(other.#given);
  }

  override _createSecureConnector(...args: Parameters<ChannelCredentials['_createSecureConnector']>): SecureConnector {
    return this.#given._createSecureConnector(...args);
  }
}
