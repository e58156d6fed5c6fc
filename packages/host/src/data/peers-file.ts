// Remembers the addresses of the other cluster members across restarts.
//
// A node joins its cluster through its seeds, the addresses that it was configured with. By the time the node restarts,
// those may all be gone. So the roles that track members (swim and gms) each save the current members in a "peers file"
// in the data directory, and try those addresses too at the next start.
//
// The file is only a hint. If it is missing, corrupt or stale, the worst outcome is a failed attempt to join, so errors
// in reading or writing it are logged instead of thrown.
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { formatAddress, silentLogger, type Cancel } from '@grp/core';
import { problemOf, tryParseAddress } from '@grp/core/internal';
import { readText, writeAtomically } from './data-dir.ts';
import type { HostContext } from '../options/options.ts';
import type { Peer } from '../roles/running-role.ts';

type PeersContext = Pick<HostContext, 'dataDir' | 'clock' | 'logger' | 'options'>;

const schema = 'grp.node.peers/1';
const peersMax = 256;
const bytesMax = 262_144;
/** The delay before an urgent write, such as the first. It is short, in case the node crashes soon after joining. */
const urgentWriteMs = 250;

/** The writer of a peers file. See `openPeersFile`. */
export type PeersFile = ReturnType<typeof openPeersFile>;

/**
 * Returns an object that keeps a peers file up to date, or undefined if the node has no data directory. While the node
 * sees no other member, the file is left unchanged, so that an isolated node does not forget its cluster.
 * @param name the name of the file in the data directory
 * @param snapshot returns the members to save, without this node
 */
export function openPeersFile(
  { dataDir, clock, logger, options }: PeersContext,
  name: string,
  snapshot: () => readonly Peer[],
) {
  if (dataDir === undefined) return undefined;
  const file = dataDir.file(name);
  /** The delay between a change and its write, unless the write is urgent. */
  const writeMs = options.config.peersWriteMs;
  let cancelTimer: Cancel | undefined;
  let writing: Promise<void> = Promise.resolve();
  /** The peers of the last successful write, as JSON. It lets us skip a write that would change nothing. */
  let written = '';
  /** The names of the peers in the last write that this process has started. */
  let names: ReadonlySet<string> = new Set();
  /** Whether the scheduled write is urgent, and therefore uses the short delay. */
  let isSoon = false;
  let isClosed = false;

  function write(): void {
    cancelTimer = undefined;
    const peers = snapshot().slice(0, peersMax);
    const key = JSON.stringify(peers);
    if (peers.length === 0 || key === written) return;
    names = new Set(peers.map(({ name }) => name));
    const document = { schema, savedAt: new Date(clock.wallMs()).toISOString(), peers };
    writing = writing
      .then(() => writeAtomically(file, `${JSON.stringify(document, undefined, 1)}\n`))
      .then(() => void (written = key))
      .catch((cause: unknown) => {
        logger.log('warn', 'node.peers-unwritten', { file, problem: problemOf(cause) });
      });
  }

  return {
    /**
     * Call this when the members have changed. It schedules a write within `writeMs`. If more than half of the members
     * to save are missing from the last write, the write is urgent, and happens within `urgentWriteMs`.
     */
    changed(): void {
      if (isClosed || (cancelTimer !== undefined && isSoon)) return;
      const peers = snapshot().slice(0, peersMax);
      const isUrgent = peers.filter(({ name }) => !names.has(name)).length * 2 > peers.length;
      if (cancelTimer !== undefined && !isUrgent) return;
      cancelTimer?.();
      isSoon = isUrgent;
      cancelTimer = clock.wakeAt(clock.now() + (isSoon ? Math.min(urgentWriteMs, writeMs) : writeMs), write);
    },
    /**
     * Writes the file for the last time. Call this before the node leaves, because its member list is empty afterwards.
     * Never rejects.
     */
    async close(): Promise<void> {
      if (!isClosed) {
        isClosed = true;
        cancelTimer?.();
        write();
      }
      await writing;
    },
  };
}

/** Reads up to 256 peers that were saved before the restart. Returns none if the file is missing or unusable. */
export async function loadPeers({ dataDir, logger }: PeersContext, name: string): Promise<readonly Peer[]> {
  const file = dataDir?.file(name);
  try {
    const text = file && (await readText(file, bytesMax));
    return text === undefined ? [] : parsePeers(text);
  } catch (cause) {
    logger.log('warn', 'node.peers-unreadable', { file: file ?? name, problem: problemOf(cause) });
    return [];
  }
}

/** Deletes all peers files from a copied data directory, so that its node does not join the original cluster. */
export async function forgetPeers(folder: string): Promise<void> {
  await Promise.all((await peersFiles(folder)).map((name) => rm(join(folder, name), { force: true })));
}

/** Returns the addresses in all peers files. It logs no errors, because each role reports those of its own file. */
export async function rememberedAddresses(context: PeersContext): Promise<readonly string[]> {
  const names = context.dataDir === undefined ? [] : await peersFiles(context.dataDir.folder);
  const peers = await Promise.all(names.map((name) => loadPeers({ ...context, logger: silentLogger }, name)));
  return peers.flat().map(({ address }) => address);
}

/** Lists the peers files in a directory: `peers.json` of swim, and files such as `gms-peers-GROUP.json`. */
async function peersFiles(folder: string): Promise<readonly string[]> {
  return (await readdir(folder)).filter((name) => /^(?:peers|[\w-]+-peers-.*)\.json$/.test(name));
}

function parsePeers(text: string): readonly Peer[] {
  const document = JSON.parse(text) as { schema?: unknown; peers?: unknown } | null;
  if (document?.schema !== schema || !Array.isArray(document.peers)) throw new Error(`it is no ${schema} document`);
  return document.peers.slice(0, peersMax).flatMap((peer: { name?: unknown; address?: unknown } | null) => {
    if (typeof peer?.name !== 'string' || typeof peer.address !== 'string') return [];
    const parsed = tryParseAddress(peer.address);
    if (parsed === undefined || parsed.port === 0) return [];
    return [{ name: peer.name, address: formatAddress(parsed.host, parsed.port) }];
  });
}
