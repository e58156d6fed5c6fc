// A small Prometheus exporter. The parts of a node add their metrics to a `Registry`, whose method `metrics` renders
// them in the text format. The registry stores no values: it calls back to read them at each scrape. A metric that
// fails or times out is reported and has no values in that scrape, so that it cannot break the others.
//
// Counters and gauges are added in sets that share their "facts": an object, such as a server's status, that is fetched
// once for each scrape. Histograms are added one at a time, and are read synchronously.
import { checkValue, is } from './edge/checks.ts';
import { callbackError, callNow, isThenable, warn, type Report } from './edge/guard.ts';
import { within } from './edge/handle.ts';
import type { Clock } from './ports.ts';

/** One value with its labels. */
export type Sample = readonly [labels: Readonly<Record<string, string>>, value: number];

/** A single value, or one value for each set of labels. An empty list means that the metric has no value at present. */
type Values = number | readonly Sample[];

/** Metrics by name, each with its help text and a function that extracts its value from the facts. */
type Metrics<Facts> = Readonly<
  Record<string, readonly [help: string, read: (facts: Facts) => Values | Promise<Values>]>
>;

/** Converts a record to samples, using each key as the value of `label`. */
export function byLabel(label: string, values: Readonly<Record<string, number>>): readonly Sample[] {
  return Object.entries(values).map(([name, value]) => [{ [label]: name }, value]);
}

/** The upper bounds of the buckets of all histograms, in seconds. An extra bucket counts all longer durations. */
export const bucketBounds: readonly number[] = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5,
];

/** A histogram of durations, with the buckets of `bucketBounds`. */
export class Histogram {
  /** The count for each bucket. Unlike in the output for Prometheus, these counts are not cumulative. */
  readonly counts: number[] = Array.from({ length: bucketBounds.length + 1 }, () => 0);
  sum = 0;

  add(seconds: number): void {
    const matching = bucketBounds.findIndex((bound) => seconds <= bound);
    const index = matching === -1 ? bucketBounds.length : matching;
    this.counts[index] = (this.counts[index] ?? 0) + 1;
    this.sum += seconds;
  }
}

/** Reads the histograms of one metric, one for each set of labels. */
type Histograms = () => readonly (readonly [labels: Sample[0], histogram: Histogram])[];

/** The facts fetched during one scrape. Each call of `Registry.add` has its own symbol as the key. */
type Scrape = Map<symbol, Promise<unknown>>;

/** How long a scrape waits for a metric's facts or value. By default, Prometheus waits 10 s for the whole scrape. */
const readMs = 5_000;

const isMetrics = is.recordOf(
  is.such(
    'a help text and a function, in an array',
    (value) => Array.isArray(value) && typeof value[0] === 'string' && typeof value[1] === 'function',
  ),
);

/**
 * Converts a metric's values to samples, and throws if one is invalid. A single invalid line would make Prometheus
 * reject the whole scrape.
 */
function checkSamples(values: unknown): readonly Sample[] {
  if (values === undefined) return [];
  const samples = (Array.isArray(values) ? values : [[{}, values]]) as readonly (readonly [Sample[0], unknown])[];
  return samples.map(([labels, value]) => {
    if (typeof value !== 'number' && Number.isNaN(Number(value))) throw new TypeError('its value is no number');
    for (const [name, text] of Object.entries(labels)) {
      if (!/^[a-zA-Z_]\w*$/.test(name) || typeof text !== 'string') {
        throw new TypeError(`its label ${name} needs a valid name and a string`);
      }
    }
    return [labels, Number(value)];
  });
}

/** The metrics of a node or a server, which it renders in version 0.0.4 of the text format of Prometheus. */
export class Registry {
  readonly contentType = 'text/plain; version=0.0.4; charset=utf-8';
  readonly #metrics = new Map<
    string,
    { readonly help: string; readonly read: (scrape: Scrape) => Promise<readonly Sample[]> }
  >();
  readonly #histograms = new Map<string, { readonly help: string; readonly read: Histograms }>();
  readonly #clock: Clock | undefined;
  readonly #report: Report;

  /**
   * @param options `report` is called with the error of a metric that fails, whose values are then omitted. If `clock`
   * is given, a metric that takes too long fails too.
   */
  constructor({ clock, report = warn }: { readonly clock?: Clock; readonly report?: Report } = {}) {
    this.#clock = clock;
    this.#report = report;
  }

  /**
   * Adds metrics that are read from the same facts. Names that end with `_total` are counters, and all others are
   * gauges.
   * @param facts called once for each scrape. If it returns undefined, these metrics have no values in that scrape.
   */
  add<Facts>(facts: () => Facts | undefined | Promise<Facts | undefined>, metrics: Metrics<Facts>): void {
    checkValue('registry.add', 'facts', facts, is.function);
    checkValue('registry.add', 'metrics', metrics, isMetrics);
    const id = Symbol('facts');
    const fetchFacts = async (): Promise<Facts | undefined> => this.#withTimeout(facts());
    const factsIn = (scrape: Scrape): ReturnType<typeof fetchFacts> => {
      if (!scrape.has(id)) scrape.set(id, fetchFacts());
      return scrape.get(id) as ReturnType<typeof fetchFacts>;
    };

    for (const [name, [help, valuesOf]] of Object.entries(metrics)) {
      this.#requireNew(name);
      const read = async (scrape: Scrape): Promise<readonly Sample[]> => {
        try {
          const fetched = await factsIn(scrape);
          return fetched === undefined ? [] : checkSamples(await this.#withTimeout(valuesOf(fetched)));
        } catch (cause) {
          this.#report(callbackError(`The metric ${name}`, cause));
          return [];
        }
      };
      this.#metrics.set(name, { help, read });
    }
  }

  /** Adds a histogram metric. `read` is called at each scrape, and must not return a promise. */
  addHistogram(name: string, help: string, read: Histograms): void {
    checkValue('registry.addHistogram', 'help', help, is.string);
    checkValue('registry.addHistogram', 'read', read, is.function);
    this.#requireNew(name);
    const guarded: Histograms = () => {
      try {
        return callNow(`The metric ${name}`, read).map(([labels, histogram]) => {
          checkSamples([[labels, histogram.sum]]);
          return [labels, histogram];
        });
      } catch (cause) {
        this.#report(callbackError(`The metric ${name}`, cause));
        return [];
      }
    };
    this.#histograms.set(name, { help, read: guarded });
  }

  /** Applies the timeout `readMs` if the value is a promise and the registry has a clock. */
  #withTimeout<Value>(value: Value | Promise<Value>): Value | Promise<Value> {
    const clock = this.#clock;
    if (clock === undefined || !isThenable(value)) return value;
    const timedOut = (ms: number): Error => new Error(`it has no value after ${ms} ms`);
    return within({ timeoutMs: readMs }, { clock, timedOut }, async () => value);
  }

  /** Throws if the name is taken or invalid. An invalid name would make Prometheus reject the whole scrape. */
  #requireNew(name: string): void {
    if (!/^[a-zA-Z_:][\w:]*$/.test(name)) throw new TypeError(`${JSON.stringify(name)} is no valid name of a metric`);
    if (this.#metrics.has(name) || this.#histograms.has(name)) throw new TypeError(`the metric ${name} exists already`);
  }

  /** Returns a histogram's bucket counts, summed over all labels and without the empty buckets at the end. */
  counts(name: string): readonly number[] {
    const total: number[] = [];
    for (const [, { counts }] of this.#histograms.get(name)?.read() ?? []) {
      for (const [index, count] of counts.entries()) total[index] = (total[index] ?? 0) + count;
    }
    return total.slice(0, total.findLastIndex((count) => count > 0) + 1);
  }

  /** Returns the current values of one counter or gauge, or an empty list if there is no such metric. */
  async read(name: string): Promise<readonly Sample[]> {
    return (await this.#metrics.get(name)?.read(new Map())) ?? [];
  }

  /** Reads all metrics, and returns the body of the response to a scrape. */
  async metrics(): Promise<string> {
    const scrape: Scrape = new Map();
    const texts = [...this.#metrics].map(async ([name, { help, read }]) => {
      const lines = (await read(scrape)).map(([labels, value]) => `${name}${labelText(labels)} ${valueText(value)}`);
      const type = name.endsWith('_total') ? 'counter' : 'gauge';
      return [`# HELP ${name} ${escaped(help)}`, `# TYPE ${name} ${type}`, ...lines, ''].join('\n');
    });
    const histograms = [...this.#histograms].map(([name, { help, read }]) => {
      const lines = read().flatMap(([labels, histogram]) => histogramLines(name, labels, histogram));
      return [`# HELP ${name} ${escaped(help)}`, `# TYPE ${name} histogram`, ...lines, ''].join('\n');
    });
    return [...(await Promise.all(texts)), ...histograms].join('\n');
  }
}

/** Renders a histogram as Prometheus expects it: each bucket counts all values up to its bound, the label `le`. */
function histogramLines(name: string, labels: Sample[0], { counts, sum }: Histogram): readonly string[] {
  let total = 0;
  const buckets = counts.map((count, index) => {
    total += count;
    return `${name}_bucket${labelText({ ...labels, le: valueText(bucketBounds[index] ?? Infinity) })} ${total}`;
  });
  return [...buckets, `${name}_sum${labelText(labels)} ${sum}`, `${name}_count${labelText(labels)} ${total}`];
}

const escaped = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');

function labelText(labels: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value).replaceAll('"', '\\"')}"`);
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}

const valueText = (value: number): string =>
  Number.isNaN(value) ? 'NaN' : Math.abs(value) === Infinity ? (value > 0 ? '+Inf' : '-Inf') : String(value);
