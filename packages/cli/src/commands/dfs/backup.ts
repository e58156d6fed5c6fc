// Writes, reads and checks backups of the file store. The commands `grp dfs backup` and `grp dfs restore` use it, and
// so do those that back up and restore a whole cluster (../backup). backup-format.ts in @grp/dfs describes the format.
//
// A node produces the backup: it streams all versions of all files as they were at one instant. This file only checks
// the stream and writes it out.
//
// A backup is a stream of JSON records, called "facts", and chunks of content. The first record, the "head", has the
// totals of the store. A version is "missing" if the store could not read it when the backup was taken, whereas
// "corruption" is later damage to the backup itself. A version that was stored in "parts", as by an S3 multipart
// upload, has a SHA-256 for each part, but none for its whole content.
//
// To read a backup, call `openStoreBackup`. It yields one version at a time, so a backup need not fit into memory.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { GrpError } from '@grp/core';
import { freeMemory } from '@grp/core/internal';
import {
  contentOfParts,
  Discarded,
  savedVersions,
  type Corruption,
  type MissingVersion,
  type SavedVersion,
  type StoreFacts,
  type StoreRecord,
} from '@grp/dfs/internal';
import { backupParts, readChunks, recoveryError } from '@grp/host/internal/recovery';
import { BackupFactsDecoder, salvagedParts } from '@grp/storage/internal/node';
import { unreachable } from '../../client/failure.ts';
import type { NodeClient } from '../../client/http-client.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { openBackupTarget, transfer } from '../../frame/transfer.ts';
import { firstResponse, isNodeLost } from '../../client/group-client.ts';

/** What the user is told after Ctrl-C. */
const leftover = () => ['no backup was written', 'Earlier backups are unchanged. Run the command again.'] as const;

/**
 * Writes a backup of the file store to `file`, where `-` means stdout. If a node fails halfway, the backup starts again
 * at the next node, unless it goes to a pipe, which cannot be rewound.
 * @param label the name to show next to the progress
 * @throws GrpError if all nodes fail. No backup file is created in that case.
 */
export async function saveFiles(grp: GrpCommand, clients: readonly NodeClient[], file: string, label = file) {
  const existing = await stat(file).catch(() => undefined);
  const isPipe = file === '-' || (existing !== undefined && !existing.isFile() && !existing.isDirectory());

  // Whether the current attempt has received the start of a backup. Until then, `backUpStore` itself tries the other
  // nodes.
  let hasBegun = false;
  const open = () => openBackupTarget(file);
  const save = (first: NodeClient) => {
    if (hasBegun) grp.say('A node has failed. The backup of the files begins again at another node.');
    hasBegun = false;
    return transfer(grp, { label, open, leftover }, ({ signal, progress, write }) => {
      const onHead = ({ bytes }: StoreFacts): void => {
        progress.total = bytes;
        hasBegun = true;
      };
      return backUpStore({ clients: clients.slice(clients.indexOf(first)), signal, write, onHead });
    });
  };
  const { result, path } = await firstResponse(clients, save, (cause) => hasBegun && !isPipe && isNodeLost(cause));
  return { ...result, path };
}

/** Where a backup comes from, and where it goes. */
interface StoreBackupOptions {
  readonly clients: readonly NodeClient[];
  readonly signal: AbortSignal;
  /** Appends bytes to the backup. It must not keep them after its promise resolves, because they may be overwritten. */
  readonly write: (bytes: Uint8Array) => Promise<void>;
  /** Called once with the first record of the backup, which has the totals of the store. */
  readonly onHead: (facts: StoreFacts) => void;
}

/**
 * Writes one backup, from the first node that responds. In the result, `missing` lists the versions whose content the
 * store could not provide.
 */
export async function backUpStore(options: StoreBackupOptions) {
  const { clients, signal } = options;
  const ask = async (client: NodeClient) => inLargePieces(client, await client.download('/v1/dfs/backup', { signal }));
  return copyStream(await firstResponse(clients, ask, isNodeLost), options);
}

/** The size of each write to the backup, except for the last. */
const writeBytes = 1_048_576;

/**
 * Yields the body of a response in pieces of `writeBytes`. All pieces share one buffer, so each is valid only until
 * the next is requested. The socket's timeout is suspended while the caller writes a piece, so that a slow disk or pipe
 * is not mistaken for an unresponsive node.
 */
async function* inLargePieces({ url }: NodeClient, response: IncomingMessage): AsyncGenerator<Uint8Array> {
  const { socket } = response;
  const { timeout = 0 } = socket;
  const memory = Buffer.allocUnsafe(writeBytes);
  let bytes = 0;
  try {
    for await (const piece of response as AsyncIterable<Buffer>) {
      for (let from = 0; from < piece.length;) {
        const count = piece.copy(memory, bytes, from);
        from += count;
        bytes += count;
        if (bytes < writeBytes) continue;

        socket.setTimeout(0);
        yield memory;
        socket.setTimeout(timeout);
        bytes = 0;
      }
      freeMemory(piece);
    }
  } catch (cause) {
    throw cause instanceof GrpError ? cause : unreachable(url, cause as Error, /* isConnected */ true);
  }
  yield memory.subarray(0, bytes);
}

/**
 * Writes the backup that a node streams, unchanged. It is also decoded on the way, to detect a damaged or truncated
 * stream and to collect the totals and the missing versions.
 */
async function copyStream(body: AsyncIterable<Uint8Array>, { write, onHead }: StoreBackupOptions) {
  let head: StoreFacts | undefined;
  const missing: MissingVersion[] = [];
  const decoder = new BackupFactsDecoder('The response of the node');

  for await (const bytes of body) {
    for (const facts of decoder.push(bytes).flatMap((part) => (part.type === 'facts' ? [part.facts] : []))) {
      if (head === undefined) {
        head = facts as StoreFacts;
        onHead(head);
      }
      const record = facts as StoreRecord;
      if (record.type === 'missing') {
        missing.push({ name: record.name, version: record.version, problem: record.problem });
      }
    }
    await write(bytes);
  }
  decoder.finish();

  // `keysFirst` describes the order of the files in the backup, which matters only to a restore.
  const { keysFirst: _keysFirst, ...facts } = head as StoreFacts;
  return { ...facts, missing };
}

/**
 * Opens a backup and reads its first record, `head`. The path `-` means stdin, unless a file has that name. The
 * returned `missing` and `corruption` start empty, and are filled as the caller iterates over `versions`.
 * @param decode by default, corrupt places are skipped and recorded. Pass `backupParts` to fail at the first of them.
 * @throws GrpError BACKUP_OTHER_KIND, and the errors of `readChunks` and `decode`
 */
export async function openStoreBackup(path: string, decode = salvagedParts) {
  const pieces = decode(path === '-' && !existsSync(path) ? process.stdin : readChunks(path), path);
  const first = await pieces.next();
  const head = first.done !== true && first.value.type === 'facts' ? (first.value.facts as StoreFacts) : undefined;
  if (head?.kind !== 'dfs') {
    const context = { file: path, found: 'a Raft group', wanted: 'a file store', command: `grp raft restore ${path}` };
    throw recoveryError('BACKUP_OTHER_KIND', { context });
  }

  const missing: (MissingVersion & { readonly type: 'missing' })[] = [];
  const corruption: Corruption = { versions: [], gaps: [] };
  const versions = savedVersions(pieces, {
    corruption,
    onMissing: (one) => void missing.push({ ...one, type: 'missing' }),
    invalid: (name) => alteredError(path, name),
  });
  return { head, missing, corruption, versions, close: () => void pieces.return(undefined).catch(() => {}) };
}

function alteredError(file: string, name: string): GrpError {
  return recoveryError('BACKUP_FILE_ALTERED', { context: { file, name } });
}

/** Consumes the content of a version, and returns its SHA-256 in hex. */
export async function computeSha256(content: SavedVersion['content']): Promise<string> {
  const hash = createHash('sha256');
  for await (const bytes of content) hash.update(bytes);
  return hash.digest('hex');
}

/** Passes content through, and calls `onBytes` with the length of each piece. */
export async function* counted(content: SavedVersion['content'], onBytes: (bytes: number) => void) {
  for await (const bytes of content) {
    onBytes(bytes.length);
    yield bytes;
  }
}

/**
 * A handler for `catch` that ignores `Discarded` and rethrows all other errors. Reading a version throws `Discarded` if
 * the backup has only part of its content.
 */
export function unlessDiscarded(cause: unknown): undefined {
  if (cause instanceof Discarded) return undefined;
  throw cause;
}

/**
 * Reads a whole backup, and compares the content of each version with its SHA-256. In the result, `versions` counts
 * only the versions that the backup has completely.
 * @throws GrpError BACKUP_FILE_ALTERED if a hash differs, and the errors of `openStoreBackup`
 */
export async function checkStoreBackup(path: string, onBytes: (bytes: number) => void) {
  const { head, missing, versions } = await openStoreBackup(path, backupParts);
  let count = 0;
  for await (const saved of versions) {
    const isGood = await isIntact({ ...saved, content: counted(saved.content, onBytes) }).catch(unlessDiscarded);
    if (isGood === false) throw alteredError(path, saved.file.name);
    if (isGood === true) count++;
  }
  return { ...head, versions: count, missing };
}

/** Consumes the content of a version, and returns whether it matches its SHA-256, or that of each of its parts. */
async function isIntact(saved: SavedVersion): Promise<boolean> {
  const { sha256, parts } = saved.facts;
  if (saved.parts.length === 0) {
    // There is nothing to compare with if the version has no hash, or if it was stored in parts that the backup does
    // not describe. In the second case, `sha256` is not the hash of the content.
    return (await computeSha256(saved.content)) === sha256 || sha256 === '' || parts === true;
  }

  let isGood = true;
  for await (const { part, content } of contentOfParts(saved)) {
    if ((await computeSha256(content)) !== part.sha256) isGood = false;
  }
  return isGood;
}
