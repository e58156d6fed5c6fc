// Encrypts ("seals") Raft's streams with the cluster's key, and decides when a group still accepts unencrypted streams.
//
// The releases before 0.1.0 are called previews, and preview 1 does not encrypt Raft's streams even if it has a key. To
// allow a rolling upgrade, a group can go through a "plaintext phase", in which it accepts both kinds of stream. The
// deprecated flag `--raft-plaintext` says which groups start in that phase:
// - `auto` (the default): a group whose log comes from a preview and is still at format level 1.
// - `accept`: every group, after each start.
// - `refuse`: none.
//
// The phase ends when all other servers of the group have proved that they have the key. A marker file records this, so
// that with `auto`, a restart does not reopen the phase.
import { closeSync, existsSync, fsyncSync, openSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock, Keyring, Logger, Millis, Streams } from '@grp/core';
import { groupOfWire, type ServerFolder } from '@grp/raft/internal';
import type { PlaintextPhase } from '@grp/raft/protocol';
import { sealStreams } from '@grp/transport-udp';
import type { RaftPlaintext, ResolvedOptions } from '../options/options.ts';
import { logFolder } from './identity.ts';

/** The name of the marker file in a group's directory. If it exists, the group has no plaintext phase under `auto`. */
const markName = 'sealed';
const warnEveryMs: Millis = 60_000;

const phaseHint =
  'Anybody who reaches the Raft port can act as these servers, without the key. Upgrade them and give them the key, or start this node with --raft-plaintext refuse.';
const refusalHint =
  'Give all nodes the same key. Until then, a Raft group at format level 1 can keep its servers without a key: start this node with --raft-plaintext accept.';

interface RaftStreamsOptions {
  readonly streams: Streams;
  /** Undefined if the cluster has no key, in which case nothing is encrypted. */
  readonly keyring: Keyring | undefined;
  readonly handshakes?: ResolvedOptions['handshakes'];
  /** The node's data directory. A node without one has no log, so it never needs unencrypted streams. */
  readonly folder: string | undefined;
  /** Default `auto`. */
  readonly plaintext?: RaftPlaintext | undefined;
  /** Whether a group has a preview's log, had no marker file at startup, and is still at format level 1. */
  readonly mayHavePreview: (group: string) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Returns the arguments of `RaftNetwork` that depend on the cluster's key: its streams, and the plaintext phase if any.
 */
export function raftStreams(options: RaftStreamsOptions): {
  readonly streams: Streams;
  readonly plaintext?: PlaintextPhase;
} {
  const { streams, keyring, clock, logger, plaintext: setting = 'auto', folder, handshakes } = options;
  if (keyring === undefined) return { streams };
  const sealed = sealStreams({ streams, keyring, clock, logger: withRefusalHint(logger), ...handshakes });
  // A node that refuses the old handshake without TLS has no plaintext phase either.
  if (setting === 'refuse' || handshakes?.oldHandshake === 'refuse' || folder === undefined) return { streams: sealed };
  return { streams: sealed, plaintext: plaintextPhase(sealed.plain, folder, options) };
}

/** Wraps a logger to add advice to the message about a peer that was refused because it has no key. */
function withRefusalHint(logger: Logger): Logger {
  return {
    log(level, event, fields) {
      const lacksKey = event === 'network.unsealed' && fields?.['why'] === 'no-key';
      logger.log(level, event, lacksKey ? { ...fields, hint: refusalHint } : fields);
    },
  };
}

/**
 * Only the setting `accept` or a preview's log opens the phase; a missing marker file is not enough. For example, a
 * cluster may start without a key and get one later, while one of its servers is down. Its groups have no marker file.
 * If that opened the phase, anybody could impersonate the absent server without the key.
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
 * Writes the marker file for a group that starts with a key, unless its log comes from a preview. Call this before the
 * server writes to its directory, because those writes change what `hasLogOfPreview` finds.
 * @returns true if the node has a key, the log comes from a preview, and there is no marker file yet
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

/**
 * Whether a preview wrote this log. Previews store entries but no group id, so a log with entries and no id is theirs.
 * When such a group later gets an id, the server records the log's origin in `isFromPreview`.
 */
async function hasLogOfPreview(files: ServerFolder): Promise<boolean> {
  const { groupId, firstLevel, isFromPreview } = await files.readMemory();
  if (groupId !== undefined || firstLevel !== undefined) return isFromPreview === true;
  return (await files.readIdentity()) !== undefined && (await files.lastIndex()) > 0;
}

/**
 * The path of a group's marker file. `group` may be `NAME+LINEAGE`, as in the messages of a restored, recovered or
 * forked group, but the directory has the plain name.
 */
function markOf(folder: string, group: string): string {
  return join(logFolder(folder, groupOfWire(group)), markName);
}

function markSealed(folder: string, group: string, logger: Logger): void {
  try {
    const file = openSync(markOf(folder, group), 'a', 0o600);
    fsyncSync(file);
    closeSync(file);
  } catch (cause) {
    // This is not fatal. At worst, the next start reopens the phase until all servers have proved the key again.
    logger.log('warn', 'raft.plaintext-not-noted', { group, problem: String(cause) });
  }
}
