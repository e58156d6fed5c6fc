import { GrpError } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { goneVersions, unrepairableVersions } from '../src/replicas/gone.ts';
import { repairText } from '../src/http/repair-text.ts';

const failing = (code: string) => () => Promise.reject(new GrpError({ code, kind: 'failure', message: code }));

test.each([
  ['lacks it, too', true, failing('DFS_BLOB_NOT_FOUND'), 20],
  ['has a corrupt copy', true, failing('DFS_BLOB_DAMAGED'), 20],
  ['is down', false, failing('DFS_BLOB_NOT_FOUND'), 0],
  ['has not reported its copy yet', true, async () => 'digest', 0],
  ['is busy', true, failing('DFS_BUSY'), 0],
  ['is silent', true, () => new Promise(() => {}), 0],
])('content is gone only if all servers say so: the second one %s', async (what, up, respond, count) => {
  const clock = new ManualClock();
  const servers = new Map(['n1', 'n2'].map((id) => [id, { id, address: id, up: up || id === 'n1' }]));
  const blobs = {
    groups: () => [{ holders: [] }],
    blobsOf: () => Array.from({ length: 21 }, (_, index) => ({ blob: `b${index}` })),
    get: (blob: string) => ({ blob, name: blob, version: 4 }),
  };
  const store = {
    meta: { state: { servers, blobs, inline: new Map() } },
    peers: { up: () => ['n1', 'n2'] },
    digest: (address: string) => (address === 'n1' ? failing('DFS_BLOB_NOT_FOUND')() : respond()),
  };
  const gone = goneVersions(store as never, clock);
  await (what === 'is silent' ? clock.advance(1_000) : undefined);
  expect(await gone).toHaveLength(count);
});

test.each([
  ['lacks it', true, failing('DFS_BLOB_NOT_FOUND'), [{ name: 'last', version: 4 }]],
  ['is down', false, failing('DFS_BLOB_NOT_FOUND'), []],
  ['has returned, and has not reported its replica yet', true, async () => 'digest', []],
])('a corrupt replica is the last one only if the other server says so: it %s', async (_, up, respond, wanted) => {
  const servers = new Map(['n1', 'n2'].map((id) => [id, { id, address: id, up: up || id === 'n1' }]));
  const holders: Record<string, string[]> = { last: ['n1'], inline: ['n1'], moved: ['n2'], shared: ['n1', 'n2'] };
  const blobs = {
    copiesOf: (blob: string) => ({ holders: holders[blob] }),
    get: (name: string) => ({ name, version: 4 }),
  };
  const store = {
    meta: { state: { servers, blobs, inline: new Map([['inline', new Uint8Array(1)]]) } },
    peers: { up: () => ['n1', 'n2'] },
    digest: async (address: string) => (address === 'n1' ? 'digest' : respond()),
  };
  const found = { node: 'n1', blobs: [...Object.keys(holders), 'erased'] };
  expect(await unrepairableVersions(store as never, found, new ManualClock())).toEqual(wanted);
});

test('a check names corrupt last replicas, and does not say that each version has its replicas', () => {
  const unrepairable = ['a\u001B[2J', '/s3/part/7/00001'].map((name) => ({ name, version: 4 }));
  const state = { idle: true, checked: [{ node: 'n1', unrepairable }], servers: [], copyBytesDone: 0 };
  const text = repairText(state as never, { table: () => '' } as never);
  expect(text).toMatch(
    /^The last replica.*\nCORRUPT a\\u001b\[2J, version 4\n.*part of an S3 object[^]*--keep 1[^]*dfs export/,
  );
  expect(text).not.toContain('Idle');
});

test('the state of the repair names what is gone, and the ways on', () => {
  const state = { idle: false, lost: 2, gone: [{ name: 'a', version: 4 }], servers: [], copyBytesDone: 0 };
  expect(repairText(state as never, { table: () => '' } as never)).toMatch(
    /^All file servers run.*\nGONE a, version 4\nNo replica is known of 1 more version\.\n.*backup.*rm --erase/,
  );
});

test('the status says what is blocked, and names a corrupt version once', () => {
  const [state, terminal] = [{ servers: [], copyBytesDone: 0, copying: 0 }, { table: () => '' } as never];
  expect(repairText({ ...state, idle: true, misplaced: 2, blocked: 2 } as never, terminal)).toMatch(
    /^Blocked.\n.*too few zones.\n.*has room/,
  );

  const gone = [{ name: 'a', version: 4, isCorrupt: true }];
  const text = repairText(
    { ...state, lost: 1, gone, checked: [{ node: 'n1', unrepairable: gone }] } as never,
    terminal,
  );
  expect(text.match(/CORRUPT a|GONE|more version/g)).toEqual(['CORRUPT a']);
});

test('the status says "Moving" instead of "Idle" while the balancer works, and beside any other work', () => {
  const state = { idle: true, servers: [], copyBytesDone: 0, copying: 8, movesRemaining: 300 };
  const textOf = (change: object): string => repairText({ ...state, ...change } as never, { table: () => '' } as never);
  expect(textOf({})).toMatch(/^Moving: about 300 more replicas/);
  expect(textOf({})).not.toContain('Idle');
  expect(textOf({ idle: false })).toMatch(/^At work\.\nMoving/);
  expect(textOf({ idle: false, blocked: 1 })).toMatch(/^Blocked\.\nMoving/);
  expect(textOf({ copying: 0, movesRemaining: undefined })).toMatch(/^Idle/);
});
