// Forwards the content of a put to the next server of a chain. In a chain, a client sends a large blob only to the
// first server, and each server passes it on to the next (docs/adr/0025-servers-pass-large-files-on.md).
//
// A `PutTransfer` creates a `Relay`, which sends a `relay` frame to the next server. That server accepts with a credit
// of 0 (see `FeedTransfer`), and then gets the data frames and the `finish` frame. The relay needs no flow control of
// its own, because the client sends only as much as every server of the chain has room for.
import type { Frame } from '../store/frame-buffers.ts';
import { bodies, encodeDataHead, kinds, type Kind, type RelayOrder } from './frames.ts';
import type { Connection } from './peer.ts';
import type { ServerParts } from './server-parts.ts';

interface Outgoing {
  readonly kind: Kind;
  readonly parts: readonly Uint8Array[];
  readonly onSent: () => void;
}

/** One hop of a chain. It reports no failures: the client notices when frames don't arrive, and sends them itself. */
export class Relay {
  readonly #parts: ServerParts;
  readonly #connection: Connection;
  readonly #request: number;
  /**
   * The frames that are held back until the next server accepts, and undefined from then on. The address comes from the
   * client, so this ensures that content goes only to a file server that has a put of this blob open.
   */
  #waiting: Outgoing[] | undefined = [];
  /** The number of frames that were passed to the session, and that it has not finished sending. */
  #unsentCount = 0;
  #isFinished = false;
  #isOver = false;

  /** @param order the body of the `relay` frame to send to the server at `address` */
  constructor(parts: ServerParts, address: string, order: RelayOrder) {
    this.#parts = parts;
    this.#connection = parts.peers.at(address).own();
    this.#request = this.#connection.begin({
      onFrame: ({ kind }) => (kind === kinds.credit ? this.#onAccepted() : this.#stop('refused')),
      onGone: () => this.#stop('gone'),
    });
    this.#connection.session.send(kinds.relay, this.#request, [bodies.relay.encode(order)]);
  }

  /** Forwards a frame, or stops the relay if memory is short. Either way, the frame's `onFree` is called once. */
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

  /**
   * Forwards the `finish` frame. From now on the relay ignores `cancel`, so it can outlive its put and send the rest.
   */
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

  /** Gives up. If frames are still being sent, the connection is closed, which releases their memory. */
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
