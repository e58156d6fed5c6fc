// Gives each attempt of `grp job once` the whole input, although our stdin is a pipe that can be read only once.
//
// The command reads from a pipe that we feed, first with what earlier attempts have got, and then with the rest of our
// stdin. Whatever we read from stdin is also appended to a temporary file, whose size only the free space limits. We
// read no faster than the command does, and never wait for the end of stdin, because some callers never close it.
import * as fs from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { pendingSignals } from '../../frame/exit.ts';
import { makePipe, type Pipe } from './pipe.ts';

/** The source of a command's stdin. */
export interface CommandInput {
  /** What to pass to `spawn`. */
  readonly descriptor: number | 'ignore' | 'pipe';
  /** Call this when the command has started. `stream` is the pipe that Node.js created, if any. */
  started?(stream: Writable | null): void;
  /** Call this when the command has ended. Throws if the command's input was cut short by an error. */
  finish?(): void;
}

const chunkBytes = 65_536;
/** The interval of `releaseOpeners`. */
const releaseEveryMs = 50;

/** Our stdin, and the copy of what has been read from it. */
export class SavedInput {
  readonly #stdin: AsyncIterator<Buffer, undefined> = process.stdin[Symbol.asyncIterator]();
  /** The read of stdin that is in progress, which can outlast an attempt. After the end of stdin, it stays set. */
  #reading: Promise<Buffer | undefined> | undefined;
  #readBytes = 0;
  /** The descriptor of the temporary file. An empty input needs no file. */
  #file: number | undefined;
  /** Why the file is incomplete. The attempt that is running can go on, but no later attempt can. */
  #failure: { readonly cause: unknown } | undefined;

  constructor() {
    // A stdin that never closes must not keep this process from exiting.
    (process.stdin as Partial<Socket>).unref?.();
  }

  /**
   * Returns the input for the next attempt, whose abort signal is `signal`.
   * @throws the system error that kept an earlier attempt's input from being saved
   */
  async open(signal: AbortSignal): Promise<CommandInput> {
    if (this.#failure !== undefined) throw this.#failure.cause;
    const pipe = await makePipe();
    let target: Writable | null = null;
    let failure: { readonly cause: unknown } | undefined;
    let releasing: NodeJS.Timeout | undefined;

    const feed = async (stream: Writable): Promise<void> => {
      try {
        await this.#copyTo(stream);
        // The input may have ended only because Ctrl-C killed its producer. Wait for our own signal to be handled, so
        // that the command is stopped instead of taking a truncated input for the whole.
        await pendingSignals();
        if (signal.aborted) return;
      } catch (cause) {
        failure = { cause };
      }
      if (stream.destroyed) return;
      stream.destroy();
      if (pipe !== undefined) releasing = setInterval(releaseOpeners, releaseEveryMs, pipe);
    };

    return {
      descriptor: pipe?.spare ?? 'pipe',
      started(stream) {
        target = pipe === undefined ? stream : new Socket({ fd: pipe.writing, readable: false, writable: true });
        // A command may close its stdin without reading all of it.
        if (target !== null) void feed(target.on('error', () => {}));
      },
      finish() {
        clearInterval(releasing);
        target?.destroy();
        if (pipe !== undefined) for (const descriptor of [pipe.reading, pipe.spare]) fs.closeSync(descriptor);
        if (failure !== undefined) throw failure.cause;
      },
    };
  }

  /** Writes the input from its start, until it ends or `target` is closed. */
  async #copyTo(target: Writable): Promise<void> {
    for (let offset = 0; !target.destroyed;) {
      const chunk = offset < this.#readBytes ? this.#readSaved(offset) : await (this.#reading ??= this.#readAndSave());
      if (chunk === undefined) return;
      offset += chunk.length;
      await new Promise((resolve) => void target.write(chunk, resolve));
    }
  }

  #readSaved(offset: number): Buffer {
    if (this.#failure !== undefined) throw this.#failure.cause;
    const chunk = Buffer.allocUnsafe(chunkBytes);
    return chunk.subarray(0, fs.readSync(this.#file as number, chunk, 0, chunkBytes, offset));
  }

  /** Returns the next chunk of stdin, or undefined at its end. */
  async #readAndSave(): Promise<Buffer | undefined> {
    const { value: chunk } = await this.#stdin.next();
    if (chunk === undefined) return undefined;
    this.#reading = undefined;
    this.#readBytes += chunk.length;
    try {
      if (this.#failure === undefined) {
        this.#file ??= openNameless();
        fs.appendFileSync(this.#file, chunk);
      }
    } catch (cause) {
      this.#failure = { cause };
    }
    return chunk;
  }
}

/**
 * On Linux, a command that opens `/dev/stdin` opens our FIFO anew, which blocks until the FIFO has a writer. Once we
 * have written the whole input, it has none, so this function briefly becomes one.
 */
function releaseOpeners({ reading }: Pipe): void {
  try {
    fs.closeSync(fs.openSync(`/dev/fd/${reading}`, fs.constants.O_WRONLY | fs.constants.O_NONBLOCK));
  } catch {
    // Other systems only duplicate the descriptor, which fails here, but never blocks the command.
  }
}

/** Creates a temporary file and unlinks it immediately, so that it disappears however this process ends. */
function openNameless(): number {
  const folder = fs.mkdtempSync(join(tmpdir(), 'grp-job-'));
  try {
    return fs.openSync(join(folder, 'input'), 'w+', 0o600);
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}
