/**
 * Connects several Socket.IO servers through a group, without Redis.
 *
 * Pass the result of {@link gmsAdapter} to Socket.IO as its adapter.
 *
 * @module
 */
import { GrpError, type NodeId } from '@grp/core';
import { checkOptions, checkValue, guarded, is, warn } from '@grp/core/edge';
import {
  ClusterAdapterWithHeartbeat,
  MessageType,
  type Adapter,
  type ClusterMessage,
  type ClusterResponse,
  type ServerId,
} from 'socket.io-adapter';
import type { Group } from '../../api.ts';
import { gmsError } from '../../errors.ts';
import { decodeValue, encodeValue, isPart, Joiner, messageBytesMax, Splitter } from './codec.ts';

/** Settings of `gmsAdapter`. */
export interface GmsAdapterOptions {
  /** Receives errors of messages that cannot be sent or read. Default: `process.emitWarning`. */
  readonly onError?: (error: Error) => void;
}

/**
 * Connects Socket.IO servers: `io.emit()`, rooms, `fetchSockets()` and `serverSideEmit()` reach all servers whose groups have
 * the same name. The group must have no codec and carry no other messages. It can join before or after this call.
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
  const checked = checkOptions('gmsAdapter', options, { onError: is.function });
  const onError = guarded(warn, 'onError', checked.onError ?? ((error: Error) => process.emitWarning(error)));
  const adapters = new Set<GmsAdapter>();
  const joiner = new Joiner();
  const report = (cause: unknown): void => onError(cause instanceof Error ? cause : new Error(String(cause)));
  const sending = sendingTo(group, report);
  const attempt = (action: () => void): void => {
    try {
      action();
    } catch (cause) {
      report(cause);
    }
  };

  const receive = (sender: NodeId, payload: unknown): void => {
    if (!isPart(payload))
      throw new Error(
        `Member ${sender} sent a message that is not from a Socket.IO adapter. Open a group without a codec for the adapter alone.`,
      );
    const bytes = joiner.add(sender, payload);
    if (bytes === undefined || adapters.size === 0) return;
    const message = decodeValue(bytes) as ClusterMessage;
    for (const adapter of adapters) attempt(() => adapter.receive(sender, message));
  };

  group.on('message', ({ sender, payload }) => {
    attempt(() => receive(sender, payload));
    if (sender === group.self.id) sending.resume();
  });
  group.on('unblocked', () => sending.resume());
  group.on('view', ({ view }) => {
    const members = new Set(view.members.map(({ id }) => id));
    joiner.retain(members);
    for (const adapter of adapters) adapter.retain(members);
    sending.resume();
  });
  // The others have forgotten this server. It waits with this message until it is in the group again.
  group.on('excluded', () => {
    joiner.retain(new Set());
    for (const adapter of adapters) adapter.init();
  });

  const ports = {
    send: (message: unknown) => attempt(() => sending.send(encodeValue(message))),
    onClose: (adapter: GmsAdapter) => void adapters.delete(adapter),
  };
  // Socket.IO calls it with `new`, so it cannot be an arrow function.
  return function createAdapter(namespace) {
    const adapter = new GmsAdapter(namespace, ports);
    adapters.add(adapter);
    return adapter;
  };
}

/** The base class needs heartbeats to notice crashes. The group's view reports them, so this is the longest time of a timer. */
const heartbeatInterval = 2 ** 31 - 1;

interface AdapterPorts {
  readonly send: (message: ClusterMessage | ClusterResponse) => void;
  readonly onClose: (adapter: GmsAdapter) => void;
}

/** The adapter of one namespace on one server. */
class GmsAdapter extends ClusterAdapterWithHeartbeat {
  readonly #ports: AdapterPorts;
  readonly #namespace: string;
  /** The other servers that have this namespace, and their members of the group. */
  readonly #servers = new Map<ServerId, NodeId>();
  #isClosed = false;

  constructor(namespace: { readonly name: string }, ports: AdapterPorts) {
    super(namespace, { heartbeatInterval, heartbeatTimeout: Infinity });
    this.#namespace = namespace.name;
    this.#ports = ports;
  }

  receive(sender: NodeId, message: ClusterMessage): void {
    if (message.nsp !== this.#namespace || message.uid === this.uid) return;
    this.#servers.set(message.uid, sender);
    this.onMessage(message, '');
  }

  /** Stops waiting for responses of servers whose members have left the group. */
  retain(members: ReadonlySet<NodeId>): void {
    for (const [uid, member] of this.#servers) {
      if (members.has(member)) continue;
      this.#servers.delete(uid);
      this.onMessage({ type: MessageType.ADAPTER_CLOSE, uid, nsp: this.#namespace });
    }
  }

  override close(): void {
    if (this.#isClosed) return;
    super.close();
    // A later response would tell the others that this server is back.
    this.#isClosed = true;
    this.#ports.onClose(this);
  }

  protected override doPublish(message: ClusterMessage): Promise<string> {
    if (!this.#isClosed) this.#ports.send(message);
    return Promise.resolve('');
  }

  /** All members receive it. Only the server that asked knows the number of the request. */
  protected override doPublishResponse(_requester: ServerId, response: ClusterResponse): Promise<void> {
    if (!this.#isClosed) this.#ports.send(response);
    return Promise.resolve();
  }
}

/** After these errors, the group accepts messages again without help. */
const passing = new Set(['GMS_NOT_JOINED', 'GMS_NO_QUORUM', 'GMS_TOO_FEW']);

/** Sends messages in order. They wait here while the group accepts none: before it is joined, without a majority, or if its queue is full. */
function sendingTo(group: Group, onError: (cause: unknown) => void) {
  const splitter = new Splitter();
  const waiting: Uint8Array[] = [];
  let waitingBytes = 0;
  let isBlocked = false;

  /** False: the part must wait. */
  function post(part: Uint8Array): boolean {
    try {
      isBlocked = !group.post(part);
    } catch (cause) {
      const code = cause instanceof GrpError ? cause.code : '';
      isBlocked = passing.has(code);
      // After leave() or close(), the server continues alone.
      if (!isBlocked && code !== 'GMS_CLOSED') onError(cause);
    }
    return !isBlocked;
  }

  /** Call it when the group may accept messages again. */
  function resume(): void {
    isBlocked = false;
    let count = 0;
    for (const part of waiting) {
      if (!post(part)) break;
      waitingBytes -= part.length;
      count++;
    }
    waiting.splice(0, count);
  }

  return {
    resume,
    /** @throws GrpError GMS_PAYLOAD_TOO_LARGE, GMS_BUSY */
    send(message: Uint8Array): void {
      const { length: bytes } = message;
      if (bytes > messageBytesMax)
        throw gmsError('GMS_PAYLOAD_TOO_LARGE', { context: { bytes, max: messageBytesMax } });
      if (waitingBytes + bytes > messageBytesMax)
        throw gmsError('GMS_BUSY', {
          context: { what: 'Socket.IO messages' },
          hint: 'This server sends faster than the group delivers, or it is not connected to the group.',
        });
      for (const part of splitter.split(message)) {
        waiting.push(part);
        waitingBytes += part.length;
      }
      if (!isBlocked) resume();
    },
  };
}
