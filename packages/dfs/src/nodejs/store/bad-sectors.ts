// Reads a file around the sectors that its disk cannot read.
import { isUnreadable } from './errors.ts';
import type { StoreFile } from './files.ts';
import { blockBytes } from './frame-buffers.ts';

/** With more in one file, the disk counts as failed. Each can take a disk seconds. */
export const badBlocksMax = 256;

export interface SalvagedFile extends Pick<StoreFile, 'path' | 'read'> {
  readonly size: number;
  /** The offsets of the blocks that were unreadable so far. */
  readonly badBlocks: ReadonlySet<number>;
}

/** A view of a file in which unreadable blocks are zeros. So their records fail their checksums, like corrupt ones. */
export async function salvage(file: StoreFile): Promise<SalvagedFile> {
  const size = await file.size();
  const badBlocks = new Set<number>();

  const readBlocks = async (buffer: Uint8Array, offset: number): Promise<number> => {
    const end = Math.min(size, offset + buffer.length);
    for (let block = offset - (offset % blockBytes); block < end; block += blockBytes) {
      const from = Math.max(block, offset);
      const piece = buffer.subarray(from - offset, Math.min(end, block + blockBytes) - offset);
      try {
        if (!badBlocks.has(block)) await file.read(piece, from);
      } catch (cause) {
        if (!isUnreadable(cause) || badBlocks.add(block).size > badBlocksMax) throw cause;
      }
      if (badBlocks.has(block)) piece.fill(0);
    }
    return Math.max(0, end - offset);
  };
  const read: StoreFile['read'] = (buffer, offset) =>
    file
      .read(buffer, offset)
      .catch((cause: unknown) => (isUnreadable(cause) ? readBlocks(buffer, offset) : Promise.reject(cause)));
  return { path: file.path, size, badBlocks, read };
}
