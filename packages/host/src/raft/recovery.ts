// What the commands share that work on the Raft groups of a stopped node. Three of them create new groups:
// - restore.ts starts a group from a backup.
// - survivor.ts starts a group from the log of one remaining server.
// - fork.ts turns a copy of a cluster's directories into a separate cluster.
//
// In each case the group gets a new "lineage". That string is part of the group's name in Raft's messages, which keeps
// the servers of the old and the new group from mixing their logs.
import type { ReplicatedFacts, Role } from '../roles/role.ts';
import { recoveryError } from './backup.ts';
import { isFolderOfProgram } from './identity.ts';

/** The roles, or their factories, whose groups may be in a data directory. */
export type RecoveredRoles = readonly Pick<Role, 'definition'>[];

/**
 * Throws if the directory belongs to a program that calls `openRaft` directly, rather than to a node.
 * @throws GrpError RECOVERY_FOLDER_OF_PROGRAM
 */
export function refuseFolderOfProgram(folder: string): void {
  if (isFolderOfProgram(folder)) throw recoveryError('RECOVERY_FOLDER_OF_PROGRAM', { context: { folder } });
}

/** The error for a data directory that lacks the wanted group. */
export function noServer(folder: string, group: string | undefined, groups: readonly string[]): Error {
  const context = { group: group ?? 'of any role', folder, groups: groups.join(', ') || 'none' };
  return recoveryError('RECOVERY_NO_SERVER', { context });
}

/** Returns what a group's role declares about recovering it, or undefined if none of `roles` has the group. */
export function replicatedFacts(roles: RecoveredRoles, group: string): ReplicatedFacts | undefined {
  return allFacts(roles).find((facts) => facts.group === group);
}

/** The names of the groups of these roles. */
export function groupsOf(roles: RecoveredRoles): readonly string[] {
  return allFacts(roles).map(({ group }) => group);
}

function allFacts(roles: RecoveredRoles): readonly ReplicatedFacts[] {
  return roles.flatMap(({ definition: { replicated } }) => (typeof replicated === 'object' ? replicated : []));
}
