// Shows the liveness of a process that cannot lock files: a socket in the directory, on which it listens. When the process
// ends, however it ends, the kernel refuses connections to it. This also works between containers, which cannot see each
// other's processes. Only Linux needs it.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { open, rename, rm, statfs } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { systemErrorCode } from '@grp/core';

/** A socket on which this process listens. */
export interface LivenessSocket {
  /** Its file is `RECORD.socket-TOKEN`. */
  readonly token: string;
  /** Closes the socket and removes its file. */
  close(): Promise<void>;
}

/** Listens on a new socket beside the record of a lock. Undefined: the system or the directory cannot have one. */
export async function openLivenessSocket(record: string): Promise<LivenessSocket | undefined> {
  if (process.platform !== 'linux') return undefined;
  const token = randomBytes(8).toString('hex');
  const file = fileOf(record, token);
  const server = createServer((socket) => socket.destroy()).unref();
  server.on('error', () => {}); // the socket does its job even if it cannot accept a connection
  try {
    // Node.js removes the file that it has bound when the program ends. With another name, the file stays as the proof.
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
 * File systems that only one kernel can use at a time, by their numbers in statfs(2). On others, such as NFS, a socket
 * also refuses connections if its process runs on another host.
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

/** True if the socket proves that its process has ended. In case of doubt, false. */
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
    // A process that is paused accepts nothing, but the kernel then queues the connection or returns EAGAIN.
    return systemErrorCode(cause) === 'ECONNREFUSED';
  }
}

/** Removes the file of a socket, if `token` names one. */
export async function removeLivenessSocket(record: string, token: unknown): Promise<void> {
  if (isToken(token)) await rm(fileOf(record, token), { force: true });
}

function isToken(value: unknown): value is string {
  return typeof value === 'string' && /^[\da-f]{16}$/.test(value);
}

function fileOf(record: string, token: string): string {
  return `${record}.socket-${token}`;
}

/** The path of a socket may have only 107 bytes, so `use` gets one that leads through the open directory. */
async function withShortPath(file: string, use: (path: string) => Promise<void>): Promise<void> {
  const folder = await open(dirname(file), 'r');
  try {
    await use(join('/proc/self/fd', String(folder.fd), basename(file)));
  } finally {
    await folder.close();
  }
}
