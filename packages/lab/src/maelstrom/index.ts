// A node for Maelstrom (https://github.com/jepsen-io/maelstrom), Jepsen's workbench for distributed systems. Maelstrom
// starts several processes, simulates their network and clients, and checks the results against a "workload", which is
// the specification of a service such as a set or a key-value store.
//
// `MaelstromNode` handles what all workloads share: parsing, the `init` handshake, dispatch and replies. The replicated
// workloads are in gossip.ts and replicated.ts. The node does no I/O itself. `grp lab maelstrom` connects it to stdin
// and stdout, and tests connect it to a simulated network.
import { type Clock, type Logger, type Random, silentLogger } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { RaftPreset } from '@grp/raft';
import { counterWorkload, setWorkload } from './gossip.ts';
import {
  isTexts,
  maelstromErrors,
  parseMessage,
  type MaelstromBody,
  type MaelstromMessage,
  type Reply,
  type Workload,
  type WorkloadContext,
} from './protocol.ts';
import { replicatedWorkload } from './replicated.ts';

/**
 * Implements `unique-ids` without any messages between nodes. An id combines the name of the node, a random id of this
 * process, and a counter. The random part keeps ids unique if the node restarts.
 */
function uniqueIdsWorkload({ self, random }: WorkloadContext): Workload {
  const runId = `${random.nextU32().toString(36)}${random.nextU32().toString(36)}`;
  let number = 0;
  return { requests: { generate: (_, reply) => reply.ok({ id: `${self}-${runId}-${++number}` }) } };
}

const makers = {
  echo: () => ({ requests: { echo: ({ echo }, reply) => reply.ok({ echo }) } }),
  broadcast: (context) => setWorkload(context, 'messages'),
  'g-set': (context) => setWorkload(context, 'value'),
  'pn-counter': counterWorkload,
  'unique-ids': uniqueIdsWorkload,
  'lin-kv': replicatedWorkload,
  'txn-list-append': replicatedWorkload,
} as const satisfies Record<string, (context: WorkloadContext) => Workload>;

/** The name of a Maelstrom workload that a `MaelstromNode` can serve. */
export type MaelstromWorkload = keyof typeof makers;
/** The names of the supported Maelstrom workloads, in the order in which help lists them. */
export const maelstromWorkloads = Object.keys(makers) as readonly MaelstromWorkload[];

/** Options of a `MaelstromNode`. */
export interface MaelstromNodeOptions {
  /** The workload of Maelstrom that this node serves. */
  readonly workload: MaelstromWorkload;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger?: Logger;
  /** Defers a callback until the current call has returned, as `queueMicrotask` does. */
  readonly later: (callback: () => void) => void;
  /** The Raft timeouts for the workloads `lin-kv` and `txn-list-append` (default `lan`). */
  readonly preset?: RaftPreset;
  /** Sends one message to Maelstrom. `line` is JSON without a trailing newline. */
  readonly send: (line: string) => void;
  /** Called if the node hits a bug in grp. The node cannot continue, so the caller should stop it. */
  readonly onFatal: (cause: unknown) => void;
}

/**
 * One node in a Maelstrom test (https://github.com/jepsen-io/maelstrom). Pass each line of input to `receive`, and the
 * node writes its output through the option `send`. It refuses requests until the message `init` has told it its name.
 */
export class MaelstromNode {
  readonly #options: MaelstromNodeOptions;
  readonly #logger: Logger;
  #running: { readonly self: string; readonly workload: Workload } | undefined;
  #droppedCount = 0;

  constructor(options: MaelstromNodeOptions) {
    this.#options = options;
    this.#logger = options.logger ?? silentLogger;
  }

  /** How many lines were dropped because they were malformed or addressed to another node. */
  get droppedCount(): number {
    return this.#droppedCount;
  }

  /** Handles one line of input. A line that is not a valid message for this node is logged and dropped. */
  receive(line: string): void {
    const message = parseMessage(line);
    const self = this.#running?.self;
    if (message === undefined || (self !== undefined && message.dest !== self)) {
      this.#droppedCount++;
      this.#logger.log('warn', 'maelstrom.dropped', { line: line.slice(0, 200) });
      return;
    }
    const { src, dest, body } = message;
    // Requests from Maelstrom have a `msg_id`. The messages that our nodes send to each other do not.
    if (body.msg_id === undefined) this.#running?.workload.receive?.(src, body);
    else this.#respond(message, this.#replyTo(dest, src, body));
  }

  stop(): void {
    this.#running?.workload.stop?.();
    this.#running = undefined;
  }

  #respond({ body }: MaelstromMessage, reply: Reply): void {
    if (body.type === 'init') return this.#init(body, reply);
    if (this.#running === undefined) {
      return reply.error(maelstromErrors.temporarilyUnavailable, 'this node waits for its init message');
    }
    const { requests } = this.#running.workload;
    if (Object.hasOwn(requests, body.type)) return requests[body.type]?.(body, reply);
    return reply.error(maelstromErrors.notSupported, `${this.#options.workload} has no ${body.type}`);
  }

  #init({ node_id: self, node_ids: nodes }: MaelstromBody, reply: Reply): void {
    if (typeof self !== 'string' || !isTexts(nodes) || !nodes.includes(self)) {
      return reply.error(maelstromErrors.malformedRequest, 'node_id is not among node_ids');
    }
    if (this.#running !== undefined) {
      return reply.error(maelstromErrors.malformedRequest, 'this node knows already who it is');
    }
    const { workload, clock, random, later, preset = 'lan', onFatal } = this.#options;
    const send = (to: string, body: MaelstromBody): void => this.#send({ src: self, dest: to, body });
    const context = { self, nodes, clock, random: random.fork(self), later, preset, send, onFatal };
    this.#running = { self, workload: makers[workload](context) };
    this.#logger.log('info', 'maelstrom.ready', { self, nodes: nodes.length, workload });
    return reply.ok();
  }

  #replyTo(self: string, client: string, { type, msg_id: id }: MaelstromBody): Reply {
    let hasResponded = false;
    const respond = (body: MaelstromBody): void => {
      if (hasResponded) return;
      hasResponded = true;
      this.#send({ src: self, dest: client, body: { ...body, ...defined({ in_reply_to: id }) } });
    };
    return {
      ok: (fields) => respond({ ...fields, type: `${type}_ok` }),
      error: (code, text) => respond({ type: 'error', code, text }),
    };
  }

  #send(message: MaelstromMessage): void {
    this.#options.send(JSON.stringify(message));
  }
}
