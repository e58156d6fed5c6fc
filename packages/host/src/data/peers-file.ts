import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { formatAddress, problemOf, silentLogger, tryParseAddress, type Cancel } from '@grp/core';
import { readText, writeAtomically } from './data-dir.ts';
import type { HostContext } from '../options/options.ts';
import type { Peer } from '../roles/running-role.ts';

type PeersContext = Pick<HostContext, 'dataDir' | 'clock' | 'logger' | 'options'>;

const schema = 'grp.node.peers/1';
const peersMax = 256;
const bytesMax = 262_144;
/** The first peers are written after this time, so that they are stored even if the node soon crashes. */
const firstWriteMs = 250;

/** The file with the addresses of other members: see `openPeersFile`. */
export type PeersFile = ReturnType<typeof openPeersFile>;

/**
 * Stores the addresses of live members, so that a restarted node finds its cluster even if its seeds no longer exist.
 * If the file is missing, corrupt or outdated, only an attempt to join fails. While a node sees no other member, the
 * file stays unchanged. Undefined: this node has no data directory.
 * @param name of the file in the data directory
 * @param snapshot returns the live members, without this node
 */
export function openPeersFile(
  { dataDir, clock, logger, options }: PeersContext,
  name: string,
  snapshot: () => readonly Peer[],
) {
  if (dataDir === undefined) return undefined;
  const file = dataDir.file(name);
  /** Shortest time between two writes, except for the first one and the one at `close`. */
  const writeMs = options.config.peersWriteMs;
  let cancelTimer: Cancel | undefined;
  let writing: Promise<void> = Promise.resolve();
  let written = '';
  /** The peers in the file. */
  let names: ReadonlySet<string> = new Set();
  /** Whether the next write uses the short pause. */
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
     * The members have changed. The file is written within `writeMs`, and much sooner if it contains fewer than half of
     * the live members.
     */
    changed(): void {
      if (isClosed || (cancelTimer !== undefined && isSoon)) return;
      const peers = snapshot();
      const isUrgent = peers.filter(({ name }) => !names.has(name)).length * 2 > peers.length;
      if (cancelTimer !== undefined && !isUrgent) return;
      cancelTimer?.();
      isSoon = isUrgent;
      cancelTimer = clock.wakeAt(clock.now() + (isSoon ? Math.min(firstWriteMs, writeMs) : writeMs), write);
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

/** The peers from before the restart, at most 256; empty if the file cannot be used. */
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

/** Deletes the files of all roles from a copied data directory, so that its node does not join the original cluster. */
export async function forgetPeers(folder: string): Promise<void> {
  await Promise.all((await peersFiles(folder)).map((name) => rm(join(folder, name), { force: true })));
}

/** The addresses in the files of all roles. Each role reports its own file if it cannot be used. */
export async function rememberedAddresses(context: PeersContext): Promise<readonly string[]> {
  const names = context.dataDir === undefined ? [] : await peersFiles(context.dataDir.folder);
  const peers = await Promise.all(names.map((name) => loadPeers({ ...context, logger: silentLogger }, name)));
  return peers.flat().map(({ address }) => address);
}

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
