import { fork, spawn, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';

/** The arguments with which Node.js runs `grp`, as `scripts/vitest/test-run.ts` has chosen them. */
export const grpArgs = JSON.parse(process.env['TEST_GRP'] ?? '[]') as readonly string[];
/** The words that start `grp`. */
export const grpCommand = [process.execPath, ...grpArgs];

/** A `grp` process. */
export interface GrpProcess {
  readonly child: ChildProcess;
  readonly stdout: () => string;
  readonly stderr: () => string;
  /** Resolves when stdout has a line that matches. @throws Error when the process ends first */
  readonly line: (pattern: RegExp) => Promise<string>;
  /** The exit code, or the signal's name. */
  readonly ended: Promise<number | NodeJS.Signals>;
}

/** Starts one command line in a process of its own. */
export function startGrp(argv: readonly string[], environment: NodeJS.ProcessEnv = {}, cwd?: string): GrpProcess {
  return startProcess([...grpCommand, ...argv], environment, cwd);
}

/** Like `startGrp`, for any program. */
export function startProcess(words: readonly string[], environment: NodeJS.ProcessEnv = {}, cwd?: string): GrpProcess {
  const [command = '', ...args] = words;
  const child = spawn(command, args, {
    cwd,
    env: { ...process.env, ...environment },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let stdout = '';
  let stderr = '';
  const waiting = new Set<() => void>();
  child.stdout.on('data', (chunk: Buffer) => {
    stdout += chunk.toString('utf8');
    for (const poll of waiting) poll();
  });
  child.stderr.on('data', (chunk: Buffer) => void (stderr += chunk.toString('utf8')));
  const ended = new Promise<number | NodeJS.Signals>((resolve) => {
    child.once('close', (code, signal) => resolve(code ?? (signal as NodeJS.Signals)));
  });
  return {
    child,
    ended,
    stdout: () => stdout,
    stderr: () => stderr,
    line: (pattern) =>
      new Promise((resolve, reject) => {
        const poll = (): void => {
          const found = stdout.split('\n').find((line) => pattern.test(line));
          if (found === undefined) return;
          waiting.delete(poll);
          resolve(found);
        };
        waiting.add(poll);
        poll();
        void ended.then((code) =>
          reject(new Error(`ended with ${code} before ${String(pattern)}: ${stdout}${stderr}`)),
        );
      }),
  };
}

interface Result {
  readonly code: number | NodeJS.Signals;
  readonly stdout: string;
  readonly stderr: string;
}

/** Processes that wait for a command line. */
const idle: ChildProcess[] = [];
const program = fileURLToPath(new URL('warm-grp.ts', import.meta.url));

function startWarm(): ChildProcess {
  const child = fork(program, {
    execArgv: grpArgs.slice(0, -1),
    env: { ...process.env, GRP_JSON: '1' },
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  child.unref();
  child.channel?.unref();
  return child;
}

/** Runs one command line to its end, its documents parsed. */
export async function runGrp(
  ...argv: readonly string[]
): Promise<{ code: number | NodeJS.Signals; documents: Record<string, unknown>[]; stderr: string }> {
  const child = idle.pop() ?? startWarm();
  const { code, stdout, stderr } = await new Promise<Result>((resolve) => {
    const onEnd = (ended: number | null, signal: NodeJS.Signals | null): void =>
      resolve({ code: ended ?? signal ?? 'SIGKILL', stdout: '', stderr: 'the process has ended' });
    child.once('exit', onEnd);
    child.once('message', (result: Result) => {
      child.off('exit', onEnd);
      idle.push(child);
      resolve(result);
    });
    child.send(argv);
  });
  const lines = stdout.split('\n').filter((line) => line !== '');
  return { code, documents: lines.map((line) => JSON.parse(line) as Record<string, unknown>), stderr };
}
