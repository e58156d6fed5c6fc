// Implements `ServerSystem`, the file operations that a Raft server needs, on the disk of a simulated host. This lets
// simulations run the real code that manages a server's directory. simulated-raft.ts passes it to `ServerFolder`.
//
// A simulated disk is a flat list of files with names such as `a/b/file`, which the server sees as the path
// `/a/b/file`. A directory is merely a prefix of such names. So there are no empty directories, links or mounts, and
// renaming a directory is not atomic, because its files are renamed one by one.
import { GrpError, type Disk, type Random } from '@grp/core';
import type { OpenDisk, ServerSystem } from '@grp/raft/internal/node';

/**
 * The format level of each log on one disk, by the log's name. The level says which features the log's entries use.
 *
 * A real server keeps the level in a marker file, which it accesses synchronously. A simulated disk has only
 * asynchronous calls, so the test keeps the levels in this map instead. A test that wipes or copies the disk must do
 * the same to the map.
 */
export type LevelMarks = Map<string, number>;

/** Converts a path to a name on the simulated disk: `/a/b` becomes `a/b`. */
function nameOf(path: string): string {
  return path.replaceAll('\\', '/').replace(/^\/+/, '');
}

/** Returns the prefix of all names in a directory: `a/b/` for `/a/b`, and an empty string for `/`. */
function prefixOf(folder: string): string {
  return nameOf(`${folder}/`);
}

function hasCode(cause: unknown, code: string): boolean {
  return cause instanceof GrpError && cause.code === code;
}

function ignoreNotFound(cause: unknown): undefined {
  if (!hasCode(cause, 'DISK_NOT_FOUND')) throw cause;
}

/** Returns a view of `disk` in which file names are relative to `folder`. */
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

/**
 * Replaces a file atomically, by way of a temporary file. Like a real file system, it reports a full disk as ENOSPC.
 */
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

/** Returns the `ServerSystem` of a simulated host. */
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
      };
    },
    exists: async (path) => (await namesAt(path)).length > 0,
    sizeOf: (file) => disk.size(nameOf(file)).catch(ignoreNotFound),
    readText: (file) => read(nameOf(file)).then((bytes) => new TextDecoder().decode(bytes), ignoreNotFound),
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
