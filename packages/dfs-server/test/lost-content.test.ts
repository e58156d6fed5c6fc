import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { GrpError } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { goneVersions, unrepairableVersions } from '../src/gone.ts';
import { repairText } from '../src/routes.ts';
import { UnnamedContent } from '../src/unnamed-content.ts';

async function storeWithOldBlob() {
  const file = join(await temporaryFolder(), 'mark');
  const page = ['old', 'new'].map((blob) => ({ blob, epoch: 5, bytes: 1 }));
  const store = { list: () => page.slice(0, 1), find: () => page[0] };
  const state = { position: 9, blobs: { copiesOf: (blob: string) => (blob === 'new' ? {} : undefined) } };
  const start = async (incarnation: number): Promise<UnnamedContent> => {
    const unnamed = new UnnamedContent({ file, store, meta: { state } as never, logger: recordingLogger() });
    await unnamed.joined(incarnation);
    return unnamed;
  };
  return { file, page, start };
}

test('the content of a failed put is reported, and causes no warning', async () => {
  const { page, start } = await storeWithOldBlob();
  const unnamed = await start(6);
  expect([unnamed.warning(), unnamed.reportable(page, 10)]).toEqual([undefined, page]);
});

test('content that is older than the list is not reported, also after a restart, until a person gives it up', async () => {
  const { file, page, start } = await storeWithOldBlob();
  await start(2);
  const unnamed = await start(8);
  expect(unnamed.warning()?.reason).toContain(file);
  expect([unnamed.reportable(page, 9), unnamed.reportable(page, 10)]).toEqual([page.slice(1), undefined]);
  await rm(file);
  expect([unnamed.warning(), unnamed.reportable(page, 9)]).toEqual([undefined, page]);
});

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
  expect(text).toMatch(/^The last replica.*\nCORRUPT a, version 4\n.*part of an S3 object[^]*--keep 1[^]*dfs export/);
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
