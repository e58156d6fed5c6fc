// The adapter of one Socket.IO namespace on one server. Its base class sends requests such as `fetchSockets()`, and waits
// for a response from each server that it knows to have the namespace.
//
// A new adapter knows no such server yet. So it presumes that the other servers have the namespace, and registers a
// placeholder for each of them with the base class. Requests go out immediately and in order, and wait for the
// placeholders, too. A roll call then settles each placeholder within one round trip:
//
// 1. The adapter announces itself. Each server that has the namespace responds with a heartbeat, and takes the place of
//    its placeholder. The other servers ignore the announcement.
// 2. The adapter sends a probe, which is an empty query in the main namespace. Servers of all releases respond to that.
// 3. The messages of a server arrive in order. If its response to the probe comes without a heartbeat before it, the
//    server lacks the namespace, and its placeholder is dismissed.
import type { NodeId } from '@grp/core';
import {
  ClusterAdapterWithHeartbeat,
  MessageType,
  type BroadcastOptions,
  type ClusterMessage,
  type ClusterResponse,
  type ServerId,
} from 'socket.io-adapter';
import { isCounted } from './gaps.ts';

/** The base class needs heartbeats to notice crashes. The group's view reports them, so this is the longest time of a timer. */
const heartbeatInterval = 2 ** 31 - 1;

const mainNamespace = '/';

interface AdapterPorts {
  readonly send: (message: ClusterMessage | ClusterResponse) => void;
  readonly report: (cause: unknown) => void;
  readonly close: () => Promise<void>;
}

/** The part of a namespace of Socket.IO that leads to the transports of its clients. */
interface Clients {
  readonly sockets: ReadonlyMap<string, { readonly conn: { close(): void } }>;
}

/** The adapter of one namespace on one server. */
export class GmsAdapter extends ClusterAdapterWithHeartbeat {
  readonly #ports: AdapterPorts;
  readonly #namespace: string;
  /**
   * The other servers that have this namespace, with their members of the group. `alias` is the id by which the base class
   * knows a server. For a server that has replaced a placeholder, this is the id of its member.
   */
  readonly #servers = new Map<ServerId, { readonly member: NodeId; readonly alias: ServerId }>();
  /** The members with a placeholder. Each has the callbacks of the broadcasts that wait for its number of clients. */
  readonly #presumed = new Map<NodeId, Set<() => void>>();
  #closing: Promise<void> | undefined;
  isClosed = false;

  constructor(namespace: { readonly name: string }, ports: AdapterPorts) {
    super(namespace, { heartbeatInterval, heartbeatTimeout: Infinity });
    this.#namespace = namespace.name;
    this.#ports = ports;
  }

  /** Socket.IO 4.8.1 never calls this, so `Connection.add` announces the server. */
  override init(): void {}

  /** Whether this is the adapter of the namespace `/`, which every Socket.IO server has. */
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

  announce(): void {
    super.init();
  }

  /** Lets requests wait for these members until it is known whether they have this namespace. */
  presume(members: readonly NodeId[]): void {
    const known = new Set(this.members);
    for (const member of members) {
      if (known.has(member)) continue;
      this.#presumed.set(member, new Set());
      this.onMessage({ type: MessageType.HEARTBEAT, uid: member, nsp: this.#namespace });
    }
  }

  /** Sends the probe for a new adapter. Call it on the main adapter. It asks for a room that no client is in. */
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

  receive(sender: NodeId, message: ClusterMessage | ClusterResponse): void {
    const { type, uid, nsp } = message;
    if (endsRollCall(message, this.uid)) this.dismiss(sender);
    if (nsp !== this.#namespace || uid === this.uid) return;

    let alias = this.#servers.get(uid)?.alias;
    if (type === MessageType.ADAPTER_CLOSE) this.#servers.delete(uid);
    else if (alias === undefined) {
      const hadPlaceholder = this.#presumed.delete(sender);
      alias = hadPlaceholder ? sender : uid;
      this.#servers.set(uid, { member: sender, alias });
    }
    if (!this.isClosed) this.onMessage({ ...message, uid: alias ?? uid } as ClusterMessage, '');
  }

  /** Stops waiting for responses of servers whose members have left the group, and returns these members. */
  retain(members: ReadonlySet<NodeId>): NodeId[] {
    for (const member of this.presumedMembers) if (!members.has(member)) this.dismiss(member);
    const lost = [...this.#servers].filter(([, { member }]) => !members.has(member));
    for (const [uid, { alias }] of lost) {
      this.#servers.delete(uid);
      this.onMessage({ type: MessageType.ADAPTER_CLOSE, uid: alias, nsp: this.#namespace });
    }
    return lost.map(([, { member }]) => member);
  }

  /** After `socket.disconnect()`, a client would not reconnect. */
  closeTransports(): void {
    for (const { conn } of (this.nsp as Clients).sockets.values()) conn.close();
  }

  /** Socket.IO ignores this promise, so a value that it cannot encode would end the process. */
  override broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    return super.broadcast(packet, options).catch(this.#ports.report);
  }

  /**
   * Socket.IO expects a number of clients from each server in `serverCount()`, which includes the placeholders. So a
   * placeholder that is dismissed before the broadcast's timeout reports zero clients.
   */
  override broadcastWithAck(
    packet: unknown,
    options: BroadcastOptions,
    onClientCount: (count: number) => void,
    onAck: (...values: unknown[]) => void,
  ): void {
    const countNoClients = (): void => onClientCount(0);
    for (const broadcasts of this.#presumed.values()) {
      broadcasts.add(countNoClients);
      setTimeout(() => broadcasts.delete(countNoClients), options.flags?.timeout).unref();
    }
    super.broadcastWithAck(packet, options, onClientCount, onAck);
  }

  // oxlint-disable-next-line typescript/no-misused-promises -- `Adapter` allows a promise, and `io.close()` waits for it
  override close(): Promise<void> {
    if (!this.isClosed) super.close();
    // A later response would tell the others that this server is back.
    this.isClosed = true;
    return (this.#closing ??= this.#ports.close());
  }

  protected override doPublish(message: ClusterMessage): Promise<string> {
    if (!this.isClosed) this.#ports.send(message);
    else if (isCounted(message)) {
      // Listeners of `disconnect` can run after the namespace has closed. The others must not think that it is back.
      this.#ports.send(message);
      this.#ports.send({ type: MessageType.ADAPTER_CLOSE, uid: this.uid, nsp: this.#namespace });
    }
    return Promise.resolve('');
  }

  /** All members receive it. Only the server that asked knows the number of the request. */
  protected override doPublishResponse(_requester: ServerId, response: ClusterResponse): Promise<void> {
    if (!this.isClosed) this.#ports.send(response);
    return Promise.resolve();
  }
}

/**
 * Whether the adapter `uid` can expect no heartbeat from the sender of this message. Besides a response to the probe, this
 * is true of a server that stops, and of one that has only just started, because it may have missed the roll call.
 */
function endsRollCall(message: ClusterMessage | ClusterResponse, uid: ServerId): boolean {
  if (message.nsp !== mainNamespace) return false;
  if (message.type === MessageType.FETCH_SOCKETS_RESPONSE) return message.data.requestId === uid;
  return message.type === MessageType.ADAPTER_CLOSE || message.type === MessageType.INITIAL_HEARTBEAT;
}
