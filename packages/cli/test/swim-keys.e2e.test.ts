import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test, vi } from 'vitest';
import { fakeNode } from './support/fake-node.ts';
import { grp } from './support/run.ts';

test('the removal of a key names the voters that do not run, and no learner', async () => {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const keyFile = join(await temporaryFolder(), 'old.key');
  await writeFile(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  const seats = Object.entries({ a: 'leader', b: 'voter', c: 'voter', d: 'learner' }).map(([name, part]) => ({
    node: name,
    part,
  }));
  const nodes = Object.entries({ a: 'alive', b: 'alive', c: 'left', d: 'down' }).map(([name, state]) => ({
    name,
    state,
  }));
  node.respond('POST /v1/swim/keys', { status: 200, body: { answered: 2, members: 2, keys: {}, errors: {} } });
  node.respond('GET /v1/cluster/overview', { status: 200, body: { services: [{ seats }, { seats }], nodes } });
  const { code, stdout } = await grp('swim', 'keys', 'remove', '--key-file', keyFile, '--node', node.url);
  expect([code, stdout.match(/^.* has a vote but does not run/gm)]).toEqual([0, ['c has a vote but does not run']]);
});

test('the key to change comes only from a typed --key-file', async () => {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const keyFile = join(await temporaryFolder(), 'cluster.key');
  await writeFile(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  vi.stubEnv('GRP_KEY_FILE', keyFile);
  onTestFinished(() => void vi.unstubAllEnvs());
  const { code, stderr } = await grp('swim', 'keys', 'remove', '--node', node.url);
  expect([code, stderr, node.seen]).toEqual([2, expect.stringContaining('Which key?'), []]);
});
