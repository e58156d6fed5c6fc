import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { loginHint } from '../src/commands/chat/base.ts';
import {
  findLogin,
  forgetLogin,
  forgetLogins,
  keepLearnt,
  keepLogin,
  keepLogins,
  readLogin,
} from '../src/commands/chat/logins.ts';

function folder(): string {
  const dir = mkdtempSync(join(tmpdir(), 'grp-logins-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

const [ann, bob] = [
  { name: 'Ann', token: 'a' },
  { name: 'bob', token: 'b' },
];

test('a login survives cd, and one in the directory comes first', async () => {
  const [here, there, cwd] = [folder(), folder(), process.cwd()];
  vi.stubEnv('XDG_STATE_HOME', folder());
  onTestFinished(() => void vi.unstubAllEnvs());
  process.chdir(here);
  await keepLogins(undefined, ann, ['server1:7951']).finally(() => process.chdir(cwd));
  expect(await findLogin(there)).toMatchObject({ ...ann, servers: ['server1:7951'] });
  await keepLogins(there, bob, []);
  expect(await findLogin(there)).toMatchObject(bob);
  expect(await findLogin(there, 'ann')).toMatchObject(ann);
  expect(await findLogin(folder())).toMatchObject(ann);
  await forgetLogins(join(here, '.grp'), ann);
  expect(await findLogin(join(here, '.grp'))).toBeUndefined();
});

test('two people are logged in from one directory: the last one counts, or the one that is named', async () => {
  const dir = folder();
  await keepLogin(dir, ann);
  await keepLogin(dir, bob);
  expect([await readLogin(dir), await readLogin(dir, 'ann'), await readLogin(dir, 'BOB')]).toEqual([bob, ann, bob]);
  expect(statSync(join(dir, 'chat-login-ann.json')).mode & 0o777).toBe(0o600);
  await forgetLogin(dir, bob);
  expect([await readLogin(dir), await readLogin(dir, 'ann')]).toEqual([undefined, ann]);
  await expect(readLogin(dir, 'bob')).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN', kind: 'denied' });
});

test('after the last login has ended, the hint names the others', async () => {
  const dir = folder();
  vi.stubEnv('XDG_STATE_HOME', folder());
  onTestFinished(() => void vi.unstubAllEnvs());
  const hint = () => loginHint(dir, { code: 'CHAT_NOT_LOGGED_IN', hint: undefined });
  for (const login of [ann, bob]) await keepLogin(dir, login);

  await forgetLogin(dir, bob);
  expect(await hint()).toMatch(/add --as ann$/);
  await forgetLogin(dir, ann);
  expect(await hint()).toMatch(/^Nobody is logged in/);
});

test('a login that commit ea23c49 has stored works, also by its name', async () => {
  const dir = folder();
  writeFileSync(join(dir, 'chat-login.json'), JSON.stringify(ann), { mode: 0o600 });
  expect([await readLogin(dir), await readLogin(dir, 'ann')]).toEqual([ann, ann]);
  await forgetLogin(dir, ann);
  expect(await readLogin(dir)).toBeUndefined();
});

test('a name that is none reads no other file', async () => {
  const dir = folder();
  writeFileSync(join(dir, 'other.json'), JSON.stringify(bob), { mode: 0o600 });
  for (const name of ['../other', 'x/../../other', '', 'a b']) {
    await expect(readLogin(dir, name)).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
  }
});

test('learnt servers change only their own login, and do not bring back one that has ended', async () => {
  const dir = folder();
  for (const login of [ann, bob]) await keepLogin(dir, login);
  const learnt = ['a:1', 'b:1'];
  await keepLearnt(dir, ann, { learnt });
  expect([await readLogin(dir), await readLogin(dir, 'ann')]).toEqual([bob, { ...ann, learnt }]);
  await forgetLogin(dir, bob);
  await keepLearnt(dir, bob, { learnt });
  expect(await readLogin(dir)).toBeUndefined();
});

test.each(['', '{"name":"An', '\0\0\0\0'])('the damaged login file %j counts as missing', async (content) => {
  const dir = folder();
  await keepLogin(dir, ann);
  writeFileSync(join(dir, 'chat-login.json'), content);
  expect([await readLogin(dir), await readLogin(dir, 'ann')]).toEqual([undefined, ann]);
  await keepLogin(dir, bob);
  expect(await readLogin(dir)).toEqual(bob);
});
