// The input and output of a job's command. The command reads and writes the same bytes as without grp, and grp keeps
// the end of the output for the list of runs.
import { execFile, spawn } from 'node:child_process';
import * as fs from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { StringDecoder } from 'node:string_decoder';
import { promisify } from 'node:util';
import { systemClock } from '@grp/core';
import { settlesWithin } from '@grp/core/edge';
import { failOutput, isOutputFile } from '../../frame/pipes.ts';
import { pendingSignals } from '../../frame/exit.ts';

/** Where a command writes. */
export interface CommandOutput {
  /** The descriptor for the command; `pipe`: Node.js makes one. */
  readonly descriptor: number | 'pipe';
  /** Call this when the command has started. `stream` is the pipe that Node.js has made. */
  started(stream: Readable | null): void;
  /** Call this when the command has ended. Waits for the reader until `signal` aborts, and returns the last text. */
  finish(signal: AbortSignal): Promise<string>;
}

/** The descriptors of one attempt. Without `stderr`, both go to `stdout`, in the order in which they are written. */
export interface CommandStreams {
  readonly stdin: number | 'ignore';
  readonly stdout: CommandOutput;
  readonly stderr?: CommandOutput;
}

const isPosix = process.platform !== 'win32';
const tailBytes = 4_000;
/** How long a process that the command has left in the background may delay the end of the run. */
const lingerMs = 1_000;
/** More than a pipe holds. So all that the command itself has written is within this. */
const lingerBytes = 2 ** 21;
/** An input that is silent for so long is not saved for retries. Some programs never close the input of a child. */
const silenceMs = 1_000;
/** A longer line is logged in parts. */
const lineMax = 1_000;

/** The streams of this process, for the attempts of one run. */
export class OwnStreams {
  readonly #hasRetries: boolean;
  #input = 0;
  #reopened: number | undefined;
  #isFirst = true;

  constructor({ hasRetries }: { readonly hasRetries: boolean }) {
    this.#hasRetries = hasRetries;
  }

  /** @throws an error of the system if the input cannot be saved */
  async open(signal: AbortSignal): Promise<CommandStreams> {
    const stdin = await this.#openInput(signal);
    const stdout = await ownOutput(1);
    const isShared = stdout.descriptor !== 'pipe' && isSameFile(1, 2);
    return isShared ? { stdin, stdout } : { stdin, stdout, stderr: await ownOutput(2) };
  }

  /** Each attempt reads a file from its start. A pipe can be read only once, so it is saved if there are retries. */
  async #openInput(signal: AbortSignal): Promise<number> {
    const isFirst = this.#isFirst;
    this.#isFirst = false;
    const stats = fs.fstatSync(0);
    if (isFirst && this.#hasRetries && isPosix && (stats.isFIFO() || stats.isSocket())) {
      // Not until `signal` aborts, because the next attempt would take a part of the input for all of it.
      this.#input = (await saveInput()) ?? 0;
      await pendingSignals();
      signal.throwIfAborted();
    }
    if (isFirst && this.#input === 0) return 0;
    if (this.#reopened !== undefined) fs.closeSync(this.#reopened);
    this.#reopened = reopenFile(this.#input);
    return this.#reopened ?? this.#input;
  }
}

/** Streams for a command whose lines go to a log. */
export async function loggedStreams(onLine: (line: string) => void): Promise<CommandStreams> {
  const stdout = await loggedOutput(onLine);
  if (stdout.descriptor !== 'pipe') return { stdin: 'ignore', stdout };
  return { stdin: 'ignore', stdout, stderr: await loggedOutput(onLine) };
}

async function loggedOutput(onLine: (line: string) => void): Promise<CommandOutput> {
  const decoder = new StringDecoder('utf8');
  let rest = '';
  return pipedOutput(await makePipe(), (source) => {
    source.on('data', (chunk: Buffer) => {
      const lines = (rest + decoder.write(chunk)).split('\n');
      rest = (lines.at(-1) as string).length > lineMax ? '' : (lines.pop() as string);
      for (const line of lines) onLine(line);
    });
    source.on('end', () => rest !== '' && onLine(rest));
    // A process in the background keeps its lines in the log, but does not keep the node alive.
    return {
      finish: async () => {
        (source as Socket).unref();
      },
    };
  });
}

async function ownOutput(descriptor: 1 | 2): Promise<CommandOutput> {
  const file = reopenFile(descriptor);
  if (file !== undefined) return fileOutput(descriptor, file);
  const pipe = await makePipe();
  return pipedOutput(pipe, (source) => relay(source, descriptor, pipe));
}

/** The command gets the file itself, so that it can seek, as `pg_dump` and `zip` do. */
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

/** The reader of a command's pipe. */
interface PipeReader {
  /** The command has ended. What is left in its pipe is to be read without waiting. */
  hurry?(): void;
  /** `isOpen`: a process in the background still has the pipe. */
  finish(isOpen: boolean): Promise<void>;
}

function pipedOutput(pipe: Pipe | undefined, read: (source: Readable) => PipeReader): CommandOutput {
  let tail = Buffer.alloc(0);
  let reading: { readonly source: Readable; readonly reader: PipeReader } | undefined;
  return {
    descriptor: pipe?.writing ?? 'pipe',
    started(stream) {
      const source = pipe === undefined ? stream : new Socket({ fd: pipe.reading, readable: true, writable: false });
      if (source === null) return;
      source.on('error', () => {}); // the pipe closes then
      source.on('data', (chunk: Buffer) => {
        tail = Buffer.concat([tail, chunk.subarray(-tailBytes)]).subarray(-tailBytes);
      });
      reading = { source, reader: read(source) };
      if (pipe !== undefined) for (const descriptor of [pipe.writing, pipe.spare]) fs.closeSync(descriptor);
    },
    async finish(signal) {
      if (reading === undefined) return '';
      const { source, reader } = reading;
      reader.hurry?.();
      const isOpen = !(await readToEnd(source));
      const [clock, finished] = [systemClock(), reader.finish(isOpen)];
      if (!(await settlesWithin(clock, finished, { signal }))) await settlesWithin(clock, finished, { ms: lingerMs });
      return textOf(tail);
    },
  };
}

/**
 * Copies a pipe to a descriptor of this process, at the pace of its reader. `cat` writes, so that a reader that waits
 * never blocks this process. When this process has ended, `cat` reads the pipe itself, for processes in the background.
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
  if (descriptor === 1 && isOutputFile()) {
    writer?.once('exit', (code) => code === 1 && failOutput('a write has failed'));
  }
  let isHurried = false;
  // The reader has gone. The command gets SIGPIPE, as without grp.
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
      if (isOpen) writer.unref();
      else await ended;
    },
  };
}

/** False: the pipe stays open, because the command has left a process in the background. */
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
    // A timer that is late runs before the pipe is read.
    const timer = setTimeout(() => setImmediate(end, false), lingerMs);
    source.on('data', count).once('close', () => end(true));
  });
}

/** The descriptors of a pipe. */
interface Pipe {
  readonly reading: number;
  readonly writing: number;
  /** A second one for reading, which blocks. */
  readonly spare: number;
}

/**
 * Makes a real pipe. Those of Node.js are sockets, which a command cannot open as `/dev/stdout`.
 * Undefined: this system has no `mkfifo`, or no directory for temporary files.
 */
async function makePipe(): Promise<Pipe | undefined> {
  if (!isPosix) return undefined;
  let folder: string | undefined;
  try {
    folder = fs.mkdtempSync(join(tmpdir(), 'grp-job-'));
    const path = join(folder, 'pipe');
    await promisify(execFile)('mkfifo', [path]);
    // In this order, no call waits for the other end.
    const reading = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK);
    const writing = fs.openSync(path, fs.constants.O_WRONLY);
    return { reading, writing, spare: fs.openSync(path, fs.constants.O_RDONLY) };
  } catch {
    return undefined;
  } finally {
    if (folder !== undefined) fs.rmSync(folder, { recursive: true, force: true });
  }
}

/** Copies the input of this process into a file without a name. Undefined: the input is empty or silent. */
async function saveInput(): Promise<number | undefined> {
  const { stdin } = process;
  let file: number | undefined;
  await new Promise<void>((resolve, reject) => {
    const timer = setTimeout(() => setImmediate(() => file === undefined && resolve()), silenceMs).unref();
    stdin.once('end', resolve).once('error', reject);
    stdin.on('data', (chunk: Buffer) => {
      clearTimeout(timer);
      try {
        file ??= openNameless();
        fs.appendFileSync(file, chunk);
      } catch (cause) {
        reject(cause);
      }
    });
  }).finally(() => stdin.pause());
  return file;
}

function openNameless(): number {
  const folder = fs.mkdtempSync(join(tmpdir(), 'grp-job-'));
  try {
    return fs.openSync(join(folder, 'input'), 'w+', 0o600);
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

/** Opens the file of a descriptor for reading, at its start. Undefined: it is no file, or may not be read. */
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

/** Binary output, such as a dump, tells people nothing, and does not belong in the store. */
function textOf(bytes: Buffer): string {
  return bytes.includes(0) ? '' : bytes.toString('utf8');
}
