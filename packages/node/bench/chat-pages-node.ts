// A node with default settings that serves the chat in a data directory, and its page; forked by `chat-pages.ts`.
import { respondWith } from '@grp/testkit/bench/measuring';
import { createNode } from '../src/node.ts';

const { dataDir, name } = JSON.parse(process.argv[2] ?? '') as { readonly dataDir: string; readonly name: string };
const node = await createNode({
  roles: ['chat'],
  name,
  bind: '127.0.0.1:0',
  web: '127.0.0.1:0',
  console: '/nowhere',
  dataDir,
});
await node.start();
await node.ready();
respondWith({ address: () => ({ web: node.status().web }) });
