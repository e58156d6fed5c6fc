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
  /**
   * Settings of the tracker: `trackerConfig`. To allow more than 16,384 connections, also raise the host's
   * `network.maxStreams`.
   */
  readonly config?: Partial<TrackerConfig> | undefined;
}

/** The role tracker: keeps the channels of messengers and their members. Its service is a `Tracker`. */
export const tracker = defineRole<TrackerRoleOptions, Tracker>({
  name: 'tracker',
  summary: 'Keeps the channels of messengers',
  settings: { config: async () => (await import('@grp/tracker/internal')).trackerConfig },
  options: {},
  // The port allows at least as many streams as the tracker does by default, so clients meet the tracker's limits
  // first.
  port: { offset: 3, isForClients: true, streams: { maxStreams: 16_384, maxStreamsPerPeer: 2_048 } },
  module: import.meta.url,
  open: async (context, { config }) => (await import('./role.ts')).openTrackerRole(context, config),
});
