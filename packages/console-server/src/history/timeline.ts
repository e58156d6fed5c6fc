import { groupBy } from '@grp/core/compat';

/** A time in which something did not work. Times are wall-clock ms. */
export interface Span {
  /**
   * Of a service: `outage`, or `election` if it was over within a second. Of a node: `down`, `stopped` and `frozen` by
   * its own record; `cut` and `away` (down or cut off) by those of others; `unready`. Of a job: `failing`.
   */
  readonly kind: 'outage' | 'election' | 'down' | 'stopped' | 'frozen' | 'cut' | 'away' | 'unready' | 'failing';
  readonly from: number;
  /** Undefined: it is ongoing. */
  readonly to: number | undefined;
}

/** The last hours of one service, node or job. */
export interface Lane {
  readonly of: 'service' | 'node' | 'job';
  readonly name: string;
  /** Before this time, nothing is known about a service. */
  readonly knownSince?: number;
  /** The oldest first. */
  readonly spans: readonly Span[];
}

/** When services, nodes and jobs did not work. Nodes and jobs without a failure have no lane. */
export interface Timeline {
  /** The time of the node that was asked. */
  readonly now: number;
  readonly lanes: readonly Lane[];
}

const keptMs = 43_200_000;
const spansMax = 100;
const lanesMax = 64;

/** One lane for each name. */
export function lanesOf(of: Lane['of'], spans: readonly (Span & { readonly name: string })[]): readonly Lane[] {
  return [...groupBy(spans, ({ name }) => name)].map(([name, own]) => ({
    of,
    name,
    spans: own.map(({ kind, from, to }) => ({ kind, from, to })).toSorted((a, b) => a.from - b.from),
  }));
}

/** Keeps what fits into a response: the last twelve hours, and the newest spans of each lane. */
export function timelineOf(all: readonly Lane[], now: number): Timeline {
  const lanes = all.flatMap((lane): Lane | [] => {
    const recent = lane.spans.filter(({ to = now }) => now - to < keptMs);
    if (recent.length === 0 && lane.of !== 'service') return [];
    const spans = recent.slice(-spansMax);
    // The time of the spans that are left out must not look healthy.
    return { ...lane, spans, ...(recent.length > spansMax && { knownSince: spans[0]?.from ?? now }) };
  });
  return { now, lanes: lanes.slice(0, lanesMax) };
}
