// Calls the public surface wrongly. The tables in sweep/ have a valid call of each export and method.
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { publicEntries } from '../workspace/entries.ts';
import { subjects, titled } from './sweep/subjects.ts';
import { sweep } from './sweep/sweep.ts';
import { unswept } from './sweep/unswept.ts';

const root = join(import.meta.dirname, '..', '..');

/** The entries that applications use, such as `dfs/node`, with all that they export. */
async function applicationEntries(): Promise<ReadonlyMap<string, Readonly<Record<string, unknown>>>> {
  const entries = new Map<string, Record<string, unknown>>();
  for (const { name, source } of publicEntries(root)) {
    const [, entry] = /^@grp\/([\w-]+(?:\/(?:node|etcd|socket\.io|testing))?)$/.exec(name) ?? [];
    if (entry !== undefined) entries.set(entry, (await import(pathToFileURL(source).href)) as never);
  }
  return entries;
}

test('each function and class that applications use has a table, or a reason in unswept.ts', async () => {
  const entries = await applicationEntries();
  const swept = new Set<unknown>(subjects.map(({ entry, of = entry }) => of));
  const listed = Object.values(unswept)
    .flatMap((group) => Object.entries(group))
    .flatMap(([entry, names]) =>
      names.split(/\s+/).map((name) => ({ entry, name, value: entries.get(entry)?.[name] })),
    );
  expect(listed.filter(({ value }) => value === undefined || swept.has(value))).toEqual([]);

  const known = new Set([...swept, ...listed.map(({ value }) => value)]);
  const missing = [...entries].flatMap(([entry, exported]) =>
    Object.entries(exported)
      .filter(([, value]) => typeof value === 'function' && !known.has(value))
      .map(([name]) => `${entry} ${name}`),
  );
  expect(missing).toEqual([]);
});

/** These open servers or wait for peers in each call. Only the long run sweeps them whole. */
const slow = `
  openUdp, openLinks, openSwim, swim.keys, Keyring, openGroup, openTrackerClient, createMessenger, openRaft, connectRaft,
  createRaft, openKv, openKv of node, openNode, openDfs, DfsClient, createHost, createNode, ChatClient
`
  .trim()
  .split(/,\s+/);

test('each slow export has a table', () => {
  expect(titled(subjects).map(([title]) => title)).toEqual(expect.arrayContaining(slow));
});

test.for(titled(subjects))(
  '%s reports each mistake, and continues working',
  { timeout: 300_000 },
  async ([title, subject]) => expect(await sweep(subject, !isLong && slow.includes(title))).toEqual([]),
);
