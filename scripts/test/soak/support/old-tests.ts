// Runs the tests of an earlier release with today's sources and today's command, and judges each failure.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { publicPackages } from '../../../workspace/packages.ts';
import { linkDependencies } from './last-release.ts';
import { meantDifferences, type MeantDifference } from './meant-differences.ts';
import { readEntries, withStableImports } from './stable-imports.ts';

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
 * Runs the tests of the release that was exported to a directory, except those that import private names.
 * @param only packages, or beginnings of paths below `packages/`; undefined: all files
 * @throws Error with the problems that `judge` finds
 */
export function checkTests(root: string, release: string, only?: readonly string[]): string {
  const all = publicPackages(release)
    .flatMap(({ folder }) => globSync(join(folder, 'test/**/*.test.ts')))
    .map((file) => relative(join(release, 'packages'), file));
  const chosen = only === undefined ? all : filesNamed(all, only);
  const files = keepStable(release, chosen);
  if (files.length === 0) throw new Error('Each of these files imports a private name, so none proves a promise.');

  // Tests of the command start it as it is installed. All others need no build.
  const needsBuild = files.some((file) => /^cli\/.*\.e2e\./.test(file));
  if (needsBuild) execFileSync('turbo', ['run', 'build'], { cwd: root, maxBuffer: 2 ** 26 });

  prepare(root, release);
  const outcomes = runTests(root, release, { files, needsBuild });

  const meant = meantDifferences.filter(({ file }) => only === undefined || files.includes(file));
  const { summary, problems } = judge(outcomes, meant);
  if (problems.length > 0) throw new Error([`${summary}. ${problems.length} problems:`, ...problems].join('\n'));
  return `${summary}; ${chosen.length - files.length} files import private names and are left out`;
}

/** Returns the files that import only stable names, and lets them import these from the entries. */
function keepStable(release: string, files: readonly string[]): readonly string[] {
  const entries = readEntries(release);
  return files.filter((file) => {
    const texts = withStableImports(entries, join(release, 'packages', file));
    for (const [path, text] of texts ?? []) writeFileSync(path, text);
    return texts !== undefined;
  });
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
 * A test may fail only if a meant difference has its file and its whole title. A difference whose test does not fail is
 * a problem, too: it would hide a later failure.
 */
export function judge(
  outcomes: readonly Outcome[],
  meant: readonly MeantDifference[],
): { readonly summary: string; readonly problems: readonly string[] } {
  const excused = new Set(meant.filter(({ title }) => title !== '').map(nameOf));
  const failed = outcomes.filter(({ status }) => status === 'failed');
  const broken = failed.filter((one) => !excused.has(nameOf(one)));
  const unpassed = outcomes.filter(({ status }) => status !== 'passed').map(nameOf);
  const needless = meant.map(nameOf).filter((name) => !unpassed.includes(name));

  const counts = [
    `${outcomes.length - unpassed.length} tests of ${new Set(outcomes.map(({ file }) => file)).size} files pass`,
    `${unpassed.length - failed.length} are skipped`,
    `${failed.length - broken.length} differ as meant`,
  ];
  const problems = [
    ...broken.map((one) => `${nameOf(one)}\n    ${one.problem.split('\n', 1)[0]?.slice(0, 300)}`),
    ...needless.map((name) => `${name}\n    No such test fails. Remove it from meant-differences.ts.`),
  ];
  return { summary: counts.join(', '), problems };
}

/** Gives the tests of the release today's sources and today's build. They keep their own helpers. */
function prepare(root: string, release: string): void {
  mkdirSync(join(release, 'node_modules/@grp'), { recursive: true });
  symlinkSync(join(release, 'packages/testkit'), join(release, 'node_modules/@grp/testkit'));
  linkDependencies(root, release, root);

  for (const { folder, manifest } of publicPackages(release)) {
    rmSync(join(folder, 'src'), { recursive: true });
    symlinkSync(join(root, relative(release, folder), 'src'), join(folder, 'src'));
    // With its exports, a package would find itself by its name, and not today's.
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ ...manifest, exports: undefined }));
  }

  // Helpers of the tests start the built command by its path.
  for (const file of globSync('packages/*/{dist,oclif.manifest.json}', { cwd: root })) {
    if (existsSync(dirname(join(release, file)))) symlinkSync(join(root, file), join(release, file));
  }
  // Others start its sources with the Node.js of the checkout.
  symlinkSync(join(root, 'node_modules/.bin'), join(release, 'node_modules/.bin'));
  // A test gives its programs the dependencies of the command through this directory.
  symlinkSync(join(release, 'node_modules'), join(release, 'packages/cli/node_modules'));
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
