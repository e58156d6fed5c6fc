// Run-time checks for the arguments that an application passes to a messenger.
import { is, openChecks, required, secret, waitChecks, type OptionChecks } from '@grp/core/internal';
import type { JoinOptions, MessengerEvent, StopOptions } from './api.ts';

/** The options that `createMessenger` and `openMessenger` have in common. */
export const commonChecks = {
  tracker: required(is.string),
  nick: required(is.string),
  trackerKey: secret(is.bytes),
  nickToken: secret(is.string),
  reserve: is.boolean,
  yields: is.boolean,
  recreate: is.boolean,
  clock: is.objectWith('now', 'wallMs', 'wakeAt'),
  random: is.objectWith('nextU32', 'fork'),
  logger: openChecks.logger,
  onError: openChecks.onError,
  config: is.recordOf(is.anything),
  trackerConfig: is.recordOf(is.anything),
  codec: is.objectWith('encode', 'decode'),
};

/**
 * Accepts any value for the options that are passed on to the tracker client, which validates them itself. `access` and
 * `limit` are not part of `JoinOptions`, but the tracker's `join` command accepts them.
 */
export const joinChecks: OptionChecks<JoinOptions & { readonly access?: unknown; readonly limit?: unknown }> = {
  ...waitChecks,
  key: secret(is.anything),
  create: is.anything,
  order: is.anything,
  access: is.anything,
  limit: is.anything,
};

export const closeChecks: OptionChecks<StopOptions> = { reason: is.string, drainMs: is.timeout };

export const eventNames: readonly MessengerEvent['type'][] = [
  'message',
  'view',
  'joined',
  'left',
  'topic',
  'policy',
  'member',
  'invite',
  'removed',
  'status',
  'path',
  'motd',
  'tracker',
  'trouble',
];
