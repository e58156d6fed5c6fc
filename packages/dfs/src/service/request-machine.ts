// Handles the requests to one node's metadata service. This is a state machine without I/O: service.ts feeds it inputs
// and performs its effects, which requests.ts lists. The metadata is replicated through a log, and a "position" is the
// number of a command in that log. Each request is identified by a number, its "ticket", and takes one of these paths:
// - A write becomes a command, and waits in `#queuedWrites`. Commands are batched into log entries, and each request
//   gets its reply when its entry has been applied.
// - A read waits in `#queuedReads` for a read barrier, and is then answered from this node's replica of the metadata.
//   It skips the barrier if the replica is known to be current.
// - `servers` and most `open-put` requests are answered immediately, from a replica that may be stale. Both tell the
//   client about the file servers (see `#view`).
// - Heartbeats and reports are passed on to the "master", the part of the leader that repairs replicas. The master's
//   own commands are batched together with those of clients.
//
// Just before it proposes a write, the leader "decides" it: it checks for duplicates (once.ts), and applies the rules
// for S3 buckets (write-rules.ts). A decision reads the applied state, so the write has to wait while an entry in
// flight could still change the answer. See `#decidableCount`.
//
// The log recognizes a duplicate by its request id, but remembers only recent ids. So a write can be "positioned": it
// carries `since`, a position from before its first attempt. Such a write is "settled" without being applied if the log
// already has its result, or if ids after `since` may have been forgotten (`too-old`).
//
// A "blob" is the content of one attempt to put a file. Normally the client asks where to upload it (`open-put`), and
// then commits the acknowledgements ("acks") of those file servers (`commit-put`). An ack has the server's
// "incarnation", the position at which it joined, and an "epoch", the position at which the put was ordered. A small
// file can be put "inline" instead, with its content in the log entry. A "tombstone" records that a blob was abandoned
// or deleted. See also "Rules" in PROTOCOL.md.
import { Deadlines, invariant, type Machine, type Millis, type Random, type Wake } from '@grp/core';
import type { ServiceConfig } from '../config.ts';
import { conflictOf, fullness, limitOf } from '../meta/apply.ts';
import { decodeResults, encodeCommands, type Command, type Result } from '../meta/commands.ts';
import type { DfsMeta } from '../meta/meta.ts';
import {
  browse,
  isIdOfOtherContent,
  isIdOfOtherFile,
  listFiles,
  lookup,
  stat,
  versionsOf,
  viewOf,
  type FreeBytes,
} from '../meta/reads.ts';
import { writeQuorumOf } from '../meta/records.ts';
import type { MetaState } from '../meta/state.ts';
import { failed, type MetaReply, type MetaRequest, type RequestOf } from '../messages.ts';
import { type Ack, type BlobId, type ServerId, type ServerView, blobIdFrom } from '../model.ts';
import { placeReplicas } from '../placement.ts';
import { requestProblem } from '../codec.ts';
import { insteadOfSettled, isPositioned, settledAs, withPosition, type Settled } from './once.ts';
import type { LogFailure, RequestEffect, RequestInput, MasterRequest } from './requests.ts';
import { isAllowed, lockOf, refusalCommand, refused, withVersioning, type WriteLock } from './write-rules.ts';

/** Options of `RequestMachine`. */
export interface RequestMachineOptions {
  readonly meta: DfsMeta;
  readonly config: ServiceConfig;
  readonly random: Random;
  /** Returns the free space of each file server, as far as this node's master knows it. */
  readonly free: () => FreeBytes;
  /** Whether this node's master has had a heartbeat from the server (default: from none). */
  readonly hasHeartbeat?: (server: ServerId) => boolean;
  /** Whether this incarnation of a server is retiring and expects no more puts (default: none is). */
  readonly isClosed?: (server: ServerId, incarnation: number) => boolean;
  /** Returns the file servers that are probably running, whether or not they have joined (default: none). */
  readonly running?: () => readonly ServerId[];
}

/** How much each replica or blob that a command lists counts towards `entryBytesMax`. */
const itemBytes = 128;
/**
 * Limits the total length of the names and attributes in an entry. Even at three bytes per character, the entry stays
 * far below raft's limit of 1 MiB.
 */
const entryCharactersMax = 65_536;
/** How long the leader tells puts to retry while it waits for the next running server to join. */
const joinTimeoutMs = 5_000;

/** A client's request that has not been answered yet. */
interface Call<Request extends MetaRequest = MetaRequest> {
  readonly ticket: number;
  readonly request: Request;
  /** When the request arrived, in Unix ms. */
  readonly wallMs: number;
}

type InlinePut = Call<RequestOf<'commit-put'>>;

/** A command that is queued or in flight, and the request that is waiting for its result. */
interface Waiter {
  readonly ticket: number;
  readonly command: Command;
  /** Undefined if the command comes from the master. */
  readonly request: MetaRequest | undefined;
  /**
   * Set if the leader has already refused the request. The command then only records the refusal in the log, and this
   * reply replaces the conflict that it produces.
   */
  readonly refusal?: MetaReply;
  /** A readers-writer lock on the file whose attributes the decision reads, such as the file of the put's bucket. */
  readonly lock?: WriteLock | undefined;
  /** Set if the command records that this inline put has exceeded a limit. See `#refuseOverLimit`. */
  readonly overLimit?: InlinePut;
  /** Set if the write is a duplicate or too old (see once.ts). This is its outcome, and `command` is a placeholder. */
  readonly settled?: Settled;
}

/**
 * Answers requests from this node's replica of the metadata. Commands that arrive while the log is busy share the next
 * entry. Reads that arrive while a read barrier is in flight share the next barrier (ReadIndex, Ongaro 2014 §6.4). So a
 * whole batch of requests costs one round trip.
 */
export class RequestMachine implements Machine<RequestInput, RequestEffect> {
  readonly #options: RequestMachineOptions;
  /** The timeouts of the entries and barriers in flight, by their numbers. */
  readonly #deadlines = new Deadlines<number>();
  /** The proposed entries that are in flight, by their numbers. */
  readonly #entries = new Map<number, readonly Waiter[]>();
  /** The read barrier in flight, and the calls that wait for it: reads, and puts that may have to be refused. */
  #barrier: { readonly number: number; readonly readers: readonly Call[] } | undefined;
  /** The blobs of inline puts that exceeded a limit, and whose refusal the log has not recorded yet. */
  readonly #overLimit = new Set<BlobId>();
  #queuedWrites: Waiter[] = [];
  #queuedReads: Call[] = [];
  /** The latest number given to an entry or a barrier. They share this counter, and it is unrelated to log indexes. */
  #lastNumber = 0;
  /**
   * Set while the log may contain unapplied entries that this machine does not track: those of an earlier leader, or
   * its own that failed or timed out. The value is `#lastNumber` at the time the doubt arose. Once an entry with a
   * higher number is applied, those entries have been applied too, or never will be. A new machine starts in doubt.
   */
  #inDoubtTo: number | undefined = 0;
  /** How many requests are waiting for a log entry or a read barrier. The master's commands are not counted. */
  waitingCount = 0;
  /** `serving` is false while this node is recovering. `leader` is the leader's address, if that is known. */
  #leadership: Omit<Extract<RequestInput, { type: 'leadership' }>, 'type'> = {
    leading: false,
    serving: false,
    leader: undefined,
  };
  /** When puts began to wait for servers to join. Each change to the list of servers restarts the wait. */
  #joinWait: { readonly serversChangedAt: number; readonly since: Millis } | undefined;
  #now: Millis = 0;
  #effects: RequestEffect[] = [];

  constructor(options: RequestMachineOptions) {
    this.#options = options;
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
      case 'command':
        return void this.#queuedWrites.push({ ticket: input.ticket, command: input.command, request: undefined });
      case 'proposed':
        return this.#onProposed(input.entry, input.answer);
      case 'not-proposed':
        return this.#failEntry(input.entry, input.failure);
      case 'barrier':
        return this.#onBarrier(input.barrier, input.failure);
      case 'leadership':
        // Unless this node was and still is the leader, another leader may have added entries.
        if (!input.leading || !this.#leadership.leading) this.#inDoubtTo = this.#lastNumber;
        this.#leadership = input;
        return;
      case 'wake':
    }
  }

  /** Sends a request down one of the paths in the overview. `isCurrent` says that this replica lacks no commit. */
  #onRequest({ ticket, request, wallMs, isCurrent }: Extract<RequestInput, { type: 'request' }>): void {
    const problem = requestProblem(request);
    if (problem !== undefined) return this.#reply(ticket, failed(problem.code, problem.problem));
    if (!this.#leadership.serving) return this.#reply(ticket, failureReply('not-leader', this.#leadership.leader));
    if (isMasterRequest(request)) {
      if (this.#leadership.leading) this.#effects.push({ type: 'master', ticket, request });
      else this.#reply(ticket, failureReply('not-leader', this.#leadership.leader));
      return;
    }

    if (request.kind === 'servers') {
      const view = { ...this.#view(), replicasDefault: this.#options.config.replicasDefault };
      return this.#reply(ticket, { kind: 'servers-listed', view, leader: this.#leadership.leader });
    }

    // A stale replica is good enough to choose servers, because the log checks the commit. Refusing a put, on the other
    // hand, needs a linearizable read.
    if (request.kind === 'open-put' && !isConditional(request) && this.#limitRefusal(request) === undefined) {
      return this.#reply(ticket, this.#place(request));
    }
    if (request.kind === 'commit-put' && request.content !== undefined) {
      return this.#onInlinePut({ ticket, request, wallMs }, { isCurrent: isCurrent === true });
    }

    const command = commandOf(this.#dropClosedAcks(request), this.#options.config.replicasDefault, wallMs);
    if (command !== undefined) this.#queueWrite({ ticket, request, command, lock: lockOf(request) });
    else if (isCurrent === true) this.#reply(ticket, this.#read(request));
    else this.#queueRead({ ticket, request, wallMs });
  }

  /**
   * Returns the request without the acks of "closed" servers, which are retiring and expect no more puts. Such a server
   * may be shut down at any time, so no put may rely on it.
   */
  #dropClosedAcks(request: MetaRequest): MetaRequest {
    const { isClosed } = this.#options;
    const isOpen = ({ node, incarnation }: Ack): boolean => isClosed?.(node, incarnation) !== true;
    if (request.kind === 'commit-put') return { ...request, acks: request.acks.filter(isOpen) };
    if (request.kind !== 'add-holders') return request;
    // `add-holders` registers replicas that were stored after the commit. Keep the ack of a server that the log already
    // lists as a holder of the blob, because that is how the server confirms that it has stored an inline put.
    const isHolder = (blob: string, { node }: Ack) => this.#state.blobs.copiesOf(blob)?.holders.includes(node) === true;
    return { ...request, items: request.items.filter(({ blob, ack }) => isOpen(ack) || isHolder(blob, ack)) };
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
    const { leading, leader } = this.#leadership;
    // Only the leader gets heartbeats, which show that the chosen servers are running and have room.
    if (!leading) return this.#reply(ticket, failureReply('not-leader', leader));

    const refusal = this.#conditionRefusal(request);
    if (refusal !== undefined && !isCurrent) return this.#queueRead(put);
    // Record the refusal in the log, so that a delayed duplicate cannot succeed later.
    if (refusal !== undefined) return this.#queueWrite({ ticket, request, refusal, command: refusalCommand(request) });

    // A retry needs no servers, because the log will return the outcome of the earlier attempt.
    const acks = this.#promisedAcks(request) ?? (this.#isRepeated(request) ? [] : undefined);
    if (acks === undefined) return this.#reply(ticket, this.#uploadFirstReply());
    if (this.#isOverLimit(request)) return isCurrent ? this.#refuseOverLimit(put) : this.#queueRead(put);

    const promised = { ...request, acks, epoch: this.#state.position };
    const command = putCommandOf(promised, this.#options.config.replicasDefault, wallMs);
    this.#queueWrite({ ticket, request, command, lock: lockOf(request) });
  }

  /** Whether an inline put exceeds the store's quota or file limit, or is a duplicate of a put that did. */
  #isOverLimit(request: RequestOf<'commit-put'>): boolean {
    const wasRefused = this.#overLimit.has(request.blob) || this.#state.requests.has(overLimitId(request.blob));
    return (wasRefused || fullness(this.#state, request) !== undefined) && !this.#isRepeated(request);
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
    if (this.#overLimit.has(request.blob) || this.#isQueueFull) return this.#replyBusy(ticket);
    this.#overLimit.add(request.blob);

    const full = fullness(this.#state, request);
    const refusal = full
      ? replyOf(request, full, this.#state, () => this.#view())
      : failed('DFS_FULL', 'it had no room when the put first arrived');
    const command = refusalCommand({ ...request, requestId: overLimitId(request.blob) });
    this.#queueWrite({ ticket, request, command, refusal, overLimit: put });
  }

  /**
   * Chooses the servers for an inline put, and returns acks in their name, although they store the content only later.
   * Returns undefined if the put cannot be inline: too much inline content is waiting, a server that the log lists as up
   * has not sent this leader a heartbeat yet, or too few servers are available.
   */
  #promisedAcks({ blob, bytes, replicas }: RequestOf<'commit-put'>): readonly Ack[] | undefined {
    const { config, hasHeartbeat = () => false } = this.#options;
    const { reserveBytes, replicasDefault: count } = config;
    const { epoch, servers } = this.#view();
    if (this.#state.inline.bytes >= config.inlineBytesMax) return undefined;
    if (servers.some(({ id, up }) => up && !hasHeartbeat(id))) return undefined;
    const targets = placeReplicas({ blob, servers, count: replicas ?? count, bytes, reserveBytes });
    if (targets.length < writeQuorumOf(replicas ?? count)) return undefined;
    return targets.map(({ id: node, incarnation }) => ({ node, incarnation, epoch }));
  }

  /**
   * The reply that makes the client of an inline put upload the content to the file servers, as for a large file.
   * `stale-epoch` is the general reply to a commit with too few valid acks, and here there are none.
   */
  #uploadFirstReply(): MetaReply {
    return { kind: 'stale-epoch', view: this.#view(), valid: [] };
  }

  get #isQueueFull(): boolean {
    return this.waitingCount >= this.#options.config.requestsWaitingMax;
  }

  /** Queues a client's command for the next log entry. */
  #queueWrite(waiter: Waiter): void {
    if (this.#isQueueFull) return this.#replyBusy(waiter.ticket);
    this.waitingCount++;
    this.#queuedWrites.push(waiter);
  }

  /** Queues a call for the next read barrier. */
  #queueRead(call: Call): void {
    if (this.#isQueueFull) return this.#replyBusy(call.ticket);
    this.waitingCount++;
    this.#queuedReads.push(call);
  }

  /** Proposes the queued commands in batches, until `entriesInFlightMax` entries are in flight. */
  #sendEntries(now: Millis): void {
    while (this.#queuedWrites.length > 0 && this.#entries.size < this.#options.config.entriesInFlightMax) {
      const count = this.#decidableCount(this.#fittingCount());
      const waiters = this.#queuedWrites.splice(0, count).map((one) => this.#decide(one));
      // If `waiters` is empty, the first queued write cannot be decided yet, so wait for the entries in flight. If none
      // is in flight, `#inDoubtTo` is blocking the write. Then propose an empty entry, which clears it once applied.
      if (waiters.length === 0 && this.#entries.size > 0) return;

      const entry = ++this.#lastNumber;
      this.#entries.set(entry, waiters);
      this.#deadlines.set(entry, now + this.#options.config.requestTimeoutMs);
      this.#effects.push({ type: 'propose', entry, bytes: encodeCommands(commandsOf(waiters)) });
    }
  }

  /**
   * Returns how many of the first `max` queued commands can be decided now. Commands never overtake each other, so the
   * count stops at the first one that must wait.
   *
   * Invariant: no command in flight changes what a decision reads. For example, while an entry that enables a bucket's
   * versioning is in flight, a put into that bucket waits, and afterwards keeps all versions. Likewise, a write with
   * `since` waits for an earlier attempt with the same request id. While `#inDoubtTo` is set, unknown commands may be
   * in flight, so every write that needs a decision waits.
   */
  #decidableCount(max: number): number {
    const held = new Map<string, WriteLock>();
    const pendingIds = new Set<string>();
    const hold = ({ lock, request }: Waiter): void => {
      if (lock !== undefined) held.set(lock.name, lock);
      if (request?.kind === 'commit-put' || request?.kind === 'remove') pendingIds.add(request.requestId);
    };
    const mustWait = ({ lock, request }: Waiter): boolean => {
      const isInDoubt = this.#inDoubtTo !== undefined;
      if (isPositioned(request) && (isInDoubt || pendingIds.has(request.requestId))) return true;
      if (lock === undefined) return false;
      const other = held.get(lock.name);
      return isInDoubt || (other !== undefined && (other.isExclusive || lock.isExclusive));
    };
    for (const waiters of this.#entries.values()) waiters.forEach(hold);

    for (let count = 0; count < max; count++) {
      const waiter = this.#queuedWrites[count] as Waiter;
      if (mustWait(waiter)) return count;
      hold(waiter);
    }
    return max;
  }

  /** Applies the rules of once.ts and write-rules.ts to a write. Returns the waiter with the command to propose. */
  #decide(waiter: Waiter): Waiter {
    const { request, command, lock } = waiter;
    if (isPositioned(request)) {
      const settled = settledAs(this.#state, request);
      if (settled !== undefined) return { ...waiter, settled, command: insteadOfSettled(request) };
    }
    if (request === undefined || lock === undefined) return waiter;
    if (isAllowed(this.#state, request)) return { ...waiter, command: withVersioning(this.#state, request, command) };
    // A condition that only the leader checks has failed. `refused` makes the command produce a conflict in the log.
    // The reply has version 0 even if the file exists.
    return { ...waiter, command: refused(command), refusal: { kind: 'conflict', version: 0, deleted: false } };
  }

  /** Returns how many of the queued commands fit into the next entry. */
  #fittingCount(): number {
    const { entryCommandsMax, entryBytesMax } = this.#options.config;
    let count = 0;
    let characters = 0;
    for (
      let bytes = 0;
      count < Math.min(entryCommandsMax, this.#queuedWrites.length) && bytes < entryBytesMax;
      count++
    ) {
      const { command } = this.#queuedWrites[count] as Waiter;
      if ('name' in command) characters += command.name.length;
      // `commandsOf` may add a second command with the same name.
      if (command.kind === 'annotate') characters += command.name.length;
      if ('attributes' in command) characters += command.attributes?.length ?? 0;
      if (count > 0 && characters > entryCharactersMax) break;
      if (command.kind === 'put') bytes += command.content?.length ?? 0;
      // Applying an entry blocks the event loop, so spread commands that list many replicas over several entries.
      else if ('items' in command) bytes += command.items.length * itemBytes;
      else if ('blobs' in command) bytes += command.blobs.length * itemBytes;
    }
    return count;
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
    const waiters = this.#takeEntry(entry);
    const results = decodeResults(result);
    if (entry > (this.#inDoubtTo ?? Infinity)) this.#inDoubtTo = undefined;
    for (const [index, waiter] of waiters.entries()) this.#finish(waiter, results?.[index], 'unknown');
  }

  /** Handles an entry that has failed or timed out. It may still be committed later. */
  #failEntry(entry: number, failure: LogFailure): void {
    // An empty entry was proposed on behalf of the queued commands, so they fail with it. Otherwise, they would wait
    // indefinitely while the log is unavailable.
    const blocked = this.#entries.get(entry)?.length === 0 ? this.#queuedWrites.splice(0) : [];
    this.#inDoubtTo = this.#lastNumber;
    for (const waiter of [...this.#takeEntry(entry), ...blocked]) this.#finish(waiter, undefined, failure);
  }

  #takeEntry(entry: number): readonly Waiter[] {
    const waiters = this.#entries.get(entry) ?? [];
    this.#entries.delete(entry);
    this.#deadlines.delete(entry);
    return waiters;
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
      if (settled === undefined && this.#isRepeated(overLimit.request)) {
        return this.#onInlinePut(overLimit, { isCurrent: false });
      }
    }
    if (applied === undefined) return this.#reply(ticket, failureReply(failure, this.#leadership.leader));

    const reply = this.#buildReply(request, settled ?? applied, settled === undefined ? refusal : undefined);
    this.#reply(ticket, isPositioned(request) ? withPosition(reply, this.#state.position) : reply);
  }

  /** Builds the reply to a write whose entry has been applied. `refusal` is that of its `Waiter`. */
  #buildReply(request: MetaRequest, result: Settled, refusal: MetaReply | undefined): MetaReply {
    // `serversChangedAt` lets the client notice that its list of servers is stale. `forgottenTo` warns it that an
    // attempt up to that position may have succeeded, although the log no longer remembers it.
    const { serversChangedAt, forgottenTo, position } = this.#state;
    if (result.kind === 'too-old') return { kind: 'too-old', position };
    if (isIdOfOtherFile(this.#state, request)) {
      return failed('DFS_REQUEST_INVALID', 'its requestId was already used for another name');
    }
    if (isIdOfOtherContent(this.#state, request)) {
      return failed(
        'DFS_REQUEST_INVALID',
        'its requestId was already used for other content. Use a new id for each change',
      );
    }
    if (result.kind === 'conflict' && refusal !== undefined) return refusal;

    const reply = replyOf(request, result, this.#state, () => this.#view());
    if (reply.kind === 'committed') return { ...reply, serversChangedAt };
    return reply.kind === 'tombstoned' && forgottenTo !== undefined ? { ...reply, forgottenTo } : reply;
  }

  #onBarrier(barrier: number, failure: LogFailure | undefined): void {
    if (this.#barrier?.number !== barrier) return; // it has timed out
    const { readers } = this.#barrier;
    this.#barrier = undefined;
    this.#deadlines.delete(barrier);
    for (const { ticket, request, wallMs } of readers) {
      this.waitingCount--;
      if (failure !== undefined) this.#reply(ticket, failureReply(failure, this.#leadership.leader));
      else if (request.kind === 'commit-put') this.#onInlinePut({ ticket, request, wallMs }, { isCurrent: true });
      else this.#reply(ticket, this.#read(request));
    }
  }

  #onTimeout(number: number): void {
    if (this.#entries.has(number)) this.#failEntry(number, 'unknown');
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
    return this.#conditionRefusal(put) ?? this.#limitRefusal(put) ?? this.#place(put);
  }

  /**
   * Returns the refusal for a put that would exceed the store's quota or file limit, or else undefined. Retries are not
   * checked, and neither are puts that have already begun and are asking for more servers (`avoid` is not empty).
   */
  #limitRefusal(request: RequestOf<'open-put'>): MetaReply | undefined {
    const { name, bytesHint: bytes = 0, avoid } = request;
    const full = avoid.length > 0 || this.#isRepeated(request) ? undefined : fullness(this.#state, { name, bytes });
    return full && replyOf(request, full, this.#state, () => this.#view());
  }

  /**
   * Returns the conflict if the put's `ifVersion` or `ifAbsent` fails in this replica, or else undefined. A retry is
   * not checked, because it could conflict with the version that its own first attempt created.
   */
  #conditionRefusal(request: RequestOf<'open-put' | 'commit-put'>): MetaReply | undefined {
    const { name, ifVersion, ifAbsent } = request;
    if (!isConditional(request) || this.#isRepeated(request)) return undefined;
    return conflictOf(this.#state, name, { ifVersion, ifAbsent });
  }

  /**
   * Whether the log already knows this put, by its request id or its blob. Such a retry must get its outcome from the
   * log.
   */
  #isRepeated(request: RequestOf<'open-put' | 'commit-put'>): boolean {
    const { requests, blobs, tombstones } = this.#state;
    if (requests.has(request.requestId)) return true;
    return request.kind === 'commit-put' && (blobs.has(request.blob) || tombstones.has(request.blob));
  }

  /** Answers `open-put`: creates a blob id, and chooses the servers to which the client should upload the content. */
  #place({ replicas, bytesHint = 0, avoid }: RequestOf<'open-put'>): MetaReply {
    const { random, config } = this.#options;
    const { epoch, servers } = this.#view();
    const count = replicas ?? config.replicasDefault;
    const blob = blobIdFrom(random);
    const { reserveBytes } = config;
    const targets = placeReplicas({ blob, servers, count, bytes: bytesHint, reserveBytes, avoid });
    const writeQuorum = writeQuorumOf(count);

    const { leading, leader } = this.#leadership;
    // A placement with too few servers makes the client give up. So a follower redirects to the leader instead, in case
    // it has not yet learned of a server that has joined.
    // This does not apply to a put that asks for replacements, and so lists the servers that it has tried in `avoid`.
    const hasTooFew = targets.length < writeQuorum && avoid.length === 0;
    if (hasTooFew && !leading && leader !== undefined) return failureReply('not-leader', leader);
    if (hasTooFew && this.#waitsForJoins(writeQuorum - targets.length)) {
      return failed('DFS_BUSY', 'running file servers have not joined the store yet');
    }
    return { kind: 'placement', blob, epoch, targets, writeQuorum };
  }

  /**
   * Whether a put should be retried because at least `count` more servers are about to join. For example, three new
   * nodes are running, but the log has registered only the first one. On a lone node, there is nobody to wait for, and
   * the same put fails immediately.
   *
   * On the leader, the first such put starts a wait, and the result becomes false after `joinTimeoutMs`.
   */
  #waitsForJoins(count: number): boolean {
    const { servers, serversChangedAt } = this.#state;
    const joining = this.#options.running?.().filter((id) => servers.get(id)?.up !== true) ?? [];
    if (joining.length < count) return false;
    if (!this.#leadership.leading) return true; // No server can join until a leader is elected.

    if (this.#joinWait?.serversChangedAt !== serversChangedAt) this.#joinWait = { serversChangedAt, since: this.#now };
    return this.#now - this.#joinWait.since < joinTimeoutMs;
  }

  get #state() {
    return this.#options.meta.state;
  }

  #view(): ServerView {
    return viewOf(this.#state, this.#options.free());
  }

  #reply(ticket: number, reply: MetaReply): void {
    this.#effects.push({ type: 'reply', ticket, reply });
  }

  #replyBusy(ticket: number): void {
    this.#reply(ticket, failureReply('busy', this.#leadership.leader));
  }
}

/** The request id under which the log remembers that the inline put of this blob was over a limit. */
function overLimitId(blob: BlobId): string {
  return `full ${blob}`;
}

function isConditional({ ifVersion, ifAbsent }: RequestOf<'open-put' | 'commit-put'>): boolean {
  return ifVersion !== undefined || ifAbsent === true;
}

function isMasterRequest(request: MetaRequest): request is MasterRequest {
  const { kind } = request;
  return kind === 'heartbeat' || kind === 'hold-report' || kind === 'rot-report' || kind === 'repair-status';
}

/**
 * Returns the commands of one entry, or a no-op if there are no waiters.
 *
 * An `annotate` command, which changes a version's attributes, has no field for a request id. So it is accompanied by a
 * `refusalCommand`, which changes no file but makes the log remember the id. These extra commands go at the end, so
 * that the results line up with `waiters`.
 */
function commandsOf(waiters: readonly Waiter[]): readonly Command[] {
  if (waiters.length === 0) return [{ kind: 'add-holders', items: [] }];

  const commands = waiters.map(({ command }) => command);
  for (const { request } of waiters) {
    if (request?.kind === 'annotate' && request.requestId !== undefined) {
      commands.push(refusalCommand({ name: request.name, requestId: request.requestId }));
    }
  }
  return commands;
}

/** Returns the command for a request that changes the metadata, or undefined for a request that only reads. */
function commandOf(request: MetaRequest, replicasDefault: number, wallMs: number): Command | undefined {
  switch (request.kind) {
    case 'commit-put':
      return putCommandOf(request, replicasDefault, wallMs);
    case 'remove':
      return { ...request, at: versionTime(request, wallMs) };
    case 'abandon-put':
      return { ...request, kind: 'tombstone' };
    case 'add-holders':
    case 'join':
    case 'annotate':
    case 'forget-server':
    case 'set-replicas':
    case 'advance':
      return request;
    default:
      return undefined;
  }
}

function putCommandOf(request: RequestOf<'commit-put'>, replicasDefault: number, wallMs: number): Command {
  const { replicas = replicasDefault, keep } = request;
  return { ...request, kind: 'put', replicas, keep, at: versionTime(request, wallMs) };
}

/** Returns the time of the version that a write creates. Only a restore brings its own. */
function versionTime({ at }: RequestOf<'commit-put' | 'remove'>, wallMs: number): number {
  return at ?? Math.max(0, Math.floor(wallMs));
}

/** Converts the result of a command into a reply. For a commit, the caller must fill in `serversChangedAt`. */
function replyOf(request: MetaRequest, result: Result, state: MetaState, view: () => ServerView): MetaReply {
  switch (result.kind) {
    case 'conflict':
      // A removal that conflicts because the file has no version (0) or is already removed gets `not-found`.
      if (request.kind !== 'remove' || (result.version > 0 && !result.deleted)) return result;
      return result.version === 0 ? { kind: 'not-found' } : { kind: 'not-found', deletedAt: result.version };
    case 'stale':
      return { kind: 'stale-epoch', view: view(), valid: result.valid };
    case 'full':
      return failed('DFS_FULL', `${result.problem} (dfs.limits.${limitOf(state, result)})`);
    case 'committed':
      return { ...result, serversChangedAt: 0 };
    default:
      return result;
  }
}

/** Returns the reply for a request that could not be handed to the log, or whose proposal or read barrier failed. */
function failureReply(failure: LogFailure, leader: string | undefined): MetaReply {
  if (failure === 'not-leader') return leader === undefined ? { kind: 'not-leader' } : { kind: 'not-leader', leader };
  if (failure === 'busy') return failed('DFS_BUSY', 'too many requests wait for the log');
  // The outcome is marked as unknown, because the entry may still be committed.
  return failed('DFS_META_NO_QUORUM', 'the log did not respond', true);
}
