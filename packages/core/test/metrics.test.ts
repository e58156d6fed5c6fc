import { expect, test } from 'vitest';
import { Histogram, Registry } from '../src/metrics.ts';

test('metrics that share their facts get them once for each scrape', async () => {
  const registry = new Registry();
  let calls = 0;
  registry.add(async () => ++calls, { one: ['One.', (value) => value], other: ['Other.', (value) => value] });
  expect(await registry.metrics()).toMatch(/^one 1$[^]*^other 1$/m);
  expect(await registry.metrics()).toMatch(/^one 2$[^]*^other 2$/m);
  expect(await registry.read('other')).toEqual([[{}, 3]]);
});

test('metrics have the text format of Prometheus, whatever a label contains', async () => {
  const registry = new Registry();
  registry.add(() => 3, {
    up: ['Two\nlines \\ here.', () => [[{ job: 'a "b"\n\\c', at: 'ä' }, 1.5]]],
    sent_total: ['Sent.', async (sent) => sent],
    odd: ['Odd.', () => [Number.NaN, Infinity, -Infinity].map((value) => [{}, value])],
  });
  registry.add(() => undefined, { none: ['None.', () => 1] });
  expect(await registry.metrics()).toBe(String.raw`# HELP up Two\nlines \\ here.
# TYPE up gauge
up{job="a \"b\"\n\\c",at="ä"} 1.5

# HELP sent_total Sent.
# TYPE sent_total counter
sent_total 3

# HELP odd Odd.
# TYPE odd gauge
odd NaN
odd +Inf
odd -Inf

# HELP none None.
# TYPE none gauge
`);
});

test('a histogram counts a duration in its own bucket and in all above it', async () => {
  const [registry, one, other] = [new Registry(), new Histogram(), new Histogram()];
  for (const seconds of [0.001, 0.002, 60]) one.add(seconds);
  other.add(0.001);
  registry.addHistogram('took_seconds', 'Took.', () => [[{ role: 'kv' }, one]]);
  registry.addHistogram('short_seconds', 'Short.', () => [
    [{ role: 'kv' }, other],
    [{ role: 'dfs' }, other],
  ]);
  expect((await registry.metrics()).split('\n')).toEqual(
    expect.arrayContaining([
      '# TYPE took_seconds histogram',
      'took_seconds_bucket{role="kv",le="0.0005"} 0',
      'took_seconds_bucket{role="kv",le="0.001"} 1',
      'took_seconds_bucket{role="kv",le="5"} 2',
      'took_seconds_bucket{role="kv",le="+Inf"} 3',
      'took_seconds_sum{role="kv"} 60.003',
      'took_seconds_count{role="kv"} 3',
    ]),
  );
  expect(registry.counts('short_seconds')).toEqual([0, 2]);
});
