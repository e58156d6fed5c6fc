import { execFile, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const root = fileURLToPath(new URL('../../../..', import.meta.url));

const sources = '["--conditions=@grp/source","--disable-warning=ExperimentalWarning","packages/cli/bin/dev.ts"]';
/** The arguments with which Node.js runs `grp`: the installed one in a run of all tests, and else the sources. */
export const grpArgs = JSON.parse(process.env['TEST_GRP'] ?? sources) as readonly string[];

/** Runs a command of grp; its document. */
export async function grp(...argv: readonly string[]): Promise<Record<string, unknown>> {
  const { stdout } = await promisify(execFile)(process.execPath, [...grpArgs, ...argv, '--json'], { cwd: root });
  return JSON.parse(stdout.trim().split('\n').at(-1) ?? '{}') as Record<string, unknown>;
}

/** Starts one node in a process of its own; resolves when it serves. */
export async function startNode(
  ...argv: readonly string[]
): Promise<{ readonly http: string; readonly stop: () => void }> {
  const { document, stop } = await start('node', 'start', ...argv);
  return { http: String(document['http']), stop };
}

/** Starts a command that continues until it is stopped; resolves with its first document. */
export async function start(
  ...argv: readonly string[]
): Promise<{ readonly document: Readonly<Record<string, unknown>>; readonly stop: () => void }> {
  const child = spawn(process.execPath, [...grpArgs, ...argv, '--json'], {
    cwd: root,
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const stop = (): void => void child.kill('SIGKILL');
  return new Promise((resolve, reject) => {
    let text = '';
    child.stdout.on('data', (chunk: Buffer) => {
      text += chunk.toString('utf8');
      const [first = '', ...more] = text.split('\n');
      if (more.length > 0) resolve({ document: JSON.parse(first) as Record<string, unknown>, stop });
    });
    child.once('close', () => reject(new Error(`the command ended: ${text}`)));
  });
}
