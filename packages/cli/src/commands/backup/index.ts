// `grp backup` and `grp restore`.
import { join } from 'node:path';
import { sanitizeText, shellWord } from '@grp/core';
import { filesGroup } from '@grp/core/judgement';
import { bytesText } from '@grp/node/api';
import { hasRaft, isAlive, readState } from '../cluster/state.ts';
import { command, dirOf, GrpCommand } from '../../frame/base.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import { argument, text, toggle } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';
import { isBuiltInRole } from '../../roles/names.ts';
import type { Backup, SavedPart } from './directory.ts';

/** A server first writes the state to its disk, which takes long for a large one. */
export const backupTimeoutMs = 120_000;

const safe = (line: string): string => sanitizeText(line, { lengthMax: 2_000 });

function partText({ group, bytes }: SavedPart): string {
  return safe(`${group === filesGroup ? 'the files' : `the Raft group ${group}`} (${bytesText(bytes)})`);
}

/** Names what a backup lacks. A script learns this from the exit code. */
function noteMissing({ missing }: Backup): readonly string[] {
  if (missing.length > 0) process.exitCode = 1;
  return missing.map((what) => safe(`MISSING ${what}`));
}

export const BackUp = command(GrpCommand, {
  summary: 'Back up all Raft groups and files of a running cluster',
  description: `The backup has everything that was acknowledged before the command started, also password hashes and S3 secrets. Only you can read it.
Each run writes a subdirectory of DIR. When it is complete, the command deletes the earlier backups that it replaces. To keep several, give each its own DIR.
Exit code 1: the backup lacks something, and the command says what.`,
  examples: {
    'The cluster of the node on this host': 'grp backup /var/backups/grp',
    'Roles that run on different nodes': 'grp backup backups --node db1,files1 --token-file token',
  },
  args: { dir: argument('directory to write to; created if it does not exist') },
  async run({ args: { dir }, flags }) {
    const { saveCluster } = await import('./save.ts');
    const local = flags.node === undefined ? ((await readState(dirOf(flags)))?.nodes ?? []) : [];
    const node = flags.node ?? local.flatMap((one) => (isAlive(one) && hasRaft(one) ? one.id : [])).join(',');
    const saved = await saveCluster(this, {
      clients: await this.namedClients({ ...flags, node }, backupTimeoutMs),
      dir,
      timeoutMs: flags.timeout ?? backupTimeoutMs,
      onPart: (part) => this.print(`Saved ${partText(part)}.`),
    });
    const lines = [
      ...saved.leftOut.map((what) => `Left out ${what}.`),
      ...noteMissing(saved),
      ...saved.kept.map((path) => `Kept ${path}, because it may have data that the new backup lacks.`),
      `${saved.path} is ${saved.missing.length === 0 ? 'complete' : 'NOT complete'}.`,
    ];
    return this.show(document('grp.backup.done/1', saved), () => lines.join('\n'));
  },
});

function stepsText({ path, roles, parts }: Backup, dataDir: string, name: string): string {
  const grp = invocation();
  // `--role` takes the file or package of somebody's own role. One tracker is enough, and it has its own backup.
  const typed = roles.flatMap((role) => (role === 'tracker' ? [] : isBuiltInRole(role) ? role : `FILE_OF_${role}`));
  const start = `${grp} node start --role ${safe([...new Set(['swim', ...typed])].join(','))}`;
  const files = parts.find(({ group }) => group === filesGroup);
  const steps = [
    [
      'Start this node, with its usual addresses and key',
      `${start} --name ${shellWord(name)} --data-dir ${shellWord(dataDir)}`,
    ],
    ['Start the others with EMPTY data directories', `${start} --name OTHER --data-dir EMPTY --join HOST`],
    ['Wait until all nodes work', `${grp} top`],
    ...(files === undefined
      ? []
      : [['Restore the files, which are NOT there yet', `${grp} dfs restore ${shellWord(join(path, files.file))}`]]),
  ];
  return ['Next:', ...steps.map(([what, line], index) => `${index + 1}. ${what}:\n   ${line}`)].join('\n');
}

export const Restore = command(GrpCommand, {
  summary: 'Start a new cluster from a backup, or check the backup',
  description: `Writes all Raft groups into the empty data directory of one stopped node, and prints the next steps: start the nodes, then restore the files. Names and addresses can be new. Nodes of the old cluster cannot join with their data.
Exit code 1: the backup is corrupt, or lacks something.`,
  examples: {
    'Restore the newest backup in a directory': 'grp restore /var/backups/grp --data-dir /var/lib/grp --name server1',
    'Check it': 'grp restore /var/backups/grp --check',
  },
  args: { dir: argument('a directory that "backup" wrote, or one of its subdirectories') },
  flags: {
    check: toggle('only read the backup, and compare its checksums'),
    'data-dir': text('data directory of the first node of the new cluster', 'DIR'),
    name: text('name of this node', 'NAME'),
  },
  async run({ args, flags }) {
    const [{ findBackup, runsWithMore }, { checkCluster, restoreCluster }] = await Promise.all([
      import('./directory.ts'),
      import('./restore.ts'),
    ]);
    const backup = await findBackup(args.dir);
    const others = (await runsWithMore(args.dir, backup)).map(
      (path) => `The earlier backup ${path} may have data that this one lacks. To use it, give that path.`,
    );
    const content = `${backup.parts.map(partText).join(', ')}, as of ${safe(backup.at)}`;
    if (flags.check) {
      await checkCluster(this, backup);
      const lines = [`${backup.path} is intact: ${content}.`, ...noteMissing(backup), ...others];
      return this.show(document('grp.backup.check/1', backup), () => lines.join('\n'));
    }
    const { 'data-dir': dataDir, name } = flags;
    if (dataDir === undefined || name === undefined) throw cliError('RECOVERY_FIRST_SERVER_NEEDED');
    await restoreCluster(this, backup, { dataDir, name });
    const groups = backup.parts.filter(({ group }) => group !== filesGroup);
    const lines = [
      ...groups.map((part) => `Restored ${partText(part)}, as of ${safe(backup.at)}.`),
      ...noteMissing(backup),
      ...others,
      stepsText(backup, dataDir, name),
    ];
    return this.show(document('grp.backup.restore/1', { ...backup, dataDir, name }), () => lines.join('\n'));
  },
});
