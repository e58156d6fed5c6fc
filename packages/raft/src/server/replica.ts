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
  | Outcome
  /** It was not executed. */
  | { readonly type: 'not-done'; readonly reason: Refusal | 'overwritten'; readonly leader: ServerId | undefined }
  /**
   * It is unknown whether it was or will be executed, because a snapshot replaced the entry or this server stopped.
   */
  | { readonly type: 'unknown' };

/** Functions that a replica calls. */
export interface ReplicaListeners {
  readonly onEffect?: (effect: Effect) => void;
  readonly onApplied?: (entry: Entry, outcome: Outcome) => void;
  readonly onRestored?: (index: LogIndex) => void;
  /** The state machine could not give a snapshot. The log stays. Default: the server stops, with `onFatal`. */
  readonly onSnapshotFailed?: (cause: unknown) => void;
  readonly onFatal: (cause: unknown) => void;
}

/** The options of a replica. */
export interface ReplicaOptions extends ReplicaListeners {
  readonly machine: RaftMachine;
  readonly stateMachine: SessionedStateMachine;
  readonly storage: RaftStorage;
  readonly peers: RaftPeers;
  readonly clock: Clock;
  readonly defer?: (callback: () => void) => void;
}

/** Reads the state machine and passes the result to `respond`, at once or later. */
export type Query = (respond: (value: unknown) => void) => void;

/** How a read ended. */
export type ReadEnded = { readonly type: 'done'; readonly value: unknown } | Extract<Ended, { type: 'not-done' }>;

/** A caller that waits until its request is decided. */
interface Caller {
  /** A read ends with a value, an entry with the outcome of its command. */
  done(ended: Ended | ReadEnded): void;
  /** Only for a read. */
  readonly query?: Query;
  value?: unknown;
}

interface AcceptedProposal {
  readonly term: Term;
  readonly caller: Caller;
  /**
   * Another proposal with the same index and a different term. It becomes clear which one is in the log when the index
   * is applied.
   */
  readonly other: AcceptedProposal | undefined;
}

/** The maps of callers are copied after so many more requests than they hold. */
const renewalCount = 256;

const overwritten: Ended = { type: 'not-done', reason: 'overwritten', leader: undefined };

type Performer<Given> = (effect: Given) => void;
type Performers = { readonly [Type in Effect['type']]?: Performer<Extract<Effect, { type: Type }>> };

/**
 * Runs one server: connects the protocol machine with storage, peers and state machine, and keeps the callers that wait
 * for responses.
 */
export class Replica {
  readonly #options: ReplicaOptions;
  readonly #driver: Driver<Input>;
  #ticket = 0;
  #isStopped = false;
  #callers = new Map<Ticket, Caller>();
  /** Callers whose entries are in the log. */
  #accepted = new Map<LogIndex, AcceptedProposal>();
  #takenCount = 0;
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

  /** Stops the server. Pending proposals end with `unknown`. */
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

  /** Optional: reports that more bytes of a long message have arrived, so that its sender does not count as silent. */
  receiving(from: ServerId): void {
    this.#driver.push({ type: 'receiving', from });
  }

  /** @deprecated It has no effect. Leave the call out. */
  slowRequests(_waitedMs: number): void {}

  /**
   * Optional: reports an open connection, so that followers wait longer for a silent leader. Report its end with
   * `disconnected`.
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

  /** A server that is quarantined does not lead. It still stores and votes. */
  standAside(isAside: boolean): void {
    this.#push({ type: 'aside', isAside });
  }

  /** Takes a snapshot as soon as the state machine has applied all entries that it has received. */
  snapshot(): void {
    this.#push({ type: 'snapshot' });
  }

  /** Replaces the corrupt entries up to this index by a snapshot; without an index, the corrupt snapshot. */
  mend(index?: LogIndex): void {
    this.#push({ type: 'snapshot', damaged: index ?? 'snapshot' });
  }

  propose(payload: ClientPayload, done: (ended: Ended) => void): void {
    this.#ask({ done }, (ticket) => ({ type: 'propose', ticket, payload }));
  }

  change(steps: readonly MembershipStep[], done: (ended: Ended) => void): void {
    this.#ask({ done }, (ticket) => ({ type: 'change', ticket, steps }));
  }

  /**
   * Reads the state machine linearizably. Calls `query` when this is possible, and `done` when the result is confirmed.
   */
  read(mode: 'read-index' | 'lease', query: Query, done: (ended: ReadEnded) => void): void {
    this.#ask({ query, done }, (ticket) => ({ type: 'read', ticket, mode }));
  }

  /** Whether the state machine may be read at this moment, linearizably, without `read`. */
  isLeased(): boolean {
    const { machine, clock } = this.#options;
    return !this.#isStopped && machine.isLeased(clock.now());
  }

  transfer(to: ServerId | undefined, done: (isDone: boolean) => void, isLasting = true): void {
    this.#ask({ done: (ended) => done(ended.type === 'done') }, (ticket) => ({
      type: 'transfer',
      ticket,
      isLasting,
      ...(to !== undefined && { to }),
    }));
  }

  /** Much cheaper than `status`. */
  summary(): RaftSummary {
    return this.#options.machine.summary();
  }

  status(): RaftStatus {
    return this.#options.machine.status();
  }

  #ask(caller: Caller, input: (ticket: Ticket) => Input): void {
    const ticket = ++this.#ticket;
    this.#callers.set(ticket, caller);
    if (this.#driver.push(input(ticket))) return;
    this.#refused(ticket, this.#isStopped ? 'stopped' : 'overloaded', undefined);
  }

  /** For inputs whose loss would change more than one request. */
  #push(input: Input): void {
    this.#driver.push(input, true);
  }

  #performersOf({ peers, storage }: ReplicaOptions): Performers {
    return {
      send: ({ to, message }) => peers.send(to, message),
      role: ({ hasYielded = false }) => {
        if (hasYielded) peers.dropQueues?.();
      },
      configuration: ({ configuration }) => peers.configure(configuration),
      apply: ({ entries }) => this.#apply(entries),
      accepted: ({ ticket, index, term }) => {
        const caller = this.#take(ticket);
        if (caller !== undefined) this.#accepted.set(index, { term, caller, other: this.#accepted.get(index) });
      },
      refused: ({ ticket, reason, leader }) => this.#refused(ticket, reason, leader),
      'read-ready': ({ ticket, mustConfirm }) => this.#read(ticket, mustConfirm),
      'read-confirmed': ({ ticket }) => this.#completeRead(ticket),
      transferred: ({ ticket, isDone }) => {
        if (isDone) this.#take(ticket)?.done({ type: 'done', value: true });
        else this.#refused(ticket, 'not-leader', undefined);
      },
      stopped: () => this.stop(),
      persist: (write) =>
        storage.persist(write, (reason) =>
          this.#push(
            reason === undefined ? { type: 'durable', number: write.number } : { type: 'persist-failed', reason },
          ),
        ),
      'read-log': (range) =>
        storage.readLog(range, (entries) => this.#push({ type: 'log-read', ticket: range.ticket, entries })),
      compact: ({ through }) => storage.compact(through),
      recovered: () => storage.recovered(),
      'take-snapshot': (position) => this.#takeSnapshot(position),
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
   * An entry of this term is committed, and terms never fall in a log. So no proposal of an earlier term can follow it.
   * Otherwise, the callers of a former leader would wait until its slow link has brought the entries that replace theirs.
   */
  #endProposalsBefore(term: Term): void {
    const ended = [...this.#accepted].filter(([, waiting]) => waiting.term < term);
    for (const [index] of ended) this.#accepted.delete(index);
    for (const [, waiting] of ended) notifyCallers(waiting, () => overwritten);
  }

  /** The caller with this ticket, which waits no longer. */
  #take(ticket: Ticket): Caller | undefined {
    const caller = this.#callers.get(ticket);
    this.#callers.delete(ticket);
    if (++this.#takenCount > renewalCount + this.#callers.size + this.#accepted.size) this.#renewMaps();
    return caller;
  }

  /**
   * In V8, each outdated table of a map points to the next one. Once one of them is in the old heap, all later ones and their
   * callers survive each collection of the young heap. A copy ends this chain.
   */
  #renewMaps(): void {
    this.#takenCount = 0;
    this.#callers = new Map(this.#callers);
    this.#accepted = new Map(this.#accepted);
  }

  #refused(ticket: Ticket, reason: Refusal, leader: ServerId | undefined): void {
    this.#take(ticket)?.done({ type: 'not-done', reason, leader });
  }

  #read(ticket: Ticket, mustConfirm: boolean): void {
    const caller = this.#callers.get(ticket);
    caller?.query?.((value) => {
      caller.value = value;
      if (mustConfirm) this.#push({ type: 'read-done', ticket });
      else this.#completeRead(ticket);
    });
  }

  #completeRead(ticket: Ticket): void {
    const read = this.#take(ticket);
    read?.done({ type: 'done', value: read.value });
  }
}

function notifyCallers(waiting: AcceptedProposal, ended: (term: Term) => Ended): void {
  for (let one: AcceptedProposal | undefined = waiting; one !== undefined; one = one.other) {
    one.caller.done(ended(one.term));
  }
}
