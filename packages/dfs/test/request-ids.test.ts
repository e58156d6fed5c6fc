import { expect, test } from 'vitest';
import { DfsMeta } from '../src/meta/meta.ts';
import { isIdOfOtherFile } from '../src/meta/reads.ts';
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
