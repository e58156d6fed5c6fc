import { below, chance, type Millis } from '@grp/core';
import { fromUtf8 } from '@grp/core/wire';
import { DfsMeta, type Ack, type BlobId, type MetaReply, type MetaRequest, type RepairStatus } from '@grp/dfs/portable';
import {
  decodeRequest,
  encodeReply,
  inlineFor,
  MetaMachines,
  type CopyOrder,
  type CopyProblem,
  type LogFailure,
  type MetaPorts,
} from '@grp/dfs/protocol';
import type { StateMachine } from '@grp/raft';
import type { Ended, ReadEnded } from '@grp/raft/protocol';
import type { Host } from '@grp/sim';
import type { RaftServer } from '../raft/server.ts';
import { digestOf, type StoredBlob } from './blob-disk.ts';
import { Calls, type Handlers, type Call, type Store, type Rpcs } from './calls.ts';

const detectMs = 100;

/** One process of a node: the real machines of the metadata on a real raft group, and a file server. */
export class DfsNode {
  readonly meta: DfsMeta;
  readonly raft: RaftServer<StateMachine>;
  readonly #host: Host;
  /** What the machines of the metadata use, such as the log. */
  readonly ports: MetaPorts;
  readonly #store: Store;
  readonly #calls: Calls;
  readonly #machines: MetaMachines;

  constructor(host: Host, store: Store) {
    this.#host = host;
    this.#store = store;
    const { clock, random, name } = host;
    const { rules, master, limits } = store.settings;
    this.meta = new DfsMeta(limits, rules);
    this.ports = this.#ports();
    this.#machines = new MetaMachines(
      {
        meta: this.meta,
        clock,
        random,
        master,
        config: { requestTimeoutMs: 400 },
        onFatal: (cause) => store.onFatal(name, cause),
      },
      this.ports,
    );
    this.#calls = new Calls(host, store, () => handlers);
    const files = serveFiles(host, store, this.meta, this.#calls);
    const handlers: Handlers = { ...files, meta: (bytes, respond) => this.#onRequest(bytes, respond) };
    this.raft = store.startRaft(host, this.#stateMachine(), (effect) => {
      if (effect.type !== 'role') return;
      this.#machines.lead({ leading: effect.role === 'leader', serving: true, leader: effect.leader });
    });
    every(host, detectMs, () => this.#machines.up(store.up()));
  }

  status(): RepairStatus {
    return this.#machines.status();
  }

  /** Responds to a request of an operator on this node. */
  answer(request: MetaRequest, done: (reply: MetaReply) => void): void {
    this.#machines.answer(request, false, done);
  }

  #stateMachine(): StateMachine {
    const { meta } = this;
    return {
      apply: (entry, index) => {
        const result = meta.apply(entry, index);
        this.#store.onApplied(this.#host.name, index, entry, result);
        return result;
      },
      snapshot: () => meta.snapshotPieces(),
      restore: (piece, position) => meta.restorePiece(piece, position),
      inPieces: true,
    };
  }

  #onRequest(bytes: Uint8Array, respond: (response: Uint8Array) => void): void {
    const request = decodeRequest(bytes);
    const isCurrent = this.#store.settings.reads === 'lease' && this.raft.replica.isLeased();
    if (request !== undefined) this.#machines.answer(request, isCurrent, (reply) => respond(encodeReply(reply)));
  }

  #ports(): MetaPorts {
    const { count } = this.#store;
    return {
      propose: (command, done) => {
        this.#store.onProposed?.(command);
        this.raft.replica.propose({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command }, (ended) =>
          this.#fromLog(ended, (failure) => done(failure ?? ('answer' in ended ? ended.answer : 'unknown'))),
        );
      },
      barrier: (done) =>
        this.raft.replica.read(
          'read-index',
          (respond) => respond(undefined),
          (ended) => this.#fromLog(ended, done),
        ),
      copy: (order, done) => {
        count('copies-ordered');
        this.#order('copy', order.to, order, done);
      },
      verify: ({ at, blob, sha256 }, done) => {
        count('copies-verified');
        this.#order('check', at, blob, (response) => {
          const isIntact = typeof response === 'object' && response.sha256 === sha256;
          done(isIntact ? 'intact' : response === 'unreachable' ? 'unknown' : 'bad');
        });
      },
      remove: (order, done) => {
        count('deletions-ordered');
        this.#echo(this.#order('delete', order.at, order, done));
      },
    };
  }

  /** Responses of the log can get lost. */
  #fromLog(ended: Ended | ReadEnded, done: (failure: LogFailure | undefined) => void): void {
    const { logFaults, count } = this.#store;
    const { random } = this.#host;
    const { errors, silence } = logFaults();
    if (chance(random, silence)) return count('log-silent');
    const isLost = chance(random, errors);
    if (isLost) count('log-errors');
    done(isLost ? 'unknown' : failureOf(ended));
  }

  #order<Kind extends 'copy' | 'check' | 'delete'>(
    kind: Kind,
    { address }: { readonly address: string },
    request: Rpcs[Kind]['request'],
    done: (response: Rpcs[Kind]['response']) => void,
  ): Call {
    const call = this.#calls.ask(address, kind, request, (response) => {
      call.end();
      done(response);
    });
    return call;
  }

  #echo(call: Call): void {
    const { clock, random } = this.#host;
    const within = this.#store.echoMs();
    if (within === 0) return;
    clock.wakeAt(clock.now() + 30 + below(random, within), () => {
      this.#store.count('echoes');
      call.repeat();
    });
  }
}

function failureOf(ended: Ended | ReadEnded): LogFailure | undefined {
  if (ended.type === 'done') return undefined;
  if (ended.type !== 'not-done') return 'unknown';
  if (ended.reason === 'overloaded') return 'busy';
  return ended.reason === 'not-leader' && ended.leader === undefined ? 'no-quorum' : 'not-leader';
}

const heartbeatMs = 150;
const reportMs = 700;
const scrubMs = 900;
const inlineMs = 40;

type Stored = Ack | 'refused' | 'full';

/** Joins the store, says what is on the disk, and joins again when the master has given this server up. */
function joinStore(host: Host, store: Store, calls: Calls): { readonly incarnation: number | undefined } {
  const { name, clock, random } = host;
  const { count } = store;
  const disk = store.disk(name);
  const server: { incarnation: number | undefined } = { incarnation: undefined };
  /** The last epoch that the master has sent. */
  let masterEpoch = 0;
  let joins = 0;
  /** The incarnation in which the master has responded to a report. */
  let reportedIn = 0;

  function join(): void {
    server.incarnation = undefined;
    const number = ++joins;
    const life = `${name}-${host.incarnation}-${number}`;
    const zone = store.zoneOf?.(name) ?? '';
    const request = { kind: 'join', node: name, life, address: calls.self, zone, freeBytes: disk.freeBytes } as const;
    const ask = (): void =>
      calls.request(request, (reply) => {
        if (number !== joins) return;
        if (reply?.kind !== 'joined') {
          clock.wakeAt(clock.now() + 50, ask);
          return;
        }
        server.incarnation = reply.incarnation;
        masterEpoch = reply.incarnation;
        report();
      });
    ask();
  }

  function beat(): void {
    const { incarnation } = server;
    if (incarnation === undefined) return;
    const stage = store.settings.retirement?.(name);
    const retirement = stage && { isRetiring: true, isClosed: stage === 'closed' && reportedIn === incarnation };
    const request = { node: name, incarnation, freeBytes: disk.freeBytes, storesInline: true, ...retirement };
    calls.request({ kind: 'heartbeat', ...request, corrupt: { blobs: disk.foundCorrupt() } }, (reply) =>
      take(incarnation, reply),
    );
  }

  function report(): void {
    const { incarnation } = server;
    if (incarnation === undefined || !store.settings.reports) return;
    const request = { node: name, incarnation, asOf: masterEpoch, blobs: disk.inventory() };
    calls.request({ kind: 'hold-report', ...request }, (reply) => take(incarnation, reply));
  }

  function take(incarnation: number, reply: MetaReply | undefined): void {
    if (incarnation !== server.incarnation || reply === undefined) return;
    if (reply.kind === 'alive') masterEpoch = Math.max(masterEpoch, reply.epoch);
    else if (reply.kind === 'expelled') {
      count('expelled');
      join();
    } else if (reply.kind === 'unwanted') {
      reportedIn = incarnation;
      for (const blob of reply.blobs) if (disk.delete(blob, reply.epoch)) count('orphans-deleted');
    }
  }

  function scrub(): void {
    const { incarnation } = server;
    if (incarnation === undefined) return;
    for (const blob of disk.scrub(random)) {
      count('rot-found');
      calls.request({ kind: 'rot-report', node: name, incarnation, blob });
    }
  }

  clock.wakeAt(clock.now(), join);
  every(host, heartbeatMs, beat);
  every(host, reportMs, report);
  every(host, scrubMs, scrub);
  return server;
}

/**
 * The file server of one process. It stores, sends, replicates and deletes blobs, and reports its inventory. Returns
 * how it responds to others.
 */
function serveFiles(host: Host, store: Store, meta: DfsMeta, calls: Calls): Handlers {
  const disk = store.disk(host.name);
  /** Whether orders of an earlier epoch are refused, and acknowledgements contain the incarnation. */
  const fences = store.settings.rules.fencesDrops !== false;
  const server = joinStore(host, store, calls);

  function find(blob: BlobId): StoredBlob | 'unreachable' | 'missing' {
    return server.incarnation === undefined ? 'unreachable' : (disk.blobs.get(blob) ?? 'missing');
  }

  function copy(order: CopyOrder, respond: (response: Ack | CopyProblem) => void): void {
    const { blob, epoch, bytes, sha256, from, to } = order;
    if (fences && to.incarnation !== server.incarnation) return respond('target-unreachable');
    const part = { blob, offset: 0, length: bytes, pieces: 1 };
    const call = calls.ask(from.address, 'read', part, (response) => {
      call.end();
      if (response === 'unreachable') return respond('source-unreachable');
      if (typeof response === 'string' || digestOf(response.content) !== sha256) return respond('source-bad');
      save({ blob, epoch, content: response.content }, (stored) => {
        if (typeof stored !== 'string') store.onVerified?.(host.name, blob);
        respond(stored === 'full' ? 'target-full' : stored === 'refused' ? 'target-unreachable' : stored);
      });
    });
  }

  function save(write: Rpcs['put']['request'], done: (stored: Stored) => void): void {
    const { name, clock, random } = host;
    const { incarnation } = server;
    const later = (ms: Millis, action: () => void): void => void clock.wakeAt(clock.now() + ms, action);
    disk.write(write, random, later, (problem) => {
      // A server that was declared lost meanwhile acknowledges nothing.
      if (incarnation === undefined || (fences && incarnation !== server.incarnation)) return;
      done(problem ?? { node: name, incarnation, epoch: write.epoch });
      if (problem === undefined) store.onStored(name);
    });
  }

  /** Stores the small files from log entries. */
  function storeInline(): void {
    const { incarnation } = server;
    if (incarnation === undefined) return;
    const epoch = meta.state.position;
    const isCorrupt = (blob: BlobId): boolean => disk.blobs.get(blob)?.isFound === true;
    for (const { blob, content } of inlineFor(meta.state, host.name, Infinity, isCorrupt)) {
      const respond = (ack: Stored): unknown =>
        typeof ack !== 'string' && calls.request({ kind: 'add-holders', items: [{ blob, ack }] });
      store.count('inline-stored');
      if (disk.hasGood(blob)) respond({ node: host.name, incarnation, epoch });
      else save({ blob, epoch, content: fromUtf8(content) ?? '' }, respond);
    }
  }

  every(host, inlineMs, storeInline);
  return {
    put: (write, respond) => {
      if (server.incarnation === undefined) return respond('refused');
      respond({ bytes: write.content.length });
      save(write, respond);
    },
    read(part, respond) {
      for (const piece of piecesOf(find(part.blob), part)) respond(piece);
    },
    check: (blob, respond) => {
      const stored = find(blob);
      if (disk.hasGood(blob)) store.onVerified?.(host.name, blob);
      respond(typeof stored === 'string' ? stored : { sha256: stored.isBad ? '' : digestOf(stored.content) });
    },
    copy,
    delete: ({ at, items }, respond) => {
      if (fences && at.incarnation !== server.incarnation) return respond(false);
      for (const { blob, epoch } of items) {
        if ((disk.blobs.get(blob)?.epoch ?? 0) > epoch) store.count('late-deletions');
        if (disk.delete(blob, fences ? epoch : Infinity)) store.count('blobs-deleted');
      }
      respond(true);
    },
  };
}

function* piecesOf(
  stored: StoredBlob | 'unreachable' | 'missing',
  { offset, length, pieces }: Rpcs['read']['request'],
): Generator<Rpcs['read']['response'], void> {
  if (typeof stored === 'string' || stored.isBad) {
    yield typeof stored === 'string' ? stored : 'bad';
    return;
  }

  const { content } = stored;
  const size = Math.max(1, Math.ceil(length / pieces));
  for (let at = offset; at < offset + length; at += size) {
    yield { offset: at, content: content.slice(at, Math.min(at + size, offset + length)) };
  }
}

function every(host: Host, ms: Millis, action: () => void): void {
  const { clock } = host;
  clock.wakeAt(clock.now() + ms, () => {
    action();
    every(host, ms, action);
  });
}
