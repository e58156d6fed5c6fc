// `Replica` is the host of one server's `RaftMachine`, which implements the protocol but does no I/O. The replica turns
// method calls into the machine's inputs, performs its effects on the storage, the network and the state machine, and
// feeds the results back as further inputs. protocol/effects.ts describes the inputs and effects. `createRaft` in
// node.ts wraps a replica in the promise-based API.
//
// The replica also tracks the callers that are waiting for a result. Each request gets a "ticket", a number by which
// the machine's effects refer to it. A proposal goes through these steps:
//
// 1. `propose` stores the caller in `#callers` under a new ticket.
// 2. The machine either refuses the proposal, or appends it and emits `accepted` with its index and term. The caller
//    then moves to `#accepted`.
// 3. The entry at that index is applied. If it has the same term, the caller gets its outcome. Otherwise, a different
//    leader has replaced the entry, and the caller gets `overwritten`.
//
// A read stays in `#callers`, and runs when the machine emits `read-ready`. If it relies on the leader's lease, its
// result is held back until `read-confirmed` says that the lease was still valid afterwards. The lease is the time
// during which a leader knows, without asking, that no other leader can have been elected.
//
// The replica also takes snapshots of the state machine, and restores it from those that the leader sends. A `Driver`
// queues the inputs, and runs the machine's steps and timers.
import { drive, type Clock, type Driver } from '@grp/core';
import type {
  ClientPayload,
  Effect,
  Input,
  MembershipStep,
  RaftPeers,
  RaftStorage,
  Refusal,
  SnapshotPosition,
  Ticket,
} from '../protocol/effects.ts';
import type { Message } from '../protocol/messages.ts';
import type { RaftMachine, RaftStatus, RaftSummary } from '../protocol/machine.ts';
import type { Outcome, SessionedStateMachine, SnapshotPieces } from '../state/state-machine.ts';
import type { Entry, LogIndex, ServerId, SnapshotInfo, Term } from '../protocol/types.ts';

/** How an operation ended. */
export type Ended =
  /** Its entry was applied: `done` with the response, or `refused` if the client's session has rejected it. */
  | Outcome
  /** The operation was not executed. */
  | { readonly type: 'not-done'; readonly reason: Refusal | 'overwritten'; readonly leader: ServerId | undefined }
  /**
   * It is unknown whether it was or will be executed, because a snapshot replaced the entry or this server stopped.
   */
  | { readonly type: 'unknown' };

/** The callbacks through which a replica reports what happens. */
export interface ReplicaListeners {
  /** Called for each effect of the machine, before it is performed. */
  readonly onEffect?: (effect: Effect) => void;
  readonly onApplied?: (entry: Entry, outcome: Outcome) => void;
  /** Called when the state machine has been restored from a received snapshot that ends at `index`. */
  readonly onRestored?: (index: LogIndex) => void;
  /**
   * Called when the state machine fails to produce a snapshot. The server keeps running, and keeps its log. Without
   * this callback, the failure is fatal.
   */
  readonly onSnapshotFailed?: (cause: unknown) => void;
  /** Called when an error, such as one from the state machine, has stopped the replica. */
  readonly onFatal: (cause: unknown) => void;
}

/** The options of a replica. */
export interface ReplicaOptions extends ReplicaListeners {
  readonly machine: RaftMachine;
  readonly stateMachine: SessionedStateMachine;
  readonly storage: RaftStorage;
  readonly peers: RaftPeers;
  readonly clock: Clock;
  /** Schedules the machine's next step, so that it can handle inputs in batches. By default, it runs immediately. */
  readonly defer?: (callback: () => void) => void;
}

/** Reads the state machine and passes the result to `respond`, either immediately or later. */
export type Query = (respond: (value: unknown) => void) => void;

/** How a read ended. */
export type ReadEnded = { readonly type: 'done'; readonly value: unknown } | Extract<Ended, { type: 'not-done' }>;

/** A caller that waits until its request is decided. */
interface Caller {
  /** A read ends with a `ReadEnded`, and a proposal with an `Ended`. */
  done(ended: Ended | ReadEnded): void;
  /** Set only for a read. */
  readonly query?: Query;
  /** The result of `query`, kept until the read is confirmed. */
  value?: unknown;
}

/** A proposal that was appended to the log in `term`, and is waiting for its index to be applied. */
interface AcceptedProposal {
  readonly term: Term;
  readonly caller: Caller;
  /**
   * An earlier proposal that got the same index in a different term. This happens if the server loses its leadership,
   * has its log truncated, and is elected again. The term of the applied entry shows which proposal, if any, won.
   */
  readonly other: AcceptedProposal | undefined;
}

/** `#renewMaps` runs when the number of requests since its last run exceeds the size of the maps by this much. */
const renewalCount = 256;

const overwritten: Ended = { type: 'not-done', reason: 'overwritten', leader: undefined };

type Performer<OneEffect> = (effect: OneEffect) => void;
type Performers = { readonly [Type in Effect['type']]?: Performer<Extract<Effect, { type: Type }>> };

/** Runs one server's protocol machine, and reports the results of requests through callbacks. */
export class Replica {
  readonly #options: ReplicaOptions;
  readonly #driver: Driver<Input>;
  #lastTicket = 0;
  #isStopped = false;
  /** Callers whose requests are pending, except for the proposals that have moved to `#accepted`. */
  #callers = new Map<Ticket, Caller>();
  /** Proposals that have been appended to the log but not applied yet, by index. */
  #accepted = new Map<LogIndex, AcceptedProposal>();
  /** The number of calls of `#takeCaller` since `#renewMaps` last ran. */
  #takenCount = 0;
  /** The term of the last applied entry. */
  #appliedTerm: Term = 0;
  readonly #performers: Performers;

  constructor(options: ReplicaOptions) {
    this.#options = options;
    const { machine, clock, onEffect, onFatal, defer } = options;
    this.#performers = this.#performersOf(options);
    this.#driver = drive<Input, Effect>({
      machine,
      clock,
      perform: (effect) => {
        onEffect?.(effect);
        (this.#performers[effect.type] as Performer<never> | undefined)?.(effect as never);
      },
      onFatal,
      ...(defer && { defer }),
    });
  }

  start(): void {
    this.#push({ type: 'start' });
  }

  /** Stops the server. Pending reads are refused with `stopped`, and pending proposals end with `unknown`. */
  stop(): void {
    this.#isStopped = true;
    this.#driver.stop();
    const callers = [...this.#callers.values()];
    const accepted = [...this.#accepted.values()];
    this.#callers.clear();
    this.#accepted.clear();
    for (const waiting of accepted) notifyCallers(waiting, () => ({ type: 'unknown' }));
    for (const caller of callers) {
      caller.done(
        caller.query === undefined ? { type: 'unknown' } : { type: 'not-done', reason: 'stopped', leader: undefined },
      );
    }
  }

  receive(from: ServerId, message: Message): void {
    this.#driver.push({ type: 'receive', from, message });
  }

  /**
   * Reports that more bytes of a long message have arrived, so that its sender is not considered silent. Calling this
   * is optional.
   */
  receiving(from: ServerId): void {
    this.#driver.push({ type: 'receiving', from });
  }

  /**
   * Reports that a connection to a peer is open. A follower waits longer for a silent leader to which it is connected.
   * Calling this is optional, but if you do, also report the end of the connection with `disconnected`.
   */
  connected(peer: ServerId): void {
    this.#push({ type: 'connected', peer });
  }

  disconnected(peer: ServerId): void {
    this.#push({ type: 'disconnected', peer });
  }

  setLowOnSpace(isLow: boolean): void {
    this.#push({ type: 'space', isLow });
  }

  /**
   * Starts or ends the quarantine of a server whose state differs from the majority's. A quarantined server does not
   * lead, but it still votes and stores entries.
   */
  standAside(isAside: boolean): void {
    this.#push({ type: 'aside', isAside });
  }

  /** Takes a snapshot as soon as the state machine has applied all entries that it has received. */
  snapshot(): void {
    this.#push({ type: 'snapshot' });
  }

  /** Asks for a snapshot that replaces corrupt data: the entries up to `index` or, without it, the newest snapshot. */
  mend(index?: LogIndex): void {
    this.#push({ type: 'snapshot', damaged: index ?? 'snapshot' });
  }

  propose(payload: ClientPayload, done: (ended: Ended) => void): void {
    this.#submit({ done }, (ticket) => ({ type: 'propose', ticket, payload }));
  }

  /** Proposes a change of the group's servers. */
  change(steps: readonly MembershipStep[], done: (ended: Ended) => void): void {
    this.#submit({ done }, (ticket) => ({ type: 'change', ticket, steps }));
  }

  /**
   * Reads the state machine linearizably. Calls `query` once the state is recent enough, and `done` with the confirmed
   * result or a refusal. If the lease expires during a read in `lease` mode, `query` may be called again.
   */
  read(mode: 'read-index' | 'lease', query: Query, done: (ended: ReadEnded) => void): void {
    this.#submit({ query, done }, (ticket) => ({ type: 'read', ticket, mode }));
  }

  /** Whether the leader's lease allows a linearizable read of the state machine right now, without calling `read`. */
  isLeased(): boolean {
    const { machine, clock } = this.#options;
    return !this.#isStopped && machine.isLeased(clock.now());
  }

  /**
   * Hands the leadership over to `to`, or by default to the best voter, and tells `done` whether that succeeded.
   * @param isLasting whether the new leader keeps the leadership against servers of equal priority
   */
  transfer(to: ServerId | undefined, done: (isDone: boolean) => void, isLasting = true): void {
    this.#submit({ done: (ended) => done(ended.type === 'done') }, (ticket) => ({
      type: 'transfer',
      ticket,
      isLasting,
      ...(to !== undefined && { to }),
    }));
  }

  /** Returns a few fields of the status, much more cheaply than `status`. */
  summary(): RaftSummary {
    return this.#options.machine.summary();
  }

  status(): RaftStatus {
    return this.#options.machine.status();
  }

  /** Gives a request a ticket and passes it to the machine. Refuses it if the driver is overloaded or has stopped. */
  #submit(caller: Caller, input: (ticket: Ticket) => Input): void {
    const ticket = ++this.#lastTicket;
    this.#callers.set(ticket, caller);
    if (this.#driver.push(input(ticket))) return;
    this.#refuse(ticket, this.#isStopped ? 'stopped' : 'overloaded', undefined);
  }

  /**
   * Passes an input to the machine even if the driver's queue is full. A request or a peer's message can be dropped
   * under overload, but losing an input such as `durable`, which reports a synced write, would leave the machine
   * waiting forever.
   */
  #push(input: Input): void {
    this.#driver.push(input, /* isResult */ true);
  }

  /** Returns the function that performs each type of effect. */
  #performersOf({ peers, storage }: ReplicaOptions): Performers {
    return {
      send: ({ to, message }) => peers.send(to, message),
      role: ({ hasYielded = false }) => {
        // A leader that stepped down for being slow drops its backlog, which would delay the next election.
        if (hasYielded) peers.dropQueues?.();
      },
      configuration: ({ configuration }) => peers.configure(configuration),
      apply: ({ entries }) => this.#apply(entries),
      accepted: ({ ticket, index, term }) => {
        const caller = this.#takeCaller(ticket);
        if (caller !== undefined) this.#accepted.set(index, { term, caller, other: this.#accepted.get(index) });
      },
      refused: ({ ticket, reason, leader }) => this.#refuse(ticket, reason, leader),
      'read-ready': ({ ticket, mustConfirm }) => this.#read(ticket, mustConfirm),
      'read-confirmed': ({ ticket }) => this.#completeRead(ticket),
      transferred: ({ ticket, isDone }) => {
        if (isDone) this.#takeCaller(ticket)?.done({ type: 'done', value: true });
        else this.#refuse(ticket, 'not-leader', undefined);
      },
      stopped: () => this.stop(),
      persist: (write) =>
        storage.persist(write, (reason) =>
          this.#push(
            reason === undefined ? { type: 'durable', number: write.number } : { type: 'persist-failed', reason },
          ),
        ),
      // The tickets of `read-log` and `read-snapshot` are chosen by the machine, and do not refer to callers.
      'read-log': (range) =>
        storage.readLog(range, (entries) => this.#push({ type: 'log-read', ticket: range.ticket, entries })),
      compact: ({ through }) => storage.compact(through),
      // The server has repaired a corrupt log or vote, so the storage can stop reporting the corruption at each start.
      recovered: () => storage.recovered(),
      'take-snapshot': (position) => this.#takeSnapshot(position),
      // A leader reads its snapshot in chunks to send it. The follower saves each chunk, and then installs the whole.
      'read-snapshot': (range) =>
        storage.readSnapshot(range, (bytes) => this.#push({ type: 'snapshot-read', ticket: range.ticket, bytes })),
      'save-chunk': ({ snapshot, offset, bytes }) =>
        storage.saveChunk(snapshot, offset, bytes, (isSaved) =>
          this.#push({ type: 'chunk-saved', id: snapshot.id, isSaved }),
        ),
      'install-snapshot': ({ snapshot }) =>
        storage.installSnapshot(snapshot, (pieces) => this.#install(snapshot, pieces)),
    };
  }

  /**
   * Saves a snapshot of the state machine, and tells the protocol machine, which gets `undefined` if that has failed.
   * `bug` is set if the cause is not a `GrpError`, as when the state machine throws its own error.
   */
  #takeSnapshot(position: SnapshotPosition): void {
    const { storage, stateMachine, onSnapshotFailed } = this.#options;
    const failed = (cause: unknown): void => {
      if (onSnapshotFailed === undefined) return this.#fatal(cause);
      onSnapshotFailed(cause);
      this.#push({ type: 'snapshot-taken', snapshot: undefined });
    };
    try {
      storage.saveSnapshot(position, stateMachine.snapshot(), (snapshot, bug) =>
        bug === undefined ? this.#push({ type: 'snapshot-taken', snapshot }) : failed(bug),
      );
    } catch (cause) {
      failed(cause);
    }
  }

  /** Restores the state machine from a received snapshot. `pieces` is undefined if the snapshot was corrupt. */
  #install(snapshot: SnapshotInfo, pieces: SnapshotPieces | undefined): void {
    if (pieces === undefined) return this.#push({ type: 'snapshot-installed', id: snapshot.id, isWhole: false });
    try {
      const restored = this.#options.stateMachine.restore(pieces);
      if (restored === undefined) this.#installed(snapshot);
      else restored.then(() => this.#installed(snapshot)).catch((cause: unknown) => this.#fatal(cause));
    } catch (cause) {
      this.#fatal(cause);
    }
  }

  #installed({ id, index }: SnapshotInfo): void {
    if (this.#isStopped) return;
    this.#options.onRestored?.(index);
    // The entries that the snapshot covers will never be applied here, so we cannot tell how their proposals ended.
    for (const [at, waiting] of this.#accepted) {
      if (at > index) continue;
      this.#accepted.delete(at);
      notifyCallers(waiting, () => ({ type: 'unknown' }));
    }
    this.#push({ type: 'snapshot-installed', id, isWhole: true });
  }

  /** Stops the server, because a stored snapshot cannot be read or the state machine threw an error. */
  #fatal(cause: unknown): void {
    if (this.#isStopped) return;
    this.stop();
    this.#options.onFatal(cause);
  }

  #apply(entries: readonly Entry[]): void {
    const { stateMachine, onApplied } = this.#options;
    for (const entry of entries) {
      const outcome = stateMachine.apply(entry);
      onApplied?.(entry, outcome);
      const waiting = this.#accepted.get(entry.index);
      if (waiting === undefined) continue;
      this.#accepted.delete(entry.index);
      notifyCallers(waiting, (term) => (term === entry.term ? outcome : overwritten));
    }
    const { index, term } = entries.at(-1) as Entry;
    if (term > this.#appliedTerm) this.#endProposalsBefore(term);
    this.#appliedTerm = term;
    this.#push({ type: 'applied', index });
  }

  /**
   * Fails the waiting proposals from before `term`, once an entry of `term` has been applied. Terms never decrease
   * along a log, so those proposals can no longer be committed. Without this, the callers of a deposed leader would
   * have to wait until the entries that replace theirs have arrived, possibly over a slow link.
   */
  #endProposalsBefore(term: Term): void {
    const ended = [...this.#accepted].filter(([, waiting]) => waiting.term < term);
    for (const [index] of ended) this.#accepted.delete(index);
    for (const [, waiting] of ended) notifyCallers(waiting, () => overwritten);
  }

  /** Removes the caller with this ticket from `#callers`, and returns it. */
  #takeCaller(ticket: Ticket): Caller | undefined {
    const caller = this.#callers.get(ticket);
    this.#callers.delete(ticket);
    if (++this.#takenCount > renewalCount + this.#callers.size + this.#accepted.size) this.#renewMaps();
    return caller;
  }

  /**
   * Replaces both maps with copies, to help the garbage collector. When V8 rehashes a `Map`, the old hash table keeps a
   * pointer to the new one. Once one table has been promoted to the old generation, it keeps all later tables and their
   * callers alive through every minor collection. A fresh copy breaks that chain.
   */
  #renewMaps(): void {
    this.#takenCount = 0;
    this.#callers = new Map(this.#callers);
    this.#accepted = new Map(this.#accepted);
  }

  #refuse(ticket: Ticket, reason: Refusal, leader: ServerId | undefined): void {
    this.#takeCaller(ticket)?.done({ type: 'not-done', reason, leader });
  }

  /** Runs the query of a read. With `mustConfirm`, the machine has to check its lease again before the read ends. */
  #read(ticket: Ticket, mustConfirm: boolean): void {
    const caller = this.#callers.get(ticket);
    caller?.query?.((value) => {
      caller.value = value;
      if (mustConfirm) this.#push({ type: 'read-done', ticket });
      else this.#completeRead(ticket);
    });
  }

  #completeRead(ticket: Ticket): void {
    const read = this.#takeCaller(ticket);
    read?.done({ type: 'done', value: read.value });
  }
}

/** Ends all proposals for one index. `ended` returns the result for the proposal of a given term. */
function notifyCallers(waiting: AcceptedProposal, ended: (term: Term) => Ended): void {
  for (let proposal: AcceptedProposal | undefined = waiting; proposal !== undefined; proposal = proposal.other) {
    proposal.caller.done(ended(proposal.term));
  }
}
