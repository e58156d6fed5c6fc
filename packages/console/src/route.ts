// Converts between the URL and the `Route`, which says what the console shows: the live cluster or the lab. A lab URL
// describes a run completely, so whoever opens the link sees the same run. For example:
// `#/lab/gms2-crash?level=gms3&seed=4&t=12.5`. The lab's terms are explained in lab/catalogue.ts.
//
// Mail programs cut long links short, or append punctuation, and the rest often describes another valid run. The page
// therefore writes a run's parameters between `begin` and `end`, and a link that has only `begin` is damaged. Unlike a
// checksum, this lets a reader edit the seed in the address bar.
import { defined } from '@grp/core/internal';
import { decoded } from './words.ts';

/** The part of the page that is shown. It is stored in the URL's fragment, which browsers don't send to the server. */
export type Route =
  | {
      readonly page: 'live';
      /** The job whose details are open. */
      readonly job?: string;
      readonly data?: DataView;
    }
  | {
      readonly page: 'lab';
      /** The name of a lesson or a course step, `playground` or `answers`. Empty for the list of lessons. */
      readonly scenario: string;
      readonly level?: string;
      readonly seed?: number;
      /** The position of the time cursor, in ms of simulated time. */
      readonly at?: number;
      /** Set if the question is still open. Otherwise a link with a cursor skips the question. */
      readonly isAsking?: true;
      /** The kinds of messages that the diagram leaves out, if they differ from the lesson's choice. */
      readonly hidden?: readonly string[];
      /** The process whose causes and effects the diagram highlights. */
      readonly causes?: string;
      /** A plan that replaces the lesson's own, as JSON. */
      readonly plan?: string;
      /** The level, seed and plan of a second run to compare with, as JSON. */
      readonly beside?: string;
      /** Show what the real nodes recorded in this period, in Unix ms, instead of a simulated run. */
      readonly recorded?: { readonly from: number; readonly to: number };
      /** A student's answers, as encoded by `packSheet`. */
      readonly sheet?: string;
      /** What is wrong with the URL. If this is set, the other fields must not be trusted. */
      readonly damage?: string;
    };

/** The view of the stored keys or files whose names begin with `prefix`. */
export interface DataView {
  readonly of: 'keys' | 'files';
  readonly prefix: string;
}

/** The route of a page of the lab. */
export type LabRoute = Route & { readonly page: 'lab' };

/** The largest seed of a run. */
export const seedMax = 0xffff_ffff;
/** A parameter with more characters than this is invalid. The longest plan, of 1,000 steps, fits. */
const textMax = 262_144;

/** Parses the fragment of a URL. An unknown path outside the lab leads to the live page. */
export function parseRoute(hash: string): Route {
  const [path = '', query = ''] = hash.replace(/^#/, '').split('?', 2);
  if (/^\/lab\b/.test(path)) return parseLabRoute(path, new URLSearchParams(query));
  const of = (['keys', 'files'] as const).find((name) => path === `/${name}`);
  if (of !== undefined) return { page: 'live', data: { of, prefix: new URLSearchParams(query).get('prefix') ?? '' } };
  return { page: 'live', ...defined({ job: /^\/jobs\/([\w.-]{1,100})$/.exec(path)?.[1] }) };
}

function parseLabRoute(path: string, params: URLSearchParams): LabRoute {
  const match = /^\/lab(?:\/([\w-]{0,64}))?$/.exec(path);
  const damages = match === null ? ['it does not name a lesson'] : [];
  if (params.has('begin') && params.get('end') !== '') damages.push('its end is missing or changed');
  const read = <Value>(name: string, parse: (text: string) => Value | undefined): Value | undefined => {
    const text = params.get(name);
    const value = text === null || text.length > textMax ? undefined : parse(text);
    if (text !== null && value === undefined) damages.push(`its parameter "${name}" is invalid`);
    return value;
  };
  // 8.64e15 is the latest time that a `Date` can hold.
  const [from, to] = ['from', 'to'].map((name) => read(name, (text) => wholeOf(text, 8.64e15)));
  const fields = defined({
    level: read('level', nameOf),
    seed: read('seed', (text) => wholeOf(text, seedMax)),
    at: read('t', numberOf),
    isAsking: read('ask', () => true as const),
    hidden: read('hide', (text) => text.split(' ').filter((kind) => kind !== '')),
    causes: read('causes', nameOf),
    plan: read('plan', String),
    beside: read('beside', String),
    sheet: read('sheet', String),
    recorded: from !== undefined && to !== undefined && from < to ? { from, to } : undefined,
  });
  return { page: 'lab', scenario: match?.[1] ?? '', ...fields, ...defined({ damage: damages[0] }) };
}

/** Returns the URL fragment for a route, including the `#`. */
export function formatRoute(route: Route): string {
  if (route.page === 'live' && route.data !== undefined) {
    const { of, prefix } = route.data;
    return prefix === '' ? `#/${of}` : `#/${of}?${new URLSearchParams({ prefix }).toString()}`;
  }
  if (route.page === 'live') return route.job === undefined ? '#/' : `#/jobs/${route.job}`;
  const { scenario, level, seed, at, isAsking, hidden, causes, plan, beside, recorded, sheet } = route;
  const params = new URLSearchParams();
  if (level !== undefined) params.set('level', level);
  if (seed !== undefined) params.set('seed', String(seed));
  // The time must not be rounded. The cursor is often exactly on an event, and an earlier time would not show it.
  if (at !== undefined) params.set('t', String(at));
  if (isAsking === true) params.set('ask', '1');
  if (hidden !== undefined) params.set('hide', hidden.join(' '));
  if (causes !== undefined) params.set('causes', causes);
  if (plan !== undefined) params.set('plan', plan);
  if (beside !== undefined) params.set('beside', beside);
  const hasRun = params.size > 0;
  if (sheet !== undefined) params.set('sheet', sheet);
  if (recorded !== undefined) {
    params.set('from', String(recorded.from));
    params.set('to', String(recorded.to));
  }
  const query = hasRun ? `begin&${params.toString()}&end` : params.toString();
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

function nameOf(text: string): string | undefined {
  return /^[\w-]{1,32}$/.test(text) ? text : undefined;
}

function numberOf(text: string): number | undefined {
  const value = text === '' ? Number.NaN : Number(text);
  return Number.isFinite(value) && value >= 0 ? value : undefined;
}

function wholeOf(text: string, max: number): number | undefined {
  const value = numberOf(text);
  return value !== undefined && Number.isInteger(value) && value <= max ? value : undefined;
}
