// A server of the simulated file store. run.ts creates a new `DfsNode` each time a server starts. It has two parts:
// - The metadata service, which is the real code of `@grp/dfs` on a real Raft replica. On the leader, it includes the
//   "master", which repairs replicas by sending orders to the file servers. This file supplies only its I/O.
// - A file server (`serveFiles` and `joinStore`), which is a simplified model of the real one. It keeps blobs, the
//   contents of file versions, on a `BlobDisk`.
//
// A file server talks to the master like this:
//
//   join         ->  joined, with a new incarnation
//   hold-report  ->  unwanted, with the blobs to delete   (the inventory: after the join, and then periodically)
//   heartbeat    ->  alive, with the current epoch        (periodically)
//
// If the master has declared the server lost, it replies `expelled` instead, and the server joins again. A file server
// has two more periodic tasks. It "scrubs" its disk, which means that it looks for corrupt replicas, and reports each
// in a `rot-report`. And it writes to disk the small files that arrive "inline", inside a log entry.
//
// Two log positions protect against stale messages. An "incarnation" is the position of a server's latest join, and
// orders and acknowledgements are valid for one incarnation only. An "epoch" is the position at which a write or
// deletion was ordered, and keeps a delayed deletion from removing a newer replica. Tests switch these protections off
// through `StoreSettings.rules`. (`host.incarnation` is unrelated: it is the simulator's count of a node's starts.)
import type { Millis } from '@grp/core';
import { below, chance, fromUtf8 } from '@grp/core/internal';
import {
  DfsMeta,
  type Ack,
  type BlobId,
  type MetaReply,
  type MetaRequest,
  type RepairStatus,
  decodeRequest,
  encodeReply,
  inlineFor,
  MetaMachines,
  type CopyOrder,
  type CopyProblem,
  type LogFailure,
  type MetaPorts,
} from '@grp/dfs/internal';
import type { StateMachine } from '@grp/raft';
import type { Ended, ReadEnded } from '@grp/raft/protocol';
import type { Host } from '@grp/sim';
import type { RaftServer } from '../raft/server.ts';
import { digestOf, type StoredBlob } from './blob-disk.ts';
import { Calls, type Handlers, type Call, type Store, type Rpcs } from './calls.ts';

/** How often a node polls the simulated failure detector. */
const detectMs = 100;

/** One process of a server, with its metadata service, Raft replica and file server. */
export class DfsNode {
  /** This node's replica of the metadata, to which Raft applies the log. */
  readonly meta: DfsMeta;
  readonly raft: RaftServer<StateMachine>;
  readonly #host: Host;
  /** The I/O of the metadata service: access to the log, and orders to file servers. */
  readonly ports: MetaPorts;
  readonly #store: Store;
  readonly #calls: Calls;
  /** The state machines that answer metadata requests and, on the leader, act as the master. */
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

    // The handlers need `#calls` themselves, so it gets a function that looks them up later.
    this.#calls = new Calls(host, store, () => handlers);
    const files = serveFiles(host, store, this.meta, this.#calls);
    const handlers: Handlers = { ...files, meta: (bytes, respond) => this.#onRequest(bytes, respond) };

    this.raft = store.startRaft(host, this.#stateMachine(), (effect) => {
      if (effect.type !== 'role') return;
      // `serving` is false only while a real node is recovering, which the simulation leaves out.
      this.#machines.lead({ leading: effect.role === 'leader', serving: true, leader: effect.leader });
    });
    every(host, detectMs, () => this.#machines.up(store.up()));
  }

  status(): RepairStatus {
    return this.#machines.status();
  }

  /** Handles a metadata request on this node directly, without going through the network. */
  answer(request: MetaRequest, done: (reply: MetaReply) => void): void {
    // Do not rely on the lease: a read first waits for a barrier (see `#ports`).
    const isCurrent = false;
    this.#machines.answer(request, isCurrent, done);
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
    // A leader with a lease has all committed entries, so it can serve a read without a barrier.
    const isCurrent = this.#store.settings.reads === 'lease' && this.raft.replica.isLeased();
    if (request !== undefined) this.#machines.answer(request, isCurrent, (reply) => respond(encodeReply(reply)));
  }

  /**
   * Connects the metadata service to Raft and to the file servers. A `barrier` completes once this replica has
   * everything that was committed before the call, so that a read is not stale.
   */
  #ports(): MetaPorts {
    const { count } = this.#store;
    return {
      propose: (command, done) => {
        this.#store.onProposed?.(command);
        // Session 0 means no Raft session. The metadata recognizes retries itself, by their request ids.
        this.raft.replica.propose({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command }, (ended) =>
          this.#deliverLogResult(ended, (failure) => done(failure ?? ('answer' in ended ? ended.answer : 'unknown'))),
        );
      },
      barrier: (done) =>
        this.raft.replica.read(
          'read-index',
          (respond) => respond(undefined),
          (ended) => this.#deliverLogResult(ended, done),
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

  /**
   * Passes the outcome of a proposal or barrier to `done`, unless `LogFaults` drops it or replaces it with an error.
   */
  #deliverLogResult(ended: Ended | ReadEnded, done: (failure: LogFailure | undefined) => void): void {
    const { logFaults, count } = this.#store;
    const { random } = this.#host;
    const { errors, silence } = logFaults();
    if (chance(random, silence)) return count('log-silent');
    const injectsError = chance(random, errors);
    if (injectsError) count('log-errors');
    done(injectsError ? 'unknown' : failureOf(ended));
  }

  /** Sends one of the master's orders to a file server, and calls `done` with the first response, if any arrives. */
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

  /**
   * While the fault `echo` is active, sends a deletion order again later. By then the server may have stored the blob
   * anew, and must keep it.
   */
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

/** Translates Raft's outcome into the failure that the metadata service expects. Returns undefined for a success. */
function failureOf(ended: Ended | ReadEnded): LogFailure | undefined {
  if (ended.type === 'done') return undefined;
  if (ended.type !== 'not-done') return 'unknown';
  if (ended.reason === 'overloaded') return 'busy';
  return ended.reason === 'not-leader' && ended.leader === undefined ? 'no-quorum' : 'not-leader';
}

// The intervals of a file server's periodic tasks.
const heartbeatMs = 150;
const reportMs = 700;
const scrubMs = 900;
const inlineMs = 40;

/** The outcome of a write to disk. An `Ack` confirms that the blob is durable. */
type WriteOutcome = Ack | 'refused' | 'full';

/**
 * Keeps a file server registered with the master: joins, sends heartbeats and inventories, reports corrupt replicas,
 * and joins again if it is expelled. The returned object always has the current incarnation, which is undefined while
 * the server is joining.
 */
function joinStore(host: Host, store: Store, calls: Calls): { readonly incarnation: number | undefined } {
  const { name, clock, random } = host;
  const { count } = store;
  const disk = store.disk(name);
  const server: { incarnation: number | undefined } = { incarnation: undefined };
  /**
   * The highest log position in the replies to the current join and to the heartbeats since. It is sent with each
   * inventory, to tell the master how recent the inventory is.
   */
  let masterEpoch = 0;
  let joins = 0;
  /** The last incarnation in which the master has answered an inventory. */
  let reportedIncarnation = 0;

  function join(): void {
    server.incarnation = undefined;
    const number = ++joins;
    // `life` lets the metadata tell a retransmitted join from a new one.
    const life = `${name}-${host.incarnation}-${number}`;
    const zone = store.zoneOf?.(name) ?? '';
    const request = { kind: 'join', node: name, life, address: calls.self, zone, freeBytes: disk.freeBytes } as const;
    const ask = (): void =>
      calls.request(request, (reply) => {
        // Ignore the reply if a newer join has begun.
        if (number !== joins) return;
        if (reply?.kind !== 'joined') {
          clock.wakeAt(clock.now() + 50, ask);
          return;
        }
        server.incarnation = reply.incarnation;
        masterEpoch = reply.incarnation;
        sendInventory();
      });
    ask();
  }

  function sendHeartbeat(): void {
    const { incarnation } = server;
    if (incarnation === undefined) return;
    const stage = store.settings.retirement?.(name);
    // The master moves the replicas off a retiring server. Such a server declares itself closed once it expects no more
    // puts, but only after it has reported its replicas in this incarnation.
    const isClosed = stage === 'closed' && reportedIncarnation === incarnation;
    const retirement = stage && { isRetiring: true, isClosed };
    const request = { node: name, incarnation, freeBytes: disk.freeBytes, ...retirement };
    calls.request({ kind: 'heartbeat', ...request, corrupt: { blobs: disk.foundCorrupt() } }, (reply) =>
      handleReply(incarnation, reply),
    );
  }

  function sendInventory(): void {
    const { incarnation } = server;
    if (incarnation === undefined || !store.settings.reports) return;
    const request = { node: name, incarnation, asOf: masterEpoch, blobs: disk.inventory() };
    calls.request({ kind: 'hold-report', ...request }, (reply) => handleReply(incarnation, reply));
  }

  /** Handles the reply to a heartbeat or an inventory, unless that was sent in an earlier incarnation. */
  function handleReply(incarnation: number, reply: MetaReply | undefined): void {
    if (incarnation !== server.incarnation || reply === undefined) return;
    if (reply.kind === 'alive') masterEpoch = Math.max(masterEpoch, reply.epoch);
    else if (reply.kind === 'expelled') {
      count('expelled');
      join();
    } else if (reply.kind === 'unwanted') {
      reportedIncarnation = incarnation;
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
  every(host, heartbeatMs, sendHeartbeat);
  every(host, reportMs, sendInventory);
  every(host, scrubMs, scrub);
  return server;
}

/**
 * Starts the file server of one process, which stores, reads, copies and deletes blobs. Returns its request handlers.
 */
function serveFiles(host: Host, store: Store, meta: DfsMeta, calls: Calls): Handlers {
  const disk = store.disk(host.name);
  /**
   * Whether the server guards against stale orders: it then refuses orders for another incarnation, and keeps replicas
   * that are newer than a deletion. Only a deliberately broken store turns this off.
   */
  const isFencing = store.settings.rules.fencesDrops !== false;
  const server = joinStore(host, store, calls);

  /** Looks up a replica. A server that is still joining serves nothing, and reports itself as unreachable. */
  function find(blob: BlobId): StoredBlob | 'unreachable' | 'missing' {
    return server.incarnation === undefined ? 'unreachable' : (disk.blobs.get(blob) ?? 'missing');
  }

  /** Fetches a replica from another server, verifies its digest, and stores it. */
  function copy(order: CopyOrder, respond: (response: Ack | CopyProblem) => void): void {
    const { blob, epoch, bytes, sha256, from, to } = order;
    if (isFencing && to.incarnation !== server.incarnation) return respond('target-unreachable');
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

  /** Writes a blob to disk, and calls `done` with the acknowledgement or the problem. */
  function save(write: Rpcs['put']['request'], done: (stored: WriteOutcome) => void): void {
    const { name, clock, random } = host;
    const { incarnation } = server;
    const later = (ms: Millis, action: () => void): void => void clock.wakeAt(clock.now() + ms, action);
    disk.write(write, random, later, (problem) => {
      // Do not respond if the server had not joined when the write began, or has been expelled since.
      if (incarnation === undefined || (isFencing && incarnation !== server.incarnation)) return;
      done(problem ?? { node: name, incarnation, epoch: write.epoch });
      if (problem === undefined) store.onStored(name);
    });
  }

  /**
   * Small files travel inside their log entry ("inline") instead of being uploaded. This writes those that are assigned
   * to this server to its disk, and tells the master once they are stored.
   */
  function storeInline(): void {
    const { incarnation } = server;
    if (incarnation === undefined) return;
    const epoch = meta.state.position;
    // `isFound` is set once a scrub has detected that the replica is corrupt. It then has to be written again.
    const isCorrupt = (blob: BlobId): boolean => disk.blobs.get(blob)?.isFound === true;
    for (const { blob, content } of inlineFor(meta.state, host.name, Infinity, isCorrupt)) {
      const reportStored = (ack: WriteOutcome): unknown =>
        typeof ack !== 'string' && calls.request({ kind: 'add-holders', items: [{ blob, ack }] });
      store.count('inline-stored');
      if (disk.hasGood(blob)) reportStored({ node: host.name, incarnation, epoch });
      else save({ blob, epoch, content: fromUtf8(content) ?? '' }, reportStored);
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
      // A corrupt replica keeps its content and only has `isBad` set, so respond with a digest that cannot match.
      respond(typeof stored === 'string' ? stored : { sha256: stored.isBad ? '' : digestOf(stored.content) });
    },
    copy,
    delete: ({ at, items }, respond) => {
      if (isFencing && at.incarnation !== server.incarnation) return respond(false);
      for (const { blob, epoch } of items) {
        if ((disk.blobs.get(blob)?.epoch ?? 0) > epoch) store.count('late-deletions');
        // The disk keeps a replica whose epoch is above the given one, so `Infinity` deletes it unconditionally.
        if (disk.delete(blob, isFencing ? epoch : Infinity)) store.count('blobs-deleted');
      }
      respond(true);
    },
  };
}

/** Yields the responses to a read: either one problem, or the requested range in at most `pieces` parts. */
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
