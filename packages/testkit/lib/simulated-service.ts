// Lets a service, such as dfs, run on a simulated Raft server (see simulated-raft.ts). On a real node, `@grp/host`
// connects a service to its Raft group. This file reuses that code without needing a whole node.
import type { Clock } from '@grp/core';
import { replicatedLog, type HostedGroup } from '@grp/host/internal/raft';
import type { StateMachine } from '@grp/raft';
import { continueAlone, type Identity, type ManagedServer, type ServerFolder } from '@grp/raft/internal/node';

interface ServicePorts {
  /** The replicated log, through which the service uses its Raft group. */
  readonly log: ReturnType<typeof replicatedLog<string>>;
  /** Identifies the group to clients, so that they notice if a different group responds at a known address. */
  readonly ownStore: ManagedServer['ownStore'];
  /** Returns true until the server is known to belong to the same group as the other nodes. See `HostedGroup`. */
  readonly mayBeStranger: () => boolean;
}

/**
 * Returns what a real node would pass to a service that runs on `server`.
 * @param leader returns the address at which the service's clients reach the leader
 */
export function servicePorts(server: ManagedServer, clock: Clock, leader: () => string | undefined): ServicePorts {
  // A real `HostedGroup` needs a whole node. This stand-in has only a few of its members, which all delegate to the
  // server.
  const group = {
    server,
    get raft() {
      return server.raft;
    },
    get serving() {
      return server.isServing;
    },
    get isLeased() {
      return server.refusal === undefined && server.current?.isLeased() === true;
    },
  };
  return {
    log: replicatedLog(group as HostedGroup, { clock, leader }),
    ownStore: server.ownStore,
    mayBeStranger: (): boolean =>
      server.current === undefined || server.refusal !== undefined || (server.leaderChanges === 0 && !server.isEmpty),
  };
}

/** Does what `grp raft recover` does: makes a stopped server the only voter of a new group, which keeps its state. */
export async function recoverFolder(
  folder: ServerFolder,
  stateMachine: StateMachine,
  lastCommands: () => readonly Uint8Array[],
): Promise<void> {
  const lineage = folder.system.randomDigits();
  await continueAlone(folder, {
    identity: (await folder.readIdentity()) as Identity,
    lineage,
    stateMachine,
    replacesGroup: true,
    keepIn: `/set-aside/${lineage}`,
    prepare: async () => lastCommands(),
  });
}
