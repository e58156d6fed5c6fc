// The server of a hosted group: its options, and how its log and its raft server are opened and closed.
import { defined, type Address, type Millis } from '@grp/core';
import {
  createRaft,
  type Raft,
  type RaftEvent,
  type RaftNetwork,
  type RaftOptions,
  type StateMachine,
} from '@grp/raft';
import { refuseLoss, type Budget, type Overseer, type RunningServer } from '@grp/raft/protocol';
import { openLog, type Log } from '@grp/storage';
import { nodeDisk, type NodeDisk } from '@grp/storage/node';
import type { DataDir } from '../data-dir.ts';
import type { Histogram } from '../metrics.ts';
import type { RaftContext } from '../options.ts';
import type { Contacts } from './contacts.ts';
import { recoverCommand } from './group-reports.ts';
import { wireGroup, type Beginning, type Identity } from './identity.ts';
import { timedDisk } from './timed-disk.ts';

/** How a role runs its raft group. */
export interface OpenOptions {
  /** Decides the server's identity if its folder is empty (default: from the cluster file and the seeds). */
  readonly begin?: Beginning | undefined;
  /** Describes an applied entry for recordings. */
  readonly describe?: ((command: Uint8Array, answer: Uint8Array) => readonly string[]) | undefined;
  /** Memory for the newest entries, for followers that are slightly behind (default: that of storage and raft). */
  readonly cacheBytesMax?: number | undefined;
  /** The role whose port the clients of this group use (default: there are no clients). */
  readonly clientRole?: string | undefined;
  /** What this server tells servers of commit 508310f0, which know no format levels (default 1). */
  readonly commandVersion?: number | undefined;
  /** Whether nodes can send commands over the port of raft (default false). */
  readonly servesClients?: boolean | undefined;
  /** The log only describes content that is stored outside it, so it is no backup (default false). */
  readonly hasContentElsewhere?: boolean | undefined;
  /** The number of voters, if an operator has set it (default: it follows the number of hosts). */
  readonly voterCount?: number | undefined;
  /** Servers of older releases that ask to be added in a way of their role. */
  readonly announced?: (() => readonly RunningServer[]) | undefined;
}

/** What a group gets from its host and its role. */
export interface GroupParts extends RaftContext, OpenOptions {
  readonly dataDir: DataDir;
  readonly contacts: Contacts;
  readonly overseer: Overseer;
  readonly budget: Budget | undefined;
}

/** Committed entries that are applied at once. Then the node does other things, such as answering the leader. */
const applyBytesMax = 65_536;

/** A server with its open log. */
export interface OpenServer {
  readonly raft: Raft;
  readonly log: Log;
  readonly disk: NodeDisk;
  readonly openedAt: Millis;
  /** Whether it was opened as a new server. */
  readonly wasEmpty: boolean;
}

interface ServerPlan {
  readonly group: string;
  readonly folder: string;
  readonly identity: Identity;
  readonly wasEmpty: boolean;
  readonly address: Address;
  readonly network: RaftNetwork;
  readonly stateMachine: StateMachine;
  readonly groupId: NonNullable<RaftOptions['groupId']>;
  /** Gets the times of the log's syncs. */
  readonly syncs: Histogram;
  readonly onEvent: (event: RaftEvent) => void;
}

/** Reads the log, and starts its server. @throws GrpError if the disk has an error, or the log has lost entries */
export async function openServer(parts: GroupParts, plan: ServerPlan): Promise<OpenServer> {
  const { clock, logger, options, cacheBytesMax } = parts;
  const { group, folder, identity, wasEmpty } = plan;
  const disk = timedDisk(nodeDisk(folder), clock, plan.syncs);
  const config = { ...defined({ cacheBytesMax }), ...defined(options.given.raftLog ?? {}) };
  const user = {
    id: identity.id,
    folder,
    firstVoters: identity.bootstrap?.voters,
    hasPeers: options.seeds.length > 0 || parts.contacts.addresses().length > 0,
    recoverCommand: recoverCommand(group, parts.dataDir.folder),
  };
  // The data folder is locked already.
  const log = await openLog({
    disk,
    clock,
    logger,
    exclusive: false,
    config,
    onDamage: (found) => refuseLoss(found, user),
  });
  const raft = await startRaft(parts, plan, log).catch(async (cause: unknown) => {
    // Nothing may write into the folder of a node that has not started.
    await log.close().catch(() => {}); // the first error says more
    disk.close();
    throw cause;
  });
  return { raft, log, disk, openedAt: clock.now(), wasEmpty };
}

/** Stops the server, and then closes its log. */
export async function closeServer({ raft, log, disk }: OpenServer): Promise<void> {
  await raft.stop();
  await log.close();
  disk.close();
}

async function startRaft(parts: GroupParts, plan: ServerPlan, log: Log): Promise<Raft> {
  const { clock, random, logger, options, cacheBytesMax } = parts;
  const { group, identity, network } = plan;
  const raft = createRaft(
    { log, network, clock, random: random.fork(`raft-${group}`), logger, defer: setImmediate },
    {
      id: identity.id,
      group: wireGroup(group, identity.lineage),
      groupId: plan.groupId,
      stateMachine: plan.stateMachine,
      overseer: parts.overseer,
      budget: parts.budget,
      onError: options.given.onError, // the server logs the error itself
      address: plan.address,
      priority: options.given.priority ?? 0,
      config: { ...defined({ cacheBytesMax }), applyBytesMax, ...defined(options.given.raft ?? {}) },
      clients: parts.servesClients === true,
      ...(options.given.preset === 'wan' ? { preset: 'wan' } : {}),
      ...(identity.bootstrap && { bootstrap: identity.bootstrap }),
    },
  );
  raft.on(plan.onEvent);
  await raft.start();
  return raft;
}
