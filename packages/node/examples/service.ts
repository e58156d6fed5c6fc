// A node with keys and files, whose data is in a temporary directory.
// Run it with: node --conditions=@grp/source packages/node/examples/service.ts
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openNode } from '@grp/node';

const dataDir = mkdtempSync(join(tmpdir(), 'grp-'));
const node = await openNode({ bind: '127.0.0.1:0', dataDir, dfsReplicas: 1 });

await node.files.put('a.txt', Buffer.from('Hello'));
await node.kv.put('latest', 'a.txt');
const latest = await node.kv.get('latest');
console.log(Buffer.from(await node.files.read(latest?.value ?? '')).toString()); // Hello

await node.close();
rmSync(dataDir, { recursive: true });
