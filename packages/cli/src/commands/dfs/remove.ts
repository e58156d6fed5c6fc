// The command `grp dfs rm` and its hidden alias `grp dfs delete`.
//
// Without `-r`, it removes one file and does not ask. With `-r`, it lists the files below a directory, asks for
// confirmation, and passes the list to remove-directory.ts.
//
// A removal can normally be undone for a while, but it is "final" for a file that keeps only one version. The command
// looks that up before it removes anything, so that it can warn the user.
import { createInterface } from 'node:readline';
import { shellWord } from '@grp/core/internal';
import { dfsApi, fileQuery } from '@grp/dfs-server/api';
import { Flags } from '@oclif/core';
import { GroupClient } from '../../client/group-client.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { command, type GlobalFlags } from '../../frame/base.ts';
import { usageError } from '../../frame/errors.ts';
import { argument, toggle } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';
import { flagsOf } from '../../frame/route-command.ts';
import { DfsCommand, transferTimeoutMs } from './base.ts';
import { checkName, filePath } from './files.ts';
import {
  finalText,
  removalReportText,
  removalText,
  removedHint,
  removeFiles,
  repeatHint,
  type ListedFile,
  type RemovalReport,
} from './remove-directory.ts';

type RemoveFlags = GlobalFlags & { readonly erase: boolean; readonly yes: boolean; readonly removed: boolean };

/** With `--json`, the longest time for which `listFile` may delay a removal. */
const scriptListTimeoutMs = 5_000;

/** Builds the command under the name `verb`, which is `rm` or `delete`. */
export function removeCommand(verb: string, summary: string) {
  return command(DfsCommand, {
    summary,
    hidden: verb === 'delete',
    description: `By default, the versions of a removed file are kept for an hour. During that time, you can read them with "dfs get --version", and undo the removal with "dfs restore-version". They are then deleted, unless their bucket has versioning.
You cannot undo the removal of a file that keeps only one version, such as an S3 object in a bucket without versioning. The command prints a warning before it removes such a file. With --json, the result has the field "removalIsFinal" instead, which "dfs ls --json" also shows in advance. A missing field does not prove that you can undo the removal: if looking up a single file fails or takes more than 5s, the command removes it anyway.
With -r, the command removes every file below a directory in the same way. It asks for confirmation first, so a script needs --yes. Exit code 1: you declined, or some files changed in the meantime and were not removed.
"dfs ls --removed" lists the files that are already removed. To erase one of them, use --erase with its name. To erase those below a directory, use -r --erase --removed.`,
    examples: {
      'A file': `grp dfs ${verb} reports/2026/report.pdf`,
      'A directory': `grp dfs ${verb} -r photos`,
      'Only if nobody has changed it since version 42': `grp dfs ${verb} config.json --if-version 42 --json`,
    },
    args: { name: argument('name of the file or directory in the store') },
    flags: {
      recursive: Flags.boolean({ char: 'r', description: 'remove a directory with all files below it' }),
      yes: toggle('with -r: do not ask for confirmation'),
      removed: toggle('with -r --erase: erase the files that are already removed, and no others'),
      ...flagsOf(fileQuery.delete),
    },
    oneNode: false,
    shared: { sets: ['if-version'], deletes: ['erase'] },
    typedOnly: ['recursive', 'yes'],
    async run({ args, flags }) {
      if (flags.removed && !(flags.recursive && flags.erase)) throw usageError('--removed needs -r and --erase.');
      if (flags.recursive) {
        if (flags['if-version'] !== undefined) throw usageError('--if-version is for a single file, not for -r.');
        return removeDirectory(this, args.name, flags);
      }

      const query = { 'if-version': flags['if-version'], erase: flags.erase || undefined };
      const name = await this.storedName(flags, args.name);
      // Open the clients once for both requests, because a TLS file may be a pipe, which can be read only once.
      const group = new GroupClient(await this.clients(flags));
      const timeoutMs = flags.timeout ?? transferTimeoutMs;
      const listed = flags.erase ? [] : await listFile(this, group, name, timeoutMs);
      warnIfFinal(this, listed);

      const path = filePath(name, query);
      const remove = (client: NodeClient) => client.delete<{ readonly name: string; readonly version: number }>(path);
      const directoryHint = (prefix: string): string =>
        `To remove its files: ${this.commandText(`rm -r ${shellWord(prefix)}`, flags)}`;
      const removal = group.ask(remove, { isRepeatable: false, timeoutMs });
      const removed = await this.unlessDirectory(removal, args.name, flags, directoryHint);
      return this.show({ ...removed, ...finalField(listed) }, () =>
        query.erase ? 'Erased, with all its versions.' : `Removed, as version ${removed.version}.`,
      );
    },
  });
}

/**
 * Looks up a file to find out whether its removal is final. Returns an empty list if it does not exist. With `--json`,
 * the answer only adds a field to the result, so the lookup gets a short timeout and its errors are ignored.
 */
async function listFile(grp: DfsCommand, group: GroupClient, name: string, timeoutMs: number) {
  const send = (client: NodeClient) => client.ask(dfsApi.ls, { prefix: name, limit: 1 });
  const list = async (ms: number): Promise<readonly ListedFile[]> => {
    const { files } = await group.ask(send, { isRepeatable: true, timeoutMs: ms });
    return files.filter((file) => file.name === name);
  };
  if (!grp.jsonEnabled()) return list(timeoutMs);
  return list(Math.min(timeoutMs, scriptListTimeoutMs)).catch(() => []);
}

/** With `--json`, no warning is printed about a final removal. The result gets this field instead. */
function finalField(removed: readonly ListedFile[]): { readonly removalIsFinal?: true } {
  return removed.some(({ removalIsFinal }) => removalIsFinal) ? { removalIsFinal: true } : {};
}

function warnIfFinal(grp: DfsCommand, files: readonly ListedFile[]): void {
  const warning = finalText(files);
  if (warning !== undefined) grp.say(`${warning}.`);
}

async function removeDirectory(grp: DfsCommand, name: string, flags: RemoveFlags): Promise<object | undefined> {
  const { erase } = flags;
  const files = await listDirectory(grp, await checkName(name), flags);
  if (!flags.yes && !(await confirm(grp, removalText(files, erase)))) {
    grp.say('Nothing was removed.');
    process.exitCode = 1;
    return undefined;
  }
  if (flags.yes && !erase) warnIfFinal(grp, files);

  const group = new GroupClient(await grp.clients(flags));
  const send = (request: (client: NodeClient) => Promise<object>) =>
    group.ask(request, { isRepeatable: true, timeoutMs: flags.timeout ?? transferTimeoutMs });
  const { signal, cutShort } = grp.armSignals();
  const report: RemovalReport = { files: 0, bytes: 0, changed: [] };
  await removeFiles({ files, erase, send, signal, report });
  // If files are left over, a signal has interrupted the removal.
  if (report.files + report.changed.length < files.length) {
    throw cutShort(`${report.files} of the ${files.length} files are removed`, repeatHint);
  }

  if (report.changed.length > 0) process.exitCode = 1;
  const changed = new Set(report.changed);
  const final = finalField(erase ? [] : files.filter((file) => !changed.has(file.name)));
  return grp.show(document('grp.dfs.rm-directory/1', { name, ...report, ...final }), () =>
    removalReportText(report, erase, flags.removed),
  );
}

/**
 * Lists the files that `rm -r NAME` removes. `photos` selects the files below `photos/` and a file named exactly
 * `photos`, but nothing in `photos-old/`. The caller rejects an empty name, so the prefix is never the whole store.
 * @throws GrpError DFS_NOT_FOUND if there are no such files
 */
async function listDirectory(grp: DfsCommand, name: string, flags: RemoveFlags): Promise<readonly ListedFile[]> {
  const { removed } = flags;
  const below = await grp.request(dfsApi.ls, { prefix: name.endsWith('/') ? name : `${name}/`, removed }, flags);
  const first = name.endsWith('/')
    ? []
    : (await grp.request(dfsApi.ls, { prefix: name, limit: 1, removed }, flags)).files;
  const files = [...first.filter((file) => file.name.normalize() === name.normalize()), ...below.files];
  if (files.length > 0) return files;

  const { dfsError } = await import('@grp/dfs/internal');
  throw dfsError('DFS_NOT_FOUND', {
    context: { name },
    hint: `Check the name: \`dfs ls\` lists the files.${flags.erase ? ` ${removedHint}` : ''}`,
  });
}

/**
 * Asks the user at the terminal, and returns whether they agree. Ctrl-C and Ctrl-D mean no.
 * @throws GrpError CLI_USAGE if there is no terminal, or with `--json`
 */
async function confirm(grp: DfsCommand, action: string): Promise<boolean> {
  if (!process.stdin.isTTY || !process.stderr.isTTY || grp.jsonEnabled()) {
    throw usageError(`This would ${action}.`, 'Nothing was removed. To confirm without a terminal, add --yes.');
  }

  grp.say(`This will ${action}.`);
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  const reply = await new Promise<string | undefined>((resolve) => {
    terminal.once('close', () => resolve(undefined)).question('Continue? [y/N] ', resolve);
  });
  terminal.close();
  if (reply === undefined) grp.say('');
  return /^y(?:es)?$/i.test(reply?.trim() ?? '');
}
