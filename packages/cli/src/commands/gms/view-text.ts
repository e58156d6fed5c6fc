// Formats the human-readable output of `grp gms view`, including advice for a group that is blocked because it has lost
// its majority.
import { sanitizeText } from '@grp/core';
import { plural } from '@grp/core/internal';
import {
  clusterApi,
  findingText,
  groupRemedies,
  LastResponses,
  parseBlockedGroup,
  type Headline,
  type ViewDocument,
} from '@grp/node/api';
import type { NodeClient } from '../../client/http-client.ts';
import type { Colours } from '../../frame/output.ts';

/** What an operator can do about a blocked group. */
export type Remedies = NonNullable<Headline['advice']>;

/**
 * Returns the advice for a blocked group, or an empty list if the group is not blocked. The advice depends on whether
 * the lost members are down or only cut off, so this asks the node what it knows about the cluster's other nodes.
 */
export async function remediesAt(client: NodeClient, { waitingFor = '' }: ViewDocument): Promise<Remedies> {
  const blocked = parseBlockedGroup(waitingFor);
  if (blocked === undefined) {
    return [];
  }
  // This fails if the node lacks the role console or we lack read permission. The advice is then more general.
  const nodes = await client.ask(clusterApi.nodes, {}).catch(() => ({}));
  return groupRemedies(blocked, new LastResponses().take(nodes, Date.now()));
}

/** Returns a line with the group's status, then the reason and the advice if it is waiting, and then its members. */
export function viewText(document: ViewDocument, remedies: Remedies, colours: Colours): string {
  const { group, delivery, self, status, waitingFor, view, delivered } = document;
  const state = status === 'joined' ? colours.green(status) : colours.yellow(sanitizeText(status));
  const row = `delivered ${delivered.sequence}, order ${sanitizeText(delivered.orderHash)}`;
  const head = [
    `group ${sanitizeText(group)} (${sanitizeText(delivery)}): ${state}, ${row}`,
    ...(waitingFor === undefined ? [] : waitingLines(waitingFor, remedies)),
  ];
  if (view === null) {
    return [...head, 'No view yet.'].join('\n');
  }
  const members = view.members.map(({ id, address }) => {
    const marks = [id === view.leader ? 'leads' : '', id === self ? 'this node' : ''].filter(Boolean).join(', ');
    return `  ${sanitizeText(id)}  ${sanitizeText(address)}${marks === '' ? '' : `  ${colours.dim(marks)}`}`;
  });
  return [...head, `view ${view.id}, ${plural(view.members.length, 'member')}:`, ...members].join('\n');
}

function waitingLines(reason: string, advice: Remedies): readonly string[] {
  const blocked = parseBlockedGroup(reason);
  const statement =
    blocked === undefined
      ? { what: 'Waiting', why: reason.replace(/\.$/, '') }
      : { what: 'Blocked', why: blocked.problem, effect: 'The group needs a majority.' };
  const lines = findingText({ level: 'trouble', ...statement, advice }, String).split('\n');
  return lines.map((line) => sanitizeText(line));
}
