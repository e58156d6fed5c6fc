// Validates the arguments that a program passes to the encoders and decoders. These checks run for every datagram, so
// each has a fast path for valid arguments.
import { checkOptions, checkValue, is, secret } from '@grp/core/internal';
import type { Wrapping } from './messages.ts';

/** @throws GrpError ARGUMENT_INVALID */
export function checkBytes(call: string, name: string, value: unknown): void {
  if (!(value instanceof Uint8Array)) checkValue(call, name, value, is.bytes);
}

/** Accepts numbers and booleans as well as strings, because they are encoded as their text. */
export const textCheck = is.such('a string', (value) => ['string', 'number', 'boolean'].includes(typeof value));

/** Returns a function that throws ARGUMENT_INVALID unless a message's `type` is one of `types`. */
export function typeCheck(call: string, types: readonly string[]): (message: { readonly type: string }) => void {
  const check = is.oneOf(...types);
  return (message: { readonly type: string } | undefined) => {
    if (!check.holds(message?.type)) checkValue(call, 'the type of the message', message?.type, check);
  };
}

/** A program may pass one options object to all functions, so each function accepts the options of the others. */
const wrappingChecks = {
  keyring: secret(is.objectWith('seal', 'open')),
  label: textCheck,
  compress: is.boolean,
  crc: is.boolean,
};

/**
 * Validates the options and returns them. Unknown options are rejected, because a mistake such as `keys` for `keyring`
 * would otherwise leave messages unencrypted.
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN
 */
export function checkedWrapping<Options extends Wrapping>(call: string, options: Options): Options {
  return isPlainlyValid(options) ? options : (checkOptions<Wrapping>(call, options, wrappingChecks) as Options);
}

/** The fast path of `checkedWrapping`. Options that fail it may still be valid, and get the full check. */
function isPlainlyValid(options: unknown): boolean {
  if (typeof options !== 'object' || options === null || options.constructor !== Object) return false;
  for (const name in options) {
    if (name !== 'keyring' && name !== 'label' && name !== 'crc' && name !== 'compress') return false;
  }
  const { keyring, label = '', crc = false, compress = false } = options as Wrapping & Record<string, unknown>;
  const hasKeyring = keyring === undefined || (keyring !== null && typeof keyring.seal === 'function');
  return hasKeyring && typeof label === 'string' && typeof crc === 'boolean' && typeof compress === 'boolean';
}
