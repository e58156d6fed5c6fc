// Finds the processes that a command has started, also after the command itself has ended.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';

/** A process that has not ended. */
export interface RunningProcess {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** Its start time, which distinguishes it from a later process with the same id. */
  readonly start: string;
}

const hasProc = process.platform === 'linux';

/**
 * Returns a function that lists a command and its descendants. With `isQuick`, it does not read the processes again that were
 * unrelated the last time. It then misses a descendant that has got the id of one of them since.
 *
 * An orphan gets another parent, so three kinds of process count, each with its children: those that were listed before,
 * those in the command's own process group, and those in our group that have the command's variables. For example, Ctrl-C
 * ends a start script before we can look. Its worker has the variables, but the `tee` behind grp has not.
 * @param root returns the id of the command while it runs
 * @param group undefined: the command is in our process group
 */
export function trackDescendants(
  root: () => number | undefined,
  group: number | undefined,
  variables: Readonly<Record<string, string>>,
): (isQuick?: boolean) => readonly RunningProcess[] {
  let known = new Map<number, string>();
  let unrelated = new Set<number>();
  return (isQuick = false) => {
    const { all, ids } = listProcesses(isQuick ? unrelated : new Set());
    const ownGroup = all.find(({ pid }) => pid === process.pid)?.group;
    const belongs = (one: RunningProcess): boolean => {
      if (one.pid === root() || known.get(one.pid) === one.start) return true;
      if (group !== undefined) return one.group === group;
      return one.group === ownGroup && hasVariables(one.pid, variables);
    };

    const found = new Set(all.filter(belongs));
    // The set grows while it is read.
    for (const { pid } of found) for (const one of all) if (one.parent === pid) found.add(one);
    known = new Map([...found].map(({ pid, start }) => [pid, start]));
    unrelated = new Set(ids.filter((pid) => pid !== process.pid && !known.has(pid)));
    return [...found];
  };
}

/** `ids` also has the skipped processes. `all` leaves out zombies, because the first process of a container may never collect them. */
function listProcesses(skipped: ReadonlySet<number>): {
  readonly all: readonly RunningProcess[];
  readonly ids: readonly number[];
} {
  const lines = hasProc
    ? orEmpty(() => readdirSync('/proc').join('\n'))
    : ps('-A', '-o', 'pid=,stat=,ppid=,pgid=,lstart=');
  const rows = lines.split('\n').filter((line) => /^\s*\d/.test(line));
  const all = rows.flatMap((row) => {
    if (skipped.has(idOf(row))) return [];
    const [pid, state = 'X', parent, group, ...start] = (hasProc ? rowOfProc(row) : row).trim().split(/\s+/);
    if (/^[ZXx]/.test(state)) return [];
    return { pid: Number(pid), parent: Number(parent), group: Number(group), start: start.join(' ') };
  });
  return { all, ids: rows.map(idOf) };
}

const idOf = (row: string): number => Number.parseInt(row, 10);

/** The same row as `ps` prints, which many containers lack. See proc(5). */
function rowOfProc(pid: string): string {
  const line = orEmpty(() => readFileSync(`/proc/${pid}/stat`, 'latin1'));
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  return [pid, ...fields.slice(0, 3), fields[19]].join(' ');
}

function hasVariables(pid: number, variables: Readonly<Record<string, string>>): boolean {
  // Variables that we have ourselves are no sign of the command.
  const signs = Object.entries(variables);
  if (signs.every(([name, value]) => process.env[name] === value)) return false;

  const text = hasProc ? orEmpty(() => readFileSync(`/proc/${pid}/environ`, 'utf8')) : ps('-wwE', '-p', String(pid));
  const words = ` ${text.trimEnd().replaceAll('\0', ' ')} `;
  return signs.every(([name, value]) => words.includes(` ${name}=${value} `));
}

function ps(...args: readonly string[]): string {
  return orEmpty(() => execFileSync('ps', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }));
}

function orEmpty(read: () => string): string {
  try {
    return read();
  } catch {
    return ''; // the process has ended, or belongs to another user
  }
}
