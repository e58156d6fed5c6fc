/**
 * The server of `@grp/tracker` as a role for `@grp/host`.
 *
 * Put {@link tracker} into the list of roles.
 *
 * @module
 */
import { defineRole } from '@grp/host';
import type { Tracker, TrackerConfig } from '@grp/tracker';

/** The options of the role tracker. */
export interface TrackerRoleOptions {
  /** Settings of the tracker: `trackerConfig`. For more than 16,384 connections, also raise `network.maxStreams` of the host. */
  readonly config?: Partial<TrackerConfig> | undefined;
}

/** The role tracker: keeps the channels of messengers and their members. Its service is a `Tracker`. */
export const tracker = defineRole<TrackerRoleOptions, Tracker>({
  name: 'tracker',
  summary: 'Keeps the channels of messengers',
  settings: { config: async () => (await import('@grp/tracker/portable')).trackerConfig },
  options: {},
  // The network's limits are at least those of the tracker, so the tracker's own limits apply.
  port: { offset: 3, isForClients: true, streams: { maxStreams: 16_384, maxStreamsPerPeer: 2_048 } },
  module: import.meta.url,
  open: async (context, { config }) => (await import('./role.ts')).openTrackerRole(context, config),
});
