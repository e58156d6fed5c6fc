import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { killNode } from '../src/commands/cluster/control.ts';
import { startGrp } from './support/process.ts';

/** A demo with a temporary directory of its own, because other tests run demos, too. */
async function startDemo(...flags: readonly string[]) {
  const folder = await temporaryFolder();
  const folders = (): readonly string[] =>
    readdirSync(folder)
      .filter((name) => name.startsWith('grp-demo-'))
      .map((name) => join(folder, name));
  return { demo: startGrp(['demo', ...flags], { TMPDIR: folder }), folders };
}

test('the demo keeps its promises and leaves nothing behind', async () => {
  const { demo, folders } = await startDemo('--json');
  expect({ code: await demo.ended, stderr: demo.stderr() }).toEqual({ code: 0, stderr: '' });
  const { promises, ...report } = JSON.parse(demo.stdout()) as { readonly promises: { readonly kept: boolean }[] };
  expect(promises.filter(({ kept }) => !kept)).toEqual([]);
  expect(report).toMatchObject({ schema: 'grp.demo.report/1', ok: true });
  // The two messengers that survive send 800. The others are those of the killed one.
  expect(Number(/"messages in the same order","measured":"(\d+)"/.exec(demo.stdout())?.[1])).toBeGreaterThan(800);
  expect(folders()).toEqual([]);
}, 600_000);

test.runIf(isLong)(
  'a node dies that should not: the promises are broken (npm run soak -- long-tests)',
  async () => {
    const { demo, folders } = await startDemo('--act', 'group');
    const line = await demo.line(/^3\. The leader/);
    const [dir] = folders();
    const victim = ['n5', 'n4'].find((id) => !line.includes(id)) as string;
    await killNode(dir as string, victim);
    expect({ code: await demo.ended, stderr: demo.stderr() }).toEqual({
      code: 8,
      stderr: expect.stringContaining(`nodes with another order: ${victim} (silent), guaranteed none`),
    });
    expect(demo.stdout()).toMatch(/nodes with another order .* VIOLATED/);
    expect(demo.stdout()).not.toContain('All five nodes have delivered the same');
    expect(folders()).toEqual([]);
  },
  600_000,
);

test.runIf(isLong)(
  'an interrupted demo cleans up too',
  async () => {
    const { demo, folders } = await startDemo();
    await demo.line(/^2\. /);
    expect(folders()).toHaveLength(1);
    demo.child.kill('SIGINT');
    expect(await demo.ended).toBe(130);
    expect(demo.stderr()).toContain('Interrupted');
    expect(folders()).toEqual([]);
  },
  600_000,
);
