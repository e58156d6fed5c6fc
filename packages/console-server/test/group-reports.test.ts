import { expect, test } from 'vitest';
import type { ClusterNode } from '../src/cluster/cluster.ts';
import { diskOf } from '../src/cluster/group-reports.ts';

test('only a node that responds tells what its disk has, and one of 0.1.0 names nothing', () => {
  const disk = { groups: ['kv'], setAside: [{ folder: '/then', copyOf: [] }] };
  const usual = { isSelf: false, http: null, reach: 'ok', documents: {} } as const;
  const nodes: ClusterNode[] = [
    { ...usual, name: 'new', documents: { 'node.disk': disk } },
    { ...usual, name: 'old' },
    { ...usual, name: 'silent', reach: 'silent' },
  ];
  const received = ['new', 'old', 'silent', 'unlisted'].map((name) => diskOf(nodes, name));
  expect(received).toEqual([disk, { groups: [], setAside: [] }, undefined, undefined]);
});
