import type { ChartDefinition, HistogramDefinition } from '@grp/node/api';

/** One figure over time, as several lines. */
export interface Chart extends Pick<ChartDefinition, 'id' | 'title' | 'unit'> {
  /** Seconds since 1970, ascending. */
  readonly times: readonly number[];
  /** Each as long as `times`; null: nothing was known. */
  readonly lines: readonly { readonly name: string; readonly values: readonly (number | null)[] }[];
}

/** How many durations of all nodes fall into each bucket of a histogram. */
export interface Distribution extends Omit<HistogramDefinition, 'metric'> {
  /** One more than there are bounds. */
  readonly counts: readonly number[];
}

interface Sample {
  readonly figures?: Readonly<Record<string, number>>;
  /** For each histogram, its counts since the start of the node. */
  readonly counts?: Readonly<Record<string, readonly number[]>>;
}

/** The response to `/v1/cluster/history?kind=figures`. */
export interface FiguresDocument {
  readonly charts: readonly ChartDefinition[];
  readonly histograms?: readonly HistogramDefinition[];
  readonly nodes: readonly {
    readonly name: string;
    readonly lines: readonly (Sample & { readonly at: number })[];
  }[];
}

/** The nodes store their figures at the same times, each by its own clock. */
const stepSeconds = 10;
const keptSeconds = 43_200;
const linesMax = 64;

type Samples = Map<number, Sample>;

/** The figures of all nodes in the last hours. */
export class Figures {
  readonly #nodes = new Map<string, Samples>();
  #definitions: readonly ChartDefinition[] = [];
  #histograms: readonly HistogramDefinition[] = [];

  /** Adds a response. It may repeat earlier samples. */
  take({ charts, histograms = [], nodes }: FiguresDocument, now: number): void {
    this.#definitions = charts;
    this.#histograms = histograms;
    for (const { name, lines } of nodes) {
      const samples: Samples = this.#nodes.get(name) ?? new Map();
      this.#nodes.set(name, samples);
      for (const { at, ...sample } of lines) {
        const second = Math.round(at / 1_000 / stepSeconds) * stepSeconds;
        if (Math.abs(now / 1_000 - second) < keptSeconds) samples.set(second, sample);
      }
      for (const second of samples.keys()) if (second < now / 1_000 - keptSeconds) samples.delete(second);
    }
  }

  /** The charts with at least two samples. */
  charts(): readonly Chart[] {
    return this.#definitions.flatMap((definition) => {
      const lines = this.#linesOf(definition);
      const known = [...new Set([...lines.values()].flatMap((line) => [...line.keys()]))].toSorted((a, b) => a - b);
      if (known.length < 2) return [];
      const times = withGaps(known);
      const names = [...lines.keys()].toSorted(byName).slice(0, linesMax);
      const valuesOf = (name: string) => times.map((time) => lines.get(name)?.get(time) ?? null);
      return [{ ...definition, times, lines: names.map((name) => ({ name, values: valuesOf(name) })) }];
    });
  }

  /** The histograms that have counted something since a time, in wall-clock ms. */
  distributions(from: number): readonly Distribution[] {
    const nodes = Array.from(this.#nodes.values(), (samples) => [...samples].toSorted(([a], [b]) => a - b));
    return this.#histograms.flatMap(({ id, title, bounds }) => {
      const added = nodes.flatMap((samples) =>
        samples.flatMap(([second, { counts }], index) => {
          const later = counts?.[id];
          const earlier = samples[index - 1]?.[1].counts?.[id];
          if (second * 1_000 < from || later === undefined || earlier === undefined) return [];
          const isRestart = earlier.some((count, bucket) => count > (later[bucket] ?? 0));
          return [isRestart ? later : later.map((count, bucket) => count - (earlier[bucket] ?? 0))];
        }),
      );
      const counts = [...bounds, Infinity].map((_, bucket) => added.reduce((sum, one) => sum + (one[bucket] ?? 0), 0));
      return counts.some((count) => count > 0) ? [{ id, title, bounds, counts }] : [];
    });
  }

  #linesOf({ id, isRate, isShared }: ChartDefinition): ReadonlyMap<string, ReadonlyMap<number, number>> {
    const lines = new Map<string, Map<number, number>>();
    for (const [node, samples] of this.#nodes) {
      for (const { key, time, value } of pointsOf(samples, id, isRate === true)) {
        const name = isShared ? key.slice(id.length + 1) || 'all nodes' : node;
        const line = lines.get(name) ?? new Map<number, number>();
        line.set(time, Math.max(line.get(time) ?? 0, value));
        lines.set(name, line);
      }
    }
    return lines;
  }
}

/** The values of one node for a chart. A key is the chart's id, perhaps with a label after a space. */
function* pointsOf(samples: ReadonlyMap<number, Sample>, id: string, isRate: boolean) {
  let previous: { readonly time: number; readonly figures: NonNullable<Sample['figures']> } = { time: 0, figures: {} };
  for (const [time, { figures = {} }] of [...samples].toSorted(([a], [b]) => a - b)) {
    for (const [key, figure] of Object.entries(figures)) {
      if (key !== id && !key.startsWith(`${id} `)) continue;
      const value = isRate ? rateOf(previous.figures[key], figure, time - previous.time) : figure;
      if (value !== undefined) yield { key, time, value };
    }
    previous = { time, figures };
  }
}

/** Undefined: the counter is new, or it is smaller than before, so it has begun anew. */
function rateOf(earlier: number | undefined, later: number, seconds: number): number | undefined {
  return earlier === undefined || later < earlier ? undefined : (later - earlier) / seconds;
}

/** Adds a time without values wherever samples are missing, so that no line is drawn through it. */
function withGaps(times: readonly number[]): readonly number[] {
  return times.flatMap((time, index) => {
    // Of older samples, the nodes send one per minute.
    const isFine = time % 60 !== 0 || times[index - 1] === time - stepSeconds;
    const isGap = (times[index + 1] ?? time) - time > (isFine ? stepSeconds : 60);
    return isGap ? [time, time + stepSeconds] : [time];
  });
}

/** `up to 2.5 ms`, `more than 5 s` */
export function bucketText(bounds: readonly number[], bucket: number): string {
  const seconds = bounds[bucket] ?? bounds.at(-1) ?? 0;
  return `${bucket < bounds.length ? 'up to' : 'more than'} ${seconds < 1 ? `${seconds * 1_000} ms` : `${seconds} s`}`;
}

/** The bucket up to which a share of the durations lies. */
export function quantileText({ bounds, counts }: Distribution, share: number): string {
  let rest = counts.reduce((sum, count) => sum + count, 0) * share;
  return bucketText(
    bounds,
    counts.findIndex((count) => (rest -= count) <= 0),
  );
}

const byName = new Intl.Collator('en', { numeric: true }).compare;
