// Saves, reads and checks the backup of a file store.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { freeMemory, GrpError, plural } from '@grp/core';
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
import { backupParts, readChunks, recoveryError } from '@grp/host/recovery';
import { BackupFactsDecoder, salvagedParts } from '@grp/storage/internal';
import { unreachable } from '../../client/failure.ts';
import type { NodeClient } from '../../client/http-client.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { openBackupTarget, transfer } from '../../frame/transfer.ts';
import { backUpByCopies, type StoreBackupOptions } from './backup-by-copies.ts';
import { firstResponse, isNodeLost } from '../../client/group-client.ts';

const leftover = () => ['no backup was written', 'Earlier backups are unchanged. Run the command again.'] as const;

/**
 * Writes the backup of the file store. If a node fails meanwhile, it begins again at the next one, unless it writes to a pipe.
 * @throws GrpError if no node is left; there is no file then
 */
export async function saveFiles(grp: GrpCommand, clients: readonly NodeClient[], file: string, label = file) {
  const there = await stat(file).catch(() => undefined);
  const isPipe = file === '-' || (there !== undefined && !there.isFile() && !there.isDirectory());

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

/**
 * Writes all versions of all files at one instant, through the first node that can. `missing` names the versions whose content
 * the store has lost. `notes` are sentences for people.
 */
export async function backUpStore(options: StoreBackupOptions) {
  const { clients, signal } = options;
  let hasOlder = false;
  const movesOn = (cause: unknown): boolean => {
    const isOlder = cause instanceof GrpError && ['NODE_ROUTE_UNKNOWN', 'DFS_REQUEST_INVALID'].includes(cause.code);
    hasOlder ||= isOlder;
    return isOlder || isNodeLost(cause);
  };
  const ask = async (client: NodeClient) => received(client, await client.download('/v1/dfs/backup', { signal }));
  const body = await firstResponse(clients, ask, movesOn).catch((cause: unknown) => {
    if (!hasOlder || !movesOn(cause)) throw cause;
  });
  if (body !== undefined) {
    return { ...(await copyInstant(body, options)), replaced: 0, isInstant: true, notes: [] as string[] };
  }

  const report = await backUpByCopies(options);
  const isInstant = report.replaced === 0;
  const outcome = isInstant
    ? 'No version was deleted before it was copied.'
    : `The files are NOT those of one instant: clients deleted ${plural(report.replaced, 'version')} meanwhile, and the backup has later ones.`;
  return {
    ...report,
    isInstant,
    notes: [`Nodes of an older release cannot hold their files for a backup. ${outcome}`],
  };
}

/** Each write has this length. */
const writtenBytes = 1_048_576;

/**
 * The body of a response in long pieces, which all use the same memory. The time in which the caller writes them does not count
 * as silence of the node.
 */
async function* received({ url }: NodeClient, response: IncomingMessage): AsyncGenerator<Uint8Array> {
  const { socket } = response;
  const { timeout = 0 } = socket;
  const memory = Buffer.allocUnsafe(writtenBytes);
  let bytes = 0;
  try {
    for await (const piece of response as AsyncIterable<Buffer>) {
      for (let from = 0; from < piece.length;) {
        const count = piece.copy(memory, bytes, from);
        from += count;
        bytes += count;
        if (bytes < writtenBytes) continue;

        socket.setTimeout(0);
        yield memory;
        socket.setTimeout(timeout);
        bytes = 0;
      }
      freeMemory(piece);
    }
  } catch (cause) {
    throw cause instanceof GrpError ? cause : unreachable(url, cause as Error, true);
  }
  yield memory.subarray(0, bytes);
}

async function copyInstant(body: AsyncIterable<Uint8Array>, { write, onHead }: StoreBackupOptions) {
  let head: StoreFacts | undefined;
  const missing: MissingVersion[] = [];
  const decoder = new BackupFactsDecoder('The response of the node');

  for await (const bytes of body) {
    for (const facts of decoder.push(bytes).flatMap((part) => (part.type === 'facts' ? [part.facts] : []))) {
      if (head === undefined) onHead((head = facts as StoreFacts));
      const record = facts as StoreRecord;
      if (record.type === 'missing') {
        missing.push({ name: record.name, version: record.version, problem: record.problem });
      }
    }
    await write(bytes);
  }
  decoder.finish();

  const { keysFirst: _keysFirst, ...facts } = head as StoreFacts;
  return { ...facts, missing };
}

/**
 * Begins to read a backup; `-` is stdin. `missing` and `corruption` grow while `versions` is read.
 * @param decode `backupParts` fails at the first corrupt place instead
 * @throws GrpError BACKUP_OTHER_KIND, and as `readBackup`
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
    invalid: (name) => altered(path, name),
  });
  return { head, missing, corruption, versions, close: () => void pieces.return(undefined).catch(() => {}) };
}

function altered(file: string, name: string): GrpError {
  return recoveryError('BACKUP_FILE_ALTERED', { context: { file, name } });
}

/** Reads a content to its end. */
export async function computeSha256(content: SavedVersion['content']): Promise<string> {
  const hash = createHash('sha256');
  for await (const bytes of content) hash.update(bytes);
  return hash.digest('hex');
}

/** The same content, with a call for each piece. */
export async function* counted(content: SavedVersion['content'], onBytes: (bytes: number) => void) {
  for await (const bytes of content) {
    onBytes(bytes.length);
    yield bytes;
  }
}

/** For `catch`: a version whose content the backup has discarded does not count. */
export function unlessDiscarded(cause: unknown): undefined {
  if (cause instanceof Discarded) return undefined;
  throw cause;
}

/** Reads a whole backup and compares every file with its SHA-256. Changes nothing. */
export async function checkStoreBackup(path: string, onBytes: (bytes: number) => void) {
  const { head, missing, versions } = await openStoreBackup(path, backupParts);
  let count = 0;
  for await (const saved of versions) {
    const isGood = await isIntact({ ...saved, content: counted(saved.content, onBytes) }).catch(unlessDiscarded);
    if (isGood === false) throw altered(path, saved.file.name);
    if (isGood === true) count++;
  }
  return { ...head, versions: count, missing };
}

async function isIntact(saved: SavedVersion): Promise<boolean> {
  const { sha256, parts } = saved.facts;
  if (saved.parts.length === 0) {
    return (await computeSha256(saved.content)) === sha256 || sha256 === '' || parts === true;
  }

  let isGood = true;
  for await (const { part, content } of contentOfParts(saved)) {
    if ((await computeSha256(content)) !== part.sha256) isGood = false;
  }
  return isGood;
}
