// The command `grp keygen`, which writes a new cluster key to a file.
import { randomBytes } from 'node:crypto';
import { open, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { problemOf, shellWord, systemErrorCode } from '@grp/core/internal';
import { command, GrpCommand } from '../../frame/base.ts';
import { cliError, usageError } from '../../frame/errors.ts';
import { argument } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';

const keyBytes = 32;

/** @throws GrpError CLI_KEY_FILE_EXISTS, CLI_IO */
async function writeKeyFile(file: string): Promise<void> {
  const fail = (cause: unknown): never => {
    if (systemErrorCode(cause) === 'EEXIST') throw cliError('CLI_KEY_FILE_EXISTS', { context: { file } });
    const what = `${file} cannot be written: ${problemOf(cause)}`;
    throw cliError('CLI_IO', { context: { what }, hint: 'Name a file in a directory that you can write to.', cause });
  };
  // `wx` fails if the name exists, even as a symbolic link.
  const handle = await open(file, 'wx', 0o600).catch(fail);
  try {
    await handle.writeFile(`${randomBytes(keyBytes).toString('base64')}\n`);
    await handle.sync();
  } catch (cause) {
    await rm(file, { force: true }); // an incomplete file would make the next attempt fail
    fail(cause);
  } finally {
    await handle.close();
  }
  const { syncFolder } = await import('@grp/storage/internal/node');
  await syncFolder(dirname(file));
}

const Keygen = command(GrpCommand, {
  summary: 'Create the secret key of a cluster',
  description: `Writes a random key to a new file that only you can read. An existing file is never overwritten.
Create the key once, copy the file to every host of the cluster, and pass it to "node start" with --key-file. Nodes need a key to accept connections from other hosts. Whoever has the key can read and change everything in the cluster.`,
  examples: {
    'Create the key of a new cluster': 'grp keygen cluster.key',
    'Create the next key, for a rotation with "grp swim keys"': 'grp keygen new.key',
  },
  args: { file: argument('file to create') },
  oneNode: false,
  async run({ args: { file } }) {
    if (file === '-') throw usageError('The key is not printed, because it is a secret.', 'Name a file: cluster.key');
    await writeKeyFile(file);
    return this.show(
      document('grp.keygen.key/1', { file }),
      () => `Created ${file}. Keep it secret, copy it to every host, and pass --key-file ${shellWord(file)}.`,
    );
  },
});

export const keygenCommands = { keygen: Keygen };
