import { expect, test } from 'vitest';
import type { MetaRequest } from '../src/messages.ts';
import { DfsMeta } from '../src/meta/meta.ts';
import { isIdOfOtherContent, isIdOfOtherFile } from '../src/meta/reads.ts';
import { inStore } from './nodejs/simulated-store.ts';
import { Log } from './support.ts';

test('a request id is refused for a second name, and still repeats the outcome of the first', () =>
  inStore(async ({ client }) => {
    const [content, once] = [Buffer.from('x'), { requestId: 'upload' }];
    const refusal = { code: 'DFS_REQUEST_INVALID', message: expect.stringContaining('another name') };
    const { version } = await client.put('photo', content, once);
    await expect(client.put('thumbnail', content, once)).rejects.toMatchObject(refusal);
    await expect(client.remove('thumbnail', once)).rejects.toMatchObject(refusal);

    await client.remove('photo', { erase: 0 });
    expect(await client.put('photo', content, once)).toMatchObject({ version });
    await expect(client.put('thumbnail', content, once)).rejects.toMatchObject(refusal);
  }));

test('after a snapshot, a request id is refused only while another file has its version', () => {
  const log = new Log();
  log.join(3);
  log.put('photo', 1, ['n1', 'n2'], { requestId: 'upload' });
  const copy = new DfsMeta();
  copy.restore(log.meta.snapshot());
  const refused = (): string[] =>
    ['photo', 'thumbnail'].filter((name) => isIdOfOtherFile(copy.state, { kind: 'remove', name, requestId: 'upload' }));

  expect(refused()).toEqual(['thumbnail']);
  copy.state.forgetFile('photo');
  expect(refused()).toEqual([]);
});

const otherContent = { code: 'DFS_REQUEST_INVALID', message: expect.stringContaining('other content') };

test.for([10, 100_000])('a request id is refused for %i other bytes, and a retry gets the first version', (bytes) =>
  inStore(async ({ client }) => {
    const save = (text: string) => client.put('invoice', Buffer.alloc(bytes, text), { requestId: 'once' });
    const { version } = await save('a');
    await expect(save('b')).rejects.toMatchObject(otherContent);
    expect(await save('a')).toMatchObject({ version });
    expect(Buffer.alloc(bytes, 'a').equals(await client.read('invoice'))).toBe(true);

    await client.remove('invoice', { erase: 0 });
    await expect(save('b')).rejects.toMatchObject(otherContent);
    expect(await save('a')).toMatchObject({ version });
  }),
);

test('a put and a removal cannot share a request id', () =>
  inStore(async ({ client }) => {
    await client.put('a', Buffer.from('x'), { requestId: 'put' });
    await expect(client.remove('a', { requestId: 'put' })).rejects.toMatchObject(otherContent);
    const removed = await client.remove('a', { requestId: 'removal' });
    expect(await client.remove('a', { requestId: 'removal' })).toEqual(removed);
    await expect(client.put('a', Buffer.alloc(0), { requestId: 'removal' })).rejects.toMatchObject(otherContent);
  }));

test('after a snapshot, the content is compared with that of the first version', () => {
  const log = new Log();
  log.join(3);
  log.put('photo', 1, ['n1', 'n2'], { requestId: 'upload' });
  const copy = new DfsMeta();
  copy.restore(log.meta.snapshot());
  const isRefused = (sha256 = ''): boolean =>
    isIdOfOtherContent(copy.state, { kind: 'commit-put', name: 'photo', requestId: 'upload', sha256 } as MetaRequest);

  expect([isRefused(copy.state.newest('photo')?.sha256), isRefused('9'.repeat(64))]).toEqual([false, true]);
});
