// Decides whether a run must make progress. A protocol promises that messages are delivered in the end only if the
// faults stop. The user's plan may instead cut a link for good, and a member that then waits is behaving correctly. Such
// a run is checked for safety alone, and its report says why in `unchecked`.
import type { Step } from './plan.ts';
import type { PlannedSystem } from './run-plan.ts';

/** The checkers of a group that demand progress. */
export const progressCheckers: readonly string[] = ['validity', 'liveness after faults stop'];

/**
 * Describes a fault that is still in effect at the end of a run. Returns undefined if all faults have stopped.
 * @param lossMax the share of messages that a link may keep losing. With more, a protocol that backs off between its
 * retransmissions can miss any deadline.
 */
export function lastingFault(
  world: PlannedSystem['world'],
  steps: readonly Step[],
  lossMax = 0.05,
): string | undefined {
  const living = world.names.filter((name) => world.state(name) !== 'crashed');
  if (living.length === 0) return 'all processes have crashed';
  const paused = living.find((name) => world.state(name) === 'paused');
  if (paused !== undefined) return `${paused} stays paused`;
  const links = living.flatMap((one, index) => living.slice(index + 1).map((other) => [one, other] as const));
  const broken = links.find(
    ([one, other]) => !world.network.reaches(one, other) || lastLoss(steps, one, other) > lossMax,
  );
  return broken === undefined ? undefined : `the link ${broken.join(' – ')} is never repaired`;
}

/** Returns the share of messages that a link loses after the last step. */
function lastLoss(steps: readonly Step[], one: string, other: string): number {
  const isOfLink = (...ends: readonly string[]): boolean => ends.includes(one) && ends.includes(other);
  const shares = steps
    .toSorted((a, b) => a.at - b.at)
    .flatMap((step) =>
      step.type === 'loss' || (step.type === 'link-loss' && isOfLink(step.node, step.peer)) ? step.share : [],
    );
  return shares.at(-1) ?? 0;
}
