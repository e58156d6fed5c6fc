import { expect, test } from 'vitest';
import type { ClusterNode } from '../src/cluster/cluster.ts';
import { diskOf } from '../src/cluster/group-reports.ts';

test('the disk of a node is known only if the node has described it', () => {
  const disk = { groups: ['kv'], setAside: [{ folder: '/then', copyOf: [] }] };
  const usual = { isSelf: false, http: null, reach: 'ok', documents: {} } as const;
  const nodes: ClusterNode[] = [
    { ...usual, name: 'new', documents: { 'node.disk': disk } },
    { ...usual, name: 'slow' },
    { ...usual, name: 'silent', reach: 'silent' },
  ];
  const received = ['new', 'slow', 'silent', 'unlisted'].map((name) => diskOf(nodes, name));
  expect(received).toEqual([disk, undefined, undefined, undefined]);
});
