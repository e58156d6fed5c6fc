// What users get, on the oldest Node.js that `engines` allows: the built libraries with their installed dependencies.
// This test decides whether a dependency works there, whatever its own `engines` says.
import { execFile } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { installed, nodeVersion } from './support/installed.ts';

interface Built {
  readonly default: string;
}

interface Manifest {
  readonly private?: boolean;
  readonly exports?: Readonly<Record<string, string | (Built & { readonly node?: Built })>>;
}

const root = resolve(import.meta.dirname, '../../..');
const manifests = globSync(join(root, 'packages/*/package.json')).map((file) => ({
  folder: dirname(file),
  ...(JSON.parse(readFileSync(file, 'utf8')) as Manifest),
}));
const version = nodeVersion;
const roles = ['swim', 'gms', 'raft', 'chat', 'dfs', 'kv', 'tracker'];
const run = promisify(execFile);

describe(`on Node ${version}`, () => {
  const dir = mkdtempSync(join(tmpdir(), 'grp-oldest-'));
  const options = { cwd: dir, env: { PATH: process.env['PATH'], HOME: dir } };
  let node = '';

  beforeAll(async () => {
    ({ node } = await installed());
  }, 600_000);
  afterAll(() => rm(dir, { recursive: true, force: true, maxRetries: 3 }));

  test('every entry of every package can be imported, without a warning', async () => {
    const files = manifests
      .filter((one) => one.private !== true)
      .flatMap(({ folder, exports = {} }) =>
        Object.values(exports).flatMap((target) =>
          typeof target === 'string' ? [] : join(folder, (target.node ?? target).default),
        ),
      );
    const program = `for (const file of ${JSON.stringify(files)}) await import(file); console.log(process.version);`;
    const printed = await run(node, ['--input-type=module', '-e', program], options);
    expect(printed).toEqual({ stdout: `v${version}\n`, stderr: '' });
    expect(files.length).toBeGreaterThan(30);
  });

  test('a shared signal neither warns nor grows', async () => {
    const program = `
      import { setImmediate } from 'node:timers/promises';
      import { anySignal, sharedAbortController } from '@grp/core/internal';
      const server = sharedAbortController();
      const heapAfter = async (requests) => {
        for (let count = 1; count <= requests; count++) {
          anySignal([new AbortController().signal, server.signal]);
          if (count % 2_000 === 0) await setImmediate().then(() => gc());
        }
        for (let round = 0; round < 10; round++) await setImmediate().then(() => gc());
        return process.memoryUsage().heapUsed;
      };
      for (let count = 0; count < 20; count++) server.signal.addEventListener('abort', () => {});
      const running = anySignal([new AbortController().signal, server.signal]);
      const before = await heapAfter(6_000);
      const bytesEach = ((await heapAfter(20_000)) - before) / 20_000;
      server.abort();
      console.log(JSON.stringify({ bytesEach, isAborted: running.aborted }));`;
    const cwd = join(root, 'packages/cli');
    const { stdout, stderr } = await run(node, ['--expose-gc', '--input-type=module', '-e', program], {
      ...options,
      cwd,
    });
    const { bytesEach, isAborted } = JSON.parse(stdout) as { readonly bytesEach: number; readonly isAborted: boolean };
    expect({ stderr, isAborted }).toEqual({ stderr: '', isAborted: true });
    expect(bytesEach).toBeLessThan(30);
  });

  test('a program starts every role, and uses HTTP, the store and the chat', async () => {
    const program = `
      import { ChatClient } from '@grp/chat';
      import { createNode } from '@grp/node';
      const place = { bind: '127.0.0.1:0', http: '127.0.0.1:0', dataDir: ${JSON.stringify(join(dir, 'program'))} };
      const node = await createNode({ roles: ${JSON.stringify(roles)}, ...place });
      await node.start();
      await node.kv.put('colour', 'blue');
      const { ports } = node.status();
      const chat = new ChatClient({ servers: ['127.0.0.1:' + ports.chat], config: { timeoutMs: 60_000 } });
      await chat.register('ann', 'password of ann');
      chat.close();
      const { status } = await fetch('http://127.0.0.1:' + ports.http + '/metrics');
      console.log((await node.kv.get('colour')).value, status);
      await node.stop();`;
    const cwd = join(root, 'packages/cli');
    const { stdout } = await run(node, ['--input-type=module', '-e', program], { ...options, cwd });
    expect(stdout).toBe('blue 200\n');
  });

  test('a node forgets the writes of a client that sends its timeout', async () => {
    const program = `
      import { once } from 'node:events';
      import { request } from 'node:http';
      import { queryObjects } from 'node:v8';
      import { createNode } from '@grp/node';
      const place = { bind: '127.0.0.1:0', http: '127.0.0.1:0', dataDir: ${JSON.stringify(join(dir, 'files'))} };
      const node = await createNode({ roles: ['dfs'], dfsReplicas: 1, ...place });
      await node.start();
      await node.ready();
      const signalsAfter = async (writes) => {
        for (let count = 0; count < writes; count++) {
          const put = request(node.http + '/v1/dfs/files/a', { method: 'PUT', headers: { 'grp-timeout-ms': 60_000 } });
          const [response] = await once(put.end('text'), 'response');
          const body = await response.toArray();
          if (response.statusCode >= 300) throw new Error(body.join(''));
        }
        return queryObjects(AbortSignal, { format: 'count' });
      };
      const before = await signalsAfter(1);
      console.log((await signalsAfter(60)) - before);
      await node.stop();`;
    const cwd = join(root, 'packages/cli');
    const { stdout } = await run(node, ['--input-type=module', '-e', program], { ...options, cwd });
    expect(JSON.parse(stdout)).toBeLessThan(30);
  });

  test.runIf(process.env['GRP_TEST_NODE'] !== undefined)(
    'the demo keeps its promises (npm run soak -- node-versions)',
    async () => {
      const { stdout } = await (await installed()).start('grp demo --json', { cwd: dir }).ended;
      expect(JSON.parse(stdout)).toMatchObject({ ok: true });
    },
    600_000,
  );
});
