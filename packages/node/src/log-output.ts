// Writes logs to a device that may hang: a pipe that nobody reads, a terminal after Ctrl-S, a file on a stalled disk.
//
// A thread does the writing, and the caller waits for it as long as the device is quick. So a line has usually arrived
// when `write` returns, and a crash loses none. libuv's thread pool cannot do this, because a hung data disk fills it.
import { closeSync, openSync, writeSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import { isMainThread, Worker } from 'node:worker_threads';
import { problemOf, type Millis } from '@grp/core';
import { exitWithoutThreads, ownThreadOptions } from '@grp/core/edge';
import { nodeError } from '@grp/host/api';

/** So many bytes wait in the thread. Behind them, only the newest lines are kept, because they say why a process ends. */
const queuedBytesMax = 1_024 * 1_024;
const newestBytesMax = 256 * 1_024;
/** Callers wait for at most this share of the time, and this long at once. */
const waitShare = 0.05;
const waitMsMax: Millis = 250;
/** Callers wait longer for a device that takes at least this much. */
const quickBytesPerMs = 1_000;
/** The wait for the start of the thread or a new file. The exit waits as long for each next write. */
const writerTimeoutMs: Millis = 2_000;
const retryMs: Millis = 100;

/** The numbers that a thread shares with its caller. */
const threadCell = { queuedBytes: 0, state: 1, steps: 2 } as const;
const threadState = { starting: 0, running: 1, stopping: 2, stopped: 3 } as const;
/** The same for each output. `untold` lines are dropped, and the log does not say so yet. */
const outputCell = { descriptor: 0, dropped: 1, untold: 2, isReopened: 3 } as const;

const threadSource = `
const { closeSync, openSync, writeSync } = process.getBuiltinModule('node:fs');
const { parentPort, workerData: own } = process.getBuiltinModule('node:worker_threads');
function enter(state) {
  Atomics.store(own, ${threadCell.state}, state);
  Atomics.notify(own, ${threadCell.state});
}
function step() {
  Atomics.add(own, ${threadCell.steps}, 1);
  Atomics.notify(own, ${threadCell.steps});
}
function write({ cells, bytes, told }) {
  for (let at = 0; at < bytes.length; ) {
    if (Atomics.load(own, ${threadCell.state}) !== ${threadState.running}) return enter(${threadState.stopped});
    try {
      at += writeSync(Atomics.load(cells, ${outputCell.descriptor}), bytes, at);
      if (at < bytes.length) step();
    } catch ({ code }) {
      if (code === 'EAGAIN') Atomics.wait(own, ${threadCell.state}, ${threadState.running}, 10);
      else {
        if (told === undefined) Atomics.add(cells, ${outputCell.dropped}, 1);
        return Atomics.add(cells, ${outputCell.untold}, told ?? 1);
      }
    }
  }
}
function reopen({ cells, file }) {
  try {
    const old = Atomics.exchange(cells, ${outputCell.descriptor}, openSync(file, 'a', 0o600));
    Atomics.store(cells, ${outputCell.isReopened}, 1);
    closeSync(old);
  } catch {}
}
parentPort.on('message', (task) => {
  if (task.file === undefined) write(task);
  else reopen(task);
  Atomics.sub(own, ${threadCell.queuedBytes}, task.bytes.length);
  Atomics.notify(own, ${threadCell.queuedBytes});
  step();
});
enter(${threadState.running});
`;

interface Task {
  readonly cells: Int32Array;
  readonly bytes: Uint8Array;
  /** For a note about dropped lines: their number. */
  readonly told?: number;
  /** Opens this file instead of writing. */
  readonly file?: string;
}

/** How long callers may wait, as of a time. */
interface Credit {
  ms: Millis;
  at: Millis;
}

/** Adds the share of the time since the last wait, and subtracts what this wait takes. */
function spend<Result>(credit: Credit, wait: (ms: Millis) => Result): Result {
  const now = performance.now();
  credit.ms = Math.min(waitMsMax, credit.ms + (now - credit.at) * waitShare);
  credit.at = now;

  const result = wait(credit.ms);
  credit.ms -= performance.now() - now;
  return result;
}

/** The thread for some outputs. If Node.js allows or can start none, the caller writes. */
class Writer {
  /** The outputs with lines that the thread has no room for. */
  readonly waiting = new Set<LogOutput>();
  readonly #cells = new Int32Array(new SharedArrayBuffer(12));
  #worker: Worker | undefined;
  #isAwaited = false;
  /** The count of the thread's steps at which a wait was in vain. */
  #hungAt: number | undefined;
  readonly #lineCredit: Credit = { ms: waitMsMax, at: 0 };
  readonly #backlogCredit: Credit = { ms: waitMsMax, at: 0 };

  constructor() {
    try {
      const streams = { stdout: true, stderr: true, trackUnmanagedFds: false };
      this.#worker = new Worker(threadSource, {
        eval: true,
        ...ownThreadOptions(),
        ...streams,
        workerData: this.#cells,
      });
      this.#worker.on('error', () => (this.#worker = undefined)).unref();
    } catch {
      // For example with `--permission`.
    }
  }

  get hasThread(): boolean {
    return this.#worker !== undefined && this.#state !== threadState.starting;
  }

  get isIdle(): boolean {
    return this.#worker === undefined || this.#queuedBytes === 0;
  }

  get #state(): number {
    return Atomics.load(this.#cells, threadCell.state);
  }

  get #queuedBytes(): number {
    return Atomics.load(this.#cells, threadCell.queuedBytes);
  }

  /** Waits for room if the device is quick, so a burst loses no line. The first call waits for the start of the thread. */
  hasRoom(): boolean {
    if (this.#worker === undefined) return true;
    if (!this.#isAwaited) Atomics.wait(this.#cells, threadCell.state, threadState.starting, writerTimeoutMs);
    this.#isAwaited = true;
    return this.hasThread && this.#waitWhileQuick(() => this.#queuedBytes < queuedBytesMax);
  }

  /** Waits until all lines are written, unless the device hangs or is slow. */
  flush(): void {
    this.#waitWhileQuick(() => this.isIdle);
  }

  /**
   * Written bytes earn back the time of the wait. So a file, which takes many MB/s, keeps its credit through any burst,
   * and a reader of 20 kB/s uses it up.
   * @returns false: the credit is used up. If the device has taken nothing meanwhile, calls return at once until it does
   */
  #waitWhileQuick(isDone: () => boolean): boolean {
    for (;;) {
      const [steps, queued] = [Atomics.load(this.#cells, threadCell.steps), this.#queuedBytes];
      if (isDone()) return true;
      if (steps === this.#hungAt) return false;

      const outcome = spend(this.#backlogCredit, (ms) => Atomics.wait(this.#cells, threadCell.steps, steps, ms));
      if (outcome === 'timed-out') this.#hungAt = steps;
      this.#backlogCredit.ms += (queued - this.#queuedBytes) / quickBytesPerMs;
    }
  }

  /** False: the device has taken nothing for `writerTimeoutMs`. */
  #drain(): boolean {
    for (;;) {
      const steps = Atomics.load(this.#cells, threadCell.steps);
      if (this.isIdle) return true;
      if (Atomics.wait(this.#cells, threadCell.steps, steps, writerTimeoutMs) === 'timed-out') return false;
    }
  }

  send(task: Task): void {
    if (!this.hasThread) return writeHere(task);
    Atomics.add(this.#cells, threadCell.queuedBytes, task.bytes.length);
    this.#worker?.postMessage(task, []);
  }

  /** Waits for the thread, unless callers have used up their share of the time. */
  waitBriefly(): void {
    spend(this.#lineCredit, (ms) => this.waitUntilIdle(ms));
  }

  waitUntilIdle(timeoutMs: Millis): boolean {
    const endsAt = performance.now() + timeoutMs;
    for (let queued = this.#queuedBytes; queued > 0; queued = this.#queuedBytes) {
      const leftMs = endsAt - performance.now();
      if (leftMs <= 0 || Atomics.wait(this.#cells, threadCell.queuedBytes, queued, leftMs) === 'timed-out') {
        return false;
      }
    }
    return true;
  }

  /** Writes what is left, at the exit. False: the thread hangs in a call, so Node.js would wait for it forever. */
  finish(): boolean {
    for (const output of this.waiting) output.sendNewest();
    if (!this.hasThread || this.#drain()) return true;

    Atomics.store(this.#cells, threadCell.state, threadState.stopping);
    Atomics.wait(this.#cells, threadCell.state, threadState.stopping, waitMsMax);
    return this.#state === threadState.stopped || this.isIdle;
  }
}

function writeHere({ cells, bytes, told }: Task): void {
  try {
    for (let at = 0; at < bytes.length;) at += writeSync(Atomics.load(cells, outputCell.descriptor), bytes, at);
  } catch {
    if (told === undefined) Atomics.add(cells, outputCell.dropped, 1);
    Atomics.add(cells, outputCell.untold, told ?? 1);
  }
}

/** Threads and descriptors belong to the process. A hung file must not keep the last error from stderr, so there are two. */
const writers = new Map<'standard' | 'files', Writer>();

function writerFor(kind: 'standard' | 'files'): Writer {
  if (writers.size === 0) finishAtExit();
  const writer = writers.get(kind) ?? new Writer();
  writers.set(kind, writer);
  return writer;
}

function finishAtExit(): void {
  let uncaught: unknown;
  process.on('uncaughtExceptionMonitor', (error) => {
    if (process.listenerCount('uncaughtException') === 0) uncaught = error;
  });
  process.on('exit', function finish(code) {
    const isStuck = [...writers.values()].map((writer) => writer.finish()).includes(false);
    const isStandardFree = writers.get('standard')?.isIdle !== false;
    // Node.js prints an uncaught error after this event, and would wait for stderr without a limit.
    if (!isMainThread || !(isStuck || (uncaught !== undefined && !isStandardFree))) return;

    if (uncaught !== undefined && isStandardFree) {
      standardOutput(2).write(`${inspect(uncaught)}\n`);
      writerFor('standard').finish();
    }
    exitWithoutThreads(code, finish, isStuck ? 'kill' : 'return');
  });
}

/** The line that stands in the place of dropped ones. */
type DroppedNote = (count: number) => string;

/** A descriptor whose `write` never fails, and does not wait for a device that hangs. */
export class LogOutput {
  readonly #writer: Writer;
  readonly #cells = new Int32Array(new SharedArrayBuffer(16));
  readonly #note: DroppedNote;
  readonly #newest: Uint8Array[] = [];
  #newestBytes = 0;
  #retry: NodeJS.Timeout | undefined;

  constructor(writer: Writer, descriptor: number, note: DroppedNote) {
    this.#writer = writer;
    this.#note = note;
    this.#cells[outputCell.descriptor] = descriptor;
  }

  /** The lines that had no room, or that the device has refused. */
  get dropped(): number {
    return Atomics.load(this.#cells, outputCell.dropped);
  }

  write(line: string | Uint8Array): void {
    // A copy of its own, because the thread would get the whole pool of a small Buffer.
    const bytes = typeof line === 'string' ? new TextEncoder().encode(line) : new Uint8Array(line);
    if (bytes.length === 0) return;
    this.#newest.push(bytes);
    this.#newestBytes += bytes.length;
    while (this.#newestBytes > newestBytesMax && this.#newest.length > 1) {
      this.#newestBytes -= this.#newest.shift()?.length ?? 0;
      Atomics.add(this.#cells, outputCell.dropped, 1);
      Atomics.add(this.#cells, outputCell.untold, 1);
    }

    const wasIdle = this.#writer.isIdle;
    this.#sendOrRetry();
    if (wasIdle) this.#writer.waitBriefly();
  }

  /** For a line after which the process may be killed. */
  flush(): void {
    this.#writer.flush();
  }

  #sendOrRetry(): void {
    if (this.#writer.hasRoom()) return this.sendNewest();
    this.#writer.waiting.add(this);
    if (this.#retry !== undefined) return;
    this.#retry = setTimeout(() => {
      this.#retry = undefined;
      this.#sendOrRetry();
    }, retryMs).unref();
  }

  /** Passes the waiting lines on, even if the thread has no room. */
  sendNewest(): void {
    const cells = this.#cells;
    const told = Atomics.exchange(cells, outputCell.untold, 0);
    if (told > 0) this.#writer.send({ cells, bytes: new TextEncoder().encode(this.#note(told)), told });
    for (const bytes of this.#newest.splice(0)) this.#writer.send({ cells, bytes });
    this.#newestBytes = 0;
    this.#writer.waiting.delete(this);
  }

  /**
   * Continues in the file of this name. If the device hangs, that happens when it responds again.
   * @throws GrpError NODE_LOG_UNWRITABLE
   */
  reopen(file: string | URL): void {
    const cells = this.#cells;
    if (this.#writer.hasThread) {
      Atomics.store(cells, outputCell.isReopened, 0);
      const wasIdle = this.#writer.isIdle;
      this.#writer.send({ cells, bytes: new Uint8Array(1), file: file instanceof URL ? fileURLToPath(file) : file });
      if (!this.#writer.waitUntilIdle(wasIdle ? writerTimeoutMs : waitMsMax)) return;
      if (Atomics.load(cells, outputCell.isReopened) === 1) return;
    }
    // After a failure in the thread, this gives the reason.
    closeSync(Atomics.exchange(cells, outputCell.descriptor, open(file)));
  }
}

const plainNote: DroppedNote = (count) =>
  `grp: ${count} lines were dropped, because they could not be written in time.\n`;

/** stdout or stderr. Lines keep their order across both. */
export function standardOutput(descriptor: 1 | 2, note: DroppedNote = plainNote): LogOutput {
  return new LogOutput(writerFor('standard'), descriptor, note);
}

/** Appends to a file that only its owner can read. @throws GrpError NODE_LOG_UNWRITABLE */
export function fileOutput(file: string, note: DroppedNote): LogOutput {
  const descriptor = open(file);
  return new LogOutput(writerFor('files'), descriptor, note);
}

function open(file: string | URL): number {
  try {
    return openSync(file, 'a', 0o600);
  } catch (cause) {
    throw nodeError('NODE_LOG_UNWRITABLE', { context: { file: String(file), problem: problemOf(cause) }, cause });
  }
}

/**
 * From now on, `process.stdout` or `process.stderr` is written like a log, also by `console` and for warnings. Returns how
 * to undo that.
 */
export function writeAsLog(stream: NodeJS.WriteStream & { readonly fd: 1 | 2 }): () => void {
  // A program may have replaced the method. On Windows, the stream translates for the console.
  if (Object.hasOwn(stream, 'write') || process.platform === 'win32') return () => {};
  let output: LogOutput | undefined;
  stream.write = (chunk: string | Uint8Array, ...rest: readonly unknown[]): boolean => {
    const encoding = rest.find((one) => typeof one === 'string') as BufferEncoding | undefined;
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk;
    if (bytes.length > 0) (output ??= standardOutput(stream.fd)).write(bytes);

    const done = rest.at(-1);
    if (typeof done === 'function') process.nextTick(done);
    return true;
  };
  return () => void Reflect.deleteProperty(stream, 'write');
}
