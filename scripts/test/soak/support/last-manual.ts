// The step `last-manual` of the soak `release`: a user who follows the manual of the last release must succeed with
// today's tarballs. The step installs them in one project, and then:
//
// 1. compiles the programs of all pages, and the examples to which pages link;
// 2. runs these programs, and the tests of the apps in examples/;
// 3. runs today's tests of the manual's commands and config files on the pages of the last release.
//
// manual-exceptions.ts lists the breaks that are meant, and manual-fragments.ts the blocks that cannot run as they stand.
import { execFileSync } from 'node:child_process';
import { cpSync, globSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { dirname, join } from 'node:path';
import { freePorts } from '@grp/testkit/free-ports';
import { lastRelease } from '../../../../packages/cli/test/released/last-release.ts';
import { importsOf, readPrograms, withFreePorts } from '../../../release/readme-programs.ts';
import { readManifest } from '../../../workspace/packages.ts';
import { applyException, manualExceptions } from './manual-exceptions.ts';
import { fragments } from './manual-fragments.ts';
import { commandMs, type Machine } from './plain-machine.ts';
import { runCommand } from './run-command.ts';

const pagePatterns = ['README.md', 'docs/**/*.md', '{packages,examples}/*/README.md'];
/** These describe grp's insides or its past, so users don't follow them. */
const otherPages = ['{CHANGELOG,CONTRIBUTING}.md', 'docs/{adr,ARCHITECTURE.md,details/upgrading.md}'];
/** The tests that take their commands from the pages below `manualRoot`. */
const commandTests = [
  'packages/cli/test/readme.test.ts',
  'packages/cli/test/{manual-configs,operations-page,s3-any-node,system-pages,tutorials}.e2e.test.ts',
  'scripts/test/first-steps.e2e.test.ts',
];
const programsAtOnce = 3;
const programSeconds = 180;

interface Program {
  /** Such as `docs/kv.md:20`. */
  readonly place: string;
  readonly language: string;
  readonly code: string;
  /** The code that is run. Undefined if the program is only compiled. */
  readonly runnable: string | undefined;
}

/** @throws Error with everything that does not work */
export async function followLastManual(machine: Machine, root: string): Promise<string> {
  const manual = join(machine.work, '../manual');
  exportManual(root, manual);
  const programs = listPrograms(manual);
  const running = programs.filter(({ runnable }) => runnable !== undefined);
  const apps = readdirSync(join(manual, 'examples'));

  writeFileSync(join(machine.work, 'package.json'), '{ "name": "app", "private": true, "type": "module" }\n');
  const others = running.flatMap(({ code }) => importsOf(code)).filter((name) => !name.startsWith('@grp/'));
  await machine.run('npm', ['install', ...globSync(join(root, 'tarballs/*.tgz')), ...new Set(others)]);
  cpSync(join(manual, 'examples'), join(machine.work, 'examples'), { recursive: true });

  const problems = await compile(machine.work, root, programs);
  const tasks = [
    ...apps.map((app) => [`examples/${app}`, () => runApp(machine, app)] as const),
    ...running.map((program) => [program.place, () => runProgram(machine, program)] as const),
  ].values();
  const work = async (): Promise<void> => {
    for (const [place, task] of tasks) {
      await task().catch(({ message }: Error) => problems.push(`${place}: ${message}`));
    }
  };
  await Promise.all(Array.from({ length: programsAtOnce }, work));
  process.stderr.write(`The programs have run, with ${problems.length} problems. Next are the commands.\n`);
  const commands = await runCommandTests(machine.work, root, manual);

  if (commands.problem !== undefined) problems.push(commands.problem);
  if (problems.length > 0) throw new Error(problems.join('\n'));
  const counts = `${programs.length} programs compiled, ${running.length} run, ${apps.length} apps`;
  return `${counts}, ${manualExceptions.length} exceptions; tests of commands: ${commands.summary}`;
}

/** Writes the files of the last release into a directory, and applies the exceptions. */
function exportManual(root: string, manual: string): void {
  mkdirSync(manual);
  const archive = execFileSync('git', ['archive', lastRelease], { cwd: root, maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-x', '-C', manual], { input: archive });
  for (const path of globSync(otherPages, { cwd: manual })) rmSync(join(manual, path), { recursive: true });

  const [news = ''] = read(root, 'CHANGELOG.md').split(`\n## ${readManifest(manual).version}\n`);
  const notes = [news, ...globSync('.changeset/*.md', { cwd: root }).map((file) => read(root, file))].join('\n');
  for (const exception of manualExceptions) {
    writeFileSync(join(manual, exception.file), applyException(exception, read(manual, exception.file), notes));
  }
}

function read(folder: string, file: string): string {
  return readFileSync(join(folder, file), 'utf8');
}

function listPrograms(manual: string): readonly Program[] {
  const pages = globSync(pagePatterns, { cwd: manual });
  const unused = new Set(fragments);
  const blocks = pages.flatMap((page) =>
    readPrograms(join(manual, page)).map(({ line, language, code }): Program => {
      const fragment = fragments.find((one) => one.page === page && one.marker.test(code));
      const place = `${page}:${line}`;
      if (fragment === undefined) return { place, language, code, runnable: code };
      unused.delete(fragment);
      return { place, language, code, runnable: typeof fragment.run === 'function' ? fragment.run(code) : undefined };
    }),
  );
  for (const { page, marker } of unused) throw new Error(`No block of ${page} matches the fragment ${String(marker)}.`);

  const linked = pages.flatMap((page) =>
    Array.from(read(manual, page).matchAll(/\]\(([./\w-]+)\)/g), ([, path = '']) => join(dirname(page), path)),
  );
  const examples = globSync('packages/*/examples/**/*.ts', { cwd: manual })
    .filter((file) => linked.includes(file) || linked.includes(dirname(file)))
    .map((file) => ({ place: file, language: 'ts', code: read(manual, file), runnable: read(manual, file) }));
  return [...blocks, ...examples];
}

/** Creates the directory of a program, which may write files there. */
function folderOf(project: string, { place }: Program): string {
  const folder = join(project, 'programs', place);
  mkdirSync(folder, { recursive: true });
  return folder;
}

/** Returns the compiler's errors. JavaScript need not have the right types, but the names that it uses must exist. */
async function compile(project: string, root: string, programs: readonly Program[]): Promise<string[]> {
  for (const program of programs) {
    writeFileSync(join(folderOf(project, program), `source.${program.language}`), program.code);
  }
  const compilerOptions = {
    noEmit: true,
    checkJs: true,
    experimentalDecorators: true,
    skipLibCheck: true,
    module: 'preserve',
    customConditions: ['node'],
    target: 'esnext',
    types: ['node'],
    typeRoots: [join(root, 'node_modules/@types')],
  };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['programs/**/source.*'] }));
  const tsc = join(root, 'node_modules/.bin/tsc');
  const { code, output } = await runCommand(tsc, ['--pretty', 'false'], { cwd: project, timeoutMs: commandMs });
  const errors = output.split('\n').filter((line) => /error TS\d+/.test(line));
  if (code !== 0 && errors.length === 0) return [`tsc: ${output}`];
  // A fragment may use names and modules from the program around it.
  const isFromOutside = /Cannot find (?:name|module '(?!@grp\/))/;
  const isAboutNames = /Cannot find module|has no exported member|may only specify known properties/;
  return errors.filter((line) => !isFromOutside.test(line) && (line.includes('source.ts(') || isAboutNames.test(line)));
}

async function runProgram(machine: Machine, program: Program): Promise<void> {
  const folder = folderOf(machine.work, program);
  // Node.js 20 cannot read TypeScript.
  writeFileSync(join(folder, 'program.js'), stripTypeScriptTypes(await withFreePorts(program.runnable ?? '')));
  // Some programs take their port from this variable.
  const [port] = await freePorts(1);
  await machine.run(
    'env',
    [`PORT=${port}`, 'timeout', '--signal=KILL', `${programSeconds}`, 'node', 'program.js'],
    folder,
  );
}

async function runApp(machine: Machine, app: string): Promise<void> {
  await machine.run('npm', ['test'], join(machine.work, 'examples', app));
}

async function runCommandTests(project: string, root: string, manual: string) {
  const env = {
    ...process.env,
    TEST_MANUAL: manual,
    TEST_MODULES: join(project, 'node_modules'),
    TEST_BUILT: '1',
    GRP_LONG: '1',
    NO_COLOR: '1',
  };
  const args = ['run', '--reporter=default', ...globSync(commandTests, { cwd: root })];
  const vitest = join(root, 'node_modules/.bin/vitest');
  const { code, output } = await runCommand(vitest, args, { cwd: root, env, timeoutMs: commandMs });
  const summary = /^ +Tests +(.*)/m.exec(output)?.[1];
  return {
    summary,
    problem: code === 0 ? undefined : output.slice(Math.max(0, output.search(/Failed (?:Suites|Tests)/))),
  };
}
