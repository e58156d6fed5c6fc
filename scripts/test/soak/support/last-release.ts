// The settings and the tests of an earlier release, against today's packages. The record of names and the check of types cannot see
// behaviour that has changed under the same name.
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { gitNames } from '../../../workspace/changes.ts';
import { publicPackages } from '../../../workspace/packages.ts';
import { meantDifferences, rewordings } from './meant-differences.ts';
import { runCommand } from './run-command.ts';

/** The newest commit whose types are recorded as released. */
export function lastRelease(root: string): string {
  const commits = globSync(join(root, 'scripts/surface/released/*.br')).map((file) => basename(file, '.br'));
  const age = (commit: string): number => Number(execFileSync('git', ['rev-list', '--count', commit], { cwd: root }));
  return commits.toSorted((one, other) => age(one) - age(other)).at(-1) as string;
}

/** Writes the files of a commit into a directory. */
export function exportCommit(root: string, commit: string, folder: string): void {
  mkdirSync(folder, { recursive: true });
  const archive = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-x', '-C', folder], { input: archive });
}

/** Gives an exported release the installed dependencies of this checkout, and the packages `@grp/…` of `ours`. */
function linkDependencies(root: string, release: string, ours: string): void {
  const target = join(release, 'node_modules');
  const link = (name: string, source: string): void => {
    if (existsSync(join(target, name))) return;
    mkdirSync(dirname(join(target, name)), { recursive: true });
    symlinkSync(realpathSync(source), join(target, name));
  };
  for (const name of readdirSync(join(ours, 'packages'))) link(`@grp/${name}`, join(ours, 'packages', name));
  for (const folder of globSync(join(root, '{.,tools,packages/*}/node_modules')))
    for (const name of globSync('{[a-z]*,@*/*}', { cwd: folder })) link(name, join(folder, name));
}

interface Entry {
  /** Such as `@grp/dfs/node`. */
  readonly name: string;
  readonly source: string;
}

function entriesOf(root: string): readonly Entry[] {
  return publicPackages(root).flatMap(({ folder, manifest: { name, exports = {} } }) =>
    Object.entries(exports).flatMap(([path, target]) => {
      const { '@grp/source': source } = target as Partial<Record<string, string>>;
      return source === undefined ? [] : [{ name: name + path.slice(1), source: join(folder, source) }];
    }),
  );
}

interface Settings {
  readonly table: Readonly<Record<string, { readonly default: number | boolean; min?: number; max?: number }>>;
  resolve(given: object): unknown;
}

/**
 * Tries each setting alone, with its bounds and with values from a 32nd to 32 times its default: a new default can
 * break a rule between two settings.
 * @throws Error with the values that the release accepted and today's packages refuse
 */
export async function checkSettings(root: string, release: string): Promise<string> {
  linkDependencies(root, release, release);
  const today = new Map(entriesOf(root).map(({ name, source }) => [name, source]));
  const load = (file = ''): Promise<Partial<Record<string, Settings>>> => import(pathToFileURL(file).href);
  const problems: string[] = [];
  let tried = 0;
  for (const { name, source } of entriesOf(release)) {
    const [before, now] = [await load(source), await load(today.get(name))];
    for (const [exported, settings] of Object.entries(before)) {
      if (settings?.table === undefined || typeof settings.resolve !== 'function') continue;
      for (const [key, { default: usual, min, max }] of Object.entries(settings.table)) {
        const near = Array.from({ length: 81 }, (_, at) => Number(usual) * 2 ** ((at - 40) / 8));
        const values = typeof usual === 'number' ? [min, ...near, ...near.map(Math.round), max] : [true, false];
        const accepted = [...new Set<unknown>(values)].filter(
          (value) => refusal(settings, { [key]: value }) === undefined,
        );
        const lost = accepted.filter((value) => refusal(now[exported], { [key]: value }) !== undefined);
        tried += accepted.length;
        if (lost.length === 0) continue;
        const reason = refusal(now[exported], { [key]: lost[0] });
        problems.push(
          `${name} refuses ${exported}.${key} from ${String(lost[0])} to ${String(lost.at(-1))}: ${reason}`,
        );
      }
    }
  }
  if (tried === 0) problems.push('the release has no settings');
  if (problems.length > 0) throw new Error(problems.join('\n'));
  return `${tried} values`;
}

function refusal(settings: Settings | undefined, given: object): string | undefined {
  try {
    return settings === undefined ? 'it is not exported' : void settings.resolve(given);
  } catch (cause) {
    return (cause as Error).message;
  }
}

/**
 * Replaces each source file of a release by today's file, also if that has moved, and each entry by today's entry. A file
 * that has no successor stays, and imports today's files.
 */
function replaceSources(root: string, release: string, commit: string): void {
  const renames = gitNames(root, 'diff', '-z', '--name-status', '--diff-filter=R', commit, '--', 'packages/*/src/*');
  const movedTo = (file: string): string =>
    (renames.includes(file) ? renames[renames.indexOf(file) + 1] : file) ?? file;
  const today = new Map(entriesOf(root).map(({ name, source }) => [name, source]));
  const successors = new Map([
    ...globSync('packages/*/src/**/*.ts', { cwd: release }).map(
      (file) => [join(release, file), join(root, movedTo(file))] as const,
    ),
    ...entriesOf(release).map(({ name, source }) => [source, today.get(name) ?? ''] as const),
  ]);
  for (const [source, successor] of successors) {
    if (!existsSync(successor)) continue;
    rmSync(source);
    symlinkSync(successor, source);
  }
}

/** Gives the tests of a release the changes that this commit has made to the same lines of today's tests. */
function reword(root: string, release: string, commit: string): void {
  const args = ['show', '--unified=0', '--format=', commit, '--', 'packages/*/test/*.ts'];
  for (const diff of execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 26 }).split(/^diff /m)) {
    const [head = '', ...hunks] = diff.split(/^@@.*\n/m);
    const file = join(release, /^--- a\/(.*)/m.exec(head)?.[1] ?? 'none');
    if (!existsSync(file)) continue;
    let text = readFileSync(file, 'utf8');
    for (const hunk of hunks) {
      const [before, after] = [/^-(.*\n)/gm, /^\+(.*\n)/gm].map((side) =>
        Array.from(hunk.matchAll(side), ([, line]) => line).join(''),
      );
      if (before) text = text.replace(before, () => after ?? '');
    }
    writeFileSync(file, text);
  }
}

interface TestReport {
  readonly testResults: readonly {
    readonly name: string;
    readonly message: string;
    readonly assertionResults: readonly {
      readonly fullName: string;
      readonly status: string;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

/**
 * Runs the tests of a release's packages with today's sources and today's command.
 * @param options.only runs the files whose path matches this regular expression
 * @throws Error with the tests that fail, except those of `meantDifferences`
 */
export async function checkTests(
  root: string,
  release: string,
  { commit, only = '' }: { readonly commit: string; readonly only?: string | undefined },
): Promise<string> {
  linkDependencies(root, release, root);
  const meant = meantDifferences[commit.slice(0, 7)] ?? [];
  const titles = meant.flatMap(({ title }) => title?.replaceAll(/[^\w ]/g, '\\$&') ?? []);
  const tests = publicPackages(release)
    .flatMap(({ folder }) => globSync(join(folder, 'test/**/*.test.ts')))
    .filter((file) => new RegExp(only).test(file))
    .filter((file) => !meant.some((one) => one.title === undefined && file.endsWith(one.file)))
    .map((file) => relative(release, file));
  for (const one of rewordings[commit.slice(0, 7)] ?? []) reword(root, release, one);
  replaceSources(root, release, commit);
  // With these, a package would find itself by its name, and not today's.
  for (const { folder, manifest } of publicPackages(release))
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ ...manifest, exports: undefined }));
  // Helpers of the tests start the built command by its path.
  for (const file of globSync('packages/*/{dist,oclif.manifest.json}', { cwd: root }))
    if (existsSync(dirname(join(release, file)))) symlinkSync(join(root, file), join(release, file));
  // A test gives its programs the dependencies of the command through this directory.
  symlinkSync(join(release, 'node_modules'), join(release, 'packages/cli/node_modules'));
  const test = {
    include: tests,
    ...(titles.length > 0 && { testNamePattern: `^(?!.*(?:${titles.join('|')}))` }),
    globalSetup: join(root, 'scripts/vitest/test-run.ts'), // installs today's command
    setupFiles: join(root, 'scripts/vitest/test-file.ts'),
    experimental: { viteModuleRunner: false, nodeLoader: false },
    execArgv: ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'],
    disableConsoleIntercept: true,
    maxWorkers: 2,
    isolate: false, // as in the release
    retry: process.env['GRP_NO_RETRY'] ? 0 : 1,
    testTimeout: 90_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 60_000, interval: 100 } },
  };
  writeFileSync(join(release, 'vitest.config.ts'), `export default ${JSON.stringify({ test })};\n`);
  const reportFile = join(release, 'report.json');
  const args = ['run', '--reporter', 'json', '--outputFile', reportFile];
  const env = { ...process.env, TEST_BUILT: '1' };
  const { output } = await runCommand('vitest', args, { cwd: release, env, timeoutMs: 3_600_000 });
  if (tests.length === 0 || !existsSync(reportFile)) throw new Error(`No test has run: ${output.slice(-1_500)}`);
  const { testResults } = JSON.parse(readFileSync(reportFile, 'utf8')) as TestReport;
  const results = testResults.flatMap(({ name, message, assertionResults }) => {
    const ofFile = message === '' ? [] : [{ fullName: '', status: 'failed', failureMessages: [message] }];
    return [...ofFile, ...assertionResults].map(({ fullName, status, failureMessages: [problem = ''] }) => {
      return { title: `${relative(join(release, 'packages'), name)}: ${fullName}`, status, problem };
    });
  });
  const broken = results.filter(({ status }) => status === 'failed');
  const passed = results.filter(({ status }) => status === 'passed').length;
  const summary = `${passed} tests of ${tests.length} files pass, meant differences: ${meant.length}`;
  if (broken.length === 0) return summary;
  const lines = broken.map(({ title, problem }) => `${title}\n    ${problem.split('\n', 1)[0]?.slice(0, 300)}`);
  throw new Error([`${summary}, and ${broken.length} fail:`, ...lines].join('\n'));
}
