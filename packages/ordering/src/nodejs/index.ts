import { isIP } from 'node:net';
import {
  causeText,
  defined,
  Events,
  jsonCodec,
  loggerOf,
  parseAddress,
  type Address,
  type Cancel,
  type Codec,
  type Logger,
} from '@grp/core';
import { openLinks, type OpenLinksOptions } from '@grp/link/node';
import { resolveAddress } from '@grp/transport-udp';
import type { Delivery, Order, Ordering, OrderingEvents, OrderingMemberInput } from '../api.ts';
import { createOrdering, orderingError, type OrderingOptions } from '../create-ordering.ts';

/** A member of a view: `host:port`, or that with the `id` which it was opened with. */
export type OpenedOrderingMember = string | OrderingMemberInput;

/** The options of `openOrdering`. Only `bind` is required. */
export interface OpenOrderingOptions
  extends Omit<OpenLinksOptions, 'config' | 'streams'>, Pick<OrderingOptions, 'sequencer' | 'config'> {
  /** Default `total`. All members need the same. */
  readonly order?: Order | undefined;
  /** The members of view 1, including this one. Without them, messages wait for `setView`. */
  readonly members?: readonly OpenedOrderingMember[] | undefined;
  /** Default: the address. A member that can restart at the same address needs a new id for each start. */
  readonly id?: string | undefined;
  /** Converts messages to bytes and back (default: JSON). */
  readonly codec?: Codec | undefined;
}

/** The events of `Ordering`, with one decoded `message` in place of each delivery. */
export interface OpenedOrderingEvents<Message> extends Omit<OrderingEvents, 'deliver'> {
  readonly message: Omit<Delivery, 'payload'> & { readonly payload: Message };
}

/** A member with its own socket, whose messages are values. */
export interface OpenedOrdering<Message = unknown>
  extends Omit<Ordering, 'send' | 'setView' | 'on' | 'close'>, AsyncDisposable {
  /** As `Ordering.send`. Also throws the errors of the codec. */
  send(message: Message): boolean;
  /**
   * As `Ordering.setView`. Resolves when the host names have been looked up and the change has begun.
   * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN, ORDERING_VIEW_INVALID, ORDERING_CLOSED
   */
  setView(view: { readonly number: number; readonly members: readonly OpenedOrderingMember[] }): Promise<void>;
  on<Name extends keyof OpenedOrderingEvents<Message>>(
    event: Name,
    listener: (value: OpenedOrderingEvents<Message>[Name]) => void,
  ): Cancel;
  /** Ends at once and releases the socket, so that the process can end. Can be called again. */
  close(): Promise<void>;
}

/**
 * Opens a UDP socket and creates a member of an ordered group on it.
 * @throws GrpError as `openLinks`, `createOrdering` and `setView`
 * @example
 * const group = await openOrdering<string>({ bind: '10.0.0.1:7100', members: ['10.0.0.1:7100', '10.0.0.2:7100'] });
 * group.on('message', ({ sender, payload }) => console.log(sender, payload));
 * group.send('hello');
 * await group.settled();
 * await group.close();
 */
export async function openOrdering<Message = unknown>(options: OpenOrderingOptions): Promise<OpenedOrdering<Message>> {
  const { order = 'total', sequencer, config, members, id, codec = jsonCodec, ...given } = options;
  const { clock } = given;
  const logger = loggerOf(given.logger);
  const links = await openLinks(given);
  let group: Ordering | undefined;
  const close = async (): Promise<void> => {
    group?.close();
    await links.close();
  };
  try {
    const self = { id: id ?? links.self, address: links.self };
    const defer = (callback: () => void): void => void setImmediate(callback);
    group = createOrdering({ order, sequencer, config, self, links, logger, defer, ...defined({ clock }) });
    if (members !== undefined) {
      const first = await resolveMembers(members, links.self);
      if (!first.some((member) => member.id === self.id && member.address === self.address)) {
        const reason = `it does not contain this member (id ${self.id}, address ${self.address})`;
        const hint = 'Add it to `members`. If the others reach it at another address, set `advertise`.';
        throw orderingError('ORDERING_VIEW_INVALID', { context: { number: 1, reason }, hint });
      }
      group.setView({ number: 1, members: first });
    }
    return withValues(group, { codec, logger, close });
  } catch (cause) {
    await close();
    throw cause;
  }
}

function resolveMembers(members: readonly OpenedOrderingMember[], self: Address): Promise<OrderingMemberInput[]> {
  const family = isIP(parseAddress(self).host) === 6 ? 6 : 4;
  return Promise.all(
    members.map(async (member) => {
      const address = await resolveAddress(typeof member === 'string' ? member : member.address, { family });
      return { id: typeof member === 'string' ? address : member.id, address };
    }),
  );
}

interface ValueOptions {
  readonly codec: Codec;
  readonly logger: Logger;
  readonly close: () => Promise<void>;
}

function withValues<Message>(group: Ordering, { codec, logger, close }: ValueOptions): OpenedOrdering<Message> {
  type Own = OpenedOrderingEvents<Message>;
  const messages = new Events<Own['message']>((cause) =>
    logger.log('error', 'ordering.listener', { cause: causeText(cause) }),
  );
  let undecoded = 0;
  group.on('deliver', (deliveries) => {
    for (const delivery of deliveries) {
      let payload: Message;
      try {
        payload = codec.decode(delivery.payload) as Message;
      } catch (cause) {
        if (undecoded++ === 0)
          logger.log('warn', 'ordering.undecoded', { sender: delivery.sender, cause: causeText(cause) });
        continue;
      }
      messages.emit({ ...delivery, payload });
    }
  });
  return {
    self: group.self,
    order: group.order,
    get status() {
      return group.status;
    },
    get view() {
      return group.view;
    },
    send: (message) => group.send(codec.encode(message)),
    async setView({ number, members }) {
      group.setView({ number, members: await resolveMembers(members, group.self.address) });
    },
    on: (event, listener) =>
      event === 'message'
        ? messages.on(listener as (value: Own['message']) => void)
        : group.on(event, listener as (value: unknown) => void),
    hold: (isHeld) => group.hold(isHeld),
    settled: (options) => group.settled(options),
    statistics() {
      const statistics = group.statistics();
      return undecoded === 0 ? statistics : { ...statistics, refused: { ...statistics.refused, undecoded } };
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}
