import { defineErrors } from '@grp/core';

/** Creates the errors of opening a network and of sending on it. */
export const networkError = defineErrors({
  NETWORK_PORT_IN_USE: {
    kind: 'conflict',
    message: 'Another process uses the $protocol port $port on $host.',
    hint: 'Stop that process (find it with: ss -lntup), choose another port, or use port 0 for a free one. Workers of node:cluster cannot share a port, so give each its own.',
  },
  NETWORK_PERMISSION: {
    kind: 'denied',
    message: 'This process may not bind $host port $port.',
    hint: 'Ports below 1024 need special rights: choose a higher one.',
  },
  NETWORK_ADDRESS_UNAVAILABLE: {
    kind: 'usage',
    message: '$host is not an address of this host.',
    hint: 'Use an address of this host, or 0.0.0.0 or [::] for all of them, and set the address for other nodes with `advertise`.',
  },
  NETWORK_FAMILY_UNSUPPORTED: {
    kind: 'usage',
    message: 'The address $host needs $family, which this host does not have.',
    hint: 'Use an address of the other family.',
  },
  NETWORK_HOST_UNKNOWN: {
    kind: 'unreachable',
    message: 'The name $host does not resolve to an address ($reason).',
    hint: 'Check the spelling and the name service, or write the IP address.',
  },
  NETWORK_ADVERTISE_UNKNOWN: {
    kind: 'usage',
    message: 'This host has no $family address that other nodes could use.',
    hint: 'Set the address for other nodes with `advertise`.',
  },
  NETWORK_ADVERTISE_INVALID: {
    kind: 'usage',
    message: '$address cannot be advertised: $reason.',
    hint: 'Set `advertise` to the address at which other nodes reach this one. It must be of the same family as `bind`.',
  },
  NETWORK_CIDR_INVALID: {
    kind: 'usage',
    message: 'These address ranges are invalid: $ranges.',
    hint: 'Write 10.0.0.0/8, fd00::/8 or a single IP address.',
  },
  NETWORK_TLS_UNSUPPORTED: {
    kind: 'usage',
    message: 'Encrypted streams do not work on $runtime, because they need TLS with a pre-shared key.',
    hint: 'Run this program with Node.js.',
  },
  NETWORK_TIMEOUT: {
    kind: 'unreachable',
    message: 'The name in $to was not looked up within $timeoutMs ms.',
    hint: 'Nothing was sent. Check the name service, or write the IP address.',
  },
  NETWORK_DATAGRAM_TOO_LONG: {
    kind: 'usage',
    message: 'The message has $bytes bytes, but a datagram has at most $max.',
    hint: 'Split it, raise `datagramBytesMax`, or use @grp/link for long messages.',
  },
  NETWORK_ADDRESS_UNUSABLE: {
    kind: 'usage',
    message: 'The socket at $self cannot send to $to, and drops such datagrams.',
    hint: 'Give a port above 0, and an address of the same IP family as `bind`.',
  },
  NETWORK_CLOSED: { kind: 'failure', message: 'This socket has been closed.', hint: 'Open a new one.' },
  NETWORK_BIND_FAILED: { kind: 'failure', message: 'Cannot bind $protocol on $host port $port: $reason.' },
});

/** Returns an error's system code, such as `EADDRINUSE`, or `UNKNOWN` if it has none. */
export function systemCode(cause: unknown): string {
  const code = (cause as { code?: unknown } | null)?.code;
  return typeof code === 'string' ? code : 'UNKNOWN';
}
