// A rolling restart, as an operator or a platform does it: one server after the other, each when all are ready again.
import { join } from 'node:path';
import { isLong } from '@grp/testkit/long';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import type { Node } from '../src/node.ts';
import { fetchRaftStatus, read, startNode, untilReady, write } from './support/raft-nodes.ts';
import { seedOf } from './support/real-nodes.ts';

/** Writes one key after the other, through whichever node takes it, and remembers which were acknowledged. */
class Writer {
  readonly acknowledged: string[] = [];
  longestPauseMs = 0;
  #isOver = false;
  readonly #done: Promise<void>;

  constructor(nodes: () => readonly Node[]) {
    this.#done = this.#write(nodes);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
  }

  async #write(nodes: () => readonly Node[]): Promise<void> {
    let lastAt = performance.now();
    for (let turn = 0, key = 0; !this.#isOver; turn++) {
      const all = nodes();
      const node = all[turn % all.length] as Node;
      const isDone = await write(node, `k${key}`).then(
        ({ status }) => status === 200,
        () => false, // it has just been stopped
      );
      if (!isDone) {
        await new Promise((resolve) => setTimeout(resolve, 5));
        continue;
      }
      this.acknowledged.push(`k${key++}`);
      await new Promise((resolve) => setTimeout(resolve, 20));
      this.longestPauseMs = Math.max(this.longestPauseMs, performance.now() - lastAt);
      lastAt = performance.now();
    }
  }
}

// `npm run soak -- long-tests` also restarts five servers.
test.each(isLong ? [3, 5] : [3])(
  '%i servers: while one after the other restarts, a majority takes writes, and none is lost',
  async (count) => {
    const folder = await temporaryFolder();
    const nodes: Node[] = [];
    const begin = (name: string) =>
      // Long timeouts: all servers share one process, and perhaps a busy machine, which must not look like a dead leader.
      startNode({
        roles: ['raft'],
        expect: count,
        preset: 'wan',
        name,
        dataDir: join(folder, name),
        join: nodes.map(seedOf),
      });
    for (let index = 0; index < count; index++) nodes.push(await begin(`s${index + 1}`));
    await untilReady(nodes);
    let running: readonly Node[] = nodes;
    const writer = new Writer(() => running);
    onTestFinished(() => writer.stop());
    for (const [index, node] of nodes.entries()) {
      running = nodes.filter((other) => other !== node);
      await node.stop();
      const before = writer.acknowledged.length;
      await expect.poll(() => writer.acknowledged.length).toBeGreaterThan(before + 10);
      // On free ports: each server also comes back at another address.
      nodes.splice(index, 1);
      const again = await begin(node.name);
      nodes.splice(index, 0, again);
      running = nodes;
      await untilReady(nodes);
    }
    await writer.stop();
    const first = nodes[0] as Node;
    for (const key of writer.acknowledged) {
      // While leadership moves, a read is refused and may be repeated.
      await expect.poll(async () => (await read(first, key)).body).toMatchObject({ key, value: 'x' });
    }
    await expect.poll(() => fetchRaftStatus(first)).toMatchObject({ voters: nodes.map(({ name }) => name) });
    expect(writer.longestPauseMs).toBeLessThan(30_000);
  },
);
