// The blob store on a disk whose system calls fail on order: a shim is preloaded into a child process.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSickDisk, whyNoSickDisk } from '@grp/testkit/sick-disk';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openBlobStore } from '../../src/nodejs/store/blob-store.ts';
import { isIntact, store } from './store-support.ts';

const child = fileURLToPath(new URL('store-child.ts', import.meta.url));

const reason = whyNoSickDisk();

interface Reported {
  readonly lines: readonly string[];
  readonly stored: ReadonlyMap<string, number>;
  readonly removing: ReadonlySet<string>;
  readonly removed: ReadonlySet<string>;
  readonly problem: string | undefined;
}

describe.skipIf(reason !== undefined)(`failing disk calls${reason === undefined ? '' : ` (${reason})`}`, () => {
  let folder = '';
  let shim = '';
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'grp-dfs-badfs-'));
    shim = buildSickDisk(folder);
  });
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  function run(data: string, count: number, rules?: string): Reported {
    const { stdout } = spawnSync(
      process.execPath,
      ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning', child, data, String(count)],
      {
        encoding: 'utf8',
        timeout: 60_000,
        env: {
          ...process.env,
          ...(rules === undefined ? {} : { LD_PRELOAD: shim, SICK_DISK_MATCH: data, SICK_DISK: rules }),
        },
      },
    );
    const lines = stdout.trim().split('\n');
    const removed = new Set(lines.flatMap((line) => /^removed (\w+)$/.exec(line)?.[1] ?? []));
    const removing = new Set(lines.flatMap((line) => /^removing (\w+)$/.exec(line)?.[1] ?? []));
    const stored = new Map<string, number>();
    for (const line of lines) {
      const [, blob, bytes] = /^stored (\w+) (\d+)$/.exec(line) ?? [];
      if (blob !== undefined) stored.set(blob, Number(bytes));
    }
    const problem = lines.flatMap((line) => /^(?:problem|refused) (\w+)$/.exec(line)?.[1] ?? []).at(-1);
    return { lines, stored, removing, removed, problem };
  }

  /** What was acknowledged is there, what was removed is not, and nothing that is there is less than whole. */
  async function expectAll(data: string, reported: Reported): Promise<void> {
    const opened = await openBlobStore({ dataDir: data, config: { reserveBytes: 0 } });
    const wrong: string[] = [];
    for (const [blob, bytes] of reported.stored) {
      const isHere = opened.find(blob) !== undefined;
      if (reported.removed.has(blob) && isHere) wrong.push(`${blob} is back`);
      // Whether a removal that was not acknowledged happened is not known.
      if (!reported.removing.has(blob) && !isHere) wrong.push(`${blob} of ${bytes} is gone`);
    }
    for (const { blob, bytes } of opened.list(10_000)) {
      if (!(await isIntact(opened, blob, bytes))) wrong.push(`${blob} is altered`);
    }
    if (!(await isIntact(opened, await store(opened, 4_000), 4_000))) wrong.push('it takes no more');
    await opened.close();
    expect(wrong).toEqual([]);
  }

  const rulesOfFailure = ['fsync:eio:14+', 'write:eio:19'];
  test.each(rulesOfFailure)('%s: the store stops, and what was acknowledged is there', async (rules) => {
    const data = join(folder, rules.replaceAll(':', '-'));
    const reported = run(data, 400, rules);
    expect([reported.problem, reported.lines.includes('failed')]).toEqual(['DFS_STORE_FAILED', true]);
    await expectAll(data, reported);
  });

  test.each(['write:kill:22', 'write:torn:27'])('%s: nothing acknowledged is lost', async (rules) => {
    const data = join(folder, rules.replaceAll(':', '-'));
    const reported = run(data, 24, rules);
    expect(reported.stored.size).toBeGreaterThan(0);
    await expectAll(data, reported);
  });

  test('write:enospc permanently: it is reported, and removals still continue', async () => {
    const data = join(folder, 'full');
    const reported = run(data, 400, 'write:enospc:30+');
    expect([reported.problem, reported.lines.includes('failed')]).toEqual(['DFS_DISK_FULL', false]);
    await expectAll(data, reported);
  });
});
