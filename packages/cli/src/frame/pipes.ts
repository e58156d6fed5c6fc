// What happens if stdout takes no more. The rest of the output is dropped, and only a command whose remaining work is to
// print stops early. If a reader has ended, as in `grp … | head`, the exit code stays. If a disk is full, the command fails.
import { writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { exitCodes, problemOf } from '@grp/core';
import { withResolvers } from '@grp/core/compat';

const closing = withResolvers<void>();
let isOnlyPrinting = false;
let hasFailed = false;

/** Resolves when a write finds that stdout takes no more. */
export const outputClosed: Promise<void> = closing.promise;

/** Call this before a command runs, and the returned function after it. That says whether a write has failed. */
export function guardOutput(): () => boolean {
  const { stdout, stderr } = process;
  if (!stdout.listeners('error').includes(onOutputError)) {
    stdout.prependListener('error', onOutputError);
    stderr.prependListener('error', () => {}); // there is no place to report it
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

/** True for a file or a device, and false for a pipe or a terminal. */
export function isOutputFile(): boolean {
  return process.stdout.fd === 1 && !(process.stdout instanceof Socket);
}

/** Node.js writes to such a stdout once, and ignores how many bytes the system has taken. */
function writeWhole(bytes: Buffer, _encoding: string, done: () => void): void {
  try {
    if (!hasFailed) writeFileSync(1, bytes);
  } catch (cause) {
    failOutput(problemOf(cause));
  }
  done();
}

/** Reports that a part of the output is lost. */
export function failOutput(problem: string): void {
  hasFailed = true;
  process.stderr.write(`grp: The output is incomplete, because stdout cannot be written: ${problem}.\n`);
  if (isOnlyPrinting) process.exit(exitCodes.failure);
  closing.resolve();
}

/** While this is true, the process ends as soon as a write finds that stdout takes no more. */
export function setOnlyPrinting(value: boolean): void {
  isOnlyPrinting = value;
}

function onOutputError(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EPIPE') return;
  if (isOnlyPrinting) process.exit();
  closing.resolve();
}
