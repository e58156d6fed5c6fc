// The commands of docs/operations.md, on hosts of their own. `npm run soak -- hosts` does the same with everything that may happen
// to hosts.
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { spawnSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { installed, type Installed } from './support/installed.ts';
import { Machines } from './support/machines.ts';
import { startCommand, startForms } from './support/operations-page.ts';
import { Servers, until } from './support/servers.ts';

const tools = ['ip', 'nft', 'unshare'];
const hasHosts = process.getuid?.() === 0 && tools.every((tool) => spawnSync(tool, ['-V']).error === undefined);

test.each(startForms)('the operations page starts a node the same way everywhere: %s', (form) => {
  const { line, env } = startCommand(form, 'gms');
  const flags = ['--role[ =]gms', '--join[ =]', '--expect[ =]3', '--timeout[ =]0'];
  for (const flag of flags) expect(line).toMatch(new RegExp(flag));
  expect(`${line} ${Object.keys(env).join(' ')}`).toMatch(/--data-dir|GRP_DATA_DIR/);
});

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
    await until('all are ready', 90_000, async () =>
      (await Promise.all(hosts.map((one) => servers.isReady(one)))).every(Boolean),
    );
    const views = await Promise.all(hosts.map(async (host) => (await servers.ask(host, 'GET', '/v1/gms/view')).body));
    for (const view of views) for (const host of hosts) expect(view).toContain(servers.machines.nameOf(host));
    expect(grp.warnings()).toBe('');
  });
});
