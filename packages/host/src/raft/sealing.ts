// Encrypts the streams of raft, and ends the phase in which a group still accepts unencrypted ones.
import { closeSync, existsSync, fsyncSync, openSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock, Keyring, Logger, Millis, Streams } from '@grp/core';
import { groupOfWire, type ServerFolder } from '@grp/raft/internal';
import type { PlaintextPhase } from '@grp/raft/protocol';
import { sealStreams } from '@grp/transport-udp';
import type { RaftPlaintext, ResolvedOptions } from '../options/options.ts';
import { logFolder } from './identity.ts';

/** A file next to the log. It exists if the group refuses unencrypted streams. */
const markName = 'sealed';
const warnEveryMs: Millis = 60_000;

const phaseHint =
  'Anybody who reaches the Raft port can act as these servers, without the key. Upgrade them and give them the key, or start this node with --raft-plaintext refuse.';
const refusalHint =
  'Give all nodes the same key. Until then, a Raft group at format level 1 can keep its servers without a key: start this node with --raft-plaintext accept.';

interface RaftStreamsOptions {
  readonly streams: Streams;
  /** Undefined: the cluster has no key, so nothing is encrypted. */
  readonly keyring: Keyring | undefined;
  readonly handshakes?: ResolvedOptions['handshakes'];
  /** The data directory of the node. Without one, it has no log, so it never needs unencrypted streams. */
  readonly folder: string | undefined;
  /** Default `auto`. */
  readonly plaintext?: RaftPlaintext | undefined;
  /** Whether a group has the unsealed log of a preview, and format level 1. */
  readonly mayHavePreview: (group: string) => boolean;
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
  const sealed = sealStreams({ streams, keyring, clock, logger: withRefusalHint(logger), ...handshakes });
  if (setting === 'refuse' || handshakes?.oldHandshake === 'refuse' || folder === undefined) return { streams: sealed };
  return { streams: sealed, plaintext: plaintextPhase(sealed.plain, folder, options) };
}

function withRefusalHint(logger: Logger): Logger {
  return {
    log(level, event, fields) {
      const lacksKey = event === 'network.unsealed' && fields?.['why'] === 'no-key';
      logger.log(level, event, lacksKey ? { ...fields, hint: refusalHint } : fields);
    },
  };
}

/**
 * Invariant: only the operator or the log of a preview opens the phase. Example: a new cluster gets its key later, while
 * one server is down. Its groups have no mark, but nobody can speak for that server without the key.
 */
function plaintextPhase(streams: Streams, folder: string, options: RaftStreamsOptions): PlaintextPhase {
  const { clock, logger, mayHavePreview, plaintext: setting = 'auto' } = options;
  const warnedAt = new Map<string, Millis>();
  const ended = new Set<string>();
  const accepts = (group: string): boolean =>
    setting === 'accept' || (!ended.has(group) && mayHavePreview(groupOfWire(group)));

  return {
    streams,
    accepts,
    continues(group, unproven) {
      if (!accepts(group)) return false;
      if (clock.now() < (warnedAt.get(group) ?? -Infinity) + warnEveryMs) return true;

      warnedAt.set(group, clock.now());
      logger.log('warn', 'raft.plaintext-accepted', { group, setting, servers: unproven.join(' '), hint: phaseHint });
      return true;
    },
    ended(group) {
      ended.add(group);
      logger.log('info', 'raft.plaintext-ended', { group });
      markSealed(folder, group, logger);
    },
  };
}

/**
 * Marks a group that starts with a key, unless its log comes from a preview. Call this before its directory is written.
 * @returns whether it is the unsealed log of a preview
 */
export async function sealUnlessPreview(
  files: ServerFolder,
  { keyring, folder, logger }: Pick<RaftStreamsOptions, 'keyring' | 'logger'> & { readonly folder: string },
): Promise<boolean> {
  if (keyring === undefined || existsSync(markOf(folder, files.group))) return false;
  if (await hasLogOfPreview(files)) return true;

  markSealed(folder, files.group, logger);
  return false;
}

/** Previews store entries, but no id of their group. When the group gets one, the server notes where its log came from. */
async function hasLogOfPreview(files: ServerFolder): Promise<boolean> {
  const { groupId, firstLevel, isFromPreview } = await files.readMemory();
  if (groupId !== undefined || firstLevel !== undefined) return isFromPreview === true;
  return (await files.readIdentity()) !== undefined && (await files.lastIndex()) > 0;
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
    // For the log of a preview, the next start opens the phase again, until all servers have proved the key.
    logger.log('warn', 'raft.plaintext-not-noted', { group, problem: String(cause) });
  }
}
