// The ways in which a member of a group ends, and the moments at which it does. gms, ordering and the messenger each test
// all rows in virtual time.

export const ways = ['leave', 'short timeout', 'abort', 'close', 'cancelled join'] as const;
export const phases = ['join', 'view change'] as const;
export const sizes = [2, 3] as const;

/** The one-way delay of the network. So each step lies between two other messages of the phase. */
export const stepMs = 10;

export interface Ending {
  readonly way: (typeof ways)[number];
  /** `join`: the last member joins. `view change`: a further member leaves. */
  readonly phase: (typeof phases)[number];
  /** The members that the group would have after the phase. */
  readonly size: (typeof sizes)[number];
  /** The member that ends, from 0 in the order of joining. A cancelled join is that of the last one. */
  readonly who: number;
  /** It ends this many times `stepMs` after the phase has begun. */
  readonly step: number;
}

/** All rows, with the steps from 0 to `lastStep`. */
export function endings(lastStep: number): Ending[] {
  const steps = Array.from({ length: lastStep + 1 }, (_, step) => step);
  const groups = ways.flatMap((way) => phases.flatMap((phase) => sizes.map((size) => ({ way, phase, size }))));
  return groups.flatMap((group) => {
    const members = Array.from({ length: group.size }, (_, who) => who);
    const enders = group.way === 'cancelled join' ? members.slice(-1) : members;
    return enders.flatMap((who) => steps.map((step) => ({ ...group, who, step })));
  });
}
