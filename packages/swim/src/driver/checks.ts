// Run-time validation of the arguments and options that an application passes to a member.
import type { WaitOptions, Check } from '@grp/core';
import { is, openChecks, required, secret, waitChecks, type OptionChecks } from '@grp/core/internal';
import type { JoinOptions, QueryOptions, SwimEvent } from '../api.ts';
import type { SwimOptions, SwimPorts } from '../config.ts';

/** Accepts a string, and also a number or a boolean, which is later converted to a string. */
export const textCheck: Check = is.such(
  'a string',
  (value) => ['string', 'number', 'boolean'].includes(typeof value) && !Number.isNaN(value),
);
/** Accepts tags. A value may be `undefined` or `null`, in which case the tag is left out. */
export const tagsCheck: Check = is.recordOf(
  is.such('a string', (value) => value === undefined || value === null || textCheck.holds(value)),
);
export const seedsCheck: Check = is.listOf(is.string);
export const joinChecks: OptionChecks<JoinOptions> = { ...waitChecks, keepTrying: is.boolean };

/** Accepts a number of any size, because the query code clamps it to the valid range. */
const amount = is.numeric(is.number({ min: -Infinity, max: Infinity }));

/** The options that `createSwim` and `openSwim` have in common. */
export const memberChecks: OptionChecks<Omit<SwimOptions, 'onError'>> = {
  name: is.string,
  tags: tagsCheck,
  label: textCheck,
  preset: is.oneOf('local', 'lan', 'wan'),
  config: is.recordOf(is.anything),
};

/** The options of `createSwim`. `keys` is listed only to reject it with a helpful message. */
export const optionChecks: OptionChecks<SwimOptions & { readonly keys?: never }> = {
  ...memberChecks,
  onError: openChecks.onError,
  keys: secret(is.such('left out (pass a keyring with the ports, or use openSwim)', () => false)),
};

export const portChecks: OptionChecks<SwimPorts> & Readonly<Record<string, Check>> = {
  transport: required(is.objectWith('send', 'onReceive')),
  streams: required(is.objectWith('dial', 'onAccept')),
  clock: is.objectWith('now', 'wallMs', 'wakeAt'),
  random: is.objectWith('fork'),
  logger: openChecks.logger,
  meter: is.objectWith('drop'),
  keyring: secret(is.objectWith('seal', 'open')),
  beforeKeyRemoval: is.function,
  resolve: is.function,
  // Allow the other properties of a network from `openNetwork`, so that it can be passed as the ports.
  ...Object.fromEntries(['self', 'bound', 'faults', 'close', 'closed'].map((name) => [name, is.anything])),
};

export const queryChecks: OptionChecks<QueryOptions & WaitOptions> = {
  ...waitChecks,
  timeoutMs: amount,
  payload: is.bytes,
  names: is.listOf(is.string),
  tags: tagsCheck,
  acknowledge: is.boolean,
  relayCount: amount,
};

export const eventNames: readonly SwimEvent['type'][] = [
  'join',
  'alive',
  'suspect',
  'down',
  'leave',
  'update',
  'forget',
  'user-event',
  'query',
  'conflict',
  'fault',
];
