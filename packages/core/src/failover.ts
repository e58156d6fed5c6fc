import { tryParseAddress } from './address.ts';
import { drive, type Machine, type Wake } from './driver.ts';
import { checkValue, is } from './edge/checks.ts';
import { bindContext } from './edge/context.ts';
import { guarded, warn } from './edge/guard.ts';
import type { Cancel, Clock, Millis, Random } from './ports.ts';
import { Advances, graceAfter, stillMoving } from './progress.ts';
import { below, fraction } from './random.ts';
import { SlowServers } from './slow-servers.ts';

/** The result of a failed attempt at one server. Another server, or a later attempt, may succeed. */
export interface Setback {
  readonly type: 'setback';
  /** A text about the problem, with the name of the server. */
  readonly problem: string;
  /**
   * `unreached`: the server did not get the request. `refused`: it has responded that it did not execute it.
   * `unknown`: it may have executed it.
   */
  readonly outcome: 'unreached' | 'refused' | 'unknown';
  /** The leader that the server named. */
  readonly leader?: string | undefined;
  /** The server is running but cannot reach a majority. */
  readonly noQuorum?: boolean | undefined;
  /**
   * A later attempt would fail, too, for example because of an untrusted certificate. If this is true for all servers,
   * the client gives up.
   */
  readonly isLasting?: boolean | undefined;
  /** The leader has said why it refuses. This is the reason for giving up, whatever the other servers say. */
  readonly isCause?: boolean | undefined;
  /** The server asks for a pause of this length. */
  readonly retryAfterMs?: Millis | undefined;
}

/** The default timings for clients of all Raft groups. */
export const failoverDefaults = {
  /** Timeout for a TCP connection. The kernel also repeats a connection request after 1 s. */
  dialMs: 1_000,
  /** Timeout for a connection including TLS and HTTP/2. */
  connectMs: 2_500,
  /** If a connection with pending requests is silent for this time, it is replaced. */
  silentMs: 2_000,
  /** A server responds to nearly all requests within this time. */
  hedgeMs: 300,
  /** First pause before the next attempt. It is short, because an election takes a fraction of a second. */
  backoffMinMs: 25,
  /** Longest pause. It limits the load of waiting clients on the servers. */
  backoffMaxMs: 1_000,
} as const;

/** Timings of the attempts at one request. */
export interface FailoverTimings {
  /** If a server has not responded after this time, the next one is asked, too. Only for repeatable requests. */
  readonly hedgeMs: Millis;
  /** The first pause after all servers have failed. Each further one is twice as long. */
  readonly backoffMinMs: Millis;
  /** The longest of these pauses. */
  readonly backoffMaxMs: Millis;
}

/** One request of a client. */
export interface FailoverOptions extends FailoverTimings {
  readonly servers: FailoverServers;
  readonly random: Random;
  /** `Infinity`: it never gives up. */
  readonly deadline: Millis;
  /** Whether the request can be sent twice, because it has an id or changes nothing. */
  readonly isRepeatable: boolean;
}

/** An input: the result of an attempt, or a cancellation. */
export type FailoverInput =
  | { readonly type: 'start' }
  | { readonly type: 'setback'; readonly server: string; readonly setback: Setback };

/** Why a client gives up. `unknown`: the request may have been executed. */
export interface GivenUp {
  readonly reason: 'unreachable' | 'no-quorum' | 'unknown';
  readonly problem: string;
}

/** An effect that the caller executes. */
export type FailoverEffect =
  | { readonly type: 'ask'; readonly server: string }
  | ({ readonly type: 'give-up' } & GivenUp);

/**
 * Decides which server gets a request, and when. All clients of groups use these rules.
 *
 * 1. If a server cannot be reached, the next one is asked at once, until all were tried.
 * 2. If a server names another leader, this one is asked at once.
 * 3. After any other refusal, there is a pause, because there is probably an election.
 * 4. A silent server is not waited for if the request is repeatable. Otherwise only one server has the request at a
 *   time, and nothing is sent again once the outcome is unknown.
 * 5. A server whose silence has lasted for `hedgeMs`, over one request or several, is no longer asked first.
 * 6. In `callServers`, a server is not silent while this request or an earlier one advances there. On a slow link, a copy
 *    for another server would only take away a part of the link.
 * 7. With `onSlow`, later requests begin at another server if one has taken `hedgeMs` or timed out despite its progress.
 */
export class FailoverMachine implements Machine<FailoverInput, FailoverEffect> {
  readonly #options: FailoverOptions;
  readonly #backoff: FailoverBackoff;
  /** Servers that have the request and have not responded, with the time at which they were asked. */
  readonly #silent = new Map<string, Millis>();
  /** Servers asked since the last pause. */
  readonly #tried = new Set<string>();
  /** Servers at which later attempts would fail, too. */
  readonly #hopeless = new Set<string>();
  #askAt: Millis | undefined;
  #isOver = false;
  #isMinority = false;
  #problem: string | undefined;
  /** The server that has named the cause, until it refuses for another reason or is gone. */
  #causeFrom: string | undefined;
  /** The leader that a server has named last, and why the last attempt at it has failed, if it has not responded. */
  #named: { readonly leader: string; readonly by: string; problem?: string } | undefined;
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
      else if (input.type === 'setback') this.#take(input.server, input.setback);
    }
    if (!this.#isOver) this.#watch();
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    const next = Math.min(this.#options.deadline, this.#askAt ?? Infinity);
    return this.#isOver || next === Infinity ? undefined : next;
  }

  /** The caller no longer waits. */
  abandon(now: Millis): void {
    const { servers, hedgeMs } = this.#options;
    this.#isOver = true;
    for (const [server, askedAt] of this.#silent) {
      if (this.#movesUntil(server, askedAt) <= now && now - servers.silentSince(server, askedAt) >= hedgeMs) {
        servers.failed(server);
      }
    }
  }

  #watch(): void {
    if (this.#options.deadline <= this.#now) this.#giveUp();
    else if (this.#askAt !== undefined && this.#askAt <= this.#now) {
      this.#askAt = Math.max(this.#now, ...[...this.#silent].map(([server, at]) => this.#movesUntil(server, at)));
      if (this.#askAt > this.#now) return;
      this.#tried.clear();
      this.#askNext();
    }
  }

  /** Until then, the server does not count as silent. */
  #movesUntil(server: string, askedAt: Millis): Millis {
    const { servers, hedgeMs } = this.#options;
    const last = historyOf(servers).advances.latest(server, askedAt);
    if (last === undefined || last.at <= askedAt) return -Infinity;
    return last.at + hedgeMs + graceAfter(last.at - last.askedAt);
  }

  #slowLinkProblem(): string | undefined {
    const moving = [...this.#silent].find(([server, askedAt]) => this.#movesUntil(server, askedAt) > this.#now);
    return moving && stillMoving(moving[0]);
  }

  #noteProblem(server: string, { outcome, problem, noQuorum = false, isCause = false }: Setback): void {
    if (isCause) [this.#causeFrom, this.#problem, this.#isMinority] = [server, problem, false];
    else if (this.#causeFrom === server && outcome !== 'unknown') this.#causeFrom = undefined;
    if (this.#causeFrom !== undefined) return;
    // The response of a server is a better reason than the silence of others.
    if (noQuorum || !this.#isMinority) this.#problem = problem;
    this.#isMinority ||= noQuorum;
  }

  #noteLeader(server: string, { outcome, problem, leader }: Setback): void {
    if (outcome !== 'refused') {
      if (server === this.#named?.leader) this.#named.problem = problem;
    } else if (leader === undefined || leader === server) this.#named = undefined;
    else if (leader !== this.#named?.leader) this.#named = { leader, by: server };
  }

  /** The refusals of followers would hide that only the leader's address fails, as it does behind a NAT. */
  #leaderProblem(): string | undefined {
    if (this.#named === undefined || this.#causeFrom !== undefined || this.#isMinority) return undefined;
    const { leader, by, problem = this.#silent.has(leader) ? 'it did not respond in time' : undefined } = this.#named;
    return problem && `${by} says that the leader is at ${leader}, but ${problem}`;
  }

  #take(server: string, setback: Setback): void {
    if (!this.#silent.delete(server)) return;
    const { servers, isRepeatable } = this.#options;
    const { outcome, leader, retryAfterMs = 0 } = setback;
    this.#noteProblem(server, setback);
    this.#noteLeader(server, setback);
    if (outcome === 'refused') servers.lead(leader === server ? undefined : leader);
    else servers.failed(server);
    if (outcome === 'unknown' && !isRepeatable) return this.#giveUp('unknown');
    if (setback.isLasting === true) this.#hopeless.add(server);
    if (this.#isHopeless()) return this.#giveUp();
    if (retryAfterMs > 0) return this.#pause(retryAfterMs);
    const named = outcome === 'refused' ? servers.leader : undefined;
    if (named !== undefined && !this.#isUsed(named)) return this.#ask(named);
    const next = outcome === 'refused' ? undefined : servers.next((other) => this.#isUsed(other));
    if (next !== undefined) return this.#ask(next);
    return this.#pause(this.#backoff.next());
  }

  /**
   * Whether no server can succeed. Without a deadline, the client still waits, because somebody may correct the
   * problem.
   */
  #isHopeless(): boolean {
    const { servers, deadline } = this.#options;
    return deadline < Infinity && this.#hopeless.size > 0 && servers.all.every((server) => this.#hopeless.has(server));
  }

  #isUsed(server: string): boolean {
    return this.#silent.has(server) || this.#tried.has(server);
  }

  #askNext(): void {
    const next = this.#options.servers.next((server) => this.#silent.has(server));
    if (next !== undefined) this.#ask(next);
    else if (this.#silent.size > 0) this.#askAt = undefined;
    else this.#giveUp();
  }

  #ask(server: string): void {
    this.#silent.set(server, this.#now);
    this.#tried.add(server);
    this.#askAt = this.#options.isRepeatable ? this.#now + this.#options.hedgeMs : undefined;
    this.#effects.push({ type: 'ask', server });
  }

  #pause(ms: Millis): void {
    this.#askAt = this.#now + ms;
    // No server can respond in time any more.
    if (this.#silent.size === 0 && this.#askAt >= this.#options.deadline) this.#giveUp();
  }

  #giveUp(reason?: GivenUp['reason']): void {
    const silent = [...this.#silent.keys()].join(' and ');
    const isUnknown = silent !== '' && !this.#options.isRepeatable;
    // The response of a server is a better reason than its silence.
    const problem =
      this.#slowLinkProblem() ??
      this.#leaderProblem() ??
      this.#problem ??
      (silent === '' ? 'there is no server to ask' : `${silent} did not respond in time`);
    const usual = isUnknown ? 'unknown' : this.#isMinority ? 'no-quorum' : 'unreachable';
    this.abandon(this.#now);
    this.#effects.push({ type: 'give-up', reason: reason ?? usual, problem });
  }
}

/** What the requests of a client have seen of its servers. */
interface ServerHistory {
  readonly advances: Advances;
  readonly slow: SlowServers;
}

const histories = new WeakMap<FailoverServers, ServerHistory>();

function historyOf(servers: FailoverServers): ServerHistory {
  let known = histories.get(servers);
  if (known === undefined) histories.set(servers, (known = { advances: new Advances(), slow: new SlowServers() }));
  return known;
}

/** The shortest and longest pause between attempts. */
export interface FailoverBackoffOptions {
  /** The first pause. Each further one is twice as long. */
  readonly firstMs: Millis;
  /** The longest pause. */
  readonly maxMs: Millis;
  /** Shortens each pause by a random part of up to a half, so that clients do not all return at the same time. */
  readonly random?: Random;
}

/** Pauses that double up to a limit. */
export class FailoverBackoff {
  readonly #options: FailoverBackoffOptions;
  #pauseMs: Millis;

  constructor(options: FailoverBackoffOptions) {
    this.#options = options;
    this.#pauseMs = options.firstMs;
  }

  next(): Millis {
    const { maxMs, random } = this.#options;
    const pauseMs = Math.min(this.#pauseMs, maxMs);
    this.#pauseMs = Math.min(2 * pauseMs, maxMs);
    return random === undefined ? pauseMs : pauseMs * (0.5 + fraction(random) / 2);
  }

  /** Starts again with the shortest pause, after a success. */
  reset(): void {
    this.#pauseMs = this.#options.firstMs;
  }
}

/**
 * Sends the request to one server. The signal aborts when the response is no longer needed. If it throws an error, the
 * call ends with it. It can call `onProgress` while its request or response advances, so that no other server is asked.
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
   * Pass it if each server can execute the request. If the request advances too slowly, later ones begin at another server,
   * and this function gets the one that was left. The request itself stays where it is.
   */
  readonly onSlow?: ((server: string, waitedMs: Millis) => void) | undefined;
}

/**
 * The reason with which remaining attempts are cancelled. It is a text, because creating an error with a stack for each
 * call would be slow.
 */
const endedByOtherAttempt = 'another attempt has ended the call';

/**
 * Sends a request to a Raft group until a server responds, by the rules of `FailoverMachine`. The first response
 * counts.
 * @throws the error of an attempt, the signal's reason, or the error of `errorOf`
 */
export function callServers<Result>(attempt: FailoverAttempt<Result>, options: FailoverCallOptions): Promise<Result> {
  const { clock, timeoutMs, signal, errorOf, servers } = options;
  return new Promise((resolve, reject) => {
    const over = new AbortController();
    let isOver = false;
    let runningCount = 0;
    // The machine finds the progress of an attempt by the time of the step that began it.
    let steppedAt: Millis = 0;
    let stopListening: Cancel | undefined;
    const progress = new CallProgress(options);
    const machine = new FailoverMachine({ ...options, deadline: clock.now() + timeoutMs });
    const end = (settle: () => void): void => {
      if (isOver) return;
      isOver = true;
      driver.stop();
      stopListening?.();
      settle();
      // Usually there is no other attempt, and its event would take long.
      if (runningCount > 0) over.abort(endedByOtherAttempt);
    };
    const onAbort = (): void => {
      progress.aborted();
      machine.abandon(clock.now());
      end(() => reject(signal?.reason));
    };
    const giveUp = (givenUp: GivenUp): void => {
      progress.timedOut();
      end(() => reject(errorOf(givenUp)));
    };
    // The driver has no async context. With that of the caller, a trace shows each attempt as a part of its call.
    const ask = bindContext((server: string): void => {
      runningCount++;
      progress.reset();
      const asked = { server, askedAt: steppedAt };
      const onProgress = (): void => progress.advanced(asked, { isAlone: !isOver && runningCount === 1 });
      attempt(server, over.signal, onProgress).then(
        (outcome) => {
          if (isOver) return;
          if (isSetback(outcome)) {
            runningCount--;
            progress.reset();
            driver.push({ type: 'setback', server, setback: outcome });
            return;
          }
          onProgress();
          runningCount--;
          if (!wasLeft(asked, servers)) servers.worked(server);
          end(() => resolve(outcome));
        },
        (cause: unknown) => {
          runningCount--;
          end(() => reject(cause));
        },
      );
    });
    const driver = drive({
      machine: {
        step: (inputs: readonly (FailoverInput | Wake)[], now: Millis) => machine.step(inputs, (steppedAt = now)),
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

/** One attempt. */
interface Asked {
  readonly server: string;
  readonly askedAt: Millis;
}

/** Records the progress of one call, and finds out whether its server is slow. */
class CallProgress {
  readonly #options: FailoverCallOptions;
  /** The attempt that has advanced, while it is the only one. If several servers wait, none of them is the cause. */
  #moving: Asked | undefined;

  constructor(options: FailoverCallOptions) {
    this.#options = options;
  }

  /** An attempt has begun or failed. */
  reset(): void {
    this.#moving = undefined;
  }

  advanced(asked: Asked, { isAlone }: { readonly isAlone: boolean }): void {
    const { servers, clock, hedgeMs } = this.#options;
    const { server, askedAt } = asked;
    const at = clock.now();
    historyOf(servers).advances.note({ server, askedAt, at });
    if (!isAlone) return;
    this.#moving = asked;
    if (at - askedAt >= hedgeMs) leaveSlow(asked, this.#options);
  }

  timedOut(): void {
    if (this.#moving !== undefined) leaveSlow(this.#moving, this.#options);
  }

  /** Callers that give up early add up their waits, as they do at a silent server. */
  aborted(): void {
    const { servers, clock, hedgeMs, onSlow } = this.#options;
    if (this.#moving === undefined || onSlow === undefined) return;
    const { server, askedAt } = this.#moving;
    if (clock.now() - servers.silentSince(server, askedAt) >= hedgeMs) this.timedOut();
  }
}

/** The attempt has taken too long. If the client is still at its server, it tries one that may be faster. */
function leaveSlow({ server, askedAt }: Asked, { servers, clock, onSlow }: FailoverCallOptions): void {
  if (onSlow === undefined) return;
  const { slow } = historyOf(servers);
  const now = clock.now();
  const waitedMs = now - askedAt;
  slow.note(server, waitedMs, now);
  if (prefersOther(servers, server)) return;

  const others = servers.all.filter((other) => other !== server);
  const next = slow.switchToFaster(others, waitedMs, now);
  if (next === undefined) return;
  servers.worked(next);
  guarded(warn, 'onSlow', onSlow)(server, waitedMs);
}

/** The last responses of a slow server must not bring the client back. */
function wasLeft({ server, askedAt }: Asked, servers: FailoverServers): boolean {
  return prefersOther(servers, server) && historyOf(servers).slow.isNotedSince(server, askedAt);
}

function prefersOther({ leader }: FailoverServers, server: string): boolean {
  return leader !== undefined && leader !== server;
}

/**
 * In Node.js, a removed listener still points to the next one. Once one of them is in the old heap, all later ones survive each
 * collection of the young heap. So this listener drops its callback, which holds the call and its response.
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

/** Servers that a client has learned, in addition to the given ones. */
const learntMax = 64;

/** The options of `FailoverServers`. */
export interface FailoverServersOptions {
  /** The servers that the user has given, as `host:port`. They are never removed. */
  readonly servers: readonly string[];
  readonly random: Random;
}

/**
 * The servers of a group, in the order in which a client asks them: first the leader, then the one that was not asked
 * for longest, and last the former addresses of servers. The servers send their current addresses, so a client finds them
 * even if all get new ones.
 */
export class FailoverServers {
  readonly #given: readonly string[];
  /** The newest list from a server. */
  #advertised: readonly string[] = [];
  /** Sorted by the last request, the oldest first. */
  #order: readonly string[];
  #leader: string | undefined;
  /** Since when the leader has responded to nothing, although callers have waited for it. */
  #silentSince: Millis | undefined;

  constructor(options: FailoverServersOptions) {
    const call = 'new FailoverServers';
    checkValue(call, 'options', options, is.recordOf(is.anything));
    const { servers, random } = options;
    checkValue(call, 'servers', servers instanceof Set ? [...servers] : (servers ?? []), is.listOf(is.string));
    this.#given = [...new Set(servers)];
    if (this.#given.length > 0) checkValue(call, 'random', random, is.objectWith('nextU32'));
    // A random first server, so that clients that start together use different ones.
    const first = this.#given.length === 0 ? 0 : below(random, this.#given.length);
    this.#order = [...this.#given.slice(first), ...this.#given.slice(0, first)];
  }

  /** The server that has responded last, or that another one has named as leader. */
  get leader(): string | undefined {
    return this.#leader;
  }

  /** All servers, in the current order. */
  get all(): readonly string[] {
    // A client that asks silent former addresses first would wait for each of them.
    const [named, former] = [true, false].map((isNamed) =>
      this.#order.filter((server) => server !== this.#leader && this.#isNamed(server) === isNamed),
    );
    return [...(this.#leader === undefined ? [] : [this.#leader]), ...(named ?? []), ...(former ?? [])];
  }

  /** The next server to ask, which then goes to the end of the order. Undefined: all of them are excluded. */
  next(isExcluded: (server: string) => boolean = () => false): string | undefined {
    const leader = this.#leader;
    const next = leader !== undefined && !isExcluded(leader) ? leader : this.all.find((server) => !isExcluded(server));
    if (next !== undefined) this.#toEnd(next);
    return next;
  }

  /** Stores the list of servers from one of them. Invalid addresses are skipped. */
  learn(servers: readonly string[]): void {
    const advertised = [...new Set(servers)]
      .filter((server) => tryParseAddress(server) !== undefined)
      .slice(0, learntMax);
    if (advertised.length === 0) return;
    this.#advertised = advertised;
    const fresh = advertised.filter((server) => !this.#order.includes(server));
    // Servers that are no longer in the list are kept until they fail, because the list may be outdated.
    this.#order = [...fresh, ...this.#order];
    const unnamed = this.#order.filter((server) => !this.#isNamed(server));
    const surplus = unnamed.slice(0, Math.max(0, unnamed.length - learntMax));
    if (surplus.length > 0) this.#order = this.#order.filter((server) => !surplus.includes(server));
  }

  /** Stores the leader that a server has named. Undefined: it knows none. */
  lead(server: string | undefined): void {
    if (server !== this.#leader) this.#silentSince = undefined;
    this.#leader = server !== undefined && tryParseAddress(server) !== undefined ? server : undefined;
  }

  /** The server has executed a request. */
  worked(server: string): void {
    this.#leader = server;
    this.#silentSince = undefined;
  }

  /** Notes that a request of this time has got no response, and returns since when the server has been silent. */
  silentSince(server: string, askedAt: Millis): Millis {
    return server === this.#leader ? (this.#silentSince ??= askedAt) : askedAt;
  }

  /** The server could not be reached, or did not respond. */
  failed(server: string): void {
    if (this.#leader === server) this.#leader = undefined;
    if (!this.#isNamed(server)) this.#order = this.#order.filter((other) => other !== server);
  }

  #isNamed(server: string): boolean {
    return this.#given.includes(server) || this.#advertised.includes(server);
  }

  #toEnd(server: string): void {
    if (this.#order.at(-1) !== server && this.#order.includes(server)) {
      this.#order = [...this.#order.filter((other) => other !== server), server];
    }
  }
}
