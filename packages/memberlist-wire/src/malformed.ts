import { defineErrors } from '@grp/core';

/**
 * Why a decoder rejected bytes from a peer. The values are stable, so they can be used as labels of metrics.
 * - `address`: an IP address does not have 4 or 16 bytes, or its port is 0.
 * - `compress`: compressed data is not valid LZW.
 * - `crc`: the checksum does not match.
 * - `decrypt`: none of the keys decrypts the data, or the data was altered.
 * - `empty`: there is no message, or a member's name is empty.
 * - `label`: the label differs from this node's, so the sender belongs to a different cluster.
 * - `nested`: checksum, compression and compound messages are nested in an order that no sender uses.
 * - `out-of-range`: a number does not fit its field.
 * - `plaintext`: the data is not encrypted, but this node has a keyring.
 * - `sealed`: the data is encrypted, but this node has no keyring.
 * - `state`: a member's state is unknown.
 * - `text`: a string is not valid UTF-8.
 * - `too-long`: a size or a count exceeds its limit.
 * - `trailing`: more bytes follow the end of the message.
 * - `truncated`: the bytes end in the middle of a message.
 * - `type`: a field has the wrong MessagePack type.
 * - `unknown-type`: the type byte names no message that is valid here.
 * - `versions`: a member's list of versions is neither empty nor six bytes long.
 */
export type MalformedReason =
  | 'address'
  | 'compress'
  | 'crc'
  | 'decrypt'
  | 'empty'
  | 'label'
  | 'nested'
  | 'out-of-range'
  | 'plaintext'
  | 'sealed'
  | 'state'
  | 'text'
  | 'too-long'
  | 'trailing'
  | 'truncated'
  | 'type'
  | 'unknown-type'
  | 'versions';

/** What a decoder returns for invalid bytes, instead of throwing. Callers usually count the reason and move on. */
export interface Malformed {
  /** The reason: one of the values of `MalformedReason`. */
  readonly malformed: string;
}

export function malformed(reason: MalformedReason): Malformed {
  return { malformed: reason };
}

/** Whether a decoder's result says that the bytes were invalid. It also works for a `Part` of a datagram. */
export function isMalformed(value: unknown): value is Malformed {
  return typeof value === 'object' && value !== null && typeof (value as Malformed).malformed === 'string';
}

/** The errors thrown when a caller passes a value that cannot be encoded. */
export const wireError = defineErrors({
  WIRE_ADDRESS: {
    kind: 'usage',
    message: 'Cannot encode the address $address: it must be an IPv4 or IPv6 address with a port.',
    hint: 'Look up host names first. Examples: 10.0.0.1:7946, [::1]:7946.',
  },
  WIRE_LABEL_SIZE: {
    kind: 'usage',
    message: 'A label has at most 255 bytes, not $size.',
    hint: 'Choose a shorter name for the cluster.',
  },
  WIRE_NUMBER: { kind: 'usage', message: 'Cannot encode $value: it must be a whole number from 0 to $max.' },
});
