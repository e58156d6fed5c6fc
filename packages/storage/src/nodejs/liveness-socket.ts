// Lets other processes find out whether the holder of a directory lock is still running, when it has no kernel lock.
//
// The holder listens on a Unix socket next to the lock's record (see folder-lock.ts). Once the holder has exited, even
// by a crash, the kernel refuses connections to that socket. Unlike a pid check, this works between containers, which
// cannot see each other's processes. It is used only on Linux.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { open, rename, rm, statfs } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { systemErrorCode } from '@grp/core/internal';

/** A socket on which this process listens. */
export interface LivenessSocket {
  /** The random part of the socket's file name, `RECORD.socket-TOKEN`. */
  readonly token: string;
  /** Closes the socket and removes its file. */
  close(): Promise<void>;
}

/** Listens on a new socket next to `record`. Returns undefined if this is not Linux or the socket cannot be created. */
export async function openLivenessSocket(record: string): Promise<LivenessSocket | undefined> {
  if (process.platform !== 'linux') return undefined;
  const token = randomBytes(8).toString('hex');
  const file = fileOf(record, token);
  const server = createServer((socket) => socket.destroy()).unref();
  server.on('error', () => {}); // A failed accept is harmless: the socket only has to keep listening.
  try {
    // On exit, Node.js deletes the path that it has bound, but `hasEnded` needs the file as proof. So bind a temporary
    // name, and then rename the socket.
    await withShortPath(`${file}.new`, async (path) => {
      await once(server.listen({ path, exclusive: true, writableAll: true }), 'listening');
      await rename(path, file);
    });
  } catch {
    server.close();
    return undefined;
  }
  return {
    token,
    async close() {
      server.close();
      await removeLivenessSocket(record, token);
    },
  };
}

/**
 * File systems that only one kernel can use at a time, by their magic numbers in statfs(2). On others, such as NFS, a
 * refused connection proves nothing, because the holder may be running on another host.
 */
const localFileSystems: ReadonlySet<number> = new Set(
  Object.values({
    bcachefs: 0xca45_1a4e,
    btrfs: 0x9123_683e,
    ext4: 0xef53,
    f2fs: 0xf2f5_2010,
    overlay: 0x794c_7630,
    tmpfs: 0x0102_1994,
    xfs: 0x5846_5342,
    zfs: 0x2fc1_2fc1,
  }),
);

/** Returns true if the socket proves that its process has exited, and false when in doubt. */
export async function hasEnded(record: string, token: unknown): Promise<boolean> {
  if (process.platform !== 'linux' || !isToken(token)) return false;
  try {
    if (!localFileSystems.has((await statfs(dirname(record))).type)) return false;
    await withShortPath(fileOf(record, token), async (path) => {
      const socket = connect(path);
      await once(socket, 'connect').finally(() => socket.destroy());
    });
    return false;
  } catch (cause) {
    // A paused process is not mistaken for a dead one: the kernel queues the connection or returns EAGAIN.
    return systemErrorCode(cause) === 'ECONNREFUSED';
  }
}

/** Removes a socket's file. Does nothing if `token`, which may come from a record on disk, is not a valid token. */
export async function removeLivenessSocket(record: string, token: unknown): Promise<void> {
  if (isToken(token)) await rm(fileOf(record, token), { force: true });
}

function isToken(value: unknown): value is string {
  return typeof value === 'string' && /^[\da-f]{16}$/.test(value);
}

function fileOf(record: string, token: string): string {
  return `${record}.socket-${token}`;
}

/**
 * Calls `use` with a short alias for `file`, because a socket's path is limited to 107 bytes. The alias goes through a
 * descriptor of the file's directory, and is valid only during the call.
 */
async function withShortPath(file: string, use: (path: string) => Promise<void>): Promise<void> {
  const folder = await open(dirname(file), 'r');
  try {
    await use(join('/proc/self/fd', String(folder.fd), basename(file)));
  } finally {
    await folder.close();
  }
}
