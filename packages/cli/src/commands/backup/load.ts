// Checks that the state in the backup of a Raft group can be loaded, which correct checksums alone do not prove. The
// state is loaded in a child process (load-main.ts), because running out of heap would kill the command itself.
import { execFile, type ExecFileException } from 'node:child_process';
import { promisify } from 'node:util';
import { ownThreadOptions } from '@grp/core/internal';
import type { LoadVerdict } from '@grp/host/internal/recovery';
import { readFreeMemory } from '@grp/storage/internal/node';
import { loaderEntry } from '../../entry.ts';
import { cliError } from '../../frame/errors.ts';

/** Why a state could not be checked on this host. It does not mean that the backup is bad. */
export type SkipReason = NonNullable<LoadVerdict['skipped']> | 'no-process';

/** The result of the child process. If neither field is set, the state has loaded. */
interface Verdict {
  readonly skipped?: SkipReason;
  readonly problem?: string;
}

const mebibyte = 1_048_576;
/** The share of the free memory that the child may use. The rest is left for the nodes on this host. */
const usedShare = 0.75;
/** The memory that the child needs for Node.js itself, V8's young generation and the chunks that it is reading. */
const processBytes = 128 * mebibyte;
const heapBytesMin = 32 * mebibyte;

interface Loading {
  /** The size of the file. */
  readonly bytes: number;
  readonly signal: AbortSignal;
  readonly freeBytes?: number;
}

/**
 * Tries to load the backup of a Raft group, whose checksums the caller has already verified. Returns undefined on
 * success, or the reason why the check was skipped.
 * @throws GrpError BACKUP_UNLOADABLE
 */
export async function loadState(
  file: string,
  { bytes, signal, freeBytes = readFreeMemory() }: Loading,
): Promise<SkipReason | undefined> {
  // Subtract the file's size, because long values are stored outside the heap and take about as much space there.
  const heapBytes = usedShare * freeBytes - processBytes - bytes;
  if (heapBytes < heapBytesMin) return 'memory';

  const { skipped, problem } = await runLoader(file, heapBytes, signal);
  if (problem === undefined) return skipped;
  throw cliError('BACKUP_UNLOADABLE', { context: { file, problem: problem.replace(/\.$/, '') } });
}

async function runLoader(file: string, heapBytes: number, signal: AbortSignal): Promise<Verdict> {
  const { env } = ownThreadOptions(); // keeps the child from loading this process's preloaded modules
  const heap = [`--max-old-space-size=${Math.floor(heapBytes / mebibyte)}`, '--max-semi-space-size=8'];
  try {
    const { stdout } = await promisify(execFile)(process.execPath, [...heap, ...loaderEntry(), file], { env, signal });
    return JSON.parse(stdout.trim().split('\n').at(-1) ?? '') as Verdict;
  } catch (cause) {
    signal.throwIfAborted();
    return verdictOfFailure(cause as ExecFileException);
  }
}

function verdictOfFailure({ code, signal, syscall, message }: ExecFileException): Verdict {
  // At its heap limit, V8 aborts with SIGABRT, or with exit code 134 on Windows. The kernel's OOM killer sends SIGKILL.
  if (signal === 'SIGABRT' || signal === 'SIGKILL' || code === 134) return { skipped: 'memory' };
  if (syscall?.startsWith('spawn') === true || code === 'ERR_ACCESS_DENIED') return { skipped: 'no-process' };
  return { problem: `the process that loads it has failed: ${signal ?? message}` };
}
