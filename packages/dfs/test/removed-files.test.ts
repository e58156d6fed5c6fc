import { expect, test } from 'vitest';
import { listRemoved } from '../src/meta/reads.ts';
import { Log } from './support.ts';

test('the list of removed files names their last content, and ends a page after many other names', () => {
  const log = new Log();
  log.join(1);
  const { state } = log.meta;
  const put = (name: string, keep = 5) => log.put(name, log.index, ['n1'], { replicas: 1, keep });
  for (const name of ['/s3/key/a', 'a', 'z']) put(name);
  put('single', 1);
  for (const name of ['/s3/key/a', 'a', 'z', 'single']) log.one({ kind: 'remove', name, requestId: name, at: 1 });
  for (let number = 0; number < 20; number++) put(`m${number}`);

  const first = listRemoved(state, { prefix: '', limit: 10 }, 20);
  expect(first.files).toMatchObject([{ name: 'a', version: 3, removedAs: 7 }]);
  expect(listRemoved(state, { prefix: '', limit: 10, after: first.next })).toEqual({
    files: [expect.objectContaining({ name: 'z' })],
  });
});
