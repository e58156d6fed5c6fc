import {
  chance,
  fraction,
  invariant,
  InvariantError,
  tryParseAddress,
  type Address,
  type Millis,
  type Transport,
} from '@grp/core';
import { warnOfUnknown } from './warnings.ts';
import { drawDelay } from './random.ts';
import type { Engine, Task } from './engine.ts';
import { Links, type LinkSettings, type Pair } from './links.ts';
import type { Job, SimProcess } from './process.ts';
import type { TracedEndpoint, TracedHost, TraceKind } from './trace.ts';
import { simError } from './errors.ts';

/** A listener for datagrams at an address. */
interface DatagramSocket {
  /** The network hands over a datagram; the socket delivers it, buffers it, or drops it. */
  arrive(datagram: Datagram): void;
  /** Calls the listener. The datagram's bytes in the socket's buffer are free again. */
  deliver(datagram: Datagram): void;
}

/** One port of one host. */
export class Endpoint implements TracedEndpoint {
  readonly address: Address;
  readonly code: number;
  readonly host: NetworkHost;
  socket: DatagramSocket | undefined;
  /** The process that accepts byte streams. The type belongs to the layer above. */
  listener: unknown;

  constructor(host: NetworkHost, port: number) {
    this.host = host;
    this.address = `${host.ip}:${port}` as Address;
    this.code = host.index * 65_536 + port;
  }
}

/** A machine with a network card. Processes on it come and go. */
export class NetworkHost implements TracedHost {
  readonly name: string;
  readonly index: number;
  readonly ip: string;
  /** Whether the host has power. Without it, it neither receives nor sends anything. */
  up = true;
  /** Hosts in different groups cannot reach each other. */
  group = 0;
  readonly endpoints = new Map<number, Endpoint>();
  #ephemeral = 49_151;

  constructor(name: string, index: number) {
    this.name = name;
    this.index = index;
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

  /** A free port from the ephemeral range. */
  freePort(): number {
    for (let tries = 0; tries < 16_384; tries++) {
      this.#ephemeral = this.#ephemeral >= 65_535 ? 49_152 : this.#ephemeral + 1;
      const endpoint = this.endpoints.get(this.#ephemeral);
      if (endpoint?.socket === undefined && endpoint?.listener === undefined) return this.#ephemeral;
    }
    throw new InvariantError(`host ${this.name} has no free port`);
  }
}

/** A datagram in flight. */
class Datagram implements Task, Job {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly payload: Uint8Array;
  readonly serial: number;
  /** The socket that received the datagram, and the bytes that it uses in the socket's buffer. */
  socket: DatagramSocket | undefined;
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

// IPv4 and UDP headers, which count towards the MTU and the bandwidth.
const headerBytes = 28;
// The delay within one host. Nothing is lost there, but messages still arrive later.
export const loopbackMs: Millis = 0.02;

/** Carries datagrams between hosts, and knows which hosts can reach each other. */
export class Network {
  readonly engine: Engine;
  readonly hosts: NetworkHost[] = [];
  readonly links: Links;
  /** While a storm runs, streams split and join writes. */
  stormCount = 0;
  /** The common settings before the first of the running storms. */
  settingsBeforeStorms: LinkSettings | undefined;
  readonly #byIp = new Map<string, NetworkHost>();
  readonly #byAddress = new Map<string, Endpoint>();
  readonly #random;
  readonly #cuts = new Set<number>();
  #serial = 0;

  constructor(engine: Engine, settings: Partial<LinkSettings>) {
    this.engine = engine;
    this.links = new Links(settings);
    this.#random = engine.random.fork('network');
  }

  addHost(name: string): NetworkHost {
    invariant(this.hosts.length < 65_535, 'a world has at most 65,535 hosts');
    const host = new NetworkHost(name, this.hosts.length);
    this.hosts.push(host);
    this.#byIp.set(host.ip, host);
    return host;
  }

  /** Undefined: the text is not an address of a host in this world. */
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

  /** Takes a copy of the payload and sends it on its way, or drops it. */
  send(from: Endpoint, to: Endpoint, payload: Uint8Array): void {
    const { engine } = this;
    const serial = ++this.#serial;
    engine.trace.send(engine.now, from, to, payload);
    // A view of Node's Buffer type would share its bytes if it were sliced; this constructor always copies.
    if (from.host === to.host) {
      engine.schedule(engine.now + loopbackMs, new Datagram(this, from, to, new Uint8Array(payload), serial));
      return;
    }
    if (!this.reachable(from.host, to.host)) return this.#drop('drop.partition', from, to, serial);
    const link = this.links.between(from.host.index, to.host.index);
    const { settings } = link;
    const random = this.#random;
    const sizeBytes = payload.length + headerBytes;
    if (sizeBytes > settings.mtuBytes) return this.#drop('drop.mtu', from, to, serial);
    const waitMs = link.enqueue(engine.now, sizeBytes, settings.queueBytesMax);
    if (waitMs === undefined) return this.#drop('drop.queue-full', from, to, serial);
    if (chance(random, settings.loss)) this.#drop('drop.loss', from, to, serial);
    else this.#carry(from, to, payload, serial, settings, waitMs);
    if (chance(random, settings.duplication)) {
      engine.trace.datagram('duplicate', engine.now, from, to, serial);
      this.#carry(from, to, payload, serial, settings, waitMs);
    }
  }

  #carry(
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

  /** A datagram reached the end of its way. */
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

/** A direction between nodes. A missing side means all nodes. */
export interface PairNames {
  readonly from?: string | readonly string[];
  readonly to?: string | readonly string[];
}

/**
 * Controls the network. Partitions and cuts also stop messages in flight. Settings apply to messages that are sent from
 * now on.
 */
export interface NetworkControl {
  /**
   * Splits the nodes into groups that cannot reach each other. Nodes in no group form one more. Replaces an earlier
   * partition.
   */
  partition(...groups: readonly (readonly string[])[]): void;
  /**
   * Drops everything from one node to the other, but not in the other direction. Nodes that are added later are not
   * affected.
   */
  cut(pair: PairNames): void;
  /** Ends the cut from one node to the other. A partition between them stays. */
  mend(pair: PairNames): void;
  /** Ends all partitions and cuts. */
  heal(): void;
  /**
   * Changes settings for all or some directions. The last change for a direction counts.
   * @throws GrpError CONFIG_INVALID
   */
  set(settings: Partial<LinkSettings>, pair?: PairNames): void;
  /** Restores all settings from the start of the world. */
  reset(): void;
  /** Whether a datagram can get from one node to the other despite partitions and cuts. */
  reaches(from: string, to: string): boolean;
}

const controlled = Symbol('network');

type OwnControl = NetworkControl & { readonly [controlled]?: Network };

/** The network behind a control; undefined if a program has implemented the control itself. */
export function networkOf(control: NetworkControl): Network | undefined {
  return (control as OwnControl)[controlled];
}

export function networkControl(engine: Engine, network: Network): OwnControl {
  const byName = (name: string): NetworkHost => {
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
  const setCuts = (pair: PairNames, isCut: boolean): void => {
    warnOfUnknown(isCut ? 'network.cut' : 'network.mend', pair, ['from', 'to']);
    const { from, to } = pair;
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
      setCuts(pair, true);
      engine.trace.world('cut');
    },
    mend(pair) {
      setCuts(pair, false);
      engine.trace.world('heal');
    },
    heal() {
      network.heal();
      engine.trace.world('heal');
    },
    set(settings, pair = {}) {
      warnOfUnknown('network.set', pair, ['from', 'to']);
      const { from, to } = pair;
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

/** Limits of a simulated transport. */
export interface TransportOptions {
  /** Default 1,400 bytes. */
  readonly maxPayloadBytes?: number;
  /** The bytes that the kernel buffers for a process that does not read them (default 212,992, as in Linux). */
  readonly socketBufferBytes?: number;
}

// The kernel also counts its own data for each datagram.
const bookkeepingBytes = 512;

/** Opens the transport of one process, on one port of its host. */
export function openTransport(
  network: Network,
  endpoint: Endpoint,
  proc: SimProcess,
  options: TransportOptions = {},
): Transport {
  warnOfUnknown('host.transport', options, ['maxPayloadBytes', 'socketBufferBytes']);
  const { maxPayloadBytes = 1_400, socketBufferBytes = 212_992 } = options;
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
      const own: typeof given = (from, payload) => given(from, payload);
      listener = own;
      return () => {
        if (listener === own) listener = undefined;
      };
    },
    close() {
      release();
      engine.settled = true;
      return Promise.resolve();
    },
  };
}
