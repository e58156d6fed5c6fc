// Lets a follower accept commands, by forwarding them to the leader of its Raft group. The roles kv and chat use this,
// so that their clients can send a write to any server. The follower acts as an ordinary Raft client of the others.
import { GrpError, type Clock } from '@grp/core';
import { withPosition } from '@grp/raft/internal';
import type { HostedGroup } from './hosted-group.ts';
import { overloaded, underOneLeader, type Proposing } from './replicated-log.ts';

interface ForwardingParts {
  /** The group must have been opened with `servesClients`. */
  readonly group: HostedGroup;
  readonly clock: Clock;
}

/**
 * An attempt continues beyond this time only while the leader stays the same (see `underOneLeader`). If it is given up,
 * the role retries the command itself.
 */
const attemptMs = 2_000;

/**
 * Forwards a command to the leader, and resolves with its response. Returns undefined, and sends nothing, if no other
 * server's address is known. The command is sent without a client session, so Raft does not detect duplicates. A
 * command that may be retried needs a request id of its own.
 */
export function forward(
  parts: ForwardingParts,
  command: Uint8Array,
  options: Proposing,
): Promise<Uint8Array> | undefined {
  const { group } = parts;
  // In a group made by `grp raft fork`, a server has no address until its copy has been started.
  if (!group.servers().some(({ node, peer }) => node !== group.nodeName && peer !== '')) return undefined;
  return underOneLeader(parts, attemptMs, options, async (wait) =>
    group.server.client().propose(command, withPosition({ ...wait, session: 'none' }, options.position)),
  ).catch((cause: unknown) => {
    throw cause instanceof GrpError && cause.code === 'RAFT_OVERLOADED' ? overloaded(cause) : cause;
  });
}
