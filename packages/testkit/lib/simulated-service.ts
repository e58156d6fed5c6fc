// What a node gives the service of a role, for a simulated Raft server: the host's real log and its own store.
import type { Clock } from '@grp/core';
import { ownStoreOf } from '@grp/host/internal';
import { replicatedLog, type HostedGroup } from '@grp/host/raft';
import type { StateMachine } from '@grp/raft';
import { continueAlone, type Identity, type ManagedServer, type ServerFolder } from '@grp/raft/internal';

interface ServicePorts {
  readonly log: ReturnType<typeof replicatedLog<string>>;
  readonly ownStore: ReturnType<typeof ownStoreOf>;
  readonly mayBeStranger: () => boolean;
}

/** @param leader the leader's address for clients of the service */
export function servicePorts(server: ManagedServer, clock: Clock, leader: () => string | undefined): ServicePorts {
  // A `HostedGroup` needs a whole node, but passes these on to its server.
  const group = {
    server,
    manager: server.manager,
    consistency: server.consistency,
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
    ownStore: ownStoreOf(server),
    mayBeStranger: (): boolean =>
      server.current === undefined || server.refusal !== undefined || (server.leaderChanges === 0 && !server.isEmpty),
  };
}

/** As `grp raft recover`, on the directory of a stopped server. */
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
