// The directory of a store on the disk of a simulated host, so that seeds find what a crash, a torn write or a full disk does.
import { GrpError, silentLogger } from '@grp/core';
import type { Host } from '@grp/sim';
import { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import { storeConfig, type StoreConfig } from '../../src/nodejs/store/config.ts';
import type { StoreFile, StoreFolder } from '../../src/nodejs/store/files.ts';
import { StoreState } from '../../src/nodejs/store/store-state.ts';

/** Small limits, so that segments fill up, are sealed and rewritten within a second. */
const config = storeConfig.resolve({
  smallBlobBytesMax: 4_096,
  logBlobBytesMax: 65_536,
  smallSegmentBytes: 65_536,
  bulkSegmentBytes: 1_048_576,
  aheadBytes: 8_192,
  batchBytesMax: 65_536,
  reserveBytes: 0,
});

/** The state of a store on the disk of a simulated host, for a test that looks inside. */
export function simulatedState(
  host: Host,
  changed: Partial<StoreConfig>,
  through = (folder: StoreFolder) => folder,
): StoreState {
  return new StoreState(through(simulatedFolder(host)), { ...config, ...changed }, silentLogger);
}

/** Opens the real store on the disk of a simulated host. */
export async function openSimulated(
  host: Host,
  through = (folder: StoreFolder) => folder,
  reserveBytes = 0,
): Promise<BlobStore> {
  const store = new BlobStore(simulatedState(host, { reserveBytes }, through), async () => {});
  await store.recover();
  return store;
}

/** As on Linux: small records are written and synced in one call. */
export function withDurableWrites(folder: StoreFolder): StoreFolder {
  return {
    ...folder,
    async open(name, how) {
      const file = await folder.open(name, how);
      if (how === 'synced') file.writeDurably = (parts, offset) => file.write(parts, offset).then(() => file.sync());
      return file;
    },
  };
}

const systemCodes: Readonly<Record<string, string>> = { DISK_FULL: 'ENOSPC', DISK_NOT_FOUND: 'ENOENT', DISK_IO: 'EIO' };

/** The errors of the simulated disk, as the system has them. */
async function asSystem<Result>(operation: Promise<Result>): Promise<Result> {
  try {
    return await operation;
  } catch (cause) {
    if (!(cause instanceof GrpError)) throw cause;
    throw Object.assign(new Error(cause.message), { code: systemCodes[cause.code] ?? cause.code });
  }
}

function simulatedFolder({ disk, clock, random }: Host): StoreFolder {
  /** The content of removed files that are still open. */
  const removed = new WeakMap<StoreFile, Uint8Array>();
  const opened = new Map<string, Set<StoreFile>>();
  const random32 = random.fork('store');
  const open = (name: string): StoreFile => {
    let users = 1;
    const readAt = async (length: number, offset: number): Promise<Uint8Array> => {
      try {
        return (
          removed.get(file)?.subarray(offset, offset + length) ?? (await asSystem(disk.read(name, offset, length)))
        );
      } catch (cause) {
        const kept = removed.get(file); // removed while the disk was reading
        if (kept === undefined) throw cause;
        return kept.subarray(offset, offset + length);
      }
    };
    const file: StoreFile = {
      path: name,
      retain: () => void users++,
      release: () => void (--users === 0 && opened.get(name)?.delete(file)),
      write: (parts, offset) => asSystem(disk.write(name, offset, Buffer.concat(parts))),
      writeDirect: async () => false,
      closeDirect: () => {},
      async read(buffer, offset) {
        const bytes = await readAt(buffer.length, offset);
        buffer.set(bytes);
        return bytes.length;
      },
      sync: () => asSystem(disk.sync(name)),
      size: () => asSystem(disk.size(name)),
      truncate: (bytes) => asSystem(disk.truncate(name, bytes)),
    };
    opened.set(name, (opened.get(name) ?? new Set()).add(file));
    return file;
  };
  return {
    path: 'simulated',
    async open(name, how) {
      if (how === 'existing') await asSystem(disk.size(name));
      else await asSystem(disk.write(name, 0, new Uint8Array(0)));
      return open(name);
    },
    async list(below = '') {
      const prefix = below === '' ? '' : `${below}/`;
      const names = (await asSystem(disk.list(prefix))).map((name) => name.slice(prefix.length));
      return names.filter((name) => !name.includes('/'));
    },
    async remove(name) {
      const users = opened.get(name) ?? new Set();
      if (users.size > 0) {
        const bytes = await asSystem(disk.read(name, 0, await asSystem(disk.size(name))));
        for (const file of users) removed.set(file, bytes);
      }
      await asSystem(disk.remove(name));
    },
    sync: (below = '') => asSystem(disk.syncDirectory(below)),
    freeBytes: () => asSystem(disk.freeBytes()),
    now: () => clock.now(),
    defer: (callback) => void clock.wakeAt(clock.now(), callback),
    randomU32: () => random32.nextU32(),
  };
}
