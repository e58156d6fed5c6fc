import { defined } from '@grp/core';
import { decoded } from './words.ts';

/** The part of the page that is shown. It is in the fragment of the URL, which browsers never send. */
export type Route =
  | { readonly page: 'live'; /** The job that is open. */ readonly job?: string }
  | {
      readonly page: 'lab';
      readonly scenario: string;
      readonly level?: string;
      readonly seed?: number;
      /** The time of the cursor, in virtual ms. */
      readonly at?: number;
      /** A changed plan, as JSON. */
      readonly plan?: string;
      /** A second run to show beside it: level, seed and plan, as JSON. */
      readonly beside?: string;
      /** What the nodes have recorded in this time, in Unix ms, instead of a run. */
      readonly recorded?: { readonly from: number; readonly to: number };
      /** The answers of a student, packed. */
      readonly sheet?: string;
    };

const planMax = 16_384;
const sheetMax = 65_536;

/** Reads the fragment of a URL. */
export function parseRoute(hash: string): Route {
  const [path = '', query = ''] = hash.replace(/^#/, '').split('?', 2);
  const match = /^\/lab(?:\/([\w-]{1,64}))?$/.exec(path);
  if (match === null) return { page: 'live', ...defined({ job: /^\/jobs\/([\w.-]{1,100})$/.exec(path)?.[1] }) };
  const params = new URLSearchParams(query);
  const level = params.get('level');
  const seed = wholeOf(params.get('seed'), 0xffff_ffff);
  const at = numberOf(params.get('t'));
  const plan = params.get('plan');
  const beside = params.get('beside');
  const sheet = params.get('sheet');
  const [from, to] = [wholeOf(params.get('from'), 8.64e15), wholeOf(params.get('to'), 8.64e15)];
  return {
    page: 'lab',
    scenario: match[1] ?? '',
    ...(level !== null && /^[\w-]{1,32}$/.test(level) && { level }),
    ...defined({ seed, at }),
    ...(plan !== null && plan.length <= planMax && { plan }),
    ...(beside !== null && beside.length <= planMax && { beside }),
    ...(sheet !== null && sheet.length <= sheetMax && { sheet }),
    ...(from !== undefined && to !== undefined && from < to && { recorded: { from, to } }),
  };
}

/** The fragment of a route, `#` included. */
export function formatRoute(route: Route): string {
  if (route.page === 'live') return route.job === undefined ? '#/' : `#/jobs/${route.job}`;
  const { scenario, level, seed, at, plan, beside, recorded, sheet } = route;
  const params = new URLSearchParams();
  if (level !== undefined) params.set('level', level);
  if (seed !== undefined) params.set('seed', String(seed));
  if (at !== undefined) params.set('t', String(Math.round(at * 10) / 10));
  if (plan !== undefined) params.set('plan', plan);
  if (beside !== undefined) params.set('beside', beside);
  if (sheet !== undefined) params.set('sheet', sheet);
  if (recorded !== undefined) {
    params.set('from', String(recorded.from));
    params.set('to', String(recorded.to));
  }
  const query = params.toString();
  return `#/lab${scenario === '' ? '' : `/${scenario}`}${query === '' ? '' : `?${query}`}`;
}

/** The URL of a lesson of the lab; without a name, that of the list. */
export function linkTo(name: string): string {
  return formatRoute({ page: 'lab', scenario: name });
}

/** Removes a token from a fragment, `#token=…&/` or `#/?token=…`. Returns the rest and the token. */
export function takeToken(hash: string): { readonly hash: string; readonly token: string | undefined } {
  const match = /[#?&]token=([\u0021-\u0025\u0027-\u007E]{1,1024})/.exec(hash);
  if (match === null) return { hash, token: undefined };
  const rest = hash.replace(match[0], match[0].startsWith('#') ? '#' : '').replace(/^#&/, '#');
  return { hash: rest.length < 2 ? '#/' : rest, token: decoded(match[1] as string) ?? match[1] };
}

function numberOf(text: string | null): number | undefined {
  const value = text === null || text === '' ? Number.NaN : Number(text);
  return Number.isFinite(value) && value >= 0 ? value : undefined;
}

function wholeOf(text: string | null, max: number): number | undefined {
  const value = numberOf(text);
  return value !== undefined && Number.isInteger(value) && value <= max ? value : undefined;
}
