// Collects the addresses at which a node looks for the other servers of its Raft groups.
//
// They come from three sources: the cluster file, the members that the membership protocol knows, and the seeds. All
// three can change while the node runs. There is no polling timer here. Instead, each group calls `poll` regularly,
// which rereads the file and looks up the seeds again when that is due.
import { readFile, stat } from 'node:fs/promises';
import { formatAddress, type Address, type Clock, type Logger, type Millis } from '@grp/core';
import { causeText, parseAddress, lookupUsualMs, resolveEarly, settlesWithin } from '@grp/core/internal';
import { decodeText } from '@grp/core/internal/text';
import { addressesOfRole, addressOfRole, defaultPort, livingMembers } from '../roles/membership.ts';
import type { RaftContext } from '../options/options.ts';
import { raftPort } from '../network/ports.ts';
import type { ClusterServer } from '../network/cluster-file.ts';

/** The minimum time between two checks of the cluster file. */
const filePollMs: Millis = 1_000;

/**
 * Tracks the servers in the cluster file while the node runs, because an operator may change their addresses. If the
 * file becomes unreadable or invalid, logs a warning and keeps the previous servers.
 */
export function followClusterFile(file: string, clock: Clock, logger: Logger) {
  // The file's time, size and inode as of the last read, or the last error, so that the same error is logged only once.
  let seen = '';
  let text: string | undefined;
  let nextAt: Millis = -Infinity;
  let servers: readonly ClusterServer[] = [];
  return {
    /** Returns the servers as of the last successful read. Their addresses may contain unresolved host names. */
    servers: (): readonly ClusterServer[] => servers,
    /** Reads the file if it has changed. This is cheap to call often, because it checks at most once a second. */
    async poll(): Promise<void> {
      if (clock.now() < nextAt) return;
      nextAt = clock.now() + filePollMs;
      try {
        const { mtimeMs, size, ino } = await stat(file);
        const mark = `${mtimeMs} ${size} ${ino}`;
        if (mark === seen) return;
        const found = decodeText(await readFile(file), file);
        seen = mark;
        if (found === text) return;
        const isFirst = text === undefined;
        // Remember the text before parsing it, so that an invalid file is reported only once.
        text = found;
        servers = (await import('../network/cluster-file.ts')).parseClusterFile(found);
        if (!isFirst) logger.log('info', 'raft.cluster-file', { file, servers: servers.length });
      } catch (cause) {
        const problem = causeText(cause);
        if (seen === problem) return;
        seen = problem;
        logger.log('warn', 'raft.cluster-file-unreadable', { file, problem });
      }
    },
  };
}

/** The seeds are looked up again at this interval, because the addresses behind a DNS name can change. */
const seedsPollMs: Millis = 5_000;

/** The sources from which a node learns of other servers. All its Raft groups share one instance. */
export type Contacts = ReturnType<typeof followContacts>;

export function followContacts({ name, options, network, membership, parts, clock, logger }: RaftContext) {
  const { clusterConfig } = options.given;
  const file = clusterConfig === undefined ? undefined : followClusterFile(clusterConfig, clock, logger);
  let seeds: readonly Address[] = [];
  let seedsAt: Millis = -Infinity;
  const lookUpSeeds = async (): Promise<void> => {
    if (options.seeds.length === 0 || clock.now() < seedsAt) return;
    seedsAt = clock.now() + seedsPollMs;
    const resolve = (some: readonly string[]) => parts.resolveSeeds(some, { defaultPort });
    // Use each address as soon as it is found, so that one slow name does not hold up the others.
    const found = await resolveEarly({ resolve, clock }, options.seeds, ({ addresses }) => {
      seeds = [...new Set([...seeds, ...addresses])];
    }).catch(() => undefined);
    seeds = found?.addresses ?? seeds;
  };
  let firstLookup: Promise<void> | undefined;
  let isLookingUp = true;
  const lookedUp = (): Promise<void> => {
    firstLookup ??= lookUpSeeds().then(() => {
      isLookingUp = false;
    });
    return firstLookup;
  };
  const listed = (): readonly ClusterServer[] => (file?.servers().length ? file.servers() : options.cluster);
  /** Returns the Raft addresses to which the cluster file and the seeds lead. */
  const named = (): readonly string[] => {
    const members = membership === undefined ? [] : livingMembers(membership);
    const raftAddressOf = (seed: Address): string | undefined => {
      const member = members.find(({ address }) => address === seed);
      if (member !== undefined) return addressOfRole(member, 'raft');
      // Replicated roles can run without the membership, so assume that the Raft port is at the usual offset. But if this
      // node lets the system pick its ports (base port 0), the others probably do too.
      const { host, port } = parseAddress(seed);
      const hasOffset = options.base.port !== 0 && port + raftPort.offset <= 65_535;
      return hasOffset ? formatAddress(host, port + raftPort.offset) : undefined;
    };
    const others = listed().flatMap(({ id, peer }) => (id === name ? [] : peer));
    return [...others, ...seeds.flatMap((seed) => raftAddressOf(seed) ?? [])];
  };
  return {
    /** The current servers of the cluster file. */
    listed,
    /**
     * Whether the first lookup of the seeds has yet to finish. A seed that resolves late may still lead to an existing
     * group.
     */
    isLookingUp: (): boolean => isLookingUp,
    /** Starts the first lookup of the seeds if necessary, and resolves when it has finished. */
    lookedUp,
    /**
     * Rereads the file and looks up the seeds, if that is due. Waits at most `lookupUsualMs` for the first lookup, and
     * not at all for later ones, so that a slow name server does not block the caller.
     */
    async poll(): Promise<void> {
      const seeded = isLookingUp ? settlesWithin(clock, lookedUp(), { ms: lookupUsualMs }) : void lookUpSeeds();
      await Promise.all([file?.poll(), seeded]);
    },
    named,
    /** Returns the Raft addresses of the other nodes, from all three sources. */
    addresses(): readonly string[] {
      const all = new Set([...named(), ...addressesOfRole(membership, 'raft').values()]);
      all.delete(network.self);
      return [...all];
    },
  };
}
