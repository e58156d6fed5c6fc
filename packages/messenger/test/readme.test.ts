import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';

const folder = new URL('../', import.meta.url);
const readme = await readFile(new URL('README.md', folder), 'utf8');

test('the example in the README is the one that runs', async () => {
  const example = await readFile(new URL('examples/tea.ts', folder), 'utf8');
  expect(readme).toContain(`\`\`\`ts\n${example}\`\`\``);
});
