// How every soak starts the processes of its cluster, waits for them, and ends them.
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { until } from './until.ts';

type Flags = Readonly<Record<string, string | number | undefined>>;

export interface ProcessOptions {
  /** The file to which the output is appended. */
  readonly log: string;
  /** Default: into the log. */
  readonly stdout?: 'pipe' | 'ignore';
  /** It gets a channel for messages. */
  readonly hasChannel?: boolean;
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv | undefined;
}

/** Node.js, with the options of this process. */
export const nodeCommand: readonly string[] = [process.execPath, ...process.execArgv];

const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/** Leaves out the flags without a value. */
export function flagWords(flags: Flags): readonly string[] {
  return Object.entries(flags).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}`, String(value)]));
}

/** The arguments of `grp` that start a node. */
export function nodeStart(flags: Flags): readonly string[] {
  return ['node', 'start', ...flagWords(flags)];
}

/** Starts a program, which ends with this process at the latest. */
export function startProcess([program = '', ...args]: readonly string[], options: ProcessOptions): ChildProcess {
  const { stdout, hasChannel = false, cwd, env } = options;
  const log = openSync(options.log, 'a');
  const channel = hasChannel ? (['ipc'] as const) : [];
  const child = spawn(program, args, { stdio: ['ignore', stdout ?? log, log, ...channel], cwd, env });
  closeSync(log);
  running.add(child);
  return child.once('exit', () => running.delete(child));
}

export function isRunning(child: ChildProcess | undefined): boolean {
  return child?.exitCode === null && child.signalCode === null;
}

/** Resolves when the process has ended, also if it had before. */
export async function stopProcess(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  if (child === undefined || !isRunning(child)) return;
  child.kill(signal);
  await once(child, 'exit');
}

/** Waits for the node with this HTTP API. @throws Error if its process ends */
export async function untilReady(child: ChildProcess | undefined, url: string, timeoutMs: number): Promise<void> {
  const isReady = async (): Promise<boolean> => {
    if (!isRunning(child)) throw new Error(`The node at ${url} has ended with ${child?.exitCode ?? child?.signalCode}`);
    return (await fetch(`${url}/readyz`).catch(() => undefined))?.ok === true;
  };
  await until(isReady, `${url} is ready`, timeoutMs);
}
