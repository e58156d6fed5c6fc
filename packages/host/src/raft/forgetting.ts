// Removes a dead node from the groups of a cluster, for `Departure.forget` (the command `grp node forget`).
//
// The node that handles the command need not run every Raft group. It changes its own groups directly (`forgetHere`).
// For any other group, it asks one of that group's servers to do so (`forgetElsewhere`). Roles that track their peers
// without Raft, such as gms, are asked separately (`forgetInRoles`).
//
// Each attempt results in a `Forgetting`, which says whether anything was removed, and names an "obstacle" if the node
// may still be in the group.
import { GrpError, systemClock, type Address, type Clock, type Streams } from '@grp/core';
import { causeText, reportAgeMaxMs } from '@grp/core/internal';
import { PeerRequests } from '@grp/raft/protocol';
import { addressesOfRole, livingMembers } from '../roles/membership.ts';
import type { Forgetting } from '../roles/running-role.ts';
import { askNode } from './rpc.ts';
import { RaftRequests } from './raft-requests.ts';
import { groupsOf, serversOf, unseenRoles, type JudgedGroup, type Survey, type SurveyParts } from './stop-check.ts';

/** What a node needs to forget another one. */
export interface ForgettingParts extends SurveyParts {
  /** Returns the streams with which to dial other nodes' Raft ports. This works even if this node has no Raft port. */
  readonly streams?: (() => Streams) | undefined;
  readonly clock?: Clock;
}

/**
 * How long to wait for a node that forgets on our behalf. It has to survey all nodes, change the servers of its group,
 * and then update the state of its role.
 */
const responseTimeoutMs = 20_000;

/** Whether `node` is this node, or the membership, a Raft group or a role has heard from it recently. */
export function isRunning({ name, membership, roles }: SurveyParts, survey: Survey, node: string): boolean {
  if ([...roles.values()].some((role) => role.hearsPeer?.(node) === true)) return true;
  const heard = groupsOf(survey).flatMap(({ reports }) => reports.filter(({ ageMs }) => ageMs <= reportAgeMaxMs));
  const living = membership === undefined ? [] : livingMembers(membership).map((member) => member.name);
  return [name, ...heard.map((report) => report.node), ...living].includes(node);
}

/** Removes the node from every Raft group of the cluster. An obstacle in one group does not stop the others. */
export async function forgetEverywhere(
  parts: ForgettingParts,
  survey: Survey,
  node: string,
): Promise<readonly (Forgetting & { readonly group: string })[]> {
  const tried = groupsOf(survey).map(async (group) => {
    const outcome = await (survey.own.includes(group) ? forgetHere : forgetElsewhere)(parts, group, node);
    return { group: group.name, ...outcome };
  });
  // If the survey could not cover the groups of other nodes, report the dead node's roles that this node does not run.
  const unseen = survey.others === undefined ? unseenRoles(parts.membership, node) : [];
  const obstacle = 'this node lacks these roles; run the command on a node that has them';
  return [...(await Promise.all(tried)), ...unseen.map(({ of: group }) => ({ group, isRemoved: false, obstacle }))];
}

/** Removes the node from the roles that keep their own list of peers. */
export function forgetInRoles(
  { roles }: SurveyParts,
  node: string,
  how: { readonly isDeclaredDead: boolean },
): Promise<readonly (Forgetting & { readonly group: string })[]> {
  return Promise.all(
    [...roles].map(async ([group, role]) => ({ group, isRemoved: false, ...(await role.forgetPeer?.(node, how)) })),
  );
}

/** Removes the node from a Raft group that this node runs: first its servers, then what the role stores about it. */
export async function forgetHere(parts: SurveyParts, group: JudgedGroup, node: string): Promise<Forgetting> {
  if (group.doubt !== undefined) return obstacleFromDoubt(group, group.doubt.reason);
  const steps = serversOf(group, node).map((id) => ({ type: 'remove', id }) as const);
  try {
    if (steps.length > 0) await new RaftRequests(parts.groups).change(group.name, { steps });
  } catch (cause) {
    if (!(cause instanceof GrpError)) throw cause;
    return { isRemoved: false, obstacle: cause.message };
  }
  const [, role] = [...parts.roles].find(([name]) => parts.groupOf?.(name)?.name === group.name) ?? [];
  const stored = await role?.forget?.(node);
  return { ...stored, isRemoved: steps.length > 0 || stored?.isRemoved === true };
}

/**
 * Describes why a group that is in doubt, for example without a leader, cannot remove a server. If it has lost its
 * majority to silent or replaced voters, adds the advice to start them or to recover the group.
 */
function obstacleFromDoubt({ tolerance, missing }: JudgedGroup, reason: string): Forgetting {
  const isLost = tolerance < 0 && missing.some(({ cause }) => cause === 'silent' || cause === 'replaced');
  const hint = '; start a majority, or if their disks are lost permanently, see "grp raft recover --help"';
  return { isRemoved: false, obstacle: isLost ? `${reason}${hint}` : reason };
}

/** Removes the node from a Raft group that this node does not run, by asking the group's servers one after another. */
async function forgetElsewhere(parts: ForgettingParts, group: JudgedGroup, node: string): Promise<Forgetting> {
  const { name, reports, doubt, hasContentElsewhere } = group;
  // No running node has this group. That is an obstacle only if the dead node had it.
  if (reports.every(({ state }) => state === 'absent')) {
    const obstacle = `${node} has this group, and no running node does; start a node with its role`;
    return { isRemoved: false, ...(group.awayNodes?.includes(node) === true && { obstacle }) };
  }
  if (doubt !== undefined) return obstacleFromDoubt(group, doubt.reason);
  const { streams, clock = systemClock() } = parts;
  const servers = reports.flatMap((report) => (report.state === 'member' ? report.node : []));
  let obstacle = `run the command on ${servers[0]}`;
  for (const server of servers) {
    const address = addressOf(parts, server);
    if (address === undefined || streams === undefined) continue;
    const requests = new PeerRequests({ dial: (to, ...rest) => streams().dial(to as Address, ...rest), clock });
    try {
      return await askNode(requests, address, { ask: 'forget', group: name, node }, responseTimeoutMs);
    } catch (cause) {
      obstacle = `${server} was asked in vain: ${causeText(cause)}`;
    }
  }
  // No server has responded. That matters only if the node is a server of the group, or may hold some of its files.
  const mayHaveIt = serversOf(group, node).length > 0 || hasContentElsewhere === true;
  return { isRemoved: false, ...(mayHaveIt && { obstacle }) };
}

/** Returns another node's Raft address, from the membership or else from one of this node's groups. */
function addressOf({ membership, groups }: SurveyParts, node: string): string | undefined {
  const servers = groups().flatMap((group) => group.servers().filter(({ peer }) => peer !== ''));
  return (
    addressesOfRole(membership, 'raft').get(node) ?? servers.find((server) => server.node === node)?.peer ?? undefined
  );
}
