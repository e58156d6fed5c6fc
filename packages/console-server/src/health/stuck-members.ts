// Members that stop a multicast group: the failure detector still reaches them, so the group does not exclude them.
import { isThere, type ClusterModel, type NodeRow, type Reason } from '../cluster/cluster-state.ts';
import type { Finding } from './finding.ts';

/** The reasons for `lagging`, as all releases word them. */
const words = {
  waitsFor: /^it waits for (\S+) to acknowledge messages/,
  isDeafTo: /^it receives no messages from the leader ([^\s;]+)/,
  isIgnoredBy: /^the leader (\S+) does not order its messages/,
};

/**
 * Advises to stop a member only if two nodes agree on it: the leader waits for a member that does not hear it, or most
 * followers, and at least two, blame the leader. One node alone cannot tell which end of a link is broken.
 */
export function stuckMemberFindings({ rows }: Pick<ClusterModel, 'rows'>): readonly Finding[] {
  const members = rows.filter((row) => isThere(row) && row.roles.includes('gms'));
  return members.flatMap((member) => {
    const others = members.filter((row) => row !== member && mayShareGroup(row, member));
    const blaming = others.filter((row) => [named(row, 'isDeafTo'), named(row, 'isIgnoredBy')].includes(member.name));
    const isFollower = named(member, 'isDeafTo') !== undefined;
    if (!isFollower && isMost(blaming, others)) {
      return stopAdvice(member, blaming, 'it leads the group, and its followers do not get through');
    }

    const leader = others.find((row) => named(row, 'waitsFor') === member.name);
    if (leader === undefined || named(member, 'isDeafTo') !== leader.name) return [];
    const followers = [member, ...others].filter((row) => row !== leader);
    const deaf = followers.filter((row) => [named(row, 'isDeafTo'), named(row, 'isIgnoredBy')].includes(leader.name));
    // Of two members, neither has a majority without the other.
    if (followers.length < 2 || isMost(deaf, followers)) return [];
    return stopAdvice(member, [leader], `the leader ${leader.name} waits for it, and does not get through`);
  });
}

/** A node that does not respond may be in any group. */
function mayShareGroup({ group: a }: NodeRow, { group: b }: NodeRow): boolean {
  return a === undefined || b === undefined || a.group === b.group;
}

function isMost(some: readonly NodeRow[], all: readonly NodeRow[]): boolean {
  return some.length >= 2 && 2 * some.length > all.length;
}

function lagOf({ notReady }: NodeRow): Reason | undefined {
  return notReady.find(({ code, isBrief }) => code === 'lagging' && !isBrief);
}

/** The member that a node names in this way. */
function named(row: NodeRow, how: keyof typeof words): string | undefined {
  return words[how].exec(lagOf(row)?.words ?? '')?.[1];
}

function stopAdvice({ name, http }: NodeRow, [witness]: readonly NodeRow[], why: string): Finding {
  const where = http === undefined ? 'on its host' : 'so that the others continue';
  return {
    level: 'trouble',
    loses: 'service',
    what: `${name} stops the multicast group`,
    nodes: [name],
    since: witness && lagOf(witness)?.since,
    why,
    todo: `Open the port of gms on ${name} for UDP and TCP, or stop the node ${where}:`,
    commands: [http === undefined ? 'grp node stop' : `grp node stop --node ${new URL(http).host}`],
  };
}
