// A deprecated store for named blobs. Each blob is one checksummed file in the format that snapshots use
// (container.ts).
import type { Disk } from '@grp/core';
import { checkOptions, checkValue, is } from '@grp/core/edge';
import { diskCheck, folderCheck } from './checks.ts';
import { ContainerWriter, openContainer } from './container.ts';
import { storageError } from './errors.ts';

/** The options of `openBlobs`. */
export interface OpenBlobsOptions {
  readonly disk: Disk;
  /** The store's directory, relative to the disk's root (default `blobs`). */
  readonly folder?: string;
  /** Whether to lock the disk (default true). Pass false if you already hold the lock, for example via an open log. */
  readonly exclusive?: boolean;
}

/** Writes a blob in pieces of any size. Await each call before making the next. */
export interface BlobWriter {
  readonly sizeBytes: number;
  write(bytes: Uint8Array): Promise<void>;
  /** Resolves when the blob is synced. It replaces any earlier blob with the same name. */
  commit(): Promise<void>;
  abort(): Promise<void>;
}

/** Reads one blob, piece by piece. */
export interface BlobReader {
  readonly sizeBytes: number;
  readonly metadata: Uint8Array;
  /**
   * Returns up to `bytesMax` bytes from `offset` on. It may return fewer, but returns at least one byte unless the end
   * has been reached.
   * @throws GrpError STORAGE_DAMAGED
   */
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  /** Reads the whole blob and checks its checksums. @throws GrpError STORAGE_DAMAGED */
  verify(): Promise<void>;
}

/** Named blobs of any size, with checksums. Each is complete or absent. */
export interface Blobs {
  /** @throws GrpError STORAGE_NAME_INVALID, STORAGE_TOO_LONG for more than 64 KiB of metadata */
  create(name: string, metadata?: Uint8Array): BlobWriter;
  /** @throws GrpError STORAGE_NOT_FOUND, STORAGE_DAMAGED, STORAGE_NAME_INVALID */
  open(name: string): Promise<BlobReader>;
  /** Resolves when the removal is synced. A missing blob is not an error. @throws GrpError STORAGE_NAME_INVALID */
  remove(name: string): Promise<void>;
  /** Returns the names that start with `prefix`, sorted by code unit. */
  list(prefix?: string): Promise<readonly string[]>;
  close(): Promise<void>;
}

const suffix = '.blob';

/**
 * Opens a store of blobs, and removes uncommitted ones.
 * @deprecated Use `openLog` from `@grp/storage` for records. Files belong in the file store.
 * @throws GrpError DISK_LOCKED, DISK_IO
 */
export async function openBlobs(options: OpenBlobsOptions): Promise<Blobs> {
  const checks = { disk: diskCheck, folder: folderCheck, exclusive: is.boolean };
  const { disk, folder = 'blobs', exclusive = true } = checkOptions('openBlobs', options, checks);
  const unlock = exclusive ? await disk.lock() : async (): Promise<void> => {};
  let draftCount = 0;
  const resolveFile = (name: string): string => {
    if (!/^[\w-][\w.-]{0,199}$/.test(name)) throw storageError('STORAGE_NAME_INVALID', { context: { name } });
    return `${folder}/${name}${suffix}`;
  };
  for (const file of await disk.list(`${folder}/`)) if (file.endsWith('.tmp')) await disk.remove(file);
  return {
    create(name, metadata = new Uint8Array(0)) {
      const file = resolveFile(name);
      checkValue('blobs.create', 'metadata', metadata, is.bytes);
      const draft = `${file}.${++draftCount}.tmp`;
      return new ContainerWriter(disk, { file, draft }, { index: 0, term: 0, metadata: new Uint8Array(metadata) });
    },
    async open(name) {
      const file = resolveFile(name);
      if (!(await disk.list(file)).includes(file)) {
        throw storageError('STORAGE_NOT_FOUND', { context: { what: `blob ${name}` } });
      }
      return openContainer(disk, file);
    },
    async remove(name) {
      const file = resolveFile(name);
      if (!(await disk.list(file)).includes(file)) return;
      await disk.remove(file);
      await disk.syncDirectory(folder);
    },
    async list(prefix = '') {
      const files = await disk.list(`${folder}/${prefix}`);
      return files.filter((file) => file.endsWith(suffix)).map((file) => file.slice(folder.length + 1, -suffix.length));
    },
    close: unlock,
  };
}
