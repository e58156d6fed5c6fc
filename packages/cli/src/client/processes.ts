// Inspects and signals processes that are not children of this one, such as the nodes of a local cluster.
//
// The system can reuse the id of a process that has ended. A `ProcessMark` therefore also has its start time, and
// `isAlive` and `sendSignal` compare that first.
import { readFileSync } from 'node:fs';

/** Identifies a process. The start time distinguishes it from a later process that reuses its id. */
export interface ProcessMark {
  readonly pid: number;
  /** The start time of the process, in kernel clock ticks since boot. Null if the system does not report it. */
  readonly startTicks: number | null;
}

interface ProcessState {
  readonly startTicks: number | null;
  /** Stopped by SIGSTOP. */
  readonly paused: boolean;
}

/**
 * Returns the state of a process, or undefined if it does not exist or has exited. Without /proc (macOS, Windows), only
 * its existence is known, and `paused` is always false.
 */
export function lookUp(pid: number): ProcessState | undefined {
  if (pid <= 0) return undefined; // `kill` would interpret these ids as process groups
  let line: string;
  try {
    line = readFileSync(`/proc/${pid}/stat`, 'latin1');
  } catch {
    if (process.platform === 'linux') return undefined;
    return exists(pid) ? { startTicks: null, paused: false } : undefined;
  }
  return parseStat(line);
}

/** Parses /proc/PID/stat, see proc(5). Returns undefined for a zombie, a dead process or an invalid line. */
export function parseStat(line: string): ProcessState | undefined {
  // The process name is in parentheses, and may itself contain spaces and parentheses.
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  const [state] = fields;
  const startTicks = Number(fields[19]); // field 22 of the line
  if (state === undefined || Number.isNaN(startTicks) || ['Z', 'X', 'x'].includes(state)) return undefined;
  return { startTicks, paused: state === 'T' || state === 't' };
}

/** Whether the process is still running. Returns false if a different process has reused its id. */
export function isAlive(mark: ProcessMark): boolean {
  const running = lookUp(mark.pid);
  if (running === undefined) return false;
  if (mark.startTicks !== null && running.startTicks !== null) return running.startTicks === mark.startTicks;
  // Without start times, check that the process looks like a node. Its command line names `node-main` at first, and
  // becomes "grp node n1" once the node has set its process title.
  return /^grp node n\d+\b|[/\\]node-main\.[jt]s"? .*options\.json/.test(readCommandLine(mark.pid));
}

/** The command line of a process; empty if the system does not report it. */
function readCommandLine(pid: number): string {
  const query = `(Get-CimInstance Win32_Process -Filter 'ProcessId=${pid}').CommandLine`;
  const [program, ...args]: [string, ...string[]] =
    process.platform === 'win32'
      ? ['powershell', '-NoProfile', '-Command', query]
      : ['ps', '-ww', '-o', 'command=', '-p', String(pid)];
  try {
    if (process.platform === 'linux') return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
    const { execFileSync } = process.getBuiltinModule('node:child_process');
    return execFileSync(program, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  } catch {
    return '';
  }
}

/** Sends a signal to the process. Returns false if the process has exited or the signal cannot be sent. */
export function sendSignal(mark: ProcessMark, signal: NodeJS.Signals): boolean {
  if (!isAlive(mark)) return false;
  try {
    process.kill(mark.pid, signal);
    return true;
  } catch {
    return false;
  }
}

function exists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (cause) {
    return (cause as NodeJS.ErrnoException).code === 'EPERM';
  }
}
