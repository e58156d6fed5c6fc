// Defines the `grp dfs` commands, which work with the replicated file store. commands.ts registers the table
// `dfsCommands` at the end of this file.
//
// Simple commands, such as `ls` and `stat`, are generated from their HTTP routes by `buildCommand`. The commands that
// transfer content are written out here, with their help texts, flags and output. Other files do most of their work:
// - files.ts uploads and downloads single files, for `put`, `get`, `get-versions` and `cat`.
// - put-directory.ts and export.ts copy whole directories.
// - backup.ts and restore-report.ts are the entry points for `backup` and `restore`.
//
// `rm` is defined in remove.ts, and `repair` and `setrep` in replicas.ts. A module that only one command needs is
// usually imported when that command runs, so that the others start faster.
//
// Most transfers run inside `transfer`, which shows the progress and handles Ctrl-C. Its option `leftover` returns what
// to tell the user after an interruption: the state in which things were left, and what to do next.
//
// Each command also declares some "traits" (frame/traits.ts):
// - `oneNode: false` lets it fail over to other nodes, and `onlyPrints` lets it exit as soon as stdout is closed.
// - `shared` lists the flags that may also come from a `GRP_*` variable or the file in `GRP_CONFIG`. The user is warned
//   of such a value for a flag in `selects` or `deletes`, but not in `sets`.
import { stat } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { escapeName, fromUtf8, plural, problemOf, shellWord, systemErrorCode } from '@grp/core/internal';
import { sanitizeText } from '@grp/core';
import { dfsApi, fileQuery, ordinal, s3Api, type PutDocument } from '@grp/dfs-server/api';
import { bytesText } from '@grp/host/api';
import { Flags, type Interfaces } from '@oclif/core';
import { cliError, invocation, usageError } from '../../frame/errors.ts';
import { command, dirOf, type GlobalFlags } from '../../frame/base.ts';
import { makeFolder } from '../../client/cluster-state.ts';
import { fetchFile, sendFile, openSource, nameOfPut, type FetchOptions } from './files.ts';
import { transfer, writeToStdout, openTarget } from '../../frame/transfer.ts';
import { pathArgument, argument, optionalArgument, text, toggle, verbatim } from '../../frame/flags.ts';
import { parseWhole } from '../../frame/values.ts';
import { document } from '../../frame/output.ts';
import type { ExportReport } from './export.ts';
import { buildCommand, flagsOf } from '../../frame/route-command.ts';
import { DfsCommand } from './base.ts';
import { removeCommand } from './remove.ts';
import { DfsRepair, DfsSetrep } from './replicas.ts';

/**
 * Converts `0-99`, `100-` or `-100` to the value of an HTTP `Range` header, such as `bytes=0-99`.
 * @throws GrpError DFS_RANGE
 */
export function parseRange(text: string): string {
  const match = /^(\d{0,15})-(\d{0,15})$/.exec(text.trim());
  const [, first = '', last = ''] = match ?? [];
  const isWrong = match === null || (first === '' && last === '') || (first !== '' && last !== '' && +last < +first);
  if (isWrong) throw cliError('DFS_RANGE', { context: { text: text.slice(0, 60) } });
  return `bytes=${first}-${last}`;
}

const DfsBackup = command(DfsCommand, {
  summary: 'Back up all files of a running file store',
  description: `The backup is a snapshot of the files at one point in time, and contains every write that was acknowledged before the command started. Clients can keep writing and deleting while it runs.
To check the backup, run: grp dfs restore FILE --check
Exit code 1: some files could not be read. The command lists them, and all other files are in the backup.`,
  examples: {
    'Into a file': 'grp dfs backup files.backup',
    'To another host': 'grp dfs backup - | ssh backup "cat > files.backup"',
  },
  args: { file: argument('file to write, or - for stdout') },
  oneNode: false,
  async run({ args, flags }) {
    if (args.file === '-' && this.jsonEnabled()) throw cliError('DFS_STDOUT_TAKEN');
    const { saveFiles } = await import('./backup.ts');
    const { kind: _kind, path, ...report } = await saveFiles(this, await this.clients(flags), args.file);
    if (report.missing.length > 0) process.exitCode = 1;
    const text = [
      `${path}: ${plural(report.files, 'file')}, ${bytesText(report.bytes)}, ${report.missing.length === 0 ? 'complete and checked' : 'NOT complete'}.`,
      ...report.missing.map(({ name, problem }) => `MISSING ${escapeName(name)}: ${problem}`),
    ].join('\n');
    // The last three fields never vary, but scripts may check them.
    const fields = { path, ...report, replaced: 0, isInstant: true, notes: [] as string[] };
    if (args.file !== '-') return this.show(document('grp.dfs.backup/1', fields), () => text);
    // The backup itself went to stdout, so the summary goes to stderr.
    this.say(text);
    return undefined;
  },
});

const DfsExport = command(DfsCommand, {
  summary: 'Save all readable files into a directory, and list the others',
  description: `Saves the newest version of each file. This works even without a majority of the servers. The list of files then comes from a single node and may lack the latest changes, so try several nodes with --node, and keep the best result.
A local file that is overwritten keeps its permissions. A new file can be read only by you.
If the local file system cannot represent a name, the file is saved under a number in DIR/grp-renamed. Later exports to DIR use the same number.
Exit code 1: some files could not be saved.`,
  examples: {
    Everything: 'grp dfs export rescued',
    'Only a directory, from another node, as JSON':
      'grp dfs export rescued --prefix reports/ --node http://10.0.0.1:7953 --json',
  },
  args: { dir: pathArgument('directory to write to; created if it does not exist') },
  flags: { prefix: verbatim('export only the files whose names start with PREFIX', 'PREFIX') },
  oneNode: false,
  shared: { selects: ['prefix'] },
  async run({ args, flags }) {
    const { dir } = args;
    const { exportFiles } = await import('./export.ts');
    const clients = await this.clients(flags);
    const leftover = () =>
      ['some files are not written', `Those in ${dir} are whole. Export again for the rest.`] as const;
    const { result: report } = await transfer(this, { label: dir, leftover }, ({ signal, progress }) =>
      exportFiles({ clients, dir, prefix: flags.prefix ?? '', signal, onBytes: (bytes) => progress.add(bytes) }),
    );
    this.sayIfLocal(report.local);
    if (report.missing.length > 0) process.exitCode = 1;
    return this.show(document('grp.dfs.export/1', { dir, ...report }), () =>
      exportReportText(dir, flags.prefix ?? '', report),
    );
  },
});

function exportReportText(dir: string, prefix: string, { files, bytes, missing, renamed }: ExportReport): string {
  const isUnmatched = prefix !== '' && files === 0;
  const completeText = isUnmatched ? `No name in the store starts with ${escapeName(prefix)}.` : 'Nothing is missing.';
  return [
    `${dir}: ${plural(files, 'file')}, ${bytesText(bytes)}.`,
    ...renamed.map(
      ({ name, path }) => `${escapeName(name)} is taken, or not a valid path here: written as ${escapeName(path)}`,
    ),
    missing.length === 0 ? completeText : `MISSING: ${missing.length} files.`,
    ...missing.map(
      ({ name, version, problem }) => `  ${escapeName(name)} (version ${version}): ${sanitizeText(problem)}`,
    ),
  ].join('\n');
}

const DfsGet = command(DfsCommand, {
  summary: 'Save a file from the store',
  description: `Downloads the newest acknowledged version, or the version given in --version. An existing DST is replaced only after the download is complete and its SHA-256 has been verified. DST keeps its permissions and its owner.
Without DST, the file is saved in the current directory under the last part of NAME, and an existing file is not overwritten.
To save all files of a directory, run: grp dfs export DIR --prefix logs/`,
  examples: {
    'The newest version': 'grp dfs get reports/2026/report.pdf',
    'An older version': 'grp dfs get config.json old.json --version 42',
    'The first kilobyte': 'grp dfs get logs/a.txt head.txt --range 0-1023 --json',
  },
  args: {
    name: argument('name of the file in the store'),
    dst: optionalArgument(
      'file or directory to write to, or - for stdout (default: a new file in the current directory)',
    ),
  },
  flags: {
    ...flagsOf(fileQuery.get),
    range: text('read only this byte range, such as 0-99, 100-, or -100 for the last 100 bytes', 'FROM-TO'),
  },
  oneNode: false,
  shared: { sets: ['local'], selects: ['version', 'range'] },
  async run({ args, flags }) {
    this.sayIfLocal(flags.local);
    // The store may have the name in another Unicode form than the one that was typed.
    const name = await this.storedName(flags, args.name, flags.local);
    const range = flags.range === undefined ? undefined : parseRange(flags.range);
    const clients = await this.clients(flags);
    const common = { clients, name, version: flags.version, local: flags.local, range, freesPieces: true };
    const directoryHint = (prefix: string): string =>
      `To save its files: ${this.commandText(`export copy --prefix ${shellWord(prefix)}`, flags)}`;
    const fetch = (options: FetchOptions) => this.unlessDirectory(fetchFile(options), name, flags, directoryHint);

    if (args.dst === '-') {
      if (this.jsonEnabled()) throw cliError('DFS_STDOUT_TAKEN');
      await fetch({ ...common, onFound: () => {}, write: writeToStdout });
      return undefined;
    }

    const leftover = () => ['nothing was saved', 'What was there before is unchanged. Get it again.'] as const;
    const { result, path } = await transfer(
      this,
      { label: name, open: () => openTarget(args.dst ?? '.', name, { isNew: args.dst === undefined }), leftover },
      ({ signal, progress, write }) =>
        fetch({
          ...common,
          signal,
          write,
          onFound: (file) => {
            progress.total = file.bytes;
          },
        }),
    );
    const { version, bytes, sha256 } = result;
    const isLocal = flags.local && { local: true };
    const saved = document('grp.dfs.get/1', { name, version, bytes, sha256, path, ...isLocal });
    return this.show(saved, () => `${escapeName(path)}: version ${version}, ${bytesText(bytes)}`);
  },
});

/** The most versions that a node lists in one response. */
const versionsMax = 1_000;

/** Truncates a name to the 255 bytes that file systems allow, without splitting a character. */
function fittingName(name: string): string {
  return name.slice(0, new TextEncoder().encodeInto(name, new Uint8Array(255)).read);
}

const DfsGetVersions = command(DfsCommand, {
  summary: 'Save the newest versions of a file into a directory',
  description: `Each version is saved under a name such as 2-v17-report.pdf. Here, 17 is the version number, and 2 means that it is the second oldest of the versions that the store keeps.
If the store has fewer than N versions, the command saves all of them. The store keeps 5 versions of a file, unless you change that with "dfs put --keep".`,
  examples: {
    'Save the last three versions into the directory "old"': 'grp dfs get-versions reports/2026/report.pdf 3 old',
    'In a script': 'grp dfs get-versions config.json 5 old --json',
  },
  args: {
    name: argument('name of the file in the store'),
    n: argument(`how many versions: 1 to ${versionsMax}`),
    dir: pathArgument('directory to write to; created if it does not exist'),
  },
  flags: flagsOf({ local: fileQuery.get.local }),
  oneNode: false,
  shared: { sets: ['local'] },
  async run({ args, flags }) {
    const { dir: folder } = args;
    const { local } = flags;
    const count = parseWhole(args.n, 1, versionsMax);
    const { name, versions } = await this.request(
      dfsApi.versions,
      { name: args.name, local, limit: versionsMax },
      flags,
    );
    // The versions are listed newest first. Deletion markers have no `order`, and no content to save.
    const kept = versions.flatMap(({ version, order }) => (order === undefined ? [] : { version, order }));
    const clients = await this.clients(flags);

    // `isPlain` gives the directory the usual permissions, instead of making it private.
    await makeFolder(folder, { isPlain: true }).catch((cause: unknown) => {
      const problem = systemErrorCode(cause) === 'EEXIST' ? 'it is not a directory' : problemOf(cause);
      const hint = 'Name a directory in which you can write. Each version becomes a file in it.';
      throw cliError('DFS_TARGET_UNWRITABLE', { context: { file: folder, problem }, hint, cause });
    });

    const leftover = () => ['some versions are not saved', `Those in ${folder} are whole. Get them again.`] as const;
    const saved: { order: number; version: number; bytes: number; sha256: string; path: string }[] = [];
    // Download the oldest version first, because a concurrent put would delete it first. `order` is a version's rank
    // among the kept versions, where 1 is the oldest.
    for (const { version, order } of kept.slice(0, count).toReversed()) {
      const file = fittingName(`${order}-v${version}-${posix.basename(name)}`);
      const { result, path } = await transfer(
        this,
        { label: file, open: () => openTarget(join(folder, file), name, { isNameGiven: false }), leftover },
        ({ signal, progress, write }) =>
          fetchFile({
            clients,
            name,
            version,
            local,
            signal,
            write,
            freesPieces: true,
            onFound: ({ bytes }) => {
              progress.total = bytes;
            },
          }),
      );
      saved.push({ order, ...result, path });
    }

    const lines = saved.map(
      ({ order, version, bytes, path }) =>
        `${escapeName(path)}: ${ordinal(order)} kept version (number ${version}), ${bytesText(bytes)}`,
    );
    if (saved.length < count) lines.push(`The store keeps only ${plural(saved.length, 'version')} of this file.`);
    const response = document('grp.dfs.get-versions/1', { name, folder, versions: saved, ...(local && { local }) });
    return this.show(response, () => lines.join('\n'));
  },
});

const putFlags = {
  recursive: Flags.boolean({ char: 'r', description: 'store a directory with all files below it' }),
  'skip-unchanged': toggle('with -r: leave out files whose newest version has the same content'),
  ...flagsOf(fileQuery.put),
};

type PutFlags = GlobalFlags & Interfaces.InferredFlags<typeof putFlags>;
type PutArgs = { readonly src: string; readonly name: string | undefined };

const DfsPut = command(DfsCommand, {
  summary: 'Store a file or a directory on several nodes',
  description: `Creates a new version of the file, and returns when a majority of its replicas are on disk. A file is stored either completely or not at all.
With -r, the command stores all files below a directory. Their names start with the directory's name, unless you write it as "DIR/.". Links, devices and empty directories are skipped and listed.
Exit code 1: some files could not be stored. The command lists them.`,
  examples: {
    'A file': 'grp dfs put report.pdf',
    'Under another name': 'grp dfs put report.pdf reports/2026/first.pdf',
    'Into a directory, under its own name': 'grp dfs put report.pdf reports/2026/',
    'A directory': 'grp dfs put -r photos',
    'A directory, skipping the files that have not changed': 'grp dfs put -r photos --skip-unchanged',
    'From a pipe': 'grp dfs put - backups/home.tar',
    'Only if nobody has changed it since version 42': 'grp dfs put config.json config.json --if-version 42 --json',
  },
  args: {
    src: argument('file to read, or - for stdin'),
    name: optionalArgument(
      'name in the store (up to 1,024 bytes), or a directory such as logs/ (default: the last part of SRC)',
    ),
  },
  flags: putFlags,
  oneNode: false,
  shared: { sets: ['if-version', 'if-absent', 'replicas'], selects: ['recursive'], deletes: ['keep'] },
  async run({ args, flags }) {
    // If SRC is not a directory, -r is ignored.
    const isTree = flags.recursive && args.src !== '-' && (await stat(args.src).catch(() => undefined))?.isDirectory();
    return isTree ? putTree(this, args, flags) : putFile(this, args, flags);
  },
});

function conditionsOf(flags: PutFlags) {
  return { ifAbsent: flags['if-absent'], replicas: flags.replicas, keep: flags.keep };
}

/** Stores a directory with all files below it. */
async function putTree(grp: DfsCommand, args: PutArgs, flags: PutFlags): Promise<object> {
  if (flags['if-version'] !== undefined) {
    throw usageError('--if-version is for a single file.', 'To keep the files that the store has, use --if-absent.');
  }
  const { leftoverOfPut, mayBeLost, prefixOfPut, putDirectory, putReportText } = await import('./put-directory.ts');
  const place = { dir: args.src, prefix: await prefixOfPut(args.src, args.name) };
  const storedName = (name: string) => grp.storedName(flags, name);
  // `--skip-unchanged` must not skip a file whose replicas are lost, so fetch what the store knows about losses.
  const repair = flags['skip-unchanged'] && (await grp.ask(flags, (client) => client.ask(dfsApi.repair, {})));
  const options = {
    ...place,
    clients: await grp.clients(flags),
    clusterDir: dirOf(flags),
    conditions: conditionsOf(flags),
    storedName,
    ...(repair && {
      stat: (name: string) =>
        grp.ask(flags, (client) => client.ask(dfsApi.stat, { name, verify: mayBeLost(repair, name) })),
    }),
  };
  const { result } = await transfer(grp, { label: args.src, leftover: leftoverOfPut }, ({ signal, progress }) =>
    putDirectory({ ...options, signal, progress }),
  );
  if (result.missing.length > 0) process.exitCode = 1;
  const report = document('grp.dfs.put-directory/1', { ...place, ...result });
  return grp.show(report, () => putReportText(place.prefix, result));
}

/** Stores a single file, or the content of a pipe. */
async function putFile(grp: DfsCommand, args: PutArgs, flags: PutFlags): Promise<PutDocument> {
  if (flags['skip-unchanged']) throw usageError('--skip-unchanged is for a directory, with -r.');
  const name = await grp.storedName(flags, await nameOfPut(args.src, args.name));
  const clients = await grp.clients(flags);
  const source = await openSource(args.src);
  let isSent = false;
  const leftover = () =>
    isSent
      ? ([
          'all bytes were sent, and the store had not responded',
          `See whether it is there: ${invocation()} dfs stat ${shellWord(name)}`,
        ] as const)
      : (['nothing was put', 'Nothing of it is visible. Put it again.'] as const);
  const { result: put } = await transfer(grp, { label: name, total: source.bytes, leftover }, ({ signal, progress }) =>
    sendFile({
      clients,
      name,
      source,
      signal,
      ifVersion: flags['if-version'],
      ...conditionsOf(flags),
      onBytes: (bytes) => progress.add(bytes),
      onRestart: () => progress.restart(),
      onSent: () => (isSent = true),
    }),
  ).finally(() => source.close());
  return grp.show(put, () => putText(put));
}

function putText({ name, version, bytes, sha256, replicas }: PutDocument): string {
  const where = replicas.length === 0 ? '' : `, on ${replicas.join(', ')}`;
  return `${escapeName(name)}: version ${version}, ${bytesText(bytes)}${sanitizeText(where)}\nsha256 ${sanitizeText(sha256)}`;
}

/** Defines a flag that can be repeated. A comma-separated list would not work, because names can contain commas. */
function repeatableFlag(description: string, helpValue: string) {
  return Flags.string({
    description: `${description}; can be repeated`,
    helpValue,
    multiple: true,
    multipleNonGreedy: true,
  });
}

const DfsRestore = command(DfsCommand, {
  summary: 'Restore a backup into a running file store, or check it',
  description: `Versions are restored with their original numbers, times, attributes and S3 ids. The command does not overwrite files in the store, but it repairs versions that have no intact replica. If it is interrupted, run it again to continue.
Exit code 1 means one of the following, and the output has the details:
- The store has different versions of a file from those in the backup.
- A version is still unreadable.
- Files are missing or corrupt in the backup.
- The store is new, and you must choose --s3-keys or --no-s3-keys.`,
  examples: {
    'Check the backup': 'grp dfs restore files.backup --check',
    'Through a node on another host': 'grp dfs restore files.backup --node http://10.0.0.1:7953',
    'Show what would be restored for one directory': 'grp dfs restore files.backup --prefix reports/ --dry-run',
  },
  args: { file: argument('a file that "dfs backup" wrote, or - for stdin') },
  flags: {
    check: toggle('check that the backup is intact; restore nothing'),
    // Not called --name, because its environment variable would be GRP_NAME, which many hosts set to the node's name.
    only: repeatableFlag('restore the file with this name', 'NAME'),
    prefix: repeatableFlag('restore the files whose names start with PREFIX', 'PREFIX'),
    bucket: repeatableFlag('restore this bucket, with its settings', 'NAME'),
    's3-keys': toggle('also restore S3 keys, even revoked ones (default: only in a full restore into a new store)'),
    'no-s3-keys': toggle('restore no S3 keys, even with --s3-keys'),
    'dry-run': toggle('list what would be restored, without changing the store'),
  },
  oneNode: false,
  shared: { selects: ['only', 'prefix', 'bucket', 's3-keys', 'check', 'dry-run'] },
  async run({ args: { file }, flags }) {
    const { checkFiles, restoreFiles } = await import('./restore-report.ts');
    if (flags.check) return checkFiles(this, file);
    const { only: names = [], prefix: prefixes = [], bucket: buckets = [], 's3-keys': withKeys } = flags;
    const choice = { names, prefixes, buckets, withKeys, withoutKeys: flags['no-s3-keys'] };
    return restoreFiles(this, { path: file, clients: await this.clients(flags), choice, dryRun: flags['dry-run'] });
  },
});

const DfsRestoreVersion = command(DfsCommand, {
  summary: 'Make an earlier version of a file the newest one',
  description: `Stores the content of the earlier version as a new version, with the same replication factor and attributes. This also brings back a removed file, as long as the store still has its versions.
To list the versions, run: grp dfs versions NAME`,
  examples: {
    'Back to version 42': 'grp dfs restore-version config.json 42',
    'In a script': 'grp dfs restore-version config.json 42 --json',
  },
  args: {
    name: argument('name of the file in the store'),
    version: argument('version number, as shown by "dfs versions"'),
  },
  oneNode: false,
  async run({ args, flags }) {
    const version = parseWhole(args.version, 1, Number.MAX_SAFE_INTEGER);
    const name = await this.storedName(flags, args.name);
    const put = await this.ask(
      flags,
      (client) => client.ask(dfsApi.restoreVersion, { name, version }),
      /* isRepeatable */ false,
    );
    if (put.loweredFrom !== undefined) {
      this.say(
        `Too few file servers run for its ${put.loweredFrom} replicas, so it has the default number. "dfs setrep" changes that.`,
      );
    }
    return this.show(put, () => `Version ${version} is the newest one again, as version ${put.version}.`);
  },
});

/** The most content that `dfs cat --json` prints. It has to hold all of it in memory. */
const jsonBytesMax = 8_388_608;

export const dfsCommands = {
  'dfs:ls': buildCommand(dfsApi.ls, {
    Base: DfsCommand,
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['local'], selects: ['limit', 'after'] },
  }),
  'dfs:versions': buildCommand(dfsApi.versions, {
    Base: DfsCommand,
    oneNode: false,
    shared: { sets: ['local'], selects: ['limit', 'before'] },
  }),
  'dfs:stat': buildCommand(dfsApi.stat, {
    Base: DfsCommand,
    oneNode: false,
    shared: { sets: ['verify'] },
  }),
  'dfs:store': buildCommand(dfsApi.store, { Base: DfsCommand, oneNode: false }),
  'dfs:keys': buildCommand(s3Api.keys, { oneNode: false }),
  'dfs:key': buildCommand(s3Api.key, {
    oneNode: false,
    shared: { sets: ['readOnly', 'noNewBuckets'] },
  }),
  'dfs:revoke': buildCommand(s3Api.revoke, { oneNode: false }),
  'dfs:buckets': buildCommand(s3Api.buckets, { oneNode: false }),
  'dfs:bucket': buildCommand(s3Api.bucket, {
    oneNode: false,
    shared: { sets: ['owner', 'allow', 'quota'], deletes: ['versions'] },
  }),
  'dfs:backup': DfsBackup,
  'dfs:export': DfsExport,
  'dfs:get': DfsGet,
  'dfs:get-versions': DfsGetVersions,
  'dfs:put': DfsPut,
  'dfs:restore': DfsRestore,
  'dfs:restore-version': DfsRestoreVersion,
  'dfs:setrep': DfsSetrep,
  'dfs:rm': removeCommand('rm', 'Remove a file or a directory from the store'),
  'dfs:delete': removeCommand('delete', 'The same as "dfs rm"'),
  'dfs:repair': DfsRepair,
  'dfs:cat': command(DfsCommand, {
    summary: 'Print a file from the store',
    description: `The content is printed as it arrives. If it turns out to be corrupt, the command fails, but another program may already have used the output. To avoid this, save the file with "dfs get".
With --json, the command prints one document. The content is in the field "text", or in "base64" if it is not UTF-8.`,
    examples: {
      'A file': 'grp dfs cat logs/a.txt',
      'Its last kilobyte': 'grp dfs cat logs/a.txt --range -1024',
      'In a script': 'grp dfs cat config.json --json',
    },
    args: { name: argument('name of the file in the store') },
    flags: {
      ...flagsOf(fileQuery.get),
      range: text('read only this byte range, such as 0-99, 100-, or -100 for the last 100 bytes', 'FROM-TO'),
    },
    oneNode: false,
    shared: { sets: ['local'], selects: ['version', 'range'] },
    async run({ args, flags }) {
      this.sayIfLocal(flags.local);
      const name = await this.storedName(flags, args.name, flags.local);
      const isJson = this.jsonEnabled();
      const parts: Buffer[] = [];
      const { version, sha256, bytes } = await fetchFile({
        clients: await this.clients(flags),
        name,
        version: flags.version,
        local: flags.local,
        range: flags.range === undefined ? undefined : parseRange(flags.range),
        onFound: (found) => {
          if (isJson && found.bytes > jsonBytesMax) {
            throw cliError('DFS_JSON_TOO_LONG', { context: { max: jsonBytesMax, bytes: found.bytes } });
          }
        },
        write: isJson ? async (piece) => void parts.push(piece) : writeToStdout,
        freesPieces: !isJson,
      });
      if (!isJson) return undefined;
      return document('grp.dfs.cat/1', { name, version, bytes, sha256, ...contentOf(Buffer.concat(parts)) });
    },
  }),
};

function contentOf(bytes: Buffer): { readonly text: string } | { readonly base64: string } {
  const text = fromUtf8(bytes);
  return text === undefined ? { base64: bytes.toString('base64') } : { text };
}
