// A chat beyond loopback. The address 0.0.0.0 counts as such, but reaches this test's own node.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ChatClient, type ChatClientOptions } from '@grp/chat';
import { createHost, type HostOptions } from '@grp/host';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { chat, type ChatRoleOptions } from '../src/index.ts';
import { needsInvitation } from '../src/options.ts';

const [key, otherKey] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)];
const password = 'a long password';

async function openChat(options: Partial<HostOptions>, own: ChatRoleOptions = {}) {
  const folder = await temporaryFolder();
  const where = { bind: '0.0.0.0:0', advertise: '127.0.0.1', dataDir: join(folder, 'data') };
  const host = await createHost({ ...where, roles: [chat(own)], ...options });
  onTestFinished(() => host.close());
  await host.start();
  await host.ready();
  const clientAt = (address: string, more: Partial<ChatClientOptions> = {}): ChatClient => {
    const client = new ChatClient({ servers: [`${address}:${host.status().ports['chat']}`], ...more });
    onTestFinished(() => client.close());
    return client;
  };
  const fileOf = async (...keys: Buffer[]): Promise<string> => {
    const file = join(folder, crypto.randomUUID());
    await writeFile(file, keys.map((one) => one.toString('base64')).join('\n'), { mode: 0o600 });
    return file;
  };
  return { clientAt, fileOf, fingerprints: await clientAt('127.0.0.1').fingerprints() };
}

test('a key holder registers, and others need an invitation, even on loopback', async () => {
  const { clientAt, fileOf, fingerprints } = await openChat({ keys: [key] });
  const ann = clientAt('0.0.0.0', { keyFile: await fileOf(otherKey, key) });
  await ann.register('ann', password);
  await ann.login('ann', password);
  const invitation = await ann.invite('general', Date.now() + 600_000);

  const bob = clientAt('0.0.0.0', { tls: { fingerprints } });
  for (const client of [bob, clientAt('127.0.0.1')]) {
    await expect(client.register('bob', password)).rejects.toMatchObject({ code: 'CHAT_INVITATION_NEEDED' });
  }
  await bob.register('bob', password, { invitation });
});

test('a client sends nothing without TLS, nor to a server from another authority', async () => {
  const { clientAt, fileOf, fingerprints } = await openChat({ keys: [key] }, { openRegistration: true });
  const register = (address: string, more?: Partial<ChatClientOptions>) =>
    clientAt(address, more).register('ann', password);
  await expect(register('0.0.0.0')).rejects.toMatchObject({ code: 'SECRET_UNENCRYPTED' });
  await expect(clientAt('0.0.0.0', { token: 'x' }).watch('general').next()).rejects.toMatchObject({
    code: 'SECRET_UNENCRYPTED',
  });
  for (const more of [{ tls: { fingerprints: ['ab'.repeat(32)] } }, { keyFile: await fileOf(otherKey) }]) {
    await expect(register('127.0.0.1', more)).rejects.toThrow('another authority');
  }
  await expect(register('0.0.0.0', { keyFile: await fileOf() })).rejects.toMatchObject({ code: 'CHAT_KEY_FILE' });
  await register('0.0.0.0', { tls: { fingerprints } });
});

test('a client with a key uses a server without TLS only if it is insecure', async () => {
  const { clientAt, fileOf } = await openChat({ insecure: true });
  const keyFile = await fileOf(key);
  await expect(clientAt('0.0.0.0', { keyFile }).register('ann', password, { timeoutMs: 1_500 })).rejects.toThrow(
    'does not use TLS',
  );
  await clientAt('0.0.0.0', { keyFile, insecure: true }).register('ann', password);
  await clientAt('0.0.0.0', { insecure: true }).login('ann', password);
});

test.each([
  ['127.0.0.1', false, {}, false],
  ['127.0.0.1', false, { invitedOnly: true }, true],
  ['0.0.0.0', false, {}, true],
  ['0.0.0.0', false, { invitedOnly: false }, true],
  ['0.0.0.0', false, { openRegistration: true }, false],
  ['0.0.0.0', true, {}, false],
  ['0.0.0.0', true, { invitedOnly: true }, true],
])('at %s, insecure %s, with %j, an invitation is needed: %s', (host, isInsecure, options, expected) => {
  expect(needsInvitation(options, { host, isInsecure })).toBe(expected);
});

test('contradicting options are refused', async () => {
  await expect(openChat({ keys: [key] }, { invitedOnly: true, openRegistration: true })).rejects.toThrow('contradict');
});
