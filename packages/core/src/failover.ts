// Client-side failover: decides which server of a Raft group gets a request, when to try another server, and when to
// give up. The clients of kv, dfs and chat and the CLI send their requests through `callServers`.
//
// A "call" is one request of the user. It consists of one or more "attempts", each at one server. An attempt that fails
// in a way that another attempt might fix ends with a `Setback`. A typical call after a change of leader:
//
//   client -> A   unreachable               ask the next server immediately
//   client -> B   refused, "C is leader"    ask C immediately
//   client -> C   response                  later calls start at C
//
// If a request is safe to repeat, the client also "hedges": when a server has been silent for `hedgeMs`, it sends the
// request to another server as well, and takes the first response.
//
// A server is "silent" if it neither responds nor makes "progress", which means that data of a request or a response is
// moving to or from it. A server that makes progress but takes long is "slow". The client does not hedge against a slow
// server, but may start later calls at another one.
//
// The main parts are:
// - `FailoverServers` (failover-servers.ts), the client's list of servers and its guess at the leader.
// - `FailoverMachine`, the retry rules for one call, as a state machine without I/O.
// - `callServers`, which runs that machine and makes the attempts.
// - `CallProgress`, which tracks whether data is still flowing, to tell a slow server from a dead one. See
//   docs/adr/0038-progress-is-not-silence.md.
import { certificateError, type CertificateProblem } from './certificate-problems.ts';
import { drive, type Machine, type Wake } from './driver.ts';
import { bindContext } from './edge/context.ts';
import { afterDoubt } from './edge/doubt.ts';
import { guarded, warn } from './edge/guard.ts';
import { FailoverBackoff } from './failover-backoff.ts';
import type { FailoverServers } from './failover-servers.ts';
import type { Cancel, Clock, Millis, Random } from './ports.ts';
import { graceAfter, stillMoving } from './progress.ts';

/** The result of a failed attempt at one server. Another server, or a later attempt, may succeed. */
export interface Setback {
  readonly type: 'setback';
  /** A description of the problem that includes the name of the server. */
  readonly problem: string;
  /**
   * What happened to the request:
   * - `unreached`: the server did not get it.
   * - `refused`: the server responded that it did not execute it.
   * - `unknown`: the server may have executed it.
   */
  readonly outcome: 'unreached' | 'refused' | 'unknown';
  /** The server has `refused`, but cannot rule out that the request still takes effect (default false). */
  readonly mayBeDone?: boolean | undefined;
  /** The leader that the server named. */
  readonly leader?: string | undefined;
  /** The server is running but cannot reach a majority. */
  readonly noQuorum?: boolean | undefined;
  /**
   * Retrying at this server would fail too, for example because it lacks the role. Once this is true for
   * all servers, a call with a finite deadline gives up early.
   */
  readonly isLasting?: boolean | undefined;
  /** The handshake has failed over a certificate. Once this holds for all servers, even a call without a deadline ends. */
  readonly certificate?: CertificateProblem | undefined;
  /** The server asks for a pause of this length. */
  readonly retryAfterMs?: Millis | undefined;
}

/** The default timings for clients of all Raft groups. */
export const failoverDefaults = {
  /** The timeout for opening a TCP connection. It matches the 1 s after which the kernel retransmits its request. */
  dialMs: 1_000,
  /** The timeout for opening a connection, including the handshakes of TLS and HTTP/2. */
  connectMs: 2_500,
  /** A connection with pending requests is replaced if it is silent for this long. */
  silentMs: 2_000,
  /** How long to wait before also asking another server. A healthy server answers nearly all requests sooner. */
  hedgeMs: 300,
  /** First pause before the next attempt. It is short, because an election takes a fraction of a second. */
  backoffMinMs: 25,
  /** Longest pause. It limits the load of waiting clients on the servers. */
  backoffMaxMs: 1_000,
} as const;

/** Timings of the attempts at one request. */
export interface FailoverTimings {
  /**
   * If a server has not responded after this long, the next server is asked too, provided the request is repeatable.
   */
  readonly hedgeMs: Millis;
  /** The first pause, after a refusal or after all servers have failed. Each further pause is twice as long. */
  readonly backoffMinMs: Millis;
  /** The longest of these pauses. */
  readonly backoffMaxMs: Millis;
}

/** The options of a `FailoverMachine`, which handles one request. */
export interface FailoverOptions extends FailoverTimings {
  readonly servers: FailoverServers;
  readonly random: Random;
  /** The time at which the machine gives up. With `Infinity`, it keeps trying. */
  readonly deadline: Millis;
  /** Whether the request can be sent twice, because it has an id or changes nothing. */
  readonly isRepeatable: boolean;
}

/** An input of `FailoverMachine`: the start of the call, or the failure of an attempt. */
export type FailoverInput =
  | { readonly type: 'start' }
  | { readonly type: 'setback'; readonly server: string; readonly setback: Setback };

/**
 * Why a client has given up. The reason `unknown` means that a request which is not repeatable may have been executed.
 */
export interface GivenUp {
  readonly reason: 'unreachable' | 'no-quorum' | 'unknown';
  readonly problem: string;
  /** Set if the handshake has failed over a certificate at every server. */
  readonly certificate?: CertificateProblem | undefined;
}

/** An effect that the caller executes. */
export type FailoverEffect =
  | { readonly type: 'ask'; readonly server: string }
  | ({ readonly type: 'give-up' } & GivenUp);

/**
 * Decides which server gets a request, and when. The machine is not told of a success: its caller simply stops it.
 *
 * 1. If a server cannot be reached, the next server is asked immediately, until all have been tried.
 * 2. If a server refuses and names another server as the leader, that server is asked immediately.
 * 3. After any other refusal, the machine pauses, because an election is probably in progress.
 * 4. If the request is repeatable and a server is silent for `hedgeMs`, the next server is asked as well. Otherwise,
 *    only one server has the request at a time, and it is never sent again after an `unknown` outcome.
 * 5. A server that has been silent for `hedgeMs`, during one request or across several, is no longer asked first.
 *
 * Two more rules apply when the machine runs in `callServers`:
 *
 * 6. A server is not treated as silent while data of this request, or of an earlier one, is moving to or from it. On a
 *    slow link, a second copy of the request would only compete for the bandwidth.
 * 7. With `onSlow`, if a request makes progress but takes `hedgeMs` or times out, later requests may start at another
 *    server.
 */
export class FailoverMachine implements Machine<FailoverInput, FailoverEffect> {
  readonly #options: FailoverOptions;
  readonly #backoff: FailoverBackoff;
  /** The attempts in flight: each server that has not responded yet, and when it was asked. */
  readonly #inFlight = new Map<string, Millis>();
  /** The servers asked in the current round. A new round starts whenever `#askAt` expires. */
  readonly #tried = new Set<string>();
  /** The servers that have failed with `isLasting`. */
  readonly #hopeless = new Set<string>();
  /** The servers whose last attempt has failed over a certificate. */
  readonly #distrusted = new Map<string, Setback>();
  /** When to ask the next server: at the end of a pause, or when it is time to hedge. */
  #askAt: Millis | undefined;
  #isOver = false;
  /** Whether a server has reported that it cannot reach a majority. */
  #hasNoQuorum = false;
  /** The most informative problem so far, which is reported if the call gives up. */
  #problem: string | undefined;
  /**
   * The latest redirect: server `by` has named `leader` as the leader. `problem` is set if an attempt at that leader
   * has since failed without a response.
   */
  #redirect: { readonly leader: string; readonly by: string; problem?: string } | undefined;
  #now: Millis = 0;
  #effects: FailoverEffect[] = [];

  constructor(options: FailoverOptions) {
    const { random, backoffMinMs: firstMs, backoffMaxMs: maxMs } = options;
    this.#options = options;
    this.#backoff = new FailoverBackoff({ firstMs, maxMs, random });
  }

  step(inputs: readonly (FailoverInput | Wake)[], now: Millis): readonly FailoverEffect[] {
    this.#effects = [];
    this.#now = now;
    for (const input of inputs) {
      if (this.#isOver) break;
      if (input.type === 'start') this.#askNext();
      else if (input.type === 'setback') this.#handleSetback(input.server, input.setback);
    }
    if (!this.#isOver) this.#checkDeadlines();
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    const next = Math.min(this.#options.deadline, this.#askAt ?? Infinity);
    return this.#isOver || next === Infinity ? undefined : next;
  }

  /**
   * Ends the call without a result. Servers that have been silent for `hedgeMs` are marked as failed, so that the next
   * call does not start with them.
   */
  abandon(now: Millis): void {
    const { servers, hedgeMs } = this.#options;
    this.#isOver = true;
    for (const [server, askedAt] of this.#inFlight) {
      if (this.#progressUntil(server, askedAt) <= now && now - servers.silentSince(server, askedAt) >= hedgeMs) {
        servers.failed(server);
      }
    }
  }

  /** Gives up at the deadline. Otherwise, asks the next server if that is due. */
  #checkDeadlines(): void {
    if (this.#options.deadline <= this.#now) this.#giveUp();
    else if (this.#askAt !== undefined && this.#askAt <= this.#now) {
      // Postpone the next attempt while any attempt in flight is still making progress (rule 6).
      this.#askAt = Math.max(this.#now, ...[...this.#inFlight].map(([server, at]) => this.#progressUntil(server, at)));
      if (this.#askAt > this.#now) return;
      this.#tried.clear();
      this.#askNext();
    }
  }

  /**
   * Returns the time until which the attempt at `server` is considered to be making progress, or -Infinity if there has
   * been no progress since it was sent at `askedAt`.
   *
   * Progress lasts for `hedgeMs` plus a grace period, which is as long as the transfer has taken so far, up to a limit.
   * For example, with the default `hedgeMs`, progress 400 ms after the request was sent lasts for another 700 ms.
   */
  #progressUntil(server: string, askedAt: Millis): Millis {
    const { servers, hedgeMs } = this.#options;
    const last = servers.advances.latest(server, askedAt);
    if (last === undefined || last.at <= askedAt) return -Infinity;
    return last.at + hedgeMs + graceAfter(last.at - last.askedAt);
  }

  /** Returns a description of the problem if an attempt is still transferring data, and otherwise undefined. */
  #slowLinkProblem(): string | undefined {
    const moving = [...this.#inFlight].find(([server, askedAt]) => this.#progressUntil(server, askedAt) > this.#now);
    return moving && stillMoving(moving[0]);
  }

  #noteProblem({ problem, noQuorum = false }: Setback): void {
    // "No quorum" from a running server explains more than the failures of the other servers, so keep it.
    if (noQuorum || !this.#hasNoQuorum) this.#problem = problem;
    this.#hasNoQuorum ||= noQuorum;
  }

  /** Updates `#redirect`. A refusal sets or clears it, and another failure at the named leader is recorded in it. */
  #noteLeader(server: string, { outcome, problem, leader }: Setback): void {
    if (outcome !== 'refused') {
      if (server === this.#redirect?.leader) this.#redirect.problem = problem;
    } else if (leader === undefined || leader === server) this.#redirect = undefined;
    else if (leader !== this.#redirect?.leader) this.#redirect = { leader, by: server };
  }

  /**
   * Returns a description of the problem if a server has named a leader that did not respond. Reporting just the last
   * refusal of a follower would hide that only the leader's address fails, as can happen behind a NAT.
   */
  #leaderProblem(): string | undefined {
    if (this.#redirect === undefined || this.#hasNoQuorum) return undefined;
    const {
      leader,
      by,
      problem = this.#inFlight.has(leader) ? 'it did not respond in time' : undefined,
    } = this.#redirect;
    return problem && `${by} says that the leader is at ${leader}, but ${problem}`;
  }

  /** Records a failed attempt, and then asks another server, pauses or gives up (rules 1 to 4). */
  #handleSetback(server: string, setback: Setback): void {
    if (!this.#inFlight.delete(server)) return;
    const { servers, isRepeatable } = this.#options;
    const { outcome, leader, retryAfterMs = 0 } = setback;

    this.#noteProblem(setback);
    this.#noteLeader(server, setback);
    // If a server refuses but names itself as the leader, it should not be the first to be asked again.
    if (outcome === 'refused') servers.lead(leader === server ? undefined : leader);
    else servers.failed(server);

    // Give up if another attempt would be unsafe or futile.
    if (outcome === 'unknown' && !isRepeatable) return this.#giveUp('unknown');
    if (setback.isLasting === true) this.#hopeless.add(server);
    if (setback.certificate === undefined) this.#distrusted.delete(server);
    else this.#distrusted.set(server, setback);
    if (this.#isHopeless()) return this.#giveUp();

    // Ask the named leader after a refusal, or the next server after any other failure. If there is none, back off.
    if (retryAfterMs > 0) return this.#pause(retryAfterMs);
    const namedLeader = outcome === 'refused' ? servers.leader : undefined;
    if (namedLeader !== undefined && !this.#isUsed(namedLeader)) return this.#ask(namedLeader);
    const next = outcome === 'refused' ? undefined : servers.next((other) => this.#isUsed(other));
    if (next !== undefined) return this.#ask(next);
    return this.#pause(this.#backoff.next());
  }

  /**
   * Whether every server has failed over a certificate, or with `isLasting`. In the second case, a call without a
   * deadline keeps trying, because somebody may fix the problem.
   */
  #isHopeless(): boolean {
    const { servers, deadline } = this.#options;
    const isHopeless = (server: string): boolean =>
      this.#distrusted.has(server) || (deadline < Infinity && this.#hopeless.has(server));
    return servers.all.length > 0 && servers.all.every(isHopeless);
  }

  /** Whether the server has an attempt in flight, or was already asked in this round. */
  #isUsed(server: string): boolean {
    return this.#inFlight.has(server) || this.#tried.has(server);
  }

  /** Asks the next server that has no attempt in flight. If all have one, waits. If no server is known, gives up. */
  #askNext(): void {
    const next = this.#options.servers.next((server) => this.#inFlight.has(server));
    if (next !== undefined) this.#ask(next);
    else if (this.#inFlight.size > 0) this.#askAt = undefined;
    else this.#giveUp();
  }

  #ask(server: string): void {
    this.#inFlight.set(server, this.#now);
    this.#tried.add(server);
    this.#askAt = this.#options.isRepeatable ? this.#now + this.#options.hedgeMs : undefined;
    this.#effects.push({ type: 'ask', server });
  }

  #pause(ms: Millis): void {
    this.#askAt = this.#now + ms;
    // Give up early if no attempt is in flight and the pause would last until the deadline.
    if (this.#inFlight.size === 0 && this.#askAt >= this.#options.deadline) this.#giveUp();
  }

  /**
   * Ends the call with a `give-up` effect. The default reason is `unknown` if a request that is not repeatable is still
   * in flight, because its server may yet execute it.
   */
  #giveUp(reason?: GivenUp['reason']): void {
    const silent = [...this.#inFlight.keys()].join(' and ');
    const isUnknown = silent !== '' && !this.#options.isRepeatable;
    // Report the most specific explanation available. Mere silence says the least.
    const problem =
      this.#slowLinkProblem() ??
      this.#leaderProblem() ??
      this.#problem ??
      (silent === '' ? 'there is no server to ask' : `${silent} did not respond in time`);
    const defaultReason = isUnknown ? 'unknown' : this.#hasNoQuorum ? 'no-quorum' : 'unreachable';
    this.abandon(this.#now);
    this.#effects.push({ type: 'give-up', reason: reason ?? defaultReason, ...this.#withDistrust(problem) });
  }

  /** Blames the certificates if they fail at all servers. Otherwise, a failed one is only mentioned beside `problem`. */
  #withDistrust(problem: string): Pick<GivenUp, 'problem' | 'certificate'> {
    const [first] = this.#distrusted.values();
    if (first === undefined) return { problem };
    const isEverywhere = this.#options.servers.all.every((server) => this.#distrusted.has(server));
    if (isEverywhere) return { problem: first.problem, certificate: first.certificate };
    return { problem: problem === first.problem ? problem : `${problem}, and ${first.problem}` };
  }
}

/**
 * Sends the request to one server. Return a `Setback` to have the request retried, or throw to end the whole call with
 * that error. `signal` aborts when the response is no longer needed. Call `onProgress` while data of the request or its
 * response is moving, so that the server is not mistaken for a silent one.
 */
export type FailoverAttempt<Result> = (
  server: string,
  signal: AbortSignal,
  onProgress?: () => void,
) => Promise<Result | Setback>;

/** The options of `callServers`. */
export interface FailoverCallOptions extends Omit<FailoverOptions, 'deadline'> {
  readonly clock: Clock;
  /** The timeout for all attempts together. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Makes the error for a call that has given up. */
  readonly errorOf: (givenUp: GivenUp) => Error;
  /**
   * Enables switching away from slow servers. Pass it only if every server can execute the request. If the request
   * makes progress but is too slow, later requests may start at another server, and this function is then called with
   * the slow server. The request itself is not moved.
   */
  readonly onSlow?: ((server: string, waitedMs: Millis) => void) | undefined;
}

/**
 * The abort reason for the attempts that are still in flight when the call ends. It is a string because creating an
 * `Error` with a stack trace for each call would be slow.
 */
const endedByOtherAttempt = 'another attempt has ended the call';

/**
 * Sends a request to the servers of a Raft group, following the rules of `FailoverMachine`. Resolves with the first
 * result that is not a `Setback`, and aborts the remaining attempts.
 * @throws the error that an attempt throws, the signal's reason, or TLS_REFUSED or the error from `errorOf`
 */
export function callServers<Result>(attempt: FailoverAttempt<Result>, options: FailoverCallOptions): Promise<Result> {
  const { clock, timeoutMs, signal, errorOf, servers } = options;
  return new Promise((resolve, reject) => {
    const attemptsAbort = new AbortController();
    // `isInDoubt` means that an attempt that has failed may have been executed.
    let [isOver, isInDoubt, runningCount] = [false, false, 0];
    // The time of the machine's current step. The machine looks up an attempt's progress by the time of the step that
    // started it, so `ask` must record exactly this time instead of reading the clock again.
    let steppedAt: Millis = 0;
    let stopListening: Cancel | undefined;
    const progress = new CallProgress(options);
    const machine = new FailoverMachine({ ...options, deadline: clock.now() + timeoutMs });

    // Ends the call, only once. `settle` resolves or rejects its promise.
    const end = (settle: () => void): void => {
      if (isOver) return;
      isOver = true;
      driver.stop();
      stopListening?.();
      settle();
      // Dispatching an abort event is expensive, so skip it in the usual case that no attempt is left.
      if (runningCount > 0) attemptsAbort.abort(endedByOtherAttempt);
    };
    const onAbort = (): void => {
      progress.aborted();
      machine.abandon(clock.now());
      end(() => reject(signal?.reason));
    };
    // An attempt that is still running may be executed too.
    const fail = (cause: unknown): void => end(() => reject(isInDoubt || runningCount > 0 ? afterDoubt(cause) : cause));
    const giveUp = (givenUp: GivenUp): void => {
      progress.timedOut();
      fail(givenUp.certificate ? certificateError(givenUp.certificate, givenUp.problem) : errorOf(givenUp));
    };

    // The driver performs effects outside any async context. Restore the caller's context, so that tracing shows each
    // attempt as part of its call.
    const ask = bindContext((server: string): void => {
      runningCount++;
      progress.reset();
      const asked = { server, askedAt: steppedAt };
      const onProgress = (): void => progress.advanced(asked, { isAlone: !isOver && runningCount === 1 });
      attempt(server, attemptsAbort.signal, onProgress).then(
        (outcome) => {
          if (isOver) return;
          if (isSetback(outcome)) {
            runningCount--;
            isInDoubt ||= outcome.outcome === 'unknown' || outcome.mayBeDone === true;
            progress.reset();
            driver.push({ type: 'setback', server, setback: outcome });
            return;
          }
          // The response itself is progress, both for requests queued behind it and for detecting a slow server.
          onProgress();
          runningCount--;
          if (!wasLeftAsSlow(asked, servers)) servers.worked(server);
          end(() => resolve(outcome));
        },
        (cause: unknown) => {
          runningCount--;
          fail(cause);
        },
      );
    });

    // The driver feeds inputs to the machine, wakes it at its deadlines, and passes its effects to `perform`.
    const driver = drive({
      machine: {
        step: (inputs: readonly (FailoverInput | Wake)[], now: Millis) => {
          steppedAt = now;
          return machine.step(inputs, now);
        },
        nextDeadline: () => machine.nextDeadline(),
      },
      clock,
      perform: (effect) => (effect.type === 'ask' ? ask(effect.server) : giveUp(effect)),
      onFatal: (cause) => end(() => reject(cause)),
    });

    if (signal?.aborted === true) return onAbort();
    stopListening = signal && listenForAbort(signal, onAbort);
    driver.push({ type: 'start' });
  });
}

/** Identifies an attempt by its server and the time at which it started. */
interface AttemptId {
  readonly server: string;
  readonly askedAt: Millis;
}

/** Records the progress of one call in `FailoverServers`, and detects when its server is slow (rules 6 and 7). */
class CallProgress {
  readonly #options: FailoverCallOptions;
  /**
   * The attempt that has made progress, provided that it is the only one in flight. If the call is waiting for several
   * servers, the delay is not blamed on any of them.
   */
  #moving: AttemptId | undefined;

  constructor(options: FailoverCallOptions) {
    this.#options = options;
  }

  /** Called when an attempt starts or fails. */
  reset(): void {
    this.#moving = undefined;
  }

  /**
   * Called when an attempt makes progress. `isAlone` is true if the call has not ended and no other attempt is in
   * flight.
   */
  advanced(asked: AttemptId, { isAlone }: { readonly isAlone: boolean }): void {
    const { servers, clock, hedgeMs } = this.#options;
    const { server, askedAt } = asked;
    const at = clock.now();
    servers.advances.note({ server, askedAt, at });
    if (!isAlone) return;
    this.#moving = asked;
    if (at - askedAt >= hedgeMs) leaveSlow(asked, this.#options);
  }

  /** Called when the call gives up. If the only attempt in flight had made progress, its server is treated as slow. */
  timedOut(): void {
    if (this.#moving !== undefined) leaveSlow(this.#moving, this.#options);
  }

  /**
   * Called when the caller aborts. A caller with a short timeout may never wait for `hedgeMs` in a single call, so the
   * wait is measured from the first of the aborted calls, as it is for a silent server. For example, if `hedgeMs` is
   * 300 and the caller aborts one call after another after 100 ms each, the third abort marks the server as slow.
   */
  aborted(): void {
    const { servers, clock, hedgeMs, onSlow } = this.#options;
    if (this.#moving === undefined || onSlow === undefined) return;
    const { server, askedAt } = this.#moving;
    if (clock.now() - servers.silentSince(server, askedAt) >= hedgeMs) this.timedOut();
  }
}

/**
 * Records that an attempt has taken too long. If the client still prefers that server, and `SlowServers` knows a server
 * that may be faster, directs later calls there and calls `onSlow`. Does nothing without `onSlow`.
 */
function leaveSlow({ server, askedAt }: AttemptId, { servers, clock, onSlow }: FailoverCallOptions): void {
  if (onSlow === undefined) return;
  const { slow } = servers;
  const now = clock.now();
  const waitedMs = now - askedAt;
  slow.note(server, waitedMs, now);
  if (prefersOther(servers, server)) return;

  const others = servers.all.filter((other) => other !== server);
  const next = slow.switchToFaster(others, waitedMs, now);
  if (next === undefined) return;
  // `next` has not executed anything, but this makes it the first server that later calls ask.
  servers.worked(next);
  guarded(warn, 'onSlow', onSlow)(server, waitedMs);
}

/**
 * Whether the server was found slow after this attempt started, and the client now prefers another server. A late
 * response from it must not make the client switch back.
 */
function wasLeftAsSlow({ server, askedAt }: AttemptId, servers: FailoverServers): boolean {
  return prefersOther(servers, server) && servers.slow.isNotedSince(server, askedAt);
}

function prefersOther({ leader }: FailoverServers, server: string): boolean {
  return leader !== undefined && leader !== server;
}

/**
 * Adds an abort listener, and returns a function that removes it.
 *
 * In Node.js, a removed listener still points to the next listener of the signal. Once one of them has been promoted to
 * V8's old generation, it keeps all later listeners alive through every minor garbage collection. Removal therefore
 * also clears the reference to `onAbort`, which holds the whole call and its response.
 */
function listenForAbort(signal: AbortSignal, onAbort: () => void): Cancel {
  let callback: (() => void) | undefined = onAbort;
  const listener = (): void => callback?.();
  signal.addEventListener('abort', listener, { once: true });
  return () => {
    callback = undefined;
    signal.removeEventListener('abort', listener);
  };
}

/** Whether an attempt ended without success. */
export function isSetback(outcome: unknown): outcome is Setback {
  return typeof outcome === 'object' && outcome !== null && (outcome as { type?: unknown }).type === 'setback';
}
