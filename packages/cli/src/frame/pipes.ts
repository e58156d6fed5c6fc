// What happens if the reader of a pipe ends first, as in `grp … | head`. The rest of the output is dropped, and the command
// finishes with its true exit code. Only a command whose remaining work is to print stops early.
import { withResolvers } from '@grp/core/compat';

/** These commands only print, and may do so for long. The same holds for each command with `--watch`. */
const printingCommands: ReadonlySet<string> = new Set([
  'bench',
  'chat:history',
  'chat:watch',
  'cluster:logs',
  'dfs:ls',
  'gms:tail',
  'gms:workers',
  'kv:watch',
  'lab:maelstrom',
  'node:events',
  'raft:log',
  'sim:run',
  'swim:events',
]);

const closing = withResolvers<void>();
let isOnlyPrinting = false;

/** Resolves when a write finds that stdout has no reader. */
export const outputClosed: Promise<void> = closing.promise;

/** Call this before a command runs. */
export function guardPipes(): void {
  if (process.stdout.listeners('error').includes(onOutputError)) return;
  process.stdout.prependListener('error', onOutputError);
  process.stderr.prependListener('error', () => {}); // there is no place to report it
}

/** While this is true, the process ends as soon as a write finds that stdout has no reader. */
export function setOnlyPrinting(value: boolean): void {
  isOnlyPrinting = value;
}

/** Whether the command `id` has no other work than its output. A conversation first sends the lines of a pipe or file. */
export function onlyPrints(id: string, flags: Readonly<Record<string, unknown>>): boolean {
  if (id === 'messenger' || flags['talk'] === true) return process.stdin.isTTY;
  return printingCommands.has(id) || flags['watch'] === true;
}

function onOutputError(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EPIPE') return;
  if (isOnlyPrinting) process.exit();
  closing.resolve();
}
