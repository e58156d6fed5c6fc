import { type Clock, defined, type Logger, type Random, silentLogger } from '@grp/core';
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

/** `unique-ids`: ids that no other node and no other process of this node gives, without messages between nodes. */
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

/** The exercises of Maelstrom that a node can do. */
export type MaelstromWorkload = keyof typeof makers;
/** Their names, in the order in which help lists them. */
export const maelstromWorkloads = Object.keys(makers) as readonly MaelstromWorkload[];

/** Options of a node for Maelstrom. */
export interface MaelstromNodeOptions {
  /** The workload of Maelstrom that this node serves. */
  readonly workload: MaelstromWorkload;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger?: Logger;
  /** Calls back after the present call, `queueMicrotask` for example. */
  readonly later: (callback: () => void) => void;
  /** Timings of raft (default `lan`). */
  readonly preset?: RaftPreset;
  /** Puts one message on the network, as a line without its end. */
  readonly send: (line: string) => void;
  /** Called after a bug in grp; the node sends nothing more. */
  readonly onFatal: (cause: unknown) => void;
}

/**
 * One node of a test by Maelstrom (https://github.com/jepsen-io/maelstrom). It reads and writes lines of JSON. It does
 * nothing until Maelstrom sends it its name.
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

  /** Lines that were no messages, or not for this node. */
  get droppedCount(): number {
    return this.#droppedCount;
  }

  /** Takes one line. Never throws. */
  receive(line: string): void {
    const message = parseMessage(line);
    const self = this.#running?.self;
    if (message === undefined || (self !== undefined && message.dest !== self)) {
      this.#droppedCount++;
      this.#logger.log('warn', 'maelstrom.dropped', { line: line.slice(0, 200) });
      return;
    }
    const { src, dest, body } = message;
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
