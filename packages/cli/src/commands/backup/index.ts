// The commands `grp backup` and `grp restore`. This file defines their flags and their output. The work is done in
// save.ts and restore.ts, and directory.ts describes the layout on disk.
//
// `grp backup` saves each Raft group of a running cluster, and the files of dfs, into a new subdirectory, called a
// "run". `grp restore` writes a run into the data directory of one stopped node, from which a new cluster starts.
import { join } from 'node:path';
import { sanitizeText } from '@grp/core';
import { defined, shellWord, filesGroup } from '@grp/core/internal';
import { bytesText } from '@grp/node/api';
import { hasRaft, readState } from '../../client/cluster-state.ts';
import { isAlive } from '../../client/processes.ts';
import { command, dirOf, GrpCommand } from '../../frame/base.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import { list, pathArgument, text, toggle, verbatim, whole } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';
import { isBuiltInRole } from '../../roles/names.ts';
import type { Backup, OtherRun } from './directory.ts';
import type { NotLoaded, Restored } from './restore.ts';
import { groupText, isSplit, type KeepReason, type SavedPart } from './runs.ts';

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
Each run writes a new subdirectory of DIR, and checks that the backup can be loaded. With --keep, it then deletes older backups of the same cluster, and prints their paths. It does not delete a backup that is being restored, or that may have data that the new one lacks.
Exit code 1: the backup is incomplete or cannot be loaded. The output says why.`,
  examples: {
    'Nightly backup through the node on this host, keeping the last seven': 'grp backup /var/backups/grp --keep 7',
    'Name several nodes if they run different roles': 'grp backup backups --node db1,files1 --key-file cluster.key',
  },
  args: { dir: pathArgument('directory to write to; created if it does not exist') },
  flags: { keep: whole('delete all but the last N complete backups of this cluster (default: delete none)', 1, 1_000) },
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
      keep: flags.keep ?? Infinity,
      timeoutMs: flags.timeout ?? backupTimeoutMs,
      onPart: (part) => this.print(`Saved ${partText(part)}.`),
      onDeleted: (path) => {
        deleted.push(path);
        this.print(`Deleted ${path}.`);
      },
    });

    const kept = saved.others.flatMap(({ path, reason }) => (reason === 'unfinished' ? [] : path));
    // Without `--keep`, it needs no explanation that a finished backup stays.
    const unusual = saved.others.filter(({ reason }) =>
      flags.keep === undefined ? reason === 'unfinished' : reason !== 'recent',
    );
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

/** The roles dfs, kv, chat and raft, and each role of your own, have one part in a backup. */
function roleOf({ group }: SavedPart): string {
  return group === filesGroup ? 'dfs' : group;
}

/**
 * Returns the parts that a node with these roles needs, or all parts if `roles` is undefined.
 * @throws GrpError CLI_FLAG_VALUE if a role is unknown, or none of them has a part
 */
function partsFor({ parts }: Backup, roles: readonly string[] | undefined): readonly SavedPart[] {
  if (roles === undefined) return parts;
  const saved = parts.map(roleOf);
  const chosen = parts.filter((part) => roles.includes(roleOf(part)));
  const unknown = roles.filter((role) => !saved.includes(role) && !isBuiltInRole(role));
  if (chosen.length > 0 && unknown.length === 0) return chosen;
  const what = safe(`the backup has no data of ${(unknown.length > 0 ? unknown : roles).join(', ')}.`);
  throw cliError('CLI_FLAG_VALUE', { context: { flag: 'role', what }, hint: safe(`It has: ${saved.join(', ')}.`) });
}

/** Says what has become of each part. */
function restoredLines(backup: Backup, parts: readonly SavedPart[], { files, setAside }: Restored): readonly string[] {
  const lineOf = (part: SavedPart): string => {
    if (!parts.includes(part)) {
      return `Left out ${partText(part)}. Restore that on another host, with --role ${safe(roleOf(part))}.`;
    }
    return part.group === filesGroup && files?.hasContent === false
      ? `Restored only the NAMES of ${partText(part)}, because their content does not fit on this disk.`
      : `Restored ${partText(part)}, as of ${safe(backup.at)}.`;
  };
  return [
    ...backup.parts.map(lineOf),
    ...(setAside === undefined ? [] : [`Moved the stored content that was in the data directory to ${setAside}.`]),
    ...(isSplit(backup) && parts.length === backup.parts.length
      ? [
          'The roles of this backup ran on different nodes. To keep them apart, restore on one node of each kind, with --role.',
        ]
      : []),
  ];
}

const ofProgramText = 'If your program runs these nodes, start it instead, with these values as name and dataDir.';

/** Returns the instructions for starting the new cluster after `grp restore`. */
function stepsText(
  backup: Backup,
  parts: readonly SavedPart[],
  { files }: Restored,
  dataDir: string,
  name: string,
): string {
  const leftOut = backup.parts.filter((part) => !parts.includes(part)).map(roleOf);
  const roles = backup.roles.filter((role) => !leftOut.includes(role));
  const grp = invocation();
  // For a custom role, `--role` needs its file or package, which the backup does not record, so print a placeholder.
  // Leave out the tracker, because one tracker is enough and it is backed up separately.
  const typed = roles.flatMap((role) => (role === 'tracker' ? [] : isBuiltInRole(role) ? role : `FILE_OF_${role}`));
  const start = `${grp} node start --role ${safe([...new Set(['swim', ...typed])].join(','))}`;
  const filesPart = files?.hasContent === false ? parts.find(({ group }) => group === filesGroup) : undefined;
  const steps = [
    [
      'Start this node, with its usual addresses and key',
      `${start} --name ${shellWord(name)} --data-dir ${shellWord(dataDir)}`,
    ],
    ['Start the others with EMPTY data directories', `${start} --name OTHER --data-dir EMPTY --join HOST`],
    [
      `Wait until all nodes work${files?.hasContent === true ? ', and keep the backup until all files have their replicas' : ''}`,
      `${grp} top`,
    ],
    ...(filesPart === undefined
      ? []
      : [
          [
            'Restore the content of the files, which CANNOT be read until then',
            `${grp} dfs restore ${shellWord(join(backup.path, filesPart.file))}`,
          ],
        ]),
  ];
  const lines = steps.map(([what, line], index) => `${index + 1}. ${what}:\n   ${line}`);
  return ['Next:', ...lines, ...(roles.every(isBuiltInRole) ? [] : [ofProgramText])].join('\n');
}

export const Restore = command(GrpCommand, {
  summary: 'Start a new cluster from a backup, or check the backup',
  description: `Writes all Raft groups and files of the backup into the empty data directory of one stopped node, and prints how to start the nodes. If the command is interrupted, run it again. The new cluster can have different node names and addresses. Nodes of the old cluster cannot join it with their old data.
If the content of the files does not fit on the disk, only their names are restored, and the command prints a further step.
The command uses the newest backup in DIR. If that backup is incomplete, or if DIR also has backups of other clusters, it lists the other backups.
With --check, nothing is restored. The command verifies the checksums, and tries to load the saved state of each group.
Exit code 1: the backup is corrupt or incomplete, or cannot be loaded. Corrupt files are listed, and all else is restored. If a Raft group is corrupt, nothing is restored.`,
  examples: {
    'Restore the newest backup in a directory': 'grp restore /var/backups/grp --data-dir /var/lib/grp --name server1',
    'Only the files, if they have hosts of their own':
      'grp restore backups --data-dir /var/lib/grp --name files1 --role dfs',
    'Check the newest backup without restoring it': 'grp restore /var/backups/grp --check',
  },
  args: { dir: pathArgument('a directory that "backup" wrote, or one of its subdirectories') },
  flags: {
    check: toggle('check that the backup is intact and can be loaded; restore nothing'),
    'data-dir': verbatim('data directory of the first node of the new cluster', 'DIR'),
    name: text('name of the first node of the new cluster', 'NAME'),
    role: list('restore only the data of these roles (default: all)', 'ROLE'),
  },
  oneNode: false,
  shared: { sets: ['data-dir', 'name'], selects: ['check'] },
  async run({ args, flags }) {
    const [{ findBackup }, { checkCluster, restoreCluster }, { damageLines }] = await Promise.all([
      import('./directory.ts'),
      import('./restore.ts'),
      import('../dfs/restore-report.ts'),
    ]);
    const backup = await findBackup(args.dir);
    const others = choiceLines(backup);
    const parts = partsFor(backup, flags.role);
    const content = `${parts.map(partText).join(', ')}, as of ${safe(backup.at)}`;
    if (flags.check) {
      const notLoaded = await checkCluster(this, { ...backup, parts });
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
    const restored = await restoreCluster(this, backup, parts, { dataDir, name });
    const damage = restored.files === undefined ? [] : damageLines(restored.files);
    if (damage.length > 0) process.exitCode = 1;
    const lines = [
      ...restoredLines(backup, parts, restored),
      ...reportMissing(backup),
      ...damage,
      ...others,
      stepsText(backup, parts, restored, dataDir, name),
    ];
    const fields = { ...publicFields(backup), parts, dataDir, name, ...defined(restored) };
    return this.show(document('grp.backup.restore/1', fields), () => lines.join('\n'));
  },
});

export const backupCommands = { backup: BackUp, restore: Restore };
