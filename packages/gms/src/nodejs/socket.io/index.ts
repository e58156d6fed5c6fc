/**
 * Connects several Socket.IO servers through a group, without Redis.
 *
 * Pass the result of {@link gmsAdapter} to Socket.IO as its adapter.
 *
 * @module
 */
// Socket.IO creates one adapter for each namespace (adapter.ts). All adapters of a server share one `Connection`,
// defined below, which multiplexes their messages over a single group member:
// - Outgoing messages go to the `Publisher` (publisher.ts), which numbers, encodes and multicasts them.
// - Incoming messages are reassembled and decoded (codec.ts), checked for missed messages (gaps.ts), and then offered
//   to every adapter.
//
// The connection also starts each "roll call", by which a new adapter finds out which other servers have its namespace.
// The adapter first presumes that they all do, and keeps a "placeholder" for each, so that a request such as
// `fetchSockets()` waits for them. It then announces itself, and sends a "probe", to which every server responds. A
// server that responds only to the probe lacks the namespace, and its placeholder is dismissed.
import type { Cancel, NodeId } from '@grp/core';
import { checkOptions, checkValue, guarded, is, openChecks, warn } from '@grp/core/internal';
import type { Adapter, ClusterMessage } from 'socket.io-adapter';
import type { Group, ViewChange } from '../../api.ts';
import { gmsError } from '../../errors.ts';
import { environmentOf } from '../../group.ts';
import { GmsAdapter } from './adapter.ts';
import { decodeValue, isPart, Joiner } from './codec.ts';
import { Gaps, type Numbered } from './gaps.ts';
import { Publisher } from './publisher.ts';

/** Settings of `gmsAdapter`. */
export interface GmsAdapterOptions {
  /** Called whenever an incoming or outgoing message may have been lost. Default: `process.emitWarning`. */
  readonly onError?: (error: Error) => void;
}

/**
 * Returns an adapter for `io.adapter()`, with which `io.emit()`, rooms, `fetchSockets()` and `serverSideEmit()` reach
 * all Socket.IO servers in the group. The group must have no codec and carry no other messages. You can join it before
 * or after this call.
 *
 * If this server misses messages, `onError` receives GMS_ADAPTER_GAP, and the server closes its clients' transports so
 * that they reconnect.
 * @example
 * const group = await openGroup({ bind: '127.0.0.1:7947', quorum: 'none' });
 * await group.join(['127.0.0.1:7947', '127.0.0.1:7957'], { expect: 1 });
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

/**
 * How long a new server waits for members that it has never heard from. A limit is needed because a member without an
 * adapter never responds to a roll call. The value lies between the default `suspectMs` (2 s) and Socket.IO's request
 * timeout (5 s).
 */
const firstRollCallMs = 3_000;

class Connection {
  readonly #group: Group;
  readonly #self: NodeId;
  readonly #report: (cause: unknown) => void;
  readonly #publisher: Publisher;
  /** Detects missed messages (a "gap"). Each server counts what it sends, and puts the count into each message. */
  readonly #gaps: Gaps;
  readonly #joiner = new Joiner();
  readonly #adapters = new Set<GmsAdapter>();
  /** The adapter of the namespace `/`. It knows which members are Socket.IO servers. */
  #main: GmsAdapter | undefined;
  /** Cancels the first roll call's timer. It stays set afterwards, and so also shows that this roll call has begun. */
  #cancelFirstRollCall: Cancel | undefined;
  /** Whether the group has excluded this member, and it has not rejoined yet. */
  #isExcluded = false;

  constructor(group: Group, report: (cause: unknown) => void) {
    this.#group = group;
    this.#self = group.self.id;
    this.#report = report;
    this.#publisher = new Publisher(group, report);
    this.#gaps = new Gaps(group.self.id);

    group.on('message', ({ sender, sequence, payload }) =>
      this.#runOrReport(() => this.#receive(sender, sequence, payload)),
    );
    group.on('view', (change) => this.#onView(change));
    group.on('unblocked', () => this.#beginFirstRollCall());
    group.on('stable', () => {
      // `stable` means that all members have received some messages, so the publisher's queue may have drained. If it
      // has dropped messages, the other servers notice only from the count in a later one, so make sure there is one.
      if (this.#publisher.hasUnreportedDrops) this.#announce();
    });
    group.on('excluded', () => {
      this.#isExcluded = true;
      // Discard all half-received messages, because this member may miss their remaining parts.
      this.#joiner.retain(new Set());
      this.#announce(); // the message waits until this member is in the group again
    });
  }

  /** Creates the adapter for a namespace, announces it to the other servers, and starts its roll call. */
  add(namespace: { readonly name: string }): Adapter {
    const adapter: GmsAdapter = new GmsAdapter(namespace, {
      send: (message) => this.#runOrReport(() => this.#publisher.send(message)),
      report: this.#report,
      isUnheard: (member) => this.#main?.presumedMembers.includes(member) === true,
      close: async () => {
        if (adapter === this.#main) this.#cancelFirstRollCall?.();
        // Socket.IO can close a single namespace. Wait for outgoing messages only when all namespaces have closed.
        if ([...this.#adapters].every(({ isClosed }) => isClosed)) await this.#publisher.drain();
        this.#adapters.delete(adapter);
      },
    });
    this.#adapters.add(adapter);
    if (adapter.isMain) this.#main = adapter;
    adapter.announce();
    if (this.#cancelFirstRollCall === undefined) this.#beginFirstRollCall();
    else this.#beginRollCall(adapter);
    return adapter;
  }

  /**
   * Starts the roll call that finds out which members are Socket.IO servers. It runs once, as soon as this member has
   * joined and the main adapter exists. Until then, there are no placeholders for requests to wait for.
   */
  #beginFirstRollCall(): void {
    const main = this.#main;
    const { status, view } = this.#group;
    if (this.#cancelFirstRollCall !== undefined || main === undefined || main.isClosed) return;
    if (status !== 'joined' || view === undefined) return;

    const { clock } = environmentOf(this.#group);
    this.#cancelFirstRollCall = clock.wakeAt(clock.now() + firstRollCallMs, () => {
      for (const member of main.presumedMembers) {
        for (const adapter of this.#adapters) this.#runOrReport(() => adapter.dismiss(member));
      }
    });
    main.presume(view.members.map(({ id }) => id).filter((id) => id !== this.#self));
    for (const adapter of this.#adapters) this.#beginRollCall(adapter);
  }

  /** Finds out which of the other servers have the namespace of an adapter. `adapter.ts` explains the messages. */
  #beginRollCall(adapter: GmsAdapter): void {
    const main = this.#main;
    const { status } = this.#group;
    if (main === undefined || main.isClosed || adapter.isClosed || status === 'left' || status === 'closed') return;
    adapter.presume(main.members);
    this.#probe(adapter);
  }

  /** Sends a probe if the adapter has placeholders. The main adapter needs none, since every server has `/`. */
  #probe(adapter: GmsAdapter): void {
    if (!adapter.isMain && adapter.presumedMembers.length > 0) this.#main?.probeFor(adapter);
  }

  /** Tells the other servers that this one exists, and how many messages it has sent. */
  #announce(): void {
    for (const adapter of this.#adapters) {
      if (adapter.isClosed) continue;
      adapter.announce();
      this.#probe(adapter); // an earlier probe or its responses may have been lost
    }
  }

  /** Handles one delivered part. Once its message is complete, checks it for a gap and offers it to the adapters. */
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
    for (const adapter of this.#adapters) this.#runOrReport(() => adapter.receive(sender, message));
  }

  /** Forgets the servers that are not in the new view, and reports any messages that may have been lost. */
  #onView(change: ViewChange): void {
    const members = new Set(change.view.members.map(({ id }) => id));
    this.#gaps.noteView(change);
    this.#joiner.retain(members);
    const lost = new Set([...this.#adapters].flatMap((adapter) => adapter.retain(members)));

    // After an exclusion, disconnect the clients only now that this member has rejoined. A client that reconnected
    // during the exclusion would miss further messages.
    if (this.#isExcluded) this.#onGap('it was outside the group');
    else for (const member of lost) this.#report(gmsError('GMS_ADAPTER_SERVER_LOST', { context: { member } }));
    this.#isExcluded = false;
    this.#beginFirstRollCall();
  }

  /** Reports that this server may have missed messages, and makes all its clients reconnect. */
  #onGap(reason: string): void {
    if (this.#adapters.size === 0) return;
    this.#report(gmsError('GMS_ADAPTER_GAP', { context: { reason } }));
    for (const adapter of this.#adapters) this.#runOrReport(() => adapter.closeTransports());
  }

  #runOrReport(action: () => void): void {
    try {
      action();
    } catch (cause) {
      this.#report(cause);
    }
  }
}
