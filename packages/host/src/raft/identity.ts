// Says where a node stores its Raft groups, and reads the small files that identify them.
//
// Each group has the directory `DATA_DIR/raft/GROUP`. It holds the log and the server's identity, which includes the
// server id and the lineage. A lineage is a short string that distinguishes a restored, recovered or forked group from
// the group that it came from. A fork is a copy of a cluster's data that `grp raft fork` has turned into a separate
// cluster.
//
// The Raft package is imported lazily, so that importing this file does not load it.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseRecord, shellWord, firstNodeOf } from '@grp/core/internal';
import type { FolderFormat, Identity, ServerFolder } from '@grp/raft/internal/node';
import { readOwnText, writeAtomically } from '../data/data-dir.ts';
import { listGroups } from '../data/layout.ts';
import { nodeError } from '../errors.ts';

/**
 * Returns the lineage of a group that was forked for the cluster with this label. It depends only on the label, so all
 * copies compute the same lineage without talking to each other.
 *
 * The formula must not change, because the result is stored in every fork. dfs also recognizes such a fork by it: all of
 * its nodes send a cluster name when they connect, so dfs can refuse a file server that sends none.
 */
export function lineageOfFork(label: string): string {
  return checksum(`fork 2 ${label}`).slice(0, 8);
}

const forkFile = 'fork.json';
const forkSchema = 'grp.node.fork/1';

/** Records the label that a data directory was forked with, for `checkLabelOfFork`. */
export function saveLabelOfFork(dataDir: string, label: string): Promise<void> {
  return writeAtomically(join(dataDir, forkFile), `${JSON.stringify({ schema: forkSchema, label })}\n`);
}

/**
 * Refuses to start a forked node with a different label from the one that it was forked with. The lineage protects only
 * the Raft groups. For swim and gms, the label is all that keeps the fork apart from the original cluster.
 * @throws GrpError NODE_LABEL_OF_FORK
 */
export async function checkLabelOfFork(dataDir: string, given = ''): Promise<void> {
  const { schema, label } = parseRecord((await readOwnText(join(dataDir, forkFile), 4_096)) ?? '') ?? {};
  if (schema !== forkSchema || typeof label !== 'string' || label === given) return;
  for (const group of await listGroups(dataDir)) {
    // The label matters only while a forked group is still here; they may all have been set aside since. A corrupt
    // identity is ignored, because the group reports it when it starts.
    const identity = await readIdentity(dataDir, group).catch(() => undefined);
    if (identity?.lineage === lineageOfFork(label)) {
      throw nodeError('NODE_LABEL_OF_FORK', { context: { folder: dataDir, label: shellWord(label) } });
    }
  }
}

/** The directory of a group's log in a data directory. */
export function logFolder(dataDir: string, group: string): string {
  return join(dataDir, 'raft', group);
}

/** The SHA-256 of a text, in hex. */
export function checksum(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** The command that turns the data of one surviving server into a new group. */
export function recoverCommand(group: string, dataDir: string): string {
  return `grp raft recover --data-dir ${shellWord(dataDir)} --group ${group}`;
}

/** The command that moves a group's data out of the way. */
export function setAsideCommand(group: string, dataDir: string): string {
  return `grp node set-aside --data-dir ${shellWord(dataDir)} --group ${group}`;
}

/** The format in which a node writes a group's small files: one line of JSON, and a second line with its checksum. */
export function nodeFormat(dataDir: string, group: string): FolderFormat {
  return {
    encode(value) {
      const text = JSON.stringify(value);
      return `${text}\n${checksum(text)}\n`;
    },
    decode(written) {
      const [text = '', sum] = written.split('\n');
      return sum === checksum(text) ? parseRecord(text) : undefined;
    },
    recordOf: ({ id, bootstrap, lineage, former, formerLineage, formerStore, ancestors, forkedAt }) => ({
      id,
      bootstrap,
      lineage,
      former,
      formerLineage,
      formerStore,
      ancestors,
      forkedAt,
    }),
    identityIn: (record) => record as unknown as Identity,
    unusable(problem, lost) {
      const move = `To begin as a new server, or to restore a backup, first run: ${setAsideCommand(group, dataDir)}`;
      const hint =
        lost === 'log' ? `If the files were only moved, move them back; never use an older copy. ${move}` : move;
      return nodeError('NODE_DATA_DIR_UNUSABLE', { context: { folder: logFolder(dataDir, group), problem }, hint });
    },
  };
}

/**
 * Returns the `ServerFolder` through which a group's files are read and written.
 * @param path the group's directory, if it is not in the usual place
 */
export async function groupFolder(
  dataDir: string,
  group: string,
  path = logFolder(dataDir, group),
): Promise<ServerFolder> {
  const raft = await import('@grp/raft/internal/node');
  return new raft.ServerFolder({ path, group, format: nodeFormat(dataDir, group) });
}

/**
 * Reads the identity of the node's server in a group. Returns undefined if there is no such server.
 * @throws GrpError NODE_DATA_DIR_UNUSABLE if the identity is corrupt
 */
export async function readIdentity(dataDir: string, group: string): Promise<Identity | undefined> {
  return (await groupFolder(dataDir, group)).readIdentity();
}

/**
 * Whether the directory belongs to a program that calls `openRaft` directly, rather than to a node. Such a program
 * keeps its server's files at the top level instead of under `raft/GROUP`.
 */
export function isFolderOfProgram(dataDir: string): boolean {
  return ['server.json', 'log'].every((name) => existsSync(join(dataDir, name))) && !existsSync(join(dataDir, 'raft'));
}

/** Returns the name that the node had when its servers were created, or undefined if the directory has no server. */
export async function storedName(dataDir: string): Promise<string | undefined> {
  // Ignore an unreadable directory or a corrupt file here. The node reports them later in its startup.
  for (const group of await listGroups(dataDir).catch(() => [])) {
    const identity = await readIdentity(dataDir, group).catch(() => undefined);
    if (identity !== undefined) return firstNodeOf(identity.id);
  }
  return undefined;
}

/** The path of the empty file that shows that the server in a group's directory has run with a key. */
export function sealedMark(folder: string): string {
  return join(folder, 'sealed');
}

/**
 * Creates the `sealedMark`. It makes a recovery ask for the key. A failure, such as on a full disk, must not keep
 * the server from starting, and the next start tries again.
 */
export async function markSealed(folder: string): Promise<void> {
  await writeFile(sealedMark(folder), '', { flag: 'wx', mode: 0o600, flush: true }).catch(() => {});
}
