// Decides for a get (get-machine.ts) when a file server is too slow. `StallTimeout` says how long a server may be
// silent. `ServerSpeeds` finds a better server if the current one is still sending, but much more slowly than another
// is expected to. Servers send content in "frames" of up to 1 MiB, so speed is measured as the time of one frame.
import type { Millis } from '@grp/core';
import type { FileServer, ServerId } from '../model.ts';

/** The stall timeout is halved once the get has gone this many stall timeouts without a stall. */
const steadyFactor = 10;
const doublingsMax = 8;
/** A get leaves a slow server only for one that is expected to be more than this many times as fast. */
const fasterFactor = 4;
/** A get may abandon a frame that is still arriving once its server has been slow for this many times `stallMs`. */
export const switchAfterStalls = 10;

/**
 * How long a server may be silent before the get leaves it. The timeout doubles with each stall, so that a get still
 * succeeds if all servers are slow. It is halved only after a while without stalls, because the get would otherwise
 * leave slow servers over and over.
 */
export class StallTimeout {
  readonly #firstMs: Millis;
  /** Each stall raises this, and each steady period lowers it. */
  #stalls = 0;
  /** When the last stall happened, or when the timeout was last halved. */
  #steadySince: Millis = 0;

  constructor(firstMs: Millis) {
    this.#firstMs = firstMs;
  }

  get ms(): Millis {
    return this.#firstMs * 2 ** Math.min(this.#stalls, doublingsMax);
  }

  onStall(now: Millis): void {
    this.#stalls++;
    this.#steadySince = now;
  }

  onFrame(now: Millis): void {
    if (this.#stalls === 0 || now - this.#steadySince < steadyFactor * this.ms) return;
    this.#stalls--;
    this.#steadySince = now;
  }
}

/** How long a frame takes from each server, according to this get and to the client's earlier transfers. */
export class ServerSpeeds {
  readonly #stallMs: Millis;
  /** The client's estimate for a server, which is 0 unless the link to it is known to be slow. */
  readonly estimateMs: (server: FileServer) => Millis;
  /** For each server that this get has tried, how long its last frame took. Infinity if it has not sent a frame. */
  readonly #measuredMs = new Map<ServerId, Millis>();

  constructor(stallMs: Millis, estimateMs: (server: FileServer) => Millis = () => 0) {
    this.#stallMs = stallMs;
    this.estimateMs = estimateMs;
  }

  record({ id }: FileServer, frameMs: Millis): void {
    this.#measuredMs.set(id, frameMs);
  }

  isKnownSlow(server: FileServer): boolean {
    return this.estimateMs(server) > fasterFactor * this.#stallMs;
  }

  /**
   * Finds a server that is expected to need much less than `frameMs`. A server that is neither tried nor known to be
   * slow is assumed to be fast, so a long get tries each of them. If the client's own link is the cause, none is
   * faster, and the get stays at the last one.
   */
  fasterThan(frameMs: Millis, servers: readonly FileServer[]): FileServer | undefined {
    return servers.find((one) => fasterFactor * (this.#measuredMs.get(one.id) ?? this.estimateMs(one)) < frameMs);
  }

  /**
   * Finds a server for which it pays to abandon a partly received frame from `current`, which has been slow for
   * `slowMs`. The other server must be much faster, and not slow itself.
   *
   * For example, if a frame takes 8 s, the get switches after 1 s with the default settings. If the client's own link
   * is the cause, the next server is just as slow. The client then remembers both servers as slow, and later gets do
   * not switch to them.
   */
  worthAbandoning(current: FileServer, slowMs: Millis, servers: readonly FileServer[]): FileServer | undefined {
    if (slowMs < switchAfterStalls * this.#stallMs) return undefined;
    const fastMs = Math.min(this.#stallMs, this.estimateMs(current) / fasterFactor);
    return servers.find((one) => this.estimateMs(one) < fastMs);
  }
}
