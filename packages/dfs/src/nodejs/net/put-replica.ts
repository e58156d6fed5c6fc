// Writes a replica of an existing blob to one server, without a change to the metadata. The repair from a backup uses
// this to replace lost content.
import { createHash } from 'node:crypto';
import { withResolvers } from '@grp/core/internal';
import { dfsError } from '../../errors.ts';
import type { BlobRecord } from '../../meta/records.ts';
import type { Ack } from '../../model.ts';
import { frameBytes } from '../store/config.ts';
import { frameCrc } from '../store/frame-buffers.ts';
import { OutgoingPut } from './outgoing-put.ts';
import type { Peer } from './peer.ts';

/** The maximum amount of content that is sent ahead of the server's credit. */
const windowBytes = 4 * frameBytes;

type Content = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/**
 * Stores content on one server as a replica of an existing blob, and resolves with the server's acknowledgement.
 *
 * Invariant: a replica is only ever replaced by the blob's own bytes. A backup could hold different content under the
 * same file name and version number. If the SHA-256 does not match, the put is cancelled before it is finished, so the
 * server keeps what it had.
 * @throws GrpError DFS_CORRUPT, DFS_NO_QUORUM, DFS_ABORTED, and the error of the server
 */
export async function putReplica(
  peer: Peer,
  { name, blob, bytes, sha256 }: BlobRecord,
  { content, epoch, signal }: { readonly content: Content; readonly epoch: number; readonly signal: AbortSignal },
): Promise<Ack> {
  signal.throwIfAborted();
  const stored = withResolvers<Ack>();
  const progress = { takenBytes: 0, isOver: false, notify: (): void => {} };
  stored.promise.catch(() => {
    progress.isOver = true;
    progress.notify();
  });
  const abort = (): void => stored.reject(dfsError('DFS_ABORTED'));
  signal.addEventListener('abort', abort);

  const put = new OutgoingPut(peer, { blob, epoch, bytesHint: bytes }, windowBytes, {
    onTaken(takenBytes) {
      progress.takenBytes = takenBytes;
      progress.notify();
    },
    onStored: stored.resolve,
    onFailed: (problem, error) =>
      stored.reject(error ?? dfsError('DFS_NO_QUORUM', { context: { name, needed: 1, acknowledged: 0, problem } })),
  });

  try {
    const digest = createHash('sha256');
    let index = 0;
    for await (const frame of readFrames(content)) {
      while (!progress.isOver && index * frameBytes - progress.takenBytes >= windowBytes) {
        await new Promise<void>((resolve) => (progress.notify = resolve));
      }
      if (progress.isOver) return await stored.promise;
      digest.update(frame);
      put.write({ crc: frameCrc(blob, index++, [frame]), parts: [frame], bytes: frame.length });
    }

    if (digest.digest('hex') !== sha256) {
      throw dfsError('DFS_CORRUPT', { context: { name, problem: 'it has another SHA-256 than the stored version' } });
    }
    put.finish(bytes, sha256);
    return await stored.promise;
  } finally {
    signal.removeEventListener('abort', abort);
    put.cancel();
  }
}

/** Regroups the content into pieces of exactly `frameBytes`. Only the last piece may be shorter. */
export async function* readFrames(content: Content): AsyncGenerator<Uint8Array> {
  let held: Uint8Array[] = [];
  let room = frameBytes;
  for await (let piece of content) {
    while (piece.length >= room) {
      yield Buffer.concat([...held, piece.subarray(0, room)]);
      [piece, held, room] = [piece.subarray(room), [], frameBytes];
    }
    held.push(piece);
    room -= piece.length;
  }
  if (room < frameBytes) yield Buffer.concat(held);
}
