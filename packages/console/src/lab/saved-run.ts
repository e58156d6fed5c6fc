// The file that the button "Save recording" writes. Both the page and `grp lab replay` open it. It has only the run's
// inputs and the hash of its trace, which lets a replay check that it has reproduced the run.
import { defined, parseRecord } from '@grp/core/internal';
import type { LabRoute } from '../route.ts';
import { damageOf, isSeed, type Catalogue } from './catalogue.ts';
import type { Shown } from './shown.ts';

const schema = 'grp.lab.recording/1';

export function savedRunText({ request: { plan, ...head }, result: { traceHash } }: Shown): string {
  // Users who edit the plan delete the line with `traceHash`. It is not the last field, so that no comma is left over.
  return JSON.stringify({ schema, ...head, traceHash, plan }, undefined, 2);
}

/**
 * Returns the route of a saved run, and its hash if it has one. Returns undefined if the file is not a saved run.
 * @throws Error if it is one, but the page cannot run it
 */
export function parseSavedRun(
  catalogue: Catalogue,
  { name, text }: { readonly name: string; readonly text: string },
): { readonly route: LabRoute; readonly traceHash: unknown } | undefined {
  const value = parseRecord(text);
  if (value?.['schema'] !== schema) return undefined;
  const { scenario, level, seed, plan, traceHash } = value;
  const refusal = (why: string): Error => new Error(`${name} cannot be opened: ${why}. Try: grp lab replay ${name}`);
  if (typeof scenario !== 'string' || typeof level !== 'string' || !isSeed(seed)) {
    throw refusal('its scenario, level or seed is missing or invalid');
  }
  const planText = plan === undefined ? undefined : JSON.stringify(plan);
  const route: LabRoute = { page: 'lab', scenario, level, seed, ...defined({ plan: planText }) };
  const damage = damageOf(catalogue, route);
  if (damage !== undefined) throw refusal(damage);
  return { route, traceHash };
}
