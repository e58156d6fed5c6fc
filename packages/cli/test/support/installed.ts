// The command as users get it: packed, installed by npm outside the checkout, and run by the oldest Node.js that we allow.
import { execFile, spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

const root = resolve(import.meta.dirname, '../../../..');
const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { engines: { node: string } };

/** `npm run soak -- node-versions` names another one. */
export const nodeVersion = process.env['GRP_TEST_NODE'] ?? `${/\d+\.\d+/.exec(engines.node)?.[0]}.0`;

/** The installed package, below the directory that `install` was given. */
export const packageIn = (folder: string): string => join(folder, 'lib/node_modules/@grp/cli');

/** Packs the command, and installs it as the README says. `bin` of the directory then has `grp` and `node`. */
export async function install(folder: string): Promise<void> {
  const kept = Object.entries(process.env).filter(([name]) => !/^npm_/i.test(name));
  const run = (program: string, ...args: readonly string[]) =>
    promisify(execFile)(program, args, { cwd: root, env: Object.fromEntries(kept), maxBuffer: 2 ** 26 });
  // `npm test` has built everything. To build again would replace files that other tests read.
  const pack = process.env['TEST_BUILT'] ? ['scripts/release/pack.ts'] : ['scripts/run.mjs', 'pack'];
  const [node] = await Promise.all([
    run(process.execPath, 'scripts/bring.mjs', 'node', nodeVersion),
    run(process.execPath, ...pack, 'cli', '--to', folder),
  ]);
  const tarballs = globSync(join(folder, '*.tgz'));
  await run('npm', 'install', '--global', `--prefix=${folder}`, '--offline', '--no-audit', '--no-fund', ...tarballs);
  symlinkSync(node.stdout, join(folder, 'bin/node'));
  writeFileSync(join(folder, 'done'), '');
}

/** A process of the installed command. */
export interface InstalledProcess {
  readonly child: ChildProcessWithoutNullStreams;
  /** What it has printed so far. */
  readonly printed: { stdout: string; stderr: string };
  readonly ended: Promise<{ readonly code: number | string; readonly stdout: string; readonly stderr: string }>;
}

export interface Installed {
  /** The path of the oldest Node.js. */
  readonly node: string;
  /** With these variables, a shell finds `grp` and its `node`. */
  readonly env: { readonly PATH: string; readonly NODE_REDIRECT_WARNINGS: string };
  /** Runs a line of the shell. */
  start(line: string, options: { readonly cwd: string; readonly env?: NodeJS.ProcessEnv }): InstalledProcess;
  /** The warnings of Node.js since the last call, in all processes with `env`, also in those in the background. */
  warnings(): string;
}

/** The installation of this run of tests, which `scripts/vitest/test-run.ts` names. The first file that needs it makes it. */
export async function installed(): Promise<Installed> {
  const folder = process.env['TEST_INSTALLED'] as string;
  if (mkdirSync(folder, { recursive: true }) !== undefined) await install(folder);
  while (!existsSync(join(folder, 'done'))) await sleep(200);
  const warningsFile = join(folder, `warnings-${randomUUID()}`);
  const env = {
    PATH: [join(folder, 'bin'), process.env['PATH']].join(delimiter),
    NODE_REDIRECT_WARNINGS: warningsFile,
  };
  let seenLength = 0;
  return {
    node: join(folder, 'bin/node'),
    env,
    start(line, { cwd, env: more }) {
      const ports = { GRP_BASE_PORT: '0', GRP_FREE_PORTS: process.env['GRP_FREE_PORTS'] };
      const child = spawn('sh', ['-c', line], { cwd, env: { ...env, ...ports, HOME: cwd, ...more } });
      const printed = { stdout: '', stderr: '' };
      for (const name of ['stdout', 'stderr'] as const) {
        child[name].setEncoding('utf8').on('data', (text: string) => (printed[name] += text));
      }
      child.stdin.on('error', () => {}); // it has ended without reading
      const ended = once(child, 'close').then(([code, signal]) => ({ code: (code ?? signal) as number, ...printed }));
      return { child, printed, ended };
    },
    warnings() {
      const all = existsSync(warningsFile) ? readFileSync(warningsFile, 'utf8') : '';
      const fresh = all.slice(seenLength);
      seenLength = all.length;
      return fresh;
    },
  };
}

/** What Node.js prints by itself: the stack of an uncaught error, a warning, or the report of a crash. */
export const foreignOutput = /^\s+at .+:\d+:\d+\)?$|^\(node:\d+\) |^Node\.js v\d|^FATAL ERROR|^# +Fatal/m;
