// The adapter for one Socket.IO namespace on one server. `Connection` (index.ts) creates it and connects it to the
// group. The base class from socket.io-adapter does most of the work. For a request such as `fetchSockets()`, it waits
// for a response from each server that it knows to have the namespace.
//
// Each server sends through a member of the group, which has a member id. Each adapter also has an id of its own. A
// message names its adapter in `uid`, and its namespace in `nsp`. The main namespace is `/`, which every server has.
//
// A new adapter doesn't know any such server yet, so its first requests would silently return only local results. To
// prevent that, it presumes that the other servers have the namespace, and registers a "placeholder" for each of them
// with the base class. Requests still go out immediately and in order, but they also wait for the placeholders. A "roll
// call" then confirms or removes each placeholder within one round trip:
//
// 1. The adapter announces itself. Each server that has the namespace responds with a heartbeat, and takes the place of
//    its placeholder. The other servers ignore the announcement.
// 2. The adapter sends a probe, which is an empty query in the main namespace. Servers of all releases respond to it.
// 3. A server's messages arrive in order. So if its response to the probe arrives without a heartbeat before it, that
//    server lacks the namespace, and its placeholder is dismissed.
import type { NodeId } from '@grp/core';
import {
  ClusterAdapterWithHeartbeat,
  MessageType,
  type BroadcastOptions,
  type ClusterMessage,
  type ClusterResponse,
  type Room,
  type ServerId,
} from 'socket.io-adapter';
import { isCounted } from './gaps.ts';

/**
 * The base class sends periodic heartbeats to detect crashed servers. The group's views already report crashes, so this
 * is set to the longest delay that a timer supports, which in effect turns them off.
 */
const heartbeatInterval = 2 ** 31 - 1;

const mainNamespace = '/';

interface AdapterPorts {
  /** Multicasts a message to all servers, including this one. */
  readonly send: (message: ClusterMessage | ClusterResponse) => void;
  readonly report: (cause: unknown) => void;
  /** Whether a member has not shown yet that it is a Socket.IO server. It may have no adapter, and never respond. */
  readonly isUnheard: (member: NodeId) => boolean;
  /** Tells the `Connection` that this adapter has closed. For the last adapter, it waits for the outgoing messages. */
  readonly close: () => Promise<void>;
}

/** The part of a Socket.IO namespace that gives access to its clients' transports. */
interface Clients {
  readonly sockets: ReadonlyMap<string, { readonly conn: { close(): void } }>;
}

export class GmsAdapter extends ClusterAdapterWithHeartbeat {
  readonly #ports: AdapterPorts;
  readonly #namespace: string;
  /**
   * The other servers that have this namespace, by the id of their adapter. `member` is the server's id in the group,
   * and `alias` is the id by which the base class knows it. Placeholders are registered under the member id, so a
   * server that has replaced one keeps that id as its alias. Requests that were waiting for the placeholder then accept
   * the server's responses.
   */
  readonly #servers = new Map<ServerId, { readonly member: NodeId; readonly alias: ServerId }>();
  /** The members that have a placeholder, each with the callbacks of the broadcasts that wait for its client count. */
  readonly #presumed = new Map<NodeId, Set<() => void>>();
  #closing: Promise<void> | undefined;
  isClosed = false;

  constructor(namespace: { readonly name: string }, ports: AdapterPorts) {
    super(namespace, { heartbeatInterval, heartbeatTimeout: Infinity });
    this.#namespace = namespace.name;
    this.#ports = ports;
  }

  /** Does nothing. Socket.IO 4.8.1 never calls this method, so `Connection.add` calls `announce` instead. */
  override init(): void {}

  get isMain(): boolean {
    return this.#namespace === mainNamespace;
  }

  /** The members that have this namespace, or are presumed to have it. */
  get members(): NodeId[] {
    return [...this.#presumed.keys(), ...Array.from(this.#servers.values(), ({ member }) => member)];
  }

  /** The members that have not responded to the roll call yet. */
  get presumedMembers(): NodeId[] {
    return [...this.#presumed.keys()];
  }

  /** Sends an initial heartbeat. Every server that has this namespace responds with a heartbeat of its own. */
  announce(): void {
    super.init();
  }

  /** Registers a placeholder for each member that is not known yet, by faking a heartbeat from it. */
  presume(members: readonly NodeId[]): void {
    const known = new Set(this.members);
    for (const member of members) {
      if (known.has(member)) continue;
      this.#presumed.set(member, new Set());
      this.onMessage({ type: MessageType.HEARTBEAT, uid: member, nsp: this.#namespace });
    }
  }

  /**
   * Sends the roll call's probe on behalf of another adapter. Call it on the main adapter. The probe is a
   * `fetchSockets` request for a room without clients, and its request id is the other adapter's id.
   */
  probeFor({ uid }: GmsAdapter): void {
    const data = { requestId: uid, opts: { rooms: [uid], except: [], flags: {} } };
    this.publish({ type: MessageType.FETCH_SOCKETS, data });
  }

  /** Removes the placeholder of a member, if it still has one, so that requests stop waiting for it. */
  dismiss(member: NodeId): void {
    const broadcasts = this.#presumed.get(member);
    if (broadcasts === undefined) return;
    this.#presumed.delete(member);
    this.onMessage({ type: MessageType.ADAPTER_CLOSE, uid: member, nsp: this.#namespace });
    for (const countNoClients of broadcasts) countNoClients();
  }

  /**
   * Called for the messages of all namespaces, including those from this server. Updates the roll call, and passes the
   * messages of other servers in this namespace to the base class.
   */
  receive(sender: NodeId, message: ClusterMessage | ClusterResponse): void {
    const { type, uid, nsp } = message;
    if (endsRollCall(message, this.uid)) this.dismiss(sender);
    if (nsp !== this.#namespace || uid === this.uid) return;

    // Remove the sending adapter if it has closed, and register it if it is new.
    let alias = this.#servers.get(uid)?.alias;
    if (type === MessageType.ADAPTER_CLOSE) this.#servers.delete(uid);
    else if (alias === undefined) {
      const hadPlaceholder = this.#presumed.delete(sender);
      alias = hadPlaceholder ? sender : uid;
      this.#servers.set(uid, { member: sender, alias });
    }
    // The `''` here and in `doPublish` is the offset for connection state recovery, which this adapter doesn't provide.
    if (!this.isClosed) this.onMessage({ ...message, uid: alias ?? uid } as ClusterMessage, '');
  }

  /**
   * Forgets the servers and placeholders that are not in `members`, so that requests stop waiting for them. Returns the
   * member ids of the forgotten servers, which have left the group without closing their adapter.
   */
  retain(members: ReadonlySet<NodeId>): NodeId[] {
    for (const member of this.presumedMembers) if (!members.has(member)) this.dismiss(member);
    const lost = [...this.#servers].filter(([, { member }]) => !members.has(member));
    for (const [uid, { alias }] of lost) {
      this.#servers.delete(uid);
      this.onMessage({ type: MessageType.ADAPTER_CLOSE, uid: alias, nsp: this.#namespace });
    }
    return lost.map(([, { member }]) => member);
  }

  /** Makes all clients reconnect by closing their transports. After `socket.disconnect()`, they would not reconnect. */
  closeTransports(): void {
    for (const { conn } of (this.nsp as Clients).sockets.values()) conn.close();
  }

  /**
   * The base class serves the local clients only after it has awaited the publication, when the caller may already have
   * changed the rooms or the data. So this method and the next three publish without waiting, and then let the base
   * class handle a local call, which it does synchronously.
   *
   * Socket.IO ignores the returned promise, so a value that it cannot encode would crash the process with an unhandled
   * rejection. This reports the error instead.
   */
  override broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    const local = this.#tellOthers(MessageType.BROADCAST, { packet }, options);
    // With `connectionStateRecovery`, the other servers append an offset. The local clients must get the same data.
    if (options.flags?.local !== true) this['addOffsetIfNecessary'](packet, options, '');
    return super.broadcast(packet, local).catch(this.#ports.report);
  }

  override addSockets(options: BroadcastOptions, rooms: Room[]): Promise<void> {
    return super.addSockets(this.#tellOthers(MessageType.SOCKETS_JOIN, { rooms }, options), rooms);
  }

  override delSockets(options: BroadcastOptions, rooms: Room[]): Promise<void> {
    return super.delSockets(this.#tellOthers(MessageType.SOCKETS_LEAVE, { rooms }, options), rooms);
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): Promise<void> {
    return super.disconnectSockets(this.#tellOthers(MessageType.DISCONNECT_SOCKETS, { close }, options), close);
  }

  /** Publishes a call unless it is local. Returns the options that restrict the same call to this server. */
  #tellOthers(type: MessageType, data: object, options: BroadcastOptions): BroadcastOptions {
    const { rooms, except = [], flags } = options;
    if (flags?.local === true) return options;
    const opts = { rooms: [...rooms], except: [...except], flags };
    void this.publishAndReturnOffset({ type, data: { ...data, opts } } as ClusterMessage);
    return { ...options, flags: { ...flags, local: true } };
  }

  /**
   * Socket.IO waits for a client count from each server in `serverCount()`, which includes the placeholders. So if a
   * placeholder is dismissed before the broadcast times out, a count of zero is reported on its behalf.
   *
   * A member without an adapter keeps its placeholder until the first roll call ends, which can be later than the
   * broadcast's timeout. So the broadcast waits for such a member for only half of that timeout.
   */
  override broadcastWithAck(
    packet: unknown,
    options: BroadcastOptions,
    onClientCount: (count: number) => void,
    onAck: (...values: unknown[]) => void,
  ): void {
    const countNoClients = (): void => onClientCount(0);
    const timeoutMs = options.flags?.timeout ?? 0;
    for (const [member, broadcasts] of this.#presumed) {
      broadcasts.add(countNoClients);
      const skipIfUnheard = (): void => {
        if (this.#presumed.has(member) && this.#ports.isUnheard(member) && broadcasts.delete(countNoClients)) {
          countNoClients();
        }
      };
      setTimeout(skipIfUnheard, timeoutMs / 2).unref();
      setTimeout(() => broadcasts.delete(countNoClients), timeoutMs).unref();
    }
    super.broadcastWithAck(packet, options, onClientCount, onAck);
  }

  // oxlint-disable-next-line typescript/no-misused-promises -- `Adapter` allows a promise, and `io.close()` waits for it
  override close(): Promise<void> {
    if (!this.isClosed) super.close();
    // Stop responding from here on. Any later response would make the other servers think that this one is back.
    this.isClosed = true;
    this.#closing ??= this.#ports.close();
    return this.#closing;
  }

  /**
   * Multicasts a message. After `close`, it sends only "counted" messages, which are those whose loss matters to other
   * servers, such as broadcasts.
   */
  protected override doPublish(message: ClusterMessage): Promise<string> {
    if (!this.isClosed) this.#ports.send(message);
    else if (isCounted(message)) {
      // A `disconnect` listener can still broadcast after the namespace has closed. Send its message, and then repeat
      // ADAPTER_CLOSE, because any message makes the other servers register this adapter again.
      this.#ports.send(message);
      this.#ports.send({ type: MessageType.ADAPTER_CLOSE, uid: this.uid, nsp: this.#namespace });
    }
    return Promise.resolve('');
  }

  /** Multicasts the response to all servers. All but the requester ignore it, since they do not know the request id. */
  protected override doPublishResponse(_requester: ServerId, response: ClusterResponse): Promise<void> {
    if (!this.isClosed) this.#ports.send(response);
    return Promise.resolve();
  }
}

/**
 * Whether this message shows that the adapter `uid` should stop waiting for a heartbeat from its sender. That is the
 * case if the sender has responded to the adapter's probe, is shutting down, or has only just started and so may have
 * missed the roll call.
 */
function endsRollCall(message: ClusterMessage | ClusterResponse, uid: ServerId): boolean {
  if (message.nsp !== mainNamespace) return false;
  if (message.type === MessageType.FETCH_SOCKETS_RESPONSE) return message.data.requestId === uid;
  return message.type === MessageType.ADAPTER_CLOSE || message.type === MessageType.INITIAL_HEARTBEAT;
}
