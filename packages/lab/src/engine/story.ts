import { seededRandom, type Delay } from '@grp/sim';
import type { TraceTap } from '../trace/tap.ts';
import type { Plan } from './plan.ts';
import { runPlan, type PlannedSystem } from './run-plan.ts';
import type { StudyReport } from './study.ts';

/** The plan of a study that runs by itself. Readers can add steps to it. */
export const storyPlan: Plan = { founders: 5, steps: [], settleMs: 0, delayMs: [2, 8] };

/** A study to which readers can add faults. */
export interface Story {
  readonly world: PlannedSystem['world'] & { crash(name: string, kind: 'host'): void };
  readonly tap: TraceTap;
  /** The delay of a link before anybody changes it. */
  readonly delay: (from: string, to: string) => { readonly minMs: number; readonly maxMs: number };
  readonly crash?: (name: string) => void;
}

/** Starts the steps that a reader has added. */
export function addFaults({ steps }: Pick<Plan, 'steps'>, { world, tap, delay, crash }: Story): void {
  if (steps.length === 0) return;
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
  runPlan({ ...storyPlan, steps }, system, seededRandom(1));
}

/** Violations with times relative to the start of the trace, which is later than that of the run. */
export function sinceStart(violations: StudyReport['violations'], startsAt: number): StudyReport['violations'] {
  return violations.map(({ at, ...violation }) => ({
    ...violation,
    ...(at !== undefined && { at: Math.max(0, at - startsAt) }),
  }));
}
