import type { Registry } from '@grp/host';
import type { Sample } from '@grp/host/api';
import { charts, histograms } from './charts.ts';

/**
 * Takes one sample for the node's history: the current value of each chart's metric ("figures"), and the bucket counts
 * of each histogram.
 */
export async function readFigures(registry: Registry): Promise<object> {
  return { figures: await collectFigures(registry), counts: countsOf(registry) };
}

/**
 * Returns the current values of the charts' metrics, keyed by the chart's id. If the chart has a label, the label's
 * value is appended to the key, as in `writes kv`.
 */
async function collectFigures(registry: Registry): Promise<Readonly<Record<string, number>>> {
  const found = await Promise.all(
    charts.map(async ({ id, metric, label }) => {
      const samples: readonly Sample[] = await registry.read(metric);
      return samples.map(([labels, value]) => [label === undefined ? id : `${id} ${labels[label]}`, value] as const);
    }),
  );
  return Object.fromEntries(found.flat());
}

/** Returns the bucket counts of each histogram since the node started. */
function countsOf(registry: Registry): Readonly<Record<string, readonly number[]>> {
  return Object.fromEntries(histograms.map(({ id, metric }) => [id, registry.counts(metric)]));
}
