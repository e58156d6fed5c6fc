// Connects the Raft servers of a process to their peers and clients. All groups of the process share one port.
//
// `RaftNetwork` accepts every incoming stream, and routes it by its first frame (frames.ts):
// - The "hello" of another server names a group and a receiver, and goes to that group's `GroupStreams`.
// - The hello of a client names a group, which serves the stream with client-stream.ts.
// - Anything else may be a request from another node, and goes to `PeerRequests` (peer-requests.ts).
//
// incoming-stream.ts reads the frames. One timer ticks twice a second for all streams, and closes those that have
// fallen silent (ADR 13).
import type { ByteStream, Cancel, Clock, Logger, StreamHandlers, Streams } from '@grp/core';
import {
  checkOptions,
  checkValue,
  guardedLogger,
  is,
  openChecks,
  required,
  type OptionChecks,
} from '@grp/core/internal';
import { clockCheck } from '../checks.ts';
import type { RaftPeers } from '../protocol/effects.ts';
import type { ServerId } from '../protocol/types.ts';
import { type Dial, dialer, type ResolveAddress } from './dial.ts';
import { decodeClientHello, decodeHello, type ClientHello, type Hello } from './frames.ts';
import { GroupStreams, type GroupOptions } from './group-streams.ts';
import { readIncoming, type Receiver } from './incoming-stream.ts';
import { PeerRequests } from './peer-requests.ts';

/** How often streams are checked. */
const tickMs = 500;
/** A new stream must send its first frame within this many ticks (3 s). */
const helloTicksMax = 6;

interface NetworkPorts {
  /** Opens and accepts streams. They are encrypted if the cluster has a key (`sealStreams` in `@grp/transport-udp`). */
  readonly streams: Streams;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Resolves the host names in addresses, anew for each connection. Without it, only IP addresses work. */
  readonly resolve?: ResolveAddress | undefined;
}

const portChecks: OptionChecks<NetworkPorts> = {
  streams: required(is.objectWith('dial', 'onAccept')),
  clock: required(clockCheck),
  logger: openChecks.logger,
  resolve: is.function,
};

/**
 * The connections to other Raft servers: one long-lived stream for each peer and direction. Several groups in one
 * process can share a network, and with it a port.
 *
 * Servers are identified by their ids. A server's address can come from the group's configuration, from `learn`, or
 * from the server itself when it connects.
 */
export class RaftNetwork {
  /** Requests between nodes, which use the same port as Raft's messages. */
  readonly requests: PeerRequests;
  readonly #ports: NetworkPorts;
  readonly #dial: Dial;
  readonly #groups = new Map<string, GroupStreams>();
  /** The addresses from `learn`, by group. They are kept here because the group may not have joined yet. */
  readonly #learned = new Map<string, Map<ServerId, readonly string[]>>();
  /** The accepted streams that have not sent their first frame yet, each with its age in ticks. */
  readonly #awaitingHello = new Map<ByteStream, number>();
  readonly #cancelAccept: Cancel;
  #cancelTick: Cancel | undefined;
  #droppedCount = 0;

  constructor(given: NetworkPorts) {
    const ports = checkOptions('new RaftNetwork', given, portChecks);
    this.#ports = { ...ports, logger: guardedLogger(ports.logger) };
    this.#dial = dialer(ports, ports.resolve);
    const hearsFrom = (address: string): boolean =>
      [...this.#groups.values()].some((group) => group.hearsFrom(address));
    this.requests = new PeerRequests({ dial: this.#dial, clock: ports.clock, hearsFrom });
    this.#cancelAccept = ports.streams.onAccept((stream) => this.#accept(stream));
  }

  /** The ports with which a `RaftClient` connects to servers in the same way as this network. */
  get dialing(): Pick<NetworkPorts, 'streams' | 'resolve'> {
    const { streams, resolve } = this.#ports;
    return { streams, resolve };
  }

  /** The number of dropped messages and refused streams. */
  get droppedCount(): number {
    return this.#droppedCount;
  }

  /** Connects a group to its peers, and accepts streams for it. Call `close` on the result to disconnect the group. */
  join(options: GroupOptions): RaftPeers & { close(): void } {
    const { clock, logger, streams } = this.#ports;
    const countDropped = (): void => void this.#droppedCount++;
    const learned = (id: ServerId): readonly string[] => this.#learned.get(options.group)?.get(id) ?? [];
    const ports = { listenAddress: streams.self, dial: this.#dial, clock, logger, countDropped, learned };
    const group = new GroupStreams(ports, options);
    this.#groups.set(options.group, group);
    for (const [id, addresses] of this.#learned.get(options.group) ?? []) group.learn(id, addresses);
    this.#scheduleTick();
    return {
      send: (to, message) => group.send(to, message),
      configure: (configuration) => group.configure(configuration),
      dropQueues: () => group.dropQueues(),
      close: () => {
        group.close();
        if (this.#groups.get(options.group) === group) this.#groups.delete(options.group);
      },
    };
  }

  /**
   * Sets the addresses of a server, best first, replacing those from earlier calls. Host names are resolved anew for
   * each connection. You can call this before the group has joined, and for a server that is not in its configuration.
   */
  learn(group: string, id: ServerId, given: readonly string[]): void {
    checkValue('network.learn', 'group', group, is.string);
    checkValue('network.learn', 'id', id, is.string);
    checkValue('network.learn', 'addresses', given, is.listOf(is.string));
    const addresses = [...given];
    const learned = this.#learned.get(group) ?? new Map<ServerId, readonly string[]>();
    this.#learned.set(group, learned.set(id, addresses));
    if (addresses.length === 0) learned.delete(id);
    this.#groups.get(group)?.learn(id, addresses);
  }

  /** Returns the address of the current connection to a server, or of the next attempt. Undefined if none is known. */
  addressOf(group: string, id: ServerId): string | undefined {
    checkValue('network.addressOf', 'group', group, is.string);
    checkValue('network.addressOf', 'id', id, is.string);
    return this.#groups.get(group)?.addressOf(id) ?? this.#learned.get(group)?.get(id)?.[0];
  }

  /** Disconnects all groups and stops accepting streams. You must close the constructor's `streams` yourself. */
  close(): void {
    this.#cancelAccept();
    this.#cancelTick?.();
    this.requests.close();
    for (const group of this.#groups.values()) group.close();
    this.#groups.clear();
    for (const stream of Array.from(this.#awaitingHello.keys())) stream.abort();
  }

  #accept(stream: ByteStream): StreamHandlers {
    this.#awaitingHello.set(stream, 0);
    this.#scheduleTick();
    return readIncoming(stream, {
      clock: this.#ports.clock,
      route: (frame) => {
        const receiver = this.#route(stream, frame);
        if (receiver !== undefined) this.#awaitingHello.delete(stream);
        return receiver;
      },
      onRefused: () => this.#droppedCount++,
      onClosed: () => this.#awaitingHello.delete(stream),
    });
  }

  /** Finds the receiver of a stream by its first frame. Returns undefined if the stream must be refused. */
  #route(stream: ByteStream, frame: Uint8Array): Receiver | undefined {
    const serverHello = decodeHello(frame);
    if (serverHello !== undefined) return this.#routeServer(stream, serverHello);
    const clientHello = decodeClientHello(frame);
    if (clientHello !== undefined) return this.#routeClient(stream, clientHello);
    return this.requests.accept(stream, frame);
  }

  #routeServer(stream: ByteStream, hello: Hello): Receiver | undefined {
    const group = this.#groups.get(hello.group);
    if (group !== undefined) return hello.to === group.self ? group.acceptServer(stream, hello) : undefined;
    // The unknown name may be that of a local group after it was restored or recovered elsewhere.
    for (const localGroup of this.#groups.values()) localGroup.reportIfNewLineage(hello);
    return undefined;
  }

  #routeClient(stream: ByteStream, hello: ClientHello): Receiver | undefined {
    // A client may not know that a restored group is called `NAME+LINEAGE`, and then asks for the bare name.
    const group =
      this.#groups.get(hello.group) ?? [...this.#groups.values()].find((one) => one.clientGroup === hello.group);
    return group?.acceptClient(stream, hello);
  }

  /** Schedules the next tick, unless there are no groups and no new streams to check. */
  #scheduleTick(): void {
    if (this.#cancelTick !== undefined || (this.#groups.size === 0 && this.#awaitingHello.size === 0)) return;
    const { clock } = this.#ports;
    this.#cancelTick = clock.wakeAt(clock.now() + tickMs, () => {
      this.#cancelTick = undefined;
      for (const group of this.#groups.values()) group.tick();
      for (const [stream, ticks] of this.#awaitingHello) {
        this.#awaitingHello.set(stream, ticks + 1);
        if (ticks >= helloTicksMax) stream.abort();
      }
      this.#scheduleTick();
    });
  }
}
