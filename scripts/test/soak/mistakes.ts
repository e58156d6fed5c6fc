// Plants known mistakes in the protocols, one at a time, and checks that a test notices each.
//
//   npm run soak -- mistakes [PACKAGE | PACKAGE/NAME]…
//
// Each mistake is a patch in `packages/*/test/mistakes`, which names the test file that should fail. The patches are applied
// in a copy of this directory. That file runs without the further seeds of the long run, as in `.ci/run`.
// Exit code 0, or 8 if a test fails without a mistake, or a mistake is not noticed; 2: usage.
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  globSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { inspect } from 'node:util';
import { createVitest } from 'vitest/node';
import { applyPatch, readMistakes, type Mistake } from './support/mistakes.ts';

/** CPU time in which the tests must notice a mistake. */
const secondsMax = 60;
/** The smallest share of the mistakes that a test notices. */
const noticedMin = 0.95;

interface Outcome {
  /** The first test that failed, or an error outside of the tests. */
  readonly failure: string | undefined;
  /** Set if the code did not load, or used an undefined name. Such a failure says nothing about the tests. */
  readonly brokenBy?: string | undefined;
  readonly seconds: number;
}

process.exitCode = await main(process.argv.slice(2));

async function main(wanted: readonly string[]): Promise<number> {
  const all = readMistakes();
  const fits = ({ name }: Mistake, one: string): boolean => name === one || name.startsWith(`${one}/`);
  const unknown = wanted.find((one) => !all.some((mistake) => fits(mistake, one)));
  if (unknown !== undefined) {
    process.stderr.write(`There is no mistake ${unknown}. There are:\n${all.map(({ name }) => name).join('\n')}\n`);
    return 2;
  }
  const mistakes = all.filter((mistake) => wanted.length === 0 || wanted.some((one) => fits(mistake, one)));
  const copy = mkdtempSync(join(realpathSync(tmpdir()), 'grp-mistakes-'));
  process.on('exit', () => rmSync(copy, { recursive: true, force: true, maxRetries: 3 }));
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(8));
  copyTree(copy);
  return (await areGreen(copy, mistakes)) && (await plantAll(copy, mistakes)) ? 0 : 8;
}

/** Without a mistake, the tests must pass. Otherwise, their failures would mean nothing. */
async function areGreen(copy: string, mistakes: readonly Mistake[]): Promise<boolean> {
  const files = [...new Set(mistakes.flatMap(({ test }) => test ?? []))];
  const { failure, seconds } = await runTests(copy, files, Infinity);
  const result = failure === undefined ? 'pass' : `fail without a mistake: ${failure}`;
  process.stdout.write(`${files.length} test files ${result} (${seconds.toFixed(1)} s of CPU time)\n\n`);
  return failure === undefined;
}

async function plantAll(copy: string, mistakes: readonly Mistake[]): Promise<boolean> {
  const width = Math.max(...mistakes.map(({ name }) => name.length));
  const missed: Mistake[] = [];
  let [sum, isExpected] = [0, true];
  for (const mistake of mistakes) {
    const { name, test } = mistake;
    process.stdout.write(`${name.padEnd(width)} `);
    const { failure, brokenBy, seconds } = test === undefined ? notTested : await plant(copy, mistake, test);
    const isNoticed = failure !== undefined && brokenBy === undefined;
    if (!isNoticed) missed.push(mistake);
    isExpected &&= isNoticed === (test !== undefined);
    sum += seconds;
    const why = brokenBy === undefined ? '' : `, because the patch is broken: ${brokenBy}`;
    const result = isNoticed ? `noticed by "${failure}"` : `NOT NOTICED${why}`;
    process.stdout.write(`${seconds.toFixed(1).padStart(5)} s  ${result}\n`);
  }
  const noticed = mistakes.length - missed.length;
  const share = noticed / mistakes.length;
  process.stdout.write(`\n${noticed} of ${mistakes.length} mistakes noticed (${Math.floor(share * 100)} %)`);
  process.stdout.write(` in ${Math.round(sum)} s of CPU time\n`);
  for (const { file, text } of missed) process.stdout.write(`\nNot noticed: ${file}\n${text}\n`);
  return isExpected && share >= noticedMin;
}

const notTested: Outcome = { failure: undefined, seconds: 0 };

async function plant(copy: string, { file }: Mistake, test: string): Promise<Outcome> {
  const read = (path: string): string => readFileSync(join(copy, path), 'utf8');
  const changed = applyPatch(readFileSync(join(copy, file), 'utf8'), read);
  const originals = [...changed.keys()].map((path) => [path, read(path)] as const);
  for (const [path, text] of changed) writeFileSync(join(copy, path), text);
  try {
    return await runTests(copy, [test], secondsMax);
  } finally {
    for (const [path, text] of originals) writeFileSync(join(copy, path), text);
  }
}

/** Runs tests until the first failure. */
async function runTests(root: string, files: readonly string[], limit: number): Promise<Outcome> {
  const before = process.cpuUsage();
  const seconds = (): number => {
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1e6;
  };
  const timer = setInterval(() => {
    if (seconds() < limit) return;
    process.stdout.write(`not noticed within ${limit} s of CPU time\n`);
    process.exit(8); // a test that never ends can only be stopped with this process
  }, 500);
  // Threads, because their CPU time is that of this process.
  const run = { watch: false, bail: 1, cache: false, pool: 'threads', maxWorkers: 1 } as const;
  const project = ['unit', 'slow-unit', 'long-unit', 'e2e'];
  const vitest = await createVitest({ root, project, reporters: [{}], ...run });
  // A thread refuses V8's flags, which only save time.
  for (const { config } of vitest.projects) {
    config.execArgv = config.execArgv.filter((flag) => /^--(?:conditions|disable-warning)=/.test(flag));
  }
  const { testModules, unhandledErrors } = await vitest.start([...files]);
  await vitest.close();
  clearInterval(timer);
  const tests = testModules.flatMap((module) => [...module.children.allTests()]);
  const failed = tests.find((test) => test.result().state === 'failed');
  const loadErrors = testModules.flatMap((module) => module.errors());
  const errors = [...unhandledErrors, ...loadErrors, ...(failed?.result().errors ?? [])];
  const referenceError = /ReferenceError.*/.exec(inspect(errors, { depth: 8 }))?.[0];
  return {
    failure: failed?.fullName ?? (errors.length === 0 ? undefined : inspect(errors[0])),
    brokenBy: loadErrors[0]?.message ?? referenceError,
    seconds: seconds(),
  };
}

/** Copies the files that git knows or would add, and links the same dependencies. */
function copyTree(copy: string): void {
  const listed = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '-z'], {
    encoding: 'utf8',
  });
  const links = [...globSync('packages/*/node_modules'), 'node_modules/@grp'];
  // Git also lists files that were deleted since.
  for (const file of [...listed.split('\0').filter((name) => name !== '' && existsSync(name)), ...links]) {
    cpSync(file, join(copy, file), { recursive: true, verbatimSymlinks: true });
  }
  // The helpers of tests in `@grp` must see the packages of the copy.
  for (const name of readdirSync('node_modules')) {
    if (name !== '@grp') symlinkSync(resolve('node_modules', name), join(copy, 'node_modules', name));
  }
  execFileSync('git', ['init', '--quiet'], { cwd: copy }); // so that no repository around it matters
}
