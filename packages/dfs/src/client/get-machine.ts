import { FailoverBackoff, type Machine, type Millis, type Wake } from '@grp/core';
import type { FoundReply, MetaReply, MetaRequest } from '../messages.ts';
import type { FileServer, Manifest, ServerId, BlobId } from '../model.ts';
import { inlineBytesMax } from '../meta/inline-content.ts';
import { finalFailure, type Failure } from './failure.ts';
import type { ClientConfig } from '../config.ts';

/**
 * `finding`: the lookup runs. `taking`: the caller checks content that came with the lookup. `digesting`: it computes
 * the SHA-256 of the whole file. `checking`: the get is done, and waits for the check of a second replica. `supplying`:
 * the caller reads the parts of an object, each with a get that has its own deadlines.
 */
type Phase = 'idle' | 'finding' | 'taking' | 'supplying' | 'reading' | 'digesting' | 'checking' | 'closed';

interface Read {
  readonly number: number;
  readonly from: FileServer;
  /** The bytes that the consumer had received before. */
  readonly startedAt: number;
}

// The stall time halves when data has arrived without a stall for this many stall times.
const steadyFactor = 10;
/** How often the stall time doubles at most. */
const stallDoublingsMax = 8;
/** After so many rounds in which no holder had a good replica, all servers are asked. One round may overlap a move of the replicas. */
const emptyRoundsMax = 2;
/** A get leaves a slow server for one that may be so many times faster, if so many frames are left. */
const fasterFactor = 4;
const framesLeftMin = 4;
/** After so many stall times at a server that is slow but advances, a get tries another one. */
export const switchAfterStalls = 10;
const goneProblem = 'its content is gone: all file servers run, and none has a good replica';

/**
 * One get: a linearizable lookup, then the bytes from the nearest server. If this server fails or stalls, the next one
 * continues at the same offset. Meanwhile a second server checks its replica. After the first byte, the version never
 * changes. A small file comes with the response to the lookup.
 */
export class GetMachine implements Machine<GetInput, GetEffect> {
  readonly #options: GetOptions;
  readonly #backoff: FailoverBackoff;
  #phase: Phase = 'idle';
  #manifest: Manifest | undefined;
  #holders: readonly FileServer[] = [];
  /** Servers with a replica that were not asked yet, the next one first. */
  #untried: FileServer[] = [];
  #read: Read | undefined;
  #check: { readonly number: number; readonly at: FileServer } | undefined;
  readonly #sources = new Set<ServerId>();
  /** Servers that have no replica, or a bad one. */
  readonly #lacking = new Set<ServerId>();
  /** The servers of `#lacking` that have reported this since the last lookup or the last data. */
  readonly #lackingNow = new Set<ServerId>();
  #emptyRounds = 0;
  /** Set while this round asks all file servers, not only the holders. */
  #everybody: readonly FileServer[] | undefined;
  #offset = 0;
  #length = 0;
  /** Bytes that the consumer has received. */
  #given = 0;
  /** Since when the next frame has been arriving. Undefined on a fast link. */
  #arrivingSince: Millis | undefined;
  /** How long the last frame of each server took that was asked. Infinity: it has sent none. */
  readonly #frameMs = new Map<ServerId, Millis>();
  /** How long the latest frames of this read took, as far back as all were slow. */
  #slowMs: Millis = 0;
  #hasLeftFrame = false;
  #stalls = 0;
  /** When the last stall happened, or when the stall time was last shortened. */
  #steadySince: Millis = 0;
  #isPaused = false;
  /** The response to the lookup may contain the file. */
  #takesContent: boolean;
  #number = 0;
  #awaited = 0;
  #askAgainAt: Millis | undefined;
  #movedAt: Millis = 0;
  #progressAt: Millis = 0;
  #lastProblem = 'no server responded';
  #now: Millis = 0;
  #effects: GetEffect[] = [];

  constructor(options: GetOptions) {
    this.#options = options;
    this.#takesContent = options.takesContent === true;
    const { retryMs: firstMs, retryMaxMs: maxMs } = options.config;
    this.#backoff = new FailoverBackoff({ firstMs, maxMs });
  }

  step(inputs: readonly (GetInput | Wake)[], now: Millis): readonly GetEffect[] {
    this.#effects = [];
    this.#now = now;
    for (const input of inputs) if (this.#phase !== 'closed') this.#take(input);
    if (this.#phase !== 'closed') this.#watch();
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    if (this.#phase === 'closed' || this.#phase === 'idle') return undefined;
    const { getTimeoutMs } = this.#options.config;
    if (this.#phase === 'checking') return this.#progressAt + this.#options.config.lateMs;
    if (this.#isPaused || this.#phase === 'supplying') return undefined;
    const stalls = this.#read === undefined ? Infinity : this.#stalledAt(this.#read.from);
    return Math.min(this.#progressAt + getTimeoutMs, stalls, this.#askAgainAt ?? Infinity);
  }

  #take(input: GetInput | Wake): void {
    switch (input.type) {
      case 'start':
        this.#progressAt = this.#now;
        return this.#options.known === undefined ? this.#find() : this.#onFound(this.#options.known);
      case 'reply':
        return input.call === this.#awaited ? this.#onReply(input.reply) : undefined;
      case 'unanswered':
        return input.call === this.#awaited ? this.#findAgain('no node responded') : undefined;
      case 'data':
        return this.#onData(input.read, input.bytes);
      case 'advanced':
        return this.#onAdvanced(input.read);
      case 'read-failed':
        return input.read === this.#read?.number ? this.#leave(input.problem) : undefined;
      case 'paused':
        this.#isPaused = input.paused;
        this.#arrivingSince = undefined;
        this.#movedAt = this.#progressAt = this.#now;
        if (!input.paused && this.#phase === 'reading' && this.#read === undefined) this.#next();
        return;
      case 'taken':
        return this.#onTaken(input.isGood);
      case 'supplied':
        return this.#phase === 'supplying' ? this.#finish() : undefined;
      case 'whole':
        return this.#onWhole(input.sha256);
      case 'checked':
        return this.#onChecked(input.check, input.sha256 === this.#manifest?.sha256 ? undefined : 'bad');
      case 'check-failed':
        return this.#onChecked(input.check, input.problem);
      case 'abort':
        return this.#fail({ code: 'DFS_ABORTED', context: {} });
      case 'wake':
    }
  }

  #watch(): void {
    const { getTimeoutMs, lateMs } = this.#options.config;
    if (this.#phase === 'checking') {
      if (this.#check === undefined || this.#progressAt + lateMs <= this.#now) this.#close();
      return;
    }
    if (this.#isPaused || this.#phase === 'supplying') return;
    if (this.#askAgainAt !== undefined && this.#askAgainAt <= this.#now) this.#find();
    if (this.#read !== undefined && this.#stalledAt(this.#read.from) <= this.#now) {
      this.#stalls++;
      this.#steadySince = this.#now;
      this.#leave('unreachable', true);
    }
    if (this.#phase !== 'digesting' && this.#progressAt + getTimeoutMs <= this.#now) this.#giveUp();
  }

  /**
   * The stall time doubles with each stall, so that a client also reads from a store in which all servers are slow. It
   * halves again only after a while without stalls; otherwise the client would leave slow servers over and over.
   */
  #stallMs(): Millis {
    return this.#options.config.stallMs * 2 ** Math.min(this.#stalls, stallDoublingsMax);
  }

  #stalledAt(server: FileServer): Millis {
    const { config, patienceMs } = this.#options;
    // Time must be left for another server.
    return this.#movedAt + this.#stallMs() + Math.min(patienceMs?.(server) ?? 0, config.getTimeoutMs / 3);
  }

  #find(): void {
    this.#phase = 'finding';
    this.#askAgainAt = undefined;
    this.#awaited = ++this.#number;
    const { name } = this.#options;
    const version = this.#given > 0 ? this.#manifest?.version : this.#options.version;
    const inlineMax = this.#takesContent && this.#given === 0 ? inlineBytesMax : undefined;
    const request = { kind: 'lookup', name, version, inlineMax, readsParts: this.#options.readsParts } as const;
    this.#effects.push({ type: 'request', call: this.#awaited, request });
  }

  #findAgain(problem: string): void {
    this.#lastProblem = problem;
    this.#phase = 'finding';
    this.#awaited = 0;
    this.#askAgainAt = this.#now + this.#backoff.next();
  }

  #onReply(reply: MetaReply): void {
    this.#awaited = 0;
    if (reply.kind === 'found') return this.#onFound(reply);
    if (reply.kind === 'servers-listed') return this.#askAll(reply.view.servers);
    const failure = finalFailure(reply, this.#options.version);
    // The version was deleted, but its servers may keep the content for this reader.
    const { kept, keptAboveBytes = Infinity } = this.#options;
    const manifest = this.#given > 0 && this.#length > keptAboveBytes ? this.#manifest : kept?.manifest;
    const known = this.#manifest === undefined ? (kept?.holders ?? []) : this.#holders;
    const holders = known.filter(({ id }) => !this.#lacking.has(id));
    if (reply.kind === 'not-found' && manifest !== undefined && holders.length > 0) {
      return this.#onFound({ kind: 'found', manifest, holders });
    }
    if (failure !== undefined && this.#given > 0) {
      return this.#fail(this.#unreadable('it was collected while it was read'));
    }
    if (failure !== undefined) return this.#fail(failure);
    this.#findAgain(reply.kind === 'failed' ? reply.message : `the response was ${reply.kind}`);
  }

  #onFound({ manifest, holders, content }: FoundReply): void {
    const isNew = this.#manifest?.version !== manifest.version;
    if (!isNew && content === undefined && this.#isGone(manifest)) return this.#fail(this.#unreadable(goneProblem));
    this.#lackingNow.clear();
    this.#everybody = undefined;
    this.#manifest = manifest;
    this.#holders = holders;
    this.#untried = this.#inOrder(holders);
    if (isNew) {
      const { offset = 0, length } = this.#options.range ?? {};
      if (offset > manifest.bytes) {
        const problem = `the range begins at ${offset}, the file has ${manifest.bytes} bytes`;
        return this.#fail({ code: 'DFS_REQUEST_INVALID', context: { problem } });
      }
      this.#offset = offset;
      this.#length = Math.min(length ?? Infinity, manifest.bytes - offset);
      this.#effects.push({ type: 'found', manifest, offset, length: this.#length });
      if (manifest.parts !== undefined && this.#options.suppliesParts === true) return void (this.#phase = 'supplying');
      if (this.#length === 0) return this.#finishReading();
    }
    if (content !== undefined && this.#given === 0) {
      this.#phase = 'taking';
      this.#effects.push({ type: 'take', content, sha256: manifest.sha256 });
      return undefined;
    }
    if (isNew) this.#startCheck();
    return this.#next();
  }

  /**
   * All servers of this round have been tried. Repeats the lookup, or asks all servers after `emptyRoundsMax` rounds
   * without a replica.
   */
  #endRound(): void {
    const isEmpty = this.#holders.length > 0 && this.#holders.every(({ id }) => this.#lackingNow.has(id));
    this.#emptyRounds = isEmpty ? this.#emptyRounds + 1 : 0;
    if (this.#emptyRounds < emptyRoundsMax || this.#everybody !== undefined) return this.#findAgain(this.#lastProblem);
    this.#phase = 'finding';
    this.#awaited = ++this.#number;
    this.#effects.push({ type: 'request', call: this.#awaited, request: { kind: 'servers' } });
    return undefined;
  }

  /** A server may have a replica that it has not reported yet. If one is down, the get waits for it. */
  #askAll(servers: readonly FileServer[]): void {
    if (servers.length === 0 || servers.some(({ up }) => !up)) return this.#findAgain(this.#lastProblem);
    this.#everybody = servers;
    this.#untried = servers.filter(({ id }) => !this.#lackingNow.has(id));
    return this.#next();
  }

  /** Whether all servers have said that they have no good replica, and none has become a holder since. */
  #isGone({ holders, bytes }: Manifest): boolean {
    // The log may have a small file, but the lookup did not ask for it.
    if (bytes <= inlineBytesMax && !this.#takesContent) return false;
    const before = this.#manifest?.holders ?? [];
    const isNowhere = this.#everybody?.every(({ id }) => this.#lackingNow.has(id)) === true;
    return isNowhere && holders.every((id) => before.includes(id));
  }

  #onTaken(isGood: boolean): void {
    if (this.#phase !== 'taking') return;
    if (isGood) return this.#finish();
    // The bytes changed on their way, or at the server that responded. The file servers still have them.
    this.#takesContent = false;
    this.#manifest = undefined;
    this.#find();
  }

  #inOrder(holders: readonly FileServer[]): FileServer[] {
    const { prefer, patienceMs, config } = this.#options;
    const slowness = (server: FileServer): number =>
      (patienceMs?.(server) ?? 0) > fasterFactor * config.stallMs ? 1 : 0;
    const rank = ({ id }: FileServer): number => (prefer.includes(id) ? prefer.indexOf(id) : prefer.length);
    return holders.toSorted((a, b) => slowness(a) - slowness(b) || rank(a) - rank(b));
  }

  /** Has the second server check its replica. That of the first one is checked by reading it. */
  #startCheck(): void {
    const at = this.#untried[1];
    const blob = this.#manifest?.blob;
    if (at === undefined || blob === undefined || this.#options.range !== undefined) return;
    this.#check = { number: ++this.#number, at };
    this.#effects.push({ type: 'check', check: this.#check.number, at, blob });
  }

  #next(): void {
    const from = this.#untried.shift();
    const blob = this.#manifest?.blob;
    if (from === undefined || blob === undefined) return this.#endRound();
    this.#phase = 'reading';
    this.#read = { number: ++this.#number, from, startedAt: this.#given };
    this.#arrivingSince = undefined;
    this.#slowMs = 0;
    this.#frameMs.set(from.id, Infinity);
    this.#movedAt = this.#now;
    const [offset, length] = [this.#offset + this.#given, this.#length - this.#given];
    this.#effects.push({ type: 'read', read: this.#read.number, from, blob, offset, length });
  }

  #onAdvanced(read: number): void {
    if (read === this.#awaited) this.#progressAt = this.#now;
    if (read !== this.#read?.number) return;
    this.#movedAt = this.#progressAt = this.#now;
    this.#arrivingSince ??= this.#now;
    this.#tryInsideFrame(this.#read, this.#now - this.#arrivingSince);
  }

  /**
   * Leaves a slow server for one that is not known to be slow. That loses a part of a frame, so a get does it only once.
   *
   * Example: a frame takes 8 s, and the get moves after 1 s. If the client's own link is the cause, the next server is as slow.
   * The client then remembers both as slow, and later gets do not move to them.
   */
  #tryInsideFrame(read: Read, waitedMs: Millis): void {
    const { config, patienceMs = () => 0 } = this.#options;
    if (this.#hasLeftFrame || this.#isPaused) return;
    if (this.#slowMs + waitedMs < switchAfterStalls * config.stallMs) return;

    const fastMs = Math.min(config.stallMs, patienceMs(read.from) / fasterFactor);
    const other = this.#untried.find((server) => patienceMs(server) < fastMs);
    if (other === undefined) return;
    this.#hasLeftFrame = true;
    this.#frameMs.set(read.from.id, patienceMs(read.from));
    const moved = { from: read.from.address, to: other.address, waitedMs: this.#slowMs + waitedMs };
    this.#effects.push({ type: 'cancel', read: read.number, hasStalled: true, moved });
    this.#move(read.from, other);
  }

  /** If the new server fails, the get returns to the slow one. */
  #move(from: FileServer, to: FileServer): void {
    this.#untried = [to, from, ...this.#untried.filter((server) => server !== to)];
    this.#next();
  }

  #onData(read: number, bytes: number): void {
    if (read !== this.#read?.number) return;
    const frameBytes = this.#read.startedAt + bytes - this.#given;
    this.#given = this.#read.startedAt + bytes;
    this.#movedAt = this.#progressAt = this.#now;
    if (this.#stalls > 0 && this.#now - this.#steadySince >= steadyFactor * this.#stallMs()) {
      this.#stalls--;
      this.#steadySince = this.#now;
    }
    this.#backoff.reset();
    // Each replica may be corrupt in another frame.
    this.#lackingNow.clear();
    this.#sources.add(this.#read.from.id);

    const tookMs = this.#now - (this.#arrivingSince ?? this.#now);
    this.#arrivingSince = undefined;
    this.#frameMs.set(this.#read.from.id, tookMs);
    this.#slowMs = tookMs > this.#stallMs() ? this.#slowMs + tookMs : 0;
    if (this.#given >= this.#length) this.#finishReading();
    else if (this.#length - this.#given >= framesLeftMin * frameBytes) this.#tryFaster(this.#read, tookMs);
  }

  /**
   * The slow link may be that of this server alone. So a long get tries each other holder between two frames, where
   * little is lost. If the client's own link is slow, none is faster, and the get stays at the last one.
   */
  #tryFaster({ number, from }: Read, tookMs: Millis): void {
    if (tookMs <= this.#stallMs() || this.#isPaused) return;

    const frameMsOf = (server: FileServer): Millis =>
      this.#frameMs.get(server.id) ?? this.#options.patienceMs?.(server) ?? 0;
    const faster = this.#holders.find((server) => fasterFactor * frameMsOf(server) < tookMs);
    if (faster === undefined) return;
    this.#effects.push({ type: 'cancel', read: number, hasStalled: false });
    this.#move(from, faster);
  }

  #leave(problem: ReadProblem, hasStalled = false): void {
    const read = this.#read;
    if (read === undefined) return;
    this.#effects.push({ type: 'cancel', read: read.number, hasStalled });
    this.#read = undefined;
    this.#lastProblem = `${read.from.id} was ${problem}`;
    if (problem !== 'unreachable') {
      this.#lacking.add(read.from.id);
      this.#lackingNow.add(read.from.id);
      if (this.#holders.some(({ id }) => id === read.from.id)) this.#report(read.from);
    }
    // Each new read would bring another window of content, which the consumer does not want yet.
    if (!this.#isPaused) this.#next();
  }

  /** Reports a bad replica, so that the master replaces it. Nobody waits for the response. */
  #report({ id: node, incarnation }: FileServer): void {
    const blob = this.#manifest?.blob;
    if (blob === undefined) return;
    const request = { kind: 'rot-report', node, incarnation, blob } as const;
    this.#effects.push({ type: 'request', call: ++this.#number, request });
  }

  #finishReading(): void {
    this.#read = undefined;
    if (!this.#options.isWhole) return this.#finish();
    this.#phase = 'digesting';
    this.#effects.push({ type: 'digest-whole' });
  }

  #onWhole(sha256: string): void {
    if (this.#phase !== 'digesting') return;
    if (sha256 === this.#manifest?.sha256) return this.#finish();
    // Each frame has the right checksum, but the file does not. If all frames came from one server, its replica is bad.
    const only = this.#sources.size === 1 ? this.#holders.find(({ id }) => this.#sources.has(id)) : undefined;
    if (only !== undefined) this.#report(only);
    this.#fail({ code: 'DFS_CORRUPT', context: { problem: 'their digest is another' } });
  }

  #finish(): void {
    this.#effects.push({ type: 'done' });
    this.#progressAt = this.#now;
    this.#phase = 'checking';
  }

  #onChecked(check: number, problem: ReadProblem | undefined): void {
    if (check !== this.#check?.number) return;
    if (problem === 'bad' || problem === 'missing') this.#report(this.#check.at);
    this.#check = undefined;
  }

  #unreadable(problem: string): Failure {
    return { code: 'DFS_UNREADABLE', context: { version: this.#manifest?.version ?? 0, problem } };
  }

  #giveUp(): void {
    const { getTimeoutMs: timeoutMs } = this.#options.config;
    const problem = this.#lastProblem;
    if (this.#manifest !== undefined) return this.#fail(this.#unreadable(problem));
    this.#fail({ code: 'DFS_META_UNREACHABLE', context: { timeoutMs, problem } });
  }

  #fail(failure: Failure): void {
    if (this.#phase === 'checking') return;
    if (this.#read !== undefined) this.#effects.push({ type: 'cancel', read: this.#read.number, hasStalled: false });
    this.#effects.push({ type: 'failed', failure });
    this.#close();
  }

  #close(): void {
    this.#phase = 'closed';
    this.#effects.push({ type: 'closed' });
  }
}

/** Options of a get. */
export interface GetOptions {
  readonly name: string;
  /** Default: the newest. */
  readonly version?: number | undefined;
  /** The response to an earlier lookup of this version. The get then starts without a lookup of its own. */
  readonly known?: FoundReply | undefined;
  /** This version and its servers, which keep the content for the caller. They are asked if the lookup finds nothing. */
  readonly kept?: FoundReply | undefined;
  /** The servers also keep the content of each get that is longer than this (default: of none). */
  readonly keptAboveBytes?: number | undefined;
  /** In bytes. Without `length`: to the end. Without a range: the whole file. */
  readonly range?: { readonly offset: number; readonly length?: number | undefined } | undefined;
  /** Checks the SHA-256 of the whole file. Not possible for a range. */
  readonly isWhole: boolean;
  /** Servers in the order in which they are asked, the nearest first. */
  readonly prefer: readonly ServerId[];
  /** The caller supports the effect `take`, so the response to the lookup may contain a small file. */
  readonly takesContent?: boolean | undefined;
  /** The caller handles responses with `parts` itself. */
  readonly readsParts?: boolean | undefined;
  /** After the effect `found` with `parts`, the caller gives the consumer their bytes, and responds with `supplied`. */
  readonly suppliesParts?: boolean | undefined;
  /** How much longer a server may be silent, because the link to it is slow (default 0). */
  readonly patienceMs?: ((server: FileServer) => Millis) | undefined;
  readonly config: ClientConfig;
}

/** `missing`: the holder does not have the blob. `bad`: the content does not match its checksum. */
export type ReadProblem = 'unreachable' | 'missing' | 'bad';

/** The inputs of the machine of a get. */
export type GetInput =
  | { readonly type: 'start' }
  | { readonly type: 'reply'; readonly call: number; readonly reply: MetaReply }
  | { readonly type: 'unanswered'; readonly call: number }
  /** How many bytes of this read the consumer has received so far. Their checksums were right. */
  | { readonly type: 'data'; readonly read: number; readonly bytes: number }
  /** A part of the next frame has arrived, or of one that it waits behind. With the number of a call: of its response. */
  | { readonly type: 'advanced'; readonly read: number }
  | { readonly type: 'read-failed'; readonly read: number; readonly problem: ReadProblem }
  /** The consumer is busy. This time does not count as a stall of the server. */
  | { readonly type: 'paused'; readonly paused: boolean }
  /** Whether the content in the response had the right SHA-256. If so, the consumer has received it. */
  | { readonly type: 'taken'; readonly isGood: boolean }
  | { readonly type: 'supplied' }
  /** The response to `digest-whole`: the SHA-256 of everything that the consumer has received. */
  | { readonly type: 'whole'; readonly sha256: string }
  | { readonly type: 'checked'; readonly check: number; readonly sha256: string }
  | { readonly type: 'check-failed'; readonly check: number; readonly problem: ReadProblem }
  | { readonly type: 'abort' };

/** The effects that the machine of a get asks for, in order. */
export type GetEffect =
  | { readonly type: 'request'; readonly call: number; readonly request: MetaRequest }
  /**
   * What will be read: `length` bytes from `offset` on. It may be repeated for a newer version, but only before the
   * consumer has received something.
   */
  | { readonly type: 'found'; readonly manifest: Manifest; readonly offset: number; readonly length: number }
  /**
   * The whole content of a small file. If its SHA-256 is right, give the consumer the part that `found` has announced.
   * Respond with `taken`.
   */
  | { readonly type: 'take'; readonly content: Uint8Array; readonly sha256: string }
  | {
      readonly type: 'read';
      readonly read: number;
      readonly from: FileServer;
      readonly blob: BlobId;
      readonly offset: number;
      readonly length: number;
    }
  /**
   * The consumer must not receive anything more of this read. `hasStalled`: the server made too little progress for too long.
   * `moved`: it was still sending, and the get continues at another address.
   */
  | {
      readonly type: 'cancel';
      readonly read: number;
      readonly hasStalled: boolean;
      readonly moved?: { readonly from: string; readonly to: string; readonly waitedMs: Millis };
    }
  /** Ask a second holder for the digest of its replica, computed from its bytes as they are now. */
  | { readonly type: 'check'; readonly check: number; readonly at: FileServer; readonly blob: BlobId }
  /** The consumer has received everything. Respond with its SHA-256. */
  | { readonly type: 'digest-whole' }
  | { readonly type: 'done' }
  | { readonly type: 'failed'; readonly failure: Failure }
  /** The last effect. */
  | { readonly type: 'closed' };
