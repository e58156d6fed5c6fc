// A "story" is a study (study.ts) whose events are scripted in code rather than in a plan. Users can still experiment
// with it: this file injects the steps of their plan as additional faults while the script runs.
import type { Millis } from '@grp/core';
import type { Delay } from '@grp/sim';
import { seededRandom } from '@grp/sim/internal';
import type { TraceTap } from '../trace/tap.ts';
import type { Plan } from './plan.ts';
import { runPlan, type PlannedSystem } from './run-plan.ts';
import type { StudyReport } from './study.ts';

/** The default plan of a story. It has no steps, because the story's own script drives the run. */
export const storyPlan: Plan = { founders: 5, steps: [], settleMs: 0, delayMs: [2, 8] };

/** What `addFaults` needs from a story. */
export interface Story {
  readonly world: PlannedSystem['world'] & { crash(name: string, kind: 'host'): void };
  readonly tap: TraceTap;
  /** Returns a link's original delay, before any `link-delay` step. */
  readonly delay: (from: string, to: string) => { readonly minMs: number; readonly maxMs: number };
  /** Crashes a node, for stories that have to do more than crash the node's host in the simulator. */
  readonly crash?: (name: string) => void;
}

/**
 * Schedules the steps that the user has added to a story. Only network faults, pauses and crashes of named nodes have
 * an effect: a story sends its own messages, and does not resolve the name `leader`. Returns the world's time of the
 * last step, or the current time if there is none.
 */
export function addFaults({ steps }: Pick<Plan, 'steps'>, { world, tap, delay, crash }: Story): Millis {
  if (steps.length === 0) return world.now;
  const system: PlannedSystem = {
    world,
    leader: () => '',
    multicast: () => {},
    take: ({ type }) => tap.trouble(`no ${type} in this study`),
    trouble: (label) => tap.trouble(label),
    delay(from, to, extraMs): Delay {
      const { minMs, maxMs } = delay(from, to);
      return { minMs: minMs + extraMs, maxMs: maxMs + extraMs };
    },
    crash(name) {
      if (!world.names.includes(name) || world.state(name) === 'crashed') return;
      tap.mark(name, 'crash', 'crash');
      if (crash === undefined) world.crash(name, 'host');
      else crash(name);
    },
  };
  return world.now + runPlan({ ...storyPlan, steps }, system, seededRandom(1));
}

/**
 * Converts the times of violations from the world's clock to that of the trace, which begins at `startsAt`. A violation
 * from before the trace gets the time 0.
 */
export function sinceStart(violations: StudyReport['violations'], startsAt: number): StudyReport['violations'] {
  return violations.map(({ at, ...violation }) => ({
    ...violation,
    ...(at !== undefined && { at: Math.max(0, at - startsAt) }),
  }));
}
