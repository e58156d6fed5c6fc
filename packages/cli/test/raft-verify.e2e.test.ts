import { expect, onTestFinished, test } from 'vitest';
import { fakeNode } from './support/fake-node.ts';
import { grp } from './support/run.ts';

test.each([
  ['0000002a', 0, 'All replicas of kv are equal'],
  [null, 7, 'It is not known whether'],
])('raft verify succeeds only if all servers were compared (digest %s)', async (b, code, text) => {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const body = {
    schema: 'grp.raft.verify/1',
    group: 'kv',
    index: 9,
    isEqual: b !== null,
    digests: { a: '0000002a', b },
  };
  node.respond('POST /v1/raft/verify', { status: 200, body });
  const verify = (...more: string[]) => grp('raft', 'verify', '--node', node.url, ...more);
  expect(await verify()).toMatchObject({ code, stdout: expect.stringContaining(text) as string });
  expect(await verify('--json')).toMatchObject({ code, lines: [body] });
});
