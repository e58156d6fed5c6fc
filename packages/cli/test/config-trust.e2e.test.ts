// A command that reads a node's config file trusts the CA in its `tls-trust`.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createNode } from '@grp/node';
import { testCertificate, testKey } from '@grp/testkit/certificate';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { grp } from './support/run.ts';

test("a command takes tls-trust from a node's file, unless it has --tls-ca", async () => {
  const folder = await temporaryFolder();
  const fileWith = (name: string, content: string): string => {
    writeFileSync(join(folder, name), content, { mode: 0o600 });
    return join(folder, name);
  };
  const [tlsCert, tlsKey] = [fileWith('cert.pem', testCertificate), fileWith('key.pem', testKey)];
  await using node = await createNode({ roles: ['swim'], bind: '127.0.0.1:0', tlsCert, tlsKey });
  await node.start();
  const status = async (settings: string, ...flags: readonly string[]): Promise<number> => {
    const config = fileWith('node.yaml', `role: swim\n${settings}`);
    return (await grp('node', 'status', '--node', node.http, '--config', config, ...flags)).code;
  };

  expect(await status(`tls-trust: ${tlsCert}`)).toBe(0);
  expect(await status('')).not.toBe(0);
  expect(await status(`tls-trust: ${join(folder, 'missing.pem')}`, '--tls-ca', tlsCert)).toBe(0);
}, 60_000);
