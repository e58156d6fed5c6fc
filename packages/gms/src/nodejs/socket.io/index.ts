/**
 * Connects several Socket.IO servers through a group, without Redis.
 *
 * Pass the result of {@link gmsAdapter} to Socket.IO as its adapter.
 *
 * @module
 */
import type { Cancel, NodeId } from '@grp/core';
import { checkOptions, checkValue, guarded, is, openChecks, warn } from '@grp/core/edge';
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

/**
 * A member without an adapter never responds to a roll call. So a new server waits only this long for the members that it
 * has never heard from. The time is between the default `suspectMs` (2 s) and Socket.IO's timeout for requests (5 s).
 */
const firstRollCallMs = 3_000;

/** Connects the adapters of all namespaces of a server with its member of the group. */
class Connection {
  readonly #group: Group;
  readonly #self: NodeId;
  readonly #report: (cause: unknown) => void;
  readonly #publisher: Publisher;
  readonly #gaps: Gaps;
  readonly #joiner = new Joiner();
  readonly #adapters = new Set<GmsAdapter>();
  /** The adapter of the namespace `/`. It knows which members are Socket.IO servers. */
  #main: GmsAdapter | undefined;
  /** Set once the first roll call has begun. It cancels the time limit of that call. */
  #cancelFirstRollCall: Cancel | undefined;
  #isExcluded = false;

  constructor(group: Group, report: (cause: unknown) => void) {
    this.#group = group;
    this.#self = group.self.id;
    this.#report = report;
    this.#publisher = new Publisher(group, report);
    this.#gaps = new Gaps(group.self.id);

    group.on('message', ({ sender, sequence, payload }) =>
      this.#attempt(() => this.#receive(sender, sequence, payload)),
    );
    group.on('view', (change) => this.#onView(change));
    group.on('unblocked', () => this.#beginFirstRollCall());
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
        if (adapter === this.#main) this.#cancelFirstRollCall?.();
        // Socket.IO also closes single namespaces. The server stops with its last one.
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

  /** Finds out which members are servers, as soon as this one has joined. Until then, requests wait for nobody. */
  #beginFirstRollCall(): void {
    const main = this.#main;
    const { status, view } = this.#group;
    if (this.#cancelFirstRollCall !== undefined || main === undefined || main.isClosed) return;
    if (status !== 'joined' || view === undefined) return;

    const { clock } = environmentOf(this.#group);
    this.#cancelFirstRollCall = clock.wakeAt(clock.now() + firstRollCallMs, () => {
      for (const member of main.presumedMembers) {
        for (const adapter of this.#adapters) this.#attempt(() => adapter.dismiss(member));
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

  #probe(adapter: GmsAdapter): void {
    if (!adapter.isMain && adapter.presumedMembers.length > 0) this.#main?.probeFor(adapter);
  }

  /** Tells the other servers that this one exists, and how many messages it has sent. */
  #announce(): void {
    for (const adapter of this.#adapters) {
      if (adapter.isClosed) continue;
      adapter.announce();
      this.#probe(adapter); // an earlier probe or its responses may be lost
    }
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
    this.#beginFirstRollCall();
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
