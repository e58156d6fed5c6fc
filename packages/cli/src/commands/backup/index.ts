// The commands `grp backup` and `grp restore`. This file defines their flags and their output. The work is done in
// save.ts and restore.ts, and directory.ts describes the layout on disk.
//
// `grp backup` saves each Raft group of a running cluster, and the files of dfs, into a new subdirectory, called a
// "run". `grp restore` writes the Raft groups of a run into the data directory of one stopped node, from which a new
// cluster starts. The files can only be restored into a running cluster, so the command prints that as a later step.
import { join } from 'node:path';
import { sanitizeText } from '@grp/core';
import { shellWord, filesGroup } from '@grp/core/internal';
import { bytesText } from '@grp/node/api';
import { hasRaft, isAlive, readState } from '../../client/cluster-state.ts';
import { command, dirOf, GrpCommand } from '../../frame/base.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import { pathArgument, text, toggle, verbatim, whole } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';
import { isBuiltInRole } from '../../roles/names.ts';
import type { Backup, OtherRun } from './directory.ts';
import type { NotLoaded } from './restore.ts';
import { groupText, type KeepReason, type SavedPart } from './runs.ts';

/** The default timeout is long, because a server writes its whole state to its own disk before it sends a backup. */
export const backupTimeoutMs = 120_000;

const safe = (line: string): string => sanitizeText(line, { lengthMax: 2_000 });

function partText({ group, bytes }: SavedPart): string {
  return safe(`${groupText(group)} (${bytesText(bytes)})`);
}

/**
 * Returns the backup's notes and a line for each thing that it lacks. If it lacks anything, sets the exit code to 1.
 */
function reportMissing({ missing, notes }: Backup): readonly string[] {
  if (missing.length > 0) process.exitCode = 1;
  return [...notes, ...missing.map((what) => `MISSING ${what}`)].map(safe);
}

/** Each text completes a sentence about another run, such as "Kept PATH, because it …". */
const reasonTexts: Readonly<Record<KeepReason, string>> = {
  recent: 'is one of the newest',
  'more-data': 'may have data that this backup lacks',
  'other-origin': 'has another origin: another cluster, or this one before a restore or recovery',
  'unknown-origin': 'may be of another cluster: one of the two backups does not record its origin',
  unreadable: 'cannot be read',
  restoring: 'is being restored; if not, delete the file "restoring" in it',
  unfinished: 'is still being written, or cannot be deleted',
};

/** The reasons why a check did not try to load the state of a group. */
const skipTexts: Readonly<Record<NotLoaded['reason'], string>> = {
  'own-role': 'it belongs to a role of your own',
  'newer-format': 'a newer release of grp has written it',
  memory: 'this host has too little free memory to load it',
  'no-process': 'this command cannot start a process to load it',
};

function notLoadedText({ group, reason }: NotLoaded): string {
  return safe(`Only the checksums of ${groupText(group)} were compared, because ${skipTexts[reason]}.`);
}

/** Returns warnings if the chosen backup is incomplete, or if the user may want a different one from the directory. */
function choiceLines({ path, missing, others }: Backup & { readonly others: readonly OtherRun[] }): readonly string[] {
  return [
    ...(missing.length > 0 ? [`${path} is NOT complete.`] : []),
    ...others.map((other) => `The backup ${other.path} ${reasonTexts[other.reason]}.`),
    ...(others.length > 0 ? [`${path} is the newest backup. To use another one, give its path.`] : []),
  ];
}

/** Returns a backup's fields for the JSON output, without those that exist only for later runs to read. */
function publicFields<Found extends Backup>({ nodes: _nodes, follows: _follows, ...fields }: Found) {
  return fields;
}

export const BackUp = command(GrpCommand, {
  summary: 'Back up all Raft groups and files of a running cluster',
  description: `The backup contains every write that was acknowledged before the command started. It includes password hashes and S3 secrets, so only you can read its files.
Each run writes a new subdirectory of DIR, and checks that the backup can be loaded. It then deletes older backups of the same cluster, as --keep specifies, and prints their paths. It does not delete a backup that is being restored, or that may have data that the new one lacks.
Exit code 1: the backup is incomplete or cannot be loaded. The output says why.`,
  examples: {
    'Nightly backup through the node on this host, keeping the last seven': 'grp backup /var/backups/grp --keep 7',
    'Name several nodes if they run different roles': 'grp backup backups --node db1,files1 --key-file cluster.key',
  },
  args: { dir: pathArgument('directory to write to; created if it does not exist') },
  flags: { keep: whole('keep the last N complete backups of this cluster (default: 1)', 1, 1_000) },
  oneNode: false,
  shared: { deletes: ['keep'] },
  async run({ args: { dir }, flags }) {
    const { saveCluster } = await import('./save.ts');
    // Without `--node`, ask all running nodes of the local cluster that have a Raft log.
    const local = flags.node === undefined ? ((await readState(dirOf(flags)))?.nodes ?? []) : [];
    const node = flags.node ?? local.flatMap((one) => (isAlive(one) && hasRaft(one) ? one.id : [])).join(',');
    const deleted: string[] = [];
    const saved = await saveCluster(this, {
      clients: await this.namedClients({ ...flags, node }, backupTimeoutMs),
      dir,
      keep: flags.keep ?? 1,
      timeoutMs: flags.timeout ?? backupTimeoutMs,
      onPart: (part) => this.print(`Saved ${partText(part)}.`),
      onDeleted: (path) => {
        deleted.push(path);
        this.print(`Deleted ${path}.`);
      },
    });

    const kept = saved.others.flatMap(({ path, reason }) => (reason === 'unfinished' ? [] : path));
    const unusual = saved.others.filter(({ reason }) => reason !== 'recent');
    const lines = [
      ...saved.leftOut.map((what) => `Left out ${what}.`),
      ...saved.notLoaded.map(notLoadedText),
      ...reportMissing(saved),
      ...unusual.map(({ path, reason }) => `Kept ${path}, because it ${reasonTexts[reason]}.`),
      `${saved.path} is ${saved.missing.length === 0 ? 'complete' : 'NOT complete'}.`,
    ];
    return this.show(document('grp.backup.done/1', { ...publicFields(saved), kept, deleted }), () => lines.join('\n'));
  },
});

/** Returns the instructions for starting the new cluster after `grp restore`. */
function stepsText({ path, roles, parts }: Backup, dataDir: string, name: string): string {
  const grp = invocation();
  // For a custom role, `--role` needs its file or package, which the backup does not record, so print a placeholder.
  // Leave out the tracker, because one tracker is enough and it is backed up separately.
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
  description: `Writes all Raft groups of the backup into the empty data directory of one stopped node. It then prints the next steps, which are to start the nodes and to restore the files. The new cluster can have different node names and addresses. Nodes of the old cluster cannot join it with their old data.
The command uses the newest backup in DIR. If that backup is incomplete, or if DIR also has backups of other clusters, it lists the other backups.
With --check, nothing is restored. The command verifies the checksums, and tries to load the saved state of each group.
Exit code 1: the backup is corrupt or incomplete, or cannot be loaded.`,
  examples: {
    'Restore the newest backup in a directory': 'grp restore /var/backups/grp --data-dir /var/lib/grp --name server1',
    'Check the newest backup without restoring it': 'grp restore /var/backups/grp --check',
  },
  args: { dir: pathArgument('a directory that "backup" wrote, or one of its subdirectories') },
  flags: {
    check: toggle('check that the backup is intact and can be loaded; restore nothing'),
    'data-dir': verbatim('data directory of the first node of the new cluster', 'DIR'),
    name: text('name of the first node of the new cluster', 'NAME'),
  },
  oneNode: false,
  shared: { sets: ['data-dir', 'name'], selects: ['check'] },
  async run({ args, flags }) {
    const [{ findBackup }, { checkCluster, restoreCluster }] = await Promise.all([
      import('./directory.ts'),
      import('./restore.ts'),
    ]);
    const backup = await findBackup(args.dir);
    const others = choiceLines(backup);
    const content = `${backup.parts.map(partText).join(', ')}, as of ${safe(backup.at)}`;
    if (flags.check) {
      const notLoaded = await checkCluster(this, backup);
      const lines = [
        `${backup.path} is intact: ${content}.`,
        ...notLoaded.map(notLoadedText),
        ...reportMissing(backup),
        ...others,
      ];
      return this.show(document('grp.backup.check/1', { ...publicFields(backup), notLoaded }), () => lines.join('\n'));
    }
    const { 'data-dir': dataDir, name } = flags;
    if (dataDir === undefined || name === undefined) throw cliError('RECOVERY_FIRST_SERVER_NEEDED');
    await restoreCluster(this, backup, { dataDir, name });
    const groups = backup.parts.filter(({ group }) => group !== filesGroup);
    const lines = [
      ...groups.map((part) => `Restored ${partText(part)}, as of ${safe(backup.at)}.`),
      ...reportMissing(backup),
      ...others,
      stepsText(backup, dataDir, name),
    ];
    return this.show(document('grp.backup.restore/1', { ...publicFields(backup), dataDir, name }), () =>
      lines.join('\n'),
    );
  },
});

export const backupCommands = { backup: BackUp, restore: Restore };
