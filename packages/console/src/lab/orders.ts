// Derives the lab's table of the orders of delivery from a run. It lists what each process delivered, and finds the
// first disagreement. A "place" is a position in the order of delivery, starting at 1.
//
// The table is computed from the run's "marks", such as deliveries and crashes. A mark's `lane` is the name of its
// process, and a delivered message, or "change", is identified by its `label`.
import type { SpaceTimeEvent } from '@grp/lab/trace';
import { isExclusion } from './moment.ts';

/** The deliveries of one process, in order. */
interface Row {
  readonly node: string;
  /** How many changes were already in the state that the process received on joining. `deliveries` has the rest. */
  base: number;
  /** Only the deliveries of a process that is `living` at the end of the run have to agree with those of the others. */
  fate: 'living' | 'crashed' | 'excluded';
  readonly deliveries: { readonly label: string; readonly at: number }[];
}

export interface Orders {
  readonly rows: readonly Readonly<Row>[];
  /** The number of places in the longest row. */
  readonly length: number;
  /** The first place at which two living processes delivered different messages. */
  readonly divergesAt: number | undefined;
  /**
   * A message that a crashed process delivered at a place where the survivors delivered a different one. It is set only
   * if the survivors agree with each other.
   */
  readonly lastWords: { readonly node: string; readonly place: number; readonly label: string } | undefined;
}

/** Lists the deliveries of each process over the whole run, and compares them. */
export function ordersOf(events: readonly SpaceTimeEvent[], lanes: readonly string[]): Orders {
  const rows = new Map<string, Row>();
  for (const node of lanes) rows.set(node, { node, base: 0, fate: 'living', deliveries: [] });
  for (const event of events) {
    if (event.type !== 'mark') continue;
    const row = rows.get(event.lane);
    if (row === undefined) continue;
    if (event.mark === 'crash') row.fate = 'crashed';
    else if (isExclusion(event)) row.fate = 'excluded';
    else if (event.view !== undefined) row.fate = 'living';
    else if (event.mark === 'deliver') row.deliveries.push({ label: event.label, at: event.at });
    else if (event.mark === 'state') {
      // The process has received or restored a state, which replaces whatever it had delivered before.
      row.base = event.worker?.count ?? 0;
      if (row.fate === 'crashed') row.fate = 'living'; // A Raft server reports a `state` mark when it restarts.
      row.deliveries.length = 0;
    }
  }
  const list = [...rows.values()];
  const length = Math.max(0, ...list.map(({ base, deliveries }) => base + deliveries.length));
  const divergesAt = firstDifference(list, length);
  return { rows: list, length, divergesAt, lastWords: divergesAt === undefined ? findLastWords(list) : undefined };
}

/** Returns the surviving processes that have delivered less than another survivor by the end of the run. */
export function behindOf({ rows }: Orders): readonly string[] {
  const living = rows.filter(({ fate }) => fate === 'living');
  const lengthOf = ({ base, deliveries }: Readonly<Row>): number => base + deliveries.length;
  const longest = Math.max(0, ...living.map(lengthOf));
  return living.filter((row) => lengthOf(row) < longest).map(({ node }) => node);
}

/** Returns the delivery at a place. Undefined if the row ends earlier, or if the place is within the row's `base`. */
export function atPlace(
  row: Readonly<Row>,
  place: number,
): { readonly label: string; readonly at: number } | undefined {
  return place <= row.base ? undefined : row.deliveries[place - row.base - 1];
}

function firstDifference(rows: readonly Row[], length: number): number | undefined {
  const living = rows.filter(({ fate, deliveries, base }) => fate === 'living' && (deliveries.length > 0 || base > 0));
  for (let place = 1; place <= length; place++) {
    const labels = living.map((row) => (place <= row.base ? undefined : atPlace(row, place)?.label));
    const distinct = new Set(labels.filter((label) => label !== undefined));
    if (distinct.size > 1) return place;
  }
  return undefined;
}

function findLastWords(rows: readonly Row[]): Orders['lastWords'] {
  const living = rows.filter(({ fate }) => fate === 'living');
  for (const row of rows.filter(({ fate }) => fate === 'crashed')) {
    for (const [index, { label }] of row.deliveries.entries()) {
      const place = row.base + index + 1;
      const others = living.flatMap((one) => atPlace(one, place)?.label ?? []);
      if (others.length > 0 && !others.includes(label)) return { node: row.node, place, label };
    }
  }
  return undefined;
}
