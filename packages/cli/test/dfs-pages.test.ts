import { dfsApi } from '@grp/node/api';
import { expect, test } from 'vitest';
import { allPages } from '../src/commands/dfs/pages.ts';

test.each([
  ['files', dfsApi.ls, 'after'],
  ['versions', dfsApi.versions, 'before'],
])('a list of %s has all pages, unless it has a limit', async (list, route, place) => {
  const pages = [{ [list]: [1, 2], next: 1 }, { [list]: [3], next: 2 }, { [list]: [4] }];
  const ask = async (input: Readonly<Record<string, number>>) => pages[input[place] ?? 0] ?? {};

  expect(await allPages(route, {}, ask)).toEqual({ [list]: [1, 2, 3, 4] });
  expect(await allPages(route, { limit: 2 }, ask)).toEqual(pages[0]);
});
