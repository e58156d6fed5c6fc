import type { Logger } from '@grp/core';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { RaftClient } from '../src/index.ts';

test('a client whose servers do not run says once whom it waits for', async () => {
  const warnings: unknown[] = [];
  const logger: Logger = { log: (level, _, fields) => void (level === 'warn' && warnings.push(fields?.['message'])) };
  const world = createWorld<RaftClient>({
    seed: 1,
    nodes: ['client'],
    start: ({ streams, clock, random }) =>
      new RaftClient({ streams: streams(0), clock, random }, { servers: ['10.9.9.9:7950'], logger }),
  });
  const read = (timeoutMs: number): void =>
    void world
      .node('client')
      .read(Uint8Array.of(1), { timeoutMs })
      .catch(() => {});
  read(1_000);
  await world.run(10_000);
  expect(warnings).toEqual([]);
  for (const timeoutMs of [20_000, 30_000]) read(timeoutMs);
  await world.run(31_000);
  expect(warnings).toEqual([expect.stringContaining('It waits for a leader among 10.9.9.9:7950.')]);
});
