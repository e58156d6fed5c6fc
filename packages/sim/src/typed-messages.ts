import type { Address, Cancel, Transport } from '@grp/core';
import { checkOptions, is } from '@grp/core/internal';

/**
 * A transport for objects instead of bytes. The receiver gets the very same object, so do not change it after sending.
 */
export interface TypedTransport<Message> {
  readonly self: Address;
  send(to: Address, message: Message): void;
  /**
   * Sets the listener for incoming messages. If a message is split into several datagrams, `onProgress` is called for
   * each datagram but the last, and `listener` for the last.
   */
  onReceive(
    listener: (from: Address, message: Message) => void,
    onProgress?: (from: Address, message: Message) => void,
  ): Cancel;
}

const serialBytes = 8;

/**
 * Lets a test send typed messages over the simulated network, with all its faults, without writing a codec. The message
 * itself stays in this object, and the datagram carries only its serial number. All nodes of a world must therefore
 * share one instance.
 *
 * A message uses `sizeOf(message)` bytes of the link's bandwidth (default 8, which is also the minimum). A message that
 * is too long for one datagram is sent as several, and it is delivered if the last datagram arrives.
 *
 * Only the latest `keepMax` messages are kept (default 1,048,576). An older message that is still in flight is lost.
 */
export class TypedMessages<Message> {
  readonly #keepMax: number;
  readonly #messages = new Map<number, Message>();
  readonly #sizeOf: ((message: Message) => number) | undefined;
  #serial = 0;

  constructor(options: { readonly keepMax?: number; readonly sizeOf?: (message: Message) => number } = {}) {
    const checks = { keepMax: is.whole({ max: Infinity }), sizeOf: is.function };
    const { keepMax = 1_048_576, sizeOf } = checkOptions('TypedMessages', options, checks);
    this.#keepMax = keepMax;
    this.#sizeOf = sizeOf;
  }

  /** Wraps the transport of one node, so that it sends and receives typed messages. */
  over(transport: Transport): TypedTransport<Message> {
    return {
      self: transport.self,
      send: (to, message) => {
        const serial = this.#serial++;
        this.#messages.set(serial, message);
        this.#messages.delete(serial - this.#keepMax);

        const { maxPayloadBytes } = transport;
        let bytes = this.#sizeOf?.(message) ?? 0;
        // Every datagram but the last carries `serial + 0.5`, which tells the receiver that more is to come.
        for (; bytes > maxPayloadBytes; bytes -= maxPayloadBytes) {
          transport.send(to, datagram(serial + 0.5, maxPayloadBytes));
        }
        transport.send(to, datagram(serial, bytes));
      },
      onReceive: (listener, onProgress) =>
        transport.onReceive((from, payload) => {
          const serial = new DataView(payload.buffer, payload.byteOffset).getFloat64(0);
          const message = this.#messages.get(Math.floor(serial));
          if (message === undefined) return;
          const callback = Number.isInteger(serial) ? listener : onProgress;
          callback?.(from, message);
        }),
    };
  }
}

/** Creates a payload that holds the serial number, padded with zeros to `bytes`. */
function datagram(serial: number, bytes: number): Uint8Array {
  const payload = new Uint8Array(Math.max(serialBytes, bytes));
  new DataView(payload.buffer).setFloat64(0, serial);
  return payload;
}
