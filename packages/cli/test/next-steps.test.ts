import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { suggestedCommand } from '../src/commands/chat/base.ts';
import { nextStepsText } from '../src/commands/raft/index.ts';

test('the commands after a recovery start the roles of all groups in the directory', async () => {
  const dataDir = await temporaryFolder();
  for (const group of ['chat', 'dfs-meta', 'kv']) mkdirSync(join(dataDir, 'raft', group), { recursive: true });
  const text = await nextStepsText({ group: 'kv', name: 'a', dataDir });
  expect(text).toContain(`--role swim,kv,chat,dfs --name a --data-dir ${dataDir}\n`);
  expect(text).toContain('--role swim,kv,chat,dfs --name OTHER');
});

test('a suggested chat command reaches the same servers, with the same certificates', () => {
  const flags = { servers: ['a', 'b'], 'tls-ca': 'my ca.pem', timeout: 5 };
  expect(suggestedCommand('login ann', flags)).toBe("grp chat login ann --servers a,b --tls-ca 'my ca.pem'");
});
