import { execFile } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { brokenLinks } from './support/site-links.ts';

const root = join(import.meta.dirname, '../..');
const site = join(root, 'site');

test('the whole site, with the API reference, has no broken link and shows no deprecated name', async () => {
  await promisify(execFile)(process.execPath, ['scripts/run.mjs', 'build:manual'], { cwd: root, maxBuffer: 2 ** 26 });
  const files = globSync('**/*.html', { cwd: site });
  const api = files.filter((file) => file.startsWith('api/'));
  const isDeprecated = (file: string): boolean =>
    /tsd-tag-deprecated|class="[^"]*\bdeprecated\b/.test(readFileSync(join(site, file), 'utf8'));
  expect(api).not.toEqual([]);
  expect(brokenLinks(site, files)).toEqual([]);
  expect(api.filter(isDeprecated)).toEqual([]);
}, 1_200_000);
