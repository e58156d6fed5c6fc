// Chooses the address that a node advertises to other nodes, and remembers it across restarts.
//
// A node that listens on all interfaces must advertise one of the host's addresses, and `reachableHost` chooses it. The
// cluster then knows the node by that address, so the choice should survive a restart, even if the routes or the seeds
// have changed. `AddressKeeper` stores it in `address.json` once it has proved to work.
import { stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import type { Cancel, Clock, Logger } from '@grp/core';
import { isLoopback, parseRecord, problemOf } from '@grp/core/internal';
import { chooseHostAddress } from '@grp/transport-udp/internal';
import { readText, writeAtomically, type DataDir } from '../data/data-dir.ts';
import type { NamedPeers } from './named-peers.ts';

const fileName = 'address.json';
const schema = 'grp.node.address/1';
/** The size limit for reading `address.json`. */
const bytesMax = 1_024;
/** How often the address keeper checks whether the node is working with other nodes. */
const pollIntervalMs = 1_000;

/** What to do if the other hosts do not reach the address that a node has chosen. */
export const advertiseHint = 'If the other hosts do not reach this address, say which one they do: --advertise HOST';

/** The address that was chosen among those of this host. */
export interface ChosenHost {
  readonly host: string;
  /** The name of its network interface, such as `eth0`. */
  readonly link: string;
  /** The reason for the choice, worded to follow "because". */
  readonly because: string;
}

/** What a data directory knows about the address of its node. */
type Stored =
  /** No node has run in the directory. */
  | { readonly type: 'new' }
  /** A node has run in the directory without writing `address.json`. It chose its address without looking up names. */
  | { readonly type: 'used-without-file' }
  /** `address.json` has no address yet, or is unreadable. */
  | { readonly type: 'undecided' }
  | { readonly type: 'proven'; readonly host: string };

async function readStored(dataDir: string): Promise<Stored> {
  const text = await readText(join(dataDir, fileName), bytesMax).catch(() => '');
  if (text === undefined) {
    // Every node that has run leaves the folder `history` behind.
    const history = await stat(join(dataDir, 'history')).catch(() => undefined);
    return { type: history === undefined ? 'new' : 'used-without-file' };
  }
  const { schema: storedSchema, host } = parseRecord(Buffer.from(text)) ?? {};
  return storedSchema === schema && typeof host === 'string' ? { type: 'proven', host } : { type: 'undecided' };
}

/**
 * Chooses the host to advertise for a socket that listens on all interfaces. Returns undefined if this host has no
 * usable address of that IP version.
 * @param bound the wildcard address that the socket listens on
 * @param dataDir the node's data directory. An address that is stored there is preferred, if the host still has it.
 */
export async function reachableHost(
  bound: string,
  peers?: Pick<NamedPeers, 'numeric' | 'resolved'>,
  dataDir?: string,
): Promise<ChosenHost | undefined> {
  const stored = dataDir === undefined ? undefined : await readStored(dataDir);
  return chooseHostAddress({
    family: isIP(bound) === 6 ? 6 : 4,
    kept: stored?.type === 'proven' ? stored.host : undefined,
    // A node that has chosen without names does so again, and so keeps the address by which its cluster knows it.
    peers: async () => (stored?.type === 'used-without-file' ? peers?.numeric : await peers?.resolved()) ?? [],
  });
}

interface KeeperParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Returns a keeper for the advertised host `own`. Returns undefined if there is nothing to store: the node has no data
 * directory or no address, or its address is loopback or is already stored.
 *
 * Call this before the node's history is opened, because afterwards a new directory looks like a used one.
 */
export async function openAddressKeeper(
  dataDir: DataDir | undefined,
  own: string | undefined,
  parts: KeeperParts,
): Promise<AddressKeeper | undefined> {
  if (dataDir === undefined || own === undefined || isLoopback(own)) return undefined;
  const file = dataDir.file(fileName);
  const stored = await readStored(dataDir.folder);
  if (stored.type === 'proven' && stored.host === own) return undefined;
  // Without a file, the next start would take this directory for `used-without-file`.
  if (stored.type === 'new') await writeStored(file, null, parts.logger);
  return new AddressKeeper(file, own, parts);
}

/** Stores a node's address once the node is working with other nodes, which proves that they reach it there. */
export class AddressKeeper {
  readonly #file: string;
  readonly #host: string;
  readonly #parts: KeeperParts;
  #cancelPoll: Cancel | undefined;
  #writing: Promise<void> | undefined;

  constructor(file: string, host: string, parts: KeeperParts) {
    this.#file = file;
    this.#host = host;
    this.#parts = parts;
  }

  /** Polls `isAmongOthers` until it returns true, and then writes the address. */
  watch(isAmongOthers: () => boolean): void {
    const { clock, logger } = this.#parts;
    this.#cancelPoll = clock.wakeAt(clock.now() + pollIntervalMs, () => {
      if (isAmongOthers()) this.#writing = writeStored(this.#file, this.#host, logger);
      else this.watch(isAmongOthers);
    });
  }

  /** Stops polling, and waits for a write that is in flight. */
  async close(): Promise<void> {
    this.#cancelPoll?.();
    await this.#writing;
  }
}

/** Writes `address.json`. A failure is only logged, because the node works without the file. */
function writeStored(file: string, host: string | null, logger: Logger): Promise<void> {
  return writeAtomically(file, `${JSON.stringify({ schema, host })}\n`).catch((cause: unknown) => {
    logger.log('warn', 'node.address-unwritten', { file, problem: problemOf(cause) });
  });
}
