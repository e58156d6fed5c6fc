// Where a node looks for the other servers of its raft groups: in the cluster file, in the membership, and at its seeds.
import { readFile, stat } from 'node:fs/promises';
import {
  causeText,
  decodeText,
  formatAddress,
  parseAddress,
  type Address,
  type Clock,
  type Logger,
  type Millis,
} from '@grp/core';
import { clusterFileWarnings, parseClusterFile, type ClusterServer } from '@grp/core/cluster-file';
import { lookupUsualMs, resolveEarly, settlesWithin } from '@grp/core/edge';
import { addressesOfRole, defaultPort, livingMembers } from '../roles/membership.ts';
import type { RaftContext } from '../options/options.ts';
import { raftPort } from '../network/ports.ts';

/** A change of the file is noticed within this time. */
const filePollMs: Millis = 1_000;

/**
 * Follows the servers of the cluster file, which is read again while the node runs, because servers may get new
 * addresses. If it cannot be read, nothing changes.
 */
export function followClusterFile(file: string, clock: Clock, logger: Logger) {
  let seen = '';
  let text: string | undefined;
  let nextAt: Millis = -Infinity;
  let servers: readonly ClusterServer[] = [];
  return {
    /** Addresses can contain host names. */
    servers: (): readonly ClusterServer[] => servers,
    /** Called at any time; reads the file at most once a second, and only if it has changed. */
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
        text = found; // before it is parsed, so that an invalid file is reported once
        servers = parseClusterFile(found);
        for (const problem of clusterFileWarnings(found)) {
          logger.log('warn', 'raft.cluster-file-doubtful', { file, problem });
        }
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

/** The names of seeds are looked up again after this time, because hosts come and go. */
const seedsPollMs: Millis = 5_000;

/** The servers that this node was told about. All its groups share them. */
export type Contacts = ReturnType<typeof followContacts>;

export function followContacts({ name, options, network, membership, parts, clock, logger }: RaftContext) {
  const { clusterConfig } = options.given;
  const file = clusterConfig === undefined ? undefined : followClusterFile(clusterConfig, clock, logger);
  let seeds: readonly Address[] = [];
  let seedsAt: Millis = -Infinity;
  const lookUpSeeds = async (): Promise<void> => {
    // If this node takes free ports, the others probably do, too, and only the membership knows them.
    if (options.seeds.length === 0 || options.base.port === 0 || clock.now() < seedsAt) return;
    seedsAt = clock.now() + seedsPollMs;
    const resolve = (some: readonly string[]) => parts.resolveSeeds(some, { defaultPort });
    const found = await resolveEarly({ resolve, clock }, options.seeds, ({ addresses }) => {
      seeds = [...new Set([...seeds, ...addresses])];
    }).catch(() => undefined);
    seeds = found?.addresses ?? seeds;
  };
  let firstLookup: Promise<void> | undefined;
  let isLookingUp = true;
  const lookedUp = (): Promise<void> => (firstLookup ??= lookUpSeeds().then(() => void (isLookingUp = false)));
  const listed = (): readonly ClusterServer[] => (file?.servers().length ? file.servers() : options.cluster);
  return {
    /** The current servers of the cluster file. */
    listed,
    /** Whether the first lookup of the seeds still runs. A late seed may have the real group. */
    isLookingUp: (): boolean => isLookingUp,
    /** Resolves when it has ended. */
    lookedUp,
    /** Called at any time; reads the file and looks up the seeds when that is due. Waits for no slow name server. */
    async poll(): Promise<void> {
      const seeded = isLookingUp ? settlesWithin(clock, lookedUp(), { ms: lookupUsualMs }) : void lookUpSeeds();
      await Promise.all([file?.poll(), seeded]);
    },
    /** The ports of raft of the other nodes. */
    addresses(): readonly string[] {
      const members = new Set(membership === undefined ? [] : livingMembers(membership).map(({ address }) => address));
      // Replicated roles also run without the membership.
      const seeded = seeds
        .filter((seed) => !members.has(seed))
        .map((seed) => parseAddress(seed))
        .flatMap(({ host, port }) =>
          port + raftPort.offset > 65_535 ? [] : formatAddress(host, port + raftPort.offset),
        );
      const others = listed().flatMap(({ id, peer }) => (id === name ? [] : peer));
      const all = new Set([...others, ...addressesOfRole(membership, 'raft').values(), ...seeded]);
      all.delete(network.self);
      return [...all];
    },
  };
}
