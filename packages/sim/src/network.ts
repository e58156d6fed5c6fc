// The simulated network: its hosts and ports, which hosts can reach each other, and UDP-like datagrams between them.
// Byte streams (streams.ts) are built on the same hosts and links.
//
// A datagram passes through these steps, and the trace records the reason if one of them drops it:
// 1. A process sends it through the `Transport` that `openTransport` returned.
// 2. `Network.send` applies the settings of the link (links.ts), such as loss and delay, and schedules the arrival.
// 3. `Network.arrive` checks that the destination is still reachable, has power, and has the port open.
// 4. The destination's socket passes it to the listener, or buffers it while the process is paused or busy.
//
// A test changes the network through `NetworkControl`. A "partition" divides the hosts into groups that cannot reach
// each other, and a "cut" blocks one direction between two hosts.
//
// The `Engine` holds the virtual time and the queue of scheduled events, and the "trace" is its record of what has
// happened. `proc.post` runs a callback in a simulated process. While the process is "blocked" (paused, busy, or still
// working off earlier callbacks), it queues the callback instead.
import { invariant, type Address, type Millis, type Transport } from '@grp/core';
import { chance, fraction, InvariantError, tryParseAddress, checkOptions, is } from '@grp/core/internal';
import { drawDelay } from './random.ts';
import type { Engine, Task } from './engine.ts';
import { Links, type LinkSettings, type Pair } from './links.ts';
import type { Job, SimProcess } from './process.ts';
import type { TracedEndpoint, TracedHost, TraceKind } from './trace.ts';
import { simError } from './errors.ts';

/** The receiving side of an open datagram port. */
interface DatagramSocket {
  /** Takes a datagram from the network, and delivers, buffers or drops it. */
  arrive(datagram: Datagram): void;
  /** Passes a datagram to the process's listener, and frees its space in the socket's buffer. */
  deliver(datagram: Datagram): void;
}

/** One port of one host. */
export class Endpoint implements TracedEndpoint {
  readonly address: Address;
  /** A number that identifies the host and the port in the trace hash. */
  readonly code: number;
  readonly host: NetworkHost;
  /** The datagram socket that has this port open, if any. */
  socket: DatagramSocket | undefined;
  /** The `SimStreams` that has this port open, if any. It is untyped because streams.ts depends on this file. */
  listener: unknown;

  constructor(host: NetworkHost, port: number) {
    this.host = host;
    this.address = `${host.ip}:${port}` as Address;
    this.code = host.index * 65_536 + port;
  }
}

/** A machine on the network. It outlives the processes that run on it. */
export class NetworkHost implements TracedHost {
  readonly name: string;
  readonly index: number;
  readonly ip: string;
  /** Whether the host has power. Nothing is delivered to a host without power. */
  up = true;
  /** The host's side of the current partition. Hosts in different groups cannot reach each other. */
  group = 0;
  readonly endpoints = new Map<number, Endpoint>();
  /** Starts just below the ephemeral range, so that the first free port is 49,152. */
  #lastEphemeralPort = 49_151;

  constructor(name: string, index: number) {
    this.name = name;
    this.index = index;
    // Host 0 gets 10.0.0.1, host 1 gets 10.0.0.2, and so on.
    const number = index + 1;
    this.ip = `10.${number >> 16}.${(number >> 8) & 255}.${number & 255}`;
  }

  endpoint(port: number): Endpoint {
    let endpoint = this.endpoints.get(port);
    if (endpoint === undefined) {
      endpoint = new Endpoint(this, port);
      this.endpoints.set(port, endpoint);
    }
    return endpoint;
  }

  /** Returns the next free port in the ephemeral range, 49,152 to 65,535. */
  freePort(): number {
    for (let tries = 0; tries < 16_384; tries++) {
      this.#lastEphemeralPort = this.#lastEphemeralPort >= 65_535 ? 49_152 : this.#lastEphemeralPort + 1;
      const endpoint = this.endpoints.get(this.#lastEphemeralPort);
      if (endpoint?.socket === undefined && endpoint?.listener === undefined) return this.#lastEphemeralPort;
    }
    throw new InvariantError(`host ${this.name} has no free port`);
  }
}

/**
 * A datagram in flight. It is first the engine's `Task` for its arrival at the host (`run`), and then the process's
 * `Job` for its delivery to the listener (`perform`).
 */
class Datagram implements Task, Job {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly payload: Uint8Array;
  /** Identifies the datagram in the trace. A duplicate has the same number as its original. */
  readonly serial: number;
  /** The socket at which the datagram has arrived. */
  socket: DatagramSocket | undefined;
  /** The bytes that the datagram occupies in that socket's buffer, or 0 if it was not buffered. */
  charge = 0;
  readonly #network: Network;

  constructor(network: Network, from: Endpoint, to: Endpoint, payload: Uint8Array, serial: number) {
    this.#network = network;
    this.from = from;
    this.to = to;
    this.payload = payload;
    this.serial = serial;
  }

  run(): void {
    this.#network.arrive(this);
  }

  perform(): void {
    this.socket?.deliver(this);
  }
}

/** The size of the IPv4 and UDP headers, which count towards the MTU and the bandwidth. */
const headerBytes = 28;
/** The delay between two ports of the same host. Link settings, partitions and cuts do not apply to such traffic. */
export const loopbackMs: Millis = 0.02;

/** Carries datagrams between hosts, and knows which hosts can reach each other. */
export class Network {
  readonly engine: Engine;
  readonly hosts: NetworkHost[] = [];
  readonly links: Links;
  /** The number of running storms. A "storm" is a call of `chaos`, which injects random faults. */
  #stormCount = 0;
  /** The common link settings from before the first of these storms. */
  #settingsBeforeStorms: LinkSettings | undefined;
  readonly #byIp = new Map<string, NetworkHost>();
  readonly #byAddress = new Map<string, Endpoint>();
  readonly #random;
  /** The blocked directions, each as `from.index * 65_536 + to.index`. */
  readonly #cuts = new Set<number>();
  #serial = 0;

  constructor(engine: Engine, settings: Partial<LinkSettings>) {
    this.engine = engine;
    this.links = new Links(settings);
    this.#random = engine.random.fork('network');
  }

  addHost(name: string): NetworkHost {
    // A pair of hosts is packed into one number as `from * 65_536 + to`, which limits the index.
    invariant(this.hosts.length < 65_535, 'a world has at most 65,535 hosts');
    const host = new NetworkHost(name, this.hosts.length);
    this.hosts.push(host);
    this.#byIp.set(host.ip, host);
    return host;
  }

  /** Returns the endpoint for an address, or undefined if it is not a valid address of a host in this world. */
  resolve(address: string): Endpoint | undefined {
    const known = this.#byAddress.get(address);
    if (known !== undefined) return known;
    const parsed = tryParseAddress(address);
    const host = parsed === undefined ? undefined : this.#byIp.get(parsed.host);
    if (parsed === undefined || host === undefined || parsed.port === 0) return undefined;
    const endpoint = host.endpoint(parsed.port);
    this.#byAddress.set(endpoint.address, endpoint);
    return endpoint;
  }

  reachable(from: NetworkHost, to: NetworkHost): boolean {
    if (from === to) return true;
    return from.group === to.group && (this.#cuts.size === 0 || !this.#cuts.has(from.index * 65_536 + to.index));
  }

  setCut({ from, to }: Pair, isCut: boolean): void {
    const key = from.index * 65_536 + to.index;
    if (isCut) this.#cuts.add(key);
    else this.#cuts.delete(key);
  }

  heal(): void {
    this.#cuts.clear();
    for (const host of this.hosts) host.group = 0;
  }

  /** Whether a storm is running. Streams then split and merge writes at random. */
  get hasStorm(): boolean {
    return this.#stormCount > 0;
  }

  beginStorm(): void {
    if (!this.hasStorm) this.#settingsBeforeStorms = this.links.common;
    this.#stormCount++;
  }

  /** Gives the settings that a storm has `changed` the values from before the first of any overlapping storms. */
  endStorm(changed: readonly (keyof LinkSettings)[]): void {
    this.#stormCount--;
    this.links.set(Object.fromEntries(changed.map((name) => [name, this.#settingsBeforeStorms?.[name]])));
  }

  /** Sends a copy of the payload, subject to partitions, cuts and the link's settings. */
  send(from: Endpoint, to: Endpoint, payload: Uint8Array): void {
    const { engine } = this;
    const serial = ++this.#serial;
    engine.trace.send(engine.now, from, to, payload);
    if (from.host === to.host) {
      // Copy with the constructor, because `slice` does not copy if the payload is a Node.js Buffer.
      engine.schedule(engine.now + loopbackMs, new Datagram(this, from, to, new Uint8Array(payload), serial));
      return;
    }
    if (!this.reachable(from.host, to.host)) return this.#drop('drop.partition', from, to, serial);

    // The datagram must fit into the link's MTU and its queue.
    const link = this.links.between(from.host.index, to.host.index);
    const { settings } = link;
    const random = this.#random;
    const sizeBytes = payload.length + headerBytes;
    if (sizeBytes > settings.mtuBytes) return this.#drop('drop.mtu', from, to, serial);
    const waitMs = link.enqueue(engine.now, sizeBytes, settings.queueBytesMax);
    if (waitMs === undefined) return this.#drop('drop.queue-full', from, to, serial);

    // Loss and duplication are independent, so the duplicate of a lost datagram can still arrive.
    if (chance(random, settings.loss)) this.#drop('drop.loss', from, to, serial);
    else this.#scheduleArrival(from, to, payload, serial, settings, waitMs);
    if (chance(random, settings.duplication)) {
      engine.trace.datagram('duplicate', engine.now, from, to, serial);
      this.#scheduleArrival(from, to, payload, serial, settings, waitMs);
    }
  }

  /** Schedules the arrival of one copy of a datagram. `waitMs` is the time that it spends in the link's queue. */
  #scheduleArrival(
    from: Endpoint,
    to: Endpoint,
    payload: Uint8Array,
    serial: number,
    settings: LinkSettings,
    waitMs: Millis,
  ): void {
    const { engine } = this;
    const random = this.#random;
    let delayMs = waitMs + drawDelay(random, settings.delay);
    if (chance(random, settings.reorder)) {
      delayMs += fraction(random) * settings.reorderMs;
      engine.trace.datagram('reorder', engine.now, from, to, serial);
    }
    const bytes = new Uint8Array(payload);
    if (bytes.length > 0 && chance(random, settings.corruption)) {
      const bit = random.nextU32() % (bytes.length * 8);
      bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7));
      engine.trace.datagram('corrupt', engine.now, from, to, serial);
    }
    engine.schedule(engine.now + delayMs, new Datagram(this, from, to, bytes, serial));
  }

  /** Handles a datagram's arrival. Checks reachability again, because a partition may have begun since it was sent. */
  arrive(datagram: Datagram): void {
    const { from, to, serial } = datagram;
    if (!this.reachable(from.host, to.host)) this.#drop('drop.partition', from, to, serial);
    else if (!to.host.up) this.#drop('drop.host-down', from, to, serial);
    else if (to.socket === undefined) this.#drop('drop.closed-port', from, to, serial);
    else {
      datagram.socket = to.socket;
      to.socket.arrive(datagram);
    }
  }

  #drop(kind: TraceKind, from: Endpoint, to: Endpoint, serial: number): void {
    this.engine.trace.datagram(kind, this.engine.now, from, to, serial);
  }
}

/** Selects the traffic from some nodes to others, by name. An omitted side means all nodes. */
export interface PairNames {
  readonly from?: string | readonly string[];
  readonly to?: string | readonly string[];
}

/**
 * Lets a test control the network. Partitions and cuts also affect messages that are already in flight, whereas a
 * change of settings applies only to messages that are sent after it.
 */
export interface NetworkControl {
  /**
   * Splits the nodes into groups that cannot reach each other. The nodes that are not listed form one more group.
   * Replaces any earlier partition.
   */
  partition(...groups: readonly (readonly string[])[]): void;
  /**
   * Drops all traffic from `from` to `to`, but not in the opposite direction. Nodes that are added later are not
   * affected.
   */
  cut(pair: PairNames): void;
  /** Ends the cut from `from` to `to`. A partition between them remains. */
  mend(pair: PairNames): void;
  /** Ends all partitions and cuts. */
  heal(): void;
  /**
   * Changes the settings of all links, or of those that `pair` selects. The latest change for a link wins.
   * @throws GrpError CONFIG_INVALID
   */
  set(settings: Partial<LinkSettings>, pair?: PairNames): void;
  /** Restores the settings that the world was created with. */
  reset(): void;
  /** Returns whether the current partition and cuts allow traffic from one node to the other. */
  reaches(from: string, to: string): boolean;
}

/** The key under which a `NetworkControl` holds its `Network`, hidden from the public interface. */
const controlled = Symbol('network');

type OwnControl = NetworkControl & { readonly [controlled]?: Network };

/** Returns the network behind a control, or undefined if the control was not created by `networkControl`. */
export function networkOf(control: NetworkControl): Network | undefined {
  return (control as OwnControl)[controlled];
}

/** Creates `world.network`, which translates node names to hosts and records each change in the trace. */
export function networkControl(engine: Engine, network: Network): OwnControl {
  const byName = (name: string): NetworkHost => {
    // A node that restarts with a new address gets a new host with the same name, so the last match is the current one.
    const host = network.hosts.findLast((candidate) => candidate.name === name);
    if (host === undefined) throw simError('SIM_NODE_UNKNOWN', { context: { name } });
    return host;
  };
  const select = (names: string | readonly string[] | undefined): readonly NetworkHost[] => {
    if (names === undefined) return network.hosts;
    return typeof names === 'string' ? [byName(names)] : names.map(byName);
  };
  const indices = (names: string | readonly string[] | undefined): readonly number[] | undefined =>
    names === undefined ? undefined : select(names).map((host) => host.index);
  const setCuts = (pair: PairNames, { isCut }: { readonly isCut: boolean }): void => {
    const { from, to } = checkOptions(isCut ? 'network.cut' : 'network.mend', pair, pairChecks);
    for (const source of select(from)) {
      for (const target of select(to)) if (source !== target) network.setCut({ from: source, to: target }, isCut);
    }
  };

  return {
    [controlled]: network,
    partition(...groups) {
      const split = groups.map((names) => names.map(byName));
      for (const host of network.hosts) host.group = 0;
      for (const [index, hosts] of split.entries()) for (const host of hosts) host.group = index + 1;
      engine.trace.world('partition', groups.length);
    },
    cut(pair) {
      setCuts(pair, { isCut: true });
      engine.trace.world('cut');
    },
    mend(pair) {
      setCuts(pair, { isCut: false });
      engine.trace.world('heal');
    },
    heal() {
      network.heal();
      engine.trace.world('heal');
    },
    set(settings, pair = {}) {
      const { from, to } = checkOptions('network.set', pair, pairChecks);
      network.links.set(settings, { from: indices(from), to: indices(to) });
      engine.trace.world('network');
    },
    reset() {
      network.links.reset();
      engine.trace.world('network');
    },
    reaches: (from, to) => network.reachable(byName(from), byName(to)),
  };
}

const namesCheck = is.either(is.string, is.listOf(is.string));
const pairChecks = { from: namesCheck, to: namesCheck };

/** Limits of a simulated transport. */
export interface TransportOptions {
  /** The largest payload that can be sent (default 1,400 bytes). Larger payloads are dropped. */
  readonly maxPayloadBytes?: number;
  /**
   * How many bytes are buffered while the process is paused or busy (default 212,992, as on Linux). Each datagram takes
   * 512 bytes in addition to its payload, and is dropped if it does not fit.
   */
  readonly socketBufferBytes?: number;
}

/** The kernel's overhead for each buffered datagram, which counts towards `socketBufferBytes`. */
const bookkeepingBytes = 512;

/** Opens the transport of one process, on one port of its host. */
export function openTransport(
  network: Network,
  endpoint: Endpoint,
  proc: SimProcess,
  options: TransportOptions = {},
): Transport {
  const { maxPayloadBytes = 1_400, socketBufferBytes = 212_992 } = checkOptions('host.transport', options, {
    maxPayloadBytes: is.whole({ max: Infinity }),
    socketBufferBytes: is.whole({ max: Infinity }),
  });
  const { engine } = proc;
  const { trace } = engine;
  if (endpoint.socket !== undefined) throw simError('SIM_PORT_IN_USE', { context: { address: endpoint.address } });

  let listener: ((from: Address, payload: Uint8Array) => void) | undefined;
  let bufferedBytes = 0;
  let isOpen = true;
  const socket: DatagramSocket = {
    arrive(datagram) {
      if (!proc.blocked) return proc.post(datagram);
      const charge = datagram.payload.length + bookkeepingBytes;
      const { from, to, serial } = datagram;
      if (bufferedBytes + charge > socketBufferBytes) {
        return trace.datagram('drop.socket-buffer', engine.now, from, to, serial);
      }
      bufferedBytes += charge;
      trace.datagram('backlog', engine.now, from, to, serial);
      datagram.charge = charge;
      return proc.post(datagram);
    },
    deliver({ from, to, serial, payload, charge }) {
      bufferedBytes -= charge;
      if (listener === undefined) {
        return trace.datagram(isOpen ? 'drop.no-listener' : 'drop.closed-port', engine.now, from, to, serial);
      }
      trace.datagram('deliver', engine.now, from, to, serial);
      return listener(from.address, payload);
    },
  };

  const release = (): void => {
    isOpen = false;
    listener = undefined;
    if (endpoint.socket === socket) endpoint.socket = undefined;
  };
  endpoint.socket = socket;
  proc.atEnd(release);

  return {
    self: endpoint.address,
    maxPayloadBytes,
    delivery: 'best-effort',
    send(to, payload) {
      if (!isOpen || !proc.alive) return;
      const target = network.resolve(to);
      if (target === undefined) trace.event('drop.unknown-address', engine.now, proc.owner);
      else if (payload.length > maxPayloadBytes) trace.event('drop.too-long', engine.now, proc.owner, payload.length);
      else network.send(endpoint, target, payload);
    },
    onReceive(given) {
      // Wrap the listener, so that cancelling this registration cannot remove a later one of the same function.
      const wrapper: typeof given = (from, payload) => given(from, payload);
      listener = wrapper;
      return () => {
        if (listener === wrapper) listener = undefined;
      };
    },
    close() {
      release();
      engine.settled = true; // Makes the simulation yield, so that the code that awaits this promise can continue.
      return Promise.resolve();
    },
  };
}
