// Errors name the likely cause of a wrong address, in the words of their reader.
import { freePorts } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { grp } from '../../packages/cli/test/support/run.ts';
import { openDfs } from '../../packages/dfs-server/src/index.ts';
import { DfsClient } from '../../packages/dfs/src/nodejs/index.ts';
import { connectKv } from '../../packages/kv/src/index.ts';
import { createNode } from '../../packages/node/src/index.ts';
import { connectRaft } from '../../packages/raft/src/nodejs/connect-raft.ts';

async function freeBase(): Promise<number> {
  return (await freePorts(1, 10))[0] as number;
}

/** A node whose HTTP API is not at its usual port, like a program that has none. */
async function startNode(): Promise<number> {
  const port = await freeBase();
  const node = await createNode({ roles: ['swim'], bind: `127.0.0.1:${port}`, http: '127.0.0.1:0' });
  onTestFinished(() => node.close());
  await node.start();
  return port;
}

const quiet = { logger: recordingLogger() };
const timeoutMs = 500;

async function failureOf<Client extends { close(): Promise<void> }>(
  client: Client,
  call: (client: Client) => Promise<unknown>,
): Promise<unknown> {
  onTestFinished(() => client.close());
  return call(client).catch((cause: unknown) => cause);
}

test.each<[string, number, (servers: string[]) => Promise<unknown>]>([
  ['Raft', 4, (servers) => failureOf(connectRaft({ servers, timeoutMs, ...quiet }), (raft) => raft.read('a'))],
  ['files', 6, (servers) => failureOf(new DfsClient({ servers, ...quiet }), (dfs) => dfs.stat('a', { timeoutMs }))],
  ['the store', 7, (servers) => failureOf(connectKv({ servers, timeoutMs, ...quiet }), (kv) => kv.get('a'))],
])('a client of %s with the address at which nodes join names the base port + %i', async (_, offset, fail) => {
  const port = await startNode();

  expect(await fail([`127.0.0.1:${port}`])).toMatchObject({ hint: expect.stringContaining(`port ${port + offset} `) });
});

test.each([0, 7])('grp kv at the base port + %i of a program without the HTTP API says so', async (offset) => {
  const port = await startNode();

  const { stderr } = await grp('kv', 'get', 'a', '--node', `127.0.0.1:${port + offset}`, '--timeout', '1s');
  expect(stderr).toContain('httpApi()');
});

test('a flag of the command under a lock gets the advice to write --', async () => {
  expect((await grp('kv', 'lock', 'a', 'cat', '-v', 'file')).stderr).toContain('grp kv lock a -- cat');
});

test('a program gets one warning for a refused seed, and it names the option', async () => {
  const logger = recordingLogger();
  const join = [`127.0.0.1:${await freeBase()}`];
  const dataDir = await temporaryFolder();
  const node = await createNode({ roles: ['swim', 'kv'], bind: '127.0.0.1:0', join, dataDir, logger });
  onTestFinished(() => node.close());
  await node.start();

  await expect.poll(() => logger.events(), { timeout: 60_000 }).toContain('node.seeds-silent');
  expect(logger.lines.filter(({ event, level }) => level === 'warn' && /join|seed|ready/.test(event))).toMatchObject([
    { event: 'node.seeds-silent', hint: expect.stringMatching(/^Check `join`/) },
  ]);
});

test("a program's error names the option", async () => {
  await expect(createNode({ roles: ['kv'], bind: '127.0.0.1:0' })).rejects.toMatchObject({
    hint: expect.stringMatching(/^Set `dataDir`\./),
  });
});

test("a program's error quotes a value that looks like a flag", async () => {
  await expect(createNode({ roles: ['swim'], bind: '127.0.0.1:0', keyFile: '--key-file' })).rejects.toThrow(
    'Cannot read --key-file',
  );
});

test('a file server that finds no group names the options', async () => {
  const join = [`127.0.0.1:${await startNode()}`];
  const options = { bind: '127.0.0.1:0', join, dataDir: await temporaryFolder(), timeoutMs, ...quiet };

  await expect.poll(() => openDfs(options).catch(String), { timeout: 60_000 }).toContain('`join` must name a node');
});
