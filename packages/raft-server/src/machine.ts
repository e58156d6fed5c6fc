import { checkOptions, groupOfRole, is, required, roleOfGroup } from '@grp/core/internal';
import { defineRole, type RaftMachine, type ReplicatedRaft, type Role } from '@grp/host';
import { invalidOption } from '@grp/host/api';

/** The options of `raftMachine`. They mean the same as in `openRaft`. */
export interface RaftMachineOptions<Command, Answer, Query = Command, Result = Answer> extends RaftMachine<
  Command,
  Answer,
  Query,
  Result
> {
  /**
   * The name of the Raft group and of the role: 2 to 32 lower-case letters, digits or `-`. The data is stored under this
   * name, so don't change it.
   */
  readonly group: string;
}

// `replicate` checks the machine in detail when the node opens.
const checks = {
  group: required(is.string),
  stateMachine: required(is.objectWith('apply')),
  codec: is.objectWith('encode', 'decode'),
  memory: is.objectWith('usedBytes'),
};

/**
 * Returns a role that replicates a state machine of `openRaft` on all nodes that have the role. Its service has `propose`
 * and `read`. The state machine must be empty, so make a new role for each node and each start.
 * @throws GrpError NODE_ROLE_INVALID or NODE_OPTION_INVALID if `group` cannot name a role
 * @example
 * let total = 0;
 * const counter = raftMachine({
 *   group: 'counter',
 *   stateMachine: {
 *     apply: (add: number) => (total += add),
 *     snapshot: () => total,
 *     restore: (saved: number) => void (total = saved),
 *   },
 * });
 */
export function raftMachine<Command, Answer, Query = Command, Result = Answer>(
  options: RaftMachineOptions<Command, Answer, Query, Result>,
): Role<ReplicatedRaft<Command, Answer, Query, Result>> {
  const { group, ...machine } = checkOptions('raftMachine', options, checks);
  // The commands that restore and recover would read the data of such a group with the state machine of grp's own role.
  if (groupOfRole(roleOfGroup(group)) !== undefined) {
    throw invalidOption('group', `${group} is the name of one of grp's own groups, so choose another`);
  }
  return defineRole({
    name: group,
    summary: 'A state machine of the program',
    replicated: true,
    open: (context) => ({ service: context.replicate(machine) }),
  })();
}
