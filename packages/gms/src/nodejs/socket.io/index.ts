/**
 * Connects several Socket.IO servers through a group, without Redis.
 *
 * Pass the result of {@link gmsAdapter} to Socket.IO as its adapter.
 *
 * @module
 */
import type { NodeId } from '@grp/core';
import { checkOptions, checkValue, guarded, is, openChecks, warn } from '@grp/core/edge';
import {
  ClusterAdapterWithHeartbeat,
  MessageType,
  type Adapter,
  type BroadcastOptions,
  type ClusterMessage,
  type ClusterResponse,
  type ServerId,
} from 'socket.io-adapter';
import type { Group, ViewChange } from '../../api.ts';
import { gmsError } from '../../errors.ts';
import { decodeValue, isPart, Joiner } from './codec.ts';
import { Gaps, isCounted, type Numbered } from './gaps.ts';
import { Publisher } from './publisher.ts';

/** Settings of `gmsAdapter`. */
export interface GmsAdapterOptions {
  /** Learns of each message that may be lost, in either direction. Default: `process.emitWarning`. */
  readonly onError?: (error: Error) => void;
}

/**
 * Connects Socket.IO servers: `io.emit()`, rooms, `fetchSockets()` and `serverSideEmit()` reach all servers whose groups have
 * the same name. The group must have no codec and carry no other messages. It can join before or after this call.
 * If this server has missed messages, `onError` gets GMS_ADAPTER_GAP, and its clients have to reconnect.
 * @example
 * const group = await openGroup({ bind: '10.0.0.1:7947', quorum: 'none' });
 * await group.join(['10.0.0.1:7947', '10.0.0.2:7947'], { expect: 1 });
 * io.adapter(gmsAdapter(group));
 */
export function gmsAdapter(
  group: Group,
  options: GmsAdapterOptions = {},
): (namespace: { readonly name: string }) => Adapter {
  checkValue('gmsAdapter', 'the group', group, is.objectWith('on', 'post'));
  const checked = checkOptions('gmsAdapter', options, { onError: openChecks.onError });
  const onError = guarded(warn, 'onError', checked.onError ?? ((error: Error) => process.emitWarning(error)));
  const connection = new Connection(group, (cause) =>
    onError(cause instanceof Error ? cause : new Error(String(cause))),
  );

  // Socket.IO calls it with `new`, so it cannot be an arrow function.
  return function createAdapter(namespace) {
    return connection.add(namespace);
  };
}

/** Connects the adapters of all namespaces of a server with its member of the group. */
class Connection {
  readonly #self: NodeId;
  readonly #report: (cause: unknown) => void;
  readonly #publisher: Publisher;
  readonly #gaps: Gaps;
  readonly #joiner = new Joiner();
  readonly #adapters = new Set<GmsAdapter>();
  #isExcluded = false;

  constructor(group: Group, report: (cause: unknown) => void) {
    this.#self = group.self.id;
    this.#report = report;
    this.#publisher = new Publisher(group, report);
    this.#gaps = new Gaps(group.self.id);

    group.on('message', ({ sender, sequence, payload }) =>
      this.#attempt(() => this.#receive(sender, sequence, payload)),
    );
    group.on('view', (change) => this.#onView(change));
    group.on('stable', () => {
      if (this.#publisher.hasUnreportedDrops) this.#announce();
    });
    group.on('excluded', () => {
      this.#isExcluded = true;
      this.#joiner.retain(new Set());
      this.#announce(); // the message waits until this member is in the group again
    });
  }

  add(namespace: { readonly name: string }): Adapter {
    const adapter: GmsAdapter = new GmsAdapter(namespace, {
      send: (message) => this.#attempt(() => this.#publisher.send(message)),
      report: this.#report,
      close: async () => {
        // Socket.IO also closes single namespaces. The server stops with its last one.
        if ([...this.#adapters].every(({ isClosed }) => isClosed)) await this.#publisher.drain();
        this.#adapters.delete(adapter);
      },
    });
    this.#adapters.add(adapter);
    adapter.announce();
    return adapter;
  }

  /** Tells the other servers that this one exists, and how many messages it has sent. */
  #announce(): void {
    for (const adapter of this.#adapters) if (!adapter.isClosed) adapter.announce();
  }

  #receive(sender: NodeId, sequence: number, payload: unknown): void {
    if (!isPart(payload)) {
      throw new Error(
        `Member ${sender} sent a message that is not from a Socket.IO adapter. Open a group without a codec for the adapter alone.`,
      );
    }
    const bytes = this.#joiner.add(sender, payload);
    if (bytes === undefined) return;

    const message = decodeValue(bytes) as ClusterMessage & Numbered;
    this.#publisher.noteDelivered(message, sequence);

    const verdict = this.#gaps.check(sender, message);
    if (verdict === 'duplicate') return;
    if (verdict === 'gap' && sender !== this.#self) {
      this.#onGap(`${sender} was outside the group, or has dropped messages`);
    }
    for (const adapter of this.#adapters) this.#attempt(() => adapter.receive(sender, message));
  }

  #onView(change: ViewChange): void {
    const members = new Set(change.view.members.map(({ id }) => id));
    this.#gaps.noteView(change);
    this.#joiner.retain(members);
    const lost = new Set([...this.#adapters].flatMap((adapter) => adapter.retain(members)));

    // Only now, because a client that reconnected during the exclusion would miss further messages.
    if (this.#isExcluded) this.#onGap('it was outside the group');
    else for (const member of lost) this.#report(gmsError('GMS_ADAPTER_SERVER_LOST', { context: { member } }));
    this.#isExcluded = false;
  }

  #onGap(reason: string): void {
    if (this.#adapters.size === 0) return;
    this.#report(gmsError('GMS_ADAPTER_GAP', { context: { reason } }));
    for (const adapter of this.#adapters) this.#attempt(() => adapter.closeTransports());
  }

  #attempt(action: () => void): void {
    try {
      action();
    } catch (cause) {
      this.#report(cause);
    }
  }
}

/** The base class needs heartbeats to notice crashes. The group's view reports them, so this is the longest time of a timer. */
const heartbeatInterval = 2 ** 31 - 1;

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
class GmsAdapter extends ClusterAdapterWithHeartbeat {
  readonly #ports: AdapterPorts;
  readonly #namespace: string;
  /** The other servers that have this namespace, and their members of the group. */
  readonly #servers = new Map<ServerId, NodeId>();
  #closing: Promise<void> | undefined;
  isClosed = false;

  constructor(namespace: { readonly name: string }, ports: AdapterPorts) {
    super(namespace, { heartbeatInterval, heartbeatTimeout: Infinity });
    this.#namespace = namespace.name;
    this.#ports = ports;
  }

  /** Socket.IO 4.8.1 never calls this, so `Connection.add` announces the server. */
  override init(): void {}

  announce(): void {
    super.init();
  }

  receive(sender: NodeId, message: ClusterMessage): void {
    if (message.nsp !== this.#namespace || message.uid === this.uid) return;
    if (message.type === MessageType.ADAPTER_CLOSE) this.#servers.delete(message.uid);
    else this.#servers.set(message.uid, sender);
    if (!this.isClosed) this.onMessage(message, '');
  }

  /** Stops waiting for responses of servers whose members have left the group, and returns these members. */
  retain(members: ReadonlySet<NodeId>): NodeId[] {
    const lost = [...this.#servers].filter(([, member]) => !members.has(member));
    for (const [uid] of lost) {
      this.#servers.delete(uid);
      this.onMessage({ type: MessageType.ADAPTER_CLOSE, uid, nsp: this.#namespace });
    }
    return lost.map(([, member]) => member);
  }

  /** After `socket.disconnect()`, a client would not reconnect. */
  closeTransports(): void {
    for (const { conn } of (this.nsp as Clients).sockets.values()) conn.close();
  }

  /** Socket.IO ignores this promise, so a value that it cannot encode would end the process. */
  override broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    return super.broadcast(packet, options).catch(this.#ports.report);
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
