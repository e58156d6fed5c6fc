import type { Millis } from './ports.ts';

/** A running node that looks for its group. */
export interface FoundingCandidate {
  readonly name: string;
  /** When this node first heard of it. */
  readonly since: Millis;
}

/** The data of a node that has found no member of its group. */
export interface FoundingSituation {
  /** This node's name, unique among the candidates. */
  readonly self: string;
  /** The other candidates; this node itself may be among them. */
  readonly candidates: readonly FoundingCandidate[];
  /** The number of candidates that the group needs before it can be created. */
  readonly expect: number;
  /** The number of seeds and stored peers without a response. They may belong to an existing group. */
  readonly unanswered: number;
  /** Since when this node looks for the group. */
  readonly searchingSince: Millis;
  readonly now: Millis;
}

/**
 * `found`: this node creates the group now. `follow`: another candidate creates it, and this node joins that one.
 * `wait`: decide again at `until`, or when the situation changes.
 */
export type FoundingDecision =
  | { readonly action: 'found' }
  | { readonly action: 'follow'; readonly name: string }
  | { readonly action: 'wait'; readonly reason: string; readonly until: Millis | undefined };

/** How long the list of candidates must stay the same before one of them creates the group. */
export const foundingQuietMs = 1_000;

/** How long a node waits for seeds and stored peers that do not respond. */
export const foundingPatienceMs = 5_000;

/**
 * Decides which node creates a group without running members: the candidate with the lowest name, when the list has
 * been stable for some time. A node that knows no others creates it at once. The result depends only on `situation`, so
 * all candidates that know each other choose the same node.
 */
export function decideFounding(situation: FoundingSituation): FoundingDecision {
  const { self, candidates, expect, unanswered, searchingSince, now } = situation;
  const others = candidates.filter(({ name }) => name !== self);
  const count = others.length + 1;
  if (count < expect) {
    return { action: 'wait', reason: `${count} of ${expect} nodes are there`, until: undefined };
  }
  if (others.length === 0 && unanswered === 0) return { action: 'found' };
  const newestAt = Math.max(searchingSince, ...others.map(({ since }) => since));
  // With `expect`, the missing nodes are too few for a running group, so there is no need to wait for them.
  const waitsForSilentNodes = unanswered > 0 && expect === 1;
  const until = Math.max(
    newestAt + foundingQuietMs,
    waitsForSilentNodes ? searchingSince + foundingPatienceMs : -Infinity,
  );
  if (now < until) {
    const reason = waitsForSilentNodes
      ? `${unanswered} known nodes have not responded yet`
      : 'more nodes may be starting';
    return { action: 'wait', reason, until };
  }
  const lowest = others.reduce((least, { name }) => (name < least ? name : least), self);
  return lowest === self ? { action: 'found' } : { action: 'follow', name: lowest };
}
