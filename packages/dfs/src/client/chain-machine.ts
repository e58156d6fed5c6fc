import { invariant, type Machine, type Millis, type Wake } from '@grp/core';

/** Options of `ChainMachine`. */
export interface ChainOptions {
  /** Content is sent in frames of this size. */
  readonly frameBytes: number;
  /** As `ClientConfig.stallMs`. */
  readonly stallMs: Millis;
}

/** The inputs of the machine of a chain. */
export type ChainInput =
  | { readonly type: 'opened'; readonly stream: number }
  /** The server has taken `bytes` so far. `windowBytes`: how much more it accepts; 0: it cannot be in a chain. */
  | { readonly type: 'taken'; readonly stream: number; readonly bytes: number; readonly windowBytes: number }
  | { readonly type: 'stored'; readonly stream: number }
  /** The stream has failed, or the put has closed it. */
  | { readonly type: 'lost'; readonly stream: number }
  /** How many bytes have been read from the source. */
  | { readonly type: 'source'; readonly bytes: number; readonly isEnded: boolean };

/** The effects that the machine of a chain asks for, in order. */
export type ChainEffect =
  /** Content up to this offset may be sent to the server. Before the first of these, none may. */
  | { readonly type: 'allow'; readonly stream: number; readonly bytes: number }
  /** From `offset` on, only the first of these servers gets the content. Each passes it on to the next one. */
  | { readonly type: 'link'; readonly streams: readonly number[]; readonly offset: number }
  /** These servers pass nothing on, and get everything that they have not taken from the client. */
  | { readonly type: 'unlink'; readonly streams: readonly number[] };

/** The stream of a put to one server. */
interface Stream {
  readonly number: number;
  takenBytes: number;
  takenAt: Millis;
  /** Undefined: the server has not responded yet. */
  windowBytes: number | undefined;
  allowedBytes: number;
  /** Since when it has had content or the end of it to respond to, without responding. */
  owesSince: Millis | undefined;
}

/** The client sends the content before `untilBytes` to each server. `reachedAt`: when the first one had taken it. */
interface Direct {
  readonly kind: 'direct';
  readonly untilBytes: number;
  reachedAt: Millis | undefined;
}

interface Chain {
  readonly kind: 'chain';
  /** The head first. */
  streams: readonly Stream[];
  readonly fromBytes: number;
  /** How much longer the fastest server has waited for the slowest one than it has worked, until `countedAt`. */
  blockedMs: Millis;
  isBlocked: boolean;
  countedAt: Millis;
}

/** After a chain has failed, the client sends this many frames itself. The number doubles with each further failure. */
const pauseFramesMin = 8;
/** A chain that has transferred this many frames has worked, so the pause after it is the shortest again. */
const provenFrames = 64;
/** A server may be silent for `stallMs` and the time of so many frames: it can be the third one that gets a frame. */
const timeoutFrames = 3;
/** The same for the first frame of a chain, which waits for two new connections, their handshakes and TCP's slow start. */
const startFrames = 12;

/**
 * Decides which way the content of a large put takes. In a chain, the client sends it once, and each server passes it on
 * to the next one (Ghemawat, Gobioff, Leung 2003 §3.2). Every server still acknowledges to the client, which keeps each
 * frame until then. So a chain changes only the speed: if a server fails, stalls or is slow, the client sends the
 * missing frames itself, and later links the servers that keep up. The first frame goes to each server, and its
 * responses show their versions, their order and the time that a frame takes.
 */
export class ChainMachine implements Machine<ChainInput, ChainEffect> {
  readonly #options: ChainOptions;
  readonly #streams = new Map<number, Stream>();
  #route: Direct | Chain;
  #source = { bytes: 0, isEnded: false };
  #pauseFrames = pauseFramesMin;
  /** The longest recent time that a server has needed for its next response. */
  #frameMs: Millis = 0;
  #effects: ChainEffect[] = [];

  constructor(options: ChainOptions) {
    this.#options = options;
    this.#route = direct(options.frameBytes);
  }

  step(inputs: readonly (ChainInput | Wake)[], now: Millis): readonly ChainEffect[] {
    this.#effects = [];
    for (const input of inputs) this.#take(input, now);
    if (this.#route.kind === 'direct') this.#gather(this.#route, now);
    else this.#watch(this.#route, now);
    for (const stream of this.#streams.values()) this.#allow(stream, now);
    if (this.#route.kind === 'chain') this.#route.isBlocked = this.#isBlocked(this.#route);
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    const at = this.#route.kind === 'direct' ? this.#gatheredAt(this.#route) : this.#brokenAt(this.#route);
    return at === Infinity ? undefined : at;
  }

  #take(input: ChainInput | Wake, now: Millis): void {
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

  /** A server that has stored the blob still passes on the rest of it. */
  #onEnded(number: number, isLost: boolean): void {
    const stream = this.#streams.get(number);
    this.#streams.delete(number);
    const route = this.#route;
    if (stream === undefined || route.kind !== 'chain' || !route.streams.includes(stream)) return;
    route.streams = route.streams.filter((other) => other !== stream);
    if (isLost || route.streams.length === 0) this.#unlink(route);
  }

  /** Links the servers that have taken all that the client has sent, the fastest first. */
  #gather(route: Direct, now: Millis): void {
    const { untilBytes } = route;
    const all = [...this.#streams.values()];
    const able = all.filter(({ windowBytes }) => windowBytes !== 0);
    const isAllSent = this.#source.isEnded && this.#source.bytes <= untilBytes;
    if (isAllSent || (able.length < 2 && all.some(({ takenBytes }) => takenBytes > 0))) {
      this.#route = direct(Infinity);
      return;
    }
    if (all.some(({ takenBytes }) => takenBytes >= untilBytes)) route.reachedAt ??= now;
    const ready = able.filter(({ takenBytes }) => takenBytes === untilBytes);
    if (route.reachedAt === undefined || (ready.length < able.length && now < this.#gatheredAt(route))) return;
    if (ready.length < 2) return this.#pause(untilBytes);
    const streams = ready.toSorted((a, b) => a.takenAt - b.takenAt);
    this.#route = { kind: 'chain', streams, fromBytes: untilBytes, blockedMs: 0, isBlocked: false, countedAt: now };
    this.#effects.push({ type: 'link', streams: streams.map(({ number }) => number), offset: untilBytes });
  }

  #gatheredAt({ reachedAt = Infinity }: Direct): Millis {
    return reachedAt + this.#timeoutMs(timeoutFrames);
  }

  #watch(chain: Chain, now: Millis): void {
    const isBroken = this.#brokenAt(chain) <= now;
    chain.blockedMs = Math.max(0, chain.blockedMs + (chain.isBlocked ? 1 : -1) * (now - chain.countedAt));
    chain.countedAt = now;
    if (isBroken) this.#unlink(chain);
  }

  /** When a server has been silent for too long, or has kept the others waiting for too long. */
  #brokenAt({ streams, fromBytes, isBlocked, blockedMs, countedAt }: Chain): Millis {
    const isStarting = streams.some(({ takenBytes }) => takenBytes === fromBytes);
    const timeoutMs = this.#timeoutMs(isStarting ? startFrames : timeoutFrames);
    const silentAt = Math.min(...streams.map(({ owesSince = Infinity }) => owesSince)) + timeoutMs;
    return Math.min(silentAt, isBlocked ? countedAt + timeoutMs - blockedMs : Infinity);
  }

  /** A server has taken everything, and gets no more because the window of another one is full. */
  #isBlocked({ streams }: Chain): boolean {
    return streams.some(
      ({ takenBytes, allowedBytes }) =>
        allowedBytes < this.#source.bytes && takenBytes + this.#options.frameBytes > allowedBytes,
    );
  }

  #timeoutMs(frames: number): Millis {
    return this.#options.stallMs + frames * this.#frameMs;
  }

  #unlink({ streams, fromBytes }: Chain): void {
    const { bytes } = this.#source;
    if (bytes - fromBytes >= provenFrames * this.#options.frameBytes) this.#pauseFrames = pauseFramesMin;
    this.#effects.push({ type: 'unlink', streams: streams.map(({ number }) => number) });
    this.#pause(bytes);
  }

  #pause(fromBytes: number): void {
    this.#route = direct(fromBytes + this.#pauseFrames * this.#options.frameBytes);
    this.#pauseFrames *= 2;
  }

  #allow(stream: Stream, now: Millis): void {
    const bytes = allowedBytesOf(this.#route, stream);
    if (bytes !== stream.allowedBytes) this.#effects.push({ type: 'allow', stream: stream.number, bytes });
    stream.allowedBytes = bytes;
    const { bytes: sourceBytes, isEnded } = this.#source;
    const nextBytes = Math.min(sourceBytes, stream.takenBytes + this.#options.frameBytes);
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

/** The head of a chain gets only what all its servers have room for. So they need no flow control between them. */
function allowedBytesOf(route: Direct | Chain, stream: Stream): number {
  if (route.kind === 'direct') return route.untilBytes;
  if (!route.streams.includes(stream)) return Infinity;
  return Math.min(...route.streams.map(({ takenBytes, windowBytes = 0 }) => takenBytes + windowBytes));
}
