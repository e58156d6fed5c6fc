// Runs the tests of an earlier release with today's sources and today's command, and judges each failure.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, globSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { publicPackages } from '../../../workspace/packages.ts';
import { linkDependencies } from './last-release.ts';
import {
  changedLines,
  meantDifferences,
  rewordings,
  type ChangedLine,
  type MeantDifference,
} from './meant-differences.ts';
import { followMoves, goneNameIn } from './moved-sources.ts';

/** How a test has ended. */
export interface Outcome {
  /** Below `packages/`. */
  readonly file: string;
  /** With the titles of its suites. Empty: the file or one of its hooks has failed. */
  readonly title: string;
  readonly status: string;
  readonly problem: string;
}

const nameOf = ({ file, title }: Outcome | MeantDifference): string => `${file}: ${title}`;

/**
 * Runs the tests of the release that was exported to a directory.
 * @param options.only packages, or beginnings of paths below `packages/`; undefined: all files
 * @throws Error with the problems that `judge` finds
 */
export function checkTests(
  root: string,
  release: string,
  { commit, only }: { readonly commit: string; readonly only?: readonly string[] | undefined },
): string {
  const all = publicPackages(release)
    .flatMap(({ folder }) => globSync(join(folder, 'test/**/*.test.ts')))
    .map((file) => relative(join(release, 'packages'), file));
  const files = only === undefined ? all : filesNamed(all, only);
  // Tests of the command start it as it is installed. All others need no build.
  const needsBuild = files.some((file) => /^cli\/.*\.e2e\./.test(file));
  if (needsBuild) execFileSync('turbo', ['run', 'build'], { cwd: root, maxBuffer: 2 ** 26 });

  prepare(root, release, commit);
  const outcomes = runTests(root, release, { files, needsBuild });

  // A difference from a later release counts for the same test of this one.
  const lists = Object.entries(meantDifferences);
  const at = lists.findIndex(([name]) => commit.startsWith(name));
  const own = (lists[at]?.[1] ?? []).filter(({ file }) => only === undefined || files.includes(file));
  const failed = outcomes.filter(({ status }) => status === 'failed').map(nameOf);
  const later = lists.slice(at + 1).flatMap(([, list]) => list.filter((one) => failed.includes(nameOf(one))));
  const { summary, problems } = judge(outcomes, [...own, ...later]);
  if (problems.length > 0) throw new Error([`${summary}. ${problems.length} problems:`, ...problems].join('\n'));
  return summary;
}

/** @throws Error if a name matches no file */
export function filesNamed(all: readonly string[], names: readonly string[]): readonly string[] {
  return names.flatMap((name) => {
    const path = name.replace(/^packages\//, '');
    const files = all.filter((file) => file.startsWith(path.includes('/') ? path : `${path}/`));
    if (files.length === 0) throw new Error(`The release has no tests in packages/${path}.`);
    return files;
  });
}

/**
 * A test may fail only if a meant difference has its file and its whole title, or if it uses a private name that is gone.
 * A difference whose test does not fail is a problem, too: it would hide a later failure.
 */
export function judge(
  outcomes: readonly Outcome[],
  meant: readonly MeantDifference[],
): { readonly summary: string; readonly problems: readonly string[] } {
  const excused = new Set(meant.filter(({ title }) => title !== '').map(nameOf));
  const failed = outcomes.filter(({ status }) => status === 'failed');
  const unnamed = failed.filter((one) => !excused.has(nameOf(one)));
  const gone = unnamed.flatMap(({ problem }) => goneNameIn(problem) ?? []);
  const broken = unnamed.filter(({ problem }) => goneNameIn(problem) === undefined);
  const unpassed = outcomes.filter(({ status }) => status !== 'passed').map(nameOf);
  const needless = meant.map(nameOf).filter((name) => !unpassed.includes(name));

  const counts = [
    `${outcomes.length - unpassed.length} tests of ${new Set(outcomes.map(({ file }) => file)).size} files pass`,
    `${unpassed.length - failed.length} are skipped`,
    `${failed.length - unnamed.length} differ as meant`,
    ...(gone.length > 0 ? [`${gone.length} use a private name that is gone (${[...new Set(gone)].join(', ')})`] : []),
  ];
  const problems = [
    ...broken.map((one) => `${nameOf(one)}\n    ${one.problem.split('\n', 1)[0]?.slice(0, 300)}`),
    ...needless.map((name) => `${name}\n    No such test fails. Remove it from meant-differences.ts.`),
  ];
  return { summary: counts.join(', '), problems };
}

function prepare(root: string, release: string, commit: string): void {
  linkDependencies(root, release, root);
  for (const one of rewordings[commit.slice(0, 7)] ?? []) reword(root, release, one);
  for (const one of changedLines[commit.slice(0, 7)] ?? []) changeLine(release, one);
  followMoves(root, release, commit);

  // With these, a package would find itself by its name, and not today's.
  for (const { folder, manifest } of publicPackages(release))
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ ...manifest, exports: undefined }));
  // Helpers of the tests start the built command by its path.
  for (const file of globSync('packages/*/{dist,oclif.manifest.json}', { cwd: root }))
    if (existsSync(dirname(join(release, file)))) symlinkSync(join(root, file), join(release, file));
  // A test gives its programs the dependencies of the command through this directory.
  symlinkSync(join(release, 'node_modules'), join(release, 'packages/cli/node_modules'));
}

function changeLine(release: string, { file, before, after }: ChangedLine): void {
  const path = join(release, 'packages', file);
  const parts = readFileSync(path, 'utf8').split(before);
  if (parts.length !== 2) throw new Error(`${file} must have this text exactly once: ${before}`);
  writeFileSync(path, parts.join(after));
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
    readonly status: string;
    readonly message: string;
    readonly assertionResults: readonly {
      readonly fullName: string;
      readonly status: string;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

function runTests(
  root: string,
  release: string,
  { files, needsBuild }: { readonly files: readonly string[]; readonly needsBuild: boolean },
): readonly Outcome[] {
  const project = (isE2e: boolean): object => ({
    name: isE2e ? 'e2e' : 'unit',
    include: files.filter((file) => file.includes('.e2e.') === isE2e).map((file) => `packages/${file}`),
    globalSetup: isE2e ? [join(root, 'scripts/vitest/test-run.ts')] : [], // installs today's command
    setupFiles: ['forget-warnings', ...(isE2e ? ['test-file'] : [])].map((name) => `${root}/scripts/vitest/${name}.ts`),
    experimental: { viteModuleRunner: false, nodeLoader: false },
    execArgv: ['--conditions=@grp/source', ...(isE2e ? ['--disable-warning=ExperimentalWarning'] : ['--no-warnings'])],
    maxWorkers: 2,
    isolate: false, // as in the release
    retry: isE2e && !process.env['GRP_NO_RETRY'] ? 1 : 0,
    chaiConfig: { truncateThreshold: 250 },
    testTimeout: 180_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 60_000, interval: isE2e ? 100 : 20 } },
    sequence: { groupOrder: Number(isE2e) },
  });
  const test = { disableConsoleIntercept: true, projects: [{ test: project(false) }, { test: project(true) }] };
  writeFileSync(join(release, 'vitest.config.ts'), `export default ${JSON.stringify({ test })};\n`);

  const reportFile = join(release, 'report.json');
  const args = ['run', '--reporter', 'default', '--reporter', 'json', '--outputFile', reportFile];
  const env = { ...process.env, TEST_BUILT: needsBuild ? '1' : '' };
  spawnSync('vitest', args, { cwd: release, env, timeout: 7_200_000, stdio: ['ignore', process.stderr, 'inherit'] });
  if (!existsSync(reportFile)) throw new Error('vitest has written no report. Its output is on stderr.');

  const { testResults } = JSON.parse(readFileSync(reportFile, 'utf8')) as TestReport;
  return [...new Set(files)].flatMap((file) => {
    const result = testResults.find(({ name }) => name.endsWith(`/packages/${file}`));
    if (result === undefined) return { file, title: '', status: 'failed', problem: 'The file has not run.' };
    const tests = result.assertionResults.map(({ fullName: title, status, failureMessages: [problem = ''] }) =>
      status === 'pending'
        ? { file, title, status: 'failed', problem: 'It has not ended.' }
        : { file, title, status, problem },
    );
    // If the hook of a suite fails, its tests count as skipped, and the report has no message.
    const isUnexplained = result.status === 'failed' && tests.every(({ status }) => status !== 'failed');
    const problem = result.message || (isUnexplained ? 'A hook has failed.' : '');
    return problem === '' ? tests : [{ file, title: '', status: 'failed', problem }, ...tests];
  });
}
