// Checks of options, and guards of listeners, for everything that opens a network.
import { GrpError, InvariantError, Keyring, systemRandom, type StreamHandlers, type Streams } from '@grp/core';
import {
  callNow,
  checkOptions,
  checkValue,
  tagOf,
  guarded,
  is,
  keyBytes,
  keyCheck,
  openChecks,
  required,
  secret,
  type Check,
  type OptionChecks,
  type Report,
} from '@grp/core/edge';
import { networkError } from './errors.ts';
import { nodeAead } from './aead.ts';
import { networkConfig, type NetworkOptions, type NetworkSettings } from './options.ts';

export const clockCheck: Check = is.objectWith('now', 'wakeAt');
export const meterCheck: Check = is.objectWith('drop');
/** The option `keys` of an opener. */
export const keysCheck: Check = secret(is.listOf(keyCheck));

const networkChecks: OptionChecks<NetworkOptions> = {
  ...openChecks,
  bind: required(is.string),
  advertise: is.string,
  allow: is.listOf(is.string),
  meter: meterCheck,
  clock: clockCheck,
  // `networkConfig` checks these.
  ...(Object.fromEntries(
    Object.keys(networkConfig.table).map((name) => [name, is.anything]),
  ) as OptionChecks<NetworkSettings>),
};

/**
 * Checks the options of an opener: its own, and those of `openNetwork`. Settings of the network stand among them, so a
 * misspelt name is refused like an unknown setting.
 * @returns the options, without fields for other purposes
 * @throws GrpError ARGUMENT_INVALID, CONFIG_INVALID
 */
export function checkOpenOptions<Options extends NetworkOptions>(
  call: string,
  options: Options,
  own: OptionChecks<Omit<NoInfer<Options>, keyof NetworkOptions>>,
): Options {
  const table = { ...networkChecks, ...own };
  checkValue(call, 'options', options, is.recordOf(is.anything));
  const rules = { unknown: 'refuse-misspelt', meant: { allowed: 'allow', allowList: 'allow' } } as const;
  try {
    const checked = checkOptions(call, options, table as OptionChecks<Options>, rules);
    return Object.fromEntries(Object.entries(checked).filter(([name]) => Object.hasOwn(table, name))) as Options;
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.code !== 'OPTION_UNKNOWN') throw cause;
    const { name, suggestion } = cause.context;
    const message = `${String(name)} is not a setting; did you mean ${String(suggestion)}?`;
    const hint = `The options of ${call} are ${Object.keys(table).join(', ')}.`;
    throw new GrpError({ code: 'CONFIG_INVALID', kind: 'usage', message, hint, context: { problemCount: 1 } });
  }
}

/** The keyring for the option `keys`. @throws GrpError KEY_SIZE, KEY_LIMIT */
export function keyringOf(keys: readonly (Uint8Array | string)[] | undefined): Keyring | undefined {
  return keys && new Keyring({ aead: nodeAead(), random: systemRandom(), keys: keys.map(keyBytes) });
}

/** Like `guarded`. Listeners of a network also run the protocols of grp, whose bugs must still end the process. */
export function guardedListener<Args extends readonly unknown[]>(
  report: Report,
  what: string,
  listener: (...args: Args) => unknown,
): (...args: Args) => void {
  const reportUnlessBug: Report = (error) => {
    if (error.cause instanceof InvariantError) throw error.cause;
    report(error);
  };
  return guarded(reportUnlessBug, what, listener);
}

const handlersCheck: Check = is.such(
  'an object with handlers such as onData',
  (value) =>
    is.objectWith().holds(value) &&
    ['onOpen', 'onData', 'onPartialRecord', 'onEnd', 'onDrain', 'onClose', 'readInto'].every((name) =>
      ['undefined', 'function'].includes(typeof (value as Record<string, unknown>)[name]),
    ),
);

const dialChecks = { timeoutMs: is.number({ min: -Infinity, max: Infinity }) }; // below 0, it counts as 0

/** @throws GrpError ARGUMENT_INVALID */
export function checkDial(to: unknown, handlers: unknown, options: { readonly timeoutMs?: number } | undefined): void {
  checkValue('dial', 'the address', to, is.string);
  checkValue('dial', 'the handlers', handlers, handlersCheck);
  checkOptions('dial', options, dialChecks, { isKept: true });
}

const writtenCheck = is.such(
  is.bytes.wanted,
  (value) =>
    typeof value === 'string' || Array.isArray(value) || ArrayBuffer.isView(value) || tagOf(value) === 'ArrayBuffer',
);

/** The argument of `write` as bytes. Text counts as UTF-8. @throws GrpError ARGUMENT_INVALID */
export function writtenBytes(given: Uint8Array): Uint8Array {
  if (given instanceof Uint8Array) return given;
  checkValue('stream.write', 'the bytes', given, writtenCheck);
  const other: unknown = given;
  return ArrayBuffer.isView(other)
    ? new Uint8Array(other.buffer, other.byteOffset, other.byteLength)
    : Buffer.from(given);
}

/** Where the streams of this package report errors, so that a layer above them reaches the same `onError`. */
export const streamReports: WeakMap<Streams, Report> = new WeakMap();

/** If a handler fails, it may have lost bytes. So the stream is aborted. */
export function guardedHandlers(report: Report, handlers: StreamHandlers, stream: { abort(): void }): StreamHandlers {
  const fail: Report = (error) => {
    report(error);
    stream.abort();
  };
  const guard = <Args extends readonly unknown[]>(handler: (...args: Args) => unknown) =>
    guardedListener(fail, 'A handler of a stream', handler);
  return {
    onOpen: guard(() => handlers.onOpen?.()),
    onData: guard((bytes: Uint8Array) => handlers.onData?.(bytes)),
    onPartialRecord: guard((byteCount: number) => handlers.onPartialRecord?.(byteCount)),
    onEnd: guard(() => handlers.onEnd?.()),
    onDrain: guard(() => handlers.onDrain?.()),
    onClose: guardedListener(report, 'A handler of a stream', (reason) => handlers.onClose?.(reason)),
  };
}

/** The handlers that `accept` gives. Undefined: it has refused the stream, or failed. */
export function acceptedBy(report: Report, accept: () => StreamHandlers | undefined): StreamHandlers | undefined {
  let handlers: StreamHandlers | undefined;
  guardedListener(report, 'The listener of onAccept', () => {
    const given = callNow('The listener of onAccept', accept);
    if (given !== undefined) checkValue('onAccept', 'the result of the listener', given, handlersCheck);
    handlers = given;
  })();
  return handlers;
}

/** Checks the option `oldHandshake`. @throws GrpError NETWORK_HANDSHAKE_INVALID */
export function checkHandshake(value: unknown = 'accept'): void {
  if (value !== 'accept' && value !== 'refuse') {
    throw networkError('NETWORK_HANDSHAKE_INVALID', { context: { value: String(value) } });
  }
}
