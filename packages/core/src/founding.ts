// Decides which node creates ("founds") a group when several nodes start and none of them finds an existing member. If
// each node founded its own group, the cluster would be split from the start. Raft groups follow this rule. Multicast
// groups (gms) use it only to decide when to found, and choose the founder themselves. The callers discover the other
// candidates and act on the decision.
import type { Millis } from './ports.ts';

/** A running node that is looking for its group. */
export interface FoundingCandidate {
  readonly name: string;
  /** When the deciding node first heard of this candidate. */
  readonly since: Millis;
}

/** What a node knows when it has found no member of its group. */
export interface FoundingSituation {
  /** This node's name, unique among the candidates. */
  readonly self: string;
  /** The other candidates. An entry with this node's own name is ignored. */
  readonly candidates: readonly FoundingCandidate[];
  /** How many candidates, including this node, must be present before the group can be created. */
  readonly expect: number;
  /** How many seeds and stored peers have not responded. They may belong to an existing group. */
  readonly unanswered: number;
  /** When this node started looking for the group. */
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
 * Decides which node creates a group that has no running members. The candidate with the lowest name does, once
 * `expect` candidates are present and no new candidate has appeared for `foundingQuietMs`. If `expect` is 1, a node
 * also waits up to `foundingPatienceMs` for silent seeds and peers, but creates the group immediately if it knows of no
 * other node. The result depends only on `situation`, so all candidates that know each other choose the same node.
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
  // If `expect` is above 1, that many candidates are present by now. The silent nodes are then assumed to be too few to
  // be running a group, so there is no need to wait for them.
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
