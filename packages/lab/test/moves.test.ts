import { below, chance, pick } from '@grp/core/internal';
import type { Member } from '@grp/swim';
import { describe, expect, test } from 'vitest';
import type { SwimRunOptions, SwimRunReport } from '../src/runs.ts';
import { swimPort } from '../src/swim/cluster.ts';
import { SwimRun } from '../src/swim/run.ts';

/** Members that come back at another address, and how wrong their clocks are by then. */
interface MoveOptions extends Omit<SwimRunOptions, 'port'> {
  readonly moves: number;
  /** The clock of a member that comes back is wrong by one of these; the next run may have it right again. */
  readonly jumpsMs?: readonly number[];
}

const dayMs = 86_400_000;

/**
 * A member dies, and its next run has another address and a clock that is a day behind or ahead. No list may keep the
 * old run for long: how long it takes until all have the new one is measured from the start of the new run.
 */
function moveRun({ jumpsMs = [-dayMs, dayMs], moves, ...options }: MoveOptions): SwimRunReport {
  const run = new SwimRun({ ...options, port: ({ incarnation }) => swimPort + incarnation - 1 });
  const { world } = run;
  run.converge(30_000);
  const clocks = new Map<string, number>();
  let slowestMs = 0;
  for (let move = 0; move < moves; move++) {
    world.runFor(1_500 + below(world.random, 2_000));
    // The first three are the seeds of the others, who know them by the address that they had.
    const name = pick(world.random, world.names.slice(3)) as string;
    run.crash(name, chance(world.random, 0.3) ? 'host' : 'process');
    // At once, or when some lists or all of them have noticed.
    world.runFor(chance(world.random, 0.5) ? 0 : below(world.random, 8_000));
    const wrongMs = clocks.get(name) ?? 0;
    const jumpMs = wrongMs === 0 ? (pick(world.random, jumpsMs) ?? 0) : -wrongMs;
    clocks.set(name, wrongMs + jumpMs);
    world.setClock(name, { jumpMs });
    run.restart(name);
    slowestMs = Math.max(
      slowestMs,
      run.wait(() => isAliveEverywhere(run, name), 10_000, 20),
    );
    run.converge(10_000);
  }
  run.figure('newRunAliveMaxMs', slowestMs);
  run.settle(10_000);
  return run.finish();
}

/** Every running member lists the current run of this one as alive, at its address. */
function isAliveEverywhere(run: SwimRun, name: string): boolean {
  const { world } = run;
  const { id, address } = world.node(name).self;
  const isIt = (member: Member): boolean => member.id === id && member.address === address && member.status === 'alive';
  return run.running().every((observer) => world.node(observer).members().some(isIt));
}

describe('a member comes back at another address, with a clock that is a day behind or ahead', () => {
  test.each([
    [5, 0],
    [7, 0.1],
    [30, 0.1],
  ])('among %i members, loss %d: it is alive in all lists within 6 s', (nodeCount, loss) => {
    for (let seed = 1; seed <= 2; seed++) {
      const { violations, figures, counts } = moveRun({ seed, nodeCount, network: { loss }, moves: 12 });
      expect(violations).toEqual([]);
      expect(counts['clock-jump']).toBeGreaterThan(0);
      expect(figures['newRunAliveMaxMs']).toBeGreaterThan(0);
      expect(figures['newRunAliveMaxMs']).toBeLessThanOrEqual(6_000);
    }
  });
});
