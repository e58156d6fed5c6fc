// Restores the kept backups as docs/backup.md says. Each is a backup of the kept data of the same name, so the restored
// node must give the responses that the release gave for that data.
import { globSync } from 'node:fs';
import { basename, join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { killClusterNow } from '../../src/commands/cluster/control.ts';
import { runGrp } from '../support/process.ts';
import { unpackFolder } from './archive.ts';
import { findDifferences, openCluster, readReport, startCluster } from './compare.ts';
import { lastRelease } from './last-release.ts';

const kept = globSync('backups/*.tar.br', { cwd: import.meta.dirname }).map((file) => basename(file, '.tar.br'));
const newest = [lastRelease.slice(0, 7), `${lastRelease.slice(0, 7)}-objects`];
/** The oldest backup has single files, and that of 0.3.0 has neither the ids of S3 versions nor the keys first. */
const quick = [...newest, 'b3ef1ef', 'a8d621e-objects'];

const isDirectory = (backup: string): boolean => globSync(join(backup, '*/backup.json')).length > 0;

/** Restores everything from a directory of `grp backup`, or else the Raft groups from the files of `grp raft backup`. */
async function restoreGroups(backup: string, dataDir: string): Promise<void> {
  const singleFiles = globSync(join(backup, 'raft-*.backup'));
  const commands = isDirectory(backup) ? [['restore', backup]] : singleFiles.map((file) => ['raft', 'restore', file]);
  for (const command of commands) {
    expect(await runGrp(...command, '--data-dir', dataDir, '--name', 'n1')).toMatchObject({ code: 0 });
  }
}

test('the backups of the last release are kept', () => {
  expect(kept).toEqual(expect.arrayContaining(newest));
});

test.each(isLong ? kept : quick)(
  'the backup of release %s restores with every message, value, version and byte',
  { timeout: 300_000 },
  async (release) => {
    const work = await temporaryFolder();
    const [backup, folder] = [join(work, 'backup'), join(work, 'cluster')];
    onTestFinished(() => killClusterNow(folder));
    const { roles, accounts, recorded: all } = readReport(release);
    // A backup does not include the tracker.
    const recorded = all.filter((request) => !('argv' in request && request.argv[0] === 'tracker'));

    await unpackFolder(join(import.meta.dirname, 'backups', `${release}.tar.br`), backup);
    await restoreGroups(backup, join(folder, 'nodes/n1/data'));
    await startCluster(folder, 1, roles);
    const cluster = await openCluster(folder);
    if (!isDirectory(backup)) await cluster.grp(['dfs', 'restore', ...globSync(join(backup, '**/files.backup'))]);

    expect(await findDifferences(cluster, release, { accounts, recorded })).toEqual([]);
    expect(recorded.length).toBeGreaterThan(30);
  },
);
