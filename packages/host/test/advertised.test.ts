import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Address } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { describe, expect, test } from 'vitest';
import { advertisedPort } from '../src/network/ports.ts';
import type { DataDir } from '../src/data/data-dir.ts';
import type { ResolvedOptions } from '../src/options/options.ts';
import { namedPeers } from '../src/network/named-peers.ts';
import { openAddressKeeper } from '../src/network/own-address.ts';
import { checkBind, warnOfAdvertised, warnOfBind } from '../src/network/reachability.ts';

const names: Readonly<Record<string, string>> = { far: '192.0.2.1', six: '[2001:db8::1]', near: '127.0.1.1' };

function peersOf(seeds: readonly string[]) {
  const known = seeds.filter((seed) => seed in names);
  const addresses = known.map((seed) => `${names[seed]}:7946` as Address);
  const failures = seeds.filter((seed) => !known.includes(seed)) as never;
  return namedPeers({ seeds, cluster: [] }, { resolveSeeds: async () => ({ addresses, failures }) });
}

describe('a node on loopback', () => {
  const check = (seeds: readonly string[], bind?: string): Promise<void> =>
    checkBind({ given: { bind }, seeds, cluster: [] } as unknown as ResolvedOptions, peersOf(seeds));

  test.each([
    ['far', '--bind 0.0.0.0'],
    ['six', '--bind [::]'],
  ])('says what to add if its seed %s is on another host', async (seed, flag) => {
    await expect(check([seed])).rejects.toMatchObject({
      code: 'NODE_BIND_NEEDED',
      hint: expect.stringContaining(flag) as string,
    });
  });

  test('needs --bind if the cluster file has no address for it', async () => {
    const start = (name: string): Promise<void> =>
      checkBind(
        { given: { name }, seeds: ['far'], cluster: [{ id: 'a' }] } as unknown as ResolvedOptions,
        peersOf(['far']),
      );
    await expect(start('a')).resolves.toBeUndefined();
    await expect(start('b')).rejects.toMatchObject({ code: 'NODE_BIND_NEEDED' });
  });

  test('starts if a seed may be on this host, or if the operator has chosen loopback', async () => {
    const starts = [check([]), check(['far', 'near']), check(['far', 'later']), check(['far'], '127.0.0.1')];
    await expect(Promise.all(starts)).resolves.toHaveLength(4);
  });

  test.each([
    [['near', 'far'], ['node.advertised-loopback']],
    [['near'], []],
  ])('warns only of seeds on other hosts: %s', async (seeds, events) => {
    const logger = recordingLogger();
    await warnOfAdvertised('127.0.0.1', peersOf(seeds), logger);
    expect(logger.events()).toEqual(events);
  });
});

test.each([
  ['host:8946', 'chat', 7_951, 8_951],
  ['host:8946', 'http', 7_953, 8_953],
  ['host:8946', 'http', 80, 80],
  ['host:8946', 'web', 8_080, 8_080],
  ['host', 'chat', 7_951, 7_951],
  ['host:0', 'chat', 7_951, 7_951],
])('with advertise %s, others reach %s on %i at %i', (advertise, role, port, expected) => {
  const options = { given: { advertise, roles: [] }, base: { host: '0.0.0.0', port: 7_946 } };
  expect(advertisedPort({ ...options, ports: new Map([['chat', { offset: 5 }]]) }, role, port)).toBe(expected);
});

test.each([false, true])('the address is stored once the node works with others (old directory: %s)', async (isOld) => {
  const folder = mkdtempSync(join(tmpdir(), 'grp-address-'));
  if (isOld) mkdirSync(join(folder, 'history'));
  const dataDir = { folder, file: (name: string) => join(folder, name) } as DataDir;
  const stored = (): unknown => JSON.parse(readFileSync(dataDir.file('address.json'), 'utf8'));
  const clock = new ManualClock();
  const keeper = await openAddressKeeper(dataDir, '10.0.0.5', { clock, logger: recordingLogger() });
  let isAmongOthers = false;
  keeper?.watch(() => isAmongOthers);
  await clock.advance(5_000);
  expect(existsSync(dataDir.file('address.json')) && stored()).toEqual(
    !isOld && { schema: 'grp.node.address/1', host: null },
  );
  isAmongOthers = true;
  await clock.advance(1_000);
  expect(clock.pendingCount).toBe(0);
  await keeper?.close();
  expect(stored()).toEqual({ schema: 'grp.node.address/1', host: '10.0.0.5' });
});

test.each([
  ['{"schema":"grp.node.address/1","host":"10.0.0.5"}', 0],
  ['{"schema":"grp.node.address/1","host":"10.0.0.6"}', 1],
  ['damaged', 1],
])('the address file %s stays as it is until another address has proved to work', async (text, timers) => {
  const folder = mkdtempSync(join(tmpdir(), 'grp-address-'));
  const dataDir = { folder, file: (name: string) => join(folder, name) } as DataDir;
  writeFileSync(dataDir.file('address.json'), text);
  const clock = new ManualClock();
  const keeper = await openAddressKeeper(dataDir, '10.0.0.5', { clock, logger: recordingLogger() });
  keeper?.watch(() => false);
  expect(clock.pendingCount).toBe(timers);
  await keeper?.close();
  expect([clock.pendingCount, readFileSync(dataDir.file('address.json'), 'utf8')]).toEqual([0, text]);
});

test.each([
  [undefined, '192.0.2.1:7946', true],
  [undefined, '127.0.0.1:7954', false],
  ['127.0.0.1', '192.0.2.1:7946', false],
])('with bind %s and the remembered peer %s, a warning names the flag: %s', (bind, peer, warns) => {
  const lines: unknown[] = [];
  const logger = { log: (...line: unknown[]) => lines.push(line) };
  warnOfBind({ given: { bind }, cluster: [], logger } as unknown as ResolvedOptions, [peer]);
  const warning = ['warn', 'node.bind-needed', { hint: expect.stringContaining('--bind 0.0.0.0') }];
  expect(lines).toMatchObject(warns ? [warning] : []);
});
