// Tries whether the state in a backup loads. A child process does it, because a full heap ends a process.
import { execFile, type ExecFileException } from 'node:child_process';
import { promisify } from 'node:util';
import { ownThreadOptions } from '@grp/core/edge';
import type { LoadVerdict } from '@grp/host/recovery';
import { readFreeMemory } from '@grp/storage/internal';
import { loaderEntry } from '../../entry.ts';
import { cliError } from '../../frame/errors.ts';

/** Why a state cannot be loaded here. This says nothing about the backup. */
export type SkipReason = NonNullable<LoadVerdict['skipped']> | 'no-process';

/** The result of the child process. Empty: the state has loaded. */
interface Verdict {
  readonly skipped?: SkipReason;
  readonly problem?: string;
}

const mebibyte = 1_048_576;
/** The rest of the free memory stays for the nodes of this host. */
const usedShare = 0.75;
/** Node.js itself, young objects, and pieces of the file. */
const processBytes = 128 * mebibyte;
const heapBytesMin = 32 * mebibyte;

interface Loading {
  /** The size of the file. */
  readonly bytes: number;
  readonly signal: AbortSignal;
  readonly freeBytes?: number;
}

/**
 * Loads the backup of a Raft group, whose checksums are right. Undefined: it has loaded.
 * @throws GrpError BACKUP_UNLOADABLE
 */
export async function loadState(
  file: string,
  { bytes, signal, freeBytes = readFreeMemory() }: Loading,
): Promise<SkipReason | undefined> {
  // Long values lie outside the heap, and need about as much memory as in the file.
  const heapBytes = usedShare * freeBytes - processBytes - bytes;
  if (heapBytes < heapBytesMin) return 'memory';

  const { skipped, problem } = await runLoader(file, heapBytes, signal);
  if (problem === undefined) return skipped;
  throw cliError('BACKUP_UNLOADABLE', { context: { file, problem: problem.replace(/\.$/, '') } });
}

async function runLoader(file: string, heapBytes: number, signal: AbortSignal): Promise<Verdict> {
  const { env } = ownThreadOptions(); // without preloaded modules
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
  // V8 aborts at its heap limit, which is exit code 134 on Windows. The kernel kills.
  if (signal === 'SIGABRT' || signal === 'SIGKILL' || code === 134) return { skipped: 'memory' };
  if (syscall?.startsWith('spawn') === true || code === 'ERR_ACCESS_DENIED') return { skipped: 'no-process' };
  return { problem: `the process that loads it has failed: ${signal ?? message}` };
}
