// Sets up stdin, stdout and stderr for a job's command (command-job.ts), and captures the tail of its output, which
// `grp job runs` shows.
//
// A "run" is one execution of a job. It takes several "attempts" if the command fails and is retried. The "consumer" is
// whatever reads our own output, such as the next program in a pipeline.
//
// `OwnStreams` is for `grp job once`, whose command must read and write the same bytes as it would without grp:
// - If our output is a regular file, the command writes to it directly, and we read the tail back afterwards.
// - Otherwise, the command writes to a pipe. We keep the tail of what passes through, and relay it to our own output.
// - The command inherits our stdin. If that is a pipe, and the job has retries or is making up missed runs,
//   saved-input.ts relays it instead, and keeps a copy, so that each attempt can read it from the start. Otherwise, we
//   don't touch the pipe, because an enclosing `while read` loop may need it. This host then cannot repeat a run that
//   it has lost.
//
// `loggedStreams` is for jobs that a node runs. Their commands get no input, and their output goes to the node's log.
//
// A command may leave background processes that keep its output pipe open. We wait only briefly for the pipe to close,
// and keep it readable afterwards, so that these processes can go on writing.
import { spawn } from 'node:child_process';
import * as fs from 'node:fs';
import { Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { StringDecoder } from 'node:string_decoder';
import { systemClock } from '@grp/core';
import { settlesWithin } from '@grp/core/internal';
import { failOutput, isOutputFile } from '../../frame/pipes.ts';
import { makePipe, type Pipe } from './pipe.ts';
import { SavedInput, type CommandInput } from './saved-input.ts';

/** The destination of a command's stdout or stderr. */
export interface CommandOutput {
  /** The file descriptor to pass to `spawn`, or `pipe` to let Node.js create the pipe. */
  readonly descriptor: number | 'pipe';
  /** Call this when the command has started. `stream` is the pipe that Node.js created, if any. */
  started(stream: Readable | null): void;
  /**
   * Call this when the command has ended. It waits until the output has been passed on, and returns its tail. Once
   * `signal` is aborted, it waits only briefly for a slow consumer.
   */
  finish(signal: AbortSignal): Promise<string>;
}

/**
 * The streams of one attempt to run the command. If `stderr` is absent, the command's stderr also goes to `stdout`,
 * which preserves the order of the writes.
 */
export interface CommandStreams {
  readonly stdin: CommandInput;
  readonly stdout: CommandOutput;
  readonly stderr?: CommandOutput;
}

const isPosix = process.platform !== 'win32';
/** How much of the end of each output is kept. */
const tailBytes = 4_000;
/** How long a background process that the command has left behind may delay the end of the run. */
const lingerMs = 1_000;
/**
 * After the command has ended, we wait for at most this much further output. This exceeds the capacity of a pipe, so
 * anything beyond it must come from a background process.
 */
const lingerBytes = 2 ** 21;
/** An unfinished line is logged as soon as it is longer than this, instead of being buffered until it ends. */
const lineMax = 1_000;

/** Connects a command to the streams of this process. One instance serves all attempts on this host. */
export class OwnStreams {
  readonly #copiesPipe: boolean;
  /** The descriptor that was opened for the latest attempt's input. The next attempt closes it. */
  #reopened: number | undefined;
  #saved: SavedInput | undefined;
  #isFirst = true;

  /** `copiesPipe` says whether to keep a copy of a piped input, because further attempts are expected. */
  constructor({ copiesPipe }: { readonly copiesPipe: boolean }) {
    this.#copiesPipe = copiesPipe;
  }

  /**
   * Whether a second attempt would get the whole input. Of a pipe that the first attempt has inherited, we cannot tell
   * how much it has read, or even whether the pipe was empty.
   */
  get canRepeat(): boolean {
    return this.#copiesPipe || !isInputPipe();
  }

  /**
   * Returns the streams for the next attempt.
   * @throws a system error if an earlier attempt's input could not be saved
   */
  async open(signal: AbortSignal): Promise<CommandStreams> {
    const stdin = await this.#openInput(signal);
    const stdout = await ownOutput(1);
    // If stdout and stderr have the same destination, as after `2>&1`, separate pipes could reorder their writes.
    const isShared = stdout.descriptor !== 'pipe' && isSameFile(1, 2);
    return isShared ? { stdin, stdout } : { stdin, stdout, stderr: await ownOutput(2) };
  }

  /**
   * Returns the command's stdin. The first attempt inherits ours, and a file is reopened for each retry, so that it is
   * read from the start. A pipe can be read only once, so with `copiesPipe`, all attempts read it through a copy.
   */
  async #openInput(signal: AbortSignal): Promise<CommandInput> {
    if (this.#copiesPipe && isPosix && isInputPipe()) {
      this.#saved ??= new SavedInput();
      return this.#saved.open(signal);
    }

    if (this.#reopened !== undefined) fs.closeSync(this.#reopened);
    this.#reopened = this.#isFirst ? undefined : reopenFile(0);
    this.#isFirst = false;
    return { descriptor: this.#reopened ?? 0 };
  }
}

function isInputPipe(): boolean {
  const stats = fs.fstatSync(0);
  return stats.isFIFO() || stats.isSocket();
}

/** Returns streams that give the command no input, and pass each line of its output to `onLine`. */
export async function loggedStreams(onLine: (line: string) => void): Promise<CommandStreams> {
  const stdin: CommandInput = { descriptor: 'ignore' };
  const stdout = await loggedOutput(onLine);
  // stderr can share a pipe that we have made, but not one that Node.js creates.
  if (stdout.descriptor !== 'pipe') return { stdin, stdout };
  return { stdin, stdout, stderr: await loggedOutput(onLine) };
}

/** Returns an output that splits what the command writes into lines, and passes them to `onLine`. */
async function loggedOutput(onLine: (line: string) => void): Promise<CommandOutput> {
  const decoder = new StringDecoder('utf8');
  let partialLine = '';
  return pipedOutput(await makePipe(), (source) => {
    source.on('data', (chunk: Buffer) => {
      const lines = (partialLine + decoder.write(chunk)).split('\n');
      partialLine = (lines.at(-1) as string).length > lineMax ? '' : (lines.pop() as string);
      for (const line of lines) onLine(line);
    });
    source.on('end', () => partialLine !== '' && onLine(partialLine));
    // Keep logging the output of background processes, but don't let their pipe prevent the node from exiting.
    return {
      finish: async () => {
        (source as Socket).unref();
      },
    };
  });
}

/** Returns an output that leads to this process's stdout (1) or stderr (2). */
async function ownOutput(descriptor: 1 | 2): Promise<CommandOutput> {
  const file = reopenFile(descriptor);
  if (file !== undefined) return fileOutput(descriptor, file);
  const pipe = await makePipe();
  return pipedOutput(pipe, (source) => relay(source, descriptor, pipe));
}

/**
 * Lets the command write directly to the file behind `descriptor`, so that it can seek, as `pg_dump` and `zip` do.
 * @param file a second descriptor of the same file, from which the tail is read
 */
function fileOutput(descriptor: number, file: number): CommandOutput {
  const sizeBefore = fs.fstatSync(file).size;
  return {
    descriptor,
    started() {},
    async finish() {
      const tail = Buffer.alloc(tailBytes);
      const from = Math.max(sizeBefore, fs.fstatSync(file).size - tailBytes);
      const count = fs.readSync(file, tail, 0, tailBytes, from);
      fs.closeSync(file);
      return textOf(tail.subarray(0, count));
    },
  };
}

/** Consumes what a command writes to its pipe. */
interface PipeReader {
  /** Called when the command has ended. From then on, the reader must drain the pipe without applying backpressure. */
  hurry?(): void;
  /**
   * Resolves when the output has been passed on. `isOpen` is true if a background process still holds the pipe open.
   */
  finish(isOpen: boolean): Promise<void>;
}

/**
 * Lets the command write to a pipe, and keeps the tail of what it writes.
 * @param pipe the result of `makePipe`. If it is undefined, Node.js creates the pipe.
 * @param read starts the consumer of the pipe
 */
function pipedOutput(pipe: Pipe | undefined, read: (source: Readable) => PipeReader): CommandOutput {
  let tail = Buffer.alloc(0);
  let reading: { readonly source: Readable; readonly reader: PipeReader } | undefined;
  return {
    descriptor: pipe?.writing ?? 'pipe',
    started(stream) {
      const source = pipe === undefined ? stream : new Socket({ fd: pipe.reading, readable: true, writable: false });
      if (source === null) return;
      source.on('error', () => {}); // an error also closes the pipe, which `readToEnd` notices
      source.on('data', (chunk: Buffer) => {
        tail = Buffer.concat([tail, chunk.subarray(-tailBytes)]).subarray(-tailBytes);
      });
      reading = { source, reader: read(source) };
      // The child processes have their own copies by now. The pipe would never end while we held its write end open.
      if (pipe !== undefined) for (const descriptor of [pipe.writing, pipe.spare]) fs.closeSync(descriptor);
    },
    async finish(signal) {
      if (reading === undefined) return '';
      const { source, reader } = reading;
      reader.hurry?.();
      const isOpen = !(await readToEnd(source));
      const clock = systemClock();
      const flushed = reader.finish(isOpen);
      // Wait as long as the consumer needs, but only for another `lingerMs` once the attempt has been aborted.
      if (!(await settlesWithin(clock, flushed, { signal }))) await settlesWithin(clock, flushed, { ms: lingerMs });
      return textOf(tail);
    },
  };
}

/**
 * Copies the command's pipe to our stdout or stderr, with backpressure.
 *
 *   command -> pipe -> this process -> cat -> descriptor
 *
 * Node.js may write to its own stdout synchronously, so a stalled consumer could block our event loop. A `cat` process
 * therefore does the writing, except on Windows. When we close its input, a second `cat` takes over and reads the pipe
 * directly, as descriptor 3. That way, background processes can keep writing even after this process has exited.
 */
function relay(source: Readable, descriptor: 1 | 2, pipe: Pipe | undefined): PipeReader {
  const script = pipe === undefined ? 'exec cat' : 'cat && exec cat <&3';
  const writer = isPosix
    ? spawn('/bin/sh', ['-c', script], {
        detached: true,
        env: { PATH: `/bin:/usr/bin:${process.env['PATH'] ?? ''}` },
        stdio: ['pipe', descriptor, 'ignore', pipe?.spare ?? 'ignore'],
      })
    : undefined;
  const target: Writable = writer?.stdin ?? (descriptor === 1 ? process.stdout : process.stderr);
  const ended = new Promise<void>((resolve) => writer?.once('exit', () => resolve()).once('error', () => resolve()));

  // If stdout is a file or a device, exit code 1 of `cat` means that output was lost, for example on a full disk.
  if (descriptor === 1 && isOutputFile()) {
    writer?.once('exit', (code) => code === 1 && failOutput('a write has failed'));
  }

  let isHurried = false;
  // If the consumer has gone away, close the pipe, so that the command gets SIGPIPE as it would without grp.
  target.on('error', () => source.destroy());
  void ended.then(() => source.destroy());
  target.on('drain', () => source.resume());
  source.on('data', (chunk: Buffer) => {
    if (!target.write(chunk) && !isHurried) source.pause();
  });
  return {
    hurry() {
      isHurried = true;
      source.resume();
    },
    async finish(isOpen) {
      source.destroy();
      if (writer === undefined) return;
      await finished(target.end(), { readable: false }).catch(() => {});
      // The second `cat` lives as long as a background process holds the pipe open, so do not wait for it then.
      if (isOpen) writer.unref();
      else await ended;
    },
  };
}

/**
 * Waits for the pipe to close after the command has ended, and returns true if it does. Returns false after `lingerMs`
 * or `lingerBytes`, which means that a background process holds the pipe open.
 */
function readToEnd(source: Readable): Promise<boolean> {
  if (source.destroyed) return Promise.resolve(true);
  return new Promise((resolve) => {
    let bytes = 0;
    const count = (chunk: Buffer): void => {
      bytes += chunk.length;
      if (bytes > lingerBytes) end(false);
    };
    const end = (hasEnded: boolean): void => {
      clearTimeout(timer);
      source.off('data', count);
      resolve(hasEnded);
    };
    // If the event loop was delayed, the timer fires before pending I/O is handled. `setImmediate` lets that I/O go
    // first.
    const timer = setTimeout(() => setImmediate(end, false), lingerMs);
    source.on('data', count).once('close', () => end(true));
  });
}

/**
 * Opens the file behind a descriptor again, for reading from its start. Returns undefined if it is not a regular file
 * or cannot be read.
 */
function reopenFile(descriptor: number): number | undefined {
  try {
    return fs.fstatSync(descriptor).isFile() ? fs.openSync(`/dev/fd/${descriptor}`, 'r') : undefined;
  } catch {
    return undefined;
  }
}

function isSameFile(one: number, other: number): boolean {
  const first = fs.fstatSync(one, { bigint: true });
  const second = fs.fstatSync(other, { bigint: true });
  return isPosix && first.dev === second.dev && first.ino === second.ino;
}

/**
 * Decodes the tail of an output. Returns an empty string for binary output, such as a dump, which people cannot read
 * and which should not end up in the store.
 */
function textOf(bytes: Buffer): string {
  return bytes.includes(0) ? '' : bytes.toString('utf8');
}
