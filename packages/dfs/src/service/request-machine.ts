// Handles the requests to one node's metadata service. This is a state machine without I/O: service.ts feeds it inputs
// and performs its effects, which requests.ts lists. The metadata is replicated through a log, and a "position" is the
// number of a command in that log. Each request is identified by a number, its "ticket", and takes one of these paths:
// - A write becomes a command, and is batched with others into a log entry (write-queue.ts). The request gets its reply
//   when that entry has been applied.
// - A read waits in `#queuedReads` for a read barrier, and is then answered from this node's replica of the metadata.
//   It skips the barrier if the replica is known to be current.
// - `servers` and most `open-put` requests are answered immediately, from a replica that may be stale. Both tell the
//   client about the file servers.
// - Heartbeats and reports are passed on to the "master", the part of the leader that repairs replicas. The master's
//   own commands are batched together with those of clients.
//
// put-planner.ts chooses the servers for a put, and explains the terms for puts. conversions.ts turns requests into
// commands, and results into replies.
import { Deadlines, invariant, type Machine, type Millis, type Wake } from '@grp/core';
import { requestProblem } from '../codec.ts';
import { failed, type MetaReply, type MetaRequest, type RequestOf } from '../messages.ts';
import { fullness } from '../meta/apply.ts';
import { decodeResults, type Result } from '../meta/commands.ts';
import { browse, listFiles, lookup, stat, versionsOf } from '../meta/reads.ts';
import type { BlobId } from '../model.ts';
import { commandOf, failureReply, fullReply, putCommandOf, replyOf } from './conversions.ts';
import { isPositioned, withPosition } from './once.ts';
import { isConditional, PutPlanner, type Leadership, type PlannerOptions } from './put-planner.ts';
import type { LogFailure, RequestEffect, RequestInput, MasterRequest } from './requests.ts';
import { WriteQueue, type Call, type InlinePut, type Waiter } from './write-queue.ts';
import { lockOf, refusalCommand } from './write-rules.ts';

/**
 * Answers requests from this node's replica of the metadata. Reads that arrive while a read barrier is in flight share
 * the next barrier (ReadIndex, Ongaro 2014 §6.4), so a whole batch of them costs one round trip.
 */
export class RequestMachine implements Machine<RequestInput, RequestEffect> {
  readonly #options: PlannerOptions;
  readonly #puts: PutPlanner;
  readonly #writes: WriteQueue;
  /** The timeouts of the entries and barriers in flight, by their numbers. */
  readonly #deadlines = new Deadlines<number>();
  /** The read barrier in flight, and the calls that wait for it: reads, and puts that may have to be refused. */
  #barrier: { readonly number: number; readonly readers: readonly Call[] } | undefined;
  /** The blobs of inline puts that exceeded a limit, and whose refusal the log has not recorded yet. */
  readonly #overLimit = new Set<BlobId>();
  #queuedReads: Call[] = [];
  /** The latest number given to an entry or a barrier. They share this counter, and it is unrelated to log indexes. */
  #lastNumber = 0;
  /** How many requests are waiting for a log entry or a read barrier. The master's commands are not counted. */
  waitingCount = 0;
  #leadership: Leadership = { leading: false, serving: false, leader: undefined };
  #now: Millis = 0;
  #effects: RequestEffect[] = [];

  constructor(options: PlannerOptions) {
    this.#options = options;
    this.#puts = new PutPlanner(options);
    this.#writes = new WriteQueue(options, () => ++this.#lastNumber);
  }

  step(inputs: readonly (RequestInput | Wake)[], now: Millis): readonly RequestEffect[] {
    this.#effects = [];
    this.#now = now;
    for (const input of inputs) this.#onInput(input);
    for (let key = this.#deadlines.takeDue(now); key !== undefined; key = this.#deadlines.takeDue(now)) {
      this.#onTimeout(key);
    }
    this.#sendEntries(now);
    this.#sendBarrier(now);
    invariant(this.waitingCount >= this.#queuedReads.length, 'a request gets one response');
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#deadlines.earliest();
  }

  #onInput(input: RequestInput | Wake): void {
    switch (input.type) {
      case 'request':
        return this.#onRequest(input);
      case 'command': {
        const { ticket, command, expiresAt } = input;
        return this.#writes.add({ ticket, command, expiresAt, request: undefined });
      }
      case 'proposed':
        return this.#onProposed(input.entry, input.answer);
      case 'not-proposed':
        return this.#failEntry(input.entry, input.failure);
      case 'barrier':
        return this.#onBarrier(input.barrier, input.failure);
      case 'leadership':
        // Unless this node was and still is the leader, another leader may have added entries.
        if (!input.leading || !this.#leadership.leading) this.#writes.suspectUnknownEntries();
        this.#leadership = input;
        return;
      case 'wake':
    }
  }

  /** Sends a request down one of the paths in the overview. `isCurrent` says that this replica lacks no commit. */
  #onRequest({ ticket, request, wallMs, isCurrent }: Extract<RequestInput, { type: 'request' }>): void {
    const problem = requestProblem(request);
    if (problem !== undefined) return this.#reply(ticket, failed(problem.code, problem.problem));
    if (!this.#leadership.serving) return this.#replyFailure(ticket, 'not-leader');
    if (isMasterRequest(request)) {
      if (this.#leadership.leading) this.#effects.push({ type: 'master', ticket, request });
      else this.#replyFailure(ticket, 'not-leader');
      return;
    }

    if (request.kind === 'servers') {
      const view = { ...this.#puts.view(), replicasDefault: this.#options.config.replicasDefault };
      return this.#reply(ticket, { kind: 'servers-listed', view, leader: this.#leadership.leader });
    }

    // A stale replica is good enough to choose servers, because the log checks the commit. Refusing a put, on the other
    // hand, needs a linearizable read.
    if (request.kind === 'open-put' && !isConditional(request) && this.#puts.limitRefusal(request) === undefined) {
      return this.#reply(ticket, this.#puts.place(request, this.#leadership, this.#now));
    }
    if (request.kind === 'commit-put' && request.content !== undefined) {
      return this.#onInlinePut({ ticket, request, wallMs }, { isCurrent: isCurrent === true });
    }

    const command = commandOf(this.#puts.dropClosedAcks(request), this.#options.config.replicasDefault, wallMs);
    if (command !== undefined) this.#queueWrite({ ticket, request, command, lock: lockOf(request) });
    else if (isCurrent === true) this.#reply(ticket, this.#read(request));
    else this.#queueRead({ ticket, request, wallMs });
  }

  /**
   * Handles a put whose content is in the request. Its log entry carries the content, and names the servers that will
   * store it afterwards. So the put waits for only one fsync, that of the log.
   *
   * A put is refused only on the basis of current state. If `isCurrent` is false, this replica may lack committed
   * entries, so a put that looks refusable waits for a read barrier, and then comes back here.
   */
  #onInlinePut(put: InlinePut, { isCurrent }: { readonly isCurrent: boolean }): void {
    const { ticket, request, wallMs } = put;
    // Only the leader gets heartbeats, which show that the chosen servers are running and have room.
    if (!this.#leadership.leading) return this.#replyFailure(ticket, 'not-leader');

    const refusal = this.#puts.conditionRefusal(request);
    if (refusal !== undefined && !isCurrent) return this.#queueRead(put);
    // Record the refusal in the log, so that a delayed duplicate cannot succeed later.
    if (refusal !== undefined) return this.#queueWrite({ ticket, request, refusal, command: refusalCommand(request) });

    // A retry needs no servers, because the log will return the outcome of the earlier attempt.
    const acks = this.#puts.promisedAcks(request) ?? (this.#puts.isRepeated(request) ? [] : undefined);
    if (acks === undefined) return this.#reply(ticket, this.#uploadFirstReply());
    if (this.#isOverLimit(request)) return isCurrent ? this.#refuseOverLimit(put) : this.#queueRead(put);

    const promised = { ...request, acks, epoch: this.#state.position };
    const command = putCommandOf(promised, this.#options.config.replicasDefault, wallMs);
    this.#queueWrite({ ticket, request, command, lock: lockOf(request) });
  }

  /** Whether an inline put exceeds the store's quota or file limit, or is a duplicate of a put that did. */
  #isOverLimit(request: RequestOf<'commit-put'>): boolean {
    const wasRefused = this.#overLimit.has(request.blob) || this.#state.requests.has(overLimitId(request.blob));
    return (wasRefused || fullness(this.#state, request) !== undefined) && !this.#puts.isRepeated(request);
  }

  /**
   * Refuses an inline put that is over a limit, without creating a tombstone.
   *
   * Invariant: a duplicate of a refused put is not proposed. For example, a put is refused, another file is erased, and
   * a delayed duplicate arrives, which would now fit. To prevent that, the log remembers the refusal under the id
   * `full BLOB`. It cannot use the put's own request id, because the application may reuse that when there is room.
   * Until the log has recorded the refusal, a duplicate gets the reply "busy".
   */
  #refuseOverLimit(put: InlinePut): void {
    const { ticket, request } = put;
    // If the queue is full, no refusal is proposed, so nothing would remove the blob from the set again.
    if (this.#overLimit.has(request.blob) || this.#isQueueFull) return this.#replyFailure(ticket, 'busy');
    this.#overLimit.add(request.blob);

    const full = fullness(this.#state, request);
    const refusal = full
      ? fullReply(this.#state, full)
      : failed('DFS_FULL', 'it had no room when the put first arrived');
    const command = refusalCommand({ ...request, requestId: overLimitId(request.blob) });
    this.#queueWrite({ ticket, request, command, refusal, overLimit: put });
  }

  /**
   * The reply that makes the client of an inline put upload the content to the file servers, as for a large file.
   * `stale-epoch` is the general reply to a commit with too few valid acks, and here there are none.
   */
  #uploadFirstReply(): MetaReply {
    return { kind: 'stale-epoch', view: this.#puts.view(), valid: [] };
  }

  get #isQueueFull(): boolean {
    return this.waitingCount >= this.#options.config.requestsWaitingMax;
  }

  /** Queues a client's command for the next log entry. */
  #queueWrite(waiter: Waiter): void {
    if (this.#isQueueFull) return this.#replyFailure(waiter.ticket, 'busy');
    this.waitingCount++;
    this.#writes.add(waiter);
  }

  /** Queues a call for the next read barrier. */
  #queueRead(call: Call): void {
    if (this.#isQueueFull) return this.#replyFailure(call.ticket, 'busy');
    this.waitingCount++;
    this.#queuedReads.push(call);
  }

  #sendEntries(now: Millis): void {
    for (let next = this.#writes.startEntry(now); next !== undefined; next = this.#writes.startEntry(now)) {
      this.#deadlines.set(next.entry, now + this.#options.config.requestTimeoutMs);
      this.#effects.push({ type: 'propose', entry: next.entry, bytes: next.bytes });
    }
  }

  #sendBarrier(now: Millis): void {
    // Only one barrier is in flight at a time. A read cannot join a barrier that started before it arrived, because it
    // could then miss a committed write. So it waits for the next one.
    if (this.#queuedReads.length === 0 || this.#barrier !== undefined) return;
    const barrier = ++this.#lastNumber;
    this.#barrier = { number: barrier, readers: this.#queuedReads };
    this.#queuedReads = [];
    this.#deadlines.set(barrier, now + this.#options.config.requestTimeoutMs);
    this.#effects.push({ type: 'barrier', barrier });
  }

  /** Handles an entry that has been committed and applied. `result` encodes one result for each command. */
  #onProposed(entry: number, result: Uint8Array): void {
    this.#deadlines.delete(entry);
    const waiters = this.#writes.onApplied(entry);
    const results = decodeResults(result);
    for (const [index, waiter] of waiters.entries()) this.#finish(waiter, results?.[index], 'unknown');
  }

  #failEntry(entry: number, failure: LogFailure): void {
    this.#deadlines.delete(entry);
    for (const waiter of this.#writes.onFailed(entry)) this.#finish(waiter, undefined, failure);
  }

  /**
   * Delivers the outcome of a command to its client or to the master. `failure` applies only if `applied` is undefined.
   */
  #finish(waiter: Waiter, applied: Result | undefined, failure: LogFailure): void {
    const { ticket, request, refusal, settled, overLimit } = waiter;
    if (request === undefined) return void this.#effects.push({ type: 'result', ticket, result: applied });
    this.waitingCount--;
    if (overLimit !== undefined) {
      this.#overLimit.delete(overLimit.request.blob);
      // If another attempt at this put reached the log before the refusal, its result wins. Start over to get it.
      if (settled === undefined && this.#puts.isRepeated(overLimit.request)) {
        return this.#onInlinePut(overLimit, { isCurrent: false });
      }
    }
    if (applied === undefined) return this.#replyFailure(ticket, failure);

    const reply = replyOf(this.#state, { request, refusal }, settled ?? applied, () => this.#puts.view());
    this.#reply(ticket, isPositioned(request) ? withPosition(reply, this.#state.position) : reply);
  }

  #onBarrier(barrier: number, failure: LogFailure | undefined): void {
    if (this.#barrier?.number !== barrier) return; // it has timed out
    const { readers } = this.#barrier;
    this.#barrier = undefined;
    this.#deadlines.delete(barrier);
    for (const { ticket, request, wallMs } of readers) {
      this.waitingCount--;
      if (failure !== undefined) this.#replyFailure(ticket, failure);
      else if (request.kind === 'commit-put') this.#onInlinePut({ ticket, request, wallMs }, { isCurrent: true });
      else this.#reply(ticket, this.#read(request));
    }
  }

  #onTimeout(number: number): void {
    if (this.#writes.isInFlight(number)) this.#failEntry(number, 'unknown');
    else this.#onBarrier(number, 'no-quorum');
  }

  /** Answers a read, or an `open-put` that may be refused. Call it only when this replica is current. */
  #read(request: MetaRequest): MetaReply {
    const state = this.#state;
    if (request.kind === 'lookup') return lookup(state, request);
    if (request.kind === 'stat') return stat(state, request.name);
    if (request.kind === 'list') return listFiles(state, request);
    if (request.kind === 'browse') return browse(state, request);
    if (request.kind === 'versions') return versionsOf(state, request.name, request.limit, request.before);
    const put = request as RequestOf<'open-put'>;
    // Refuse a doomed put now. That saves the client the upload, and the log a tombstone for the uploaded blob.
    return (
      this.#puts.conditionRefusal(put) ??
      this.#puts.limitRefusal(put) ??
      this.#puts.place(put, this.#leadership, this.#now)
    );
  }

  get #state() {
    return this.#options.meta.state;
  }

  #reply(ticket: number, reply: MetaReply): void {
    this.#effects.push({ type: 'reply', ticket, reply });
  }

  #replyFailure(ticket: number, failure: LogFailure): void {
    this.#reply(ticket, failureReply(failure, this.#leadership.leader));
  }
}

/** The request id under which the log remembers that the inline put of this blob was over a limit. */
function overLimitId(blob: BlobId): string {
  return `full ${blob}`;
}

function isMasterRequest(request: MetaRequest): request is MasterRequest {
  const { kind } = request;
  return kind === 'heartbeat' || kind === 'hold-report' || kind === 'rot-report' || kind === 'repair-status';
}
