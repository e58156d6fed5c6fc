import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';

const readme = await readFile(new URL('../README.md', import.meta.url), 'utf8');

test.each(['embed.ts', 'service.ts'])('%s stands in the README as the tests run it', async (file) => {
  const example = await readFile(new URL(`../examples/${file}`, import.meta.url), 'utf8');
  const code = example.split('\n').filter((line) => !line.startsWith('//'));
  expect(readme).toContain(code.join('\n').trim());
});
