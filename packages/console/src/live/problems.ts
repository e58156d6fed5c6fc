import { groupBy } from '@grp/core/compat';

/** The problems of a node by their words. Roles with the same code share them, also if one says more in front. */
export function sameProblems<Problem extends { readonly code: string; readonly words: string }>(
  problems: readonly Problem[],
): ReadonlyMap<string, readonly Problem[]> {
  const shortestFirst = problems.toSorted((a, b) => a.words.length - b.words.length);
  return groupBy(
    problems,
    ({ code, words }) => shortestFirst.find((one) => one.code === code && words.endsWith(one.words))?.words ?? words,
  );
}
