import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemRandom, type Aead } from '@grp/core';
import { testCertificate } from '@grp/testkit/certificate';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { appPair, renewedPair, serverPair, teamCa } from '@grp/testkit/team-certificates';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { ClientPorts } from '../src/clients/client-ports.ts';
import { plainPolicy } from '../src/clients/plain-policy.ts';
import { Refusals } from '../src/clients/refusals.ts';
import { checkClientCa, checkRenewal, readTls, type TlsFiles } from '../src/clients/tls-files.ts';
import { defineRole } from '../src/roles/define-role.ts';
import type { HostOptions } from '../src/host.ts';
import type { ResolvedOptions } from '../src/options/options.ts';
import { resolveOptions } from '../src/options/resolve-options.ts';

type Contents = Readonly<Partial<Record<'tlsCert' | 'tlsKey' | 'tlsClientCa', string | Buffer>>>;

async function saved(contents: Contents): Promise<Partial<HostOptions>> {
  const folder = await temporaryFolder();
  const all = Object.entries({ tlsCert: serverPair.cert, tlsKey: serverPair.key, tlsClientCa: teamCa, ...contents });
  for (const [name, content] of all) await writeFile(join(folder, name), content, { mode: 0o600 });
  return Object.fromEntries(all.map(([name]) => [name, join(folder, name)]));
}

const read = async (contents: Contents) => (await readTls(await saved(contents))) as TlsFiles;

test.each<[string, (pem: string) => string | Buffer]>([
  ['Windows line ends and a byte order mark', (pem) => `\uFEFF${pem.replaceAll('\n', '\r\n')}`],
  ['UTF-16', (pem) => Buffer.from(`\uFEFF${pem}`, 'utf16le')],
  ['no last line end', (pem) => pem.trim()],
  ['text before it', (pem) => `Bag Attributes\n  friendlyName: Zoë\n${pem}`],
])('TLS files with %s are read', async (_, form) => {
  const files = { tlsCert: form(serverPair.cert), tlsKey: form(serverPair.key), tlsClientCa: form(teamCa) };
  const lines = ({ cert, key, ca }: TlsFiles) => [cert, key, ca].map((pem) => String(pem).split(/\r?\n/));
  expect(lines(await read(files))).toEqual(lines(await read({})));
});

test.each<[string, (pem: string) => string | Buffer, string]>([
  ['indented lines', (pem) => pem.replaceAll(/^/gm, '    '), 'indented or joined'],
  ['all in one line', (pem) => pem.replaceAll('\n', ' '), 'indented or joined'],
  ['line ends as in JSON', (pem) => JSON.stringify(pem), 'indented or joined'],
  ['text in Latin-1 before it', (pem) => Buffer.from(`friendlyName: Zoë\n${pem}`, 'latin1'), 'UTF-8'],
  ['UTF-16 without a mark', (pem) => Buffer.from(pem, 'utf16le'), 'UTF-8'],
])('a certificate file with %s is refused', async (_, form, problem) => {
  await expect(read({ tlsCert: form(serverPair.cert) })).rejects.toThrow(new RegExp(`tlsCert .*${problem}`));
});

test('certificates may be DER, joined without a line end, in any order, or in one file with the key', async () => {
  const both = serverPair.key + teamCa.trim() + serverPair.cert;
  const files = await read({ tlsCert: both, tlsKey: both, tlsClientCa: teamCa.trim() + testCertificate });
  expect([files.cert, files.key, files.ca].map(String)).toEqual([
    serverPair.cert + teamCa,
    serverPair.key,
    teamCa + testCertificate,
  ]);
  expect(await read({ tlsClientCa: new X509Certificate(teamCa).raw })).toEqual(await read({}));
});

const otherType = generateKeyPairSync('ed25519').privateKey;

test.each<[string, Contents]>([
  ['is not that of the certificate', { tlsKey: renewedPair.key }],
  ['is not that of the certificate', { tlsKey: otherType.export({ format: 'pem', type: 'pkcs8' }) }],
  [
    'needs a passphrase',
    { tlsKey: otherType.export({ format: 'pem', type: 'pkcs8', cipher: 'aes-128-cbc', passphrase: 'tea time' }) },
  ],
  ['it is cut off', { tlsClientCa: teamCa + testCertificate.slice(0, 200) }],
  ['is corrupt', { tlsClientCa: teamCa + testCertificate.replace(/\n.{40}/, '\n') }],
])('TLS files are refused: %s (%#)', async (problem, contents) => {
  await expect(read(contents)).rejects.toThrow(problem);
});

test('new TLS files are refused if they lock out the clients of the old ones', async () => {
  const [old, now] = [await read({}), Date.parse('2050-01-01')];
  const renew = async (contents: Contents, wallMs = now) => checkRenewal(old, await read(contents), wallMs);
  await renew({ tlsCert: renewedPair.cert, tlsKey: renewedPair.key });
  await expect(renew({ tlsCert: appPair.cert, tlsKey: appPair.key })).rejects.toThrow('not for servers');
  expect(() => checkClientCa(Buffer.from(teamCa), Buffer.from(appPair.cert))).toThrow('no root certificate');
  checkClientCa(Buffer.from(appPair.cert), Buffer.from(appPair.cert));
  const later = { ...old, cert: Buffer.from(testCertificate) }; // valid from 2026 to 2126
  expect(() => checkRenewal(old, later, Date.parse('2021-01-01'))).toThrow('not valid yet');
  expect(() => checkRenewal(later, old, Date.parse('2125-01-01'))).toThrow('has expired');
  // A node whose certificate has expired can still get new tokens.
  await renew({}, Date.parse('2125-01-01'));
});

const aead: Aead = { seal: (_key, _nonce, plaintext) => plaintext, open: (_key, _nonce, sealed) => sealed };

async function openClients(given: Partial<HostOptions>): Promise<ClientPorts> {
  const own = defineRole({ name: 'own', summary: '', port: { offset: 20, isOpenedByRole: true }, open: () => ({}) });
  const options = await resolveOptions({ roles: [own()], ...given }, { aead, random: systemRandom() });
  const clients = new ClientPorts(options, new ManualClock(), () => ({}));
  clients.noteOpened();
  return clients;
}

test('other hosts may reach the HTTP API with client certificates and no token', async () => {
  const files = { ...(await saved({})), http: '0.0.0.0:0' };
  expect((await openClients(files)).tokens.isNeeded).toBe(false);
  await expect(openClients({ ...files, tlsClientCa: undefined })).rejects.toMatchObject({ code: 'NODE_TOKEN_NEEDED' });
});

test('a node warns if allow leaves a port for clients open to other hosts', async () => {
  const [allow, bind, logger] = [['10.0.0.0/8'], '0.0.0.0:0', recordingLogger()];
  const keys = [new Uint8Array(32)];
  expect((await openClients({ allow, bind, keys, logger })).allowWarning()?.reason).toMatch(
    /\(own\): add --allow-clients/,
  );
  expect(logger.events()).toContain('node.open-clients');
  for (const given of [{ allow }, { bind }, { allow, bind, allowClients: allow }]) {
    expect((await openClients({ ...given, keys })).allowWarning()).toBeUndefined();
  }
  await expect(openClients({ allowClients: ['10.0.0.0/33'] })).rejects.toMatchObject({ code: 'NETWORK_CIDR_INVALID' });
});

test("clients are told the node's name only if its certificate has it", async () => {
  const reported = async (given: Partial<HostOptions>) => (await openClients(given)).named('127.0.0.1:7951');
  const advertise = 'localhost:7946';
  expect(await reported({ advertise, ...(await saved({})) })).toBe('localhost:7951');
  expect(await reported({ advertise, ...(await saved({ tlsCert: appPair.cert, tlsKey: appPair.key })) })).toBe(
    '127.0.0.1:7951',
  );
  expect(await reported({ advertise })).toBe('127.0.0.1:7951');
});

test('all refusals are counted, and the log has each client once a minute and 20 lines at once', async () => {
  const [clock, logger] = [new ManualClock(), recordingLogger()];
  const refusals = new Refusals(clock, logger);
  const refuse = (address: string): void => refusals.note({ port: 'http', address, reason: 'wrong-token' });
  for (let count = 0; count < 50; count++) refuse('10.0.0.1');
  expect(logger.lines).toHaveLength(1);
  for (let count = 0; count < 50; count++) refuse(`10.0.1.${count}`);
  expect(logger.lines).toHaveLength(20);
  await clock.advance(60_000);
  refuse('10.0.0.1');
  expect(logger.lines.at(-1)).toMatchObject({ event: 'client.refused', address: '10.0.0.1', unlogged: 31 });
  expect(refusals.samples()).toEqual([[{ port: 'http', reason: 'wrong-token' }, 101]]);
});

test.each([
  { has: [], schemes: ['http', 'http'], plain: [true, true] },
  { has: ['cert'], schemes: ['https', 'https'], plain: [false, false] },
  { has: ['key'], schemes: ['http', 'https'], plain: [true, false] },
  { has: ['key', 'insecure'], schemes: ['http', 'http'], plain: [true, true] },
  { has: ['key', 'proxy'], schemes: ['http', 'http'], plain: [true, false] },
  { has: ['key', 'cert', 'insecure'], schemes: ['https', 'https'], plain: [true, false] },
  { has: ['key', 'cert', 'ca'], schemes: ['https', 'https'], plain: [true, false] },
])('with $has, clients on this host and on others use $schemes', async ({ has, schemes, plain }) => {
  const clients = await openClients({
    ...(has.includes('cert') && (await saved({}))),
    ...(!has.includes('ca') && { tlsClientCa: undefined }),
    ...(has.includes('key') && { keys: [new Uint8Array(32)] }),
    insecure: has.includes('insecure'),
  });
  const listener = clients.listener('own', { isBehindProxy: has.includes('proxy') });
  const hosts = ['127.0.0.1', '10.0.0.5'];
  expect(hosts.map((host) => listener.schemeAt(host))).toEqual(schemes);
  expect(listener.isSecure).toBe(schemes.includes('https'));
  expect(hosts.map((host) => clients.acceptsPlain(host))).toEqual(plain);
});

test.each([
  [{ keyring: {} }, { servesProbes: true }, 'loopback', 'anywhere'],
  [{ keyring: {} }, {}, 'loopback', 'nowhere'],
  [{ keyring: {}, tls: {}, clientCa: teamCa }, { servesProbes: true }, 'nowhere', 'loopback'],
  [{ keyring: {}, tls: {}, clientCa: teamCa }, {}, 'nowhere', 'nowhere'],
  [{ keyring: {}, tls: {}, clientCa: teamCa }, { asksCertificate: false }, 'loopback', 'nowhere'],
  [{ tls: {} }, { servesProbes: true }, 'nowhere', 'nowhere'],
])('who may send requests and health probes without TLS (%#)', (secrets, how, requests, probes) => {
  expect(plainPolicy(secrets as unknown as ResolvedOptions, how)).toEqual({ requests, probes });
});
