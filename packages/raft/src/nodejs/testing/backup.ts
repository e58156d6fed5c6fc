// Implements the option `backup` of `checkStateMachine`: loads the data of a real cluster, so that the simulated
// servers can start from a production state instead of an empty one.
import { cp, mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { systemClock, systemRandom } from '@grp/core';
import { BackupDecoder, openLog } from '@grp/storage';
import { isReservedName } from '@grp/storage/internal/node';
import { nodeDisk } from '@grp/storage/node';
import { openRaftStorage } from '../../server/log-storage.ts';
import { PayloadCodec } from '../../protocol/payload.ts';
import { SessionedStateMachine } from '../../state/state-machine.ts';
import { sessionRules } from '../../state/sessions.ts';
import type { Entry } from '../../protocol/types.ts';
import type { Server } from './server.ts';

/** A snapshot, and the log entries that follow it. */
export interface Backup {
  /** The bytes of the snapshot. Empty if there is none. */
  readonly pieces: readonly Uint8Array[];
  /** The last entry that the snapshot covers. */
  readonly index: number;
  readonly entries: readonly Entry[];
}

/** Reads a file written by `grp raft backup`, or the data directory of a stopped server. Does not modify either. */
export async function readBackup(path: string): Promise<Backup> {
  if ((await stat(path)).isDirectory()) return readFolder(path);
  const decoder = new BackupDecoder(path);
  const parts = decoder.push(await readFile(path));
  decoder.finish();
  const { index = 0 } = (parts[0]?.type === 'facts' ? parts[0].facts : {}) as { readonly index?: number };
  return { pieces: parts.flatMap((part) => (part.type === 'bytes' ? [part.bytes] : [])), index, entries: [] };
}

/** Reads a server's data directory. Works on a temporary copy, because opening a log may write to it. */
async function readFolder(path: string): Promise<Backup> {
  const copy = await mkdtemp(join(tmpdir(), 'grp-replay-'));
  const disk = nodeDisk(copy);
  try {
    await cp(path, copy, {
      recursive: true,
      // Copy the targets of symbolic links. Otherwise, we could write to the original log through a link.
      dereference: true,
      filter: async (file) =>
        !isReservedName(basename(file)) && (await stat(file).catch(() => undefined))?.isSocket() === false,
    });
    const log = await openLog({ disk, clock: systemClock(), exclusive: false });
    try {
      const { storage, restored, snapshot } = await openRaftStorage(log, {
        payloads: new PayloadCodec(),
        random: systemRandom(),
      });
      if (restored === undefined) {
        throw new Error(`${path} has no log. For a role, give the directory raft/NAME of the node.`);
      }
      const [pieces, entries]: [Uint8Array[], Entry[]] = [[], []];
      for await (const piece of snapshot ?? []) pieces.push(piece);
      const index = restored.snapshot?.index ?? 0;
      while (index + entries.length < restored.log.last) {
        const range = { from: index + entries.length + 1, to: restored.log.last, bytesMax: 1_048_576 };
        const read = await new Promise<readonly Entry[] | undefined>((resolve) => storage.readLog(range, resolve));
        if (read === undefined) throw new Error(`The entry ${range.from} in ${path} cannot be read.`);
        for (const entry of read) entries.push(entry);
      }
      storage.close();
      return { pieces, index, entries };
    } finally {
      await log.close();
    }
  } finally {
    disk.close();
    await rm(copy, { recursive: true, force: true });
  }
}

/**
 * Restores the backup's snapshot on a server and applies its entries, as a real server does at startup. Records the
 * outcome of each command in `server.replayed`.
 */
export async function replay(server: Server, { pieces, index, entries }: Backup): Promise<void> {
  const machine = new SessionedStateMachine(
    {
      ...server.values.stateMachine,
      apply(command, at) {
        const result = server.applyEntry(command, at);
        server.replayed.push(server.outcome(`the outcome of entry ${at} of the backup`, result));
        return result;
      },
    },
    sessionRules,
    server.values.onDisk,
  );
  if (pieces.length > 0) await Promise.resolve<unknown>(machine.restore(pieces));
  for (const entry of entries) machine.apply(entry);
  server.index = index + entries.length;
}
