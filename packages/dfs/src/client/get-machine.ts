// The client's logic for reading one file (a "get"). The machine does no I/O. `GetRun` in nodejs/client/get-run.ts,
// called the "caller" below, performs its effects and passes the content to the application, the "consumer".
//
// The metadata service describes each version of a file in a "manifest", which has its length, its SHA-256 and the id
// of its content, the "blob". File servers store the blob, and send it in "frames" of up to 1 MiB, each with a
// checksum. A "call" is a request to the metadata service, whose leader is called the "master".
//
// A get normally goes like this:
//   1. A linearizable lookup returns the manifest and its "holders", the servers that have a replica. For a small file,
//      the reply may contain the content, and no more is needed.
//   2. The get reads the content, frame by frame, from the preferred holder. Meanwhile, a second holder checks its own
//      replica, so that corruption is also found in replicas that nobody reads. For a large file, this check only
//      compares the hash that the holder has stored.
//   3. The SHA-256 of the whole content is compared with the one from the lookup.
//
// If a server fails or stalls, the get continues at the next holder, at the same offset. Trying all holders once is a
// "round". After a round, the get backs off and repeats the lookup, because the replicas may have moved. Once the
// consumer has received a byte, each lookup asks for the same version. If the holders keep reporting that they have no
// good replica, the get asks all file servers, and fails early if none has one. Otherwise, it fails after
// `getTimeoutMs` without progress.
//
// A get also leaves a server that is still sending but is much slower than another holder is expected to be. See
// get-pace.ts.
//
// A version can be deleted while it is being read. The caller may therefore send `keep-blobs` to the holders, which
// makes them keep the content for a while. The get can then finish although a lookup no longer finds the version.
import type { Machine, Millis, Wake } from '@grp/core';
import { FailoverBackoff } from '@grp/core/internal';
import type { FoundReply, MetaReply, MetaRequest } from '../messages.ts';
import type { FileServer, Manifest, ServerId, BlobId } from '../model.ts';
import { inlineBytesMax } from '../meta/inline-content.ts';
import { finalFailure, type Failure } from './failure.ts';
import { ServerSpeeds, StallTimeout } from './get-pace.ts';
import type { ClientConfig } from '../config.ts';

/**
 * The phases between `idle` and `closed`:
 * - `finding`: a request to the metadata service is in flight, or waits to be retried.
 * - `taking`: the caller verifies content that came with the lookup.
 * - `supplying`: the file is stored in "parts", which are files of their own, and the caller reads each with a separate
 *   get. Those gets have their own deadlines, so this one has none.
 * - `reading`: content is being read from a file server.
 * - `digesting`: the caller computes the SHA-256 of the whole content.
 * - `checking`: the get has succeeded, and waits up to `lateMs` for the check of the second replica.
 */
type Phase = 'idle' | 'finding' | 'taking' | 'supplying' | 'reading' | 'digesting' | 'checking' | 'closed';

/** One attempt to read the remaining content from one server. */
interface Read {
  readonly number: number;
  readonly from: FileServer;
  /** How many bytes the consumer had received when this read began. */
  readonly bytesBefore: number;
  /** When the read began, resumed or last received something. The stall timeout runs from here. */
  silentSince: Millis;
  /** When the first part of the current frame arrived. It stays undefined on a fast link, where frames arrive whole. */
  arrivingSince: Millis | undefined;
  /** The total time of the latest run of slow frames. A fast frame resets it to 0. */
  slowMs: Millis;
}

/**
 * After this many consecutive rounds in which no holder had a good replica, the get asks all servers. One such round is
 * not enough, because the replicas may just have been moving.
 */
const emptyRoundsMax = 2;
/** Switching to a faster server between frames is worthwhile only if at least this many frames are left. */
const framesLeftMin = 4;
const goneProblem = 'its content is gone: all file servers run, and none has a good replica';

/** The state machine of one get, which reads a file and fails over between its replicas. It does no I/O. */
export class GetMachine implements Machine<GetInput, GetEffect> {
  readonly #options: GetOptions;
  readonly #backoff: FailoverBackoff;
  readonly #stallTimeout: StallTimeout;
  readonly #speeds: ServerSpeeds;
  #phase: Phase = 'idle';
  #manifest: Manifest | undefined;
  #holders: readonly FileServer[] = [];
  /** The servers that are still to be tried in this round, in order. */
  #untried: FileServer[] = [];
  #read: Read | undefined;
  /** The check of a second replica, while it is in progress. */
  #check: { readonly number: number; readonly at: FileServer } | undefined;
  /** The servers that have supplied content. */
  readonly #sources = new Set<ServerId>();
  /** The servers whose replica has turned out to be missing or corrupt at any time during this get. */
  readonly #lacking = new Set<ServerId>();
  /** Like `#lacking`, but only since the last successful lookup or the last frame. */
  readonly #lackingInRound = new Set<ServerId>();
  /** The number of consecutive rounds in which every holder's replica was missing or corrupt. */
  #emptyRounds = 0;
  /** All file servers. It is set only during a round that tries them all, and not just the holders. */
  #allServers: readonly FileServer[] | undefined;
  /** The bytes of the file to read. */
  #range = { offset: 0, length: 0 };
  /** How many bytes of that range the consumer has received. */
  #deliveredBytes = 0;
  /** Abandoning a frame throws away the part of it that has arrived, so a get does it only once. */
  #hasAbandonedFrame = false;
  /** True while the consumer applies backpressure. The stall timeout and `getTimeoutMs` are suspended meanwhile. */
  #isPaused = false;
  /** Whether lookups ask for the content of a small file. It is turned off if such content arrives corrupt. */
  #takesContent: boolean;
  /** The last number given to a call, read or check. They share one sequence, so a number identifies any of them. */
  #lastNumber = 0;
  /** The number of the call whose reply is awaited, or 0. Replies to other calls are ignored. */
  #awaitedCall = 0;
  /** Set while the get is backing off. */
  #lookUpAt: Millis | undefined;
  /**
   * When the get as a whole last made progress. `getTimeoutMs` runs from here, and switching servers does not reset it.
   */
  #progressAt: Millis = 0;
  /** The reason to report if the get times out. */
  #lastProblem = 'no server responded';
  #now: Millis = 0;
  #effects: GetEffect[] = [];

  constructor(options: GetOptions) {
    this.#options = options;
    this.#takesContent = options.takesContent === true;
    const { retryMs: firstMs, retryMaxMs: maxMs } = options.config;
    this.#backoff = new FailoverBackoff({ firstMs, maxMs });
    this.#stallTimeout = new StallTimeout(options.config.stallMs);
    this.#speeds = new ServerSpeeds(options.config.stallMs, options.patienceMs);
  }

  step(inputs: readonly (GetInput | Wake)[], now: Millis): readonly GetEffect[] {
    this.#effects = [];
    this.#now = now;
    for (const input of inputs) if (this.#phase !== 'closed') this.#handleInput(input);
    if (this.#phase !== 'closed') this.#checkDeadlines();
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    if (this.#phase === 'closed' || this.#phase === 'idle') return undefined;
    const { getTimeoutMs } = this.#options.config;
    if (this.#phase === 'checking') return this.#progressAt + this.#options.config.lateMs;
    if (this.#waitsForCaller) return undefined;
    const stalledAt = this.#read === undefined ? Infinity : this.#stalledAt(this.#read);
    return Math.min(this.#progressAt + getTimeoutMs, stalledAt, this.#lookUpAt ?? Infinity);
  }

  /** No timeout runs while the get waits for its caller or its consumer. */
  get #waitsForCaller(): boolean {
    return this.#isPaused || this.#phase === 'supplying' || this.#phase === 'digesting';
  }

  #handleInput(input: GetInput | Wake): void {
    switch (input.type) {
      case 'start':
        this.#progressAt = this.#now;
        return this.#options.known === undefined ? this.#lookUp() : this.#onFound(this.#options.known);
      case 'reply':
        return input.call === this.#awaitedCall ? this.#onReply(input.reply) : undefined;
      case 'unanswered':
        return input.call === this.#awaitedCall ? this.#lookUpLater('no node responded') : undefined;
      case 'data':
        return this.#onData(input.read, input.bytes);
      case 'advanced':
        return this.#onAdvanced(input.read);
      case 'read-failed':
        return input.read === this.#read?.number ? this.#failOver(input.problem) : undefined;
      case 'paused':
        return this.#onPaused(input.paused);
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

  /** The time of a pause is not held against the server or the get, so both timeouts start over. */
  #onPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#progressAt = this.#now;
    if (this.#read !== undefined) {
      this.#read.silentSince = this.#now;
      this.#read.arrivingSince = undefined;
    } else if (!isPaused && this.#phase === 'reading') {
      // A read has failed during the pause, and `#failOver` has put off the next one until now.
      this.#readFromNext();
    }
  }

  #checkDeadlines(): void {
    const { getTimeoutMs, lateMs } = this.#options.config;
    if (this.#phase === 'checking') {
      if (this.#check === undefined || this.#progressAt + lateMs <= this.#now) this.#close();
      return;
    }
    if (this.#waitsForCaller) return;
    if (this.#lookUpAt !== undefined && this.#lookUpAt <= this.#now) this.#lookUp();
    if (this.#read !== undefined && this.#stalledAt(this.#read) <= this.#now) {
      this.#stallTimeout.onStall(this.#now);
      this.#failOver('unreachable', { hasStalled: true });
    }
    if (this.#progressAt + getTimeoutMs <= this.#now) this.#giveUp();
  }

  /** When the read counts as stalled, unless something arrives before then. */
  #stalledAt({ from, silentSince }: Read): Millis {
    // A slow link earns extra time, but it is capped so that the get can still try another server before it times out.
    const extraMs = Math.min(this.#speeds.estimateMs(from), this.#options.config.getTimeoutMs / 3);
    return silentSince + this.#stallTimeout.ms + extraMs;
  }

  /** Sends a lookup. Once the consumer has received content, it asks for the version that is being read. */
  #lookUp(): void {
    this.#lookUpAt = undefined;
    const { name } = this.#options;
    const version = this.#deliveredBytes > 0 ? this.#manifest?.version : this.#options.version;
    const inlineMax = this.#takesContent && this.#deliveredBytes === 0 ? inlineBytesMax : undefined;
    this.#ask({ kind: 'lookup', name, version, inlineMax });
  }

  /** Sends a request to the metadata service, and waits for its reply. */
  #ask(request: MetaRequest): void {
    this.#phase = 'finding';
    this.#awaitedCall = ++this.#lastNumber;
    this.#effects.push({ type: 'request', call: this.#awaitedCall, request });
  }

  /** Schedules another lookup after a backoff. */
  #lookUpLater(problem: string): void {
    this.#lastProblem = problem;
    this.#phase = 'finding';
    this.#awaitedCall = 0;
    this.#lookUpAt = this.#now + this.#backoff.next();
  }

  #onReply(reply: MetaReply): void {
    this.#awaitedCall = 0;
    if (reply.kind === 'found') return this.#onFound(reply);
    if (reply.kind === 'servers-listed') return this.#tryAllServers(reply.view.servers);
    const kept = reply.kind === 'not-found' ? this.#keptVersion() : undefined;
    if (kept !== undefined) return this.#onFound(kept);

    // `failure` is set only if a retry would not help.
    const failure = finalFailure(reply, this.#options.version);
    if (failure === undefined) {
      return this.#lookUpLater(reply.kind === 'failed' ? reply.message : `the response was ${reply.kind}`);
    }
    this.#fail(this.#deliveredBytes > 0 ? this.#unreadable('it was collected while it was read') : failure);
  }

  /**
   * Returns the version and the holders from which it can still be read after its deletion, because the caller has
   * asked them to keep it (see the options `kept` and `keptAboveBytes`). Returns undefined if there are none.
   */
  #keptVersion(): FoundReply | undefined {
    const { kept, keptAboveBytes = Infinity } = this.#options;
    const isKeptAsLong = this.#deliveredBytes > 0 && this.#range.length > keptAboveBytes;
    const manifest = isKeptAsLong ? this.#manifest : kept?.manifest;
    const knownHolders = this.#manifest === undefined ? (kept?.holders ?? []) : this.#holders;
    const holders = knownHolders.filter(({ id }) => !this.#lacking.has(id));
    return manifest !== undefined && holders.length > 0 ? { kind: 'found', manifest, holders } : undefined;
  }

  /** Starts a round with the result of a lookup. */
  #onFound({ manifest, holders, content }: FoundReply): void {
    const isNew = this.#manifest?.version !== manifest.version;
    if (!isNew && content === undefined && this.#isGone(manifest)) return this.#fail(this.#unreadable(goneProblem));

    this.#lackingInRound.clear();
    this.#allServers = undefined;
    this.#manifest = manifest;
    this.#holders = holders;
    this.#untried = this.#inOrder(holders);
    if (isNew) this.#beginVersion(manifest, content);
    else if (content !== undefined && this.#deliveredBytes === 0) this.#take(manifest, content);
    else this.#readFromNext();
  }

  /** Announces a version that the get has not seen yet, and chooses the way to its content. */
  #beginVersion(manifest: Manifest, content: Uint8Array | undefined): void {
    const { offset = 0, length } = this.#options.range ?? {};
    if (offset > manifest.bytes) {
      const problem = `the range begins at ${offset}, the file has ${manifest.bytes} bytes`;
      return this.#fail({ code: 'DFS_REQUEST_INVALID', context: { problem } });
    }
    this.#range = { offset, length: Math.min(length ?? Infinity, manifest.bytes - offset) };
    this.#effects.push({ type: 'found', manifest, ...this.#range });

    if (manifest.parts !== undefined && this.#options.suppliesParts === true) this.#phase = 'supplying';
    else if (this.#range.length === 0) this.#finishReading();
    else if (content !== undefined && this.#deliveredBytes === 0) this.#take(manifest, content);
    else {
      this.#startCheck();
      this.#readFromNext();
    }
  }

  /** Hands the caller the content that came with a lookup. */
  #take({ sha256 }: Manifest, content: Uint8Array): void {
    this.#phase = 'taking';
    this.#effects.push({ type: 'take', content, sha256 });
  }

  /**
   * Called when all servers of this round have been tried. Schedules another lookup. After `emptyRoundsMax` rounds
   * without a good replica, it requests the list of all servers instead, for `#tryAllServers`.
   */
  #endRound(): void {
    const isEmpty = this.#holders.length > 0 && this.#holders.every(({ id }) => this.#lackingInRound.has(id));
    this.#emptyRounds = isEmpty ? this.#emptyRounds + 1 : 0;
    if (this.#emptyRounds >= emptyRoundsMax && this.#allServers === undefined) this.#ask({ kind: 'servers' });
    else this.#lookUpLater(this.#lastProblem);
  }

  /**
   * Starts a round over all file servers, because one may have a replica that it has not reported yet. If a server is
   * down, it may have the last replica, so the get keeps repeating the lookup instead.
   */
  #tryAllServers(servers: readonly FileServer[]): void {
    if (servers.length === 0 || servers.some(({ up }) => !up)) return this.#lookUpLater(this.#lastProblem);
    this.#allServers = servers;
    this.#untried = servers.filter(({ id }) => !this.#lackingInRound.has(id));
    return this.#readFromNext();
  }

  /**
   * Whether the content is lost: every file server has said that it has no good replica, and the fresh manifest names
   * no new holder.
   */
  #isGone({ holders, bytes }: Manifest): boolean {
    // The content of a small file may still be in the metadata log. A lookup that did not ask for it cannot tell.
    if (bytes <= inlineBytesMax && !this.#takesContent) return false;
    const previousHolders = this.#manifest?.holders ?? [];
    const isNowhere = this.#allServers?.every(({ id }) => this.#lackingInRound.has(id)) === true;
    return isNowhere && holders.every((id) => previousHolders.includes(id));
  }

  #onTaken(isGood: boolean): void {
    if (this.#phase !== 'taking') return;
    if (isGood) return this.#finish();
    // The content was corrupted in transit, or on the node that replied. Read it from the file servers instead.
    this.#takesContent = false;
    this.#manifest = undefined;
    this.#lookUp();
  }

  /** Sorts holders in the order of `prefer`, except that servers with a link that is known to be slow come last. */
  #inOrder(holders: readonly FileServer[]): FileServer[] {
    const { prefer } = this.#options;
    const slowness = (server: FileServer): number => (this.#speeds.isKnownSlow(server) ? 1 : 0);
    const rank = ({ id }: FileServer): number => (prefer.includes(id) ? prefer.indexOf(id) : prefer.length);
    return holders.toSorted((a, b) => slowness(a) - slowness(b) || rank(a) - rank(b));
  }

  /**
   * Asks the second holder to check its replica, unless only a range is read. The first holder's replica is checked by
   * reading it.
   */
  #startCheck(): void {
    const at = this.#untried[1];
    const blob = this.#manifest?.blob;
    if (at === undefined || blob === undefined || this.#options.range !== undefined) return;
    this.#check = { number: ++this.#lastNumber, at };
    this.#effects.push({ type: 'check', check: this.#check.number, at, blob });
  }

  /** Starts to read the remaining content from the next untried server, or ends the round if there is none. */
  #readFromNext(): void {
    const from = this.#untried.shift();
    const blob = this.#manifest?.blob;
    if (from === undefined || blob === undefined) return this.#endRound();
    this.#phase = 'reading';
    const number = ++this.#lastNumber;
    const bytesBefore = this.#deliveredBytes;
    this.#read = { number, from, bytesBefore, silentSince: this.#now, arrivingSince: undefined, slowMs: 0 };
    this.#speeds.record(from, Infinity);
    const [offset, length] = [this.#range.offset + bytesBefore, this.#range.length - bytesBefore];
    this.#effects.push({ type: 'read', read: number, from, blob, offset, length });
  }

  /** Handles the arrival of part of a frame, which shows that the server is slow but not stalled. */
  #onAdvanced(number: number): void {
    // The number can also be that of a call, whose reply is arriving slowly.
    if (number === this.#awaitedCall) this.#progressAt = this.#now;
    const read = this.#read;
    if (read?.number !== number) return;
    read.silentSince = this.#progressAt = this.#now;
    read.arrivingSince ??= this.#now;
    this.#switchInsideFrame(read, read.slowMs + (this.#now - read.arrivingSince));
  }

  /** Abandons the arriving frame if its server has been slow for long, and another one is not known to be slow. */
  #switchInsideFrame({ number, from }: Read, waitedMs: Millis): void {
    if (this.#hasAbandonedFrame || this.#isPaused) return;
    const other = this.#speeds.worthAbandoning(from, waitedMs, this.#untried);
    if (other === undefined) return;
    this.#hasAbandonedFrame = true;
    this.#speeds.record(from, this.#speeds.estimateMs(from));
    const moved = { from: from.address, to: other.address, waitedMs };
    this.#effects.push({ type: 'cancel', read: number, hasStalled: true, moved });
    this.#switchServer(from, other);
  }

  /** Continues at `to`. The slow server `from` is next in line, in case `to` fails. */
  #switchServer(from: FileServer, to: FileServer): void {
    this.#untried = [to, from, ...this.#untried.filter((server) => server !== to)];
    this.#readFromNext();
  }

  /** Handles a complete frame: records the progress and the server's speed, and finishes or considers a switch. */
  #onData(number: number, bytes: number): void {
    const read = this.#read;
    if (read?.number !== number) return;
    const frameBytes = read.bytesBefore + bytes - this.#deliveredBytes;
    this.#deliveredBytes += frameBytes;
    read.silentSince = this.#progressAt = this.#now;
    this.#stallTimeout.onFrame(this.#now);
    this.#backoff.reset();
    // Replicas may be corrupt in different frames, so a server that failed at an earlier frame may have the later ones.
    this.#lackingInRound.clear();
    this.#sources.add(read.from.id);

    const tookMs = this.#now - (read.arrivingSince ?? this.#now);
    const wasSlow = tookMs > this.#stallTimeout.ms;
    read.arrivingSince = undefined;
    read.slowMs = wasSlow ? read.slowMs + tookMs : 0;
    this.#speeds.record(read.from, tookMs);

    const bytesLeft = this.#range.length - this.#deliveredBytes;
    if (bytesLeft <= 0) this.#finishReading();
    else if (wasSlow && bytesLeft >= framesLeftMin * frameBytes) this.#switchBetweenFrames(read, tookMs);
  }

  /** After a slow frame, switches to a holder that is expected to be much faster. No partial frame is lost. */
  #switchBetweenFrames({ number, from }: Read, tookMs: Millis): void {
    const faster = this.#isPaused ? undefined : this.#speeds.fasterThan(tookMs, this.#holders);
    if (faster === undefined) return;
    this.#effects.push({ type: 'cancel', read: number, hasStalled: false });
    this.#switchServer(from, faster);
  }

  /** Cancels the current read because of a problem, and continues at the next server. */
  #failOver(problem: ReadProblem, { hasStalled = false } = {}): void {
    const read = this.#read;
    if (read === undefined) return;
    this.#effects.push({ type: 'cancel', read: read.number, hasStalled });
    this.#read = undefined;
    this.#lastProblem = `${read.from.id} was ${problem}`;
    if (problem !== 'unreachable') {
      this.#lacking.add(read.from.id);
      this.#lackingInRound.add(read.from.id);
      if (this.#holders.some(({ id }) => id === read.from.id)) this.#reportBadReplica(read.from);
    }
    // While paused, wait. Each new read would bring another window of content, which the consumer does not want yet.
    if (!this.#isPaused) this.#readFromNext();
  }

  /** Reports a missing or corrupt replica, so that the master verifies and replaces it. The reply is ignored. */
  #reportBadReplica({ id: node, incarnation }: FileServer): void {
    const blob = this.#manifest?.blob;
    if (blob === undefined) return;
    const request = { kind: 'rot-report', node, incarnation, blob } as const;
    this.#effects.push({ type: 'request', call: ++this.#lastNumber, request });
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
    // Each frame had the right checksum, but the whole file does not. A replica can be blamed only if all frames came
    // from the same server.
    const soleSource = this.#sources.size === 1 ? this.#holders.find(({ id }) => this.#sources.has(id)) : undefined;
    if (soleSource !== undefined) this.#reportBadReplica(soleSource);
    this.#fail({ code: 'DFS_CORRUPT', context: { problem: 'their digest is another' } });
  }

  /** Reports success. The machine closes once the check of the second replica has ended or timed out. */
  #finish(): void {
    this.#effects.push({ type: 'done' });
    this.#progressAt = this.#now;
    this.#phase = 'checking';
  }

  #onChecked(check: number, problem: ReadProblem | undefined): void {
    if (check !== this.#check?.number) return;
    if (problem === 'bad' || problem === 'missing') this.#reportBadReplica(this.#check.at);
    this.#check = undefined;
  }

  #unreadable(problem: string): Failure {
    return { code: 'DFS_UNREADABLE', context: { version: this.#manifest?.version ?? 0, problem } };
  }

  /** Fails the get after `getTimeoutMs` without progress. */
  #giveUp(): void {
    const { getTimeoutMs: timeoutMs } = this.#options.config;
    const problem = this.#lastProblem;
    if (this.#manifest !== undefined) return this.#fail(this.#unreadable(problem));
    this.#fail({ code: 'DFS_META_UNREACHABLE', context: { timeoutMs, problem } });
  }

  #fail(failure: Failure): void {
    // The get has already reported its success.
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
  /** The version to read. The default is the newest one. */
  readonly version?: number | undefined;
  /** The reply to an earlier lookup of this version. If it is given, the get skips its first lookup. */
  readonly known?: FoundReply | undefined;
  /**
   * The version and its holders, if the caller has asked them to keep the content even after a deletion (`keep-blobs`).
   * The get reads from them if a lookup no longer finds the version.
   */
  readonly kept?: FoundReply | undefined;
  /**
   * Tells the machine that the caller sends `keep-blobs` for every get of more than this many bytes. Once such a get
   * has delivered content, it continues even if its version is deleted. By default, this applies to no get.
   */
  readonly keptAboveBytes?: number | undefined;
  /** The bytes to read. Without `length`, the get reads to the end. Without a range, it reads the whole file. */
  readonly range?: { readonly offset: number; readonly length?: number | undefined } | undefined;
  /** Whether to verify the SHA-256 of the whole file. It must be false if the get reads less than the whole file. */
  readonly isWhole: boolean;
  /** Servers in the order in which they are asked, the nearest first. */
  readonly prefer: readonly ServerId[];
  /** Set this if the caller supports the effect `take`. The reply to the lookup may then contain a small file. */
  readonly takesContent?: boolean | undefined;
  /**
   * Set this if the caller reads the parts itself. After a `found` effect whose manifest has `parts`, it must pass
   * their content to the consumer, and then respond with `supplied`.
   */
  readonly suppliesParts?: boolean | undefined;
  /**
   * Returns how much longer than usual a server may be silent, because the link to it is slow (default 0). The machine
   * also uses this as an estimate of how long a frame from that server takes.
   */
  readonly patienceMs?: ((server: FileServer) => Millis) | undefined;
  readonly config: ClientConfig;
}

/**
 * Why a read or a check failed. `missing` means that the server does not have the blob, and `bad` that its replica is
 * corrupt.
 */
export type ReadProblem = 'unreachable' | 'missing' | 'bad';

/** The inputs of `GetMachine`. `call`, `read` and `check` repeat the number of the effect that they respond to. */
export type GetInput =
  | { readonly type: 'start' }
  | { readonly type: 'reply'; readonly call: number; readonly reply: MetaReply }
  /** No node responded to the call. */
  | { readonly type: 'unanswered'; readonly call: number }
  /** The consumer has received another frame, whose checksum was right. `bytes` is the total for this read. */
  | { readonly type: 'data'; readonly read: number; readonly bytes: number }
  /**
   * Part of the next frame has arrived, or part of a frame that is ahead of it on the connection. `read` can also be
   * the number of a call, if part of its reply has arrived.
   */
  | { readonly type: 'advanced'; readonly read: number }
  | { readonly type: 'read-failed'; readonly read: number; readonly problem: ReadProblem }
  /** The consumer has become busy, or is ready again. The time in between is not treated as a stall of the server. */
  | { readonly type: 'paused'; readonly paused: boolean }
  /** The response to `take`. If `isGood`, the SHA-256 was right and the consumer has received the content. */
  | { readonly type: 'taken'; readonly isGood: boolean }
  /** The consumer has received all parts. See `suppliesParts`. */
  | { readonly type: 'supplied' }
  /** The response to `digest-whole`: the SHA-256 of everything that the consumer has received. */
  | { readonly type: 'whole'; readonly sha256: string }
  | { readonly type: 'checked'; readonly check: number; readonly sha256: string }
  | { readonly type: 'check-failed'; readonly check: number; readonly problem: ReadProblem }
  | { readonly type: 'abort' };

/** The effects of `GetMachine`. The caller must perform them in order. */
export type GetEffect =
  /** Send this request to the metadata service. Respond with `reply` or `unanswered`. */
  | { readonly type: 'request'; readonly call: number; readonly request: MetaRequest }
  /**
   * Announces the version and the range that will be read. It may be repeated for a newer version, but only before the
   * consumer has received anything.
   */
  | { readonly type: 'found'; readonly manifest: Manifest; readonly offset: number; readonly length: number }
  /**
   * The whole content of a small file. If its SHA-256 is right, give the consumer the part that `found` has announced.
   * Respond with `taken`.
   */
  | { readonly type: 'take'; readonly content: Uint8Array; readonly sha256: string }
  /** Read this range of the blob, and pass it to the consumer. Respond with `advanced`, `data` or `read-failed`. */
  | {
      readonly type: 'read';
      readonly read: number;
      readonly from: FileServer;
      readonly blob: BlobId;
      readonly offset: number;
      readonly length: number;
    }
  /**
   * Stop this read, and pass nothing more from it to the consumer. `hasStalled` is true if the server made too little
   * progress for too long. `moved` is set if the server was still sending, but so slowly that the get switches to the
   * address `to`.
   */
  | {
      readonly type: 'cancel';
      readonly read: number;
      readonly hasStalled: boolean;
      readonly moved?: { readonly from: string; readonly to: string; readonly waitedMs: Millis };
    }
  /** Ask a second holder for the SHA-256 of its replica. Respond with `checked` or `check-failed`. */
  | { readonly type: 'check'; readonly check: number; readonly at: FileServer; readonly blob: BlobId }
  /** The consumer has received everything. Respond with `whole`, which carries the SHA-256 of that content. */
  | { readonly type: 'digest-whole' }
  /** The get has succeeded. `closed` may follow later, after the check of the second replica. */
  | { readonly type: 'done' }
  | { readonly type: 'failed'; readonly failure: Failure }
  /** The last effect. */
  | { readonly type: 'closed' };
