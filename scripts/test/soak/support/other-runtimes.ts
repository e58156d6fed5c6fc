// Runs the examples of the READMEs on Bun and Deno, for the packages that the table in docs/compatibility.md claims.
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { projectForPrograms, readPrograms, withFreePorts } from '../../../release/readme-programs.ts';
import { runCommand } from './run-command.ts';

/** A version of Bun or Deno, from its makers' package on npm. */
export interface Runtime {
  readonly name: 'Bun' | 'Deno';
  readonly version: string;
}

/** The versions that the table names. */
export const runtimes: readonly Runtime[] = [
  { name: 'Bun', version: '1.5.0' },
  { name: 'Deno', version: '2.8.3' },
  { name: 'Deno', version: '2.9.6' },
];

const programs = {
  Bun: { package: `@oven/bun-linux-${process.arch.replace('arm64', 'aarch64')}`, file: 'bin/bun', args: [] },
  Deno: { package: `@deno/linux-${process.arch}-glibc`, file: 'deno', args: ['run', '--allow-all', '--no-check'] },
};
const exampleMs = 150_000;

/** Returns a problem for each example that fails, or that does not print what its README shows. */
export async function tryRuntime({ name, version }: Runtime): Promise<readonly string[]> {
  const { package: source, file, args } = programs[name];
  const installed = execFileSync(process.execPath, ['scripts/bring.mjs', source, version], { encoding: 'utf8' });
  const project = projectForPrograms();
  const env = {
    ...process.env,
    NO_COLOR: '1',
    DO_NOT_TRACK: '1',
    DENO_NO_UPDATE_CHECK: '1',
    DENO_DIR: join(project, 'cache'),
  };
  const problems: string[] = [];
  try {
    for (const claimed of claimedPackages(name)) {
      const readme = `packages/${claimed}/README.md`;
      const [, shown = ''] = /^```text\n(.*?)^```$/ms.exec(readFileSync(readme, 'utf8')) ?? [];
      for (const { line, code } of readPrograms(readme)) {
        const cwd = join(project, `${claimed}-${line}`); // programs may write files
        mkdirSync(cwd);
        writeFileSync(join(cwd, 'program.ts'), await withFreePorts(code));
        const words = [...args, '--conditions=@grp/source', 'program.ts'];
        const ended = await runCommand(join(installed, file), words, { cwd, env, timeoutMs: exampleMs });
        const isRight = ended.code === 0 && wordsOf(ended.stdout).includes(wordsOf(shown));
        process.stderr.write(`${name} ${version}, ${readme}:${line}: ${isRight ? 'works' : 'fails'}\n`);
        if (!isRight) {
          problems.push(`${readme}:${line} ended with ${ended.code ?? 'its time'}: ${ended.output.slice(-1_500)}`);
        }
      }
    }
  } finally {
    rmSync(project, { recursive: true, force: true });
  }
  return problems;
}

/** The runtimes print lists with other quotes and line breaks. */
function wordsOf(output: string): string {
  return output.replaceAll(/\W+/g, ' ').trim();
}

/** The directories of the packages whose cell in the runtime's column does not begin with "untested" or "no". */
function claimedPackages(name: Runtime['name']): readonly string[] {
  const [table = ''] = /^\| Package +\| Bun .*?\n\n/ms.exec(readFileSync('docs/compatibility.md', 'utf8')) ?? [];
  const [head = [], , ...rows] = table.split('\n').map((row) => row.split('|').map((cell) => cell.trim()));
  const column = head.findIndex((cell) => cell.startsWith(name));
  const claims = rows.filter((cells) => !/^(?:untested|no)\b/.test(cells[column] ?? 'no'));
  const names = claims.flatMap(([, packages = '']) => packages.match(/[\w-]+/g) ?? []);
  if (names.length === 0) {
    throw new Error(`docs/compatibility.md has no table that claims a package for ${name}.`);
  }
  return names.map((one) => (one === 'openUdp' ? 'transport-udp' : one));
}
