import { decodeFilter, encodeFilter, isMalformed } from '@grp/memberlist-wire';
import { RE2JS } from 're2js';
import type { QueryOptions, Tags } from '../api.ts';
import type { MemberRecord } from '../membership/members.ts';
import { filtersMax, filterStepsMax } from './limits.ts';

// The filters by which a query selects members: by name, and by patterns for tags.

/** Which members a query is for, as the wire has it: each filter is one more condition. */
export function encodeFilters({ names = [], tags = {} }: QueryOptions): Uint8Array[] {
  const filters = Object.entries(tags).map(([tag, expression]) => encodeFilter({ type: 'tag', tag, expression }));
  return names.length === 0 ? filters : [encodeFilter({ type: 'nodes', names }), ...filters];
}

/** Why no grp member can read the filters of this query. Undefined: they can. */
export function filterProblem({ names = [], tags = {} }: QueryOptions): string | undefined {
  const patterns = Object.entries<string | number | boolean>(tags);
  if (patterns.length + Math.min(1, names.length) > filtersMax) return `it has more than ${filtersMax} filters`;
  const [tag, expression] = patterns.find(([, one]) => readPattern(String(one)) === undefined) ?? [];
  return tag === undefined ? undefined : `the pattern ${expression} for the tag ${tag} is invalid or too large`;
}

/** Does the query concern this member? `undefined`: to find out would take too long. */
type Selector = (member: Pick<MemberRecord, 'name' | 'tags'>) => boolean | undefined;

/** A tag that the member does not have counts as the empty text, as in Serf. `undefined`: a filter cannot be read. */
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

/** A tag filter's pattern, ready to be matched any number of times. */
interface Pattern {
  /** An upper limit of the steps that a match with this text takes. */
  stepsMax(text: string): number;
  matches(text: string): boolean;
}

/**
 * Reads a regular expression of Go (RE2), as Serf does. Undefined: it is invalid or exceeds a limit. RE2 follows all
 * alternatives at once, so no expression of a peer can stall this node.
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
