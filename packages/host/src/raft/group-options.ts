// The options of a hosted Raft group, and those of its server that follow from them.
import { defined } from '@grp/core';
import type { MemorySize, SizedState } from '@grp/core/edge';
import type { ManagedServer } from '@grp/raft/internal';
import { votersMax, votersMin, type ConsistentState, type RunningServer } from '@grp/raft/protocol';
import type { DataDir } from '../data/data-dir.ts';
import type { RaftContext } from '../options/options.ts';
import type { Contacts } from './contacts.ts';
import type { Beginning } from './founder.ts';
import { recoverCommand } from './identity.ts';

/** How a role runs its raft group. */
export interface OpenOptions extends ConsistentState {
  /** With it, the leader keeps the state within the memory of the smallest server. */
  readonly sized?: SizedState | undefined;
  /** Decides the server's identity if its directory is empty (default: from the cluster file and the seeds). */
  readonly begin?: Beginning | undefined;
  /** Describes an applied entry for recordings. */
  readonly describe?: ((command: Uint8Array, result: Uint8Array) => readonly string[]) | undefined;
  /** Memory for the newest entries, for followers that are slightly behind (default: that of storage and raft). */
  readonly cacheBytesMax?: number | undefined;
  /** The role whose port the clients of this group use (default: there are no clients). */
  readonly clientRole?: string | undefined;
  /** That port listens on the host of the HTTP API, and clients reach both in the same way (default false). */
  readonly isBesideApi?: boolean | undefined;
  /** What this server tells servers older than 0.1.0, which know no format levels (default 1). */
  readonly commandVersion?: number | undefined;
  /** Whether nodes can send commands over the port of raft (default false). */
  readonly servesClients?: boolean | undefined;
  /** The log only describes content that is stored outside it, so it is no backup (default false). */
  readonly hasContentElsewhere?: boolean | undefined;
  /** Whether the state has only had the role's own bookkeeping. Such a group loses against one with data (default false). */
  readonly isUnused?: (() => boolean) | undefined;
  /** Tells the other servers the first limits of the state, and learns theirs. */
  readonly firstLimits?: { own(): object; heard(theirs: unknown): void } | undefined;
  /** The number of voters, if an operator has set it (default: it follows the number of hosts). */
  readonly voterCount?: number | undefined;
  /** Servers of older releases that ask to be added in a way of their role. */
  readonly announced?: (() => readonly RunningServer[]) | undefined;
}

/** What a group gets from its host and its role. */
export interface GroupParts extends RaftContext, OpenOptions {
  readonly dataDir: DataDir;
  readonly contacts: Contacts;
  /** The size of this state that the node can hold beside its other states. */
  readonly ownBytes: () => MemorySize;
}

/** Committed entries that are applied at once. Then the node does other things, such as responding to the leader. */
const applyBytesMax = 65_536;

/** The group does not shrink by itself below this number of voters. */
export function fewestVoters({ voterCount, options }: GroupParts): number {
  return voterCount ?? Math.max(votersMin, options.given.expect ?? 0, options.cluster.length);
}

type ServerOptions = ConstructorParameters<typeof ManagedServer>[1];

/** Puts together what the node and the role say about a server. */
export function serverOptions(
  parts: GroupParts,
  { group, address, stateMachine }: Pick<ServerOptions, 'group' | 'address' | 'stateMachine'>,
): ServerOptions {
  const { name, options, voterCount, announced, cacheBytesMax } = parts;
  const { given } = options;
  const dataDir = parts.dataDir.folder;
  return {
    group,
    name,
    address,
    label: given.label ?? '',
    hasSeeds: options.seeds.length > 0,
    voters: { min: fewestVoters(parts), max: voterCount ?? votersMax },
    neverVotes: given.neverVote,
    wasAlwaysAutomatic: announced !== undefined,
    stateMachine,
    state: parts,
    sized: parts.sized,
    isUnused: parts.isUnused,
    isUnread: given.logger === undefined,
    raft: {
      priority: given.priority ?? 0,
      config: { ...defined({ cacheBytesMax }), applyBytesMax, ...defined(given.raft ?? {}) },
      clients: parts.servesClients === true,
      ...(given.preset === 'wan' ? { preset: 'wan' } : {}),
    },
    log: { ...defined({ cacheBytesMax }), ...defined(given.raftLog ?? {}) },
    dataDir,
    recoverCommand: recoverCommand(group, dataDir),
  };
}
