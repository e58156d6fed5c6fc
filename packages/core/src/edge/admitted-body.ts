// Reads the body of an HTTP request within a `RequestAllowance`. The HTTP API and the JSON gateway of the etcd port
// pass their bodies through an `AdmittedBody` before they buffer and parse them.
import type { Clock } from '../ports.ts';
import { smallRequestBytes, type RequestAllowance } from './request-allowance.ts';

/** Why a body is refused: there is no room for it now, it exceeds `bytesMax`, or it exceeds `objectsMax`. */
export type BodyRefusal = 'busy' | 'too-large' | 'too-many-objects';

export interface AdmittedBodyOptions {
  /** Undefined if the bytes have been counted already. */
  readonly allowance: RequestAllowance | undefined;
  readonly clock: Clock;
  /** The header `content-length`. Without it, a large body reserves `bytesMax`. */
  readonly length: string | undefined;
  readonly bytesMax: number;
  /**
   * The limit on the characters `{` and `[`. Parsed, an empty object takes twenty times its length, so the size of a
   * body alone does not limit its memory.
   */
  readonly objectsMax?: number | undefined;
  readonly errorOf: (refusal: BodyRefusal) => Error;
  /** Called when the body turns out to be large, with a promise that resolves once it no longer waits for room. */
  readonly onLarge?: (waited: Promise<unknown>) => void;
}

/** The bytes of `{` and `[`. */
const openers = [0x7b, 0x5b];

export class AdmittedBody {
  readonly #options: AdmittedBodyOptions;
  #reservedBytes = 0;
  #isReleased = false;

  constructor(options: AdmittedBodyOptions) {
    this.#options = options;
  }

  /**
   * Yields the chunks of `body`, and waits for room once the body is large. A refused body is read to its end and
   * discarded, because a client that is still sending may not see the response.
   * @throws the result of `errorOf`
   */
  async *read<Chunk extends Uint8Array>(body: AsyncIterable<Chunk>): AsyncGenerator<Chunk, void, void> {
    const { bytesMax, objectsMax, errorOf, onLarge } = this.#options;
    let bytes = 0;
    let objects = 0;
    let refusal: BodyRefusal | undefined;
    for await (const chunk of body) {
      const wasSmall = bytes <= smallRequestBytes;
      bytes += chunk.length;
      if (bytes > bytesMax) throw errorOf('too-large');
      if (wasSmall && bytes > smallRequestBytes) {
        const reserving = this.#reserve();
        onLarge?.(reserving);
        if (!(await reserving)) refusal = 'busy';
      }
      if (refusal === undefined && objectsMax !== undefined) {
        objects += countOpeners(chunk);
        if (objects > objectsMax) refusal = 'too-many-objects';
      }
      if (refusal === undefined) yield chunk;
    }
    if (refusal !== undefined) throw errorOf(refusal);
  }

  /** Gives the room back. Call it when the request has been handled or has failed. It is idempotent. */
  release(): void {
    this.#isReleased = true;
    if (this.#reservedBytes > 0) this.#options.allowance?.free(this.#reservedBytes);
    this.#reservedBytes = 0;
  }

  async #reserve(): Promise<boolean> {
    const { allowance, clock, length, bytesMax } = this.#options;
    if (allowance === undefined) return true;
    const bytes = Math.min(Number(length ?? bytesMax), bytesMax);
    if (!(await allowance.reserve(bytes, clock))) return false;
    this.#reservedBytes = bytes;
    // The client may have disconnected during the wait.
    if (this.#isReleased) this.release();
    return !this.#isReleased;
  }
}

function countOpeners(chunk: Uint8Array): number {
  let count = 0;
  for (const opener of openers) {
    for (let at = chunk.indexOf(opener); at !== -1; at = chunk.indexOf(opener, at + 1)) count++;
  }
  return count;
}
