// Puts into words what the wall of colours (moment.ts) and the table of the orders of delivery (orders.ts) show.
//
// Two processes that disagree are always reported as a fault. A process that has only delivered less may be waiting
// correctly, for example behind a cut link, so that is reported as a fault only if the run has violated a guarantee.
import { listText, plural } from '@grp/core/internal';
import { momentAt } from './moment.ts';
import { atPlace, behindOf, type Orders } from './orders.ts';
import type { Shown } from './shown.ts';

/** Returns the icon and the label of the wall at the time `at`. */
export function wallVerdict(
  { timeline, result }: Shown,
  at: number,
): { readonly kind: 'well' | 'ahead' | 'broken'; readonly text: string } {
  const { workers, isEqual, behind, isFinal } = momentAt(timeline, at);
  if (!isEqual) return { kind: 'broken', text: 'they differ' };
  if (behind === 0) {
    return {
      kind: 'well',
      text: workers.some(({ isExcluded }) => isExcluded) ? 'all members the same' : 'all the same',
    };
  }
  const apart = `${plural(behind, 'change')} apart`;
  if (isFinal && result.violations.length > 0) return { kind: 'broken', text: `they differ, and end ${apart}` };
  return { kind: 'ahead', text: `same so far, ${apart}` };
}

/** Says why the deliveries of these processes are not compared with those of the others. */
export function exclusionText(nodes: readonly string[]): string {
  return `The majority has excluded ${listText(nodes)}, whose deliveries no longer count.`;
}

/** Returns the sentence above the table of orders, whether it reports no fault, and the place to highlight. */
export function ordersVerdict({ orders, result: { divergence, violations } }: Shown): {
  readonly isWell: boolean;
  readonly text: string;
  readonly divergesAt: number | undefined;
} {
  const excluded = orders.rows.filter(({ fate }) => fate === 'excluded').map(({ node }) => node);
  const withExcluded = (text: string): string => (excluded.length === 0 ? text : `${text} ${exclusionText(excluded)}`);
  const { divergesAt, lastWords } = orders;
  const isUneven = lastWords !== undefined || behindOf(orders).length > 0;
  const isWell = divergesAt === undefined && !(isUneven && violations.length > 0);
  // For a group, the simulation explains the cause of the fault.
  if (!isWell && divergence !== undefined) {
    return { isWell, text: withExcluded(divergence.sentence), divergesAt: divergence.position };
  }
  return { isWell, text: withExcluded(describeOrders(orders)), divergesAt };
}

/** Says whether the processes delivered in the same order. */
function describeOrders(orders: Orders): string {
  const { rows, divergesAt, lastWords } = orders;
  if (rows.every(({ fate }) => fate === 'crashed')) return 'All processes have crashed.';
  const who = rows.some(({ fate }) => fate === 'excluded') ? 'living members' : 'that live';
  if (divergesAt === undefined) {
    const behind = behindOf(orders);
    const same =
      behind.length === 0
        ? `All ${who} have delivered the same, in the same order`
        : `No two ${who} disagree on a place, but ${listText(behind)} ${behind.length === 1 ? 'has' : 'have'} delivered less than the others`;
    if (lastWords === undefined) return `${same}.`;
    const { node, place, label } = lastWords;
    return `${same}. But ${node}, which died, had delivered ${label} at place ${place}, and they have something else there.`;
  }
  const clauses = rows.flatMap((row) => {
    const label = atPlace(row, divergesAt)?.label;
    return label === undefined ? [] : [`${row.node} delivered ${label}`];
  });
  return `At place ${divergesAt} the orders part: ${listText(clauses)}.`;
}
