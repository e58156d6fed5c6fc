import {
  defineErrors,
  drive,
  Events,
  silentLogger,
  systemClock,
  type Address,
  type Cancel,
  type Clock,
  type Driver,
  type Logger,
  type Machine,
} from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import type {
  Links,
  Order,
  Ordering,
  OrderingEvents,
  OrderingMember,
  OrderingMemberInput,
  OrderingStatistics,
  OrderingStatus,
  OrderingView,
  OrderingViewInput,
} from './api.ts';
import { orderingConfig, type OrderingConfig } from './config.ts';
import { OrderingMachine } from './machine.ts';
import { decodeMessage, encodeMessage, membersMax, type Message } from './messages.ts';
import { hasRoom } from './sequencer.ts';
import type { Effect, Input } from './state.ts';

/** What ordered delivery runs on. */
export interface OrderingOptions {
  readonly order: Order;
  /**
   * Total order: if all members of a view have set this, the first of them orders the messages of all. Then a message costs
   * one datagram for each member instead of three. Default: false, the members agree on the order (ISIS).
   */
  readonly sequencer?: boolean | undefined;
  readonly self: OrderingMemberInput;
  readonly links: Links;
  readonly clock?: Clock;
  readonly logger?: Logger;
  readonly config?: Partial<OrderingConfig> | undefined;
  /**
   * Calls back at the end of this turn of the event loop (`setImmediate` in Node), so that all messages of a turn are
   * sent together. Default: at once.
   */
  readonly defer?: (callback: () => void) => void;
}

/**
 * Creates a member of an ordered group. It is idle until `setView` names the members.
 * @throws GrpError CONFIG_INVALID
 * @example
 * const group = createOrdering({ order: 'total', self: { id, address: links.self }, links });
 * group.on('deliver', (deliveries) => deliveries.forEach(({ sender, payload }) => show(sender, payload)));
 * group.setView({ number: 1, members });
 * group.send(new TextEncoder().encode('hello'));
 */
export function createOrdering(options: OrderingOptions): Ordering {
  return new OrderingNode(options);
}

type AnyEvents = { readonly [Name in keyof OrderingEvents]: Events<OrderingEvents[Name]> };

type NodeEffect = Effect | { readonly type: 'end' };

class OrderingNode implements Ordering {
  readonly self: OrderingMember;
  readonly order: Order;
  readonly #links: Links;
  readonly #logger: Logger;
  readonly #config: OrderingConfig;
  readonly #machine: OrderingMachine;
  readonly #driver: Driver<Input>;
  readonly #events: AnyEvents;
  readonly #cancels: readonly Cancel[];
  readonly #waiting = new Set<{ sequence: number; resolve: () => void; reject: (cause: Error) => void }>();
  /** Messages that `send` has accepted. The machine gets them with its next step. */
  #sentCount = 0;
  #queuedBytes = 0;
  #settledSequence = 0;
  /** An input was added during this step, so another step follows at once. */
  #isStepDue = false;
  #isClosed = false;

  constructor(options: OrderingOptions) {
    const { order, sequencer, self, links, clock = systemClock(), logger = silentLogger, config, defer } = options;
    this.self = self as OrderingMember;
    this.order = order;
    this.#links = links;
    this.#logger = logger;
    this.#config = orderingConfig.resolve(config);
    this.#machine = new OrderingMachine({ self: this.self, order, sequencer, config });
    const events = <Name extends keyof OrderingEvents>(): Events<OrderingEvents[Name]> =>
      new Events((cause) => logger.log('error', 'ordering.listener', { cause: String(cause) }));
    this.#events = {
      deliver: events<'deliver'>(),
      view: events<'view'>(),
      flush: events<'flush'>(),
      excluded: events<'excluded'>(),
      gap: events<'gap'>(),
      settled: events<'settled'>(),
      failed: events<'failed'>(),
    };
    this.#driver = drive<Input, NodeEffect>({
      machine: defer === undefined || links.flush === undefined ? this.#machine : this.#flushing(),
      clock,
      perform: (effect) => this.#perform(effect),
      onFatal: (cause) => this.#fail(cause),
      ...(defer && { defer }),
    });
    this.#cancels = [
      links.onReceive((from, bytes) => this.#push({ type: 'receive', from, message: decodeMessage(bytes) })),
      links.onWritable((peer) => this.#push({ type: 'writable', peer })),
      links.onReset((peer) => this.#push({ type: 'reset', peer })),
    ];
  }

  get status(): OrderingStatus {
    return this.#isClosed ? 'closed' : this.#machine.status;
  }

  get view(): OrderingView | undefined {
    return this.#machine.view;
  }

  send(payload: Uint8Array): boolean {
    this.#checkOpen();
    const { payloadBytesMax } = this.#config;
    const { length: bytes } = payload;
    if (bytes > payloadBytesMax)
      throw orderingError('ORDERING_PAYLOAD_TOO_LARGE', { context: { bytes, max: payloadBytesMax } });
    const { outbox, lastSequence } = this.#machine;
    if (lastSequence === this.#sentCount) this.#queuedBytes = 0;
    const messages = outbox.messages + this.#sentCount - lastSequence;
    if (!hasRoom(this.#config, messages, outbox.bytes + this.#queuedBytes + bytes)) return false;
    this.#sentCount++;
    this.#queuedBytes += bytes;
    if (this.#push({ type: 'send', payload })) return true;
    this.#sentCount--;
    return false;
  }

  setView(view: OrderingViewInput): void {
    this.#checkOpen();
    checkView(view);
    this.#push({ type: 'view', view });
  }

  hold(isHeld: boolean): void {
    this.#push({ type: 'hold', isHeld });
  }

  on<Name extends keyof OrderingEvents>(event: Name, listener: (value: OrderingEvents[Name]) => void): Cancel {
    return (this.#events[event] as Events<OrderingEvents[Name]>).on(listener);
  }

  async settled({ signal }: { signal?: AbortSignal | undefined } = {}): Promise<void> {
    this.#checkOpen();
    signal?.throwIfAborted();
    const sequence = this.#sentCount;
    if (this.#settledSequence >= sequence) return;
    const { promise, resolve, reject } = withResolvers<void>();
    const waiter = { sequence, resolve, reject };
    const onAbort = (): void => reject(signal?.reason);
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#waiting.add(waiter);
    try {
      await promise;
    } finally {
      this.#waiting.delete(waiter);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  statistics(): OrderingStatistics {
    return { ...this.#machine.statistics(), status: this.status };
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#driver.stop();
    for (const cancel of this.#cancels) cancel();
    this.#rejectWaiting(orderingError('ORDERING_CLOSED'));
    for (const events of Object.values(this.#events)) events.close();
  }

  #perform(effect: NodeEffect): void {
    switch (effect.type) {
      case 'end':
        return this.#isStepDue ? undefined : this.#links.flush?.();
      case 'transmit':
        return this.#transmit(effect.to, effect.message);
      case 'deliver':
        return this.#events.deliver.emit(effect.deliveries);
      case 'install': {
        const { installed } = effect;
        const { number: view, members } = installed.view;
        this.#logger.log('info', 'ordering.view', { view, members: members.length, position: installed.position });
        if (installed.unknownCount > 0) this.#rejectWaiting(orderingError('ORDERING_EXCLUDED', { context: { view } }));
        return this.#events.view.emit(installed);
      }
      case 'flush':
        return this.#events.flush.emit({ number: effect.number });
      case 'excluded':
        this.#logger.log('warn', 'ordering.excluded', { view: effect.number });
        this.#rejectWaiting(orderingError('ORDERING_EXCLUDED', { context: { view: effect.number } }));
        return this.#events.excluded.emit({ number: effect.number });
      case 'gap':
        return this.#events.gap.emit(effect.gap);
      case 'settled':
        return this.#settle(effect.sequence);
    }
  }

  #push(input: Input): boolean {
    this.#isStepDue = true;
    return this.#driver.push(input);
  }

  // A turn has ended already when a deferred step runs: what it sends need not wait for the end of the next one.
  #flushing(): Machine<Input, NodeEffect> {
    const machine = this.#machine;
    return {
      step: (inputs, now) => {
        this.#isStepDue = false;
        return [...machine.step(inputs, now), { type: 'end' }];
      },
      nextDeadline: () => machine.nextDeadline(),
    };
  }

  #transmit(to: readonly Address[], message: Message): void {
    const bytes = encodeMessage(message);
    const round = message.type === 'data' ? message.round : undefined;
    for (const peer of to) if (!this.#links.send(peer, bytes)) this.#push({ type: 'full', peer, round });
  }

  #settle(sequence: number): void {
    this.#settledSequence = sequence;
    for (const waiter of this.#waiting) {
      if (waiter.sequence > sequence) continue;
      this.#waiting.delete(waiter);
      waiter.resolve();
    }
    this.#events.settled.emit({ sequence });
  }

  #rejectWaiting(cause: Error): void {
    for (const { reject } of this.#waiting) reject(cause);
    this.#waiting.clear();
  }

  #fail(cause: unknown): void {
    this.#logger.log('error', 'ordering.failed', { cause: String(cause) });
    this.#events.failed.emit({ cause });
    this.close();
  }

  #checkOpen(): void {
    if (this.#isClosed) throw orderingError('ORDERING_CLOSED');
  }
}

/** @throws GrpError ORDERING_VIEW_INVALID */
function checkView(view: OrderingViewInput): asserts view is OrderingView {
  const { number, members } = view;
  const reason = ((): string | undefined => {
    if (!Number.isSafeInteger(number) || number < 1) return 'the number is no whole number from 1';
    if (members.length === 0 || members.length > membersMax) return `it has ${members.length} members`;
    if (new Set(members.map(({ id }) => id)).size < members.length) return 'a member is listed twice';
    if (new Set(members.map(({ address }) => address)).size < members.length) return 'two members have one address';
    return undefined;
  })();
  if (reason !== undefined) throw orderingError('ORDERING_VIEW_INVALID', { context: { number, reason } });
}

export const orderingError = defineErrors({
  ORDERING_VIEW_INVALID: {
    kind: 'usage',
    message: 'The view $number is invalid: $reason.',
    hint: 'A view has a higher number than the one before, and 1 to 256 members with different ids and addresses.',
  },
  ORDERING_PAYLOAD_TOO_LARGE: {
    kind: 'usage',
    message: 'The message has $bytes bytes; at most $max are allowed.',
    hint: 'Split it, or send only the place where the data is.',
  },
  ORDERING_CLOSED: { kind: 'failure', message: 'This member of the group has been closed.', hint: 'Create a new one.' },
  ORDERING_EXCLUDED: {
    kind: 'conflict',
    message: 'The view $view does not contain this member. Its last messages may or may not have been delivered.',
    hint: 'Install a new view that contains this member.',
  },
});
