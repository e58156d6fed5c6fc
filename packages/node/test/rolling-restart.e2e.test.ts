import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@grp/testkit/free-ports';
import { isLong, busyMs } from '@grp/testkit/long';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { createNode, type Node } from '../src/node.ts';
import { post } from './support/http-client.ts';

/** Without a majority no write would get through before a server is back: here that is never waited for. */
const pauseMsMax = 8_000 + busyMs;

test.each(isLong ? [3, 5] : [3])(
  'a restart of %d servers, one after the other as /readyz allows, never stops the writes and loses none',
  async (count) => {
    const { names, start } = await cluster(count);
    const running = new Map<string, Node>();
    await Promise.all(names.map(async (name) => void running.set(name, await start(name))));
    for (const node of running.values()) await untilReady(node);

    const writer = new Writer(running);
    const writing = writer.run();
    for (const name of names) {
      const node = running.get(name) as Node;
      running.delete(name);
      const before = writer.acknowledged.length;
      await node.stop();
      // The others write on while it is away.
      await expect.poll(() => writer.acknowledged.length, { timeout: pauseMsMax }).toBeGreaterThan(before + 1);
      const next = await start(name);
      running.set(name, next);
      await untilReady(next);
    }
    writer.stop();
    await writing;

    const survivor = running.get('server1') as Node;
    for (const key of writer.acknowledged) {
      expect(await read(survivor, key)).toMatchObject({ key, value: `value of ${key}` });
    }
    expect(writer.longestPauseMs).toBeLessThan(pauseMsMax);
  },
);

async function cluster(count: number) {
  const folder = await temporaryFolder();
  const names = Array.from({ length: count }, (_, index) => `server${index + 1}`);
  const addresses = (await freePorts(names.length * 2)).map((port) => `127.0.0.1:${port}`);
  const servers = names.map((name, index) => [name, { client: addresses[index], peer: addresses[count + index] }]);
  const clusterConfig = join(folder, 'cluster_config.json');
  await writeFile(clusterConfig, JSON.stringify({ servers: Object.fromEntries(servers) }));
  const start = async (name: string): Promise<Node> => {
    const options = { name, clusterConfig, dataDir: join(folder, name), bind: '127.0.0.1:0', http: '127.0.0.1:0' };
    const node = await createNode({ roles: ['raft'], ...options });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    return node;
  };
  return { names, start };
}

async function untilReady(node: Node): Promise<void> {
  const respond = async () => (await fetch(`${node.http}/readyz?verbose`)).text();
  await expect.poll(respond).toContain('"ready"');
}

/** What a key holds. A busy machine may change the leader once more meanwhile: then it is asked again. */
async function read(node: Node, key: string): Promise<object> {
  const deadline = performance.now() + pauseMsMax;
  for (;;) {
    const { status, body } = await post(node, '/v1/raft/map', { type: 'get', key });
    if (status === 200 || performance.now() > deadline) return body;
    await sleep(50);
  }
}

/** Writes one key after the other, at whichever server takes it. */
class Writer {
  readonly acknowledged: string[] = [];
  longestPauseMs = 0;
  readonly #servers: ReadonlyMap<string, Node>;
  #isStopped = false;

  constructor(servers: ReadonlyMap<string, Node>) {
    this.#servers = servers;
  }

  async run(): Promise<void> {
    let last = performance.now();
    for (let index = 0; !this.#isStopped; index++) {
      const key = `key ${index}`;
      while (!this.#isStopped && !(await this.#write(key))) await sleep(20);
      if (this.#isStopped) break;
      const now = performance.now();
      this.longestPauseMs = Math.max(this.longestPauseMs, now - last);
      last = now;
      this.acknowledged.push(key);
      await sleep(20);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #write(key: string): Promise<boolean> {
    for (const node of this.#servers.values()) {
      const response = await post(node, '/v1/raft/map', { type: 'put', key, value: `value of ${key}` }).catch(
        () => undefined,
      );
      if (response?.status === 200) return true;
    }
    return false;
  }
}
