import type { Address, Cancel, Transport } from '@grp/core';
import { warnOfUnknown } from './warnings.ts';

/** Sends objects instead of bytes, by reference. An object must not be changed after it was sent. */
export interface TypedTransport<Message> {
  readonly self: Address;
  send(to: Address, message: Message): void;
  /** `onProgress` is called for each part of a long message before its last. */
  onReceive(
    listener: (from: Address, message: Message) => void,
    onProgress?: (from: Address, message: Message) => void,
  ): Cancel;
}

const serialBytes = 8;

/**
 * Lets protocol machines exchange typed messages without a codec over the simulated network with its faults. A
 * message takes `sizeOf(message)` bytes of a link (default and at least 8). A long one travels as several datagrams, and
 * arrives if the last of them does. All nodes of one world share one of these; it keeps the last `keepMax` messages
 * (default 1,048,576), and an older one counts as lost.
 */
export class TypedMessages<Message> {
  readonly #keepMax: number;
  readonly #messages = new Map<number, Message>();
  readonly #sizeOf: ((message: Message) => number) | undefined;
  #serial = 0;

  constructor(options: { readonly keepMax?: number; readonly sizeOf?: (message: Message) => number } = {}) {
    warnOfUnknown('TypedMessages', options, ['keepMax', 'sizeOf']);
    this.#keepMax = options.keepMax ?? 1_048_576;
    this.#sizeOf = options.sizeOf;
  }

  over(transport: Transport): TypedTransport<Message> {
    return {
      self: transport.self,
      send: (to, message) => {
        const serial = this.#serial++;
        this.#messages.set(serial, message);
        this.#messages.delete(serial - this.#keepMax);

        const { maxPayloadBytes } = transport;
        let bytes = this.#sizeOf?.(message) ?? 0;
        // The parts before the last have a half added to their serial.
        for (; bytes > maxPayloadBytes; bytes -= maxPayloadBytes) {
          transport.send(to, datagram(serial + 0.5, maxPayloadBytes));
        }
        transport.send(to, datagram(serial, bytes));
      },
      onReceive: (listener, onProgress) =>
        transport.onReceive((from, payload) => {
          const serial = new DataView(payload.buffer, payload.byteOffset).getFloat64(0);
          const message = this.#messages.get(Math.floor(serial));
          if (message !== undefined) (Number.isInteger(serial) ? listener : onProgress)?.(from, message);
        }),
    };
  }
}

function datagram(serial: number, bytes: number): Uint8Array {
  const payload = new Uint8Array(Math.max(serialBytes, bytes));
  new DataView(payload.buffer).setFloat64(0, serial);
  return payload;
}
