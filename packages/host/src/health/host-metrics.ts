// Defines the Prometheus metrics that every node has, whatever its roles: readiness, warnings, capacities, the data
// disk and the process. `OpenHost` calls `createMetrics`, and the roles then add their own metrics to the same
// registry.
//
// Each `registry.add` takes a function that reads some facts, and a table of the metrics that are derived from them. If
// the function returns undefined, those metrics have no values in that scrape.
import { performance } from 'node:perf_hooks';
import type { RoleCapacity } from './capacity.ts';
import type { DiskStatus } from '../data/data-disk.ts';
import { Registry, type Sample } from '@grp/core/internal';
import { openDescriptors, processLimits } from './process-limits.ts';
import type { NodeWarning, NotReady } from './status.ts';

interface NodeMetricsOptions {
  readonly name: string;
  readonly version: string;
  /** When the node started, in Unix ms. */
  readonly startedAt: number;
  readonly notReady: () => readonly NotReady[];
  readonly warnings: () => readonly NodeWarning[];
  readonly capacities?: () => readonly RoleCapacity[];
  readonly connectionsRefused?: () => number;
  readonly clientsRefused?: () => readonly Sample[];
  readonly timerDelayMs: () => number;
  /** The disk of the data directory, if there is one. */
  readonly disk: () => DiskStatus | undefined;
  readonly eventClients: () => number;
  readonly eventsDropped: () => number;
  /** Returns undefined if the logger does not count the lines that it drops. */
  readonly logLinesDropped?: () => number | undefined;
}

/**
 * Adds the metrics of the node and its process to `registry`, and returns it. The process metrics use the standard
 * names of Prometheus client libraries, so that existing dashboards work. Values are read only during a scrape.
 */
export function createMetrics(options: NodeMetricsOptions, registry = new Registry()): Registry {
  registry.add(() => options, {
    grp_node_info: ['Always 1; name and version of the node.', ({ name, version }) => [[{ name, version }, 1]]],
    grp_node_ready: ['1 when the node serves, as /readyz says.', ({ notReady }) => Number(notReady().length === 0)],
    grp_node_not_ready: [
      '1 for each role (or disk, node) that keeps the node from being ready.',
      ({ notReady }) => notReady().map(({ role }) => [{ role }, 1]),
    ],
    grp_node_warning: [
      '1 for each problem with which the node still works.',
      ({ warnings }) => warnings().map(({ role, code }) => [{ role, code }, 1]),
    ],
    grp_node_timer_delay_seconds: [
      'Average delay of timers: the process does not get the CPU in time.',
      ({ timerDelayMs }) => Math.round(timerDelayMs()) / 1_000,
    ],
  });
  registry.add(() => options.capacities?.(), {
    grp_node_limit_used: [
      'Use of each thing that can fill up, in bytes or as a count.',
      (all) => all.map(({ role, name, used }) => [{ role, limit: name }, used]),
    ],
    grp_node_limit_max: [
      'The limit for grp_node_limit_used.',
      (all) => all.map(({ role, name, max }) => [{ role, limit: name }, max]),
    ],
  });
  addRefusalMetrics(options, registry);
  registry.add(options.disk, {
    grp_node_disk_bytes: ['Size of the disk that holds the data directory.', ({ bytes }) => bytes],
    grp_node_disk_free_bytes: ['Free space on the disk that holds the data directory.', ({ freeBytes }) => freeBytes],
    grp_node_disk_state: [
      '1 for the state of the disk that holds the data directory: ok, low, full or failing.',
      ({ state }) => [[{ state }, 1]],
    ],
  });
  registry.add(() => options, {
    grp_node_start_time_seconds: [
      'Unix time at which this run of the node began.',
      ({ startedAt }) => startedAt / 1_000,
    ],
    grp_node_event_streams: ['Open event streams.', ({ eventClients }) => eventClients()],
    grp_node_events_dropped_total: [
      'Events that readers of event streams were too slow for.',
      ({ eventsDropped }) => eventsDropped(),
    ],
  });
  registry.add(() => options.logLinesDropped?.(), {
    grp_node_log_dropped_total: [
      'Lines of the log that were dropped, because its device hung or refused them.',
      (count) => count,
    ],
  });
  addProcessMetrics(registry);
  return registry;
}

function addRefusalMetrics(options: NodeMetricsOptions, registry: Registry): void {
  registry.add(() => options.connectionsRefused?.(), {
    grp_node_connections_refused_total: [
      'Connections that were closed to keep file descriptors free.',
      (count) => count,
    ],
  });
  registry.add(() => options.clientsRefused?.(), {
    grp_node_clients_refused_total: [
      'Refused connections and requests of clients, by port and reason: network, tls, certificate, no-token, wrong-token, right or denied.',
      (samples) => samples,
    ],
  });
}

function addProcessMetrics(registry: Registry): void {
  registry.add(() => process.cpuUsage(), {
    process_cpu_user_seconds_total: ['CPU time spent in user code.', ({ user }) => user / 1_000_000],
    process_cpu_system_seconds_total: ['CPU time spent in the kernel.', ({ system }) => system / 1_000_000],
    process_cpu_seconds_total: ['CPU time, user and system.', ({ user, system }) => (user + system) / 1_000_000],
  });
  registry.add(process.memoryUsage, {
    process_resident_memory_bytes: ['Resident memory.', ({ rss }) => rss],
    nodejs_heap_size_used_bytes: ['JavaScript heap in use.', ({ heapUsed }) => heapUsed],
    nodejs_heap_size_total_bytes: ['JavaScript heap reserved.', ({ heapTotal }) => heapTotal],
    nodejs_external_memory_bytes: ['Memory outside the JavaScript heap.', ({ external }) => external],
  });
  // The descriptors are counted synchronously, because a hung disk can block all threads of the thread pool.
  registry.add(() => (process.platform === 'linux' ? openDescriptors(processLimits.descriptors ?? 0) : undefined), {
    process_open_fds: ['Open file descriptors (Linux).', (count) => count],
  });
  registry.add(() => processLimits.descriptors, {
    process_max_fds: ['Limit of open file descriptors (Linux).', (max) => max],
  });
  registry.add(() => performance, {
    process_start_time_seconds: ['Unix time at which the process began.', ({ timeOrigin }) => timeOrigin / 1_000],
    nodejs_eventloop_active_seconds_total: [
      'Time the event loop was busy; its rate is the utilisation.',
      (clock) => clock.eventLoopUtilization().active / 1_000,
    ],
    nodejs_version_info: ['Always 1; the version of Node.js.', () => [[{ version: process.version }, 1]]],
  });
}
