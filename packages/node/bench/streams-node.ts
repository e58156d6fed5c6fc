// A node with default settings that reports its memory; forked by `streams.ts`.
import { respondWith } from '@grp/testkit/bench/measuring';
import { createNode } from '../src/node.ts';

const [dataDir] = process.argv.slice(2);
const node = await createNode({
  roles: ['kv', 'chat'],
  bind: '127.0.0.1:0',
  web: '127.0.0.1:0',
  console: '/nowhere',
  dataDir,
});
await node.start();
await node.ready();
respondWith({
  status: () => node.status(),
  memory() {
    globalThis.gc?.();
    const { heapUsed, external } = process.memoryUsage();
    return { bytes: heapUsed + external };
  },
});
