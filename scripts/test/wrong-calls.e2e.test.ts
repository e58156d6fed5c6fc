// Calls the public surface wrongly. The tables in sweep/ have a valid call of each export and method.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { entryFiles, readManifest, type EntryFiles } from '../workspace/packages.ts';
import { readDeprecations } from '../surface/deprecations.ts';
import { subjects, titled } from './sweep/subjects.ts';
import { sweep } from './sweep/sweep.ts';
import { unswept } from './sweep/unswept.ts';

const root = join(import.meta.dirname, '..', '..');

/** The stable entries in the record, such as `swim/node`, with all that they export today. */
async function stableEntries(): Promise<ReadonlyMap<string, Readonly<Record<string, unknown>>>> {
  const record = readFileSync(join(root, 'scripts/surface/record.txt'), 'utf8');
  const found = record.matchAll(
    /^export @grp\/([\w-]+(?:\/(?:node|etcd|socket\.io|testing))?|chat\/cluster-file) value /gm,
  );
  const entries = new Map<string, Record<string, unknown>>();
  for (const entry of new Set(Array.from(found, ([, name = '']) => name))) {
    const [name = '', ...path] = entry.split('/');
    const folder = join(root, 'packages', name);
    const target = entryFiles(readManifest(folder)).get(['.', ...path].join('/')) as EntryFiles;
    entries.set(entry, (await import(pathToFileURL(join(folder, target['@grp/source'])).href)) as never);
  }
  return entries;
}

test('each function and class of a stable entry has a table, is deprecated, or has a reason in unswept.ts', async () => {
  const entries = await stableEntries();
  const swept = new Set<unknown>(subjects.map(({ entry, of = entry }) => of));
  const listed = Object.values(unswept)
    .flatMap((group) => Object.entries(group))
    .flatMap(([entry, names]) =>
      names.split(/\s+/).map((name) => ({ entry, name, value: entries.get(entry)?.[name] })),
    );
  expect(listed.filter(({ value }) => value === undefined || swept.has(value))).toEqual([]);

  const known = new Set([...swept, ...listed.map(({ value }) => value)]);
  const deprecated = new Set(readDeprecations(root).map(({ file, name }) => `${file.split('/')[1]} ${name}`));
  const missing = [...entries].flatMap(([entry, exported]) =>
    Object.entries(exported)
      .filter(([, value]) => typeof value === 'function' && !known.has(value))
      .filter(([name]) => !deprecated.has(`${entry.split('/')[0]} ${name}`))
      .map(([name]) => `${entry} ${name}`),
  );
  expect(missing).toEqual([]);
});

/** These open servers or wait for peers in each call. Only the long run sweeps them whole. */
const slow = `
  openUdp, openLinks, openSwim, swim.keys, Keyring, openGroup, openTrackerClient, createMessenger, openRaft, connectRaft,
  createRaft, openKv, openKv of node, openDfs, DfsClient, createHost, createNode, ChatClient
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
