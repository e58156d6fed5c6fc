import { setTimeout as sleep } from 'node:timers/promises';
import { execFileSync, spawn, spawnSync, type ChildProcess, type SpawnOptions } from 'node:child_process';
import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import type CrossSpawn from 'cross-spawn';
import { cliError } from './errors.ts';
import { exitCodeOfSignal, pendingSignals } from './exit.ts';
import { Daemons, trackDescendants, type RunningProcess } from './descendants.ts';

const isPosix = process.platform !== 'win32';
/**
 * Gets lines with the processes to watch. The last one is empty when they have ended. If this process ends before that, for
 * example by `kill -9`, the watcher ends them. Some shells do not know `kill -- -1`.
 */
const watcher = `targets=; while read -r line; do targets=$line; done; [ -n "$targets" ] || exit
for one in $targets; do kill -TERM $one; done; sleep 2; for one in $targets; do kill -KILL $one; done`;
/**
 * Begins the command only when its watcher knows it, and tells why a command cannot be started. It gets the program, and
 * then the words to run.
 */
const gate = `read -r GRP_GATE <&3 || exit
case $1 in
  */*) [ -x "$1" ] || { if [ -e "$1" ]; then echo EACCES; else echo ENOENT; fi >&3; exit 127; };;
  *) command -v "$1" >/dev/null || { echo ENOENT >&3; exit 127; };;
esac
shift; exec 3>&-; exec "$@"`;

/** How long the last output of a command may take after its end. */
const outputMs = 1_000;
const pollMs = 100;
const surveyMs = 1_000;
/** A process of another user, or one that waits for a disk, can outlast SIGKILL. */
const killedMs = 1_000;

/** A stream of a command: as `spawn` names it, or a descriptor of this process. */
type Stdio = 'inherit' | 'ignore' | 'pipe' | number;

interface GuardedOptions {
  readonly env: Readonly<Record<string, string>>;
  readonly stdio: readonly [stdin: Stdio, stdout: Stdio, stderr: Stdio];
  /**
   * True: the command keeps the terminal, for people who type. Otherwise it gets a process group of its own, and all of
   * this group is stopped.
   */
  readonly keepsTerminal: boolean;
  /**
   * Called once if the command has ended after `stop`, and these descendants still run. With this option, the descendants
   * are surveyed each second. So a worker stays known after it has lost its parent, in any process group and with any title.
   */
  readonly onLeftBehind?: (pids: readonly number[]) => void;
  /**
   * While this returns true, `kill` and `stop` spare the daemons that the surveys have seen, and `exitCode` does not wait
   * for them. If this process is killed, the watcher still ends them.
   */
  readonly sparesDaemons?: () => boolean;
}

/** A command that does not outlive this process, however it ends. */
export interface GuardedCommand {
  readonly child: ChildProcess;
  /** Sends a signal to the command and to all that it has started. Windows has no signals, and ends them at once. */
  readonly kill: (signal: NodeJS.Signals) => void;
  /**
   * Like `kill`, and `exitCode` then waits for all descendants. Without this, a command may leave a daemon.
   * @param graceMs SIGKILL follows after this time (default: never)
   */
  readonly stop: (signal: NodeJS.Signals, graceMs?: number) => void;
  /** The exit code, or at least 128 if a signal has ended the command. @throws GrpError CLI_USAGE if it cannot start */
  readonly exitCode: Promise<number>;
}

/** For the help of a command. @param variable has the fencing token */
export function scanLimitText(variable: string): string {
  return `grp scans for the processes of COMMAND each second, but no scan finds every process. The fencing token in ${variable} protects against the rest, if the resource refuses older tokens.`;
}

export function startGuarded([command = '', ...args]: readonly string[], options: GuardedOptions): GuardedCommand {
  const { env, stdio, keepsTerminal } = options;
  const common = { env: { ...process.env, ...env }, stdio: [...stdio] };
  if (!isPosix) {
    const child = startOnWindows(command, args, common);
    const kill = (): void => endOnWindows(child);
    const stop = (signal: NodeJS.Signals): void => void (isFromTerminal(signal, options) || kill());
    return { child, kill, stop, exitCode: exitCodeOfChild(child, command) };
  }

  const watch = startWatcher();
  const child = startOnPosix(command, args, { ...common, detached: !keepsTerminal });
  const { kill, stop, untilEnded } = guard(child, options, watch);
  const exitCode = exitCodeOfChild(child, command).finally(untilEnded);
  (child.stdio[3] as Socket | undefined)?.write('go\n');
  return { child, kill, stop, exitCode };
}

/** In a terminal, Ctrl-C reaches the command without us. */
function isFromTerminal(signal: NodeJS.Signals, { keepsTerminal }: GuardedOptions): boolean {
  return keepsTerminal && signal === 'SIGINT';
}

function startWatcher(): Socket {
  const watch = spawn('/bin/sh', ['-c', watcher], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
  watch.unref();
  return (watch.stdin as Socket).unref().on('error', () => {}); // a signal may end the shell before it reads
}

function guard(child: ChildProcess, options: GuardedOptions, watch: Socket) {
  const root = (): number | undefined => ((child.exitCode ?? child.signalCode) === null ? child.pid : undefined);
  const group = options.keepsTerminal ? undefined : child.pid;
  const descendants = trackDescendants(root, group, options.env);
  const daemons = new Daemons();
  /** The last signal of `stop`, and the process groups that have got it. */
  let stopping: { readonly signal: NodeJS.Signals; readonly groups: Set<number | undefined> } | undefined;
  let killer: NodeJS.Timeout | undefined;
  let giveUpAt = Infinity;

  /** A negative target is a process group. */
  const targetsOf = (found: readonly RunningProcess[]): readonly number[] => {
    const others = found.filter((one) => one.group !== group).map(({ pid }) => pid);
    return [...new Set([group === undefined ? root() : -group, ...others])].filter((one) => one !== undefined);
  };
  const survey = (isQuick = false): readonly RunningProcess[] => {
    const found = descendants(isQuick);
    watch.write(`${targetsOf(found).join(' ')}\n`);
    return found;
  };
  watch.write(`${targetsOf([]).join(' ')}\n`);
  const unspared = (found: readonly RunningProcess[]): readonly RunningProcess[] =>
    options.sparesDaemons?.() === true ? daemons.exclude(found) : found;
  const surveyWhileRunning = async (): Promise<void> => {
    const found = survey(true);
    if (options.sparesDaemons?.() !== true) return;
    // Ctrl-C may have ended the parent of a worker just before the scan, and we have not handled our own signal yet.
    await pendingSignals();
    if (stopping === undefined) daemons.note(found, root());
  };
  const surveys = options.onLeftBehind && setInterval(() => void surveyWhileRunning(), surveyMs).unref();

  const kill = (signal: NodeJS.Signals): void => {
    // A program that gives its children other groups, as PostgreSQL does, passes signals on in its own way.
    const reachesAll = group === undefined || signal === 'SIGKILL';
    for (const target of targetsOf(reachesAll ? unspared(descendants()) : [])) sendSignal(target, signal);
  };
  const stop = (signal: NodeJS.Signals, graceMs?: number): void => {
    survey(); // before the signal ends a parent
    stopping = { signal, groups: new Set([group]) };
    if (!isFromTerminal(signal, options)) kill(signal);
    if (signal === 'SIGKILL') giveUpAt = performance.now() + killedMs;
    if (graceMs !== undefined) killer ??= setTimeout(stop, graceMs, 'SIGKILL');
  };
  /** Nobody else passes the signal on to an orphan in another group, such as `timeout 1h worker` in a script. */
  const signalOrphans = (left: readonly RunningProcess[], { signal, groups }: NonNullable<typeof stopping>): void => {
    for (const one of left) {
      if (group === undefined || groups.has(one.group) || left.some(({ pid }) => pid === one.parent)) continue;
      groups.add(one.group);
      sendSignal(-one.group, signal);
    }
  };

  const untilEnded = async (): Promise<void> => {
    clearInterval(surveys);
    if (options.keepsTerminal) await pendingSignals();
    for (let polls = 0; performance.now() < giveUpAt; polls++) {
      if (stopping === undefined) break;
      const left = unspared(survey());
      // A process may start another one and end while the list is read, so an empty list is read again.
      if (left.length === 0 && unspared(survey()).length === 0) break;

      signalOrphans(left, stopping);
      if (giveUpAt < Infinity) kill('SIGKILL');
      if (polls === 1) options.onLeftBehind?.(left.map(({ pid }) => pid));
      await sleep(pollMs);
    }
    clearTimeout(killer);
    watch.end('\n');
  };
  return { kill, stop, untilEnded };
}

function exitCodeOfChild(child: ChildProcess, command: string): Promise<number> {
  let problem = '';
  const gateSocket = child.stdio[3] as Socket | undefined;
  gateSocket?.setEncoding('utf8').on('data', (code: string) => (problem += code));
  gateSocket?.on('error', () => {}); // a signal may end the shell before it reads

  return new Promise<number>((resolve, reject) => {
    const cannotStart = (cause: { readonly code?: string; readonly message?: string }): void => {
      const what = `${JSON.stringify(command)} cannot be started: ${cause.code ?? cause.message}.`;
      reject(cliError('CLI_USAGE', { context: { what }, cause }));
    };
    const settle = (code: number | null, signal: NodeJS.Signals | null): void => {
      if (problem !== '') cannotStart({ code: problem.trim() });
      else resolve(code ?? exitCodeOfSignal(signal ?? 'SIGKILL'));
    };
    child.once('error', cannotStart);
    // Something that it has left in the background may keep the output open.
    child.once('exit', (code, signal) => setTimeout(settle, outputMs, code, signal).unref());
    child.once('close', settle); // now all of its output is there
  });
}

/** A shell may drop a variable such as `spring.profiles.active`, and it sets some others itself. */
function survivesShell(name: string): boolean {
  return /^[A-Za-z_]\w*$/.test(name) && !/^(?:IFS|LINENO|OPTIND|PPID|PS[124]|RANDOM)$/.test(name);
}

function startOnPosix(
  command: string,
  args: readonly string[],
  options: Omit<SpawnOptions, 'stdio'> & { readonly stdio: Stdio[] },
): ChildProcess {
  const { env, restore } = packed(options.env ?? {});
  // `env` takes a program with `=` for a variable. Without the gate, the watcher learns of the command just after its start.
  if (restore.length > 0 && (command.includes('=') || !canRestore())) return spawn(command, args, options);

  const words = ['-c', gate, 'sh', command, ...restore, command, ...args];
  return spawn('/bin/sh', words, { ...options, env, stdio: [...options.stdio, 'pipe'] });
}

/**
 * An environment that survives the shell of the gate, and the words before a command that restore the given one. `a.b=1`
 * travels as `GRP_PACKED_0=a.b=1`. `env -S` expands that variable itself, so no value is in the arguments of a process.
 */
function packed(given: NodeJS.ProcessEnv): { readonly env: NodeJS.ProcessEnv; readonly restore: readonly string[] } {
  const all = Object.entries(given);
  const carriers = all
    .filter(([name]) => !survivesShell(name))
    .map((pair, at) => [`GRP_PACKED_${at}`, pair.join('=')] as const);
  if (carriers.length === 0) return { env: given, restore: [] };

  const words = [...carriers.map(([name]) => `-u ${name}`), '--', ...carriers.map(([name]) => `\${${name}}`)];
  return {
    env: Object.fromEntries([...all.filter(([name]) => survivesShell(name)), ...carriers]),
    restore: [envProgram, '-S', words.join(' ')],
  };
}

const envProgram = '/usr/bin/env';

/** The `env` of BusyBox has no `-S`. */
function canRestore(): boolean {
  const { env, restore } = packed({ 'a.b': 'c d' });
  const { status, stdout } = spawnSync(envProgram, restore.slice(1), { env, encoding: 'utf8' });
  return status === 0 && stdout.split('\n').includes('a.b=c d');
}

/** With these words, `cmd` removes the outer quotes of the next one, and runs the rest as a person has typed it. */
const cmdWords = ['cmd', '/d', '/s', '/c'];

/** The command that runs a line of the system's shell. */
export const shell = (line: string): readonly string[] =>
  isPosix ? ['/bin/sh', '-c', line] : [...cmdWords, `"${line}"`];

/** cross-spawn finds `.cmd` files, such as `npm`, and quotes their arguments for `cmd`. */
function startOnWindows(command: string, args: readonly string[], options: SpawnOptions): ChildProcess {
  const isLine = [command, ...args.slice(0, -1)].join(' ') === cmdWords.join(' ') && /^".*"$/s.test(args.at(-1) ?? '');
  if (isLine) return spawn(command, args, { ...options, windowsVerbatimArguments: true });
  // An import would load its eleven modules for every command of kv, on every system.
  const crossSpawn = createRequire(import.meta.url)('cross-spawn') as typeof CrossSpawn;
  return crossSpawn(command, args, options);
}

function endOnWindows(child: ChildProcess): void {
  // Windows soon gives the id of an ended process to another one.
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  try {
    execFileSync('taskkill', ['/pid', String(child.pid), '/t', '/f'], { stdio: 'ignore', windowsHide: true });
  } catch {
    child.kill();
  }
}

function sendSignal(pid: number, signal: NodeJS.Signals): void {
  if (Math.abs(pid) <= 1) return; // 0 would be our own group, and -1 every process
  try {
    process.kill(pid, signal);
  } catch {
    // It has already ended.
  }
}
