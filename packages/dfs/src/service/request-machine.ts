import { Deadlines, invariant, type Machine, type Millis, type Random, type Wake } from '@grp/core';
import type { ServiceConfig } from '../config.ts';
import { conflictOf, fullness, limitOf } from '../meta/apply.ts';
import { decodeResults, encodeCommands, type Command, type Result } from '../meta/commands.ts';
import type { DfsMeta } from '../meta/meta.ts';
import { browse, isIdOfOtherFile, listFiles, lookup, stat, versionsOf, viewOf, type FreeBytes } from '../meta/reads.ts';
import { writeQuorumOf } from '../meta/records.ts';
import type { MetaState } from '../meta/state.ts';
import { failed, type MetaReply, type MetaRequest, type RequestOf } from '../messages.ts';
import { type Ack, type BlobId, type ServerId, type ServerView, blobIdFrom } from '../model.ts';
import { placeReplicas } from '../placement.ts';
import { requestProblem } from '../codec.ts';
import { hasDetails } from './levels.ts';
import { insteadOfSettled, isPositioned, settledAs, withPosition, type Settled } from './once.ts';
import type { LogFailure, RequestEffect, RequestInput, MasterRequest } from './requests.ts';
import { isAllowed, lockOf, refusalCommand, refused, withVersioning, type WriteLock } from './write-rules.ts';

/** Options of `RequestMachine`. */
export interface RequestMachineOptions {
  readonly meta: DfsMeta;
  readonly config: ServiceConfig;
  readonly random: Random;
  /** The free space of the servers, as this node's master knows it. */
  readonly free: () => FreeBytes;
  /** Whether this server stores the content of log entries (default: none does). */
  readonly storesInline?: (server: ServerId) => boolean;
  /** Whether this server keeps attributes and parts (default: all do). Undefined: it has not said it yet. */
  readonly keepsDetails?: (server: ServerId) => boolean | undefined;
  /** Whether this incarnation of a server retires and expects no more puts (default: none does). */
  readonly isClosed?: (server: ServerId, incarnation: number) => boolean;
  /** The file servers that probably run now, whether or not they have joined (default: none). */
  readonly running?: () => readonly ServerId[];
}

/** What one of many replicas in a command counts, compared with content. */
const itemBytes = 128;
/** Of names and attributes. With three bytes for each, an entry stays far below the 1 MiB that raft takes. */
const entryCharactersMax = 65_536;
/** How long the leader lets puts wait for the next running server to join. */
const joinTimeoutMs = 5_000;

/** A request that waits for the result of a command. Without a request, the master waits. */
interface Waiter {
  readonly ticket: number;
  readonly command: Command;
  readonly request: MetaRequest | undefined;
  /** The conflict or the limit that a read has found, if the command only records it. */
  readonly refusal?: MetaReply;
  readonly lock?: WriteLock | undefined;
  readonly wallMs?: number;
  /** The outcome of a write that must not be proposed. The command only holds its place. */
  readonly settled?: Settled;
}

interface Reader {
  readonly ticket: number;
  readonly request: MetaRequest;
  /** For a small put: when it arrived. */
  readonly wallMs?: number;
}

/**
 * Responds to requests from the replica of the metadata on this node. Commands that arrive while others are on their
 * way share the next log entry; reads that arrive while a read barrier is on its way share the next one (ReadIndex,
 * Ongaro 2014 §6.4). Both cost one round trip for however many requests.
 */
export class RequestMachine implements Machine<RequestInput, RequestEffect> {
  readonly #options: RequestMachineOptions;
  /** By the number of an entry or a barrier. No number is used for both. */
  readonly #deadlines = new Deadlines<number>();
  readonly #entries = new Map<number, readonly Waiter[]>();
  readonly #barriers = new Map<number, readonly Reader[]>();
  /** The blobs of puts whose refusal for a limit is on its way to the log. */
  readonly #overLimit = new Set<BlobId>();
  #waiting: Waiter[] = [];
  #reading: Reader[] = [];
  #number = 0;
  /**
   * Set while the log may have entries that this machine does not track: those of an earlier leader, or ones without a
   * response. When an entry with a higher number is applied, they are applied, too, or never will be.
   */
  #inDoubtTo: number | undefined = 0;
  /** Requests that have no response yet. */
  waitingCount = 0;
  #leadership: Omit<Extract<RequestInput, { type: 'leadership' | 'standing' }>, 'type'> = {
    leading: false,
    serving: false,
    leader: undefined,
  };
  /** Since when puts wait for servers to join. Each change of the servers begins a new wait. */
  #joinWait: { readonly serversChangedAt: number; readonly since: Millis } | undefined;
  #now: Millis = 0;
  #effects: RequestEffect[] = [];

  constructor(options: RequestMachineOptions) {
    this.#options = options;
  }

  step(inputs: readonly (RequestInput | Wake)[], now: Millis): readonly RequestEffect[] {
    this.#effects = [];
    this.#now = now;
    for (const input of inputs) this.#take(input);
    for (let key = this.#deadlines.takeDue(now); key !== undefined; key = this.#deadlines.takeDue(now)) {
      this.#onTimeout(key);
    }
    this.#sendEntries(now);
    this.#sendBarrier(now);
    invariant(this.waitingCount >= this.#reading.length, 'a request gets one response');
    invariant(this.#barriers.size <= 1, 'a barrier starts after the one before has ended');
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#deadlines.earliest();
  }

  #take(input: RequestInput | Wake): void {
    switch (input.type) {
      case 'request':
        return this.#onRequest(input);
      case 'command':
        return void this.#waiting.push({ ticket: input.ticket, command: input.command, request: undefined });
      case 'proposed':
        return this.#onProposed(input.entry, input.answer);
      case 'not-proposed':
        return this.#failEntry(input.entry, input.failure);
      case 'barrier':
        return this.#onBarrier(input.barrier, input.failure);
      case 'leadership':
      case 'standing':
        if (!input.leading || !this.#leadership.leading) this.#inDoubtTo = this.#number;
        this.#leadership = input;
        return;
      case 'wake':
    }
  }

  #onRequest({ ticket, request, wallMs, isCurrent }: Extract<RequestInput, { type: 'request' }>): void {
    const problem = requestProblem(request);
    if (problem !== undefined) return this.#give(ticket, failed(problem.code, problem.problem));
    if (!this.#leadership.serving) return this.#give(ticket, failureReply('not-leader', this.#leadership.leader));
    if (isMasterRequest(request)) {
      if (this.#leadership.leading) this.#effects.push({ type: 'master', ticket, request });
      else this.#give(ticket, failureReply('not-leader', this.#leadership.leader));
      return;
    }
    if (request.kind === 'servers') {
      const view = { ...this.#view(), replicasDefault: this.#options.config.replicasDefault };
      return this.#give(ticket, { kind: 'servers-listed', view, leader: this.#leadership.leader });
    }
    const refusal = hasDetails(request) && this.#leadership.leading ? this.#olderServer() : undefined;
    if (refusal !== undefined) return this.#give(ticket, refusal);
    if (request.kind === 'open-put' && !isConditional(request) && this.#overflow(request) === undefined) {
      return this.#give(ticket, this.#place(request));
    }
    if (request.kind === 'commit-put' && request.content !== undefined) {
      return this.#onInlinePut(ticket, request, wallMs, isCurrent === true);
    }
    const command = commandOf(this.#withoutClosed(request), this.#options.config.replicasDefault, wallMs);
    if (command === undefined && isCurrent === true) this.#give(ticket, this.#read(request));
    else this.#queue({ ticket, request, command });
  }

  /** A server that has retired may be gone at any time, so no put may rely on it. */
  #withoutClosed(request: MetaRequest): MetaRequest {
    const { isClosed } = this.#options;
    const counts = ({ node, incarnation }: Ack): boolean => isClosed?.(node, incarnation) !== true;
    if (request.kind === 'commit-put') return { ...request, acks: request.acks.filter(counts) };
    if (request.kind !== 'add-holders') return request;
    // For a small file, a holder also reports that it has stored the content.
    const isHolder = (blob: string, { node }: Ack) => this.#state.blobs.copiesOf(blob)?.holders.includes(node) === true;
    return { ...request, items: request.items.filter(({ blob, ack }) => counts(ack) || isHolder(blob, ack)) };
  }

  /** Older releases would apply the command without its details, and their metadata would differ from then on. */
  #olderServer(): MetaReply | undefined {
    const { keepsDetails = () => true } = this.#options;
    // All servers could when the first details were stored, also a leader that has just failed and is silent.
    const { servers, hasDetails: couldAll } = this.#state;
    const others = [...servers.values()].filter(({ id, up }) => up && !(keepsDetails(id) ?? couldAll));
    const old = others.find(({ id }) => keepsDetails(id) === false);
    const message = `${(old ?? others[0])?.id} cannot keep objects${old ? ': upgrade it first' : ' yet'}`;
    if (others.length === 0) return undefined;
    return failed(old ? 'DFS_REQUEST_INVALID' : 'DFS_BUSY', message);
  }

  /**
   * A small file: its log entry contains the content, and names the servers that store it afterwards. So the put waits for one
   * sync, that of the log.
   * @param isCurrent this replica has everything that was committed when the request arrived
   */
  #onInlinePut(ticket: number, request: RequestOf<'commit-put'>, wallMs: number, isCurrent: boolean): void {
    const { leading, leader } = this.#leadership;
    // Only the leader knows which servers can do this.
    if (!leading) return this.#give(ticket, failureReply('not-leader', leader));

    const refusal = this.#refusal(request);
    if (refusal !== undefined && !isCurrent) return this.#queue({ ticket, request, wallMs });
    if (refusal !== undefined) return this.#queue({ ticket, request, refusal, command: refusalCommand(request) });

    const acks = this.#promisesFor(request) ?? (this.#isRepeated(request) ? [] : undefined);
    if (acks === undefined) return this.#give(ticket, this.#contentFirst());
    if (this.#refuseOverLimit(ticket, request, wallMs, isCurrent)) return;
    const promised = { ...request, acks, epoch: this.#state.position };
    this.#queue({ ticket, request, command: commandOf(promised, this.#options.config.replicasDefault, wallMs) });
  }

  /**
   * Refuses a small put that exceeds a limit, without a tombstone. The log remembers the id of its blob, because a program may
   * use the same request id again when there is room.
   *
   * Invariant: a duplicate of a refused put is not proposed. Example: a put is refused, a file is erased, and a delayed
   * duplicate arrives.
   */
  #refuseOverLimit(ticket: number, request: RequestOf<'commit-put'>, wallMs: number, isCurrent: boolean): boolean {
    const { blob } = request;
    const requestId = `full ${blob}`;
    const isRefused = this.#overLimit.has(blob) || this.#state.requests.has(requestId);
    const full = fullness(this.#state, request);
    if ((full === undefined && !isRefused) || this.#isRepeated(request)) return false;

    if (!isCurrent) this.#queue({ ticket, request, wallMs });
    else if (this.#overLimit.has(blob)) this.#give(ticket, failureReply('busy', this.#leadership.leader));
    else {
      const refusal = full
        ? replyOf(request, full, this.#state, () => this.#view())
        : failed('DFS_FULL', 'it had no room when the put first arrived');
      if (this.waitingCount < this.#options.config.requestsWaitingMax) this.#overLimit.add(blob);
      this.#queue({ ticket, request, wallMs, refusal, command: refusalCommand({ ...request, requestId }) });
    }
    return true;
  }

  /** The servers that are to store the content. Undefined: the client has to send it to them first. */
  #promisesFor({ blob, bytes, replicas }: RequestOf<'commit-put'>): readonly Ack[] | undefined {
    const { config, storesInline = () => false } = this.#options;
    const { reserveBytes, replicasDefault: count } = config;
    const { epoch, servers } = this.#view();
    if (this.#state.inline.bytes >= config.inlineBytesMax) return undefined;
    if (servers.some(({ id, up }) => up && !storesInline(id))) return undefined;
    const targets = placeReplicas({ blob, servers, count: replicas ?? count, bytes, reserveBytes });
    if (targets.length < writeQuorumOf(replicas ?? count)) return undefined;
    return targets.map(({ id: node, incarnation }) => ({ node, incarnation, epoch }));
  }

  #contentFirst(): MetaReply {
    return { kind: 'stale-epoch', view: this.#view(), valid: [] };
  }

  /** Without a command, the request is served by a linearizable read. */
  #queue(queued: Reader & Pick<Waiter, 'refusal'> & { readonly command?: Command | undefined }): void {
    const { ticket, command } = queued;
    if (this.waitingCount >= this.#options.config.requestsWaitingMax) {
      return this.#give(ticket, failureReply('busy', this.#leadership.leader));
    }
    this.waitingCount++;
    if (command === undefined) this.#reading.push(queued);
    else this.#waiting.push({ ...queued, command, lock: queued.refusal ? undefined : lockOf(queued.request) });
  }

  #sendEntries(now: Millis): void {
    while (this.#waiting.length > 0 && this.#entries.size < this.#options.config.entriesInFlightMax) {
      const waiters = this.#waiting.splice(0, this.#decidableCount(this.#nextCount())).map((one) => this.#decide(one));
      // The next write waits for the entries in flight. If there are none, an empty one ends the doubt.
      if (waiters.length === 0 && this.#entries.size > 0) return;

      const entry = ++this.#number;
      this.#entries.set(entry, waiters);
      this.#deadlines.set(entry, now + this.#options.config.requestTimeoutMs);
      this.#effects.push({ type: 'propose', entry, bytes: encodeCommands(commandsOf(waiters)) });
    }
  }

  /**
   * How many of the first `max` waiting commands can be decided now.
   *
   * Invariant: no pending command changes what a decision reads. Example: versioning is being turned on. A put into this
   * bucket waits until that entry is applied, and then keeps all versions. A copy of a pending write waits in the same way.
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
      const waiter = this.#waiting[count] as Waiter;
      if (mustWait(waiter)) return count;
      hold(waiter);
    }
    return max;
  }

  #decide(waiter: Waiter): Waiter {
    const { request, command, lock } = waiter;
    if (isPositioned(request)) {
      const settled = settledAs(this.#state, request);
      if (settled !== undefined) return { ...waiter, settled, command: insteadOfSettled(request) };
    }
    if (request === undefined || lock === undefined) return waiter;
    if (isAllowed(this.#state, request)) return { ...waiter, command: withVersioning(this.#state, request, command) };
    return { ...waiter, command: refused(command), refusal: { kind: 'conflict', version: 0, deleted: false } };
  }

  /** How many commands fit in the next entry. */
  #nextCount(): number {
    const { entryCommandsMax, entryBytesMax } = this.#options.config;
    let count = 0;
    let characters = 0;
    for (let bytes = 0; count < Math.min(entryCommandsMax, this.#waiting.length) && bytes < entryBytesMax; count++) {
      const { command } = this.#waiting[count] as Waiter;
      if ('name' in command) characters += command.name.length;
      if (command.kind === 'annotate') characters += command.name.length; // see `commandsOf`
      if ('attributes' in command) characters += command.attributes?.length ?? 0;
      if (count > 0 && characters > entryCharactersMax) break;
      if (command.kind === 'put') bytes += command.content?.length ?? 0;
      // A node does nothing else while it applies an entry, so a report of very many replicas needs several.
      else if ('items' in command) bytes += command.items.length * itemBytes;
      else if ('blobs' in command) bytes += command.blobs.length * itemBytes;
    }
    return count;
  }

  #sendBarrier(now: Millis): void {
    // One barrier at a time. Reads that arrive meanwhile share the next one, because a barrier must start after its
    // reads.
    if (this.#reading.length === 0 || this.#barriers.size > 0) return;
    const barrier = ++this.#number;
    this.#barriers.set(barrier, this.#reading);
    this.#reading = [];
    this.#deadlines.set(barrier, now + this.#options.config.requestTimeoutMs);
    this.#effects.push({ type: 'barrier', barrier });
  }

  #onProposed(entry: number, result: Uint8Array): void {
    const waiters = this.#takeEntry(entry);
    const results = decodeResults(result);
    if (entry > (this.#inDoubtTo ?? Infinity)) this.#inDoubtTo = undefined;
    for (const [index, waiter] of waiters.entries()) this.#finish(waiter, results?.[index], 'unknown');
  }

  #failEntry(entry: number, failure: LogFailure): void {
    // An empty entry stands for the commands that wait for it.
    const blocked = this.#entries.get(entry)?.length === 0 ? this.#waiting.splice(0) : [];
    this.#inDoubtTo = this.#number;
    for (const waiter of [...this.#takeEntry(entry), ...blocked]) this.#finish(waiter, undefined, failure);
  }

  #takeEntry(entry: number): readonly Waiter[] {
    const waiters = this.#entries.get(entry) ?? [];
    this.#entries.delete(entry);
    this.#deadlines.delete(entry);
    return waiters;
  }

  #finish(waiter: Waiter, applied: Result | undefined, failure: LogFailure): void {
    const { ticket, request, refusal, settled, wallMs = 0 } = waiter;
    if (request === undefined) return void this.#effects.push({ type: 'result', ticket, result: applied });
    this.waitingCount--;
    if (request.kind === 'commit-put' && refusal?.kind === 'failed') {
      this.#overLimit.delete(request.blob);
      // An earlier attempt was before the refusal in the log, so its result counts.
      if (settled === undefined && this.#isRepeated(request)) return this.#onInlinePut(ticket, request, wallMs, false);
    }
    if (applied === undefined) return this.#give(ticket, failureReply(failure, this.#leadership.leader));

    const reply = this.#replyTo(request, settled ?? applied, settled === undefined ? refusal : undefined);
    this.#give(ticket, isPositioned(request) ? withPosition(reply, this.#state.position) : reply);
  }

  #replyTo(request: MetaRequest, result: Settled, refusal: MetaReply | undefined): MetaReply {
    const { serversChangedAt, forgottenTo, position } = this.#state;
    if (result.kind === 'too-old') return { kind: 'too-old', position };
    if (isIdOfOtherFile(this.#state, request)) {
      return failed('DFS_REQUEST_INVALID', 'its requestId was already used for another name');
    }
    if (result.kind === 'conflict' && refusal !== undefined) return refusal;

    const reply = replyOf(request, result, this.#state, () => this.#view());
    if (reply.kind === 'committed') return { ...reply, serversChangedAt };
    return reply.kind === 'tombstoned' && forgottenTo !== undefined ? { ...reply, forgottenTo } : reply;
  }

  #onBarrier(barrier: number, failure: LogFailure | undefined): void {
    const readers = this.#barriers.get(barrier) ?? [];
    this.#barriers.delete(barrier);
    this.#deadlines.delete(barrier);
    for (const { ticket, request, wallMs = 0 } of readers) {
      this.waitingCount--;
      if (failure !== undefined) this.#give(ticket, failureReply(failure, this.#leadership.leader));
      else if (request.kind === 'commit-put') this.#onInlinePut(ticket, request, wallMs, true);
      else this.#give(ticket, this.#read(request));
    }
  }

  #onTimeout(number: number): void {
    if (this.#entries.has(number)) this.#failEntry(number, 'unknown');
    else this.#onBarrier(number, 'no-quorum');
  }

  #read(request: MetaRequest): MetaReply {
    const state = this.#state;
    if (request.kind === 'lookup') return lookup(state, request);
    if (request.kind === 'stat') return stat(state, request.name);
    if (request.kind === 'list') return listFiles(state, request);
    if (request.kind === 'browse') return browse(state, request);
    if (request.kind === 'versions') return versionsOf(state, request.name, request.limit, request.before);
    const put = request as RequestOf<'open-put'>;
    // If the log would refuse the put, the client need not send the content, whose deletion would cost a tombstone.
    return this.#refusal(put) ?? this.#overflow(put) ?? this.#place(put);
  }

  /** Undefined: the put is within the limits, or it has begun and asks for further servers. */
  #overflow(request: RequestOf<'open-put'>): MetaReply | undefined {
    const { name, bytesHint: bytes = 0, avoid } = request;
    const full = avoid.length > 0 || this.#isRepeated(request) ? undefined : fullness(this.#state, { name, bytes });
    return full && replyOf(request, full, this.#state, () => this.#view());
  }

  /** Undefined: the condition of the put holds in this replica of the metadata. */
  #refusal(request: RequestOf<'open-put' | 'commit-put'>): MetaReply | undefined {
    const { name, ifVersion, ifAbsent } = request;
    if (!isConditional(request) || this.#isRepeated(request)) return undefined;
    return conflictOf(this.#state, name, { ifVersion, ifAbsent });
  }

  /** A put whose response was lost gets its outcome from the log, which knows its id, or at least its blob. */
  #isRepeated(request: RequestOf<'open-put' | 'commit-put'>): boolean {
    const { requests, blobs, tombstones } = this.#state;
    if (requests.has(request.requestId)) return true;
    return request.kind === 'commit-put' && (blobs.has(request.blob) || tombstones.has(request.blob));
  }

  #place({ replicas, bytesHint = 0, avoid }: RequestOf<'open-put'>): MetaReply {
    const { random, config } = this.#options;
    const { epoch, servers } = this.#view();
    const count = replicas ?? config.replicasDefault;
    const blob = blobIdFrom(random);
    const { reserveBytes } = config;
    const targets = placeReplicas({ blob, servers, count, bytes: bytesHint, reserveBytes, avoid });
    const writeQuorum = writeQuorumOf(count);
    const { leading, leader } = this.#leadership;
    // Too few servers end a put, and a follower may not know yet that another one has joined.
    const isShort = targets.length < writeQuorum && avoid.length === 0;
    if (isShort && !leading && leader !== undefined) return failureReply('not-leader', leader);
    if (isShort && this.#waitsForJoins(writeQuorum - targets.length)) {
      return failed('DFS_BUSY', 'running file servers have not joined the store yet');
    }
    return { kind: 'placement', blob, epoch, targets, writeQuorum };
  }

  /**
   * Whether so many further servers are about to join. For example, three new nodes run, and the log has only the first one. A
   * single node refuses the same put at once.
   */
  #waitsForJoins(count: number): boolean {
    const { servers, serversChangedAt } = this.#state;
    const joining = this.#options.running?.().filter((id) => servers.get(id)?.up !== true) ?? [];
    if (joining.length < count) return false;
    if (!this.#leadership.leading) return true; // nobody can join before the election

    if (this.#joinWait?.serversChangedAt !== serversChangedAt) this.#joinWait = { serversChangedAt, since: this.#now };
    return this.#now - this.#joinWait.since < joinTimeoutMs;
  }

  get #state() {
    return this.#options.meta.state;
  }

  #view(): ServerView {
    return viewOf(this.#state, this.#options.free());
  }

  #give(ticket: number, reply: MetaReply): void {
    this.#effects.push({ type: 'reply', ticket, reply });
  }
}

function isConditional({ ifVersion, ifAbsent }: RequestOf<'open-put' | 'commit-put'>): boolean {
  return ifVersion !== undefined || ifAbsent === true;
}

function isMasterRequest(request: MetaRequest): request is MasterRequest {
  const { kind } = request;
  return kind === 'heartbeat' || kind === 'hold-report' || kind === 'rot-report' || kind === 'repair-status';
}

/** The commands of one entry. That of `annotate` has no request id, so a further one at the end records it. */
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

/** The command for a request that changes the metadata. Undefined for a request that only reads. */
function commandOf(request: MetaRequest, replicasDefault: number, wallMs: number): Command | undefined {
  const at = Math.max(0, Math.floor(wallMs));
  switch (request.kind) {
    case 'commit-put': {
      const { replicas = replicasDefault, keep } = request;
      return { ...request, kind: 'put', replicas, keep, at: request.at ?? at };
    }
    case 'remove':
      return { ...request, at: request.at ?? at };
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

/** `serversChangedAt` of a commit is filled in by the caller. */
function replyOf(request: MetaRequest, result: Result, state: MetaState, view: () => ServerView): MetaReply {
  switch (result.kind) {
    case 'conflict':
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

/** The reply to a request that the log has not taken. */
export function failureReply(failure: LogFailure, leader: string | undefined): MetaReply {
  if (failure === 'not-leader') return leader === undefined ? { kind: 'not-leader' } : { kind: 'not-leader', leader };
  if (failure === 'busy') return failed('DFS_BUSY', 'too many requests wait for the log');
  return failed('DFS_META_NO_QUORUM', 'the log did not respond', true);
}
