import { expect, onTestFinished, test } from 'vitest';
import { fakeNode } from './support/fake-node.ts';
import { grp } from './support/run.ts';

test('retire waits for each response as long as --timeout allows, and names what is set aside', async () => {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const limits: number[] = [];
  node.respond('POST /v1/node/retire', (response) => {
    const state = limits.push(Number(response.req.headers['grp-timeout-ms'])) === 1 ? 'retiring' : 'retired';
    const left = { votesLeft: 0, filesLeft: 0, bytesLeft: 0, waitsFor: [] };
    response.end(JSON.stringify({ schema: 'grp.node.retire/1', name: 'n1', state, ...left, setAside: ['/d/old'] }));
  });
  const outcome = await grp('node', 'retire', '--timeout', '10m', '--node', node.url);
  expect(outcome).toMatchObject({ code: 0, stdout: expect.stringMatching(/has retired.*\n.*set aside in \/d\/old/) });
  expect(limits).toHaveLength(2);
  expect(Math.min(...limits)).toBeGreaterThan(500_000);
});

test('retire names each new reason to wait once, and fails when its time is up', async () => {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const waits = [['a voter'], ['a voter'], [], ['a disk']];
  node.respond('POST /v1/node/retire', (response) => {
    const left = { votesLeft: 1, filesLeft: 2, bytesLeft: 100 * waits.length, waitsFor: waits.shift() ?? ['a disk'] };
    const state = node.seen.length === 5 ? 'retired' : 'retiring';
    response.end(JSON.stringify({ schema: 'grp.node.retire/1', name: 'n1', state, ...left }));
  });
  expect(await grp('node', 'retire', '--node', node.url)).toMatchObject({
    code: 0,
    stderr: 'Waiting: a voter\nWaiting: a disk\n',
  });
  expect(await grp('node', 'retire', '--timeout', '100ms', '--node', node.url)).toMatchObject({
    code: 7,
    stdout: 'n1 has not retired yet: it still votes; files left: 2; a disk.\n',
  });
});
