// Tests a release without publishing it: packs all packages, and installs them as somebody does who has only Node.js and npm, with an
// empty home directory and no other tool of Node.js on the PATH. Then makes the next version in a copy of the repository,
// and publishes it to a registry on loopback.
//
//   npm run soak -- release [--node VERSION,…] [--npm VERSION,…] [--only STEP,…] [--keep]
//
// STEP: links, clone, tarball, git, library, pnpm, examples, readmes, last-manual, versions. Each Node runs with the first
// npm, and the first Node with each further npm. `last-manual` runs once. It follows the manual of the last release with
// today's packages.
//
// One JSON document on stdout, progress on stderr. Exit code 0, or 8 when something does not work; 2: usage.
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { publicPackages, readManifest } from '../../workspace/packages.ts';
import { guides, importsOf, installedBy, readPrograms, withFreePorts } from '../../release/readme-programs.ts';
import { deadLinks } from '../support/markdown-links.ts';
import { followLastManual } from './support/last-manual.ts';
import { commandMs, plainMachine, type Machine } from './support/plain-machine.ts';
import { runCommand } from './support/run-command.ts';
import { openTrialRegistry } from './support/trial-registry.ts';

interface Result {
  readonly node: string;
  readonly npm: string;
  readonly step: string;
  readonly seconds: number;
  /** What was tried, if the step counts it. */
  readonly tried?: string;
  /** Undefined when all went well. */
  readonly problem?: string;
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      node: { type: 'string', default: '20.19.0,24.21.0' },
      npm: { type: 'string', default: '11.19.1,12.2.3' },
      only: { type: 'string' },
      keep: { type: 'boolean' },
    },
  });
  const steps = Object.keys(releaseSteps) as Step[];
  const wanted = values.only?.split(',') ?? steps;
  const unknown = wanted.find((step) => !steps.includes(step as Step));
  if (unknown !== undefined) {
    process.stderr.write(`There is no step ${unknown}; there are ${steps.join(', ')}.\n`);
    return 2;
  }
  const nodes = values.node.split(',');
  const npms = values.npm.split(',');
  const { code, output } = await runCommand('node', ['scripts/run.mjs', 'pack'], { timeoutMs: commandMs });
  if (code !== 0) throw new Error(`npm run pack ended with ${code ?? 'its time'}: ${output}`);
  const folder = mkdtempSync(join(tmpdir(), 'grp-release-'));
  const results: Result[] = [];
  try {
    for (const node of nodes) {
      for (const npm of node === nodes[0] ? npms : npms.slice(0, 1)) {
        for (const step of steps.filter((one) => wanted.includes(one))) {
          if (/^(?:last-manual|links|clone|versions)/.test(step) && results.some((one) => one.step === step)) continue;
          const machine = plainMachine(node, npm, join(folder, `${node}-${npm}-${step}`));
          results.push(await runStep(step, machine));
        }
      }
    }
  } finally {
    if (values.keep === true) process.stderr.write(`kept: ${folder}\n`);
    else rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  }
  const isOk = results.every(({ problem }) => problem === undefined);
  process.stdout.write(`${JSON.stringify({ schema: 'grp.release.rehearsal/2', ok: isOk, results }, undefined, 2)}\n`);
  return isOk ? 0 : 8;
}

async function runStep(step: Step, machine: Machine): Promise<Result> {
  const { node, npm } = machine;
  const startedAt = performance.now();
  const outcome: Pick<Result, 'tried' | 'problem'> = await releaseSteps[step](machine, resolve('.')).then(
    (tried) => (typeof tried === 'string' ? { tried } : {}),
    (error: Error) => ({ problem: error.message }),
  );
  const seconds = Math.round((performance.now() - startedAt) / 1_000);
  process.stderr.write(
    `Node ${node}, npm ${npm}, ${step}: ${outcome.problem ?? outcome.tried ?? 'works'} (${seconds} s)\n`,
  );
  return { node, npm, step, seconds, ...outcome };
}

/** Ways to install and to release grp, each with a proof that it works. They throw an Error that says what did not. */
const releaseSteps = {
  async links({ work, run }: Machine, root: string) {
    const files = globSync(join(root, 'tarballs/*.tgz'));
    const dead: string[] = [];
    for (const file of files) {
      rmSync(join(work, 'package'), { recursive: true, force: true });
      await run('tar', ['-xzf', file]);
      dead.push(...deadLinks(join(work, 'package')).map((link) => `${basename(file)}, ${link}`));
    }
    if (dead.length > 0) throw new Error(`These links lead nowhere:\n${dead.join('\n')}`);
    return `${files.length} packages`;
  },
  async clone({ work, run }: Machine, root: string) {
    const hasGenerator = (): boolean => globSync('node_modules/.pnpm/@11ty*', { cwd: work }).length > 0;
    await run('git', ['clone', '--quiet', root, '.']);
    await run('npm', ['run', 'demo']);
    if (hasGenerator()) throw new Error('npm run demo has installed the tools of the site');
    await run('npm', ['run', 'build:manual']);
    if (!existsSync(join(work, 'site/api/index.html'))) throw new Error('npm run build:manual has written no site');
  },
  async tarball(machine: Machine, root: string) {
    const [file = ''] = globSync(join(root, 'tarballs/grp-cli-*.tgz'));
    await machine.run('npm', ['install', '--global', file]);
    await machine.run('grp', ['demo']);
  },
  async git(machine: Machine, root: string) {
    await machine.run('npm', ['install', '--global', ...gitFlags(machine), `git+file://${root}`]);
    await machine.run('grp', ['demo']);
  },
  async library(machine: Machine, root: string) {
    writeApp(machine.work, 'grp/swim');
    await machine.run('npm', ['install', ...gitFlags(machine), `git+file://${root}`]);
    await machine.run('node', ['app.js']);
  },
  async pnpm(machine: Machine, root: string) {
    // pnpm would install the whole workspace to build it, so npm builds and packs.
    writeApp(machine.work, 'grp/swim');
    await machine.run('npm', ['pack', ...gitFlags(machine), `git+file://${root}`]);
    await machine.run('npm', ['install', '--global', 'pnpm']);
    await machine.run('pnpm', ['add', `./grp-${readManifest(root).version}.tgz`]);
    await machine.run('node', ['app.js']);
  },
  async examples(machine: Machine, root: string) {
    for (const name of readdirSync(join(root, 'examples'))) {
      const folder = join(machine.work, name);
      cpSync(join(root, 'examples', name), folder, { recursive: true });
      const needsCommand = readFileSync(join(folder, 'package.json'), 'utf8').includes('"@grp/cli"');
      const command = needsCommand ? globSync(join(root, 'tarballs/grp-cli-*.tgz')) : [];
      await machine.run('npm', ['install', ...listLibraries(root), ...command], folder);
      await machine.run('npm', ['test'], folder);
    }
  },
  readmes: runReadmes,
  'last-manual': followLastManual,
  async versions(machine: Machine, root: string) {
    const { work, run } = machine;
    await run('git', ['clone', '--quiet', root, '.']);
    shareDownloads(machine, root);
    writeFileSync(join(work, '.changeset/trial.md'), `---\n'@grp/core': patch\n---\n\nA trial.\n`);
    await run('npm', ['run', 'changeset', '--', 'version']);
    const left = globSync('.changeset/*.md', { cwd: work }).filter((file) => !file.endsWith('README.md'));
    if (left.length > 0) throw new Error(`These notes were not applied: ${left.join(', ')}`);
    const versions = [...new Set(publicPackages(work).map(({ manifest }) => manifest.version))];
    if (versions.length > 1 || versions[0] === readManifest(root).version) {
      throw new Error(`All packages must get one new version, but they have ${versions.join(', ')}.`);
    }
    return `${await publishTrial(machine, root)} packages of version ${versions[0]}`;
  },
};
type Step = keyof typeof releaseSteps;

/** Lets a clone use the Node.js, pnpm and packages that this checkout has downloaded. The step `clone` tests the downloads. */
function shareDownloads({ work, home }: Machine, root: string): void {
  mkdirSync(join(work, '.tools'));
  for (const tool of globSync('.tools/{node,pnpm}-*', { cwd: root })) symlinkSync(join(root, tool), join(work, tool));
  const store = execFileSync('pnpm', ['store', 'path'], { cwd: root, encoding: 'utf8' }).trim();
  mkdirSync(join(home, '.config/pnpm'), { recursive: true });
  writeFileSync(join(home, '.config/pnpm/config.yaml'), `storeDir: ${JSON.stringify(dirname(store))}\n`);
}

/** Publishes the packages of a clone to a registry on loopback, checks what arrives, and counts it. */
async function publishTrial({ work, home, run }: Machine, root: string): Promise<number> {
  // In a release, `.ci/run` installs again and builds at this point.
  await run('npm', ['run', 'changeset', '--', '--version']);
  for (const built of globSync('packages/*/{dist,oclif.manifest.json}', { cwd: root })) {
    cpSync(join(root, built), join(work, built), { recursive: true });
  }
  await using registry = await openTrialRegistry();
  const url = `http://${registry.address}/`;
  writeFileSync(
    join(home, '.npmrc'),
    `registry=${url}\n@grp:registry=${url}\n//${registry.address}/:_authToken=trial\n`,
  );
  writeFileSync(join(home, '.gitconfig'), '[user]\nname = trial\nemail = trial@localhost\n');
  await run('env', ['no_proxy=127.0.0.1', `npm_config_registry=${url}`, 'npm', 'run', 'changeset', '--', 'publish']);
  const tags = (await run('git', ['tag'])).split('\n');
  const problems = publicPackages(work).flatMap(({ manifest: { name, version } }) => {
    const sent = registry.published.find((one) => one.name === name && one.version === version);
    if (sent === undefined) return `${name} has not reached the registry.`;
    if (Object.values(sent.dependencies ?? {}).some((range) => /^(?:workspace|catalog):/.test(range))) {
      return `${name} has a dependency that only this workspace can resolve.`;
    }
    const files = execFileSync('tar', ['-tzf', '-'], { input: sent.tarball, encoding: 'utf8' });
    if (!files.includes('package/dist/index.js\n')) return `${name} has no built files.`;
    return tags.includes(`${name}@${version}`) ? [] : `${name} has no tag.`;
  });
  if (problems.length > 0) throw new Error(problems.join('\n'));
  return registry.published.length;
}

/** Runs the programs of all READMEs and guides, except that of the command line, with the packed packages. */
async function runReadmes(machine: Machine, root: string): Promise<string> {
  writeFileSync(join(machine.work, 'package.json'), '{ "name": "app", "private": true, "type": "module" }\n');
  const files = globSync(join(root, 'packages/*/README.md'));
  const pages = globSync(guides.map((pattern) => join(root, pattern)));
  const others = [
    ...files.flatMap((file) => installedBy(readFileSync(file, 'utf8'))),
    ...pages.flatMap(readPrograms).flatMap(({ code }) => importsOf(code)),
  ].filter((name) => /^[a-z]/.test(name));
  await machine.run('npm', ['install', ...listLibraries(root), ...new Set(others)]);
  const problems: string[] = [];
  let count = 0;
  for (const file of [...files, ...pages]) {
    for (const { line, code } of /\/(?:cli|configuration)[/.]/.test(file) ? [] : readPrograms(file)) {
      const name = `${basename(dirname(file))}-${basename(file, '.md')}-${line}`;
      const folder = join(machine.work, name); // programs may write files
      mkdirSync(folder);
      // Node.js 20 cannot read TypeScript.
      const program = stripTypeScriptTypes(await withFreePorts(code));
      writeFileSync(join(folder, 'program.js'), program);
      await machine
        .run('node', ['program.js'], folder)
        .catch((error: Error) => problems.push(`${name}: ${error.message}`));
      count++;
    }
  }
  if (problems.length > 0) throw new Error(problems.join('\n'));
  return `${count} programs`;
}

/** The packed packages, without the command line. */
function listLibraries(root: string): readonly string[] {
  return globSync(join(root, 'tarballs/*.tgz')).filter((file) => !file.includes('grp-cli-'));
}

/** npm 12 installs from Git only when it is told to. */
function gitFlags({ npm }: Machine): readonly string[] {
  return Number(npm.split('.')[0]) >= 12 ? ['--allow-git=all'] : [];
}

/** A program of two members that find each other. */
function writeApp(folder: string, library: string): void {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'package.json'), '{ "name": "app", "private": true, "type": "module" }\n');
  const program = `import { openSwim } from '${library}';
const first = await openSwim({ name: 'first', bind: '127.0.0.1:0', preset: 'local' });
const second = await openSwim({ name: 'second', bind: '127.0.0.1:0', preset: 'local' });
await second.join([first.self.address]);
if (second.members().length !== 2) throw new Error('they did not find each other');
await second.leave();
await first.leave();
`;
  writeFileSync(join(folder, 'app.js'), program);
}

process.exitCode = await main();
