// A client of the simulated Raft group in run.ts. It performs random reads, writes and compare-and-sets, one at a time,
// and records them in the history that is checked for linearizability. It calls a server's replica directly, so network
// faults do not affect its requests.
//
// An operation can take several attempts. A client may open a "session", in which it numbers its writes so that Raft
// can recognize a retry. An attempt ends in one of four ways:
// - `done`: the operation was executed.
// - `not-done`: it was not executed, for example because the server is not the leader. The client tries again.
// - `refused`: Raft has rejected the write's session, typically because it has expired. The client gives up the write.
// - `unknown`, or a timeout: the next step depends on the operation.
//   - A read is retried.
//   - A write in a session is retried with the same sequence number, and Raft must apply it at most once.
//   - A write without a session is abandoned, because a retry could be applied a second time.
//
// The history uses Jepsen's terms: an operation ends as `ok`, as `fail` (certainly not executed) or as `info`
// (unknown).
import type { Millis, Random } from '@grp/core';
import { below, chance, pick } from '@grp/core/internal';
import { decodeMapAnswer, encodeMapCommand, type MapCommand } from '@grp/raft/internal';
import type { ClientPayload, Ended } from '@grp/raft/protocol';
import type { OngoingOperation, OperationHistory, World } from '@grp/sim';
import type { CommandEvent } from '@grp/sim/checkers';
import type { RaftServer } from './server.ts';

export interface RaftClientOptions {
  readonly name: string;
  readonly world: World<RaftServer>;
  readonly random: Random;
  readonly history: OperationHistory;
  readonly observe: (event: CommandEvent) => void;
  /** The number of different keys that the client uses. */
  readonly keys: number;
  /** Whether the client opens a session, which lets it retry writes whose outcome is unknown. */
  readonly hasSession: boolean;
  /** Whether each read is confirmed by a majority (`read-index`), or may rely on the leader's lease. */
  readonly reads: 'read-index' | 'lease';
  /** Mean pause between two operations. */
  readonly pauseMs: Millis;
}

/** Returns the payload that proposes a write without a session, which is what session 0 means. */
export function writeOf(key: string, value: string): ClientPayload {
  const command = encodeMapCommand({ type: 'put', key, value });
  return { type: 'command', session: 0, sequence: 0, acknowledged: 0, command };
}

/** What an operation does. `f` is Jepsen's name for the kind of operation, and `cas` is compare-and-set. */
type Action = { readonly f: 'read' } | { readonly f: 'write' | 'cas'; readonly command: MapCommand };

/** The operation in progress. */
interface CurrentOperation {
  readonly action: Action;
  readonly key: string;
  /** The operation's entry in the history. */
  readonly operation: OngoingOperation<unknown>;
  /** A write's sequence number in the session, which all its attempts share. It is 0 for a read. */
  sequence: number;
  /** How many attempts have been started. */
  attempts: number;
  /** Whether some attempt had an unknown outcome, so that it may have been executed or may be executed later. */
  isUnsure: boolean;
}

const attemptTimeoutMs = 600;
const attemptsMax = 40;

/** One simulated client. Every value that it writes is unique, so the checkers can identify a command by its value. */
export class SimulatedClient {
  readonly #options: RaftClientOptions;
  #session: number | undefined;
  #lastSequence = 0;
  #valueCount = 0;
  /** The server to ask next. If this is undefined, the client picks a random running server. */
  #target: string | undefined;
  #current: CurrentOperation | undefined;
  /** Identifies the current attempt. Timers and callbacks compare against it to detect that they are stale. */
  #attemptId = 0;
  #isStopped = false;
  /** How many operations have completed with a result. */
  doneCount = 0;
  /** The last known values by key, so that some compare-and-set operations succeed. */
  readonly #seen = new Map<string, string | undefined>();

  constructor(options: RaftClientOptions) {
    this.#options = options;
  }

  start(): void {
    this.#scheduleNext();
  }

  /** Starts no further operation. */
  stop(): void {
    this.#isStopped = true;
  }

  get isIdle(): boolean {
    return this.#current === undefined;
  }

  #scheduleNext(): void {
    const { world, random, pauseMs } = this.#options;
    // Add 0.1 ms, so that the pause is never 0 and virtual time advances between two operations.
    world.at(world.now + 0.1 + below(random, Math.ceil(2 * pauseMs)), () => {
      if (this.#isStopped) return;
      if (this.#options.hasSession && this.#session === undefined) this.#register();
      else this.#begin();
    });
  }

  /** Opens a session. Its id is the log index of the `register` entry. */
  #register(): void {
    const attemptId = ++this.#attemptId;
    this.#propose({ type: 'register' }, (ended) => {
      if (attemptId !== this.#attemptId) return;
      this.#attemptId++;
      if (ended.type === 'done') this.#session = ended.index;
      else this.#target = ended.type === 'not-done' ? ended.leader : undefined;
      this.#lastSequence = 0;
      this.#scheduleNext();
    });
    this.#afterUnlessStale(attemptTimeoutMs, attemptId, () => {
      this.#attemptId++;
      this.#target = undefined;
      this.#scheduleNext();
    });
  }

  #begin(): void {
    const { random, history, name, keys, reads } = this.#options;
    // Switch servers often, so that some clients reach a new leader while others still read from the old leader. That
    // is when a lease that lasts too long shows up as a stale read.
    if (reads === 'lease' && chance(random, 0.3)) this.#target = undefined;
    const key = `k${below(random, keys)}`;
    const action = this.#chooseAction(key);
    const value = action.f === 'read' ? undefined : valueOf(action.command);
    const operation = history.begin({ process: name, f: action.f, key, value });
    const sequence = action.f === 'read' ? 0 : ++this.#lastSequence;
    this.#current = { action, key, operation, sequence, attempts: 0, isUnsure: false };
    this.#startAttempt();
  }

  #chooseAction(key: string): Action {
    const { random, name } = this.#options;
    if (chance(random, 0.45)) return { f: 'read' };
    const value = `${name}.${++this.#valueCount}`;
    if (chance(random, 0.3)) {
      return { f: 'cas', command: { type: 'compare-and-set', key, expected: this.#seen.get(key), value } };
    }
    return { f: 'write', command: { type: 'put', key, value } };
  }

  #startAttempt(): void {
    const current = this.#current;
    if (current === undefined) return;
    const attemptId = ++this.#attemptId;
    if (++current.attempts > attemptsMax) return this.#giveUp(current);
    this.#afterUnlessStale(attemptTimeoutMs, attemptId, () => this.#onUnknownOutcome(current));
    const { action, key } = current;
    if (action.f === 'read') return this.#read(current, key, attemptId);
    return this.#propose(this.#payload(action.command, current.sequence), (ended) => {
      // In a session, all attempts are the same command, so a late response to an earlier attempt is valid too. Without
      // a session, each attempt is a separate command.
      if (this.#current === current && (attemptId === this.#attemptId || this.#session !== undefined)) {
        this.#onWritten(current, ended, attemptId);
      }
    });
  }

  #payload(command: MapCommand, sequence: number): ClientPayload {
    const bytes = encodeMapCommand(command);
    const session = this.#session;
    if (session === undefined) return { type: 'command', session: 0, sequence: 0, acknowledged: 0, command: bytes };
    // `acknowledged` says that the client needs no response to a lower sequence number. That is true of all earlier
    // writes, because it runs one at a time.
    return { type: 'command', session, sequence, acknowledged: sequence, command: bytes };
  }

  #read(current: CurrentOperation, key: string, attemptId: number): void {
    const server = this.#server();
    if (server === undefined) return this.#retrySoon(current, attemptId);
    const { random, reads } = this.#options;
    // There are two ways to read under a lease: directly after `isLeased`, or through `read`. Test both.
    if (reads === 'lease' && chance(random, 0.5) && server.replica.isLeased()) {
      return this.#finish(current, server.state.get(key) ?? null);
    }
    return server.replica.read(
      reads,
      (respond) => {
        // Simulates a slow state machine. The server may be paused, lose the leadership or crash before it responds.
        const value = server.state.get(key) ?? null;
        const { clock } = server;
        clock.wakeAt(clock.now() + (chance(random, 0.2) ? below(random, 20) : 0), () => respond(value));
      },
      (ended) => {
        if (this.#current !== current || attemptId !== this.#attemptId) return;
        if (ended.type === 'done') this.#finish(current, ended.value);
        else this.#retryAt(ended.leader, current, attemptId);
      },
    );
  }

  #onWritten(current: CurrentOperation, ended: Ended, attemptId: number): void {
    if (ended.type === 'done') {
      // For a compare-and-set, `holds` says whether the key had the expected value.
      const { holds } = decodeMapAnswer(ended.answer);
      this.#finish(current, current.action.f === 'cas' ? holds : null);
    } else if (ended.type === 'refused') {
      // The session table rejected the command, typically because the session has expired. Open a new session.
      this.#session = undefined;
      this.#giveUp(current);
    } else if (ended.type === 'unknown') {
      current.isUnsure = true;
      if (attemptId === this.#attemptId) this.#onUnknownOutcome(current);
    } else if (attemptId === this.#attemptId) this.#retryAt(ended.leader, current, attemptId);
  }

  #onUnknownOutcome(current: CurrentOperation): void {
    this.#target = undefined;
    current.isUnsure = true;
    if (current.action.f === 'read' || this.#session !== undefined) this.#startAttempt();
    else this.#giveUp(current);
  }

  /** Retries at the leader that a server has named, or at a random server if it named none or itself. */
  #retryAt(leader: string | undefined, current: CurrentOperation, attemptId: number): void {
    this.#target = leader === this.#target ? undefined : leader;
    this.#retrySoon(current, attemptId);
  }

  #retrySoon(current: CurrentOperation, attemptId: number): void {
    this.#afterUnlessStale(10 + below(this.#options.random, 40), attemptId, () => {
      if (this.#current === current) this.#startAttempt();
    });
  }

  /** Records a success. `result` is the value read, whether a compare-and-set matched, or null for a plain write. */
  #finish(current: CurrentOperation, result: unknown): void {
    const { world, observe } = this.#options;
    current.operation.ok(result);
    const { action, key } = current;
    if (action.f === 'read') this.#seen.set(key, (result as string | null) ?? undefined);
    else {
      if ('value' in action.command && result !== false) this.#seen.set(key, action.command.value);
      observe({ type: 'acknowledged', at: world.now, command: nameOf(action.command) });
    }
    this.doneCount++;
    this.#end();
  }

  /** Abandons the operation. A write is recorded as failed only if none of its attempts can have been executed. */
  #giveUp(current: CurrentOperation): void {
    const { world, observe } = this.#options;
    if (current.isUnsure || current.action.f === 'read') current.operation.info();
    else {
      current.operation.fail();
      observe({ type: 'denied', at: world.now, command: nameOf(current.action.command) });
    }
    this.#end();
  }

  #end(): void {
    this.#current = undefined;
    this.#attemptId++;
    this.#scheduleNext();
  }

  #propose(payload: ClientPayload, done: (ended: Ended) => void): void {
    const server = this.#server();
    if (server === undefined) done({ type: 'not-done', reason: 'not-leader', leader: undefined });
    else server.replica.propose(payload, done);
  }

  #server(): RaftServer | undefined {
    const { world, random } = this.#options;
    const running = world.names.filter((name) => world.state(name) === 'running');
    if (this.#target === undefined || !running.includes(this.#target)) this.#target = pick(random, running);
    return this.#target === undefined ? undefined : world.node(this.#target);
  }

  /** Calls `action` after `ms`, unless `attemptId` is no longer the current attempt by then. */
  #afterUnlessStale(ms: Millis, attemptId: number, action: () => void): void {
    const { world } = this.#options;
    world.at(world.now + ms, () => {
      if (attemptId === this.#attemptId) action();
    });
  }
}

/** Returns the name by which the checkers know a command, which is the unique value that it writes. */
function nameOf(command: MapCommand): string {
  return 'value' in command ? command.value : '';
}

/** Returns the argument to record in the history: the written value, or `[expected, new]` for a compare-and-set. */
function valueOf(command: MapCommand): unknown {
  if (command.type === 'compare-and-set') return [command.expected ?? null, command.value];
  return 'value' in command ? command.value : null;
}
