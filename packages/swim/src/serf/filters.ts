// The filters by which a query selects members: a list of names, and regular expressions for the values of tags. A
// member must match all of a query's filters. Filters come from peers, so their number and their cost are limited.
import { isMalformed } from '@grp/memberlist-wire';
import { decodeFilter, encodeFilter } from '@grp/memberlist-wire/internal';
import { RE2JS } from 're2js';
import type { QueryOptions, Tags } from '../api.ts';
import type { MemberRecord } from '../membership/members.ts';
import { filtersMax, filterStepsMax } from './limits.ts';

/** Encodes the options `names` and `tags` of a query as Serf's filters. */
export function encodeFilters({ names = [], tags = {} }: QueryOptions): Uint8Array[] {
  const filters = Object.entries(tags).map(([tag, expression]) => encodeFilter({ type: 'tag', tag, expression }));
  return names.length === 0 ? filters : [encodeFilter({ type: 'nodes', names }), ...filters];
}

/** Returns the reason why grp members would reject the filters of this query, or undefined if they are valid. */
export function filterProblem({ names = [], tags = {} }: QueryOptions): string | undefined {
  const patterns = Object.entries<string | number | boolean>(tags);
  if (patterns.length + Math.min(1, names.length) > filtersMax) return `it has more than ${filtersMax} filters`;
  const [tag, expression] = patterns.find(([, one]) => readPattern(String(one)) === undefined) ?? [];
  return tag === undefined ? undefined : `the pattern ${expression} for the tag ${tag} is invalid or too large`;
}

/** Returns whether a query selects this member, or undefined if matching its tags would take too many steps. */
type Selector = (member: Pick<MemberRecord, 'name' | 'tags'>) => boolean | undefined;

/** Decodes and compiles the filters of a query. Returns undefined if there are too many, or if one is invalid. */
export function readFilters(filters: readonly Uint8Array[]): Selector | undefined {
  if (filters.length > filtersMax) return undefined;
  const names: ReadonlySet<string>[] = [];
  const tags: { readonly tag: string; readonly pattern: Pattern }[] = [];
  for (const bytes of filters) {
    const filter = decodeFilter(bytes);
    if (isMalformed(filter)) return undefined;
    if (filter.type === 'nodes') {
      names.push(new Set(filter.names));
      continue;
    }
    const pattern = readPattern(filter.expression);
    if (pattern === undefined) return undefined;
    tags.push({ tag: filter.tag, pattern });
  }
  return (member) => (names.every((set) => set.has(member.name)) ? matchTags(tags, member.tags) : false);
}

function matchTags(filters: readonly { tag: string; pattern: Pattern }[], tags: Tags): boolean | undefined {
  let stepsLeft = filterStepsMax;
  for (const { tag, pattern } of filters) {
    // As in Serf, a missing tag is treated as an empty string.
    const value = (Object.hasOwn(tags, tag) ? tags[tag] : undefined) ?? '';
    stepsLeft -= pattern.stepsMax(value);
    if (stepsLeft < 0) return undefined;
    if (!pattern.matches(value)) return false;
  }
  return true;
}

/** The longest expression, in characters. */
const expressionLengthMax = 256;
/** The largest compiled expression, in instructions. */
const instructionsMax = 2_000;

/** The compiled regular expression of a tag filter. */
interface Pattern {
  /** An upper bound on the number of steps that it takes to match this text. */
  stepsMax(text: string): number;
  matches(text: string): boolean;
}

/**
 * Compiles a regular expression in Go's syntax (RE2), which Serf uses. Returns undefined if it is invalid or exceeds a
 * limit. RE2 matches in linear time, so a peer cannot stall this node with catastrophic backtracking.
 */
export function readPattern(expression: string): Pattern | undefined {
  if (expression.length > expressionLengthMax) return undefined;
  try {
    const compiled = RE2JS.compile(expression);
    const instructions = compiled.programSize();
    if (instructions > instructionsMax) return undefined;
    return { stepsMax: (text) => instructions * (text.length + 1), matches: (text) => compiled.test(text) };
  } catch {
    return undefined;
  }
}
