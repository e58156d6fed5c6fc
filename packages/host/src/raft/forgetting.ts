// Removes a dead node from the groups of a cluster. A node that lacks a group asks one of its servers.
import { causeText, GrpError, systemClock, type Address, type Clock, type Streams } from '@grp/core';
import { reportAgeMaxMs } from '@grp/core/judgement';
import { PeerRequests, wasConnected } from '@grp/raft/protocol';
import { addressesOfRole, livingMembers } from '../roles/membership.ts';
import type { Forgetting } from '../roles/running-role.ts';
import { askNode } from './rpc.ts';
import { RaftRequests } from './raft-requests.ts';
import { groupsOf, serversOf, unseenRoles, type JudgedGroup, type Survey, type SurveyParts } from './stop-check.ts';

/** What a node needs to forget another one. */
export interface ForgettingParts extends SurveyParts {
  /** Connects to the port of raft of other nodes, also if this node has no such port. */
  readonly streams?: (() => Streams) | undefined;
  readonly clock?: Clock;
}

/** The other node asks all nodes, changes the servers of its group, and then the state of its role. */
const responseTimeoutMs = 20_000;

/** Whether the membership, a group or a role has signs of life of this node. */
export function isRunning({ name, membership, roles }: SurveyParts, survey: Survey, node: string): boolean {
  if ([...roles.values()].some((role) => role.hearsPeer?.(node) === true)) return true;
  const heard = groupsOf(survey).flatMap(({ reports }) => reports.filter(({ ageMs }) => ageMs <= reportAgeMaxMs));
  const living = membership === undefined ? [] : livingMembers(membership).map((member) => member.name);
  return [name, ...heard.map((report) => report.node), ...living].includes(node);
}

/** Tries each group, also if another one fails. */
export async function forgetEverywhere(
  parts: ForgettingParts,
  survey: Survey,
  node: string,
): Promise<readonly (Forgetting & { readonly group: string })[]> {
  const tried = groupsOf(survey).map(async (group) => {
    const outcome = await (survey.own.includes(group) ? forgetHere : forgetElsewhere)(parts, group, node);
    return { group: group.name, ...outcome };
  });
  const unseen = survey.others === undefined ? unseenRoles(parts.membership, node) : [];
  const obstacle = 'this node lacks these roles; run the command on a node that has them';
  return [...(await Promise.all(tried)), ...unseen.map(({ of: group }) => ({ group, isRemoved: false, obstacle }))];
}

/** For the roles that have peers of their own. */
export function forgetInRoles(
  { roles }: SurveyParts,
  node: string,
  how: { readonly isDeclaredDead: boolean },
): Promise<readonly (Forgetting & { readonly group: string })[]> {
  return Promise.all(
    [...roles].map(async ([group, role]) => ({ group, isRemoved: false, ...(await role.forgetPeer?.(node, how)) })),
  );
}

/** For a group of this node: removes the node's servers, and then what the role stores about it. */
export async function forgetHere(parts: SurveyParts, group: JudgedGroup, node: string): Promise<Forgetting> {
  if (group.doubt !== undefined) return inDoubt(group, group.doubt.reason);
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

/** A group without its majority cannot remove a server, and a recovery is the only way on if the others stay away. */
function inDoubt({ tolerance, missing }: JudgedGroup, reason: string): Forgetting {
  const isLost = tolerance < 0 && missing.some(({ cause }) => cause === 'silent' || cause === 'replaced');
  const hint = '; start a majority, or if their disks are lost permanently, see "grp raft recover --help"';
  return { isRemoved: false, obstacle: isLost ? `${reason}${hint}` : reason };
}

async function forgetElsewhere(parts: ForgettingParts, group: JudgedGroup, node: string): Promise<Forgetting> {
  const { name, reports, doubt, hasContentElsewhere } = group;
  if (reports.every(({ state }) => state === 'absent')) {
    const obstacle = `${node} has this group, and no running node does; start a node with its role`;
    return { isRemoved: false, ...(group.awayNodes?.includes(node) === true && { obstacle }) };
  }
  if (doubt !== undefined) return inDoubt(group, doubt.reason);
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
      obstacle = wasConnected(cause)
        ? `${server} has an older release; run there: grp raft remove ${node} --group ${name}`
        : `${server} was asked in vain: ${causeText(cause)}`;
    }
  }
  const mayHaveIt = serversOf(group, node).length > 0 || hasContentElsewhere === true;
  return { isRemoved: false, ...(mayHaveIt && { obstacle }) };
}

/** The port of raft of another node. */
function addressOf({ membership, groups }: SurveyParts, node: string): string | undefined {
  const servers = groups().flatMap((group) => group.servers().filter(({ peer }) => peer !== ''));
  return (
    addressesOfRole(membership, 'raft').get(node) ?? servers.find((server) => server.node === node)?.peer ?? undefined
  );
}
