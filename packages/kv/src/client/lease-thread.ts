// A worker thread that renews a lease while the main event loop is blocked, for example by a job that calls `execSync`.
// Without it, the lease would expire and another host would start the same job. See
// docs/adr/0023-a-thread-keeps-the-lease.md.
//
// This file contains both sides. `KvLease.keepWhileBlocked` creates a `LeaseThread`, whose worker imports this file
// again and calls `LeaseThread.run`. Below, "the process" means the side that owns the lease, and "the thread" means
// the worker.
//
// 1. While there is work that may block, the process sends the thread heartbeats with the time of its last renewal.
// 2. If that renewal becomes too old, the thread connects to the servers and renews the lease itself.
// 3. The thread posts the time of each renewal back. When the process runs again, it reads these messages before it
//    decides whether the lease is lost.
// 4. If the heartbeats stop for longer than the work's `limitMs`, the thread stops renewing, so that a process that
//    hangs does not keep its lease forever.
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import tls from 'node:tls';
import { MessageChannel, parentPort, receiveMessageOnPort, Worker, type MessagePort } from 'node:worker_threads';
import type { Cancel, Millis } from '@grp/core';
import { causeText, ownThreadOptions, create } from '@grp/core/internal';
import type { KvBackend, LeaseRoute } from '../backend.ts';
import { LeaseKeepAliveRequest } from '../messages.ts';

/** A piece of work that may block the event loop, and during which the lease must be kept. */
interface BlockingWork {
  /** The name in warnings, such as `the job report`. */
  readonly name: string;
  /** The thread gives up if the event loop is blocked for longer. */
  readonly limitMs: Millis;
}

/** What the thread needs to know about all current work. Its size does not depend on how much work there is. */
interface WorkSummary {
  /** The longest limit of any work. */
  readonly limitMs: Millis;
  /** For warnings, such as `the job report and the job backup`. */
  readonly names: string;
}

interface LeaseThreadOptions {
  /** How the thread reaches the servers: a module to import, and a `target()` to pass to that module's `connect`. */
  readonly route: LeaseRoute;
  /** The id of the lease. */
  readonly id: bigint;
  readonly ttlMs: Millis;
  /** Returns how long ago the last successful renewal that the process knows of was sent. */
  readonly ageMs: () => Millis;
  /**
   * Called with the reason when a renewal by the thread has failed. While the process is blocked, only the first of
   * several failures in a row is reported.
   */
  readonly onFailure: (problem: string) => void;
  /** Ends the thread. */
  readonly signal: AbortSignal;
}

/** The `workerData` of the thread. */
interface ThreadData {
  /** The URL of this file. */
  readonly self: string;
  /** The URL of the `RouteModule` through which the thread connects to the servers. */
  readonly module: string;
  readonly id: bigint;
  readonly ttlMs: Millis;
  /** Heartbeats go to the thread, and `RenewalResult`s come back. */
  readonly port: MessagePort;
}

/** Tells the thread that the process's event loop is running, and brings the thread up to date. */
interface Heartbeat {
  /** When the last successful renewal that the process knows of was sent, by `sharedNow`. */
  readonly renewedAt: Millis;
  /** Undefined if the thread has nothing to do. */
  readonly work: WorkSummary | undefined;
  /**
   * The servers to connect to, as plain data for `RouteModule`. Undefined if this process runs one of the servers, and
   * the others have no majority without it.
   */
  readonly target: unknown;
  /** The certificate authorities (CAs) that the process trusts. Undefined if they have not changed. */
  readonly certificates: readonly string[] | undefined;
}

/** When a successful renewal was sent, or why one has failed. */
type RenewalResult = { readonly renewedAt: Millis } | { readonly problem: string };

/** What the thread knows. */
interface ThreadState {
  /** The latest heartbeat. */
  last: Pick<Heartbeat, 'work' | 'target'>;
  /** When the latest heartbeat arrived. */
  heardAt: Millis;
  /** When the last successful renewal was sent, by the process or the thread. */
  renewedAt: Millis;
  /**
   * The number of failed renewals in a row. Each heartbeat resets it, because a process that is not blocked notices
   * failures itself.
   */
  failures: number;
}

/**
 * The functions of `node:tls` for the current thread's trusted CAs. Node.js has the getter since 22.15, and the setter
 * since 22.19. In older versions, all threads trust the same CAs.
 */
const trustStore = tls as object as {
  readonly getCACertificates?: () => readonly string[];
  readonly setDefaultCACertificates?: (certificates: readonly string[]) => void;
};

/** The exports of the module that `LeaseRoute.module` names. */
interface RouteModule {
  readonly route: { connect(target: unknown): Pick<KvBackend, 'execute' | 'close'> };
}

/** The interval between heartbeats. This and the next two constants are fractions of the lease's time to live. */
const heartbeatShare = 0.1;
/**
 * The thread renews when the last renewal is this old. The process renews after a third of the time to live, so the
 * thread acts only if that renewal is late.
 */
const lateShare = 0.4;
/**
 * The timeout of one renewal. A blocked leader accepts connections but never responds, so a single attempt must not use
 * up the remaining time.
 */
const attemptShare = 0.2;
/** The thread warns after this many failures in a row. A single failure is normal while the servers elect a leader. */
const failuresBeforeWarning = 2;
/** A warning names this many pieces of work, and only counts the others. */
const namesMax = 10;

const threadScript = `import('node:worker_threads').then(async ({ workerData }) =>
  (await import(workerData.self)).LeaseThread.run(workerData))`;

/** A monotonic time that is the same in all threads. */
const sharedNow = (): Millis => Number(process.hrtime.bigint() / 1_000n) / 1_000;

/** Starts the thread, and talks to it on behalf of the process. */
export class LeaseThread {
  readonly #options: LeaseThreadOptions;
  readonly #port: MessagePort;
  readonly #works = new Set<BlockingWork>();
  /** How many of `#works` have each limit. All jobs of one `openJobs` share a limit, so this map stays small. */
  readonly #countsByLimit = new Map<Millis, number>();
  #timer: NodeJS.Timeout | undefined;
  /** When the thread sent its last successful renewal, by `sharedNow`. */
  #renewedAt = -Infinity;
  #sentCertificates: readonly string[] | undefined;

  constructor(options: LeaseThreadOptions) {
    const { route, id, ttlMs, signal } = options;
    const { port1, port2 } = new MessageChannel();
    this.#options = options;
    this.#port = port1;
    signal.addEventListener('abort', () => clearInterval(this.#timer), { once: true });
    try {
      const workerData: ThreadData = { self: import.meta.url, module: route.module, id, ttlMs, port: port2 };
      // If a bundler has merged these modules into the application's file, importing that file would run the whole
      // application again in the thread. Detect this by the file names.
      if (![workerData.self, workerData.module].every((url) => /\/lease-[\w-]+\.[jt]s$/.test(url))) {
        throw new Error('the packages of grp are bundled with the program');
      }
      const worker = new Worker(threadScript, { eval: true, ...ownThreadOptions(), workerData, transferList: [port2] });
      worker.on('error', warnOfFailure).unref();
      signal.addEventListener('abort', () => void worker.terminate(), { once: true });
    } catch (cause) {
      warnOfFailure(cause);
      port1.close();
    }
  }

  /**
   * How long ago the thread's last successful renewal was sent, or Infinity if there was none. This reads the thread's
   * messages synchronously, so it is up to date as soon as a blocking call returns, before the event loop has run.
   */
  get ageMs(): Millis {
    for (let got = receiveMessageOnPort(this.#port); got !== undefined; got = receiveMessageOnPort(this.#port)) {
      const result = got.message as RenewalResult;
      if ('renewedAt' in result) this.#renewedAt = result.renewedAt;
      else this.#options.onFailure(result.problem);
    }
    return Math.max(0, sharedNow() - this.#renewedAt);
  }

  /** Keeps the lease alive during `work`. Returns a function to call when the work has ended. */
  keep(work: BlockingWork): Cancel {
    this.#works.add(work);
    this.#countLimit(work.limitMs, 1);
    this.#timer ??= setInterval(() => this.#sendHeartbeat(), this.#options.ttlMs * heartbeatShare).unref();
    this.#sendHeartbeat();
    return () => {
      if (!this.#works.delete(work)) return;
      this.#countLimit(work.limitMs, -1);
      this.#sendHeartbeat();
    };
  }

  #countLimit(limitMs: Millis, change: 1 | -1): void {
    const count = (this.#countsByLimit.get(limitMs) ?? 0) + change;
    if (count === 0) this.#countsByLimit.delete(limitMs);
    else this.#countsByLimit.set(limitMs, count);
  }

  #summarize(): WorkSummary | undefined {
    if (this.#works.size === 0) return undefined;
    let limitMs = 0;
    for (const one of this.#countsByLimit.keys()) limitMs = Math.max(limitMs, one);
    return { limitMs, names: namesOf(this.#works) };
  }

  /** Sends a heartbeat. Once there is no work left, this tells the thread so and stops the timer. */
  #sendHeartbeat(): void {
    const { route, ageMs } = this.#options;
    const work = this.#summarize();
    // Node.js returns the same array until the application sets other CAs, so comparing references is enough.
    const trusted = trustStore.getCACertificates?.();
    const certificates = trusted === this.#sentCertificates ? undefined : trusted;
    this.#sentCertificates = trusted;

    const heartbeat: Heartbeat = { renewedAt: sharedNow() - ageMs(), work, target: route.target(), certificates };
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a port of a thread has no origin
    this.#port.postMessage(heartbeat);
    if (work !== undefined) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /**
   * The thread's main loop, which runs until the process terminates the thread.
   *
   * The process must never rely on a lease that the servers consider expired. They measure the time to live from the
   * arrival of a renewal. So the thread reports the earlier time at which it sent the renewal, and only after the
   * renewal has succeeded.
   */
  static async run({ module, id, ttlMs, port }: ThreadData): Promise<never> {
    const { route } = (await import(module)) as RouteModule;
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a port of a thread has no origin
    parentPort?.postMessage('loaded'); // tests wait for this, because loading the sources can outlast their leases
    const last = { work: undefined, target: undefined };
    const state: ThreadState = { last, heardAt: sharedNow(), renewedAt: -Infinity, failures: 0 };
    port.on('message', (heartbeat: Heartbeat) => noteHeartbeat(state, heartbeat));

    const heartbeatMs = ttlMs * heartbeatShare;
    for (;;) {
      await sleep(heartbeatMs / 2);
      const { work, target } = state.last;
      const askedAt = sharedNow();
      // The time by which the next heartbeat is overdue.
      const blockedMs = askedAt - state.heardAt - heartbeatMs;
      const isNeeded = work !== undefined && blockedMs <= work.limitMs;
      if (!isNeeded) {
        // There is no work, or the block has exceeded its limit. Do nothing until the next heartbeat.
        if (work !== undefined) warnOfBlock(work, blockedMs);
        await once(port, 'message');
        continue;
      }
      if (askedAt - state.renewedAt < ttlMs * lateShare) continue;

      if (target !== undefined) {
        const problem = await renew(route, target, { id, timeoutMs: ttlMs * attemptShare });
        report(state, port, problem === undefined ? { renewedAt: askedAt } : { problem });
      } else if (blockedMs > heartbeatMs) {
        // The other servers have no majority without the one in this process, which is blocked too. Nobody can expire
        // the lease in the meantime, so treat it as renewed. The condition ensures that the process really is blocked:
        // its heartbeat must be overdue by a whole interval.
        report(state, port, { renewedAt: askedAt });
      }
    }
  }
}

function noteHeartbeat(state: ThreadState, heartbeat: Heartbeat): void {
  if (heartbeat.certificates !== undefined) trust(heartbeat.certificates);
  state.last = heartbeat;
  state.failures = 0;
  state.heardAt = sharedNow();
  state.renewedAt = Math.max(state.renewedAt, heartbeat.renewedAt);
}

/**
 * Records the result of a renewal. The process is told of each success, and of the first of several failures in a row.
 */
function report(state: ThreadState, port: MessagePort, result: RenewalResult): void {
  if ('renewedAt' in result) {
    state.renewedAt = Math.max(state.renewedAt, result.renewedAt);
    state.failures = 0;
  } else {
    state.failures++;
    if (state.failures === failuresBeforeWarning) warnOfRenewal(state.last.work, result.problem);
  }
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a port of a thread has no origin
  if (state.failures <= 1) port.postMessage(result);
}

/**
 * Makes the thread trust the same CAs as the process. This is needed because `--use-system-ca` and
 * `tls.setDefaultCACertificates` apply only to one thread.
 */
function trust(certificates: readonly string[]): void {
  // Leave an equal list alone. With `--use-openssl-ca`, both lists lack OpenSSL's CAs, and setting the list would drop
  // those CAs.
  const isSame = trustStore.getCACertificates?.().join() === certificates.join();
  if (!isSame) trustStore.setDefaultCACertificates?.(certificates);
}

/** Renews the lease over a new connection. Returns undefined on success, and otherwise the reason for the failure. */
async function renew(
  route: RouteModule['route'],
  target: unknown,
  { id, timeoutMs }: { readonly id: bigint; readonly timeoutMs: Millis },
): Promise<string | undefined> {
  let backend: Pick<KvBackend, 'execute' | 'close'> | undefined;
  try {
    backend = route.connect(target);
    const value = create(LeaseKeepAliveRequest, { ID: id });
    const renewed = await backend.execute({ case: 'leaseKeepAlive', value }, { timeoutMs });
    return renewed.value.TTL > 0n ? undefined : 'The lease has ended.';
  } catch (cause) {
    return causeText(cause);
  } finally {
    await backend?.close();
  }
}

function warnOfFailure(cause: unknown): void {
  const text = `No thread can renew the lease of this process, so work that blocks it for long loses the lease: ${causeText(cause)}.`;
  process.emitWarning(text, { type: 'GrpWarning', code: 'KV_THREAD_FAILED' });
}

function warnOfRenewal(work: WorkSummary | undefined, problem: string): void {
  const text = `This process is blocked during ${work?.names ?? 'its work'}, and its thread cannot renew the lease: ${problem}`;
  writeWarning('KV_THREAD_FAILED', text);
}

function warnOfBlock({ names }: WorkSummary, blockedMs: Millis): void {
  const text = `This process has been blocked for ${Math.round(blockedMs / 1_000)} s during ${names}. Another process may now take over.`;
  writeWarning('KV_PROCESS_BLOCKED', text);
}

function namesOf(works: ReadonlySet<BlockingWork>): string {
  const names: string[] = [];
  for (const { name } of works) {
    if (names.length === namesMax) break;
    names.push(name);
  }
  if (works.size > namesMax) names.push(`${works.size - namesMax} more`);
  return names.join(' and ');
}

/** Writes directly to file descriptor 2, because a worker's `process.stderr` goes through the blocked event loop. */
function writeWarning(code: string, text: string): void {
  try {
    writeSync(2, `(node:${process.pid}) [${code}] GrpWarning: ${text}\n`);
  } catch {
    // stderr is closed or full.
  }
}
