import { chmodSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { isLoopback } from '@grp/core/internal';
import { isWildcard } from '@grp/transport-udp/internal';
import { checkFileLimit, checkRuntime, checkDisk, checkS3, checkKeyFile } from '../src/commands/doctor/index.ts';
import { canonical, checkDatagrams, checkMtu, checkPorts } from '../src/commands/doctor/network.ts';

const folder = mkdtempSync(join(tmpdir(), 'grp-cli-'));

test.each([
  ['22.11.0', 'problem'],
  ['20.18.3', 'problem'],
  ['20.19.0', 'ok'],
  ['21.7.3', 'problem'],
  ['22.12.0', 'ok'],
  ['24.21.0', 'ok'],
])('Node.js %s: %s', (version, status) => {
  const finding = checkRuntime(version);
  expect(finding.status).toBe(status);
  expect(finding.fix === undefined).toBe(status === 'ok');
});

test.each([
  ['Max open files            1024                 4096                 files', 'warning'],
  ['Max open files            20000                20000                files', 'ok'],
  ['Max open files            unlimited            unlimited            files', 'ok'],
  ['', 'ok'],
])('open files %#: %s', async (limits, status) => {
  expect((await checkFileLimit(async () => limits)).status).toBe(status);
});

describe('a key file', () => {
  function keyFile(bytes: Uint8Array, mode = 0o600): string {
    const file = join(folder, `${Math.random()}.key`);
    writeFileSync(file, Buffer.from(bytes).toString('base64'));
    chmodSync(file, mode);
    return file;
  }
  const random = (size: number): Uint8Array => crypto.getRandomValues(new Uint8Array(size));

  test('of 32 random bytes is well', async () => {
    expect(await checkKeyFile(keyFile(random(32)))).toMatchObject({ status: 'ok' });
  });
  test('that is short, could be longer', async () => {
    expect(await checkKeyFile(keyFile(random(16)))).toMatchObject({
      status: 'warning',
      fix: expect.stringContaining('grp keygen'),
    });
  });
  test.each([
    ['zeros', new Uint8Array(32)],
    ['counting', Uint8Array.from({ length: 32 }, (_, index) => index)],
    ['text', new TextEncoder().encode('correct horse battery staple 123')],
  ])('made by hand is guessed: %s', async (_, bytes) => {
    expect(await checkKeyFile(keyFile(bytes))).toMatchObject({
      status: 'problem',
      message: expect.stringContaining('random'),
    });
  });
  test('that others may read is a problem', async () => {
    expect(await checkKeyFile(keyFile(random(32), 0o644))).toMatchObject({
      status: 'problem',
      fix: expect.stringContaining('chmod 600'),
    });
  });
  test('of a wrong size, or missing, is a problem', async () => {
    expect(await checkKeyFile(keyFile(random(31)))).toMatchObject({ status: 'problem' });
    expect(await checkKeyFile(join(folder, 'none'))).toMatchObject({ status: 'problem' });
  });
});

test.each([
  ['1500', 'ok'],
  ['65536', 'ok'],
  ['1280', 'ok'],
  ['1200', 'warning'],
  ['', 'ok'],
])('a link of %s bytes: %s', async (mtu, status) => {
  const finding = await checkMtu('127.0.0.1', async () => mtu);
  expect(finding.status).toBe(status);
  expect(finding.fix?.includes('mtu 1500')).toBe(status === 'warning' ? true : undefined);
});

describe('ports', () => {
  const node = { name: 'ann', ports: [7_946, 7_953] };
  test('of a node without a role at its base port are no problem', async () => {
    const found = await checkPorts('127.0.0.1', 7_946, { name: 'ann', ports: [8_001, 7_953] });
    expect(found).toMatchObject({ status: 'ok', message: expect.stringContaining('7953 is in use by the node ann') });
  });
  test('of a node that runs here are no problem', async () => {
    expect(await checkPorts('127.0.0.1', 7_946, node)).toMatchObject({
      status: 'ok',
      message: expect.stringContaining('the node ann'),
    });
  });
  test('of an address that is not of this machine are not called taken', async () => {
    expect(await checkPorts('192.0.2.1', 7_946)).toMatchObject({ status: 'ok' });
  });
});

test('datagrams to an address of this machine arrive, IPv6 too', async () => {
  const own = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  const hosts = own.map(({ address }) => address).filter((address) => !/^fe[89ab]/i.test(address));
  expect(hosts.length).toBeGreaterThan(0);
  for (const host of ['0.0.0.0', ...hosts]) expect(await checkDatagrams(host, 'bind')).toMatchObject({ status: 'ok' });
});

test('IPv6 addresses are compared, not their spelling', () => {
  expect(canonical('fd00:0:0::1')).toBe(canonical('fd00::1'));
  expect([isWildcard('0:0::0'), isLoopback('0:0::1'), isLoopback('10.0.0.1')]).toEqual([true, true, false]);
});

test('an address of another machine has no link here', async () => {
  expect(await checkMtu('192.0.2.1', async () => '100')).toMatchObject({ status: 'ok' });
});

describe('a disk', () => {
  test('is timed, and nothing stays behind', async () => {
    const own = mkdtempSync(join(folder, 'disk-'));
    const [speed, space] = await checkDisk(own);
    expect(speed).toMatchObject({ check: 'disk', message: expect.stringMatching(/durable after [\d.]+ ms/) });
    expect(space).toMatchObject({ check: 'disk-space' });
    expect(readdirSync(own)).toEqual([]);
  });
  test('that cannot be written is a problem with a fix', async () => {
    const file = join(folder, 'a-file');
    writeFileSync(file, '');
    expect(await checkDisk(join(file, 'data'))).toMatchObject([
      { status: 'problem', fix: expect.stringContaining('--data-dir') },
    ]);
  });
  test('that is not mounted, unlike at the last start, is a problem', async () => {
    const own = mkdtempSync(join(folder, 'disk-'));
    writeFileSync(join(own, 'grp.mounts'), '{"mounts":["raft"]}\n');
    const [missing] = await checkDisk(own);
    expect(missing).toMatchObject({ status: 'problem', message: expect.stringContaining(join(own, 'raft')) });
    expect(readdirSync(own)).toEqual(['grp.mounts']);
  });
  test('whose directory the node would make is tried where that is to be', async () => {
    const own = mkdtempSync(join(folder, 'disk-'));
    const [missing, speed] = await checkDisk(join(own, 'new', 'data'));
    expect(missing).toMatchObject({ check: 'data-dir', status: 'ok', message: expect.stringContaining('makes it') });
    expect(speed?.message).toContain(`A write to ${own} is durable`);
    expect(readdirSync(own)).toEqual([]);
  });
});

test.each([
  [true, 0, 'ok', /^S3 clients can use/],
  [true, 2, 'warning', /2 of 100 requests failed/],
  [false, 0, 'warning', /^Requests of S3 clients to http:\/\/a can fail now/],
])(
  'if the cluster serves (%s) and %i requests have failed, the S3 port is %s',
  (isServing, failed, status, message) => {
    const finding = checkS3({ url: 'http://a', requests: 100, failed }, isServing);
    expect(finding).toMatchObject({ status, message: expect.stringMatching(message) });
  },
);
