import { FailoverBackoff, invariant, type Machine, type Millis, type Random, type Wake } from '@grp/core';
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

/**
 * `inline`: a small file is sent inside its commit. `placing`: the put waits for servers. `settling`: it has failed,
 * and finds out whether an earlier inline commit has succeeded. `trailing`: it is committed, and the last replicas
 * finish.
 */
type Phase = 'idle' | 'inline' | 'placing' | 'streaming' | 'committing' | 'settling' | 'trailing' | 'closed';

/** How often a put starts again after the master has taken it for abandoned. */
const restartsMax = 3;
/** How often a put gives back its room and tries again, because too few of its servers have admitted it. */
const yieldsMax = 5;
/** How long a put waits for the first file server of a new store. */
const joinTimeoutMs = 5_000;
/** A commit that takes longer than this may have reached the log more than once, because the failover repeats it. */
const promptMs = 1_000;
const noRoomHint =
  'Nothing was stored. Free some space, or add disks or nodes. A server keeps a reserve on its disk, and room for the puts that are running.';

/**
 * One put: sends the bytes to as many servers as replicas are wanted, all at once, and commits the version when a
 * majority of them has stored it durably. It waits for no replica beyond that majority; the others may finish afterwards.
 * A small file is sent inside the commit instead, if the leader agrees.
 */
export class PutMachine implements Machine<PutInput, PutEffect> {
  readonly #options: PutOptions;
  readonly #quorum: number;
  readonly #backoff: FailoverBackoff;
  /** Its pauses are random, so that competing puts return one after the other. */
  readonly #yieldBackoff: FailoverBackoff;
  #phase: Phase = 'idle';
  #blob: BlobId = '';
  /**
   * The blob of an inline commit that the leader refused. The same commit may have reached another leader before, or
   * reach it later.
   */
  #inlineBlob: BlobId = '';
  /** A position at which the log had not applied the commit of that blob. */
  #inlineEpoch = 0;
  /** From this time on, the commit may have been repeated, so a response may be that to a repetition. */
  #inDoubtAt: Millis = Infinity;
  /** The failure to report once the log has confirmed that nothing was stored. */
  #failure: Failure | undefined;
  #epoch = 0;
  #streams: PutStreams;
  #source = { bytes: 0, sha256: '', ended: false };
  #demand = 0;
  #call = 0;
  /** The request whose reply is awaited; replies to others are ignored. */
  #awaited = 0;
  #askAgainAt: Millis | undefined;
  #committed: readonly ServerId[] = [];
  #progressAt: Millis = 0;
  #startedAt: Millis = 0;
  #trailUntil: Millis = 0;
  /** After this time, only whole frames keep the last replicas going. */
  #graceUntil: Millis = 0;
  #restarts = 0;
  #yields = 0;
  #hasAsked = false;
  #lastProblem = 'no server responded';
  /** The last problem is a server without room. */
  #isLastFull = false;
  /** At least one server has had no room for this put. */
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
    for (const input of inputs) if (this.#phase !== 'closed') this.#take(input);
    if (this.#phase !== 'closed') this.#advance();
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    if (this.#phase === 'closed' || this.#phase === 'idle') return undefined;
    if (this.#phase === 'trailing') return this.#trailUntil;
    const times = [this.#askAgainAt, this.#giveUpAt(), this.#streams.nextDeadline(this.#now)];
    return times.reduce((least, at) => (at === undefined ? least : Math.min(least ?? Infinity, at)), undefined);
  }

  #take(input: PutInput | Wake): void {
    switch (input.type) {
      case 'start':
        this.#startedAt = this.#progressAt = this.#now;
        return this.#options.inline === undefined ? this.#begin() : this.#beginInline(this.#options.inline.sha256);
      case 'reply':
        return input.call === this.#awaited ? this.#onReply(input.reply) : undefined;
      case 'unanswered':
        if (input.call !== this.#awaited) return;
        return this.#phase === 'settling' ? this.#onSettled(undefined) : this.#askAgain('no node responded');
      case 'moved':
        if (!this.#streams.recordReceived(input.stream, input.bytes, this.#now)) return;
        this.#progressAt = this.#now;
        this.#trailUntil = this.#now + this.#options.config.lateMs;
        return;
      case 'advanced':
        return this.#onAdvanced(input.stream);
      case 'request-advanced':
        if (input.call === this.#awaited) this.#progressAt = this.#now;
        return;
      case 'stored':
        return this.#onStored(input.stream, input.ack);
      case 'stream-failed':
        this.#lastProblem = `a server was ${input.problem}`;
        this.#isLastFull = input.problem === 'full';
        this.#hasMetFull ||= this.#isLastFull;
        return this.#streams.recordFailure(input.stream, input.problem);
      case 'source':
        this.#onSource();
        this.#source.bytes = input.bytes;
        return;
      case 'source-ended':
        this.#onSource();
        this.#source = { bytes: input.bytes, sha256: input.sha256, ended: true };
        return this.#compare(input.sha256);
      case 'source-failed':
        if (this.#phase === 'committing') return; // enough servers have the content already
        return this.#fail({ code: 'DFS_SOURCE_CHANGED', context: { problem: input.problem } });
      case 'abort':
        return this.#fail({ code: 'DFS_ABORTED', context: {} });
      case 'wake':
    }
  }

  #onAdvanced(stream: number): void {
    if (!this.#streams.recordPartialFrame(stream, this.#now)) return;
    this.#progressAt = this.#now;
    if (this.#now < this.#graceUntil) this.#trailUntil = this.#now + this.#options.config.lateMs;
  }

  /** Time in which the servers have waited for the source does not count as a stall. */
  #onSource(): void {
    if (this.#streams.isCaughtUp(this.#source)) this.#progressAt = this.#now;
    this.#streams.resumeIdle(this.#source, this.#now);
  }

  #advance(): void {
    if (this.#phase === 'trailing') return this.#trail();
    if (this.#askAgainAt !== undefined && this.#askAgainAt <= this.#now) this.#ask();
    if (this.#phase === 'streaming') this.#stream();
    if (this.#phase === 'streaming' && this.#source.ended && this.#streams.acks().length >= this.#quorum) {
      this.#commit();
    }
    if (this.#isOpen() && (this.#giveUpAt() ?? Infinity) <= this.#now) this.#giveUp();
  }

  #beginInline(sha256: string): void {
    this.#phase = 'inline';
    this.#compare(sha256);
    if (this.#phase !== 'inline') return;
    this.#blob = blobIdFrom(this.#options.random);
    this.#inlineEpoch = this.#options.view?.epoch ?? 0;
    this.#inDoubtAt = this.#now + promptMs;
    this.#ask();
  }

  #compare(sha256: string): void {
    const { sha256: expected = sha256 } = this.#options;
    if (sha256 === expected.toLowerCase()) return;
    this.#fail({ code: 'DFS_SOURCE_CHANGED', context: { problem: `its SHA-256 is ${sha256}, not ${expected}` } });
  }

  #begin(): void {
    const { view, ifVersion, ifAbsent } = this.#options;
    this.#phase = 'placing';
    // If a condition does not hold, the client should learn it before it sends the content.
    const isConditional = ifVersion !== undefined || ifAbsent === true;
    if (view !== undefined && !isConditional && !this.#hasAsked && this.#place(view)) return;
    this.#ask();
  }

  /** Chooses servers from the client's view. False: it has too few servers. */
  #place(view: ServerView): boolean {
    const { replicas, bytesHint = 0, reserveBytes, random } = this.#options;
    const blob = blobIdFrom(random);
    const targets = placeReplicas({ blob, servers: view.servers, count: replicas, bytes: bytesHint, reserveBytes });
    if (targets.length < this.#quorum) return false;
    this.#open(blob, view.epoch, targets);
    return true;
  }

  #open(blob: BlobId, epoch: number, targets: ServerView['servers']): void {
    this.#blob = blob;
    this.#epoch = epoch;
    this.#phase = 'streaming';
    this.#progressAt = this.#now;
    for (const to of targets) this.#openStream(to, epoch);
  }

  #openStream(to: ServerView['servers'][number], epoch: number): void {
    const stream = this.#streams.open(to, this.#now);
    this.#effects.push({ type: 'open-stream', stream, to, blob: this.#blob, epoch });
  }

  #stream(): void {
    const lagging = this.#streams.dropLagging(this.#source, this.#now);
    for (const stream of lagging) this.#effects.push({ type: 'close-stream', stream });
    const demand = this.#streams.readLimit();
    const needsRoom = this.#needsRoom();
    if (demand > this.#demand && !needsRoom) {
      this.#demand = demand;
      this.#effects.push({ type: 'demand', bytes: demand });
    }
    if (this.#awaited !== 0 || this.#askAgainAt !== undefined) return;
    const missing = this.#streams.missingCount(this.#source, this.#now, this.#options.replicas);
    if (missing === 0) return;
    const isUntouched = this.#source.bytes === 0 && !this.#source.ended;
    if (this.#options.replayable || isUntouched || needsRoom) this.#ask();
    else if (this.#streams.liveCount < this.#quorum) this.#giveUp();
  }

  /**
   * Whether full servers have left the put without a quorum, at a time when it can still go to other servers. A
   * placement does not know the room that concurrent puts have claimed, so a server may refuse at the start. The caller
   * keeps the first window of a stream for this, until the machine demands more than that window.
   */
  #needsRoom(): boolean {
    const { replayable, config } = this.#options;
    const isInFirstWindow = this.#demand <= config.windowBytes;
    // After its last attempt, a put that can read its source again waits as it does for any other failed server.
    if (replayable && this.#yields === yieldsMax) return false;
    return isInFirstWindow && this.#hasMetFull && this.#streams.liveCount < this.#quorum;
  }

  /**
   * Gives back the room that this put holds, and tries again after a random pause. Each server admits puts in the order
   * of their arrival, so three puts may each hold the last room of one server, and none of them would get a quorum.
   */
  #yieldRoom(): void {
    this.#yields++;
    for (const stream of this.#streams.dropUnfinished()) this.#effects.push({ type: 'close-stream', stream });
    this.#streams.forgetFailed();
    this.#askAgainAt = this.#now + this.#yieldBackoff.next();
  }

  /** Sends the request that this phase waits for. */
  #ask(): void {
    this.#askAgainAt = undefined;
    this.#awaited = ++this.#call;
    if (this.#phase === 'committing' || this.#phase === 'inline') return this.#sendCommit();
    this.#hasAsked = true;
    const { name, requestId, replicas, keep, bytesHint, ifVersion, ifAbsent } = this.#options;
    const avoid = [...this.#streams.servers()];
    const isFirst = this.#phase === 'placing';
    const conditions = isFirst ? { ifVersion, ifAbsent } : {};
    const request = { kind: 'open-put', name, requestId, replicas, keep, bytesHint, avoid, ...conditions } as const;
    this.#effects.push({ type: 'request', call: this.#awaited, request });
  }

  #askAgain(problem: string): void {
    this.#lastProblem = problem;
    this.#isLastFull = false;
    this.#askLater();
  }

  #askLater(): void {
    this.#awaited = 0;
    this.#inDoubtAt = this.#now;
    this.#askAgainAt = this.#now + this.#backoff.next();
  }

  #onReply(reply: MetaReply): void {
    this.#awaited = 0;
    if (this.#phase === 'settling') return this.#onSettled(reply);
    if (reply.kind === 'too-old') return this.#failUnknown();
    const epochBefore = this.#phase === 'inline' ? this.#inlineEpoch : this.#epoch;
    if (this.#now >= this.#inDoubtAt && isForgotten(reply, epochBefore)) return this.#failUnknown();

    const failure = finalFailure(reply);
    const isOver = failure !== undefined || reply.kind === 'stale-epoch' || reply.kind === 'tombstoned';
    if (this.#phase === 'inline' && isOver) return this.#endInline(reply, failure);
    if (failure !== undefined) return this.#failUnlessStored(failure);

    switch (reply.kind) {
      case 'placement':
        return this.#onPlacement(reply);
      case 'committed':
        return this.#onCommitted(reply);
      case 'stale-epoch':
        return this.#onStale(reply);
      case 'tombstoned':
        return this.#onTombstoned();
      case 'failed':
        return this.#askAgain(reply.message);
      default:
        return this.#askAgain(`the response was ${reply.kind}`);
    }
  }

  /** The leader has not taken the content inside the commit. Unless that is final, the put sends it to the servers. */
  #endInline(reply: MetaReply, failure: Failure | undefined): void {
    if (reply.kind === 'stale-epoch') {
      this.#inlineBlob = this.#blob;
      this.#inlineEpoch = reply.view.epoch;
    }
    this.#blob = ''; // no server has received content
    if (failure === undefined) this.#begin();
    else this.#fail(failure);
  }

  #onPlacement({ targets, blob, epoch }: Extract<MetaReply, { kind: 'placement' }>): void {
    if (this.#phase === 'streaming') return this.#replace(targets, epoch);
    if (this.#phase !== 'placing') return this.#askAgain('the response was placement');
    if (targets.length < this.#quorum) return this.#tooFew(targets.length);
    this.#backoff.reset();
    this.#open(blob, epoch, targets);
  }

  /** Opens streams to further servers, to replace those that failed or stalled. */
  #replace(targets: ServerView['servers'], epoch: number): void {
    const missing = this.#streams.missingCount(this.#source, this.#now, this.#options.replicas);
    const known = new Set(this.#streams.servers());
    const fresh = targets.filter(({ id }) => !known.has(id)).slice(0, missing);
    this.#streams.recordReplacement(this.#now);
    for (const to of fresh) this.#openStream(to, epoch);
    if (this.#streams.liveCount >= this.#quorum) return;
    if (this.#needsRoom()) {
      if (fresh.length > 0) return;
      const mayCompete = this.#streams.liveCount > 0 && targets.length >= this.#quorum;
      if (mayCompete && this.#yields < yieldsMax) return this.#yieldRoom();
      if (!this.#options.replayable) return this.#tooFew(this.#streams.liveCount);
    }
    // The leader also knows that the servers are full, so it does not help to wait.
    if (this.#isLastFull && targets.length < this.#quorum) return this.#tooFew(targets.length);
    // Only servers that failed are left. They may have recovered.
    this.#streams.forgetFailed();
    this.#askLater();
  }

  #onStored(stream: number, ack: Ack): void {
    // An acknowledgement names no blob. Reported for the fresh one, it would make the log count a replica that is not there.
    if (this.#streams.isOfFormerBlob(stream)) return;
    if (this.#streams.recordAck(stream, ack, this.#now)) this.#progressAt = this.#now;
    if (this.#phase === 'trailing') this.#effects.push({ type: 'late', blob: this.#blob, ack });
  }

  #commit(): void {
    this.#phase = 'committing';
    this.#inDoubtAt = this.#now + promptMs;
    this.#backoff.reset();
    this.#ask();
  }

  #sendCommit(): void {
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
    this.#committed = acks.map(({ node }) => node);
    const put = { name, requestId, replicas, keep, ifVersion, ifAbsent, bytes, sha256, content, author };
    const request: RequestOf<'commit-put'> = {
      kind: 'commit-put',
      ...put,
      parts,
      partsOf,
      partsAt,
      at,
      restoredVersion,
      ifBucket: this.#options.ifBucket && { ...this.#options.ifBucket },
      attributes: typeof attributes === 'function' ? attributes() : attributes,
      blob: this.#blob,
      epoch: this.#epoch,
      acks,
    };
    this.#effects.push({ type: 'request', call: this.#awaited, request });
  }

  #onCommitted({ version, holders, serversChangedAt }: Extract<MetaReply, { kind: 'committed' }>): void {
    this.#effects.push({ type: 'done', version, holders, serversChangedAt });
    this.#phase = 'trailing';
    // As long again as the majority took. With more, fast puts would pile up behind one slow server.
    this.#graceUntil = 2 * this.#now - this.#startedAt;
    this.#trailUntil = this.#now + this.#options.config.lateMs;
    for (const ack of this.#streams.acks()) {
      if (!this.#committed.includes(ack.node)) this.#effects.push({ type: 'late', blob: this.#blob, ack });
    }
  }

  #onStale({ view, valid }: Extract<MetaReply, { kind: 'stale-epoch' }>): void {
    // The response says nothing about servers that stored the blob after the commit was sent.
    this.#streams.discard(this.#committed.filter((id) => !valid.includes(id)));
    this.#phase = 'streaming';
    if (!this.#options.replayable && this.#streams.liveCount < this.#quorum) return this.#giveUp();
    if (this.#streams.liveCount >= this.#quorum) return;
    const { replicas, reserveBytes } = this.#options;
    const holders = [...this.#streams.servers()];
    const missing = replicas - this.#streams.liveCount;
    const bytes = this.#source.bytes;
    const blob = this.#blob;
    const fresh = placeReplicas({ blob, servers: view.servers, count: missing, bytes, reserveBytes, holders });
    for (const to of fresh) this.#openStream(to, view.epoch);
  }

  /** The master took this put for abandoned and deleted the blob. The content must be sent again with another id. */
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
    this.#ask();
  }

  #trail(): void {
    const isOver = this.#trailUntil <= this.#now;
    if (isOver) this.#closeStreams();
    if (isOver || this.#streams.liveCount === this.#streams.acks().length) this.#close();
  }

  #closeStreams(): void {
    for (const stream of this.#streams.unfinished()) this.#effects.push({ type: 'close-stream', stream });
  }

  /** Undefined while the put waits only for its source, or has ended. */
  #giveUpAt(): Millis | undefined {
    if (!this.#isOpen()) return undefined;
    // A put that needs room holds its source back, so a server that has caught up does not show that the source is slow.
    const isHeldBack = this.#source.bytes > 0 && this.#needsRoom();
    const isIdle = this.#phase === 'streaming' && !isHeldBack && this.#streams.isCaughtUp(this.#source);
    return isIdle ? undefined : this.#progressAt + this.#options.config.putTimeoutMs;
  }

  #isOpen(): boolean {
    return !['idle', 'settling', 'trailing', 'closed'].includes(this.#phase);
  }

  #tooFew(usable: number): void {
    const { view } = this.#options;
    const known = view === undefined ? usable : Math.max(usable, view.servers.length);
    // In a new store, the file servers join within seconds.
    if (known === 0 && this.#now - this.#progressAt < joinTimeoutMs) return this.#askAgain('no file server has joined');
    const running = view?.servers.filter(({ up }) => up).length ?? 0;
    this.#failUnlessStored({ code: 'DFS_NO_SERVERS', context: { needed: this.#quorum, usable, known, running } });
  }

  #giveUp(): void {
    const problem = this.#lastProblem;
    const { putTimeoutMs } = this.#options.config;
    const acknowledged = this.#streams.acks().length;
    if (this.#phase === 'streaming') {
      return this.#failUnlessStored({
        code: 'DFS_NO_QUORUM',
        context: { acknowledged, needed: this.#quorum, problem },
        ...(this.#isLastFull && { hint: noRoomHint }),
      });
    }
    this.#fail({ code: 'DFS_META_UNREACHABLE', context: { timeoutMs: putTimeoutMs, problem } });
  }

  /**
   * For failures that promise that nothing was stored. An earlier inline commit may still succeed, so the log must rule
   * that out first.
   */
  #failUnlessStored(failure: Failure): void {
    if (this.#inlineBlob === '') return this.#fail(failure);
    this.#failure = failure;
    this.#phase = 'settling';
    this.#askAgainAt = undefined;
    this.#awaited = ++this.#call;
    const request = { kind: 'abandon-put', blob: this.#inlineBlob, holders: [] } as const;
    this.#effects.push({ type: 'request', call: this.#awaited, request });
  }

  #onSettled(reply: MetaReply | undefined): void {
    if (reply?.kind === 'committed') {
      const { version, holders, serversChangedAt } = reply;
      this.#effects.push({ type: 'done', version, holders, serversChangedAt });
      return this.#abandon();
    }
    if (reply?.kind === 'done') return this.#askForOutcome();
    if (isForgotten(reply, this.#inlineEpoch)) return this.#failUnknown();
    const { putTimeoutMs: timeoutMs } = this.#options.config;
    const unknown = { code: 'DFS_META_UNREACHABLE', context: { timeoutMs, problem: this.#lastProblem } } as const;
    const isRefused = reply?.kind === 'tombstoned' || reply?.kind === 'stale-epoch' || reply?.kind === 'conflict';
    this.#fail(isRefused && this.#failure !== undefined ? this.#failure : unknown);
  }

  /**
   * The blob has no version, and will get none. But it may have had one that is deleted by now. A commit without
   * acknowledgements stores nothing, and gets the outcome that the log remembers for the request id.
   */
  #askForOutcome(): void {
    const { name, requestId, replicas, inline } = this.#options;
    const put = { name, requestId, replicas, bytes: inline?.content.length ?? 0, sha256: inline?.sha256 ?? '' };
    const request = { kind: 'commit-put', ...put, blob: this.#inlineBlob, epoch: this.#epoch, acks: [] } as const;
    this.#awaited = ++this.#call;
    this.#effects.push({ type: 'request', call: this.#awaited, request });
  }

  #failUnknown(): void {
    this.#fail(forgotten(Math.round(this.#now - this.#progressAt)));
  }

  #fail(failure: Failure): void {
    if (this.#phase === 'trailing') return;
    this.#effects.push({ type: 'failed', failure });
    this.#abandon();
  }

  /** Ends the put without a version of what the streams have sent. */
  #abandon(): void {
    this.#closeStreams();
    if (this.#blob !== '') {
      const holders = [...this.#streams.servers()].slice(0, replicasMax);
      // If a commit succeeded and only its response was lost, this request has no effect.
      const request = { kind: 'abandon-put', blob: this.#blob, holders } as const;
      this.#effects.push({ type: 'request', call: ++this.#call, request });
    }
    this.#close();
  }

  #close(): void {
    this.#phase = 'closed';
    this.#effects.push({ type: 'closed' });
  }
}

/**
 * Whether an earlier commit of the blob may have stored a version, which is deleted by now. For example, it was sent after
 * position 100, and the log remembers only the outcomes after 120.
 */
function isForgotten(reply: MetaReply | undefined, epochBefore: number): boolean {
  return reply?.kind === 'tombstoned' && (reply.forgottenTo ?? 0) > epochBefore;
}

/** Options of a put. */
export interface PutOptions extends Conditions, Omit<Details, 'attributes'> {
  readonly name: string;
  /** Identifies the put. A caller that repeats a put passes the same id. */
  readonly requestId: string;
  readonly replicas: number;
  readonly keep?: number | undefined;
  /** A text that the store keeps with the version. A function is called after the source has ended. */
  readonly attributes?: string | (() => string) | undefined;
  /** The file that must own the parts. With `parts`, this file takes them over; otherwise, it becomes one of them. */
  readonly partsOf?: string | undefined;
  /** For an S3 server: the bucket as it must be. Its fields are read after the source has ended. */
  readonly ifBucket?: BucketCondition | undefined;
  /** No part may be newer than this version. */
  readonly partsAt?: number | undefined;
  /** The time of the version in Unix ms, for a restore (default: now). */
  readonly at?: number | undefined;
  /** For a restore: the number that the version had. It must be above the file's newest one, and below the store's position. */
  readonly restoredVersion?: number | undefined;
  readonly bytesHint?: number | undefined;
  /** The SHA-256 of the content, in hexadecimal digits, if it is known. Other content is not stored. */
  readonly sha256?: string | undefined;
  /** The source can be read again from its start, for servers that are added later. */
  readonly replayable: boolean;
  /**
   * The content of a small file. It is sent to the leader of the metadata, and to the file servers only if the leader
   * refuses it.
   */
  readonly inline?: { readonly content: Uint8Array; readonly sha256: string } | undefined;
  /** The client's view of the servers. With it, the put does not have to ask for a placement. */
  readonly view?: ServerView | undefined;
  readonly reserveBytes: number;
  /** How much longer a server may be silent, because the link to it is slow (default 0). */
  readonly patienceMs?: ((server: FileServer) => Millis) | undefined;
  readonly config: ClientConfig;
  /** Creates the blob ids. */
  readonly random: Random;
}

export type { StreamProblem };

/** The inputs of the machine of a put. */
export type PutInput =
  | { readonly type: 'start' }
  | { readonly type: 'reply'; readonly call: number; readonly reply: MetaReply }
  /** No node responded to the request in time. */
  | { readonly type: 'unanswered'; readonly call: number }
  /** How many bytes the server has received since the start. */
  | { readonly type: 'moved'; readonly stream: number; readonly bytes: number }
  /** The server has received a part of the next frame, or of one that it waits behind. */
  | { readonly type: 'advanced'; readonly stream: number }
  /** The same for a request, which can have the content of a small file. */
  | { readonly type: 'request-advanced'; readonly call: number }
  /** The server has the whole blob on disk. */
  | { readonly type: 'stored'; readonly stream: number; readonly ack: Ack }
  | { readonly type: 'stream-failed'; readonly stream: number; readonly problem: StreamProblem }
  /** How many bytes have been read from the source. */
  | { readonly type: 'source'; readonly bytes: number }
  | { readonly type: 'source-ended'; readonly bytes: number; readonly sha256: string }
  | { readonly type: 'source-failed'; readonly problem: string }
  | { readonly type: 'abort' };

/** The effects that the machine of a put asks for, in order. */
export type PutEffect =
  /** Ask the metadata service. Follow `not-leader`, and return any other reply. */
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
  /** The version is committed, so all clients see it. */
  | {
      readonly type: 'done';
      readonly version: number;
      readonly holders: readonly ServerId[];
      readonly serversChangedAt: number;
    }
  | { readonly type: 'failed'; readonly failure: Failure }
  /** A server has stored its replica after the commit. Report it to the log, together with other late replicas. */
  | { readonly type: 'late'; readonly blob: BlobId; readonly ack: Ack }
  /** The last effect. */
  | { readonly type: 'closed' };
