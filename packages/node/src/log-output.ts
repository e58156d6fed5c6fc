// Writes logs to a device that may hang: a pipe that nobody reads, a terminal after Ctrl-S, a file on a stalled disk.
//
// A synchronous write to such a device would freeze the node, and an asynchronous one would lose the last lines in a
// crash. So a worker thread does the writing, and the caller blocks on it, but only as long as the device keeps up. A
// line has then usually been written by the time `write` returns. We cannot use libuv's thread pool for this, because a
// hung data disk can occupy all of its threads.
//
// A line passes through two classes:
// - A `LogOutput` represents one file descriptor. It holds lines back while the thread's queue is full. If that lasts,
//   it drops the oldest, and later writes a note that says how many are missing.
// - A `Writer` owns a thread, which several outputs share. It posts tasks to the thread, and follows the thread's
//   progress through "cells": integers in shared memory, on which it can block with `Atomics.wait`.
//
// A `Credit` limits the time that callers spend blocked. When the process exits, `finishAtExit` writes what is left,
// and makes sure that a hung thread cannot keep the process alive.
import { closeSync, openSync, writeSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import { isMainThread, Worker } from 'node:worker_threads';
import type { Millis } from '@grp/core';
import { problemOf, exitWithoutThreads, ownThreadOptions } from '@grp/core/internal';
import { nodeError } from '@grp/host/api';

/** The thread's queue is full at this size. Further lines wait in their `LogOutput`. */
const queuedBytesMax = 1_024 * 1_024;
/** How much a `LogOutput` holds back. It keeps the newest lines, because they explain why a process has ended. */
const heldBackBytesMax = 256 * 1_024;
/** Callers may spend this fraction of the time blocked: a `Credit` refills at this rate, up to `waitMsMax`. */
const waitShare = 0.05;
const waitMsMax: Millis = 250;
/**
 * Each time the device writes this many bytes of its backlog, callers may block for 1 ms longer. A device that is at
 * least this fast therefore earns back the time that callers spend waiting for it.
 */
const quickBytesPerMs = 1_000;
/** How long to wait for the thread to start, to reopen a file, or to make any progress while the process exits. */
const writerTimeoutMs: Millis = 2_000;
/** How often an output that holds lines back checks whether the thread's queue has room again. */
const retryMs: Millis = 100;

/**
 * The indexes of the cells that a `Writer` shares with its thread. `queuedBytes` is the size of the unfinished tasks,
 * and `state` is a `threadState`. `steps` measures progress: the thread increments it after each task and each partial
 * write.
 */
const threadCell = { queuedBytes: 0, state: 1, steps: 2 } as const;
const threadState = { starting: 0, running: 1, stopping: 2, stopped: 3 } as const;
/**
 * The indexes of the cells that each `LogOutput` shares with the thread. `dropped` is the total number of lost lines,
 * and `unreported` is the number that no note in the log has reported yet. The thread sets `isReopened` to 1 when it
 * has reopened the file.
 */
const outputCell = { descriptor: 0, dropped: 1, unreported: 2, isReopened: 3 } as const;

/**
 * The code of the thread, which handles one `Task` per message. If a write fails with EAGAIN, it retries every 10 ms.
 * Any other error drops the line. If the dropped line was itself a note, its count goes back into `unreported`.
 */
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
function write({ cells, bytes, reportedLines }) {
  for (let at = 0; at < bytes.length; ) {
    if (Atomics.load(own, ${threadCell.state}) !== ${threadState.running}) return enter(${threadState.stopped});
    try {
      at += writeSync(Atomics.load(cells, ${outputCell.descriptor}), bytes, at);
      if (at < bytes.length) step();
    } catch ({ code }) {
      if (code === 'EAGAIN') Atomics.wait(own, ${threadCell.state}, ${threadState.running}, 10);
      else {
        if (reportedLines === undefined) Atomics.add(cells, ${outputCell.dropped}, 1);
        return Atomics.add(cells, ${outputCell.unreported}, reportedLines ?? 1);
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
  /** The cells of the output to write to (see `outputCell`). */
  readonly cells: Int32Array;
  readonly bytes: Uint8Array;
  /** Set if `bytes` is a note about dropped lines. It is the number of lines that the note reports. */
  readonly reportedLines?: number;
  /** If set, the thread switches the output to this file, and writes nothing. */
  readonly file?: string;
}

/** A token bucket for blocking: as of the time `at`, callers may wait for `ms` more milliseconds. */
interface Credit {
  ms: Millis;
  at: Millis;
}

/** Refills the credit for the time that has passed, runs `wait` with it as the timeout, and deducts the time used. */
function spend<Result>(credit: Credit, wait: (ms: Millis) => Result): Result {
  const now = performance.now();
  credit.ms = Math.min(waitMsMax, credit.ms + (now - credit.at) * waitShare);
  credit.at = now;

  const result = wait(credit.ms);
  credit.ms -= performance.now() - now;
  return result;
}

/** A thread that writes for several outputs. If no thread can be started, the caller writes synchronously instead. */
class Writer {
  /** The outputs that are holding lines back because the thread's queue is full. */
  readonly waiting = new Set<LogOutput>();
  /** Four bytes for each entry of `threadCell`. */
  readonly #cells = new Int32Array(new SharedArrayBuffer(12));
  #worker: Worker | undefined;
  #hasAwaitedStart = false;
  /** The value of `steps` when a wait last timed out. While `steps` stays there, the device is treated as hung. */
  #hungAtStep: number | undefined;
  /** The credit for waiting until a single line is written (`waitBriefly`). */
  readonly #lineCredit: Credit = { ms: waitMsMax, at: 0 };
  /** The credit for waiting until the queue shrinks (`#waitWhileQuick`). */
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
      // Node.js may forbid threads, for example under `--permission`. `send` then writes synchronously.
    }
  }

  /** Whether the thread has started and has not failed. */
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

  /**
   * Whether another line can be sent. If the queue is full and the device is fast, this blocks until there is room, so
   * that a burst loses no lines. The first call also waits for the thread to start.
   */
  hasRoom(): boolean {
    if (this.#worker === undefined) return true;
    if (!this.#hasAwaitedStart) Atomics.wait(this.#cells, threadCell.state, threadState.starting, writerTimeoutMs);
    this.#hasAwaitedStart = true;
    return this.hasThread && this.#waitWhileQuick(() => this.#queuedBytes < queuedBytesMax);
  }

  /** Waits until all lines are written, unless the device hangs or is slow. */
  flush(): void {
    this.#waitWhileQuick(() => this.isIdle);
  }

  /**
   * Blocks until `isDone` returns true, as long as the device is fast. Waiting uses up credit, and written bytes earn
   * it back. So a file that takes many MB/s keeps its credit through any burst, while a pipe that is read at 20 kB/s
   * soon exhausts it.
   * @returns false if the credit ran out. Later calls then return without waiting, until the thread makes progress.
   */
  #waitWhileQuick(isDone: () => boolean): boolean {
    for (;;) {
      const [steps, queued] = [Atomics.load(this.#cells, threadCell.steps), this.#queuedBytes];
      if (isDone()) return true;
      if (steps === this.#hungAtStep) return false;

      const outcome = spend(this.#backlogCredit, (ms) => Atomics.wait(this.#cells, threadCell.steps, steps, ms));
      if (outcome === 'timed-out') this.#hungAtStep = steps;
      this.#backlogCredit.ms += (queued - this.#queuedBytes) / quickBytesPerMs;
    }
  }

  /** Blocks until the queue is empty. Returns false if the thread makes no progress for `writerTimeoutMs`. */
  #drain(): boolean {
    for (;;) {
      const steps = Atomics.load(this.#cells, threadCell.steps);
      if (this.isIdle) return true;
      if (Atomics.wait(this.#cells, threadCell.steps, steps, writerTimeoutMs) === 'timed-out') return false;
    }
  }

  /** Queues a task even if the queue is full. Without a thread, it writes synchronously. */
  send(task: Task): void {
    if (!this.hasThread) return writeWithoutThread(task);
    Atomics.add(this.#cells, threadCell.queuedBytes, task.bytes.length);
    this.#worker?.postMessage(task, []);
  }

  /** Waits until the queue is empty, but no longer than `#lineCredit` allows. */
  waitBriefly(): void {
    spend(this.#lineCredit, (ms) => this.waitUntilIdle(ms));
  }

  /** Blocks until the queue is empty. Returns false on a timeout. */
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

  /**
   * Writes the remaining lines when the process exits. Returns false if the thread is stuck in a system call, in which
   * case Node.js would wait for it forever.
   */
  finish(): boolean {
    for (const output of this.waiting) output.sendNewest();
    if (!this.hasThread || this.#drain()) return true;

    // Tell the thread to give up. If it is only retrying after EAGAIN, it confirms. If it is stuck, it cannot.
    Atomics.store(this.#cells, threadCell.state, threadState.stopping);
    Atomics.wait(this.#cells, threadCell.state, threadState.stopping, waitMsMax);
    return this.#state === threadState.stopped || this.isIdle;
  }
}

/** The fallback without a thread. It blocks if the device hangs, and drops the line on any error, even EAGAIN. */
function writeWithoutThread({ cells, bytes, reportedLines }: Task): void {
  try {
    for (let at = 0; at < bytes.length;) at += writeSync(Atomics.load(cells, outputCell.descriptor), bytes, at);
  } catch {
    if (reportedLines === undefined) Atomics.add(cells, outputCell.dropped, 1);
    Atomics.add(cells, outputCell.unreported, reportedLines ?? 1);
  }
}

/**
 * The writers are global, because descriptors belong to the whole process. Files have a separate thread from stdout and
 * stderr, so that a hung file cannot keep the final error from reaching stderr.
 */
const writers = new Map<'standard' | 'files', Writer>();

function writerFor(kind: 'standard' | 'files'): Writer {
  if (writers.size === 0) finishAtExit();
  const writer = writers.get(kind) ?? new Writer();
  writers.set(kind, writer);
  return writer;
}

/** Installs an `exit` listener that writes the remaining lines, and forces the exit if a hung device would block it. */
function finishAtExit(): void {
  let uncaught: unknown;
  process.on('uncaughtExceptionMonitor', (error) => {
    if (process.listenerCount('uncaughtException') === 0) uncaught = error;
  });
  process.on('exit', function finish(code) {
    const isStuck = [...writers.values()].map((writer) => writer.finish()).includes(false);
    const isStandardFree = writers.get('standard')?.isIdle !== false;
    // A normal exit can hang in two ways: Node.js waits for a stuck thread, and after this event it prints an uncaught
    // error, for which it waits on stderr without a time limit.
    const wouldHang = isStuck || (uncaught !== undefined && !isStandardFree);
    if (!isMainThread || !wouldHang) return;

    // After a forced exit, Node.js will not print the uncaught error, so print it here if stderr works.
    if (uncaught !== undefined && isStandardFree) {
      standardOutput(2).write(`${inspect(uncaught)}\n`);
      writerFor('standard').finish();
    }
    // This replaces the process with a program that just exits with `code`. Where that is impossible, it sends SIGKILL
    // if a thread is stuck ('kill'), and otherwise lets the normal exit proceed ('return').
    exitWithoutThreads(code, finish, isStuck ? 'kill' : 'return');
  });
}

/** Formats the line that is written in place of `count` dropped lines. */
type DroppedNote = (count: number) => string;

/** A file descriptor whose `write` does not throw on I/O errors, and does not wait for a hung device. */
export class LogOutput {
  readonly #writer: Writer;
  /** Four bytes for each entry of `outputCell`. */
  readonly #cells = new Int32Array(new SharedArrayBuffer(16));
  readonly #note: DroppedNote;
  /** The lines that have not been sent to the thread yet, oldest first. */
  readonly #heldBack: Uint8Array[] = [];
  #heldBackBytes = 0;
  #retry: NodeJS.Timeout | undefined;

  constructor(writer: Writer, descriptor: number, note: DroppedNote) {
    this.#writer = writer;
    this.#note = note;
    this.#cells[outputCell.descriptor] = descriptor;
  }

  /** How many lines were lost, because the buffers were full or the write failed. */
  get dropped(): number {
    return Atomics.load(this.#cells, outputCell.dropped);
  }

  write(line: string | Uint8Array): void {
    // Give the line its own memory. A small Buffer is a slice of a shared pool, and posting it to the thread would copy
    // the whole pool.
    const bytes = typeof line === 'string' ? new TextEncoder().encode(line) : new Uint8Array(line);
    if (bytes.length === 0) return;
    this.#heldBack.push(bytes);
    this.#heldBackBytes += bytes.length;
    while (this.#heldBackBytes > heldBackBytesMax && this.#heldBack.length > 1) {
      this.#heldBackBytes -= this.#heldBack.shift()?.length ?? 0;
      Atomics.add(this.#cells, outputCell.dropped, 1);
      Atomics.add(this.#cells, outputCell.unreported, 1);
    }

    // Wait for this line to be written only if the thread has kept up so far.
    const wasIdle = this.#writer.isIdle;
    this.#sendOrRetry();
    if (wasIdle) this.#writer.waitBriefly();
  }

  /** Waits for the backlog, unless the device is slow. Call it after a line that may be the process's last. */
  flush(): void {
    this.#writer.flush();
  }

  /** Sends the held-back lines if the thread's queue has room, and otherwise tries again after `retryMs`. */
  #sendOrRetry(): void {
    if (this.#writer.hasRoom()) return this.sendNewest();
    this.#writer.waiting.add(this);
    if (this.#retry !== undefined) return;
    this.#retry = setTimeout(() => {
      this.#retry = undefined;
      this.#sendOrRetry();
    }, retryMs).unref();
  }

  /** Sends the held-back lines even if the thread's queue is full, preceded by a note if any lines were dropped. */
  sendNewest(): void {
    const cells = this.#cells;
    const reportedLines = Atomics.exchange(cells, outputCell.unreported, 0);
    if (reportedLines > 0) {
      this.#writer.send({ cells, bytes: new TextEncoder().encode(this.#note(reportedLines)), reportedLines });
    }
    for (const bytes of this.#heldBack.splice(0)) this.#writer.send({ cells, bytes });
    this.#heldBackBytes = 0;
    this.#writer.waiting.delete(this);
  }

  /**
   * Opens `file` and writes further lines to it, for log rotation. If the device hangs, this returns early, and the
   * switch happens once the device responds again.
   * @throws GrpError NODE_LOG_UNWRITABLE
   */
  reopen(file: string | URL): void {
    const cells = this.#cells;
    if (this.#writer.hasThread) {
      Atomics.store(cells, outputCell.isReopened, 0);
      const wasIdle = this.#writer.isIdle;
      // The dummy byte makes the task count as queued, so that `waitUntilIdle` waits for it.
      this.#writer.send({ cells, bytes: new Uint8Array(1), file: file instanceof URL ? fileURLToPath(file) : file });
      if (!this.#writer.waitUntilIdle(wasIdle ? writerTimeoutMs : waitMsMax)) return;
      if (Atomics.load(cells, outputCell.isReopened) === 1) return;
    }
    // There is no thread, or it has failed to open the file. In the second case, trying again here yields the error.
    closeSync(Atomics.exchange(cells, outputCell.descriptor, open(file)));
  }
}

const plainNote: DroppedNote = (count) =>
  `grp: ${count} lines were dropped, because they could not be written in time.\n`;

/** Returns an output for stdout (1) or stderr (2). Both share one thread, so lines keep their order across them. */
export function standardOutput(descriptor: 1 | 2, note: DroppedNote = plainNote): LogOutput {
  return new LogOutput(writerFor('standard'), descriptor, note);
}

/**
 * Returns an output that appends to `file`. A new file is readable only by its owner.
 * @throws GrpError NODE_LOG_UNWRITABLE
 */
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
 * Routes all further writes to `process.stdout` or `process.stderr` through a `LogOutput`, including those of `console`
 * and Node.js's warnings, so that they cannot hang the process. Returns a function that undoes this.
 */
export function writeAsLog(stream: NodeJS.WriteStream & { readonly fd: 1 | 2 }): () => void {
  // Leave the stream alone if the program has replaced `write`, and on Windows, where the stream has to translate the
  // output for the console.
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
