// The README's first examples and the developer's tutorial run as they are written: with their own ports, in a network
// namespace, and on the oldest Node.js.
import { spawnSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { manualRoot } from '../../packages/cli/test/released/last-release.ts';
import { foreignOutput, installed } from '../../packages/cli/test/support/installed.ts';
import { parseSteps, type Step } from '../../packages/cli/test/support/page-steps.ts';
import { readPrograms, projectForPrograms } from '../release/readme-programs.ts';
import { startPage } from '../site/start.ts';

/** All processes end with the shell. */
const namespace = 'unshare --map-root-user --net --pid --fork --kill-child --mount-proc';
const hasNamespaces = spawnSync('sh', ['-c', `${namespace} ip link set lo up && curl -V`]).status === 0;

const step = (line: string, prints = ''): Step => ({ line, prints, hosts: [], isBackground: false, exitCode: 0 });

/** A reader waits for a program to print its line, and repeats a command until it does. */
function scriptOf({ line, prints, isBackground }: Step, at: number): string {
  const hasPrinted = `grep -qF '${prints}' ${at}.log`;
  if (isBackground) return `${line} > ${at}.log 2>&1 &\n${prints && `until ${hasPrinted}; do sleep 0.2; done`}`;
  if (prints === '') return `${line} > ${at}.log 2>&1`;
  return `until ${line} > ${at}.log 2>&1 && ${hasPrinted}; do sleep 0.5; done`;
}

/** Saves the program of a page under the name that the page gives, and runs the steps in one shell. Returns what went wrong. */
async function follow(page: string, steps: readonly Step[]): Promise<string> {
  const [grp, cwd, file] = [await installed(), projectForPrograms(), join(manualRoot, page)];
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const [, name = ''] = /[Ss]ave (?:it|this) as `(.*?)`/.exec(readFileSync(file, 'utf8')) ?? [];
  writeFileSync(join(cwd, name), readPrograms(file)[0]?.code ?? '');
  writeFileSync(
    join(cwd, 'steps'),
    ['set -e', 'unset GRP_BASE_PORT GRP_FREE_PORTS', 'ip link set lo up', ...steps.map(scriptOf)].join('\n'),
  );
  const line = `timeout -s KILL 200 ${namespace} bash steps; code=$?; tail -n 99 *.log; exit $code`;
  const { code, stdout } = await grp.start(line, { cwd }).ended;
  expect(stdout).not.toMatch(foreignOutput);
  return code === 0 ? '' : `exit code ${code}\n${stdout}`;
}

describe.skipIf(!hasNamespaces)('the first steps (need unshare, ip and curl)', { timeout: 600_000 }, () => {
  test("the README's value survives the crash of the node that received it", async () => {
    const [section = ''] =
      /^## Install, run, test\n.*?^## /ms.exec(readFileSync(join(manualRoot, 'README.md'), 'utf8')) ?? [];
    // The command is installed already.
    const steps = parseSteps(section).filter(({ line }) => line.startsWith('grp '));

    expect(steps.map(({ line, prints }) => `${line} ${prints}`).join()).toMatch(/ put .* kill .* get .* hello/);
    expect(await follow('README.md', steps)).toBe('');
  });

  test("the start page's program reports the other one's join, pause, return and crash", async () => {
    const terminals = parseSteps(startPage().markdown).map((one) => ({ ...one, isBackground: true }));
    const [first, second] = terminals as [Step, Step];
    const problem = await follow('README.md', [
      first,
      step('ss -lnt', ':7946'),
      { ...second, prints: '127.0.0.1:7946 is alive' },
      step('cat 0.log', '127.0.0.1:7956 is alive'),
      step('kill -STOP %2'),
      step('tail -n 1 0.log', '127.0.0.1:7956 is down'),
      step('kill -CONT %2'),
      step('tail -n 1 0.log', '127.0.0.1:7956 is alive'),
      step('kill -9 %2'),
      step('tail -n 1 0.log', '127.0.0.1:7956 is down'),
    ]);
    expect(problem).toBe('');
  });

  test("every command of the developer's tutorial does what the page says", async () => {
    const page = 'docs/tutorials/developer.md';
    const steps = parseSteps(readFileSync(join(manualRoot, page), 'utf8'));
    const afterwards = [step('wait %2 %3'), step('cat *.log', 'the report is made')];
    const problem = await follow(page, [...steps, ...afterwards]);
    expect(problem).toBe('');
  });

  test("the tutorial's service has given up its leadership when it has stopped", async () => {
    const service = 'NAME=bob ADDRESS=127.0.0.1:7956 HOSTS=127.0.0.1:7946 node service.mjs';
    const problem = await follow('docs/tutorials/developer.md', [
      { ...step('grp node start --role kv --bind 127.0.0.1:7946 --data-dir node'), isBackground: true },
      step('grp kv put greeting hello --json', 'revision'),
      { ...step(service, 'bob reads the queue'), isBackground: true },
      step('grp kv get queue/ --prefix', 'bob'),
      step('kill %2; wait %2'),
      step('grp kv get queue/ --prefix > leaders; test "$(grep -c bob leaders)" = 0'),
    ]);
    expect(problem).toBe('');
  });
});
