import { generateKeyPairSync } from 'node:crypto';
import { chmod, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Keyring, systemRandom, type Aead } from '@grp/core';
import { httpOffset, resolveOptions, listedRoles } from '@grp/host/internal';
import { portsTag } from '@grp/swim-server/internal';
import { nextCert, testCertificate, testKey } from '@grp/testkit/certificate';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import type { NodeOptions, RoleName } from '../src/options.ts';
import { roles } from '../src/role-table.ts';
import { checkRoles, hostOptions } from '../src/roles.ts';

const aead: Aead = { seal: (_key, _nonce, plaintext) => plaintext, open: (_key, _nonce, sealed) => sealed };
const parts = { aead, random: systemRandom() };
const resolve = async (options: Partial<NodeOptions> = {}) =>
  resolveOptions(hostOptions({ roles: ['swim'], ...options }), parts);

test('the defaults are those of the contract', async () => {
  const options = await resolve();
  expect(options.base).toEqual({ host: '127.0.0.1', port: 7_946 });
  expect(options.http).toEqual({ host: '127.0.0.1', port: 7_953 });
  expect([options.seeds, options.token, options.tls, options.keyring]).toEqual([[], undefined, undefined, undefined]);
});

test.each([
  ['0.0.0.0:9000', undefined, '127.0.0.1:9007'],
  ['10.0.0.1:0', undefined, '127.0.0.1:0'],
  ['[::1]:9000', '[::1]:80', '::1:80'],
  ['127.0.0.1', 'localhost', 'localhost:7953'],
])('bind %s and http %s listen for HTTP at %s', async (bind, http, expected) => {
  const options = await resolve({ bind, http, keys: [new Uint8Array(32)] });
  expect(`${options.http.host}:${options.http.port}`).toBe(expected);
});

test('every role has an offset of its own, and HTTP has another', () => {
  const offsets = Object.values(roles).map(({ offset }) => offset);
  expect(offsets).toEqual([0, 1, 2, 3, 4, 5, 6, 8]);
  expect(httpOffset).toBe(7);
});

test('roles come once each and in the order of the table', () => {
  expect(checkRoles(['swim', 'swim'])).toEqual(['swim']);
  expect(checkRoles(['raft', 'swim'])).toEqual(['swim', 'raft']);
});

test.each([
  [[], 'NODE_ROLES_EMPTY', 'Try --role swim.'],
  [['swim', 'messenger'], 'NODE_ROLE_UNAVAILABLE', expect.stringContaining('"grp messenger"')],
  [['toString'], 'NODE_ROLE_UNKNOWN', expect.stringMatching(/^Available roles: swim, /)],
])('roles %j are refused: %s', async (names, code, hint) => {
  await expect(resolve({ roles: names as RoleName[] })).rejects.toMatchObject({ code, hint, kind: 'usage' });
});

test('a ports tag is needed only beside swim', () => {
  expect(portsTag({ swim: 7_946 })).toBeUndefined();
  expect(portsTag({ swim: 7_946, gms: 7_947, raft: 7_950 })).toBe('gms:7947,raft:7950');
});

test.each<[Partial<NodeOptions>, string]>([
  [{ bind: 'nonsense:x' }, 'ADDRESS_INVALID'],
  [{ bind: '127.0.0.1:65530' }, 'NODE_OPTION_INVALID'],
  [{ http: '127.0.0.1:99999' }, 'ADDRESS_INVALID'],
  [{ join: ['10.0.0.1:1', 'http://x'] }, 'NODE_OPTION_INVALID'],
  [{ http: '0.0.0.0:80' }, 'NODE_TOKEN_NEEDED'],
  [{ tlsCert: 'x' }, 'NODE_OPTION_INVALID'],
  [{ tlsKey: 'x' }, 'NODE_OPTION_INVALID'],
  [{ tlsClientCa: 'x' }, 'NODE_OPTION_INVALID'],
  [{ tlsCert: '/none', tlsKey: '/none' }, 'NODE_FILE_UNREADABLE'],
  [{ config: { joinRetryMinMs: 1_000, joinRetryMaxMs: 100 } }, 'CONFIG_INVALID'],
  [{ config: { bodyBytesMax: 1 } }, 'CONFIG_INVALID'],
])('%j is refused with %s before anything is opened', async (options, code) => {
  await expect(resolve(options)).rejects.toMatchObject({ code });
});

test('seeds may be names, without ports, or ask for SRV records', async () => {
  const join = ['10.0.0.1', 'node.example:1', '[::1]:7946', 'srv:_swim._udp.example'];
  expect((await resolve({ join })).seeds).toEqual(join);
});

test('a key file becomes a keyring, and does not go with another one', async () => {
  const keyFile = join(await temporaryFolder(), 'key');
  await writeFile(keyFile, Buffer.alloc(32, 1).toString('base64'));
  await chmod(keyFile, 0o600);
  expect((await resolve({ keyFile })).keyring?.keys()).toEqual([new Uint8Array(32).fill(1)]);
  const keyring = new Keyring({ ...parts, keys: [new Uint8Array(16)] });
  await expect(resolve({ keyFile, keyring })).rejects.toMatchObject({ code: 'NODE_OPTION_INVALID' });
});

test('a token opens other addresses to HTTP, if it is encrypted or the node is insecure', async () => {
  const tokenFile = join(await temporaryFolder(), 'token');
  await writeFile(tokenFile, 'abcdefghijklmnop');
  await chmod(tokenFile, 0o600);
  const open = { tokenFile, http: '0.0.0.0:80' };
  await expect(resolve(open)).rejects.toMatchObject({ code: 'PORT_UNPROTECTED' });
  for (const more of [{ keys: [new Uint8Array(32)] }, { insecure: true }]) {
    expect(await resolve({ ...open, ...more })).toMatchObject({ token: 'abcdefghijklmnop' });
  }
});

test.each([
  [{ tlsCert: 'cert' }, 'tlsKey is missing'],
  [{ tlsKey: 'key' }, 'tlsCert is missing'],
  [{ tlsCert: 'cert', tlsKey: 'key', tlsCa: 'cert' }, 'has no option tlsCa'],
  [{ tlsClientCa: 'cert' }, 'a cluster key, or tlsCert and tlsKey'],
  [{ tlsCert: 'text', tlsKey: 'key' }, 'text has no valid certificate'],
  [{ tlsCert: 'key', tlsKey: 'key' }, 'key has no valid certificate: it has a private key instead'],
  [{ tlsCert: 'cert', tlsKey: 'cert' }, 'has no private key'],
  [{ tlsCert: 'cert', tlsKey: 'other' }, 'is not that of the certificate in'],
  [{ tlsCert: 'cert', tlsKey: 'open' }, 'open contains a secret, but other users can read or write it'],
  [{ tlsTrust: 'key' }, 'key has no valid certificate'],
])('TLS options %j are refused: %s', async (given, problem) => {
  const folder = await temporaryFolder();
  const otherKey = generateKeyPairSync('ec', { namedCurve: 'prime256v1' }).privateKey;
  const files = {
    cert: testCertificate,
    key: testKey,
    open: testKey,
    other: otherKey.export({ format: 'pem', type: 'pkcs8' }),
    text: 'no PEM',
  };
  for (const [name, content] of Object.entries(files)) {
    await writeFile(join(folder, name), content, { mode: name === 'open' ? 0o644 : 0o600 });
  }
  const options = Object.fromEntries(Object.entries(given).map(([option, name]) => [option, join(folder, name)]));
  await expect(resolve(options)).rejects.toThrow(problem);
});

test('one authority for clients and for other nodes, or one for each', async () => {
  const folder = await temporaryFolder();
  const [cert, key, second] = ['cert', 'key', 'second'].map((name) => join(folder, name)) as [string, string, string];
  await writeFile(cert, testCertificate);
  await writeFile(second, nextCert.toString());
  await writeFile(key, testKey, { mode: 0o600 });
  const tls = { tlsCert: cert, tlsKey: key };
  const read = async (options: Partial<NodeOptions>) => {
    const { tls: files, trust } = await resolve(options);
    return [files?.ca?.toString(), trust?.toString()];
  };
  const [first, other] = [testCertificate, nextCert.toString()];
  expect(await read({ ...tls, tlsClientCa: cert })).toEqual([first, undefined]);
  expect(await read({ ...tls, tlsTrust: second })).toEqual([undefined, other]);
  expect(await read({ ...tls, tlsClientCa: cert, tlsTrust: second })).toEqual([first, other]);
  expect(await read({ tlsTrust: cert })).toEqual([undefined, first]);
});

test('with `expect` servers without a cluster file find each other by swim', async () => {
  expect(listedRoles(await resolve({ roles: ['raft'], expect: 3 }))).toEqual(['swim', 'raft']);
  expect(listedRoles(await resolve({ roles: ['raft'] }))).toEqual(['raft']);
  expect(listedRoles(await resolve({ roles: ['gms'], expect: 3 }))).toEqual(['gms']);
});
