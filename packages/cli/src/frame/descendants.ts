// Finds the processes that a command has started, also after the command itself has ended.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';

/** A process that has not ended. */
export interface RunningProcess {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** The id of its session. Without `/proc`, this is known only for the leader of a session. */
  readonly session: number | undefined;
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

    const found = withDescendants(all.filter(belongs), all);
    known = startTimes(found);
    unrelated = new Set(ids.filter((pid) => pid !== process.pid && !known.has(pid)));
    return found;
  };
}

/**
 * Remembers which processes of a command are daemons. A daemon runs in a different session from the command and has no
 * parent in the command, like a server after `pg_ctl start` has returned. Its descendants are treated as daemons, too.
 */
export class Daemons {
  #known = new Map<number, string>();

  /**
   * Adds the daemons of a scan. The scan must be from before any stop, because a signal that ends a script makes its
   * workers look like daemons.
   * @param found the command and its descendants
   */
  note(found: readonly RunningProcess[], root: number | undefined): void {
    const command = found.find(({ pid }) => pid === root);
    if (command === undefined) return;

    const ids = new Set(found.map(({ pid }) => pid));
    const isDetached = ({ session, parent }: RunningProcess): boolean =>
      session !== undefined && session !== command.session && !ids.has(parent);
    const daemons = found.filter((one) => isDetached(one) || this.#has(one));
    this.#known = startTimes(withDescendants(daemons, found));
  }

  /** Returns the processes of a scan that are neither daemons nor descendants of a daemon. */
  exclude(found: readonly RunningProcess[]): readonly RunningProcess[] {
    const daemons = found.filter((one) => this.#has(one));
    this.#known = startTimes(withDescendants(daemons, found));
    return found.filter((one) => !this.#has(one));
  }

  #has({ pid, start }: RunningProcess): boolean {
    return this.#known.get(pid) === start;
  }
}

function withDescendants(parents: readonly RunningProcess[], all: readonly RunningProcess[]): RunningProcess[] {
  const found = new Set(parents);
  // The set grows while it is read.
  for (const { pid } of found) for (const one of all) if (one.parent === pid) found.add(one);
  return [...found];
}

function startTimes(processes: readonly RunningProcess[]): Map<number, string> {
  return new Map(processes.map(({ pid, start }) => [pid, start]));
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
    const [pid, state = 'X', parent, group, session, ...start] = hasProc ? fieldsOfProc(row) : fieldsOfPs(row);
    if (/^[ZXx]/.test(state)) return [];
    return {
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      session: session === undefined ? undefined : Number(session),
      start: start.join(' '),
    };
  });
  return { all, ids: rows.map(idOf) };
}

const idOf = (row: string): number => Number.parseInt(row, 10);

/** The id of a process, its state, parent, group and session, and then the words of its start time. */
type Fields = readonly (string | undefined)[];

/** Reads `/proc`, because many containers lack `ps`. See proc(5). */
function fieldsOfProc(pid: string): Fields {
  const line = orEmpty(() => readFileSync(`/proc/${pid}/stat`, 'latin1'));
  if (line === '') return [pid];
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  return [pid, ...fields.slice(0, 4), fields[19]];
}

/** The `ps` of macOS cannot print the id of a session, but the state of a session's leader contains an `s`. */
function fieldsOfPs(row: string): Fields {
  const [pid, state, parent, group, ...start] = row.trim().split(/\s+/);
  return [pid, state, parent, group, state?.includes('s') === true ? pid : undefined, ...start];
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
