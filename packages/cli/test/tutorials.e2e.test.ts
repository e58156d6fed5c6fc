// Every command of the tutorials is run, in order, as the page says. `scripts/test/first-steps.e2e.test.ts` has the developer's.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { manualRoot } from './released/last-release.ts';
import { foreignOutput, installed, type Installed } from './support/installed.ts';

function page(name: string): string {
  return readFileSync(join(manualRoot, 'docs', `${name}.md`), 'utf8');
}

/** The lines of all `sh` blocks. */
function commandsOf(name: string): readonly string[] {
  const blocks = [...page(name).matchAll(/^```sh\n([\s\S]*?)^```$/gm)].map(([, lines]) => lines ?? '');
  return blocks.flatMap((lines) => lines.trim().split('\n'));
}

// Three clusters and forty commands take a minute: a student's page now, all of them by the long run.
const pages = isLong ? ['jobs', 'tutorials/operator', 'tutorials/student'] : ['tutorials/student'];

describe.each(pages)('docs/%s.md (all: npm run soak -- long-tests)', (name) => {
  const folder = mkdtempSync(join(tmpdir(), 'grp-tutorial-'));
  let grp: Installed;

  beforeAll(async () => void (grp = await installed()), 600_000);
  afterAll(async () => {
    await grp.start('grp cluster down', { cwd: folder }).ended; // whatever a failure has left
    rmSync(folder, { recursive: true, force: true });
  });

  test.each(commandsOf(name))('%s', async (line) => {
    const { child, ended } = grp.start(line, { cwd: folder });
    child.stdin.end();
    const { code, stdout, stderr } = await ended;
    expect({ code, stderr: code === 0 ? '' : stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout + stderr).not.toBe('');
    expect(stderr).not.toMatch(foreignOutput);
    expect(grp.warnings()).toBe('');
  });
});
