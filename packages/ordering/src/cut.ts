// Computes the cut of a flush: which rounds the last view delivers, and with which keys.
import { isSurvivor, type GivenState } from './merge.ts';
import { greaterKey, noKey, type Key, type PrepareMessage, type SenderCut, type SenderState } from './messages.ts';

/** After this number, the next view starts again from 0. Numbers of different views are never compared. */
const clockMax = 2 ** 47;

/**
 * Decides what the last view delivers, from the states of all members of the next view. One member computes the cut, and the
 * others use it unchanged.
 *
 * The base is the last view that a survivor has installed, or whose cut all survivors have, because a crashed member may
 * have installed that one. No member has installed any other prepared view, so those are dropped.
 *
 * @param isTotal total order: every round that is delivered also gets its agreed key
 */
export function computeCut(number: number, given: readonly GivenState[], isTotal: boolean): PrepareMessage {
  const base = baseOf(given);
  const survivors = given.filter((member) => isSurvivor(member, base));
  // A member that only has the cut of the base has no messages of the base.
  const states = survivors.map(({ rank, state }) => ({ rank, senders: state.base === base ? state.senders : [] }));
  const position = Math.max(0, ...survivors.map((member) => positionOf(member, base)));
  const clock = Math.max(0, ...given.map(({ state }) => state.clock));
  const cut = cutSenders(states, clock, isTotal);
  return {
    type: 'prepare',
    view: number,
    base,
    position,
    clock: cut.clock > clockMax ? 0 : cut.clock,
    senders: base === 0 ? [] : cut.senders,
  };
}

export function baseOf(given: readonly GivenState[]): number {
  const installed = Math.max(0, ...given.map(({ state }) => state.base));
  const survivors = given.filter((member) => isSurvivor(member, installed));
  const candidate = survivors[0]?.state.stored ?? 0;
  const isHeldByAll = survivors.every(({ state }) => state.stored === candidate);
  return isHeldByAll && candidate > installed ? candidate : installed;
}

function positionOf({ state }: GivenState, base: number): number {
  return state.base === base ? state.position : state.storedPosition;
}

const nothing: SenderState = { floor: 0, floorKey: noKey, have: 0, proposed: 0, decided: 0, keys: [] };

function cutSenders(
  states: readonly { readonly rank: number; readonly senders: readonly SenderState[] }[],
  given: number,
  isTotal: boolean,
): { senders: SenderCut[]; clock: number } {
  const senderCount = Math.max(0, ...states.map(({ senders }) => senders.length));
  const drafts = Array.from({ length: senderCount }, (_, sender) =>
    draftOf(states.map(({ rank, senders }) => ({ ...(senders[sender] ?? nothing), rank }))),
  );
  let clock = given;
  for (const { keys } of drafts) for (const { counter } of keys) clock = Math.max(clock, counter);
  // A round without the proposals of all members has no agreed key, so no member has delivered it. Such rounds come last,
  // with keys above all clocks.
  const senders = drafts.map(({ count, donor, firstKey, keys }): SenderCut => {
    if (!isTotal) return { count, donor, firstKey: 1, keys: [] };
    const missing = Math.max(0, count - (firstKey + keys.length - 1));
    const last = Array.from({ length: missing }, (): Key => ({ counter: ++clock, proposer: 0 }));
    return { count, donor, firstKey, keys: [...keys, ...last] };
  });
  return { senders, clock };
}

/**
 * The cut of one sender. It has a key for each round for which all survivors have proposed, or one of them knows the
 * agreed key.
 */
function draftOf(known: readonly (SenderState & { readonly rank: number })[]): SenderCut {
  const longest = known.reduce((best, state) => (state.have > best.have ? state : best));
  const decider = known.reduce((best, state) => (state.decided > best.decided ? state : best));
  const lowest = known.reduce((best, state) => (state.floor > best.floor ? state : best));
  const proposed = Math.min(...known.map((state) => state.proposed));
  const decidedByAll = Math.min(...known.map(({ decided }) => decided));
  const keys: Key[] = [];
  let before = lowest.floorKey;
  const firstKey = lowest.floor + 1;
  for (let round = firstKey; round <= Math.max(decider.decided, proposed); round++) {
    let key: Key;
    if (round <= decider.decided) key = keyOf(decider, round);
    else {
      // The keys of one sender must rise. The previous key may be a crashed member's proposal, which is above those of
      // all survivors for this round.
      const above = { counter: before.counter + 1, proposer: before.proposer };
      key = known.reduce((best, state) => greaterKey(best, keyOf(state, round)), above);
    }
    keys.push(key);
    before = key;
  }
  const skipped = Math.min(Math.max(0, decidedByAll - lowest.floor), keys.length);
  const { have: count, rank: donor } = longest;
  return { count, donor, firstKey: firstKey + skipped, keys: keys.slice(skipped) };
}

function keyOf(state: SenderState, round: number): Key {
  return state.keys[round - state.floor - 1] ?? noKey;
}
