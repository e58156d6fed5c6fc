// A thread that renews a lease while the event loop of its process is blocked, for example by `execSync`. The process
// loads this file when it needs the thread, and the thread loads it again.
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import tls from 'node:tls';
import { MessageChannel, parentPort, receiveMessageOnPort, Worker, type MessagePort } from 'node:worker_threads';
import { causeText, type Cancel, type Millis } from '@grp/core';
import { ownThreadOptions } from '@grp/core/edge';
import { create } from '@grp/core/wire';
import type { KvBackend, LeaseRoute } from '../backend.ts';
import { LeaseKeepAliveRequest } from '../messages.ts';

/** Work during which the lease is kept. */
interface BlockingWork {
  /** For the warning, such as `the job report`. */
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
  readonly route: LeaseRoute;
  readonly id: bigint;
  readonly ttlMs: Millis;
  /** How long ago the last renewal that the process knows of was sent. */
  readonly ageMs: () => Millis;
  /** Gets the reason when a renewal of the thread has failed; only once while the process is blocked. */
  readonly onFailure: (problem: string) => void;
  /** Ends the thread. */
  readonly signal: AbortSignal;
}

/** What the thread gets at its start. */
interface ThreadData {
  readonly self: string;
  readonly module: string;
  readonly id: bigint;
  readonly ttlMs: Millis;
  /** Heartbeats go to the thread, and `RenewalResult`s come back. */
  readonly port: MessagePort;
}

/** Tells the thread that the event loop turns. */
interface Heartbeat {
  readonly renewedAt: Millis;
  /** Undefined if the thread has nothing to do. */
  readonly work: WorkSummary | undefined;
  readonly target: unknown;
  /** The CAs that the process trusts. Undefined: they are as before. */
  readonly certificates: readonly string[] | undefined;
}

/** When a successful renewal was sent, or why one has failed. */
type RenewalResult = { readonly renewedAt: Millis } | { readonly problem: string };

/** What the thread knows. */
interface ThreadState {
  last: Pick<Heartbeat, 'work' | 'target'>;
  heardAt: Millis;
  /** When the last successful renewal was sent, by the process or the thread. */
  renewedAt: Millis;
  /** Failed renewals in a row. Each heartbeat resets it, because a process that is not blocked notices failures itself. */
  failures: number;
}

/** Node.js has these since 22.15 and 22.19. Before that, all threads trust the same CAs. */
const trustStore = tls as object as {
  readonly getCACertificates?: () => readonly string[];
  readonly setDefaultCACertificates?: (certificates: readonly string[]) => void;
};

/** The export `route` of the module that a `LeaseRoute` names. */
interface RouteModule {
  readonly route: { connect(target: unknown): Pick<KvBackend, 'execute' | 'close'> };
}

// These are shares of the time to live.
const heartbeatShare = 0.1;
/** The process renews after a third, so the thread acts only if that renewal is late. */
const lateShare = 0.4;
/** A blocked leader accepts connections but never responds, so one attempt must not take all the time. */
const attemptShare = 0.2;
/** One failure is normal while the servers elect a leader. */
const failuresBeforeWarning = 2;
/** A warning names this many pieces of work, and only counts the others. */
const namesMax = 10;

const start = `import('node:worker_threads').then(async ({ workerData }) =>
  (await import(workerData.self)).LeaseThread.run(workerData))`;

/** A monotonic time that is the same in all threads. */
const sharedNow = (): Millis => Number(process.hrtime.bigint() / 1_000n) / 1_000;

/** The process's end of the thread. */
export class LeaseThread {
  readonly #options: LeaseThreadOptions;
  readonly #port: MessagePort;
  readonly #works = new Set<BlockingWork>();
  /** How many of `#works` have each limit. All jobs of one `openJobs` share a limit, so this map stays small. */
  readonly #countsByLimit = new Map<Millis, number>();
  #timer: NodeJS.Timeout | undefined;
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
      // In a bundle of one file, the thread would run the whole program again.
      if (![workerData.self, workerData.module].every((url) => /\/lease-[\w-]+\.[jt]s$/.test(url))) {
        throw new Error('the packages of grp are bundled with the program');
      }
      const worker = new Worker(start, { eval: true, ...ownThreadOptions(), workerData, transferList: [port2] });
      worker.on('error', warnOfFailure).unref();
      signal.addEventListener('abort', () => void worker.terminate(), { once: true });
    } catch (cause) {
      warnOfFailure(cause);
      port1.close();
    }
  }

  /** How long ago the thread's last successful renewal was sent. This needs no turn of the event loop. */
  get ageMs(): Millis {
    for (let got = receiveMessageOnPort(this.#port); got !== undefined; got = receiveMessageOnPort(this.#port)) {
      const result = got.message as RenewalResult;
      if ('renewedAt' in result) this.#renewedAt = result.renewedAt;
      else this.#options.onFailure(result.problem);
    }
    return Math.max(0, sharedNow() - this.#renewedAt);
  }

  /** Keeps the lease until the result is called. */
  keep(work: BlockingWork): Cancel {
    this.#works.add(work);
    this.#countLimit(work.limitMs, 1);
    this.#timer ??= setInterval(() => this.#beat(), this.#options.ttlMs * heartbeatShare).unref();
    this.#beat();
    return () => {
      if (!this.#works.delete(work)) return;
      this.#countLimit(work.limitMs, -1);
      this.#beat();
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

  #beat(): void {
    const { route, ageMs } = this.#options;
    const work = this.#summarize();
    // Node.js returns the same array until the program sets other CAs.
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
   * Runs in the thread, until the process ends it.
   *
   * Invariant: the process counts its lease from a time that is not later than the one from which the servers count. So the
   * thread reports when a renewal was sent, and only after it has succeeded.
   */
  static async run({ module, id, ttlMs, port }: ThreadData): Promise<never> {
    const { route } = (await import(module)) as RouteModule;
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a port of a thread has no origin
    parentPort?.postMessage('loaded'); // for tests, in which the sources load for longer than a lease lasts
    const last = { work: undefined, target: undefined };
    const state: ThreadState = { last, heardAt: sharedNow(), renewedAt: -Infinity, failures: 0 };
    port.on('message', (heartbeat: Heartbeat) => noteHeartbeat(state, heartbeat));
    const heartbeatMs = ttlMs * heartbeatShare;
    for (;;) {
      await sleep(heartbeatMs / 2);
      const { work, target } = state.last;
      const askedAt = sharedNow();
      const blockedMs = askedAt - state.heardAt - heartbeatMs;
      const isNeeded = work !== undefined && blockedMs <= work.limitMs;
      if (!isNeeded) {
        if (work !== undefined) warnOfBlock(work, blockedMs);
        await once(port, 'message');
        continue;
      }
      if (askedAt - state.renewedAt < ttlMs * lateShare) continue;

      if (target !== undefined) {
        const problem = await renew(route, target, { id, timeoutMs: ttlMs * attemptShare });
        report(state, port, problem === undefined ? { renewedAt: askedAt } : { problem });
      } else if (blockedMs > heartbeatMs) {
        // Without a target, no majority can end the lease while this process is blocked.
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

/** The process gets each success, and the first failure in a row. */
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

/** `--use-system-ca` and `tls.setDefaultCACertificates` count only for one thread. */
function trust(certificates: readonly string[]): void {
  // With `--use-openssl-ca`, the lists are equal but incomplete, so setting one would drop the CAs of OpenSSL.
  const isSame = trustStore.getCACertificates?.().join() === certificates.join();
  if (!isSame) trustStore.setDefaultCACertificates?.(certificates);
}

/** Returns why the renewal has failed. Undefined: it has succeeded. */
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

/** Writes to the descriptor, because `process.stderr` of a thread needs the event loop that is blocked. */
function writeWarning(code: string, text: string): void {
  try {
    writeSync(2, `(node:${process.pid}) [${code}] GrpWarning: ${text}\n`);
  } catch {
    // stderr is closed or full.
  }
}
