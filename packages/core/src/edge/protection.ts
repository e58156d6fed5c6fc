// The two rules that keep grp closed to strangers by default, and the one switch that lifts them.
//
// - A port that other hosts can reach must be protected. Every role and opener calls `requireProtection` before it
//   touches its data.
// - A token or password must not travel to another host unencrypted. Every client calls `requireEncryption` before it
//   sends one over a plain connection.
import { isLoopback, tryParseAddress } from '../address.ts';
import { defineErrors } from '../errors.ts';
import { nodeProcess } from './context.ts';

const protectionError = defineErrors({
  PORT_UNPROTECTED: {
    kind: 'usage',
    message: 'Other hosts could reach $port and read or change everything.',
    hint: 'Create a key with "grp keygen cluster.key", copy it to every host, and pass --key-file (in a program, the option keyFile or keys). On a network that you trust, pass --insecure (insecure: true). If the other nodes already run without a key, set GRP_INSECURE=1 instead, until you can restart all of them with a key.',
  },
  SECRET_UNENCRYPTED: {
    kind: 'usage',
    message: 'The $secret was not sent, because the connection to $address would not be encrypted.',
    hint: 'Connect with TLS: pass --key-file or --tls-ca (in a program, the option keyFile or tls). On a network that you trust, pass --insecure (insecure: true).',
  },
  INSECURE_INVALID: {
    kind: 'usage',
    message: 'The variable GRP_INSECURE must be 1, true, 0 or false, but it is $value.',
    hint: 'Correct the variable, or unset it.',
  },
});

/**
 * Whether the user has lifted the rules. The option `insecure` decides if it is given, and otherwise the environment
 * variable `GRP_INSECURE` does.
 * @throws GrpError INSECURE_INVALID
 */
export function isInsecure(option: boolean | undefined): boolean {
  if (option !== undefined) return option;
  const value = nodeProcess?.env['GRP_INSECURE'] ?? '';
  if (value === '1' || value === 'true') return true;
  if (value === '0' || value === 'false' || value === '') return false;
  throw protectionError('INSECURE_INVALID', { context: { value: JSON.stringify(value.slice(0, 80)) } });
}

interface Port {
  /** The `host:port` that the socket will be bound to. Resolve a host name first, because it counts as not loopback. */
  readonly address: string;
  /** Whether a key, or for some ports a certificate, keeps strangers out. */
  readonly isProtected: boolean;
  /** The user's option `insecure`. */
  readonly insecure: boolean | undefined;
  /** Names the port in the message, such as `the tracker`. */
  readonly what?: string | undefined;
  /** Replaces the hint, for a caller that knows which of the ways to give a key its user has. */
  readonly hint?: string | undefined;
}

/**
 * Refuses to listen beyond loopback without protection.
 * @throws GrpError PORT_UNPROTECTED, INSECURE_INVALID
 */
export function requireProtection({ address, isProtected, insecure, what, hint }: Port): void {
  if (isProtected || isOnLoopback(address) || isInsecure(insecure)) return;
  const port = what === undefined ? address : `${what} at ${address}`;
  throw protectionError('PORT_UNPROTECTED', { context: { port }, hint });
}

interface PlainConnection {
  /** The server, as `host:port` or as a host alone. For a URL, pass its property `host`. */
  readonly address: string;
  /** Names the secret in the message, such as `token` or `password`. */
  readonly secret: string;
  /** The user's option `insecure`. */
  readonly insecure: boolean | undefined;
  /** Replaces the hint, for a client that has other ways to use TLS. */
  readonly hint?: string | undefined;
}

/**
 * Refuses to send a secret beyond loopback. Call it only for a connection without TLS.
 * @throws GrpError SECRET_UNENCRYPTED, INSECURE_INVALID
 */
export function requireEncryption({ address, secret, insecure, hint }: PlainConnection): void {
  if (isOnLoopback(address) || isInsecure(insecure)) return;
  throw protectionError('SECRET_UNENCRYPTED', { context: { address, secret }, hint });
}

function isOnLoopback(address: string): boolean {
  return isLoopback(tryParseAddress(address, 0)?.host ?? address);
}
