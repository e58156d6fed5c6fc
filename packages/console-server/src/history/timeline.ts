// Defines the console's timeline, which shows when something did not work during the last hours. Each service, node or
// job has a row, called a "lane", in which each period of trouble is a "span". incidents.ts and job-incidents.ts supply
// the lanes.
import { groupBy } from '@grp/core/internal';

/** A period in which something did not work. Times are in wall-clock milliseconds. */
export interface Span {
  /**
   * - For a service: `outage`, or `election` if it lasted less than a second. It is `unknown` while the node that was
   *   asked sees no leader, but cannot reach a majority of the servers, which may have one.
   * - For a node, from its own history: `down`, `stopped`, `frozen` or `unready`.
   * - For a node, from the reports of others: `down`, `stopped`, `cut` (cut off) or `away` (either down or cut off).
   * - For a job: `failing`.
   */
  readonly kind:
    | 'outage'
    | 'election'
    | 'down'
    | 'stopped'
    | 'frozen'
    | 'cut'
    | 'away'
    | 'unready'
    | 'failing'
    | 'unknown';
  readonly from: number;
  /** Undefined while the span is ongoing. */
  readonly to: number | undefined;
}

/** The last hours of one service, node or job. */
export interface Lane {
  readonly of: 'service' | 'node' | 'job';
  readonly name: string;
  /** The lane has no information about the time before this, so that time must not be shown as healthy. */
  readonly knownSince?: number;
  /** The oldest first. */
  readonly spans: readonly Span[];
}

/** When services, nodes and jobs did not work. Nodes and jobs without a failure have no lane. */
export interface Timeline {
  /** The current time, by the clock of the node that was asked. */
  readonly now: number;
  readonly lanes: readonly Lane[];
}

const keptMs = 43_200_000;
const spansMax = 100;
const lanesMax = 64;

/** Groups spans into one lane for each name. */
export function lanesOf(of: Lane['of'], spans: readonly (Span & { readonly name: string })[]): readonly Lane[] {
  return [...groupBy(spans, ({ name }) => name)].map(([name, own]) => ({
    of,
    name,
    spans: own.map(({ kind, from, to }) => ({ kind, from, to })).toSorted((a, b) => a.from - b.from),
  }));
}

/**
 * Trims the lanes to the last twelve hours, and limits the number of spans and lanes so that they fit into a response.
 */
export function timelineOf(all: readonly Lane[], now: number): Timeline {
  const lanes = all.flatMap((lane): Lane | [] => {
    const recent = lane.spans.filter(({ to = now }) => now - to < keptMs);
    if (recent.length === 0 && lane.of !== 'service') return [];
    const spans = recent.slice(-spansMax);
    // If older spans were dropped, mark their period as unknown, so that it does not look healthy.
    return { ...lane, spans, ...(recent.length > spansMax && { knownSince: spans[0]?.from ?? now }) };
  });
  return { now, lanes: lanes.slice(0, lanesMax) };
}
