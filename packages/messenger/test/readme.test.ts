import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { conversation } from './support/conversation.ts';

const folder = new URL('../', import.meta.url);
const readme = await readFile(new URL('README.md', folder), 'utf8');

test('the conversation in the guide happened like that', async () => {
  const screens = await conversation();
  expect(await conversation()).toBe(screens);
  const guide = await readFile(new URL('../../docs/systems/messenger.md', folder), 'utf8');
  expect(guide).toContain(`\`\`\`text\n${screens}\`\`\``);
});

test('the example in the README is the one that runs', async () => {
  const example = await readFile(new URL('examples/tea.ts', folder), 'utf8');
  expect(readme).toContain(`\`\`\`ts\n${example}\`\`\``);
});
