// The commands that wait for replicas do not wait for the balancer, but they wait for verifications.
import { expect, onTestFinished, test } from 'vitest';
import { fakeNode } from './support/fake-node.ts';
import { grp } from './support/run.ts';

const busyPolls = 30;

/**
 * Runs `dfs repair` against a store that is never idle, because a version is lost, and that copies replicas during the first
 * `busyPolls` requests for its status. Returns the number of those requests.
 */
async function countPolls(more: object): Promise<number> {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const checked = [{ node: 'n1', copies: 1, damaged: 0, lostFiles: 0 }];
  const begun = { schema: 'grp.dfs.repair-begun/1', node: 'n1', checking: ['n1'], notAsked: [], checked };
  node.respond('POST /v1/dfs/repair', { status: 200, body: begun });

  let polls = 0;
  node.respond('GET /v1/dfs/repair', (response) => {
    const copies = ++polls < busyPolls ? { copying: 8, copiesDone: polls } : { copying: 0, copiesDone: busyPolls };
    const status = { schema: 'grp.dfs.repair/1', idle: false, underReplicated: 1, lost: 1, servers: [] };
    response.writeHead(200, { 'content-type': 'application/json' });
    response.end(JSON.stringify({ ...status, ...copies, ...more }));
  });
  await grp('dfs', 'repair', '--node', node.url, '--json');
  return polls;
}

test('dfs repair waits for the copies of the repair, but not for those of the balancer', async () => {
  expect(await countPolls({})).toBeGreaterThan(busyPolls);
  expect(await countPolls({ movesRemaining: 1_000 })).toBeLessThan(busyPolls);
});

test('dfs repair reports a lost version, however long its corrupt replicas take to be verified', async () => {
  const node = await fakeNode();
  onTestFinished(() => node.close());
  const checked = ['n1', 'n2'].map((name) => ({ node: name, copies: 1, damaged: 1, lostFiles: 0 }));
  const begun = { schema: 'grp.dfs.repair-begun/1', node: 'n1', checking: ['n1', 'n2'], notAsked: [], checked };
  node.respond('POST /v1/dfs/repair', { status: 200, body: begun });

  let polls = 0;
  const gone = [{ name: 'large', version: 7, isCorrupt: true }];
  node.respond('GET /v1/dfs/repair', (response) => {
    const status = { schema: 'grp.dfs.repair/1', idle: false, copying: 0, copiesDone: 0, servers: [] };
    const found = ++polls < busyPolls ? { verifying: 2, lost: 0 } : { corrupt: 1, lost: 1, gone };
    response.writeHead(200, { 'content-type': 'application/json' });
    response.end(JSON.stringify({ ...status, ...found }));
  });
  expect(await grp('dfs', 'repair', '--node', node.url, '--json')).toMatchObject({ code: 1, lines: [{ gone }] });
});
