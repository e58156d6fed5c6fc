import { globSync, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { killClusterNow } from '../../src/commands/cluster/control.ts';
import { unpackFolder } from './archive.ts';
import { findDifferences, openCluster, readReport, startCluster } from './compare.ts';
import { changedFields, readFields } from './fields.ts';

const releases = globSync('*.tar.br', { cwd: import.meta.dirname })
  .map((file) => basename(file, '.tar.br'))
  .filter((name) => isLong || name !== '508310f-objects');

describe.each(releases)('the data folders of three nodes of release %s', (release) => {
  const work = mkdtempSync(join(tmpdir(), 'grp-released-'));
  const folder = join(work, 'cluster');
  const { roles, accounts, recorded, fields } = readReport(release);

  // The requests mark messages as read, so each run needs the folders anew.
  beforeEach(async () => {
    await unpackFolder(join(import.meta.dirname, `${release}.tar.br`), folder);
    await startCluster(folder, 3, roles);
  }, 300_000);
  afterEach(async () => {
    killClusterNow(folder);
    await rm(work, { recursive: true, force: true, maxRetries: 3 });
  });

  test('open with every message, value, version and byte, and with all fields of their documents', async () => {
    const cluster = await openCluster(folder);
    expect(await findDifferences(cluster, release, { accounts, recorded })).toEqual([]);
    expect(recorded.length).toBeGreaterThan(30);

    const message = 'Scripts and programs read these fields. Keep each with its type, and add a new name beside it';
    // A node has `earlierPositions` only after it has served for five seconds.
    await expect
      .poll(async () => changedFields(fields, await readFields(cluster.http)), { message, interval: 1_000 })
      .toEqual([]);
    expect(Object.keys(fields).length).toBeGreaterThan(10);
  }, 300_000);
});
