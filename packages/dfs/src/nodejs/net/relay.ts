import type { Frame } from '../store/frame-buffers.ts';
import { bodies, encodeDataHead, kinds, type Kind, type RelayOrder } from './frames.ts';
import type { Connection } from './peer.ts';
import type { ServerParts } from './server-parts.ts';

interface Outgoing {
  readonly kind: Kind;
  readonly parts: readonly Uint8Array[];
  readonly onSent: () => void;
}

/**
 * Passes the frames of a put on to the next server of its chain. It reports nothing: if the frames do not arrive, the
 * client sends them itself.
 */
export class Relay {
  readonly #parts: ServerParts;
  readonly #connection: Connection;
  readonly #request: number;
  /** Frames wait until the next server has accepted, so that only a file server with this put ever gets content. */
  #waiting: Outgoing[] | undefined = [];
  #unsentCount = 0;
  #isFinished = false;
  #isOver = false;

  /** @param order for the server at `address` */
  constructor(parts: ServerParts, address: string, order: RelayOrder) {
    this.#parts = parts;
    this.#connection = parts.peers.at(address).own();
    this.#request = this.#connection.begin({
      onFrame: ({ kind }) => (kind === kinds.credit ? this.#onAccepted() : this.#stop('refused')),
      onGone: () => this.#stop('gone'),
    });
    this.#connection.session.send(kinds.relay, this.#request, [bodies.relay.encode(order)]);
  }

  /** Calls `onFree` of the frame once. */
  data({ crc, parts, bytes, onFree }: Frame, index: number): void {
    const { budget, count } = this.#parts;
    if (!budget.mayRelay(bytes)) this.#stop('busy');
    if (this.#isOver) return onFree?.();
    const release = budget.takeRelayed(bytes);
    count('relay-bytes', bytes);
    const onSent = (): void => {
      release();
      onFree?.();
    };
    this.#send({ kind: kinds.data, parts: [encodeDataHead(crc, index), ...parts], onSent });
  }

  /** From now on, the relay outlasts its put, and ends when everything is sent. */
  finish(body: Uint8Array): void {
    if (this.#isOver) return;
    this.#isFinished = true;
    this.#send({ kind: kinds.finish, parts: [body], onSent: () => this.#end('done') });
  }

  cancel(): void {
    if (!this.#isFinished) this.#stop('cancelled');
  }

  #onAccepted(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    for (const frame of waiting) this.#send(frame);
  }

  #send(frame: Outgoing): void {
    if (this.#waiting !== undefined) return void this.#waiting.push(frame);
    this.#unsentCount++;
    this.#connection.session.send(frame.kind, this.#request, frame.parts, () => {
      this.#unsentCount--;
      frame.onSent();
    });
  }

  #stop(reason: string): void {
    if (this.#isOver) return;
    this.#end(reason);
    if (this.#unsentCount > 0) this.#connection.discard();
    else this.#connection.session.send(kinds.cancel, this.#request);
    for (const { onSent } of this.#waiting?.splice(0) ?? []) onSent();
  }

  #end(reason: string): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#parts.count(`relay-${reason}`);
    this.#connection.end(this.#request);
  }
}
