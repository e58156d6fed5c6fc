import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { installed } from './support/installed.ts';

/** What Node.js does for a user id that `/etc/passwd` lacks. */
const nameless = `const os = require('node:os');
os.userInfo = () => { throw new Error('uv_os_get_passwd returned ENOENT'); };
os.homedir = () => process.env.HOME ?? os.userInfo();
require('node:module').syncBuiltinESMExports();`;

test.each([
  ['--no-deprecation --preserve-symlinks-main --require ./nameless.cjs', 0, /USAGE/],
  ['--disallow-code-generation-from-strings', 2, /With --disallow-code-generation-from-strings, Node\.js forbids/],
])('without HOME and SHELL, and with %s, the command ends with %i', async (options, code, text) => {
  const cwd = await temporaryFolder();
  writeFileSync(join(cwd, 'nameless.cjs'), nameless);
  const line = 'env -u HOME -u SHELL grp kv put --help 2>&1';
  const { ended } = (await installed()).start(line, { cwd, env: { NODE_OPTIONS: options } });
  expect(await ended).toMatchObject({ code, stdout: expect.stringMatching(text) });
});
