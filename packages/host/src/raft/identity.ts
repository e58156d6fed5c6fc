import { createHash, randomBytes } from 'node:crypto';
import { closeSync, existsSync, fsyncSync, openSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  nodeOfServer,
  systemClock,
  type Address,
  type Clock,
  type Keyring,
  type Logger,
  type Streams,
} from '@grp/core';
import type { RaftOptions } from '@grp/raft';
import type { GroupMemory, PlaintextPhase } from '@grp/raft/protocol';
import { openLog } from '@grp/storage';
import { nodeDisk } from '@grp/storage/node';
import { sealStreams } from '@grp/transport-udp';
import { readOwnText, writeAtomically } from '../data-dir.ts';
import { nodeError } from '../errors.ts';
import type { RaftPlaintext, ResolvedOptions } from '../options.ts';

const separator = '+';
const lineagePattern = /^[0-9a-f]{8}$/;

/**
 * Creates the lineage of a group that was created again from one server or from a backup. Servers with another lineage
 * cannot join it.
 */
export function newLineage(): string {
  return randomBytes(4).toString('hex');
}

/**
 * The lineage of a group that was forked for a cluster with this label. All copies compute the same one. It differs from
 * that of release 0.2.0, so it also shows that every node of the fork can name its cluster.
 */
export function lineageOfFork(label: string): string {
  return checksum(`fork 2 ${label}`).slice(0, 8);
}

/** The group's name in messages. Folders and the HTTP API use the name without the lineage. */
export function wireGroup(group: string, lineage: string | undefined): string {
  return lineage === undefined ? group : `${group}${separator}${lineage}`;
}

/** The data that decide whether a server uses the lineage of a leader that has connected. */
interface LineageQuestion {
  /** The group's name without the lineage. */
  readonly group: string;
  /** The lineage of this server; undefined: it has none. */
  readonly lineage: string | undefined;
  /** Whether it has no log entry, no snapshot and no vote, and waits to be added. */
  readonly isEmpty: boolean;
  /** The group's name in the leader's hello. */
  readonly called: string;
}

/**
 * Returns the lineage that this server should use. Undefined: it keeps its own, and the leader belongs to another
 * group. Only a server without a log or vote can change its group.
 */
export function lineageToAdopt({ group, lineage, isEmpty, called }: LineageQuestion): string | undefined {
  if (!isEmpty || lineage !== undefined || !called.startsWith(`${group}${separator}`)) return undefined;
  const offered = called.slice(group.length + separator.length);
  return lineagePattern.test(offered) ? offered : undefined;
}

/** The folder of a group's log in a data folder. */
export function logFolder(dataDir: string, group: string): string {
  return join(dataDir, 'raft', group);
}

/**
 * The identity of a server in its group. It is stored next to the log, so that both are lost together: a server that has
 * lost its log must not vote again with the same id (Ongaro 2014, §11.7.2).
 */
export interface Identity {
  readonly id: string;
  /** The first voters, even if the cluster file has changed since; undefined: this server waits to be added. */
  readonly bootstrap: RaftOptions['bootstrap'] | undefined;
  /** The lineage of a group that was created again from one server or a backup. */
  readonly lineage?: string | undefined;
  /** If this server has continued alone: the other servers of its former group. They must stop when they return. */
  readonly former?: readonly string[] | undefined;
  /** The lineage of that group, if it had one. */
  readonly formerLineage?: string | undefined;
}

const fileBytesMax = 65_536;

/** Two equal files with checksums. If one is damaged, it is restored from the other. */
const fileNames = ['server.json', 'server-copy.json'] as const;

/**
 * Decides the identity of a server with an empty folder. It can wait until the first voters are known. Undefined: the
 * options decide.
 */
export type Beginning = (self: { readonly name: string; readonly address: Address }) => Promise<Identity | undefined>;

/** Undefined: the folder contains no server. @throws GrpError NODE_DATA_DIR_UNUSABLE if it is damaged */
export async function readIdentity(folder: string): Promise<Identity | undefined> {
  const texts = await Promise.all(fileNames.map((file) => readOwnText(join(folder, file), fileBytesMax)));
  const kept = texts.map((text) => decode(text) as Identity | undefined).find((value) => value !== undefined);
  if (kept === undefined && texts.some((text) => text !== undefined)) {
    const problem = `${fileNames.join(' and ')} in it are damaged`;
    throw nodeError('NODE_DATA_DIR_UNUSABLE', { context: { folder, problem } });
  }
  return kept;
}

/** The raft groups in a data folder, in alphabetical order. */
export async function groupsIn(dataDir: string): Promise<readonly string[]> {
  const entries = await readdir(join(dataDir, 'raft'), { withFileTypes: true }).catch(() => []);
  return entries
    .flatMap((entry) => (entry.isDirectory() && !entry.name.endsWith('.restoring') ? entry.name : []))
    .toSorted();
}

/** The name that a node had when its servers began; undefined: the folder has no server. */
export async function storedName(dataDir: string): Promise<string | undefined> {
  for (const group of await groupsIn(dataDir)) {
    // The group reports a damaged file when it starts.
    const identity = await readIdentity(logFolder(dataDir, group)).catch(() => undefined);
    if (identity !== undefined) return nodeOfServer(identity.id);
  }
  return undefined;
}

/** Writes the copies that are missing or different, and returns their names. */
export async function writeIdentity(folder: string, identity: Identity): Promise<readonly string[]> {
  const { id, bootstrap, lineage, former, formerLineage } = identity;
  const text = encode({ id, bootstrap, lineage, former, formerLineage });
  return writeIfOther(folder, fileNames, text);
}

async function writeIfOther(folder: string, files: readonly string[], text: string): Promise<readonly string[]> {
  const written: string[] = [];
  for (const file of files) {
    const path = join(folder, file);
    if ((await readOwnText(path, fileBytesMax)) === text) continue;
    await writeAtomically(path, text);
    written.push(file);
  }
  return written;
}

/**
 * Deletes the identity of a server that belongs to no group and has never stored an entry, a vote or a snapshot. It is
 * as new as with an empty folder.
 */
export async function forgetUnused(folder: string): Promise<void> {
  const kept = await readIdentity(folder);
  if (kept === undefined || (kept.bootstrap ?? kept.lineage ?? kept.former) !== undefined) return;
  const disk = nodeDisk(folder);
  const log = await openLog({ disk, clock: systemClock(), exclusive: false }); // the data folder is locked already
  const { hardState, lastIndex, snapshot, damage } = log.recovered;
  await log.close();
  disk.close();
  if ((hardState ?? snapshot ?? damage) === undefined && lastIndex === 0)
    await Promise.all(fileNames.map((file) => rm(join(folder, file), { force: true })));
}

/** The identity of a new server that waits to be added. Its id was never used before. */
export function newcomer(name: string): Identity {
  return { id: `${name}.${randomBytes(4).toString('hex')}`, bootstrap: undefined };
}

/**
 * The identity of a server with an empty folder that does not found a group with others. The servers of the cluster file
 * are the first voters. Without this file, a node without seeds creates a group alone, and a node with seeds joins one.
 */
export function firstIdentity(
  { name, address }: Parameters<Beginning>[0],
  { cluster, seeds, given }: Pick<ResolvedOptions, 'cluster' | 'seeds' | 'given'>,
): Identity {
  if (given.bootstrap === false) return newcomer(name);
  if (cluster.some(({ id }) => id === name)) {
    const addresses = Object.fromEntries(cluster.map(({ id, peer }) => [id, peer]));
    return { id: name, bootstrap: { voters: cluster.map(({ id }) => id), addresses } };
  }
  return seeds.length > 0
    ? newcomer(name)
    : { id: name, bootstrap: { voters: [name], addresses: { [name]: address } } };
}

/** The id of the group and its removed servers. Older releases ignore this file. */
export const groupFile = 'group.json';

/** A damaged file counts as none, because the other servers have the same data. */
export async function readGroupMemory(folder: string, logger: Logger): Promise<GroupMemory> {
  const file = join(folder, groupFile);
  const text = await readOwnText(file, fileBytesMax);
  const memory = decode(text);
  const { isGroupMemory } = await import('@grp/raft/protocol'); // nodes without a log do not load it
  if (isGroupMemory(memory)) return memory;
  if (text !== undefined) logger.log('warn', 'raft.group-file-damaged', { file });
  return {};
}

/** Writes the file unless it has this content, and returns its name then. */
export function writeGroupMemory(folder: string, memory: GroupMemory): Promise<readonly string[]> {
  return writeIfOther(folder, [groupFile], encode(memory));
}

function encode(value: object): string {
  const text = JSON.stringify(value);
  return `${text}\n${checksum(text)}\n`;
}

/** Undefined: the content is invalid. */
function decode(written: string | undefined): unknown {
  const [text = '', sum] = written?.split('\n') ?? [];
  return sum === checksum(text) ? JSON.parse(text) : undefined;
}

/** Shows whether the text of a small file has changed. */
export function checksum(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** A file next to the log. It exists if the group refuses unencrypted streams. */
const markName = 'sealed';

interface RaftStreamsOptions {
  readonly streams: Streams;
  /** Undefined: the cluster has no key, so nothing is encrypted. */
  readonly keyring: Keyring | undefined;
  readonly handshakes?: ResolvedOptions['handshakes'];
  /** The data folder of the node. Without one, it has no log, so it never needs unencrypted streams. */
  readonly folder: string | undefined;
  /** Default `auto`. */
  readonly plaintext?: RaftPlaintext | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The ports of `RaftNetwork` that depend on the key of the cluster. */
export function raftStreams(options: RaftStreamsOptions): {
  readonly streams: Streams;
  readonly plaintext?: PlaintextPhase;
} {
  const { streams, keyring, clock, logger, plaintext: setting = 'auto', folder, handshakes } = options;
  if (keyring === undefined) return { streams };
  const sealed = sealStreams({ streams, keyring, clock, logger, ...handshakes });
  if (setting === 'refuse' || handshakes?.oldHandshake === 'refuse' || folder === undefined) return { streams: sealed };
  return {
    streams: sealed,
    plaintext: {
      streams: sealed.plain,
      accepts: (group) => {
        const isAccepted = setting === 'accept' || !existsSync(markOf(folder, group));
        if (isAccepted) logger.log('info', 'raft.plaintext-accepted', { group, setting });
        return isAccepted;
      },
      ended: (group) => {
        logger.log('info', 'raft.plaintext-ended', { group });
        markSealed(folder, group, logger);
      },
    },
  };
}

/** Call this before the group's folder is written. A group that starts with a key never uses unencrypted streams. */
export function beginSealed(
  group: string,
  { keyring, folder, logger }: Pick<RaftStreamsOptions, 'keyring' | 'logger'> & { readonly folder: string },
): void {
  const isNew = !existsSync(join(logFolder(folder, group), 'server.json'));
  if (isNew && keyring !== undefined) markSealed(folder, group, logger);
}

/** A group that was created again has the name `NAME+LINEAGE` in messages, but the same folder. */
function markOf(folder: string, group: string): string {
  return join(logFolder(folder, group.replace(/\+.*$/, '')), markName);
}

function markSealed(folder: string, group: string, logger: Logger): void {
  try {
    const file = openSync(markOf(folder, group), 'a', 0o600);
    fsyncSync(file);
    closeSync(file);
  } catch (cause) {
    // The next start accepts unencrypted streams again, until all servers have proved again that they have the key.
    logger.log('warn', 'raft.plaintext-not-noted', { group, problem: String(cause) });
  }
}
