// Converts between the URL and the `Route`, which says what the console shows: the live cluster or the lab. A lab URL
// describes a run completely, so whoever opens the link sees the same run. For example:
// `#/lab/gms2-crash?level=gms3&seed=4&t=12.5`. The lab's terms are explained in lab/catalogue.ts.
import { defined } from '@grp/core/internal';
import { decoded } from './words.ts';

/** The part of the page that is shown. It is stored in the URL's fragment, which browsers don't send to the server. */
export type Route =
  | { readonly page: 'live'; /** The job whose details are open. */ readonly job?: string }
  | {
      readonly page: 'lab';
      /** The name of a lesson or a course step, `playground` or `answers`. Empty for the list of lessons. */
      readonly scenario: string;
      readonly level?: string;
      readonly seed?: number;
      /** The position of the time cursor, in ms of simulated time. */
      readonly at?: number;
      /** A plan that replaces the lesson's own, as JSON. */
      readonly plan?: string;
      /** The level, seed and plan of a second run to compare with, as JSON. */
      readonly beside?: string;
      /** Show what the real nodes recorded in this period, in Unix ms, instead of a simulated run. */
      readonly recorded?: { readonly from: number; readonly to: number };
      /** A student's answers, as encoded by `packSheet`. */
      readonly sheet?: string;
    };

// Parameters with more characters than this are ignored.
const planMax = 16_384;
const sheetMax = 65_536;

/** Parses the fragment of a URL. Invalid parameters are ignored, and an unknown path leads to the live page. */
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
  // 8.64e15 is the latest time that a `Date` can hold.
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

/** Returns the URL fragment for a route, including the `#`. */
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

/** Returns the link to a lesson of the lab, or to the list of lessons if `name` is empty. */
export function linkTo(name: string): string {
  return formatRoute({ page: 'lab', scenario: name });
}

/**
 * Extracts the access token from a fragment such as `#token=…&/` or `#/?token=…`. Also returns the fragment without the
 * token, which the page puts into the address bar to keep the token out of the history and of copied links.
 */
export function takeToken(hash: string): { readonly hash: string; readonly token: string | undefined } {
  // The token may contain any visible ASCII character except `&`.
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
