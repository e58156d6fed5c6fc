// Chat users and messengers of a node with a key. The address 0.0.0.0 counts as another host, but reaches this node.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { grpWith } from './support/grp-with.ts';
import { runGrp, startGrp } from './support/process.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-chat-trust-'));
const file = (name: string): string => join(dir, name);
const [oldKey = '', newKey = ''] = [1, 2].map((byte) => Buffer.alloc(32, byte).toString('base64'));
const writeKeys = (name: string, ...keys: string[]): void =>
  writeFileSync(file(name), keys.join('\n'), { mode: 0o600 });
writeKeys('cluster.key', oldKey);
writeKeys('channel.key', Buffer.alloc(32, 3).toString('base64'));

const where = ['--bind', '0.0.0.0:0', '--advertise', '127.0.0.1', '--http', '127.0.0.1:0', '--data-dir', file('data')];
const node = startGrp([
  'node',
  'start',
  '--role',
  'chat,tracker',
  ...where,
  '--key-file',
  file('cluster.key'),
  '--json',
]);
afterAll(() => {
  node.child.kill('SIGKILL');
  rmSync(dir, { recursive: true, force: true });
});

async function places() {
  const { ports } = JSON.parse(await node.line(/"ports"/)) as { readonly ports: Record<string, number> };
  const at = (role: string): string => `0.0.0.0:${ports[role]}`;
  return {
    local: ['--node', `127.0.0.1:${ports['http']}`],
    servers: ['--servers', at('chat')],
    tracker: at('tracker'),
  };
}

const password = 'a long password\n';
const enter = (verb: string, name: string, ...flags: string[]) =>
  grpWith(password, 'chat', verb, name, '--password-stdin', '--dir', file(name), ...flags);
const errorOf = (code: string) => ({ document: { error: { code } } });

test('people get in by an invitation or an account, and their logins follow a rotation', async () => {
  const { local, servers } = await places();
  expect(await enter('register', 'ann', ...local)).toMatchObject({ code: 0 });
  expect(await enter('login', 'ann', ...local)).toMatchObject({ code: 0 });
  const created = await runGrp('chat', 'create-account', 'cleo', ...local);
  const { fingerprint } = created.documents[0] as { readonly fingerprint: string };
  const invited = await runGrp('chat', 'invite', 'general', '--dir', file('ann'), ...local);
  const { link } = invited.documents[0] as { readonly link: string };
  expect(link).toContain(`?fingerprint=${fingerprint}#/invitation/`);

  const trusting = [...servers, '--fingerprint', fingerprint];
  expect(await enter('register', 'bob', ...trusting)).toMatchObject(errorOf('CHAT_INVITATION_NEEDED'));
  expect(await enter('register', 'bob', '--invitation', link)).toMatchObject({ code: 0 });
  expect(await enter('login', 'bob', ...servers)).toMatchObject(errorOf('SECRET_UNENCRYPTED'));
  expect(await enter('login', 'bob', ...trusting)).toMatchObject({ code: 0 });
  const saved = (): string[] => JSON.parse(readFileSync(file('bob/chat-login.json'), 'utf8')).fingerprints;
  const send = (name: string, ...flags: string[]) =>
    runGrp('chat', 'send', 'general', 'hi', '--dir', file(name), ...flags);

  for (const keys of [[oldKey, newKey], [newKey]]) {
    writeKeys('cluster.key', ...keys);
    node.child.kill('SIGHUP');
    const count = async () => (await send('bob')).code === 0 && saved().length;
    await expect.poll(count, { timeout: 60_000 }).toBe(keys.length);
  }
  expect(saved()).not.toContain(fingerprint);
  // Ann has missed the rotation, and recovers by naming the new fingerprint once.
  expect(JSON.stringify((await send('ann')).documents)).toContain('does not match the fingerprint');
  expect(await send('ann', '--fingerprint', String(saved()))).toMatchObject({ code: 0 });
  expect(await send('ann')).toMatchObject({ code: 0 });
}, 240_000);

test('a messenger needs its own key and a fingerprint, and never takes the key from the environment', async () => {
  const { local, tracker } = await places();
  const { fingerprint } = (await runGrp('chat', 'create-account', 'dora', ...local)).documents[0] as {
    fingerprint: string;
  };
  const say = (...flags: string[]) =>
    grpWith(
      'hi\n',
      'messenger',
      '--tracker',
      tracker,
      '--nick',
      'ann',
      '--group',
      'tea',
      '--data-dir',
      file('nicks'),
      '--bind',
      '127.0.0.1:0',
      ...flags,
    );
  const key = ['--key-file', file('channel.key')];
  const trusting = ['--fingerprint', fingerprint];
  writeFileSync(file('shared.json'), JSON.stringify({ 'key-file': file('cluster.key') }));
  expect(await say(...trusting, '--config', file('shared.json'))).toMatchObject(errorOf('MESSENGER_KEY_NEEDED'));
  vi.stubEnv('GRP_KEY_FILE', file('cluster.key'));
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await say(...trusting)).toMatchObject(errorOf('MESSENGER_KEY_NEEDED'));
  expect(await say(...key)).toMatchObject(errorOf('SECRET_UNENCRYPTED'));
  expect(await say(...key, ...trusting)).toMatchObject({ code: 0 });
}, 240_000);

test('a messenger that ignores a key file goes without encryption only on loopback or with a typed --insecure', async () => {
  const { local, tracker } = await places();
  const { fingerprint } = (await runGrp('chat', 'create-account', 'emil', ...local)).documents[0] as {
    fingerprint: string;
  };
  let runs = 0;
  const say = (address: string, ...flags: string[]) => {
    const who = ['--nick', `eve${++runs}`, '--group', `plain${runs}`, '--data-dir', file('nicks')];
    const how = ['--tracker', address, '--fingerprint', fingerprint, '--bind', '127.0.0.1:0'];
    return grpWith('hi\n', 'messenger', ...who, ...how, ...flags);
  };
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('GRP_INSECURE', '1');
  expect(await say(tracker)).toMatchObject({ code: 0 });

  writeFileSync(file('channel.json'), JSON.stringify({ 'key-file': file('channel.key') }));
  expect(await say(tracker, '--config', file('channel.json'))).toMatchObject(errorOf('MESSENGER_KEY_NEEDED'));
  vi.stubEnv('GRP_KEY_FILE', file('channel.key'));
  expect(await say(tracker)).toMatchObject(errorOf('MESSENGER_KEY_NEEDED'));
  expect(await say(tracker, '--key-file', file('channel.key'))).toMatchObject({ code: 0 });
  expect(await say(tracker, '--insecure')).toMatchObject({ code: 0 });
  expect(await say(tracker.replace('0.0.0.0', '127.0.0.1'))).toMatchObject({ code: 0 });
}, 240_000);
