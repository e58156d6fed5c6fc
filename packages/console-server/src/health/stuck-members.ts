// Finds a member that stalls its multicast group (the role gms). If a member's multicast traffic does not get through
// but the failure detector still reaches it, the group keeps waiting for it and does not exclude it. An operator then
// has to open its port or stop it.
//
// The evidence is the text of the reasons that members give with the health code `lagging`.
import { isThere, type ClusterModel, type NodeRow, type Reason } from '../cluster/cluster-state.ts';
import type { Finding } from './finding.ts';

/**
 * Patterns for three of the reasons with the code `lagging`, which all releases word in the same way. Each captures the
 * name of the member that is blamed.
 */
const lagPatterns = {
  waitsFor: /^it waits for (\S+) to acknowledge messages/,
  isDeafTo: /^it receives no messages from the leader ([^\s;]+)/,
  isIgnoredBy: /^the leader (\S+) does not order its messages/,
};

/**
 * Advises stopping a member only if at least two nodes agree, because one node alone cannot tell which end of a link is
 * broken. There are two cases:
 * - The member is the leader, and a majority of its followers, at least two, blame it.
 * - The member is a follower that receives nothing from the leader, and the leader is waiting for it.
 */
export function stuckMemberFindings({ rows }: Pick<ClusterModel, 'rows'>): readonly Finding[] {
  const members = rows.filter((row) => isThere(row) && row.roles.includes('gms'));
  return members.flatMap((member) => {
    const others = members.filter((row) => row !== member && mayShareGroup(row, member));
    const blaming = others.filter((row) =>
      [memberNamedBy(row, 'isDeafTo'), memberNamedBy(row, 'isIgnoredBy')].includes(member.name),
    );
    const isFollower = memberNamedBy(member, 'isDeafTo') !== undefined;
    if (!isFollower && isMajority(blaming, others)) {
      return stopFinding(member, blaming, 'it leads the group, and its followers do not get through');
    }

    const leader = others.find((row) => memberNamedBy(row, 'waitsFor') === member.name);
    if (leader === undefined || memberNamedBy(member, 'isDeafTo') !== leader.name) return [];
    const followers = [member, ...others].filter((row) => row !== leader);
    const deaf = followers.filter((row) =>
      [memberNamedBy(row, 'isDeafTo'), memberNamedBy(row, 'isIgnoredBy')].includes(leader.name),
    );
    // In a group of two, stopping one member leaves the other without a majority. And if most followers blame the
    // leader, the first case applies to the leader instead.
    if (followers.length < 2 || isMajority(deaf, followers)) return [];
    return stopFinding(member, [leader], `the leader ${leader.name} waits for it, and does not get through`);
  });
}

/** Whether two nodes may be in the same multicast group. A node that has not reported its group may be in any. */
function mayShareGroup({ group: a }: NodeRow, { group: b }: NodeRow): boolean {
  return a === undefined || b === undefined || a.group === b.group;
}

/** Whether `some` is more than half of `all`, and has at least two nodes. */
function isMajority(some: readonly NodeRow[], all: readonly NodeRow[]): boolean {
  return some.length >= 2 && 2 * some.length > all.length;
}

function lagOf({ notReady }: NodeRow): Reason | undefined {
  return notReady.find(({ code, isBrief }) => code === 'lagging' && !isBrief);
}

/** Returns the member that a node blames for its lag, if its reason matches the pattern `how`. */
function memberNamedBy(row: NodeRow, how: keyof typeof lagPatterns): string | undefined {
  return lagPatterns[how].exec(lagOf(row)?.words ?? '')?.[1];
}

function stopFinding({ name, http }: NodeRow, [witness]: readonly NodeRow[], why: string): Finding {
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
