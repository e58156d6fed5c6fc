import type { Registry } from '@grp/host';
import type { Sample } from '@grp/host/api';
import { charts, histograms } from './charts.ts';

/** What the history stores for the charts: the current figures, and the counts of the histograms. */
export async function readFigures(registry: Registry): Promise<object> {
  return { figures: await collectFigures(registry), counts: countsOf(registry) };
}

async function collectFigures(registry: Registry): Promise<Readonly<Record<string, number>>> {
  const found = await Promise.all(
    charts.map(async ({ id, metric, label }) => {
      const samples: readonly Sample[] = await registry.read(metric);
      return samples.map(([labels, value]) => [label === undefined ? id : `${id} ${labels[label]}`, value] as const);
    }),
  );
  return Object.fromEntries(found.flat());
}

/** The counts of each histogram since the start of the node. */
function countsOf(registry: Registry): Readonly<Record<string, readonly number[]>> {
  return Object.fromEntries(histograms.map(({ id, metric }) => [id, registry.counts(metric)]));
}
