import { defineErrors } from '@grp/core';

/**
 * Why bytes from a peer were refused; stable, for counters.
 * - `empty` nothing there · `truncated` ends too early · `trailing` continues after its end · `too-long` beyond a limit
 * - `unknown-type` no such message · `nested` wrappings in an order nobody writes · `type` a value of another kind
 * - `out-of-range` a number its field cannot hold · `text` not UTF-8 · `address` not 4 or 16 bytes · `versions` not 6
 * - `state` no such member state · `crc` · `compress` not LZW · `label` another cluster · `plaintext` unsealed though a
 *   key is set · `sealed` sealed though none is · `decrypt` no key held opens it, or it was altered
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

/** The result of a decoder for invalid bytes. Count and drop them. */
export interface Malformed {
  readonly malformed: string;
}

export function malformed(reason: MalformedReason): Malformed {
  return { malformed: reason };
}

/** Whether a decoder has refused the bytes. Also works for a `Part`. */
export function isMalformed(value: unknown): value is Malformed {
  return typeof value === 'object' && value !== null && typeof (value as Malformed).malformed === 'string';
}

/** The errors of callers of encoders. */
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
