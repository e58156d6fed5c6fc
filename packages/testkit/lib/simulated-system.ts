// The operating system of a Raft server, on the disk of a simulated host. The root of that disk has the path `/`.
import { GrpError, type Disk, type Random } from '@grp/core';
import type { OpenDisk, ServerSystem } from '@grp/raft/internal';

/**
 * The marks of the format level on one disk, by the name of their log. Their calls block, and those of a simulated disk
 * cannot. So the test keeps the marks beside the disk, and empties or copies them with it.
 */
export type LevelMarks = Map<string, number>;

function nameOf(path: string): string {
  return path.replaceAll('\\', '/').replace(/^\/+/, '');
}

function prefixOf(folder: string): string {
  return nameOf(`${folder}/`);
}

function hasCode(cause: unknown, code: string): boolean {
  return cause instanceof GrpError && cause.code === code;
}

function unlessNotFound(cause: unknown): undefined {
  if (!hasCode(cause, 'DISK_NOT_FOUND')) throw cause;
}

function diskIn(disk: Disk, folder: string): OpenDisk {
  const prefix = prefixOf(folder);
  return {
    ...disk,
    read: (file, offset, length) => disk.read(prefix + file, offset, length),
    write: (file, offset, bytes) => disk.write(prefix + file, offset, bytes),
    append: (file, bytes) => disk.append(prefix + file, bytes),
    preallocate: (file, size) => disk.preallocate(prefix + file, size),
    truncate: (file, size) => disk.truncate(prefix + file, size),
    sync: (file) => disk.sync(prefix + file),
    syncDirectory: (below) => disk.syncDirectory(prefix + below),
    rename: (from, to) => disk.rename(prefix + from, prefix + to),
    remove: (file) => disk.remove(prefix + file),
    size: (file) => disk.size(prefix + file),
    list: async (below) => (await disk.list(prefix + below)).map((name) => name.slice(prefix.length)),
    close() {},
  };
}

/** As a real file system, it reports a full disk with ENOSPC. */
async function replace(disk: Disk, name: string, bytes: Uint8Array): Promise<void> {
  const draft = `${name}.tmp`;
  await disk.write(draft, 0, bytes).catch((cause: unknown) => {
    throw hasCode(cause, 'DISK_FULL') ? Object.assign(new Error('no space left'), { code: 'ENOSPC' }) : cause;
  });
  await disk.truncate(draft, bytes.length);
  await disk.sync(draft);
  await disk.rename(draft, name);
  await disk.syncDirectory(name.slice(0, name.lastIndexOf('/') + 1));
}

/** The simulated disk has no links, mounts or empty directories. It renames a directory file by file, so not atomically. */
export function simulatedSystem({ disk, random }: { disk: Disk; random: Random }, marks: LevelMarks): ServerSystem {
  const ids = random.fork('ids');
  const read = async (name: string): Promise<Uint8Array> => disk.read(name, 0, await disk.size(name));
  const isWithin = (name: string, path: string): boolean => name === nameOf(path) || name.startsWith(prefixOf(path));
  const namesAt = async (path: string): Promise<readonly string[]> =>
    (await disk.list(nameOf(path))).filter((name) => isWithin(name, path));
  const filesIn = async (folder: string): Promise<readonly string[]> =>
    (await diskIn(disk, folder).list('')).filter((name) => !name.includes('/'));
  const marksAt = (path: string) => [...marks].filter(([name]) => isWithin(name, path));

  async function remove(path: string): Promise<void> {
    for (const name of await namesAt(path)) await disk.remove(name);
    for (const [name] of marksAt(path)) marks.delete(name);
  }

  return {
    openDisk: (folder) => diskIn(disk, folder),
    readOnlyDisk: (folder) => diskIn(disk, folder),
    levelMark(folder) {
      const log = `${prefixOf(folder)}log`;
      return {
        read: () => marks.get(log) ?? 1,
        write: (level) => void marks.set(log, level),
        remove: () => void marks.delete(log),
      };
    },
    exists: async (path) => (await namesAt(path)).length > 0,
    sizeOf: (file) => disk.size(nameOf(file)).catch(unlessNotFound),
    readText: (file) => read(nameOf(file)).then((bytes) => new TextDecoder().decode(bytes), unlessNotFound),
    replaceFile: (file, text) => replace(disk, nameOf(file), new TextEncoder().encode(text)),
    async renameFile(from, to) {
      const renamed = (name: string): string => nameOf(to) + name.slice(nameOf(from).length);
      for (const name of await namesAt(from)) await disk.rename(name, renamed(name));
      for (const [name, level] of marksAt(from)) marks.set(renamed(name), level).delete(name);
      await disk.syncDirectory('');
    },
    removeFile: remove,
    removeFolder: remove,
    makeFolder: async () => {},
    syncFolder: (folder) => disk.syncDirectory(prefixOf(folder)),
    async copyFiles(from, to, isWanted = () => true) {
      for (const name of (await filesIn(from)).filter(isWanted)) {
        await replace(disk, prefixOf(to) + name, await read(prefixOf(from) + name));
      }
    },
    logFiles: filesIn,
    isVolume: async () => false,
    keptPlace: async (_from, wanted) => wanted,
    finishMoves: async () => {},
    random: ids,
    randomDigits: () => ids.nextU32().toString(16).padStart(8, '0'),
  };
}
