// Executes a plan (plan.ts) in the simulator. Network faults and pauses work the same way everywhere, so this file
// applies them directly to the simulated world. It delegates the other steps to a `PlannedSystem`, which is a multicast
// group (gms/levels/run.ts), a replicated log (studies/raft.ts) or a study with its own script (story.ts).
import type { Millis, Random } from '@grp/core';
import { fraction } from '@grp/core/internal';
import type { Delay, World } from '@grp/sim';
import type { Plan, Step } from './plan.ts';

type LinkStep = Extract<Step, { readonly peer: string }>;
/** The steps that each system implements on its own, in `take`. No system supports all of them. */
export type OwnStep = Extract<
  Step,
  { readonly type: 'crash-after-sends' | 'crash-chance' | 'suspect' | 'join' | 'restart' | 'slow-disk' }
>;

/** What `runPlan` needs from a simulated system. */
export interface PlannedSystem {
  readonly world: Pick<World<unknown>, 'names' | 'network' | 'now' | 'at' | 'state' | 'pause' | 'resume'>;
  /** Returns the name of the current leader. */
  leader(): string;
  /** Makes a node send one message. In a replicated log, this is a write. */
  multicast(node: string): void;
  crash(node: string): void;
  /** Executes the step, or notes in the trace that it is unsupported. `leader` in `step.node` is already resolved. */
  take(step: OwnStep): void;
  /** Returns the link's original delay plus `extraMs`. It does not change the link. */
  delay(from: string, to: string, extraMs: Millis): Delay;
  /** Adds a note to the trace that concerns the whole system, such as "heal". */
  trouble(label: string): void;
  /** Called after each step. */
  afterStep?(): void;
}

/**
 * Schedules the steps of a plan, relative to the current time. The caller then has to run the world. Returns the time
 * in ms until the last step has finished, including all messages of a `multicast` step.
 *
 * If a step names a node that neither exists nor joins during the plan, a note in the trace points that out.
 */
export function runPlan({ steps }: Plan, system: PlannedSystem, random: Random): Millis {
  const { world } = system;
  const beganAt = world.now;
  const known = new Set([
    'leader',
    ...world.names,
    ...steps.flatMap((step) => (step.type === 'join' ? step.node : [])),
  ]);
  for (const step of steps) {
    world.at(beganAt + step.at, () => {
      const unknown = namesIn(step).filter((name) => !known.has(name));
      if (unknown.length > 0) system.trouble(`${step.type}: there is no ${unknown.join(', no ')}`);
      takeStep(system, step, random);
      system.afterStep?.();
    });
  }
  const ends = steps.map((step) => step.at + (step.type === 'multicast' ? step.count * step.everyMs : 0));
  return Math.max(0, ...ends);
}

function namesIn(step: Step): readonly string[] {
  return [
    ...('node' in step ? [step.node] : []),
    ...('peer' in step ? [step.peer] : []),
    ...('contact' in step ? [step.contact] : []),
    ...(step.type === 'suspect' ? step.by : []),
    ...(step.type === 'partition' ? step.sides.flat() : []),
  ];
}

function takeStep(system: PlannedSystem, step: Step, random: Random): void {
  const { world } = system;
  const { names, network } = world;
  const nodeOf = (name: string): string => (name === 'leader' ? system.leader() : name);
  switch (step.type) {
    case 'multicast':
      for (let index = 0; index < step.count; index++) {
        world.at(world.now + step.everyMs * (index + fraction(random)), () => system.multicast(nodeOf(step.node)));
      }
      return;
    case 'crash':
      return system.crash(nodeOf(step.node));
    case 'pause':
    case 'resume': {
      const node = nodeOf(step.node);
      if (!names.includes(node) || world.state(node) === 'crashed') return;
      world[step.type](node);
      return system.trouble(`${step.type} ${node}`);
    }
    case 'loss':
      network.set({ loss: step.share });
      return system.trouble(`loss ${percent(step.share)}`);
    case 'partition': {
      const sides = step.sides.map((side) => side.filter((node) => names.includes(node)));
      const known = sides.filter((side) => side.length > 0);
      network.partition(...known);
      return system.trouble(`partition ${known.map((side) => side.join()).join(' | ')}`);
    }
    case 'heal':
      network.heal();
      return system.trouble('heal');
    case 'cut':
    case 'mend':
    case 'link-loss':
    case 'link-delay':
      if (names.includes(step.node) && names.includes(step.peer)) changeLink(system, step);
      return;
    default:
      system.take('node' in step ? { ...step, node: nodeOf(step.node) } : step);
  }
}

/** Applies a step to both directions of a link, and notes it in the trace. */
function changeLink(system: PlannedSystem, step: LinkStep): void {
  const { network } = system.world;
  const { node, peer, type } = step;
  for (const [from, to] of [
    [node, peer],
    [peer, node],
  ] as const) {
    if (type === 'link-loss') network.set({ loss: step.share }, { from, to });
    else if (type === 'link-delay') network.set({ delay: system.delay(from, to, step.extraMs) }, { from, to });
    else network[type]({ from, to });
  }
  const what =
    type === 'link-loss' ? `loss ${percent(step.share)}` : type === 'link-delay' ? `delay +${step.extraMs} ms` : type;
  system.trouble(`${what} ${node}–${peer}`);
}

function percent(share: number): string {
  return `${Math.round(share * 1_000) / 10} %`;
}
