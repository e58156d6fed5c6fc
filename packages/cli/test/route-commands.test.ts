import * as api from '@grp/node/api';
import { expect, test } from 'vitest';
import { COMMANDS } from '../src/commands.ts';

test('each route with a text for people is named in the index of its topic', () => {
  const tables = Object.entries(api).flatMap(([name, table]) => (name.endsWith('Api') ? [table as object] : []));
  const routes = tables.flatMap((table) => Object.values(table) as { path: string; text?: unknown }[]);
  const ids = routes.filter(({ text }) => text).map(({ path }) => path.slice('/v1/'.length).replace('/', ':'));

  expect(ids).toContain('raft:promote');
  expect(ids.filter((id) => !(id in COMMANDS))).toEqual([]);
});
