import { execFileSync, spawn, spawnSync, type ChildProcess, type SpawnOptions } from 'node:child_process';
import type { Socket } from 'node:net';
import spawnOnWindows from 'cross-spawn';
import { cliError } from './errors.ts';
import { exitCodeOfSignal } from './exit.ts';

const isPosix = process.platform !== 'win32';
/**
 * Gets the process to watch, and then a line when that one has ended. If this process ends without a word, for example by
 * `kill -9`, the watcher ends the command. Some shells do not know `kill -- -1`.
 */
const watcher = 'read -r target || exit; read -r end && exit; kill -TERM "$target"; sleep 2; kill -KILL "$target"';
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
}

/** A command that does not outlive this process, however it ends. */
export interface GuardedCommand {
  readonly child: ChildProcess;
  /** Sends a signal to the command and to all that it has started. Windows has no signals, and ends them at once. */
  readonly kill: (signal: NodeJS.Signals) => void;
  /** The exit code, or at least 128 if a signal has ended the command. @throws GrpError CLI_USAGE if it cannot start */
  readonly exitCode: Promise<number>;
}

export function startGuarded(
  [command = '', ...args]: readonly string[],
  { env, stdio, keepsTerminal }: GuardedOptions,
): GuardedCommand {
  const detached = isPosix && !keepsTerminal;
  const options = { env: { ...process.env, ...env }, detached };
  const watch = isPosix
    ? spawn('/bin/sh', ['-c', watcher], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] })
    : undefined;
  const child = isPosix
    ? startOnPosix(command, args, { ...options, stdio: [...stdio] })
    : startOnWindows(command, args, { ...options, stdio: [...stdio] });
  const target = detached ? -(child.pid ?? 0) : (child.pid ?? 0);
  const start = child.stdio[3] as Socket | undefined;
  let problem = '';
  start?.setEncoding('utf8').on('data', (code: string) => (problem += code));
  // A signal may end the shells before they read.
  for (const stream of [start, watch?.stdin]) stream?.on('error', () => {});
  if (child.pid === undefined) watch?.stdin?.end();
  else watch?.stdin?.write(`${target}\n`);
  start?.write('go\n');
  const exitCode = new Promise<number>((resolve, reject) => {
    const cannotStart = (cause: { readonly code?: string; readonly message?: string }): void => {
      const what = `${JSON.stringify(command)} cannot be started: ${cause.code ?? cause.message}.`;
      reject(cliError('CLI_USAGE', { context: { what }, cause }));
    };
    child.once('error', cannotStart);
    const settle = (code: number | null, signal: NodeJS.Signals | null): void => {
      if (problem !== '') cannotStart({ code: problem.trim() });
      else resolve(code ?? exitCodeOfSignal(signal ?? 'SIGKILL'));
    };
    child.once('exit', (code, signal) => {
      watch?.stdin?.end('end\n');
      // Something that it has left in the background may keep the output open.
      setTimeout(() => settle(code, signal), outputMs).unref();
    });
    child.once('close', settle); // now all of its output is there
  });
  watch?.unref();
  (watch?.stdin as Socket | undefined)?.unref();
  return {
    child,
    kill(signal) {
      if (!isPosix) return endOnWindows(child);
      for (const pid of detached ? [target] : withDescendants(target)) sendSignal(pid, signal);
    },
    exitCode,
  };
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
  return isLine
    ? spawn(command, args, { ...options, windowsVerbatimArguments: true })
    : spawnOnWindows(command, args, options);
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
  if (pid === 0) return; // this would be our own group
  try {
    process.kill(pid, signal);
  } catch {
    // It has already ended.
  }
}

/** A process and all that it has started, itself last. */
function withDescendants(pid: number): readonly number[] {
  if (pid === 0) return [pid];
  let pairs: readonly (readonly number[])[] = [];
  try {
    const list = execFileSync('ps', ['-A', '-o', 'pid=,ppid='], { encoding: 'utf8' });
    pairs = list.split('\n').map((line) => line.trim().split(/\s+/).map(Number));
  } catch {
    // Without `ps`, only the process itself is known.
  }
  const found = [pid];
  // The list grows while it is read.
  for (const parent of found) for (const [id = 0, from] of pairs) if (from === parent) found.push(id);
  return found.toReversed();
}
