// Builds a cluster of real `@grp/swim` members inside the simulator, and provides functions to inspect their member
// lists. `SwimRun` (run.ts) adds checkers to such a cluster, and `WatchedSwim` (watch.ts) records it for diagrams.
//
// The first three nodes are the seeds. Whenever a process knows no other running member, it keeps trying to join
// through the seeds that existed when it started. The first process of n1 has none, so it waits for the others to join.
import { BandwidthMeter, type Keyring, type Transport } from '@grp/core';
import { defined } from '@grp/core/internal';
import { createWorld, type Host, type World } from '@grp/sim';
import { createSwim, type Swim, type SwimConfig, type SwimEvent, type SwimPorts } from '@grp/swim/internal';
import { nodeNames, type RunOptions } from '../engine/run.ts';

/** The port on which simulated members listen. It is the same as on real nodes. */
export const swimPort = 7_946;

/** An event from one member's list, and the virtual time at which it happened. */
export interface Observation {
  readonly at: number;
  /** The member that emitted the event. */
  readonly observer: string;
  /** How many times the observer has been started. Each start begins with a new member list. */
  readonly life: number;
  readonly event: SwimEvent;
}

/** Options for a simulated cluster of SWIM members. */
export interface SwimClusterOptions extends RunOptions {
  readonly config?: Partial<SwimConfig>;
  readonly onEvent?: (observation: Observation) => void;
  readonly keyring?: (host: Host) => Keyring;
  /** Chooses the port of a process (default `swimPort`). Use it to restart a member at a different address. */
  readonly port?: (host: Host) => number;
  /** Replaces the dependencies (`SwimPorts`) of a process, for example to give it a transport that loses messages. */
  readonly ports?: (host: Host, ports: SwimPorts) => SwimPorts;
  /** Rewrites each event before `onEvent` and the checkers see it, to simulate a faulty implementation. */
  readonly retell?: (observation: Observation) => Observation;
  /** Whether to count datagrams for `Swim.bandwidth()` (default false). A cluster of n members needs n² counters. */
  readonly metersDatagrams?: boolean;
}

/** Creates a simulated world with the SWIM members `n1` … `nN`, which join each other through the first three. */
export function createSwimCluster(options: SwimClusterOptions): World<Swim> {
  const { seed, nodeCount, network, trace } = options;
  const names = nodeNames(nodeCount);
  const world = createWorld<Swim>({
    seed,
    network,
    trace,
    start: (host) => {
      const swim = startMember(options, host, () => world.now);
      const seeds = names.slice(0, 3).filter((name) => name !== host.name && world.names.includes(name));
      const addresses = seeds.map((name) => world.address(name, swimPort));
      if (addresses.length > 0) joinWhileAlone(swim, host, addresses);
      return swim;
    },
  });
  for (const name of names) world.addNode(name);
  return world;
}

function startMember(options: SwimClusterOptions, host: Host, now: () => number): Swim {
  const { config, onEvent, keyring, port, ports: replace, retell, metersDatagrams = false } = options;
  const meter = new BandwidthMeter(host.clock);
  const number = port?.(host) ?? swimPort;
  const transport = host.transport(number);
  const ports: SwimPorts = {
    transport: metersDatagrams ? metered(transport, meter) : transport,
    meter,
    streams: host.streams(number),
    clock: host.clock,
    random: host.random,
    logger: host.logger,
    ...(keyring && { keyring: keyring(host) }),
  };
  const swim = createSwim(replace?.(host, ports) ?? ports, { name: host.name, ...defined({ config }) });
  if (onEvent !== undefined) {
    swim.on((event) => {
      const observation: Observation = { at: now(), observer: host.name, life: host.incarnation, event };
      onEvent(retell?.(observation) ?? observation);
    });
  }
  swim.start();
  return swim;
}

/** Wraps a transport so that it counts its datagrams, as the transport for real sockets does. */
function metered(transport: Transport, meter: BandwidthMeter): Transport {
  return {
    ...transport,
    send(to, payload) {
      meter.datagram('out', to, payload.length);
      transport.send(to, payload);
    },
    onReceive: (listener) =>
      transport.onReceive((from, payload) => {
        meter.datagram('in', from, payload.length);
        listener(from, payload);
      }),
  };
}

/** Tries to join through the seeds once a second, whenever this member knows no other running member. */
function joinWhileAlone(swim: Swim, host: Host, seeds: readonly string[]): void {
  // Any other member that is listed as running, or undefined if there is none. Tracking a single member avoids scanning
  // the list on every event: only when this member goes do we look for another.
  let other: string | undefined;
  let isTrying = false;
  const attempt = (): void => {
    isTrying = other === undefined;
    if (!isTrying) return;
    swim.join(seeds).catch(() => {});
    host.clock.wakeAt(host.clock.now() + 1_000, attempt);
  };
  swim.on((event) => {
    if (event.type === 'join' || event.type === 'alive') other ??= event.member.name;
    else if ((event.type === 'down' || event.type === 'leave') && event.member.name === other) {
      other = liveNames(swim).find((name) => name !== host.name);
    }
    if (other !== undefined || isTrying) return;
    isTrying = true;
    host.clock.wakeAt(host.clock.now(), attempt);
  });
  attempt();
}

/** Returns the sorted names of the members that this node lists as alive or suspect. */
export function liveNames(swim: Swim): string[] {
  return swim
    .members()
    .filter(({ status }) => status === 'alive' || status === 'suspect')
    .map(({ name }) => name)
    .toSorted();
}

/** Returns whether every running node lists exactly the running nodes as alive. A suspect is not treated as alive. */
export function isConverged(world: World<Swim>): boolean {
  const running = new Set(world.names.filter((name) => world.state(name) === 'running'));
  return [...running].every((name) => {
    const alive = world
      .node(name)
      .members()
      .filter(({ status }) => status === 'alive');
    return alive.length === running.size && alive.every((member) => running.has(member.name));
  });
}
