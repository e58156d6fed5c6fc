// The checks of progress in the lessons about Raft that follow a fixed script (see engine/story.ts). The script's own
// faults always leave a majority. Those that the user adds may not, and Raft is then right to wait.
import type { Millis } from '@grp/core';
import type { Plan } from '../engine/plan.ts';
import type { RaftRun } from './run.ts';

/** Runs until `isOver` holds, and returns how long that took. A timeout is a violation only if the plan adds no fault. */
export function awaitElection(run: RaftRun, { steps }: Plan, isOver: () => boolean, withinMs: Millis): Millis {
  return steps.length === 0 ? run.until(isOver, withinMs, 'an election') : run.wait(isOver, withinMs, 10);
}

/**
 * Ends all faults, and checks that the servers recover. If the user's last fault is still to come, it runs past that
 * fault without this check, and returns the reason for `StudyReport.unchecked`.
 */
export function settleStory(run: RaftRun, lastFaultAt: Millis): string | undefined {
  const { world } = run;
  if (lastFaultAt <= world.now) {
    run.settle(20_000);
    return undefined;
  }
  run.calm();
  world.runFor(lastFaultAt + 2_000 - world.now);
  return 'a fault comes after the last repair';
}
