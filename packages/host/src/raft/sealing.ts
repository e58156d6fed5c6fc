// Encrypts the streams of raft, and ends the phase in which a group still accepts unencrypted ones.
import { closeSync, existsSync, fsyncSync, openSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock, Keyring, Logger, Streams } from '@grp/core';
import { groupOfWire } from '@grp/raft/internal';
import type { PlaintextPhase } from '@grp/raft/protocol';
import { sealStreams } from '@grp/transport-udp';
import type { RaftPlaintext, ResolvedOptions } from '../options/options.ts';
import { logFolder } from './identity.ts';

/** A file next to the log. It exists if the group refuses unencrypted streams. */
const markName = 'sealed';

interface RaftStreamsOptions {
  readonly streams: Streams;
  /** Undefined: the cluster has no key, so nothing is encrypted. */
  readonly keyring: Keyring | undefined;
  readonly handshakes?: ResolvedOptions['handshakes'];
  /** The data directory of the node. Without one, it has no log, so it never needs unencrypted streams. */
  readonly folder: string | undefined;
  /** Default `auto`. */
  readonly plaintext?: RaftPlaintext | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The ports of `RaftNetwork` that depend on the key of the cluster. */
export function raftStreams(options: RaftStreamsOptions): {
  readonly streams: Streams;
  readonly plaintext?: PlaintextPhase;
} {
  const { streams, keyring, clock, logger, plaintext: setting = 'auto', folder, handshakes } = options;
  if (keyring === undefined) return { streams };
  const sealed = sealStreams({ streams, keyring, clock, logger, ...handshakes });
  if (setting === 'refuse' || handshakes?.oldHandshake === 'refuse' || folder === undefined) return { streams: sealed };
  return {
    streams: sealed,
    plaintext: {
      streams: sealed.plain,
      accepts: (group) => {
        const isAccepted = setting === 'accept' || !existsSync(markOf(folder, group));
        if (isAccepted) logger.log('info', 'raft.plaintext-accepted', { group, setting });
        return isAccepted;
      },
      ended: (group) => {
        logger.log('info', 'raft.plaintext-ended', { group });
        markSealed(folder, group, logger);
      },
    },
  };
}

/** Call this before the group's directory is written. A group that starts with a key never uses unencrypted streams. */
export function beginSealed(
  group: string,
  { keyring, folder, logger }: Pick<RaftStreamsOptions, 'keyring' | 'logger'> & { readonly folder: string },
): void {
  const isNew = !existsSync(join(logFolder(folder, group), 'server.json'));
  if (isNew && keyring !== undefined) markSealed(folder, group, logger);
}

/** A group that was created again has the name `NAME+LINEAGE` in messages, but the same directory. */
function markOf(folder: string, group: string): string {
  return join(logFolder(folder, groupOfWire(group)), markName);
}

function markSealed(folder: string, group: string, logger: Logger): void {
  try {
    const file = openSync(markOf(folder, group), 'a', 0o600);
    fsyncSync(file);
    closeSync(file);
  } catch (cause) {
    // The next start accepts unencrypted streams again, until all servers have proved again that they have the key.
    logger.log('warn', 'raft.plaintext-not-noted', { group, problem: String(cause) });
  }
}
