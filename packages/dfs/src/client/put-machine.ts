// The client's side of writing one file, as a state machine without I/O. nodejs/client/put-run.ts and the simulator
// feed it inputs and perform its effects. packages/dfs/PROTOCOL.md describes the protocol.
//
// The caller reads the content from a "source", and sends it in "frames" on one "stream" to each file server. A source
// is "replayable" if it can be read again from its start. The servers store the content as a "blob" with a random id.
// The blob becomes a version of the file once it is committed to the replicated metadata log, through its "leader".
//
// A put normally passes through these phases:
// - `placing`: it chooses servers from the client's cached list of them (a "view"), or asks the leader with `open-put`.
// - `streaming`: it sends the blob to all these servers concurrently, and replaces those that fail (see
//   put-streams.ts). Each server acknowledges once the blob is on its disk.
// - `committing`: when a quorum (a majority of the replicas) has acknowledged, it sends `commit-put` to the leader. The
//   reply `committed` completes the put. `stale-epoch` means that too many of the servers have restarted or been
//   declared down, and leads back to `streaming`. `tombstoned` means that the blob was given up, and leads to
//   `placing`.
// - `trailing`: the caller has its result, while the remaining replicas finish and are reported as `late`.
// - `closed`: the put has ended. A failure also leads here.
//
// A small file starts in the phase `inline` instead, which sends the content inside `commit-put`. If the leader
// declines that, the put continues with `placing`. But a duplicate of the inline commit may still succeed. So before
// such a put reports that nothing was stored, it enters `settling` to find out what became of that commit.
//
// Concurrent puts may compete for the last free disk space. A put then "yields": it releases its space and retries.
//
// An "epoch" is a position in the metadata log, taken when servers are chosen. It lets the log tell how old a put is.
// The log remembers the outcomes of recent requests only. If it may have forgotten that of an earlier attempt to
// commit, the put fails with an unknown outcome, because a retry could store the version twice.
import { invariant, type Machine, type Millis, type Random, type Wake } from '@grp/core';
import { FailoverBackoff } from '@grp/core/internal';
import {
  blobIdFrom,
  type Ack,
  type BlobId,
  type Details,
  type FileServer,
  type ServerId,
  type ServerView,
} from '../model.ts';
import { replicasMax } from '../codec.ts';
import { writeQuorumOf } from '../meta/records.ts';
import type { BucketCondition, MetaReply, RequestOf, Conditions, MetaRequest } from '../messages.ts';
import { placeReplicas } from '../placement.ts';
import { finalFailure, forgotten, type Failure } from './failure.ts';
import { PutStreams, type StreamProblem } from './put-streams.ts';
import type { ClientConfig } from '../config.ts';

/** See the overview. A put is `idle` until it gets the input `start`. */
type Phase = 'idle' | 'inline' | 'placing' | 'streaming' | 'committing' | 'settling' | 'trailing' | 'closed';

/** An inline commit that the leader has declined. It may have reached another leader, or may still reach one. */
interface DeclinedCommit {
  readonly blob: BlobId;
  /** A log position at which the commit had not been applied yet. */
  readonly epoch: number;
}

/** A put that has failed, unless it turns out that the declined commit has succeeded. */
interface Settling extends DeclinedCommit {
  readonly failure: Failure;
}

/** Handles the reply to a request, or undefined if no node has responded. */
type OnReply = (reply: MetaReply | undefined) => void;

/** The latest setback, which the put reports if it gives up. */
interface Problem {
  readonly text: string;
  /** Whether a server had no room. */
  readonly isFull: boolean;
}

/** How many times a put starts over with a new blob after the reply `tombstoned`. */
const restartsMax = 3;
/** How many times a put releases its disk space and retries because too few servers had room. See `#yieldRoom`. */
const yieldsMax = 5;
/** How long a put waits for the first file server of a new store. */
const joinTimeoutMs = 5_000;
/** A commit that takes longer than this may have reached the log more than once, because failover resends it. */
const promptMs = 1_000;
const noRoomHint =
  'Nothing was stored. Free some space, or add disks or nodes. A server keeps a reserve on its disk, and room for the puts that are running.';

/** The state machine of one put, which commits a version once a majority of its replicas are on disk. */
export class PutMachine implements Machine<PutInput, PutEffect> {
  readonly #options: PutOptions;
  readonly #quorum: number;
  readonly #backoff: FailoverBackoff;
  /** The pauses for `#yieldRoom`. They are random, so that competing puts retry at different times. */
  readonly #yieldBackoff: FailoverBackoff;
  #phase: Phase = 'idle';
  /** The blob that the put is storing. Undefined until it is chosen, and again after a refused inline commit. */
  #blob: BlobId | undefined;
  #declined: DeclinedCommit | undefined;
  /** From this time on, the commit may have been sent more than once, so a reply may not be about its first attempt. */
  #inDoubtAt: Millis = Infinity;
  /** The epoch at which the servers for `#blob` were first chosen, or 0 before that. */
  #epoch = 0;
  /** The streams of `#blob`. A stream is "live" if its server has stored the blob, or may still do so. */
  #streams: PutStreams;
  #source = { bytes: 0, sha256: '', ended: false };
  /** The offset up to which the caller has been allowed to read the source. */
  #demand = 0;
  /** The number of the latest request. The caller repeats a request's number in its reply. */
  #lastCall = 0;
  /** The request that the put is waiting for. Replies to other requests are ignored. */
  #awaited: { readonly call: number; readonly onReply: OnReply } | undefined;
  /** When to send the next request, if the put is backing off. */
  #retryAt: Millis | undefined;
  /** The servers whose acknowledgements were sent in the latest commit. */
  #serversInCommit: readonly ServerId[] = [];
  /** When the put last made progress. It times out `putTimeoutMs` later. */
  #progressAt: Millis = 0;
  #startedAt: Millis = 0;
  /** When `trailing` gives up on the remaining streams. Progress on any stream postpones it. */
  #trailUntil: Millis = 0;
  /** After this time, only a complete frame postpones `#trailUntil`, and part of a frame no longer does. */
  #graceUntil: Millis = 0;
  #restarts = 0;
  #yields = 0;
  #hasSentOpenPut = false;
  #lastProblem: Problem = { text: 'no server responded', isFull: false };
  /** Whether any server has had no room for this put. */
  #hasMetFull = false;
  #now: Millis = 0;
  #effects: PutEffect[] = [];

  constructor(options: PutOptions) {
    this.#options = options;
    this.#quorum = writeQuorumOf(options.replicas);
    const { retryMs: firstMs, retryMaxMs: maxMs } = options.config;
    this.#backoff = new FailoverBackoff({ firstMs, maxMs });
    this.#yieldBackoff = new FailoverBackoff({ firstMs, maxMs, random: options.random });
    this.#streams = new PutStreams(options, this.#quorum);
  }

  step(inputs: readonly (PutInput | Wake)[], now: Millis): readonly PutEffect[] {
    this.#effects = [];
    this.#now = now;
    for (const input of inputs) if (this.#phase !== 'closed') this.#handleInput(input);
    if (this.#phase !== 'closed') this.#advance();
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    if (this.#phase === 'closed' || this.#phase === 'idle') return undefined;
    if (this.#phase === 'trailing') return this.#trailUntil;
    const times = [this.#retryAt, this.#giveUpAt(), this.#streams.nextDeadline(this.#now)];
    return times.reduce((least, at) => (at === undefined ? least : Math.min(least ?? Infinity, at)), undefined);
  }

  #handleInput(input: PutInput | Wake): void {
    switch (input.type) {
      case 'start':
        this.#startedAt = this.#now;
        this.#progressAt = this.#now;
        return this.#options.inline === undefined
          ? this.#beginPlacing()
          : this.#beginInline(this.#options.inline.sha256);
      case 'reply':
        return this.#endCall(input.call, input.reply);
      case 'unanswered':
        return this.#endCall(input.call, undefined);
      case 'moved':
        return this.#onFrameReceived(input.stream, input.bytes);
      case 'advanced':
        return this.#onPartialFrame(input.stream);
      case 'request-advanced':
        if (input.call === this.#awaited?.call) this.#progressAt = this.#now;
        return;
      case 'stored':
        return this.#onStored(input.stream, input.ack);
      case 'stream-failed':
        return this.#onStreamFailed(input.stream, input.problem);
      case 'source':
        this.#onSource();
        this.#source.bytes = input.bytes;
        return;
      case 'source-ended':
        this.#onSource();
        this.#source = { bytes: input.bytes, sha256: input.sha256, ended: true };
        return this.#checkSource(input.bytes, input.sha256);
      case 'source-failed':
        if (this.#phase === 'committing') return; // enough servers have the content already
        return this.#fail({ code: 'DFS_SOURCE_CHANGED', context: { problem: input.problem } });
      case 'abort':
        return this.#fail({ code: 'DFS_ABORTED', context: {} });
      case 'wake':
    }
  }

  #onStreamFailed(stream: number, problem: StreamProblem): void {
    const isFull = problem === 'full';
    this.#lastProblem = { text: `a server was ${problem}`, isFull };
    this.#hasMetFull ||= isFull;
    this.#streams.recordFailure(stream, problem);
  }

  #onFrameReceived(stream: number, bytes: number): void {
    if (!this.#streams.recordReceived(stream, bytes, this.#now)) return;
    this.#progressAt = this.#now;
    this.#trailUntil = this.#now + this.#options.config.lateMs;
  }

  #onPartialFrame(stream: number): void {
    if (!this.#streams.recordPartialFrame(stream, this.#now)) return;
    this.#progressAt = this.#now;
    if (this.#now < this.#graceUntil) this.#trailUntil = this.#now + this.#options.config.lateMs;
  }

  /** Restarts the put's and the streams' timeouts if the servers were waiting for the source, which is not a stall. */
  #onSource(): void {
    if (this.#streams.isCaughtUp(this.#source)) this.#progressAt = this.#now;
    this.#streams.resumeIdle(this.#source, this.#now);
  }

  /** Runs after the inputs of each step: retries a request, drives the streams, commits, or times out. */
  #advance(): void {
    if (this.#phase === 'trailing') return this.#advanceTrailing();
    if (this.#retryAt !== undefined && this.#retryAt <= this.#now) this.#sendRequest();
    if (this.#phase === 'streaming') this.#advanceStreaming();
    if (this.#phase === 'streaming' && this.#source.ended && this.#streams.acks().length >= this.#quorum) {
      this.#commit();
    }
    if (this.#isTrying() && (this.#giveUpAt() ?? Infinity) <= this.#now) this.#giveUp();
  }

  #beginInline(sha256: string): void {
    this.#phase = 'inline';
    this.#checkSha256(sha256);
    if (this.#phase !== 'inline') return;
    this.#blob = blobIdFrom(this.#options.random);
    this.#inDoubtAt = this.#now + promptMs;
    this.#sendRequest();
  }

  /** Fails the put if the source has ended before its announced length. Otherwise checks its SHA-256. */
  #checkSource(bytes: number, sha256: string): void {
    const { bytesHint = 0 } = this.#options;
    if (bytes >= bytesHint) return this.#checkSha256(sha256);
    this.#fail({
      code: 'DFS_SOURCE_CHANGED',
      context: { problem: `it ended after ${bytes} of ${bytesHint} bytes` },
      hint: "Nothing was stored. Try again with the whole content. If you don't know its length, leave out bytesHint.",
    });
  }

  /** Fails the put if the caller gave a SHA-256 and the content has a different one. */
  #checkSha256(sha256: string): void {
    const { sha256: expected = sha256 } = this.#options;
    if (sha256 === expected.toLowerCase()) return;
    this.#fail({ code: 'DFS_SOURCE_CHANGED', context: { problem: `its SHA-256 is ${sha256}, not ${expected}` } });
  }

  /** Chooses the servers from the cached view if possible, and otherwise asks the leader. */
  #beginPlacing(): void {
    const { view, ifVersion, ifAbsent } = this.#options;
    this.#phase = 'placing';
    // A conditional put always asks the leader, so that it learns of a failed condition before it sends the content.
    const isConditional = ifVersion !== undefined || ifAbsent === true;
    if (view !== undefined && !isConditional && !this.#hasSentOpenPut && this.#place(view)) return;
    this.#sendRequest();
  }

  /** Chooses servers from the client's view and opens streams to them. Returns false if too few are suitable. */
  #place(view: ServerView): boolean {
    const { replicas, bytesHint = 0, reserveBytes, random } = this.#options;
    const blob = blobIdFrom(random);
    const targets = placeReplicas({ blob, servers: view.servers, count: replicas, bytes: bytesHint, reserveBytes });
    if (targets.length < this.#quorum) return false;
    this.#startStreaming(blob, view.epoch, targets);
    return true;
  }

  #startStreaming(blob: BlobId, epoch: number, targets: ServerView['servers']): void {
    this.#blob = blob;
    this.#epoch = epoch;
    this.#phase = 'streaming';
    this.#progressAt = this.#now;
    for (const to of targets) this.#openStream(to, epoch);
  }

  #chosenBlob(): BlobId {
    invariant(this.#blob !== undefined, 'a put chooses its blob before it sends or commits content');
    return this.#blob;
  }

  #openStream(to: ServerView['servers'][number], epoch: number): void {
    const stream = this.#streams.open(to, this.#now);
    this.#effects.push({ type: 'open-stream', stream, to, blob: this.#chosenBlob(), epoch });
  }

  /**
   * Closes lagging streams, lets the caller read more of the source, and asks the leader for more servers if needed.
   */
  #advanceStreaming(): void {
    const lagging = this.#streams.dropLagging(this.#source, this.#now);
    for (const stream of lagging) this.#effects.push({ type: 'close-stream', stream });
    const demand = this.#streams.readLimit();
    const needsRoom = this.#needsRoom();
    if (demand > this.#demand && !needsRoom) {
      this.#demand = demand;
      this.#effects.push({ type: 'demand', bytes: demand });
    }

    if (this.#awaited !== undefined || this.#retryAt !== undefined) return;
    const missing = this.#streams.missingCount(this.#source, this.#now, this.#options.replicas);
    if (missing === 0) return;
    // A new server needs the content from its start, so servers can be added only while that is still available.
    const isUntouched = this.#source.bytes === 0 && !this.#source.ended;
    if (this.#options.replayable || isUntouched || needsRoom) this.#sendRequest();
    else if (this.#streams.liveCount < this.#quorum) this.#giveUp();
  }

  /**
   * Whether full servers have left the put without a quorum while it can still switch to other servers.
   *
   * Placement does not know how much space concurrent puts have claimed, so a chosen server may refuse the put at its
   * start. For this case, the caller keeps the first `windowBytes` of a source that cannot be replayed, until the
   * machine demands more. The machine does not demand more while this method returns true.
   */
  #needsRoom(): boolean {
    const { replayable, config } = this.#options;
    const isInFirstWindow = this.#demand <= config.windowBytes;
    // After its last yield, a put with a replayable source treats a full server like any other failed server.
    if (replayable && this.#yields === yieldsMax) return false;
    return isInFirstWindow && this.#hasMetFull && this.#streams.liveCount < this.#quorum;
  }

  /**
   * Closes the unfinished streams to release the disk space that they have claimed, and retries after a random pause.
   * This breaks a deadlock. Each server admits puts in order of arrival, so three puts may each hold the last free
   * space of a different server, and none of them would get a quorum.
   */
  #yieldRoom(): void {
    this.#yields++;
    for (const stream of this.#streams.dropUnfinished()) this.#effects.push({ type: 'close-stream', stream });
    this.#streams.forgetFailed();
    this.#retryAt = this.#now + this.#yieldBackoff.next();
  }

  /** Sends the request of the current phase: the commit, or else `open-put` to get servers. */
  #sendRequest(): void {
    const isCommit = this.#phase === 'committing' || this.#phase === 'inline';
    if (!isCommit) this.#hasSentOpenPut = true;
    const request = isCommit ? this.#prepareCommit() : this.#openPutRequest();
    this.#call(request, (reply) => this.#onReply(reply));
  }

  /** Sends a request, in place of any that the put was waiting for or was about to retry. */
  #call(request: MetaRequest, onReply: OnReply): void {
    const call = ++this.#lastCall;
    this.#retryAt = undefined;
    this.#awaited = { call, onReply };
    this.#effects.push({ type: 'request', call, request });
  }

  #endCall(call: number, reply: MetaReply | undefined): void {
    const awaited = this.#awaited;
    if (awaited?.call !== call) return;
    this.#awaited = undefined;
    awaited.onReply(reply);
  }

  #openPutRequest(): RequestOf<'open-put'> {
    const { name, requestId, replicas, keep, bytesHint, ifVersion, ifAbsent } = this.#options;
    const avoid = [...this.#streams.servers()];
    const conditions = this.#phase === 'placing' ? { ifVersion, ifAbsent } : {};
    return { kind: 'open-put', name, requestId, replicas, keep, bytesHint, avoid, ...conditions };
  }

  #retryAfterProblem(text: string): void {
    this.#lastProblem = { text, isFull: false };
    this.#retryLater();
  }

  #retryLater(): void {
    // If the request was a commit, it may have taken effect, and the next one will be a duplicate.
    this.#inDoubtAt = this.#now;
    this.#retryAt = this.#now + this.#backoff.next();
  }

  #onReply(reply: MetaReply | undefined): void {
    if (reply === undefined) return this.#retryAfterProblem('no node responded');
    // In the next two cases, the log may have forgotten whether an earlier attempt to commit has succeeded.
    if (reply.kind === 'too-old') return this.#failUnknown();
    const epochBefore = this.#phase === 'inline' ? (this.#options.view?.epoch ?? 0) : this.#epoch;
    if (this.#now >= this.#inDoubtAt && isForgotten(reply, epochBefore)) return this.#failUnknown();

    const failure = finalFailure(reply);
    const isRefused = failure !== undefined || reply.kind === 'stale-epoch' || reply.kind === 'tombstoned';
    if (this.#phase === 'inline' && isRefused) return this.#endInline(reply, failure);
    if (failure !== undefined) return this.#failUnlessStored(failure);

    switch (reply.kind) {
      case 'placement':
        return this.#onPlacement(reply);
      case 'committed':
        return this.#onCommitted(reply);
      case 'stale-epoch':
        if (this.#phase !== 'committing') return this.#retryAfterProblem('the response was stale-epoch');
        return this.#onStale(reply);
      case 'tombstoned':
        return this.#onTombstoned();
      case 'failed':
        return this.#retryAfterProblem(reply.message);
      default:
        return this.#retryAfterProblem(`the response was ${reply.kind}`);
    }
  }

  /**
   * Handles the refusal of an inline commit. Unless `failure` is set, the put sends the content to the servers instead.
   */
  #endInline(reply: MetaReply, failure: Failure | undefined): void {
    if (reply.kind === 'stale-epoch') this.#declined = { blob: this.#chosenBlob(), epoch: reply.view.epoch };
    this.#blob = undefined; // no server has received content
    if (failure === undefined) this.#beginPlacing();
    else this.#fail(failure);
  }

  #onPlacement({ targets, blob, epoch }: Extract<MetaReply, { kind: 'placement' }>): void {
    if (this.#phase === 'streaming') return this.#replaceServers(targets, epoch);
    if (this.#phase !== 'placing') return this.#retryAfterProblem('the response was placement');
    if (targets.length < this.#quorum) return this.#onTooFewServers(targets.length);
    this.#backoff.reset();
    this.#startStreaming(blob, epoch, targets);
  }

  /** Opens streams to further servers from the leader's placement, to replace those that have failed or stalled. */
  #replaceServers(targets: ServerView['servers'], epoch: number): void {
    const missing = this.#streams.missingCount(this.#source, this.#now, this.#options.replicas);
    const known = new Set(this.#streams.servers());
    const fresh = targets.filter(({ id }) => !known.has(id)).slice(0, missing);
    this.#streams.recordReplacement(this.#now);
    for (const to of fresh) this.#openStream(to, epoch);
    if (this.#streams.liveCount >= this.#quorum) return;

    // The put still lacks a quorum. Decide whether to wait, yield or fail.
    if (this.#needsRoom()) {
      if (fresh.length > 0) return;
      // If one server has admitted this put and the leader still sees a quorum of servers with room, concurrent puts
      // may have claimed the space on the others.
      const mayCompete = this.#streams.liveCount > 0 && targets.length >= this.#quorum;
      if (mayCompete && this.#yields < yieldsMax) return this.#yieldRoom();
      if (!this.#options.replayable) return this.#onTooFewServers(this.#streams.liveCount);
    }
    // The leader also finds too few servers with room, so waiting would not help.
    if (this.#lastProblem.isFull && targets.length < this.#quorum) return this.#onTooFewServers(targets.length);
    // Only servers that have already failed are left. Try them again after a pause, because they may have recovered.
    this.#streams.forgetFailed();
    this.#retryLater();
  }

  #onStored(stream: number, ack: Ack): void {
    // Ignore streams from before a restart. An acknowledgement does not name its blob, so reporting it for the new blob
    // would make the log record a replica that does not exist.
    if (this.#streams.isOfFormerBlob(stream)) return;
    if (this.#streams.recordAck(stream, ack, this.#now)) this.#progressAt = this.#now;
    if (this.#phase === 'trailing') this.#effects.push({ type: 'late', blob: this.#chosenBlob(), ack });
  }

  #commit(): void {
    this.#phase = 'committing';
    this.#inDoubtAt = this.#now + promptMs;
    this.#backoff.reset();
    this.#sendRequest();
  }

  /** Builds the commit, and remembers whose acknowledgements it contains. */
  #prepareCommit(): RequestOf<'commit-put'> {
    const { name, requestId, replicas, keep, ifVersion, ifAbsent, inline, author, attributes } = this.#options;
    const { parts, partsOf, partsAt, at, restoredVersion } = this.#options;
    const content = this.#phase === 'inline' ? inline?.content : undefined;
    const { bytes, sha256 } =
      content === undefined ? this.#source : { bytes: content.length, sha256: inline?.sha256 ?? '' };
    const acks = this.#streams.acks();
    invariant(this.#phase === 'inline' || this.#source.ended, 'a put is committed after its source has ended');
    invariant(
      this.#phase === 'inline' || acks.length >= this.#quorum,
      'a put is committed with a majority of its replicas',
    );
    this.#serversInCommit = acks.map(({ node }) => node);
    const put = { name, requestId, replicas, keep, ifVersion, ifAbsent, bytes, sha256, content, author };
    return {
      kind: 'commit-put',
      ...put,
      parts,
      partsOf,
      partsAt,
      at,
      restoredVersion,
      ifBucket: this.#options.ifBucket && { ...this.#options.ifBucket },
      attributes: typeof attributes === 'function' ? attributes() : attributes,
      blob: this.#chosenBlob(),
      epoch: this.#epoch,
      acks,
    };
  }

  /** Reports success, and enters `trailing`, in which the remaining replicas may finish. */
  #onCommitted({ version, holders, serversChangedAt }: Extract<MetaReply, { kind: 'committed' }>): void {
    this.#effects.push({ type: 'done', version, holders, serversChangedAt });
    this.#phase = 'trailing';
    // Accept partial frames as progress for as long again as the put has taken so far. With a longer grace period, a
    // series of fast puts would pile up behind one slow server.
    this.#graceUntil = 2 * this.#now - this.#startedAt;
    this.#trailUntil = this.#now + this.#options.config.lateMs;
    for (const ack of this.#streams.acks()) {
      if (!this.#serversInCommit.includes(ack.node)) {
        this.#effects.push({ type: 'late', blob: this.#chosenBlob(), ack });
      }
    }
  }

  /** Handles a commit that had too few valid acknowledgements. Returns to `streaming`, with more servers if needed. */
  #onStale({ view, valid }: Extract<MetaReply, { kind: 'stale-epoch' }>): void {
    // Discard only acknowledgements that were in the commit. The reply says nothing about those that arrived later.
    this.#streams.discard(this.#serversInCommit.filter((id) => !valid.includes(id)));
    this.#phase = 'streaming';
    if (!this.#options.replayable && this.#streams.liveCount < this.#quorum) return this.#giveUp();
    if (this.#streams.liveCount >= this.#quorum) return;
    const { replicas, reserveBytes } = this.#options;
    const holders = [...this.#streams.servers()];
    const missing = replicas - this.#streams.liveCount;
    const bytes = this.#source.bytes;
    const blob = this.#chosenBlob();
    const fresh = placeReplicas({ blob, servers: view.servers, count: missing, bytes, reserveBytes, holders });
    for (const to of fresh) this.#openStream(to, view.epoch);
  }

  /** The store has treated this put as abandoned and refuses its blob. Starts over with a new blob id, if possible. */
  #onTombstoned(): void {
    if (!this.#options.replayable || ++this.#restarts > restartsMax) {
      const context = { timeoutMs: this.#options.config.putTimeoutMs, problem: 'the put took too long' };
      const hint =
        'The store gives up a put if more than dfs.limits.tombstonesMax versions are deleted meanwhile. Put the file again, in parts if you can, or raise that limit.';
      return this.#fail({ code: 'DFS_META_UNREACHABLE', context, hint });
    }
    this.#closeStreams();
    this.#streams = new PutStreams(this.#options, this.#quorum, this.#streams);
    this.#phase = 'placing';
    this.#sendRequest();
  }

  /** Closes the put once all live streams have stored the blob, or `#trailUntil` has passed. */
  #advanceTrailing(): void {
    const hasTimedOut = this.#trailUntil <= this.#now;
    if (hasTimedOut) this.#closeStreams();
    if (hasTimedOut || this.#streams.liveCount === this.#streams.acks().length) this.#close();
  }

  #closeStreams(): void {
    for (const stream of this.#streams.unfinished()) this.#effects.push({ type: 'close-stream', stream });
  }

  /** Returns when the put times out, or undefined if it is waiting only for its source or is no longer trying. */
  #giveUpAt(): Millis | undefined {
    if (!this.#isTrying()) return undefined;
    // A server that has caught up normally means that the source is slow. But a put that needs room is holding the
    // source back itself, and must still time out.
    const isHeldBack = this.#source.bytes > 0 && this.#needsRoom();
    const isIdle = this.#phase === 'streaming' && !isHeldBack && this.#streams.isCaughtUp(this.#source);
    return isIdle ? undefined : this.#progressAt + this.#options.config.putTimeoutMs;
  }

  /** Whether the put has started and is still trying to store its version. */
  #isTrying(): boolean {
    return !['idle', 'settling', 'trailing', 'closed'].includes(this.#phase);
  }

  /** Fails the put because too few servers can take it. If no server is known at all, it retries for a while first. */
  #onTooFewServers(usable: number): void {
    const { view } = this.#options;
    const known = view === undefined ? usable : Math.max(usable, view.servers.length);
    // In a new store, the file servers join within seconds.
    if (known === 0 && this.#now - this.#progressAt < joinTimeoutMs) {
      return this.#retryAfterProblem('no file server has joined');
    }
    const running = view?.servers.filter(({ up }) => up).length ?? 0;
    this.#failUnlessStored({ code: 'DFS_NO_SERVERS', context: { needed: this.#quorum, usable, known, running } });
  }

  #giveUp(): void {
    const problem = this.#lastProblem.text;
    const { putTimeoutMs } = this.#options.config;
    const acknowledged = this.#streams.acks().length;
    if (this.#phase === 'streaming') {
      return this.#failUnlessStored({
        code: 'DFS_NO_QUORUM',
        context: { acknowledged, needed: this.#quorum, problem },
        ...(this.#lastProblem.isFull && { hint: noRoomHint }),
      });
    }
    this.#fail({ code: 'DFS_META_UNREACHABLE', context: { timeoutMs: putTimeoutMs, problem } });
  }

  /**
   * Fails with an error that promises the caller that nothing was stored. If an earlier inline commit could still
   * succeed, it first enters `settling` and abandons that commit's blob, so that the log refuses it from then on.
   */
  #failUnlessStored(failure: Failure): void {
    if (this.#declined === undefined) return this.#fail(failure);
    const settling = { ...this.#declined, failure };
    this.#phase = 'settling';
    const request = { kind: 'abandon-put', blob: settling.blob, holders: [] } as const;
    this.#call(request, (reply) => this.#onSettlingReply(settling, reply));
  }

  /**
   * Handles the replies in `settling`, first to `abandon-put` and then to the request of `#askForOutcome`. The put
   * succeeds if the inline commit did. It reports its own failure if the commit certainly failed, and otherwise an
   * unknown outcome.
   */
  #onSettlingReply(settling: Settling, reply: MetaReply | undefined): void {
    if (reply?.kind === 'committed') {
      const { version, holders, serversChangedAt } = reply;
      this.#effects.push({ type: 'done', version, holders, serversChangedAt });
      return this.#abandon();
    }
    if (reply?.kind === 'done') return this.#askForOutcome(settling);
    if (isForgotten(reply, settling.epoch)) return this.#failUnknown();
    const { putTimeoutMs: timeoutMs } = this.#options.config;
    const unknown = { code: 'DFS_META_UNREACHABLE', context: { timeoutMs, problem: this.#lastProblem.text } } as const;
    const isRefused = reply?.kind === 'tombstoned' || reply?.kind === 'stale-epoch' || reply?.kind === 'conflict';
    this.#fail(isRefused ? settling.failure : unknown);
  }

  /**
   * The inline blob has no version and can no longer get one, but it may have had one that has since been deleted. To
   * find out, this sends a commit without acknowledgements. Such a commit stores nothing, and returns the outcome that
   * the log remembers for the request id.
   */
  #askForOutcome(settling: Settling): void {
    const { name, requestId, replicas, inline } = this.#options;
    const put = { name, requestId, replicas, bytes: inline?.content.length ?? 0, sha256: inline?.sha256 ?? '' };
    const request = { kind: 'commit-put', ...put, blob: settling.blob, epoch: this.#epoch, acks: [] } as const;
    this.#call(request, (reply) => this.#onSettlingReply(settling, reply));
  }

  /** Fails with an error that says that the put may or may not have taken effect. */
  #failUnknown(): void {
    this.#fail(forgotten(Math.round(this.#now - this.#progressAt)));
  }

  #fail(failure: Failure): void {
    if (this.#phase === 'trailing') return;
    this.#effects.push({ type: 'failed', failure });
    this.#abandon();
  }

  /** Closes the put, and tells the leader that it can delete whatever the streams have sent. */
  #abandon(): void {
    this.#closeStreams();
    if (this.#blob !== undefined) {
      const holders = [...this.#streams.servers()].slice(0, replicasMax);
      // If a commit succeeded and only its response was lost, this request has no effect.
      const request = { kind: 'abandon-put', blob: this.#blob, holders } as const;
      this.#effects.push({ type: 'request', call: ++this.#lastCall, request });
    }
    this.#close();
  }

  #close(): void {
    this.#phase = 'closed';
    this.#effects.push({ type: 'closed' });
  }
}

/**
 * Whether a `tombstoned` reply leaves open that an earlier attempt committed a version that has since been deleted. For
 * example, the first attempt was sent after position 100 (`epochBefore`), but the log remembers only the outcomes of
 * requests after position 120.
 */
function isForgotten(reply: MetaReply | undefined, epochBefore: number): boolean {
  return reply?.kind === 'tombstoned' && (reply.forgottenTo ?? 0) > epochBefore;
}

/** Options of a put. */
export interface PutOptions extends Conditions, Omit<Details, 'attributes'> {
  /** The name of the file. */
  readonly name: string;
  /** Identifies the put, so that it takes effect only once. A caller that retries a put must pass the same id. */
  readonly requestId: string;
  /** How many replicas to store. */
  readonly replicas: number;
  /** How many versions of the file to keep from now on, including this one. */
  readonly keep?: number | undefined;
  /** Text that the store keeps with the version. If it is a function, it is called after the source has ended. */
  readonly attributes?: string | (() => string) | undefined;
  /**
   * For multipart uploads: the file that currently owns the parts. If `parts` is set, the new version takes them over.
   * Otherwise, the new file becomes one of them.
   */
  readonly partsOf?: string | undefined;
  /** For an S3 server: the state that the bucket must be in. Its fields are read after the source has ended. */
  readonly ifBucket?: BucketCondition | undefined;
  /** The put fails with a conflict if any part that it takes over is newer than this version. */
  readonly partsAt?: number | undefined;
  /** The time of the version in Unix ms, for a restore (default: now). */
  readonly at?: number | undefined;
  /**
   * For a restore: the number that the version had in the backup. It must be above the file's newest version, and below
   * the store's log position.
   */
  readonly restoredVersion?: number | undefined;
  /** The expected length of the content, so that servers with enough room are chosen. Shorter content fails the put. */
  readonly bytesHint?: number | undefined;
  /** The expected SHA-256 of the content, in hexadecimal. If the content differs, the put fails and stores nothing. */
  readonly sha256?: string | undefined;
  /** Whether the source can be read again from its start, for servers that are added later. */
  readonly replayable: boolean;
  /**
   * The content of a small file. It is sent to the leader of the metadata, and to the file servers only if the leader
   * refuses it.
   */
  readonly inline?: { readonly content: Uint8Array; readonly sha256: string } | undefined;
  /** The client's cached view of the servers. It lets the put choose servers without asking the leader. */
  readonly view?: ServerView | undefined;
  /** A server is chosen from `view` only if it would still have this much free space after the put. */
  readonly reserveBytes: number;
  /** Returns how much longer than usual a server may be silent, because the link to it is slow (default 0). */
  readonly patienceMs?: ((server: FileServer) => Millis) | undefined;
  readonly config: ClientConfig;
  /** The source of randomness for blob ids and retry pauses. */
  readonly random: Random;
}

export type { StreamProblem };

/** The inputs of `PutMachine`. */
export type PutInput =
  | { readonly type: 'start' }
  | { readonly type: 'reply'; readonly call: number; readonly reply: MetaReply }
  /** No node responded to the request in time. */
  | { readonly type: 'unanswered'; readonly call: number }
  /** The stream's server has now received this many bytes in total. */
  | { readonly type: 'moved'; readonly stream: number; readonly bytes: number }
  /** The server has received part of the stream's next frame, or of a frame that is queued ahead of it. */
  | { readonly type: 'advanced'; readonly stream: number }
  /** Like `advanced`, but for a request, which can take a while to send if it contains a small file. */
  | { readonly type: 'request-advanced'; readonly call: number }
  /** The server has the whole blob on disk. */
  | { readonly type: 'stored'; readonly stream: number; readonly ack: Ack }
  | { readonly type: 'stream-failed'; readonly stream: number; readonly problem: StreamProblem }
  /** How many bytes have been read from the source. */
  | { readonly type: 'source'; readonly bytes: number }
  | { readonly type: 'source-ended'; readonly bytes: number; readonly sha256: string }
  | { readonly type: 'source-failed'; readonly problem: string }
  | { readonly type: 'abort' };

/** The effects that `PutMachine` asks its caller to perform, in order. */
export type PutEffect =
  /** Send a request to the metadata service. Follow `not-leader` redirects, and pass any other reply to the machine. */
  | { readonly type: 'request'; readonly call: number; readonly request: MetaRequest }
  /** Send the blob from its start. */
  | {
      readonly type: 'open-stream';
      readonly stream: number;
      readonly to: FileServer;
      readonly blob: BlobId;
      readonly epoch: number;
    }
  /** End the stream. The server deletes what it has received. */
  | { readonly type: 'close-stream'; readonly stream: number }
  /** The source may be read up to this offset. */
  | { readonly type: 'demand'; readonly bytes: number }
  /**
   * The version is committed, so all clients see it. `holders` are the servers that have a replica. If
   * `serversChangedAt` is above the epoch of the client's cached view, that view is stale.
   */
  | {
      readonly type: 'done';
      readonly version: number;
      readonly holders: readonly ServerId[];
      readonly serversChangedAt: number;
    }
  | { readonly type: 'failed'; readonly failure: Failure }
  /**
   * A server has stored a replica that was not part of the commit. Report it to the log, batched with other such
   * replicas.
   */
  | { readonly type: 'late'; readonly blob: BlobId; readonly ack: Ack }
  /** The last effect. */
  | { readonly type: 'closed' };
