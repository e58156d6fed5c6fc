// Which nodes are cut off. A node often gets the status of nodes that its protocols do not reach, so both sides of a
// partition can come to the same result.
import { roleOfGroup } from '@grp/core/judgement';
import { parseBlockedGroup } from './blocked-group.ts';

/** How a partition affects a node. */
export interface Side {
  /** The membership of the node that was asked calls it down, but it responds to that node or to another one. */
  readonly isAcross?: true;
  /** It runs, but on the smaller side. */
  readonly isCutOff?: true;
}

/** What the rules need of a node. */
interface Row {
  readonly name: string;
  readonly isSelf: boolean;
  readonly state: string;
  readonly reach: string;
  readonly ageMs?: number | undefined;
  readonly sees: ReadonlyMap<string, string>;
  readonly raft: readonly { readonly group: string; readonly role: string }[];
  readonly group: { readonly status: string } | undefined;
  readonly notReady: readonly {
    readonly role: string;
    readonly code: string;
    readonly words: string;
    readonly isBrief: boolean;
  }[];
}

/**
 * Adds its side to each row. Invariant: a node that responds to somebody is never down. For example, in n1 | n2 n3, the
 * membership of n1 calls n2 and n3 down, but the node that is cut off is n1.
 */
export function withSides<One extends Row>(rows: readonly One[], hasEnded: (row: One) => boolean): (One & Side)[] {
  const hasMembership = rows.some(({ isSelf, sees }) => isSelf && sees.size > 0);
  const across = rows.filter((row) => row.state === 'down' && !hasEnded(row) && isHeard(row, rows));
  const cutOff = hasMembership ? smallerSide(rows, across) : rows.filter((row) => missesOthers(row, rows));
  return rows.map((row) => ({
    ...row,
    ...(across.includes(row) && { isAcross: true }),
    ...((cutOff.includes(row) || (!hasMembership && across.includes(row))) && { isCutOff: true }),
  }));
}

/** It has responded now, or a moment ago. */
function hasResponded({ reach, ageMs }: Row): boolean {
  return reach === 'ok' || ageMs !== undefined;
}

function isHeard(row: Row, rows: readonly Row[]): boolean {
  return hasResponded(row) || rows.some(({ reach, sees }) => reach === 'ok' && sees.get(row.name) === 'alive');
}

/** The nodes outside the largest side. Of two equal sides, one with the leader of a log counts as larger. */
function smallerSide(rows: readonly Row[], across: readonly Row[]): readonly Row[] {
  const near = rows.filter(({ state }) => state === 'alive' || state === 'suspect');
  // The nodes across may be split, too. In large clusters, they send no lists, and count as one side.
  const farSides = across
    .filter(hasResponded)
    .map(({ sees }) => across.filter(({ name }) => sees.get(name) !== 'down'));
  const weightOf = (side: readonly Row[]): number => side.length + (side.some(leadsLog) ? 0.5 : 0);
  const [largest = near] = [near, ...farSides].toSorted((a, b) => weightOf(b) - weightOf(a));
  return [...near.filter(hasResponded), ...across].filter((row) => !largest.includes(row));
}

function leadsLog({ raft }: Row): boolean {
  return raft.some(({ role }) => role === 'leader');
}

/** Without a membership: for some seconds, a node has missed a leader that leads, or members that continue. */
function missesOthers({ notReady }: Row, rows: readonly Row[]): boolean {
  const leaders = rows.flatMap(({ raft }) => raft).filter(({ role }) => role === 'leader');
  const joined = new Set(rows.filter(({ group }) => group?.status === 'joined').map(({ name }) => name));
  return notReady
    .filter(({ isBrief }) => !isBrief)
    .some(({ role, code, words }) =>
      code === 'no-leader'
        ? leaders.some(({ group }) => roleOfGroup(group) === role)
        : parseBlockedGroup(words)?.lost.some((name) => joined.has(name)),
    );
}
