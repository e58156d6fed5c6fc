// The commands of the README and of docs/systems run as their readers run them: installed, on hosts of their own, from top
// to bottom.
import { spawnSync, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { describe, expect, onTestFinished, test } from 'vitest';
import { manualRoot } from './released/last-release.ts';
import { foreignOutput, installed } from './support/installed.ts';
import { Machines } from './support/machines.ts';
import { hostCountOf, parseSteps, type Step } from './support/page-steps.ts';

const tools = ['ip', 'nft', 'unshare'];
const hasHosts = process.getuid?.() === 0 && tools.every((tool) => spawnSync(tool, ['-V']).error === undefined);
const longWait = { timeout: 90_000, interval: 500 };

const read = (file: string): string => readFileSync(join(manualRoot, file), 'utf8');
const systems = readdirSync(join(manualRoot, 'docs/systems')).map(
  (file) => [file, read(`docs/systems/${file}`)] as const,
);
const readme = ['README.md', /^## Three hosts\n[\s\S]*?^## /m.exec(read('README.md'))?.[0] ?? ''] as const;

/** A command on a host, and what it has printed so far. */
interface Running {
  readonly child: ChildProcess;
  said: string;
}

function start(machines: Machines, host: number, line: string, hasInput: boolean, env = {}): Running {
  const child = machines.run(host, `sh -c '${line.replaceAll("'", String.raw`'\''`)}'`, {
    stdio: [hasInput ? 'pipe' : 'ignore', 'pipe', 'pipe'],
    env,
  });
  const running = { child, said: '' };
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on('data', (bytes: Buffer) => (running.said += String(bytes)));
  }
  return running;
}

async function untilStarted(nodes: readonly Running[]): Promise<void> {
  for (const node of nodes) await expect.poll(() => node.said, longWait).toMatch(/ is (?:ready|running): /);
}

/** A reader repeats a command while the nodes elect a leader or notice a crash. */
async function runUntilRight(machines: Machines, host: number, { line, exitCode, prints }: Step): Promise<void> {
  const said: string[] = [];
  // On a busy machine, a change could time out and still take effect. Its repetition would then be refused.
  const env = exitCode === 0 ? { GRP_TIMEOUT: '60s' } : {};
  const attempt = async (): Promise<object> => {
    const running = start(machines, host, line, false, env);
    const [code] = (await once(running.child, 'close')) as [number | null];
    said.push(running.said);
    return { code, said: running.said };
  };
  const message = `on ${machines.nameOf(host)}: ${line}`;
  await expect
    .poll(attempt, { ...longWait, message })
    .toEqual({ code: exitCode, said: expect.stringContaining(prints) });
  expect(said.join('\n')).not.toMatch(foreignOutput);
}

test.each([readme, ...systems])('%s starts nodes on several hosts and uses them', (_, page) => {
  const steps = parseSteps(page);
  expect(steps.some(({ line }) => line.startsWith('grp node start '))).toBe(true);
  expect(new Set(steps.flatMap(({ hosts }) => hosts)).size).toBeGreaterThanOrEqual(3);
  expect(steps.some(({ isBackground }) => !isBackground)).toBe(true);
});

describe.skipIf(!hasHosts)('on hosts (needs root, ip, nft and unshare; all pages: npm run soak -- long-tests)', () => {
  const pages = isLong ? [readme, ...systems] : [readme];

  test.each(pages)('every command of %s does what the page says', { timeout: 600_000 }, async (_, page) => {
    const machines = new Machines('grp-systems', hostCountOf(page));
    onTestFinished(async () => {
      await machines.killAll();
      await machines.tearDown();
      rmSync(machines.folder, { recursive: true, force: true, maxRetries: 5 });
    });
    const grp = await installed();
    await machines.layOut(grp);
    machines.writeSecret('cluster.key', `${randomBytes(32).toString('base64')}\n`);
    const starting: Running[] = [];
    expect.hasAssertions();
    for (const step of parseSteps(page)) {
      const isNode = step.line.startsWith('grp node start ');
      if (!isNode) await untilStarted(starting.splice(0));
      const [, copied, target] = /^scp (.+) server(\d):$/.exec(step.line) ?? [];
      for (const host of step.hosts) {
        if (copied !== undefined) for (const name of copied.split(' ')) machines.copy(name, host, Number(target));
        else if (!step.isBackground) await runUntilRight(machines, host, step);
        else if (isNode) starting.push(start(machines, host, step.line, false));
        else start(machines, host, step.line, true);
      }
    }
    await untilStarted(starting);
    expect(grp.warnings()).toBe('');
  });
});
