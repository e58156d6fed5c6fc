// Where a node stores its raft groups, and how it encodes their small files. Raft is loaded only when they are read.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { parseRecord, shellWord } from '@grp/core';
import { firstNodeOf } from '@grp/core/judgement';
import type { FolderFormat, Identity, ServerFolder } from '@grp/raft/internal';
import { readOwnText, writeAtomically } from '../data/data-dir.ts';
import { listGroups } from '../data/layout.ts';
import { nodeError } from '../errors.ts';

/**
 * The lineage of a group that was forked for a cluster with this label. All copies compute the same one. It differs from
 * that of release 0.2.0, so it also shows that every node of the fork can name its cluster.
 */
export function lineageOfFork(label: string): string {
  return checksum(`fork 2 ${label}`).slice(0, 8);
}

const forkFile = 'fork.json';
const forkSchema = 'grp.node.fork/1';

/** Stores the label for which a data directory is forked. */
export function saveLabelOfFork(dataDir: string, label: string): Promise<void> {
  return writeAtomically(join(dataDir, forkFile), `${JSON.stringify({ schema: forkSchema, label })}\n`);
}

/**
 * Only the label keeps swim and gms of a fork apart from the original, so its node must not start with another one.
 * @throws GrpError NODE_LABEL_OF_FORK
 */
export async function checkLabelOfFork(dataDir: string, given = ''): Promise<void> {
  const { schema, label } = parseRecord((await readOwnText(join(dataDir, forkFile), 4_096)) ?? '') ?? {};
  if (schema !== forkSchema || typeof label !== 'string' || label === given) return;
  for (const group of await listGroups(dataDir)) {
    // The groups of the fork may have been set aside since. A group reports a corrupt file when it starts.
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

/** Shows whether the text of a small file has changed. */
export function checksum(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** The command that makes a new group from what one server has. */
export function recoverCommand(group: string, dataDir: string): string {
  return `grp raft recover --data-dir ${shellWord(dataDir)} --group ${group}`;
}

/** The command that moves a group's data out of the way. */
export function setAsideCommand(group: string, dataDir: string): string {
  return `grp node set-aside --data-dir ${shellWord(dataDir)} --group ${group}`;
}

/** One line of JSON, and a second line with its checksum. */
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
    recordOf: ({ id, bootstrap, lineage, former, formerLineage, formerStore, forkedAt }) => ({
      id,
      bootstrap,
      lineage,
      former,
      formerLineage,
      formerStore,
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

/** The files of a group in a data directory. @param path default: where a node has them */
export async function groupFolder(
  dataDir: string,
  group: string,
  path = logFolder(dataDir, group),
): Promise<ServerFolder> {
  const raft = await import('@grp/raft/internal');
  return new raft.ServerFolder({ path, group, format: nodeFormat(dataDir, group) });
}

/** Undefined: the directory contains no server. @throws GrpError NODE_DATA_DIR_UNUSABLE if it is corrupt */
export async function readIdentity(dataDir: string, group: string): Promise<Identity | undefined> {
  return (await groupFolder(dataDir, group)).readIdentity();
}

/** Whether this is the directory of a server of `openRaft`, which has its files at the top. */
export function isFolderOfProgram(dataDir: string): boolean {
  return ['server.json', 'log'].every((name) => existsSync(join(dataDir, name))) && !existsSync(join(dataDir, 'raft'));
}

/** The name that a node had when its servers began; undefined: the directory has no server. */
export async function storedName(dataDir: string): Promise<string | undefined> {
  // The start reports a directory that cannot be read, and a corrupt file.
  for (const group of await listGroups(dataDir).catch(() => [])) {
    const identity = await readIdentity(dataDir, group).catch(() => undefined);
    if (identity !== undefined) return firstNodeOf(identity.id);
  }
  return undefined;
}
