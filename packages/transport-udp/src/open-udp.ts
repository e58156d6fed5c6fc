import { isIP } from 'node:net';
import {
  causeText,
  Events,
  formatAddress,
  jsonCodec,
  loggerOf,
  parseAddress,
  type Address,
  type BandwidthMeter,
  type Cancel,
  type Codec,
} from '@grp/core';
import { canonicalHost, type Family } from './endpoints.ts';
import { networkError } from './errors.ts';
import { injectFaults, type Faults, type FaultSettings } from './faults.ts';
import { openNetwork, resolveAddress } from './network.ts';
import type { NetworkOptions } from './options.ts';

/** The options of `openUdp`. Only `bind` is required. */
export interface OpenUdpOptions extends NetworkOptions {
  /** Converts messages to bytes and back (default: JSON). */
  readonly codec?: Codec | undefined;
  /** Network faults from the start, such as `{ loss: 0.2 }`. */
  readonly faults?: Partial<FaultSettings> | undefined;
}

/** A UDP socket whose messages are values. */
export interface OpenedUdp<Message = unknown> extends AsyncDisposable {
  /** The address at which peers reach this socket. */
  readonly self: Address;
  /**
   * Sends one datagram to `host:port`. It can be lost, repeated or overtaken. A host name is looked up each time.
   * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN, NETWORK_DATAGRAM_TOO_LONG, NETWORK_CLOSED, and the errors of
   * the codec
   */
  send(to: string, message: Message): Promise<void>;
  /** Datagrams that the codec cannot decode are dropped and counted as `undecoded`. Errors of listeners are logged. */
  onMessage(listener: (message: Message, from: Address) => unknown): Cancel;
  /** Changes loss and delay, or blocks peers. */
  readonly faults: Faults;
  /** Counts sent, received and dropped datagrams. */
  readonly meter: BandwidthMeter;
  /** Releases the socket, so that the process can end. Can be called again. */
  close(): Promise<void>;
}

/**
 * Opens a UDP socket that sends and receives values.
 * @throws GrpError as `openNetwork`
 * @example
 * const udp = await openUdp<string>({ bind: '127.0.0.1:0' });
 * udp.onMessage((text, from) => console.log(`${from} says ${text}`));
 * await udp.send('127.0.0.1:7000', 'hello');
 * await udp.close();
 */
export async function openUdp<Message = unknown>(options: OpenUdpOptions): Promise<OpenedUdp<Message>> {
  const { codec = jsonCodec, faults: wanted, ...given } = options;
  const { clock } = given;
  const logger = loggerOf(given.logger);
  const network = await openNetwork(given);
  try {
    await network.streams.close();
    const { transport, faults, meter, self } = injectFaults(network, { ...wanted, clock });
    const family = isIP(parseAddress(self).host) as Family;
    const logError = (cause: unknown): void => logger.log('error', 'udp.listener', { message: causeText(cause) });
    const received = new Events<{ readonly message: Message; readonly from: Address }>(logError);
    let isClosed = false;
    transport.onReceive((from, payload) => {
      let message: Message;
      try {
        message = codec.decode(payload) as Message;
      } catch {
        return meter.drop('undecoded');
      }
      received.emit({ message, from });
    });
    const close = async (): Promise<void> => {
      isClosed = true;
      received.close();
      await transport.close();
    };
    return {
      self,
      faults,
      meter,
      async send(to, message) {
        const { host, port } = parseAddress(to);
        const payload = codec.encode(message);
        const context = { bytes: payload.length, max: transport.maxPayloadBytes };
        if (context.bytes > context.max) throw networkError('NETWORK_DATAGRAM_TOO_LONG', { context });
        const known = canonicalHost(host);
        const address = known === undefined ? await resolveAddress(to, { family }) : formatAddress(known, port);
        if (isClosed) throw networkError('NETWORK_CLOSED');
        transport.send(address, payload);
      },
      onMessage: (listener) =>
        received.on(({ message, from }) => void Promise.resolve(listener(message, from)).catch(logError)),
      close,
      [Symbol.asyncDispose]: close,
    };
  } catch (cause) {
    await network.close();
    throw cause;
  }
}
