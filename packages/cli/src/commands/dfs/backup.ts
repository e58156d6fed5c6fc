// Writes backups of the file store, for `grp dfs backup` and for the backup of a whole cluster (../backup).
// read-backup.ts reads them, and backup-format.ts in @grp/dfs describes the format.
//
// A node produces the backup: it streams all versions of all files as they were at one instant. This file only checks
// the stream and writes it out. The stream consists of JSON records and chunks of content. Its first record, the head,
// has the totals of the store.
import { stat } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { GrpError, invariant } from '@grp/core';
import { freeMemory } from '@grp/core/internal';
import type { MissingVersion, StoreFacts, StoreRecord } from '@grp/dfs/internal';
import { BackupFactsDecoder } from '@grp/storage/internal/node';
import { unreachable } from '../../client/failure.ts';
import { firstResponse, isNodeLost } from '../../client/group-client.ts';
import type { NodeClient } from '../../client/http-client.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { openBackupTarget, transfer } from '../../frame/transfer.ts';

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

  // An attempt has two phases. While it is connecting, `backUpStore` itself tries the remaining nodes. Once it is
  // streaming, the loss of its node makes what was written useless, so a new attempt has to start from the beginning.
  let phase: 'connecting' | 'streaming' = 'connecting';
  const open = () => openBackupTarget(file);
  const attemptFrom = (first: NodeClient) => {
    if (first !== clients[0]) grp.say('A node has failed. The backup of the files begins again at another node.');
    phase = 'connecting';
    return transfer(grp, { label, open, leftover }, ({ signal, progress, write }) => {
      const onHead = ({ bytes }: StoreFacts): void => {
        progress.total = bytes;
        phase = 'streaming';
      };
      return backUpStore({ clients: clients.slice(clients.indexOf(first)), signal, write, onHead });
    });
  };
  const mayStartAgain = (cause: unknown): boolean => phase === 'streaming' && !isPipe && isNodeLost(cause);
  const { result, path } = await firstResponse(clients, attemptFrom, mayStartAgain);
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
  const buffer = Buffer.allocUnsafe(writeBytes);
  let filled = 0;
  try {
    for await (const chunk of response as AsyncIterable<Buffer>) {
      for (let from = 0; from < chunk.length;) {
        const copied = chunk.copy(buffer, filled, from);
        from += copied;
        filled += copied;
        if (filled < writeBytes) continue;

        socket.setTimeout(0);
        yield buffer;
        socket.setTimeout(timeout);
        filled = 0;
      }
      freeMemory(chunk);
    }
  } catch (cause) {
    throw cause instanceof GrpError ? cause : unreachable(url, cause as Error, /* isConnected */ true);
  }
  yield buffer.subarray(0, filled);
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
    for (const part of decoder.push(bytes)) {
      if (part.type !== 'facts') continue;
      if (head === undefined) {
        head = part.facts as StoreFacts;
        onHead(head);
      }
      const record = part.facts as StoreRecord;
      if (record.type === 'missing') {
        missing.push({ name: record.name, version: record.version, problem: record.problem });
      }
    }
    await write(bytes);
  }
  decoder.finish();
  invariant(head !== undefined, 'a complete backup has a head');

  // `keysFirst` describes the order of the files in the backup, which matters only to a restore.
  const { keysFirst: _keysFirst, ...facts } = head;
  return { ...facts, missing };
}
