// Maelstrom is Jepsen's test bench, which sends JSON requests to a cluster, disturbs its network and checks the
// responses. This file implements the Maelstrom workloads that need consensus: `lin-kv`, a linearizable key-value
// store, and `txn-list-append`, transactions over lists. They run grp's real Raft code over Maelstrom's network, so
// that an independent checker can test it. The log is kept in memory, because Maelstrom does not restart nodes.
//
// A client may send a request to any node. The node serves a read from its own state, after it has confirmed with the
// leader that this state is current (Raft's ReadIndex). It proposes a write to Raft. If another node is the leader, the
// proposal is refused, and the node forwards the write:
//
//     client ── write ────▶ follower ── forward ────▶ leader: commits and applies the command
//     client ◀─ write_ok ── follower ◀─ forwarded ─── leader
//
// The nodes use no Raft sessions, which would deduplicate commands, so a command that is proposed twice could be
// applied twice. A write is therefore retried only if Raft ends the proposal as `not-done`, which means that it
// certainly was not executed. If its outcome is `unknown`, the node does nothing, and the client gets a timeout error.
import { fromBase64, toBase64 } from '@grp/core/internal';
import { jsonCodec, type Cancel, type Millis } from '@grp/core';
import { raftConfig, raftPresets, type StateMachine, decodeMessage, encodeMessage } from '@grp/raft/internal';
import {
  MemoryStorage,
  PayloadCodec,
  RaftMachine,
  Replica,
  SessionedStateMachine,
  type Ended,
} from '@grp/raft/protocol';
import {
  canonicalText,
  maelstromErrors,
  type Json,
  type MaelstromBody,
  type Reply,
  type Workload,
  type WorkloadContext,
} from './protocol.ts';

/** The pause before a request that certainly was not executed is retried. */
const retryMs = 40;
/** How long after its arrival a request may still be retried. After that, the client gets a definite error. */
const retryForMs = 1_500;
/** How long after its arrival a request without a known outcome fails with a timeout error. */
const outcomeTimeoutMs = 4_000;
/** The most requests that may be in progress on one node. Further requests are refused. */
const requestsMax = 10_000;

/** A client's request that has not been answered yet. */
interface PendingRequest {
  readonly request: StoreRequest;
  readonly reply: Reply;
  /** When the request arrived. */
  readonly since: Millis;
  /** Cancels the timer for `outcomeTimeoutMs`. */
  readonly cancelEnd: Cancel;
  /** Stops waiting for the leader's response to the forwarded request. */
  cancelForward: Cancel;
  /** Whether the client has been answered. */
  isOver: boolean;
}

/** Implements `lin-kv` and `txn-list-append`. */
export function replicatedWorkload(context: WorkloadContext): Workload {
  const store = new ReplicatedStore(context);
  const request = (body: MaelstromBody, reply: Reply): void => store.request(body, reply);
  return {
    requests: { read: request, write: request, cas: request, txn: request },
    receive: (from, body) => store.receive(from, body),
    stop: () => store.stop(),
  };
}

/** One node's Raft replica of the `Store`, and the client requests that are in progress on that node. */
class ReplicatedStore {
  readonly #context: WorkloadContext;
  readonly #store = new Store();
  readonly #payloads = new PayloadCodec();
  readonly #replica: Replica;
  /** For each forwarded request, by id, the function that handles the leader's response. */
  readonly #forwarded = new Map<number, (body: MaelstromBody) => void>();
  #lastForwardId = 0;
  #pendingCount = 0;
  #isStopped = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    const { self, nodes, clock, random, preset, later, send, onFatal } = context;
    // The initial configuration, in which all nodes vote. It never changes.
    const bootstrap = { voters: nodes, outgoing: [], learners: [], addresses: {} };
    this.#replica = new Replica({
      machine: new RaftMachine({ id: self, config: raftConfig.resolve(raftPresets[preset]), random, bootstrap }),
      stateMachine: new SessionedStateMachine(this.#store),
      storage: new MemoryStorage(later),
      peers: {
        send: (to, message) => send(to, { type: 'raft', bytes: toBase64(encodeMessage(message, this.#payloads)) }),
        configure: () => {},
      },
      clock,
      onFatal,
    });
    this.#replica.start();
  }

  request(body: MaelstromBody, reply: Reply): void {
    const request = parseRequest(body);
    if (typeof request === 'string') reply.error(maelstromErrors.malformedRequest, request);
    else if (this.#pendingCount >= requestsMax) reply.error(maelstromErrors.temporarilyUnavailable, 'too much at once');
    else this.#begin(request, reply);
  }

  /** Handles a message from another node: a Raft message, a forwarded write, or the response to one. */
  receive(from: string, body: MaelstromBody): void {
    const { type, bytes, id } = body;
    if (type === 'raft' && typeof bytes === 'string') {
      const decoded = fromBase64(bytes);
      const message = decoded === undefined ? undefined : decodeMessage(decoded, this.#payloads);
      if (message !== undefined) this.#replica.receive(from, message);
    } else if (type === 'forward' && typeof bytes === 'string') {
      const command = fromBase64(bytes);
      if (command !== undefined) this.#propose(command, (ended) => this.#respondToForwarded(from, id, ended));
    } else if (type === 'forwarded' && typeof id === 'number') this.#forwarded.get(id)?.(body);
  }

  stop(): void {
    this.#isStopped = true;
    this.#replica.stop();
  }

  #begin(request: StoreRequest, reply: Reply): void {
    const { clock } = this.#context;
    const since = clock.now();
    const cancelEnd = clock.wakeAt(since + outcomeTimeoutMs, () => this.#end(pending, undefined));
    const pending: PendingRequest = { request, reply, since, cancelEnd, cancelForward: () => {}, isOver: false };
    this.#pendingCount++;
    this.#attempt(pending);
  }

  /** Makes one attempt at a request. A write that this node cannot commit goes to the leader, if one is known. */
  #attempt(pending: PendingRequest): void {
    if (pending.isOver) return;
    const { request } = pending;
    if (isReadOnly(request)) return this.#read(pending);
    const command = jsonCodec.encode(request);
    return this.#propose(command, (ended) => {
      const { leader } = ended.type === 'not-done' ? ended : {};
      if (leader === undefined || leader === this.#context.self) this.#onEnded(pending, ended);
      else this.#forward(pending, leader, command);
    });
  }

  #read(pending: PendingRequest): void {
    const { request } = pending;
    const read = (): StoreResult => {
      if (request.type === 'txn') return { ok: { txn: this.#store.run(request.txn) } };
      const value = this.#store.get(request.key);
      return value === undefined ? missing(request.key) : { ok: { value } };
    };
    this.#replica.read(
      'read-index',
      (respond) => respond(read()),
      (ended) => (ended.type === 'done' ? this.#end(pending, ended.value as StoreResult) : this.#retryOrFail(pending)),
    );
  }

  #propose(command: Uint8Array, done: (ended: Ended) => void): void {
    // Session 0 means no session, so Raft does not deduplicate this command.
    this.#replica.propose({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command }, done);
  }

  #forward(pending: PendingRequest, leader: string, command: Uint8Array): void {
    const id = ++this.#lastForwardId;
    pending.cancelForward = () => this.#forwarded.delete(id);
    this.#forwarded.set(id, ({ state, answer }) => {
      pending.cancelForward();
      if (state === 'not-done') this.#retryOrFail(pending);
      else if (state === 'done' && typeof answer === 'object') this.#end(pending, answer as StoreResult);
    });
    this.#context.send(leader, { type: 'forward', id, bytes: toBase64(command) });
  }

  /** Sends nothing if the outcome is unknown, so that the request times out on the node that forwarded it. */
  #respondToForwarded(to: string, id: unknown, ended: Ended): void {
    const { send } = this.#context;
    if (ended.type === 'done') {
      send(to, { type: 'forwarded', id, state: 'done', answer: jsonCodec.decode(ended.answer) });
    } else if (ended.type === 'not-done') send(to, { type: 'forwarded', id, state: 'not-done' });
  }

  #onEnded(pending: PendingRequest, ended: Ended): void {
    if (ended.type === 'done') this.#end(pending, jsonCodec.decode(ended.answer) as StoreResult);
    else if (ended.type === 'not-done') this.#retryOrFail(pending);
  }

  /** Handles a request that was not executed, typically because there is no leader or the leader has changed. */
  #retryOrFail(pending: PendingRequest): void {
    const { clock } = this.#context;
    if (clock.now() - pending.since < retryForMs && !this.#isStopped) {
      clock.wakeAt(clock.now() + retryMs, () => this.#attempt(pending));
    } else {
      this.#end(pending, { error: maelstromErrors.temporarilyUnavailable, text: 'no majority of the nodes responds' });
    }
  }

  /** Answers the client, unless it has been answered already. An undefined `response` means a timeout. */
  #end(pending: PendingRequest, response: StoreResult | undefined): void {
    if (pending.isOver) return;
    pending.isOver = true;
    pending.cancelEnd();
    pending.cancelForward();
    this.#pendingCount--;
    const { reply } = pending;
    if (response === undefined) {
      reply.error(maelstromErrors.timeout, 'no response in time: done, or not, or done later');
    } else if ('ok' in response) reply.ok(response.ok);
    else reply.error(response.error, response.text);
  }
}

type StoreRequest = StoreCommand | { readonly type: 'read'; readonly key: Json };

/** The most steps in one transaction. */
const stepsMax = 1_024;

/** Returns the request, or an error message if it is malformed. */
function parseRequest(body: MaelstromBody): StoreRequest | string {
  const { type, key, value, from, to, txn } = body as unknown as MaelstromBody & Readonly<Record<string, Json>>;
  if (type === 'txn') {
    const isValid = Array.isArray(txn) && txn.length <= stepsMax && txn.every(isStep);
    return isValid ? { type, txn } : 'txn is no list of reads and appends';
  }
  if (key === undefined) return 'there is no key';
  if (type === 'read') return { type, key };
  if (type === 'write') return value === undefined ? 'there is no value' : { type, key, value };
  return from === undefined || to === undefined ? 'from or to is missing' : { type: 'cas', key, from, to };
}

/** Whether a request changes nothing, and so needs no log entry. */
function isReadOnly(
  request: StoreRequest,
): request is Extract<StoreRequest, { type: 'read' }> | Extract<StoreRequest, { type: 'txn' }> {
  if (request.type === 'txn') return request.txn.every(([f]) => f === 'r');
  return request.type === 'read';
}

function isStep(step: unknown): step is TransactionStep {
  return Array.isArray(step) && step.length === 3 && (step[0] === 'r' || step[0] === 'append');
}

/**
 * One step of a transaction: `['append', key, element]` or `['r', key, null]`. In the response, the list that was read
 * replaces the null.
 */
type TransactionStep = readonly ['r' | 'append', Json, Json];

/** A request that goes through the Raft log. `cas` is compare-and-set. */
type StoreCommand =
  | { readonly type: 'write'; readonly key: Json; readonly value: Json }
  | { readonly type: 'cas'; readonly key: Json; readonly from: Json; readonly to: Json }
  | { readonly type: 'txn'; readonly txn: readonly TransactionStep[] };

/** The response to the client. */
type StoreResult =
  | { readonly ok: Readonly<Record<string, Json | readonly TransactionStep[]>> }
  | { readonly error: number; readonly text: string };

/** The replicated state machine: a map whose keys and values can be any JSON. */
class Store implements StateMachine {
  #values = new Map<string, Json>();

  get(key: Json): Json | undefined {
    return this.#values.get(canonicalText(key));
  }

  /** Executes reads and appends in order, as one atomic step. */
  run(txn: readonly TransactionStep[]): readonly TransactionStep[] {
    return txn.map((step): TransactionStep => {
      const [f, key, element] = step;
      if (f === 'r') return [f, key, this.get(key) ?? null];
      const list = this.get(key);
      this.#values.set(canonicalText(key), [...(Array.isArray(list) ? (list as readonly Json[]) : []), element]);
      return step;
    });
  }

  apply(bytes: Uint8Array): Uint8Array {
    const command = jsonCodec.decode(bytes) as StoreCommand;
    return jsonCodec.encode(this.#apply(command));
  }

  snapshot(): Uint8Array {
    return jsonCodec.encode([...this.#values]);
  }

  restore(snapshot: Uint8Array): void {
    this.#values = new Map(jsonCodec.decode(snapshot) as [string, Json][]);
  }

  #apply(command: StoreCommand): StoreResult {
    if (command.type === 'txn') return { ok: { txn: this.run(command.txn) } };
    const { key } = command;
    if (command.type === 'cas') {
      const value = this.get(key);
      if (value === undefined) return missing(key);
      if (canonicalText(value) !== canonicalText(command.from)) {
        const text = `expected ${canonicalText(command.from)}, and it is ${canonicalText(value)}`;
        return { error: maelstromErrors.preconditionFailed, text };
      }
    }
    this.#values.set(canonicalText(key), command.type === 'cas' ? command.to : command.value);
    return { ok: {} };
  }
}

function missing(key: Json): StoreResult {
  return { error: maelstromErrors.keyDoesNotExist, text: `there is no key ${canonicalText(key)}` };
}
