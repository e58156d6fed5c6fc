// The commands of docs/operations.md, docs/kubernetes.md and docs/security.md, on hosts of their own.
// `npm run soak -- hosts` does the same with everything that may happen to hosts.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { spawnSync } from 'node:child_process';
import { until } from '@grp/testkit/until';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { installed, type Installed } from './support/installed.ts';
import { Machines } from './support/machines.ts';
import { requireBlock, commandsOf, healthCheck, startCommand, startForms } from './support/operations-page.ts';
import { Servers } from './support/servers.ts';

const tools = ['ip', 'nft', 'unshare'];
const hasHosts = process.getuid?.() === 0 && tools.every((tool) => spawnSync(tool, ['-V']).error === undefined);

test.each(startForms)('the operations page starts a node the same way everywhere: %s', (form) => {
  const { line, env } = startCommand(form, 'gms');
  const flags = ['--role[ =]gms', '--join[ =]', '--expect[ =]3', '--timeout[ =]0'];
  for (const flag of flags) expect(line).toMatch(new RegExp(flag));
  expect(`${line} ${Object.keys(env).join(' ')}`).toMatch(/--data-dir|GRP_DATA_DIR/);
  expect(`${line} ${Object.keys(env).join(' ')}`).toMatch(/--key-file|GRP_KEY_FILE/);
});

test('the image has an init process', () => {
  expect(requireBlock('image')).toMatch(/apt-get install .*\btini\b.*^ENTRYPOINT \["tini", "--", "grp"/ms);
});

test('the pod advertises its address without a port, which an IPv6 address would swallow', () => {
  expect(requireBlock('pod')).toContain('--advertise=$(IP)\n');
});

test.skipIf(spawnSync('systemd-analyze', ['--version']).error !== undefined)(
  'systemd finds no fault in the unit',
  () => {
    const folder = mkdtempSync(join(tmpdir(), 'grp-unit-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = join(folder, 'grp.service');
    // It checks that the programs exist.
    writeFileSync(file, requireBlock('unit').replaceAll(/^(Exec\w+=)\S+/gm, '$1/bin/sh'));
    const { status, stderr } = spawnSync('systemd-analyze', ['verify', '--man=no', file], { encoding: 'utf8' });
    expect([status, stderr.split('\n').filter((line) => line.includes('grp.service'))]).toEqual([0, []]);
  },
);

test.skipIf(!hasHosts)(
  "the image's health check follows a node that has a key and a token",
  async () => {
    const servers = new Servers(new Machines('grp-health', 1));
    onTestFinished(async () => {
      await servers.close();
      rmSync(servers.machines.folder, { recursive: true, force: true });
    });
    await servers.machines.layOut();
    for (const name of ['token', 'wrong']) servers.machines.writeSecret(name, randomBytes(16).toString('hex'));
    servers.machines.writeSecret('cluster.key', randomBytes(32).toString('base64'));
    const isHealthy = (): Promise<boolean> =>
      servers.command(1, healthCheck()).then(
        () => true,
        () => false,
      );
    expect(await isHealthy()).toBe(false);
    servers.start(1, {
      line: 'grp node start --role gms --key-file /etc/grp/cluster.key --token-file /etc/grp/token',
      env: {},
    });
    await until(isHealthy, 'the container is healthy');
    await expect(servers.command(1, 'grp node status --token-file /etc/grp/wrong')).rejects.toThrow(
      /refuses the token/,
    );
  },
  90_000,
);

describe.skipIf(!hasHosts)('three hosts (needs root, ip, nft and unshare)', () => {
  const servers = new Servers(new Machines('grp-page', 3));
  const hosts = servers.machines.numbers;
  let grp: Installed;

  beforeAll(async () => {
    grp = await installed();
    await servers.machines.layOut(grp);
    servers.machines.writeSecret('cluster.key', `${randomBytes(32).toString('base64')}\n`);
    await servers.openDoors(hosts);
  }, 600_000);

  afterAll(async () => {
    await servers.close();
    rmSync(servers.machines.folder, { recursive: true, force: true });
  });

  test('form one group when the command of the page runs on each, in any order', async () => {
    for (const host of [3, 1, 2]) servers.start(host, startCommand('unit', 'gms'));
    await until(
      async () => (await Promise.all(hosts.map((one) => servers.isReady(one)))).every(Boolean),
      'all are ready',
      90_000,
    );
    const views = await Promise.all(hosts.map(async (host) => (await servers.ask(host, 'GET', '/v1/gms/view')).body));
    for (const view of views) for (const host of hosts) expect(view).toContain(servers.machines.nameOf(host));
    expect(grp.warnings()).toBe('');
  });
});

test.skipIf(!hasHosts || spawnSync('openssl', ['version']).error !== undefined)(
  'the set-up of the security page serves the clients that have its secrets, and only in the allowed network',
  async () => {
    const servers = new Servers(new Machines('grp-safe', 4));
    const { machines } = servers;
    onTestFinished(async () => {
      await servers.close();
      rmSync(machines.folder, { recursive: true, force: true });
    });
    await machines.layOut();
    await machines.move(new Map([[4, '10.98.0.99']]));
    const made = await servers.command(1, `set -e; cd /etc/grp; {\n${requireBlock('secrets')}} > /dev/null 2>&1; ls`);
    for (const name of made.trim().split('\n')) machines.writeSecret(name, machines.readSecret(1, name));
    const env = { GRP_ALLOW: '10.98.0.0/28', GRP_ALLOW_CLIENTS: '10.98.0.0/28' };
    for (const host of [1, 2, 3]) servers.start(host, { line: commandsOf('secure-start')[0] ?? '', env });
    const logs = (): readonly string[] => [1, 2, 3].map((host) => readFileSync(servers.logOf(host), 'utf8'));
    await until(() => logs().every((log) => log.includes('node.ready')), 'all are ready', 90_000);
    const [put = '', second = ''] = commandsOf('secure-use');
    expect(await servers.command(1, `${put} && ${second}`)).toMatch(/revision \d+\n.*(?:blue|password of ann)/);
    expect(logs().join('')).not.toMatch(/node\.open-clients|client\.refused/);
    await expect(servers.command(4, `${put} --timeout 1s`)).rejects.toThrow(/server2/);
    expect(logs()[1]).toMatch(/client\.refused.*10\.98\.0\.99.*network/);
    await expect(servers.command(1, 'grp kv get colour --node server2')).rejects.toThrow(/--key-file|--tls-ca/);
  },
  180_000,
);
