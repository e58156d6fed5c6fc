// Opens a member for ordered multicast on the sockets of Node.js.
//
// The protocol runs in an `OrderingNode` (create-ordering.ts), which orders bytes on links that it is given. This file
// adds the socket, the lookup of host names, and a codec that converts between bytes and the application's values.
//
// Messages go to the members of the current "view", a numbered list of members that the application sets. A message is
// "settled" once its sender knows that all members have delivered it.
import { isIP } from 'node:net';
import {
  jsonCodec,
  systemClock,
  type Address,
  type Cancel,
  type Clock,
  type Closable,
  type Codec,
  type IterateOptions,
  type Logger,
  type OpenOptions,
  type WaitOptions,
  type Report,
} from '@grp/core';
import {
  causeText,
  parseAddress,
  callbackError,
  callNow,
  checkOptions,
  checkValue,
  decodeCopy,
  Ending,
  guardedLogger,
  is,
  nextTurn,
  opening,
  reporterOf,
  waitChecks,
  within,
} from '@grp/core/internal';
import { openLinks, type OpenLinksOptions } from '@grp/link/node';
import { resolveAddress } from '@grp/transport-udp';
import { checkOpenOptions, keyOptionChecks } from '@grp/transport-udp/internal';
import type {
  Delivery,
  Order,
  Ordering,
  OrderingEvents,
  OrderingMemberInput,
  Typed,
  UnsettledMessage,
} from '../api.ts';
import { orderingChecks, OrderingNode, type OrderingOptions } from '../create-ordering.ts';
import { isMember, viewCheck } from '../given-views.ts';
import { orderingError } from '../errors.ts';
import { commonEvents, Listeners } from '../listeners.ts';

/** A member of a view: its `host:port`, or an object with that address and the `id` that the member was opened with. */
export type OpenedOrderingMember = string | OrderingMemberInput;

/** The options of `openOrdering`. `bind` is required, and so is a key if other hosts can reach that address. */
export interface OpenOrderingOptions
  extends Omit<OpenLinksOptions, 'config' | 'streams'>, Pick<OrderingOptions, 'sequencer' | 'config'> {
  /** The order of delivery (default `total`). All members must use the same order. */
  readonly order?: Order | undefined;
  /** The members of view 1, including this member. If you omit them, messages wait until you call `setView`. */
  readonly members?: readonly OpenedOrderingMember[] | undefined;
  /** This member's id (default: its address). A member that restarts at the same address needs a new id each time. */
  readonly id?: string | undefined;
  /** Converts messages to bytes and back (default: JSON). */
  readonly codec?: Codec | undefined;
}

/** The events of `Ordering`, except that each delivered message is decoded and emitted as a `message` event. */
export interface OpenedOrderingEvents<Message> extends Omit<OrderingEvents, 'deliver' | 'unsettled'> {
  readonly message: Omit<Delivery, 'payload'> & { readonly payload: Message };
  /** This member's messages that may be lost, because the group has continued without it. They are not resent. */
  readonly unsettled: { readonly messages: readonly UnsettledMessage<Message>[] };
}

/** An event as `events()` gives it, with its name in `type`. */
export type OpenedOrderingEvent<Message = unknown> = Typed<OpenedOrderingEvents<Message>>;

/** A member that owns its socket, and sends and receives values instead of bytes. Its codec converts them. */
export interface OpenedOrdering<Message = unknown>
  extends
    Omit<Ordering, 'send' | 'setView' | 'unsettled' | 'on' | 'events' | keyof Closable>,
    Closable,
    AsyncDisposable {
  /**
   * Encodes a message and sends it to all members, including this one. Returns false, and sends nothing, if the queue
   * is full. Throws the same errors as `Ordering.send`, and also throws if the codec fails.
   */
  send(message: Message): boolean;
  /**
   * Starts the change to a new view, like `Ordering.setView`, but also accepts host names. Resolves when they have been
   * looked up and the change has begun. The event `view` follows when the view is installed.
   * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN, ORDERING_TIMEOUT, and the errors of `Ordering.setView`
   */
  setView(
    view: { readonly number: number; readonly members: readonly OpenedOrderingMember[] },
    options?: WaitOptions,
  ): Promise<void>;
  /**
   * Returns this member's messages that not all members have acknowledged, oldest first. A message that the codec
   * cannot decode is left out, and reported to `onError`.
   */
  unsettled(): readonly UnsettledMessage<Message>[];
  on<Name extends keyof OpenedOrderingEvents<Message>>(
    event: Name,
    listener: (value: OpenedOrderingEvents<Message>[Name]) => void,
  ): Cancel;
  /** Iterates over all future events. The iteration ends when the member is closed. */
  events(options?: IterateOptions): AsyncIterableIterator<OpenedOrderingEvent<Message>>;
}

const membersCheck = is.listOf(
  is.such('host:port, or an object with the strings id and address', (one) => typeof one === 'string' || isMember(one)),
);

const checks = {
  ...keyOptionChecks,
  insecure: is.boolean,
  streams: is.boolean,
  order: { ...orderingChecks.order, isRequired: false },
  sequencer: orderingChecks.sequencer,
  config: orderingChecks.config,
  members: membersCheck,
  id: is.name,
  codec: is.objectWith('encode', 'decode'),
};

/**
 * Opens a UDP socket and creates a member of an ordered group on it.
 * @throws GrpError with the same codes as `openLinks`, `createOrdering` and `setView`
 * @example
 * const members = ['127.0.0.1:7100', '127.0.0.1:7101'];
 * const group = await openOrdering<string>({ bind: '127.0.0.1:7100', members });
 * group.on('message', ({ sender, payload }) => console.log(sender, payload));
 * group.send('hello');
 * await group.settled();
 * await group.close();
 */
export async function openOrdering<Message = unknown>(options: OpenOrderingOptions): Promise<OpenedOrdering<Message>> {
  const { signal, ...openOptions } = checkOpenOptions('openOrdering', options, checks);
  return opening(signal, () => open<Message>(openOptions));
}

/**
 * Builds the three layers of a member: reliable links on a UDP socket, an `OrderingNode` that orders bytes on those
 * links, and the wrapper that converts between bytes and values. Closes the socket again if a later step fails.
 */
async function open<Message>(options: OpenOrderingOptions): Promise<OpenedOrdering<Message>> {
  const {
    order = 'total',
    sequencer,
    config,
    id,
    codec = jsonCodec,
    onError,
    members: memberList,
    ...linkOptions
  } = options;
  const { clock = systemClock() } = linkOptions;
  const logger = guardedLogger(linkOptions.logger);
  // Copy the list before the first `await`, in case the caller modifies it.
  const members = memberList?.map((member) => (typeof member === 'string' ? member : { ...member }));

  // Views name members by their advertised addresses, so the links must identify their peers by those too.
  const links = await openLinks({ ...linkOptions, config: { announcesAddress: true }, logger, onError });
  let group: OrderingNode | undefined;
  const release = async (unseen: readonly Delivery[] = []): Promise<void> => {
    if (group !== undefined) OrderingNode.closeBefore(group, unseen);
    await links.close();
  };

  try {
    const self = { id: id ?? links.self, address: links.self };
    const nodeOptions = {
      order,
      sequencer,
      config,
      self,
      links,
      onError,
      defer: nextTurn,
      clock,
      ...(linkOptions.logger && { logger }),
    };
    // The JSON codec returns new bytes for each message. Another codec might reuse its buffer, so its bytes are copied.
    group = new OrderingNode(nodeOptions, codec === jsonCodec ? 'shared' : 'copied');

    if (members !== undefined) {
      const resolved = await resolveMembers(members, links.self);
      if (!resolved.some((member) => member.id === self.id && member.address === self.address)) {
        const reason = `it does not contain this member (id ${self.id}, address ${self.address})`;
        const hint = 'Add it to `members`. If the others reach it at another address, set `advertise`.';
        throw orderingError('ORDERING_VIEW_INVALID', { context: { number: 1, reason }, hint });
      }
      group.setView({ number: 1, members: resolved });
    }
    return withValues(group, { codec, logger, onError, clock, release });
  } catch (cause) {
    await release();
    throw cause;
  }
}

/** Resolves host names to addresses of the same IP family as `self`. A member's id defaults to its resolved address. */
function resolveMembers(members: readonly OpenedOrderingMember[], self: Address): Promise<OrderingMemberInput[]> {
  const family = isIP(parseAddress(self).host) === 6 ? 6 : 4;
  return Promise.all(
    members.map(async (member) => {
      const { id, address: unresolved } = typeof member === 'string' ? { id: undefined, address: member } : member;
      const address = await resolveAddress(unresolved, { family });
      return { id: id ?? address, address };
    }),
  );
}

interface ValueOptions extends Pick<OpenOptions, 'onError'> {
  readonly codec: Codec;
  readonly logger: Logger;
  readonly clock: Clock;
  /**
   * Closes the member and its links. `unseen` lists deliveries that never reached the application, and therefore must
   * not be acknowledged.
   */
  readonly release: (unseen: readonly Delivery[]) => Promise<void>;
}

/** Wraps a member that handles bytes in one that encodes and decodes messages with the codec. */
function withValues<Message>(group: Ordering, options: ValueOptions): OpenedOrdering<Message> {
  const { codec, logger, onError, clock, release } = options;
  const report = reporterOf({ onError, logger }, 'ordering.listener');
  const listeners = new Listeners<OpenedOrderingEvents<Message>, OpenedOrderingEvent<Message>>(
    ['message', 'unsettled', ...commonEvents],
    report,
  );

  const ending = new Ending();
  const end = (error?: Error): Promise<void> =>
    ending.end(() => {
      listeners.close();
      // A listener may close the member in the middle of a batch of deliveries. The rest of that batch is unseen.
      return release(decoding.batch.slice(decoding.begun));
    }, error);
  // Close the socket if the member fails. An error while closing can be ignored here, because `closed` reports it.
  group.closed.then(end).catch(() => {});

  // Pass the events on. Only those that contain messages need decoding.
  for (const name of commonEvents) group.on(name, (value) => listeners.emit(name, value));
  const decodeUnsettled = (messages: readonly UnsettledMessage[]) => decodeOwn<Message>(messages, codec, report);
  group.on('unsettled', ({ messages }) => listeners.emit('unsettled', { messages: decodeUnsettled(messages) }));
  const decoding = decodeEach<Message>(group, options, (message) => listeners.emit('message', message));

  return {
    self: group.self,
    order: group.order,
    get status() {
      return group.status;
    },
    get view() {
      return group.view;
    },
    send(message) {
      const bytes = callNow('codec.encode', () => codec.encode(message));
      checkValue('ordering.send', 'the result of codec.encode', bytes, is.bytes);
      return group.send(bytes);
    },
    async setView(view, waitOptions) {
      checkValue('ordering.setView', 'the view', view, viewCheck);
      const { number, members } = view;
      checkValue('ordering.setView', 'members', members, membersCheck);
      const wait = checkOptions('ordering.setView', waitOptions, waitChecks);
      const timedOut = (timeoutMs: number): Error =>
        orderingError('ORDERING_TIMEOUT', {
          context: { what: 'the addresses of the members', timeoutMs },
          hint: 'The view was not set. Check the name server, or give IP addresses.',
        });
      const resolved = await within(wait, { clock, timedOut }, () => resolveMembers(members, group.self.address));
      group.setView({ number, members: resolved });
    },
    on: (event, listener) => listeners.on(event, listener),
    events: (iterateOptions) => listeners.iterate(iterateOptions),
    hold: (isHeld) => group.hold(isHeld),
    settled: (waitOptions) => group.settled(waitOptions),
    unsettled: () => decodeUnsettled(group.unsettled()),
    statistics() {
      const statistics = group.statistics();
      // Messages that the codec could not read are listed as one more reason for refusing a message.
      const { undecoded } = decoding;
      return undecoded === 0 ? statistics : { ...statistics, refused: { ...statistics.refused, undecoded } };
    },
    close: () => end(),
    closed: ending.closed,
    [Symbol.asyncDispose]: () => end(),
  };
}

/** Decodes this member's unsettled messages. A message that cannot be decoded is reported and left out. */
function decodeOwn<Message>(
  messages: readonly UnsettledMessage[],
  codec: Codec,
  report: Report,
): UnsettledMessage<Message>[] {
  return messages.flatMap(({ sequence, payload }) => {
    try {
      return [{ sequence, payload: decodeCopy(payload, codec) as Message }];
    } catch (cause) {
      report(callbackError(`codec.decode of the unsettled message ${sequence}`, cause));
      return [];
    }
  });
}

/** The progress of `decodeEach`. */
interface Decoding {
  /** The deliveries that are being passed to the application right now. Empty between two `deliver` events. */
  batch: readonly Delivery[];
  /** How many deliveries of `batch` have been handled, including the current one. */
  begun: number;
  /** The number of messages that the codec could not read. */
  undecoded: number;
}

/** Decodes each delivered message for `onMessage`. Skips and counts the messages that cannot be decoded. */
function decodeEach<Message>(
  group: Ordering,
  { codec, logger, onError }: ValueOptions,
  onMessage: (message: OpenedOrderingEvents<Message>['message']) => void,
): Readonly<Decoding> {
  const decoding: Decoding = { batch: [], begun: 0, undecoded: 0 };
  group.on('deliver', (deliveries) => {
    decoding.batch = deliveries;
    decoding.begun = 0;
    for (const delivery of deliveries) {
      decoding.begun++;
      let payload: Message;
      try {
        payload = decodeCopy(delivery.payload, codec) as Message;
      } catch (cause) {
        const { sender } = delivery;
        if (decoding.undecoded++ === 0) logger.log('warn', 'ordering.undecoded', { sender, cause: causeText(cause) });
        // Without `onError`, each report becomes a process warning. Report only the first failure in that case, so that
        // another member cannot flood this process with warnings.
        if (decoding.undecoded === 1 || onError !== undefined) {
          reporterOf({ onError })(callbackError(`codec.decode of a message from ${sender}`, cause));
        }
        continue;
      }
      onMessage({ ...delivery, payload });
    }
    decoding.batch = [];
  });
  return decoding;
}
