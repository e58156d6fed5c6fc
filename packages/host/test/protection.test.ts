import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemRandom } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { serverPair } from '@grp/testkit/team-certificates';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { nodeAead } from '@grp/transport-udp';
import { afterEach, expect, test, vi } from 'vitest';
import { ClientPorts } from '../src/clients/client-ports.ts';
import type { HostOptions } from '../src/host.ts';
import { createHost } from '../src/lifecycle/create-host.ts';
import type { RolePort } from '../src/network/ports.ts';
import { resolveOptions } from '../src/options/resolve-options.ts';
import { defineRole } from '../src/roles/define-role.ts';

const keys = [new Uint8Array(32)];
const bind = '10.0.0.1:7946';
const roleWith = (port: RolePort) => defineRole({ name: 'own', summary: '', port, open: () => ({}) })();
const forNodes = roleWith({ offset: 20, protectedBy: 'key' });
const forClients = roleWith({ offset: 20, protectedBy: 'tls', isOpenedByRole: true });

const resolve = (given: Partial<HostOptions>) =>
  resolveOptions({ roles: [forNodes], ...given }, { aead: nodeAead(), random: systemRandom() });

function outcome(given: Partial<HostOptions>): Promise<string> {
  return resolve(given).then(
    () => 'starts',
    ({ code }: { readonly code: string }) => code,
  );
}

/** The certificate is valid only for `localhost`. */
async function certificate(): Promise<Partial<HostOptions>> {
  const file = join(await temporaryFolder(), 'tls.pem');
  await writeFile(file, serverPair.cert + serverPair.key, { mode: 0o600 });
  return { tlsCert: file, tlsKey: file };
}

afterEach(() => void vi.unstubAllEnvs());

test.each<[Partial<HostOptions>, string]>([
  [{}, 'starts'],
  [{ bind: 'localhost' }, 'starts'],
  [{ bind: '[::1]:7946' }, 'starts'],
  [{ bind }, 'PORT_UNPROTECTED'],
  [{ bind: '0.0.0.0' }, 'PORT_UNPROTECTED'],
  [{ bind: '[::]:7946' }, 'PORT_UNPROTECTED'],
  [{ bind, allow: ['10.0.0.0/8'] }, 'PORT_UNPROTECTED'],
  [{ bind, keys }, 'starts'],
  [{ bind, insecure: true }, 'starts'],
  [{ http: '0.0.0.0', keys }, 'starts'],
  [{ http: '0.0.0.0', insecure: true }, 'NODE_TOKEN_NEEDED'],
  [{ keys, tlsNames: ['kv.example', '*.s3.example', '10.0.0.9', '2001:db8::5'] }, 'starts'],
  [{ keys, tlsNames: ['kv.example:7953'] }, 'NODE_OPTION_INVALID'],
  [{ tlsNames: ['kv.example'] }, 'NODE_OPTION_INVALID'],
])('a node with %o: %s', async (given, expected) => {
  expect(await outcome(given)).toBe(expected);
});

test('a certificate is enough for a port for clients, but not for any other port', async () => {
  const given = { bind, ...(await certificate()) };
  expect(await outcome({ ...given, roles: [forClients] })).toBe('starts');
  expect(await outcome({ bind, roles: [forClients] })).toBe('PORT_UNPROTECTED');
  expect(await outcome(given)).toBe('PORT_UNPROTECTED');
  expect(await outcome({ ...given, roles: [roleWith({ offset: 20 })] })).toBe('PORT_UNPROTECTED');
});

test('further names are refused beside a certificate that they would not get into', async () => {
  expect(await outcome({ keys, tlsNames: ['kv.example'], ...(await certificate()) })).toBe('NODE_OPTION_INVALID');
});

test('GRP_INSECURE lifts the rule, unless the option says otherwise', async () => {
  vi.stubEnv('GRP_INSECURE', '1');
  expect([await outcome({ bind }), await outcome({ bind, insecure: false })]).toEqual(['starts', 'PORT_UNPROTECTED']);
});

test('the refusal comes before the data directory is created, and names the options', async () => {
  const dataDir = join(await temporaryFolder(), 'data');
  await expect(createHost({ roles: [forNodes], bind, dataDir })).rejects.toMatchObject({
    message: expect.stringContaining('10.0.0.1:7966'),
    hint: expect.stringMatching(/grp keygen.*`keyFile`.*`insecure`/),
  });
  expect(existsSync(dataDir)).toBe(false);
});

test('a node reports a certificate that lacks the address to which clients are sent', async () => {
  const warning = async (given: Partial<HostOptions>, advertised: string) => {
    const options = await resolve({ roles: [forClients], bind: '0.0.0.0', ...given });
    const clients = new ClientPorts(options, new ManualClock(), () => ({}), advertised);
    clients.noteOpened();
    return clients.addressWarning()?.reason;
  };
  const files = await certificate();
  expect(await warning(files, '10.0.0.4')).toContain('lacks 10.0.0.4');
  expect(await warning({ ...files, advertise: 'localhost' }, '10.0.0.4')).toBeUndefined();
  expect(await warning({ ...files, bind: '127.0.0.1' }, '127.0.0.1')).toBeUndefined();
  expect(await warning({ keys }, '10.0.0.4')).toBeUndefined();
});
