// The role tracker, which runs the server that messenger clients connect to. The tracker keeps the chat channels
// (called "groups" in the code), their members and their rules, and is implemented in @grp/tracker. This file connects
// it to the host: to its port, the data directory, the metrics and the HTTP API.
//
// The tracker saves its channels in a journal in the data directory. Without a data directory, a restart loses them.
import { join } from 'node:path';
import type { Streams } from '@grp/core';
import { defined } from '@grp/core/internal';
import { serve, type Registry, type RoleContext, type RunningRole } from '@grp/host';
import { byLabel, type Sample } from '@grp/host/api';
import { nodeDisk } from '@grp/storage/node';
import { createTracker, type Tracker, type TrackerConfig, type TrackerMetrics } from '@grp/tracker/internal';
import { nodeCrypto, tlsStreams } from '@grp/tracker/internal/node';
import type { Network } from '@grp/transport-udp';
import { trackerApi } from './routes.ts';
import { TrackerRequests } from './tracker-requests.ts';

/** The tracker's directory within the data directory. */
const folder = 'tracker';

/** Creates the tracker and returns the role's hooks. The role is ready once `start` has read the journal. */
export function openTrackerRole(context: RoleContext, config: Partial<TrackerConfig> = {}): RunningRole<Tracker> {
  const { dataDir, logger, noteReady } = context;
  const disk = dataDir && nodeDisk(join(dataDir.folder, folder));
  if (disk === undefined) logger.log('warn', 'tracker.forgetful', { hint: 'To keep channels, add --data-dir DIR.' });
  context.recorder?.logMarks.set('tracker.view', 'view');
  const streams = streamsOf(context, context.network());
  const { clock, random } = context;
  const crypto = nodeCrypto();
  const tracker = createTracker(
    { streams, crypto, disk, clock, random: random.fork('tracker'), logger },
    { config, onError: context.options.given.onError },
  );
  const cancel = tracker.on('fault', ({ error }) => context.fail(error));
  let isReady = false;
  let notReadyReason: string | undefined = 'it has not started yet';
  return {
    service: tracker,
    async start() {
      notReadyReason = 'it reads the channels of its last run';
      await tracker.start();
      isReady = true;
      notReadyReason = undefined;
      noteReady();
    },
    async stop() {
      isReady = false;
      notReadyReason = 'it was stopped';
      cancel();
      await tracker.close();
      disk?.close();
    },
    ready: () => isReady,
    notReady: () => (notReadyReason === undefined ? undefined : { code: 'starting', reason: notReadyReason }),
    routes: (app) => serve(app, trackerApi, new TrackerRequests(tracker)),
    metrics: (registry) => trackerMetrics(tracker, () => isReady, registry),
  };
}

/** Returns the streams on which the tracker accepts clients, with the certificates of the node's other ports. */
function streamsOf({ clients, clock, logger }: RoleContext, { streams }: Network): Streams {
  const initial = clients.secureContext();
  if (initial === undefined) return streams;
  const server = {
    contextFor: (servername?: string) => clients.secureContext(servername) ?? initial,
    acceptsPlain: (host: string) => clients.acceptsPlain(host),
  };
  return tlsStreams({ streams, server, clock, logger });
}

/** Registers the tracker's metrics. They are read at each scrape, and omitted while the tracker is not ready. */
function trackerMetrics(tracker: Tracker, isReady: () => boolean, registry: Registry): void {
  const perGroup =
    (read: (group: TrackerMetrics['groups'][number]) => number) =>
    ({ groups }: TrackerMetrics) =>
      groups.map((group): Sample => [{ group: group.group }, read(group)]);
  const latencies = ({ groups }: TrackerMetrics) =>
    groups.flatMap(({ group, latencyMs: { p50, p95, p99 } }) =>
      Object.entries(defined({ 0.5: p50, 0.95: p95, 0.99: p99 })).map(([quantile, ms]): Sample => [
        { group, quantile },
        ms / 1_000,
      ]),
    );
  registry.add(() => (isReady() ? tracker.metrics() : undefined), {
    grp_tracker_connections: ['Connections that are open.', ({ health }) => health.connections],
    grp_tracker_sessions: ['Registered clients, heard lately or lost.', (own) => byLabel('state', own.health.sessions)],
    grp_tracker_groups: ['Channels (groups), those without members included.', ({ health }) => health.groups],
    grp_tracker_journal_bytes: ['Size of the journal on the disk.', ({ journalBytes }) => journalBytes],
    grp_tracker_events_total: ['What happened since the start.', ({ health }) => byLabel('event', health.counts)],
    grp_tracker_refused_total: ['Refused commands, by error code.', ({ health }) => byLabel('code', health.refused)],
    grp_tracker_group_members: ['Members of a channel (group).', perGroup(({ members }) => members)],
    grp_tracker_group_view: ['Number of the view in force.', perGroup(({ view }) => view)],
    grp_tracker_group_sent_total: ['Messages sent, as members report.', perGroup(({ sent }) => sent)],
    grp_tracker_group_received_total: ['Messages received, as members report.', perGroup(({ received }) => received)],
    grp_tracker_group_latency_seconds: ['Latency of messages, as members report.', latencies],
  });
}
