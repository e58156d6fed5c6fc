// A program with keys and files inside, which the benchmark `open-node` forks.
import { randomBytes } from 'node:crypto';
import { DfsClient } from '@grp/dfs';
import { dfs, openDfs } from '@grp/dfs-server';
import { respondWith } from '@grp/testkit/bench/measuring';
import { timeCalls } from '@grp/testkit/bench/timing';
import { openKv, openNode, type OpenedNode } from '../src/index.ts';

export type Opener = 'openNode' | 'openKv and openDfs' | 'openKv with dfs() and DfsClient';
export type Call = keyof typeof calls;

export interface ProgramPlan {
  readonly opener: Opener;
  readonly thread: boolean;
  readonly keyFile: string;
  readonly dataDir: string;
  /** The base port of this program. */
  readonly port: number;
  /** The base ports of all programs of its side. */
  readonly ports: readonly number[];
}

const dfsOffset = 6;
/** `openDfs` makes a second node, whose ports begin this far above those of the first. */
const secondOffset = 10;

async function open(plan: ProgramPlan): Promise<Pick<OpenedNode, 'kv' | 'files'>> {
  const { opener, thread, keyFile, dataDir, port, ports } = plan;
  const replicas = Math.min(3, ports.length);
  const nodeAt = (offset: number) => ({
    bind: `127.0.0.1:${port + offset}`,
    join: ports.map((one) => `127.0.0.1:${one + offset}`),
    expect: ports.length,
    dataDir: `${dataDir}-${offset}`,
    keyFile,
  });
  if (opener === 'openNode') return openNode({ ...nodeAt(0), thread, dfsReplicas: replicas });
  if (opener === 'openKv and openDfs') {
    const both = await Promise.all([openKv({ ...nodeAt(0), thread }), openDfs({ ...nodeAt(secondOffset), replicas })]);
    return { kv: both[0], files: both[1] };
  }
  const store = await openKv({ ...nodeAt(0), thread, extraRoles: [dfs({ replicas })] });
  return { kv: store, files: new DfsClient({ servers: [`127.0.0.1:${port + dfsOffset}`], keyFile, replicas }) };
}

const { kv, files } = await open(JSON.parse(process.argv[2] ?? '{}') as ProgramPlan);
const [value, small, large] = ['v'.repeat(256), randomBytes(4_096), randomBytes(1_048_576)];
const name = `own-${process.pid}`;
const calls = {
  'kv put': () => kv.put(name, value),
  'kv get': () => kv.get(name),
  'put of 4 KiB': () => files.put(`${name}-small`, small),
  'read of 4 KiB': () => files.read(`${name}-small`),
  'put of 1 MiB': () => files.put(`${name}-large`, large),
  'read of 1 MiB': () => files.read(`${name}-large`),
};
for (const call of Object.values(calls)) await call();
respondWith({
  calls: ({ call, forMs }: { readonly call: Call; readonly forMs: number }) => timeCalls(calls[call], forMs),
});
