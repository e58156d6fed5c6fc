// Handles a stdout that no longer accepts output. There are two cases:
// - The reader of a pipe has exited, as in `grp … | head`. This is not an error, and does not change the exit code.
// - A write to a file fails, for example because the disk is full. This is reported, and the command fails.
//
// In both cases, the rest of the output is dropped. A command that has nothing left to do but print exits immediately.
// Other commands carry on, so that their work is not left half done.
import { writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { exitCodes, problemOf, withResolvers } from '@grp/core/internal';

const closing = withResolvers<void>();
let isOnlyPrinting = false;
let hasFailed = false;

/** Resolves when a write finds that stdout no longer accepts output. */
export const outputClosed: Promise<void> = closing.promise;

/**
 * Starts watching stdout. Call it before a command runs, and call the returned function afterwards. That function
 * returns true if output was lost to a failed write.
 */
export function guardOutput(): () => boolean {
  const { stdout, stderr } = process;
  if (!stdout.listeners('error').includes(onOutputError)) {
    stdout.prependListener('error', onOutputError);
    stderr.prependListener('error', () => {}); // there is nowhere to report an error on stderr
  }
  const before: unknown = Reflect.get(stdout, '_write');
  if (!isOutputFile() || before === writeWhole) return () => hasFailed;

  hasFailed = false;
  Reflect.set(stdout, '_write', writeWhole);
  return () => {
    Reflect.set(stdout, '_write', before);
    return hasFailed;
  };
}

/** Whether stdout is a file or a device, as opposed to a pipe or a terminal. */
export function isOutputFile(): boolean {
  return process.stdout.fd === 1 && !(process.stdout instanceof Socket);
}

/**
 * Replaces `_write` of a stdout that is a file. Node.js makes a single system call and ignores a partial write, which
 * would silently truncate the output on a full disk. `writeFileSync` writes everything or throws.
 */
function writeWhole(bytes: Buffer, _encoding: string, done: () => void): void {
  try {
    if (!hasFailed) writeFileSync(1, bytes);
  } catch (cause) {
    failOutput(problemOf(cause));
  }
  done();
}

/** Reports on stderr that some output was lost, and makes the command fail. */
export function failOutput(problem: string): void {
  hasFailed = true;
  process.stderr.write(`grp: The output is incomplete, because stdout cannot be written: ${problem}.\n`);
  if (isOnlyPrinting) process.exit(exitCodes.failure);
  closing.resolve();
}

/** Sets whether the process should exit as soon as a write finds that stdout no longer accepts output. */
export function setOnlyPrinting(value: boolean): void {
  isOnlyPrinting = value;
}

function onOutputError(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EPIPE') return;
  if (isOnlyPrinting) process.exit();
  closing.resolve();
}
