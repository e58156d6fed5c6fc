// Checks of what a program passes to the encoders and decoders. They run for every datagram, so the usual case is quick.
import { checkOptions, checkValue, is, secret } from '@grp/core/edge';
import type { Wrapping } from './messages.ts';

/** @throws GrpError ARGUMENT_INVALID */
export function checkBytes(call: string, name: string, value: unknown): void {
  if (!(value instanceof Uint8Array)) checkValue(call, name, value, is.bytes);
}

/** Numbers and booleans are written as their text. */
export const textCheck = is.such('a string', (value) => ['string', 'number', 'boolean'].includes(typeof value));

/** Returns a function that checks the field `type` of a message. It throws ARGUMENT_INVALID. */
export function typeCheck(call: string, types: readonly string[]): (message: { readonly type: string }) => void {
  const check = is.oneOf(...types);
  return (message: { readonly type: string } | undefined) => {
    if (!check.holds(message?.type)) checkValue(call, 'the type of the message', message?.type, check);
  };
}

/** One object may serve all functions, so each accepts the options of the others. */
const wrappingChecks = {
  keyring: secret(is.objectWith('seal', 'open')),
  label: textCheck,
  compress: is.flag,
  crc: is.flag,
};

/** @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN for a name such as `keys`, which would leave messages unencrypted */
export function checkedWrapping<Options extends Wrapping>(call: string, options: Options): Options {
  return isUsual(options) ? options : (checkOptions<Wrapping>(call, options, wrappingChecks) as Options);
}

/** A quick test of options that are right. */
function isUsual(options: unknown): boolean {
  if (typeof options !== 'object' || options === null || options.constructor !== Object) return false;
  for (const name in options) {
    if (name !== 'keyring' && name !== 'label' && name !== 'crc' && name !== 'compress') return false;
  }
  const { keyring, label = '', crc = false, compress = false } = options as Wrapping & Record<string, unknown>;
  const hasKeyring = keyring === undefined || (keyring !== null && typeof keyring.seal === 'function');
  return hasKeyring && typeof label === 'string' && typeof crc === 'boolean' && typeof compress === 'boolean';
}
