// Decides which route the content of a large put takes to its file servers.
//
// A client that sends three replicas itself gets only a third of its link's speed. In a chain, it sends the content
// once, and each server relays it to the next (Ghemawat, Gobioff, Leung 2003 §3.2, and
// docs/adr/0025-servers-pass-large-files-on.md). The client still has a stream open to every server. Each server
// confirms on its own stream how many bytes it has "taken", and the client keeps each frame until then. A chain
// therefore affects only the speed of a put, and not its safety.
//
// A "put" writes one file, whose content the client reads from a "source" and sends in "frames" of a fixed size. A
// server's "window" is how many bytes may be sent to it beyond those that it has confirmed.
//
// The machine alternates between two routes:
// - `direct`: the client sends to each server itself, up to a fixed offset. It then links the servers that have reached
//   this offset into a chain. A put starts this way with a single frame, because the responses show which servers can
//   relay, which are fastest, and how long a frame takes.
// - `chain`: the client sends only to the first server. If a server fails, stalls or holds up the others, the machine
//   goes back to `direct` for some frames, and then tries to form a new chain.
//
// The machine does no I/O. `PutChain` in nodejs/client/put-chain.ts feeds it and performs its effects.
import { invariant, type Machine, type Millis, type Wake } from '@grp/core';

/** Options of `ChainMachine`. */
export interface ChainOptions {
  /** Content is sent in frames of this size. */
  readonly frameBytes: number;
  /** How long a server may be silent. Each timeout adds the estimated time of some frames to this. */
  readonly stallMs: Millis;
}

/** The inputs of `ChainMachine`. `stream` is the number of the put's stream to one server. */
export type ChainInput =
  | { readonly type: 'opened'; readonly stream: number }
  /**
   * The server has confirmed `bytes` in total, and accepts `windowBytes` beyond that. A window of 0 means that it
   * cannot be in a chain.
   */
  | { readonly type: 'taken'; readonly stream: number; readonly bytes: number; readonly windowBytes: number }
  /** The server has the whole content on disk. */
  | { readonly type: 'stored'; readonly stream: number }
  /** The stream has failed, or the put has closed it. */
  | { readonly type: 'lost'; readonly stream: number }
  /** How many bytes have been read from the source. */
  | { readonly type: 'source'; readonly bytes: number; readonly isEnded: boolean };

/** The effects of `ChainMachine`. The caller must perform them in order. */
export type ChainEffect =
  /**
   * The client may send content up to the offset `bytes` to this server. Until the first `allow`, it may send nothing.
   */
  | { readonly type: 'allow'; readonly stream: number; readonly bytes: number }
  /** From `offset` on, the client sends only to the first of these servers, and each server relays to the next. */
  | { readonly type: 'link'; readonly streams: readonly number[]; readonly offset: number }
  /** These servers stop relaying. The client itself sends each of them everything that it has not taken yet. */
  | { readonly type: 'unlink'; readonly streams: readonly number[] };

/** The stream of a put to one server. */
interface Stream {
  readonly number: number;
  /** How many bytes the server has confirmed, and when it last did so. */
  takenBytes: number;
  takenAt: Millis;
  /** Undefined until the server has responded. 0 if it cannot be in a chain. */
  windowBytes: number | undefined;
  /** The offset in the last `allow` effect. */
  allowedBytes: number;
  /**
   * Since when the client has been waiting for this server to confirm a frame or the end of the content. Undefined if
   * no confirmation is due.
   */
  owesSince: Millis | undefined;
}

/** The client itself sends each server the content up to `untilBytes`. Infinity means that no more chains are tried. */
interface Direct {
  readonly kind: 'direct';
  readonly untilBytes: number;
  /** When the first server had taken everything up to `untilBytes`. */
  reachedAt: Millis | undefined;
}

interface Chain {
  readonly kind: 'chain';
  /** The linked servers that have not finished yet, in the order in which the content passes through them. */
  streams: readonly Stream[];
  /** The offset at which the chain began. */
  readonly fromBytes: number;
  /**
   * Detects a server that is slow but not silent. It grows while `isBlocked` is true, and otherwise shrinks at the same
   * rate, down to 0. It was last updated at `countedAt`.
   */
  blockedMs: Millis;
  /** Whether a slow server was holding up a faster one at the end of the last step. */
  isBlocked: boolean;
  countedAt: Millis;
}

/**
 * After a chain has failed, or could not be formed, the client sends this many frames directly before it tries again.
 * This stretch is called a "pause", although content keeps flowing. It doubles with each further failure.
 */
const pauseFramesMin = 8;
/** If a chain lasts for this many frames, it has proved useful, and the pause after it is reset to `pauseFramesMin`. */
const provenFrames = 64;
/**
 * A server may be silent for `stallMs` plus the time of this many frames, because a frame may need three hops to reach
 * it.
 */
const timeoutFrames = 3;
/**
 * Replaces `timeoutFrames` for a chain's first frame, which also waits for two new connections, their handshakes and
 * TCP's slow start.
 */
const startFrames = 12;

/** Routes the content of one put, either directly to each server or through a chain of servers. */
export class ChainMachine implements Machine<ChainInput, ChainEffect> {
  readonly #options: ChainOptions;
  readonly #streams = new Map<number, Stream>();
  #route: Direct | Chain;
  #source = { bytes: 0, isEnded: false };
  /** How many frames to send directly after the next failure. */
  #pauseFrames = pauseFramesMin;
  /**
   * An estimate of the time that a frame takes: the longest wait for a confirmation, decaying by 5% with each new one.
   */
  #frameMs: Millis = 0;
  #effects: ChainEffect[] = [];

  constructor(options: ChainOptions) {
    this.#options = options;
    this.#route = direct(options.frameBytes);
  }

  step(inputs: readonly (ChainInput | Wake)[], now: Millis): readonly ChainEffect[] {
    this.#effects = [];
    for (const input of inputs) this.#handleInput(input, now);
    if (this.#route.kind === 'direct') this.#tryToLink(this.#route, now);
    else this.#checkChain(this.#route, now);
    for (const stream of this.#streams.values()) this.#updateAllowance(stream, now);
    if (this.#route.kind === 'chain') this.#route.isBlocked = this.#isBlocked(this.#route);
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    const at = this.#route.kind === 'direct' ? this.#linkDeadline(this.#route) : this.#brokenAt(this.#route);
    return at === Infinity ? undefined : at;
  }

  #handleInput(input: ChainInput | Wake, now: Millis): void {
    switch (input.type) {
      case 'opened':
        this.#streams.set(input.stream, newStream(input.stream, now));
        return;
      case 'taken':
        return this.#onTaken(input, now);
      case 'stored':
      case 'lost':
        return this.#onEnded(input.stream, input.type === 'lost');
      case 'source':
        invariant(input.bytes >= this.#source.bytes, 'a source only grows');
        this.#source = input;
        return;
      case 'wake':
    }
  }

  #onTaken({ stream: number, bytes, windowBytes }: Extract<ChainInput, { type: 'taken' }>, now: Millis): void {
    const stream = this.#streams.get(number);
    if (stream === undefined || bytes <= stream.takenBytes) return;
    this.#frameMs = Math.max(0.95 * this.#frameMs, now - (stream.owesSince ?? now));
    stream.takenBytes = bytes;
    stream.takenAt = now;
    stream.windowBytes = windowBytes;
    stream.owesSince = undefined;
  }

  /**
   * Removes a stream that has ended. A lost server breaks the chain. A server that has stored the blob does not,
   * because it still relays the rest of the content.
   */
  #onEnded(number: number, isLost: boolean): void {
    const stream = this.#streams.get(number);
    this.#streams.delete(number);
    const route = this.#route;
    if (stream === undefined || route.kind !== 'chain' || !route.streams.includes(stream)) return;
    route.streams = route.streams.filter((other) => other !== stream);
    if (isLost || route.streams.length === 0) this.#unlink(route);
  }

  /** Forms a chain of the servers that have reached `untilBytes`, with the fastest server first. */
  #tryToLink(route: Direct, now: Millis): void {
    const { untilBytes } = route;
    const all = [...this.#streams.values()];
    const linkable = all.filter(({ windowBytes }) => windowBytes !== 0);
    const isAllSent = this.#source.isEnded && this.#source.bytes <= untilBytes;
    // Give up on chains if no content is left for one, or if fewer than two servers could be linked.
    if (isAllSent || (linkable.length < 2 && all.some(({ takenBytes }) => takenBytes > 0))) {
      this.#route = direct(Infinity);
      return;
    }

    if (all.some(({ takenBytes }) => takenBytes >= untilBytes)) route.reachedAt ??= now;
    const ready = linkable.filter(({ takenBytes }) => takenBytes === untilBytes);
    // Once the first server is ready, wait a limited time for the others. Those that are late stay outside the chain.
    if (route.reachedAt === undefined || (ready.length < linkable.length && now < this.#linkDeadline(route))) return;
    if (ready.length < 2) return this.#fallBackToDirect(untilBytes);

    const streams = ready.toSorted((a, b) => a.takenAt - b.takenAt);
    this.#route = { kind: 'chain', streams, fromBytes: untilBytes, blockedMs: 0, isBlocked: false, countedAt: now };
    this.#effects.push({ type: 'link', streams: streams.map(({ number }) => number), offset: untilBytes });
  }

  /** When to stop waiting for the remaining servers to reach `untilBytes`. Infinity until the first one has. */
  #linkDeadline({ reachedAt = Infinity }: Direct): Millis {
    return reachedAt + this.#timeoutMs(timeoutFrames);
  }

  /** Updates `blockedMs`, and dissolves the chain if its deadline has passed. */
  #checkChain(chain: Chain, now: Millis): void {
    const isBroken = this.#brokenAt(chain) <= now;
    chain.blockedMs = Math.max(0, chain.blockedMs + (chain.isBlocked ? 1 : -1) * (now - chain.countedAt));
    chain.countedAt = now;
    if (isBroken) this.#unlink(chain);
  }

  /**
   * The time at which the chain is given up, because a server has been silent or has held up the others for too long.
   */
  #brokenAt({ streams, fromBytes, isBlocked, blockedMs, countedAt }: Chain): Millis {
    const isStarting = streams.some(({ takenBytes }) => takenBytes === fromBytes);
    const timeoutMs = this.#timeoutMs(isStarting ? startFrames : timeoutFrames);
    const silentAt = Math.min(...streams.map(({ owesSince = Infinity }) => owesSince)) + timeoutMs;
    // While the chain stays blocked, `blockedMs` keeps growing, and reaches the timeout after `timeoutMs - blockedMs`.
    return Math.min(silentAt, isBlocked ? countedAt + timeoutMs - blockedMs : Infinity);
  }

  /**
   * Whether more content is available and a server is ready for it, but cannot get it because another server's window
   * is full.
   */
  #isBlocked({ streams }: Chain): boolean {
    return streams.some(
      ({ takenBytes, allowedBytes }) =>
        allowedBytes < this.#source.bytes && takenBytes + this.#options.frameBytes > allowedBytes,
    );
  }

  #timeoutMs(frames: number): Millis {
    return this.#options.stallMs + frames * this.#frameMs;
  }

  /** Dissolves the chain, and goes back to the direct route. */
  #unlink({ streams, fromBytes }: Chain): void {
    const { bytes } = this.#source;
    if (bytes - fromBytes >= provenFrames * this.#options.frameBytes) this.#pauseFrames = pauseFramesMin;
    this.#effects.push({ type: 'unlink', streams: streams.map(({ number }) => number) });
    this.#fallBackToDirect(bytes);
  }

  /** Switches to the direct route for `#pauseFrames` frames after `fromBytes`, and doubles the next such pause. */
  #fallBackToDirect(fromBytes: number): void {
    this.#route = direct(fromBytes + this.#pauseFrames * this.#options.frameBytes);
    this.#pauseFrames *= 2;
  }

  /** Updates how much may be sent to a server, and starts or stops the clock that measures its silence. */
  #updateAllowance(stream: Stream, now: Millis): void {
    const bytes = allowedBytesOf(this.#route, stream);
    if (bytes !== stream.allowedBytes) this.#effects.push({ type: 'allow', stream: stream.number, bytes });
    stream.allowedBytes = bytes;
    const { bytes: sourceBytes, isEnded } = this.#source;
    const nextBytes = Math.min(sourceBytes, stream.takenBytes + this.#options.frameBytes);
    // A response is due only if the server's next frame may be sent, and that frame exists or the content has ended.
    const owes = nextBytes <= bytes && (isEnded || nextBytes > stream.takenBytes);
    stream.owesSince = owes ? (stream.owesSince ?? now) : undefined;
  }
}

function direct(untilBytes: number): Direct {
  return { kind: 'direct', untilBytes, reachedAt: undefined };
}

function newStream(number: number, now: Millis): Stream {
  return { number, takenBytes: 0, takenAt: now, windowBytes: undefined, allowedBytes: 0, owesSince: undefined };
}

/**
 * The offset up to which content may be sent to a server. A chain gets only what all its servers have room for, so they
 * need no flow control between them. Servers outside the chain are not limited here.
 */
function allowedBytesOf(route: Direct | Chain, stream: Stream): number {
  if (route.kind === 'direct') return route.untilBytes;
  if (!route.streams.includes(stream)) return Infinity;
  return Math.min(...route.streams.map(({ takenBytes, windowBytes = 0 }) => takenBytes + windowBytes));
}
