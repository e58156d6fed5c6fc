// The files of a node as version 1 has them. What is here stays, and must still be read by later versions.
import { fileURLToPath } from 'node:url';
import { silentLogger } from '@grp/core';
import { expect, test } from 'vitest';
import type { HostContext } from '../../src/options/options.ts';
import { loadPeers } from '../../src/data/peers-file.ts';

test('the peers of version 1 are found again', async () => {
  const dataDir = { file: (name: string) => fileURLToPath(new URL(name, import.meta.url)) };
  const context = { dataDir, logger: silentLogger } as unknown as HostContext;
  expect(await loadPeers(context, 'peers-v1.json')).toEqual([
    { name: 'n2', address: '10.0.0.2:7946' },
    { name: 'n3', address: '[fd00::3]:7946' },
  ]);
});
