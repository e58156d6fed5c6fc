// A program that the benchmark `connect-node` forks: the node, or a client that uses its files in one way.
import { randomBytes } from 'node:crypto';
import { DfsClient } from '@grp/dfs';
import { respondWith } from '@grp/testkit/bench/measuring';
import { timeCalls } from '@grp/testkit/bench/timing';
import { peakBytes } from '@grp/testkit/peak-memory';
import { connectNode, openNode, type NodeFiles } from '../src/index.ts';

export interface ProgramPlan {
  readonly way: 'node' | 'connectNode' | 'DfsClient';
  readonly keyFile: string;
  readonly dataDir: string;
  /** The base port of the node. */
  readonly port: number;
}

export interface Calls {
  readonly call: 'put' | 'read';
  readonly bytes: number;
  readonly forMs: number;
}

const [dfsOffset, httpOffset] = [6, 7];

async function open({ way, keyFile, dataDir, port }: ProgramPlan): Promise<NodeFiles> {
  if (way === 'connectNode') return connectNode({ servers: [`127.0.0.1:${port + httpOffset}`], keyFile }).files;
  if (way === 'DfsClient') return new DfsClient({ servers: [`127.0.0.1:${port + dfsOffset}`], keyFile });
  return (await openNode({ bind: `127.0.0.1:${port}`, dataDir, keyFile, dfsReplicas: 1 })).files;
}

const files = await open(JSON.parse(process.argv[2] ?? '{}') as ProgramPlan);
const name = `own-${process.pid}`;
let content = Buffer.alloc(0);

/** Yields new buffers, as the stream of a file does. */
async function* chunksOf(bytes: number): AsyncGenerator<Buffer> {
  const chunk = randomBytes(65_536);
  for (let done = 0; done < bytes; done += chunk.length) yield Buffer.from(chunk);
}

respondWith({
  async calls({ call, bytes, forMs }: Calls) {
    const put = () => files.put(name, content, { keep: 1 });
    if (content.length !== bytes) await files.put(name, (content = randomBytes(bytes)), { keep: 1 });
    return timeCalls(call === 'put' ? put : () => files.read(name), forMs);
  },
  async stream({ bytes }: { readonly bytes: number }) {
    await files.put(name, chunksOf(bytes), { keep: 1 });
    for await (const _ of files.get(name).stream);
    await files.remove(name, { erase: 0 });
    return { peakBytes: peakBytes() };
  },
});
