import { BandwidthMeter, defined, type Keyring, type Transport } from '@grp/core';
import { createWorld, type Host, type World } from '@grp/sim';
import { createSwim, type Swim, type SwimConfig, type SwimEvent, type SwimPorts } from '@grp/swim/portable';
import { nodeNames, type RunOptions } from '../engine/run.ts';

/** The port of the membership in simulated worlds, as in real nodes. */
export const swimPort = 7_946;

/** An event of a member's list, with the time. */
export interface Observation {
  readonly at: number;
  /** The member with this list. */
  readonly observer: string;
  /** Counts the starts of the observer, because its list is new after a restart. */
  readonly life: number;
  readonly event: SwimEvent;
}

/** A simulated cluster of swim members. */
export interface SwimClusterOptions extends RunOptions {
  readonly config?: Partial<SwimConfig>;
  readonly onEvent?: (observation: Observation) => void;
  readonly keyring?: (host: Host) => Keyring;
  /** The port of a process (default: `swimPort`). With another port, the member restarts at another address. */
  readonly port?: (host: Host) => number;
  /** Replaces the ports of a process, for example by a transport that loses messages. */
  readonly ports?: (host: Host, ports: SwimPorts) => SwimPorts;
  /** Changes the events before the checkers see them, to simulate a broken list. */
  readonly retell?: (observation: Observation) => Observation;
  /** Counts datagrams for `bandwidth()` (default false). A simulated cluster needs n² counters for this. */
  readonly metersDatagrams?: boolean;
}

/** A world of swim members `n1` … `nN`; each joins through the first three while it is alone. */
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

/** Counts datagrams, as the transport on real sockets does. */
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

/** Asks the seeds while it knows no other member. */
function joinWhileAlone(swim: Swim, host: Host, seeds: readonly string[]): void {
  let other: string | undefined; // one of the other members, while there are any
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

/** The names of the members that this node lists as alive. */
export function liveNames(swim: Swim): string[] {
  return swim
    .members()
    .filter(({ status }) => status === 'alive' || status === 'suspect')
    .map(({ name }) => name)
    .toSorted();
}

/** Every running node lists exactly the running nodes as alive. */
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
