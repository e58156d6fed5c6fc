// The file that the button "Save recording" writes. Both the page and `grp lab replay` open it. It has only the run's
// inputs and the hash of its trace, which lets a replay check that it has reproduced the run.
import { defined, parseRecord } from '@grp/core/internal';
import type { LabRoute } from '../route.ts';
import { damageOf, isSeed, requestOfStep, type Catalogue, type LabRequest } from './catalogue.ts';
import { course, nameOfStep, stepOfName } from './course.ts';
import type { Shown } from './shown.ts';

const schema = 'grp.lab.recording/1';

/** @param step the index of the step of the course, if the run belongs to one. Only the page reads that field. */
export function savedRunText({ request: { plan, ...head }, result: { traceHash } }: Shown, step?: number): string {
  const stepName = step === undefined ? undefined : nameOfStep(step);
  // Users who edit the plan delete the line with `traceHash`. It is not the last field, so that no comma is left over.
  return JSON.stringify({ schema, ...head, step: stepName, traceHash, plan }, undefined, 2);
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
  const { scenario, level, seed, step, plan, traceHash } = value;
  const refusal = (why: string): Error => new Error(`${name} cannot be opened: ${why}. Try: grp lab replay ${name}`);
  if (typeof scenario !== 'string' || typeof level !== 'string' || !isSeed(seed)) {
    throw refusal('its scenario, level or seed is missing or invalid');
  }
  const planText = plan === undefined ? undefined : JSON.stringify(plan);
  const request = { scenario, level, seed };
  const subject = typeof step === 'string' && isRunOfStep(request, step) ? step : scenario;
  const route: LabRoute = { page: 'lab', scenario: subject, level, seed, ...defined({ plan: planText }) };
  const damage = damageOf(catalogue, route);
  if (damage !== undefined) throw refusal(damage);
  return { route, traceHash };
}

/** A step of the course has a fixed rule and seed. If the user has edited these, the file opens as a plain lesson. */
function isRunOfStep({ scenario, level, seed }: LabRequest, name: string): boolean {
  const step = course[stepOfName(name) ?? -1];
  const own = step === undefined ? undefined : requestOfStep(step);
  return own?.scenario === scenario && own.level === level && own.seed === seed;
}
