import { fromBase64, toBase64 } from '@grp/core/wire';
import { jsonCodec, type Cancel, type Millis } from '@grp/core';
import { raftConfig, raftPresets, type StateMachine } from '@grp/raft/portable';
import {
  decodeMessage,
  encodeMessage,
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

/** A request that was certainly not executed is tried again after this time … */
const retryMs = 40;
/** … for this long. After that, the client gets an error. */
const retryForMs = 1_500;
/** How long to wait if it is unknown whether a request was executed. */
const outcomeTimeoutMs = 4_000;
/** How many requests may wait here. More are refused. */
const requestsMax = 10_000;

interface Waiting {
  readonly request: StoreRequest;
  readonly reply: Reply;
  readonly since: Millis;
  /** Stops waiting for an unknown result. */
  readonly cancelEnd: Cancel;
  /** Ends the present attempt to forward the request. */
  cancelForward: Cancel;
  isOver: boolean;
}

/**
 * `lin-kv` and `txn-list-append` with grp's raft over Maelstrom's network. The disk is in memory, because Maelstrom
 * never restarts a node. Any node serves reads after it has asked the leader (read-index), and forwards changes to the
 * leader.
 */
export function replicatedWorkload(context: WorkloadContext): Workload {
  const store = new ReplicatedStore(context);
  const request = (body: MaelstromBody, reply: Reply): void => store.request(body, reply);
  return {
    requests: { read: request, write: request, cas: request, txn: request },
    receive: (from, body) => store.receive(from, body),
    stop: () => store.stop(),
  };
}

class ReplicatedStore {
  readonly #context: WorkloadContext;
  readonly #store = new Store();
  readonly #payloads = new PayloadCodec();
  readonly #replica: Replica;
  readonly #forwarded = new Map<number, (body: MaelstromBody) => void>();
  #number = 0;
  #requests = 0;
  #isStopped = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    const { self, nodes, clock, random, preset, later, send, onFatal } = context;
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
    const request = commandOf(body);
    if (typeof request === 'string') reply.error(maelstromErrors.malformedRequest, request);
    else if (this.#requests >= requestsMax) reply.error(maelstromErrors.temporarilyUnavailable, 'too much at once');
    else this.#begin(request, reply);
  }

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
    const cancelEnd = clock.wakeAt(since + outcomeTimeoutMs, () => this.#end(waiting, undefined));
    const waiting: Waiting = { request, reply, since, cancelEnd, cancelForward: () => {}, isOver: false };
    this.#requests++;
    this.#try(waiting);
  }

  #try(waiting: Waiting): void {
    if (waiting.isOver) return;
    const { request } = waiting;
    if (isReadOnly(request)) return this.#read(waiting);
    const command = jsonCodec.encode(request);
    return this.#propose(command, (ended) => {
      const { leader } = ended.type === 'not-done' ? ended : {};
      if (leader === undefined || leader === this.#context.self) this.#onEnded(waiting, ended);
      else this.#forward(waiting, leader, command);
    });
  }

  #read(waiting: Waiting): void {
    const { request } = waiting;
    const read = (): StoreResult => {
      if (request.type === 'txn') return { ok: { txn: this.#store.run(request.txn) } };
      const value = this.#store.get(request.key);
      return value === undefined ? missing(request.key) : { ok: { value } };
    };
    this.#replica.read(
      'read-index',
      (respond) => respond(read()),
      (ended) => (ended.type === 'done' ? this.#end(waiting, ended.value as StoreResult) : this.#again(waiting)),
    );
  }

  #propose(command: Uint8Array, done: (ended: Ended) => void): void {
    // Without a session, a command with an unknown result is never proposed again.
    this.#replica.propose({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command }, done);
  }

  #forward(waiting: Waiting, leader: string, command: Uint8Array): void {
    const id = ++this.#number;
    waiting.cancelForward = () => this.#forwarded.delete(id);
    this.#forwarded.set(id, ({ state, answer }) => {
      waiting.cancelForward();
      if (state === 'not-done') this.#again(waiting);
      else if (state === 'done' && typeof answer === 'object') this.#end(waiting, answer as StoreResult);
    });
    this.#context.send(leader, { type: 'forward', id, bytes: toBase64(command) });
  }

  #respondToForwarded(to: string, id: unknown, ended: Ended): void {
    const { send } = this.#context;
    if (ended.type === 'done') {
      send(to, { type: 'forwarded', id, state: 'done', answer: jsonCodec.decode(ended.answer) });
    } else if (ended.type === 'not-done') send(to, { type: 'forwarded', id, state: 'not-done' });
  }

  #onEnded(waiting: Waiting, ended: Ended): void {
    if (ended.type === 'done') this.#end(waiting, jsonCodec.decode(ended.answer) as StoreResult);
    else if (ended.type === 'not-done') this.#again(waiting);
  }

  /** The request was certainly not executed, because there is no leader or another one. */
  #again(waiting: Waiting): void {
    const { clock } = this.#context;
    if (clock.now() - waiting.since < retryForMs && !this.#isStopped) {
      clock.wakeAt(clock.now() + retryMs, () => this.#try(waiting));
    } else {
      this.#end(waiting, { error: maelstromErrors.temporarilyUnavailable, text: 'no majority of the nodes responds' });
    }
  }

  #end(waiting: Waiting, response: StoreResult | undefined): void {
    if (waiting.isOver) return;
    waiting.isOver = true;
    waiting.cancelEnd();
    waiting.cancelForward();
    this.#requests--;
    const { reply } = waiting;
    if (response === undefined) {
      reply.error(maelstromErrors.timeout, 'no response in time: done, or not, or done later');
    } else if ('ok' in response) reply.ok(response.ok);
    else reply.error(response.error, response.text);
  }
}

/** A request to the store. */
type StoreRequest = StoreCommand | { readonly type: 'read'; readonly key: Json };

const stepsMax = 1_024;

/** The request, or what is wrong with it. */
function commandOf(body: MaelstromBody): StoreRequest | string {
  const { type, key, value, from, to, txn } = body as unknown as MaelstromBody & Readonly<Record<string, Json>>;
  if (type === 'txn') {
    const isWhole = Array.isArray(txn) && txn.length <= stepsMax && txn.every(isStep);
    return isWhole ? { type, txn } : 'txn is no list of reads and appends';
  }
  if (key === undefined) return 'there is no key';
  if (type === 'read') return { type, key };
  if (type === 'write') return value === undefined ? 'there is no value' : { type, key, value };
  return from === undefined || to === undefined ? 'from or to is missing' : { type: 'cas', key, from, to };
}

/** Whether a command changes nothing. It then needs no log entry. */
function isReadOnly(
  request: StoreRequest,
): request is Extract<StoreRequest, { type: 'read' }> | Extract<StoreRequest, { type: 'txn' }> {
  if (request.type === 'txn') return request.txn.every(([f]) => f === 'r');
  return request.type === 'read';
}

function isStep(step: unknown): step is TransactionStep {
  return Array.isArray(step) && step.length === 3 && (step[0] === 'r' || step[0] === 'append');
}

/** A read or an append of a transaction: function, key, and element or nothing. */
type TransactionStep = readonly ['r' | 'append', Json, Json];

/** The commands of the log. */
type StoreCommand =
  | { readonly type: 'write'; readonly key: Json; readonly value: Json }
  | { readonly type: 'cas'; readonly key: Json; readonly from: Json; readonly to: Json }
  | { readonly type: 'txn'; readonly txn: readonly TransactionStep[] };

/** The response to the client. */
type StoreResult =
  | { readonly ok: Readonly<Record<string, Json | readonly TransactionStep[]>> }
  | { readonly error: number; readonly text: string };

/** The state under `lin-kv` and `txn-list-append`: values and lists by key, both of any JSON. */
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

/** There is nothing under this key. */
function missing(key: Json): StoreResult {
  return { error: maelstromErrors.keyDoesNotExist, text: `there is no key ${canonicalText(key)}` };
}
