// Computes the "cut" of a view change: which messages the old view delivers before it ends, and in which order.
//
// When a view ends, its members may have received different messages, especially from a sender that has crashed. Each
// member of the next view reports what it has, and the leader of the change (flush.ts) calls `computeCut` with these
// reports. All members then deliver up to the same cut. See "From one view to the next" in PROTOCOL.md.
//
// - The "base" is the view that ends. The "survivors" are the members of the next view that come from the base.
// - A "round" is a batch of messages from one sender, and a "rank" is the index of a member in a view.
// - A "key" is the place of a round in total order. Each member proposes a key, and the highest becomes the agreed key.
import { isSurvivor, type GivenState } from './merge.ts';
import { greaterKey, noKey, type Key, type PrepareMessage, type SenderCut, type SenderState } from './messages.ts';

/**
 * If the logical clock has passed this value, the next view restarts it at 0. That is safe because keys of different
 * views are never compared.
 */
const clockMax = 2 ** 47;

/**
 * Returns the cut as a PREPARE message. Only the leader computes it, and the other members use it unchanged.
 * @param number the number of the next view
 * @param given the states that the members of the next view have reported
 * @param isTotal whether the group uses total order, in which the cut must also settle the key of each round
 */
export function computeCut(number: number, given: readonly GivenState[], isTotal: boolean): PrepareMessage {
  const base = baseOf(given);
  const survivors = given.filter((member) => isSurvivor(member, base));
  // A survivor that has stored the cut leading to the base, but never installed the base, has no rounds from it.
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

/**
 * Returns the number of the view that ends, or 0 if there is none. Normally, this is the highest view that any member
 * has installed.
 *
 * But if all survivors of that view have stored the cut for the same later view, then a crashed member may have
 * installed the later view, so that view is the base. Any other stored cut can be ignored, because a view is installed
 * only after all of its members have stored its cut.
 */
export function baseOf(given: readonly GivenState[]): number {
  const installed = Math.max(0, ...given.map(({ state }) => state.base));
  const survivors = given.filter((member) => isSurvivor(member, installed));
  const candidate = survivors[0]?.state.stored ?? 0;
  const isHeldByAll = survivors.every(({ state }) => state.stored === candidate);
  return isHeldByAll && candidate > installed ? candidate : installed;
}

/** How many messages the group had delivered before the base, as far as this survivor knows. */
function positionOf({ state }: GivenState, base: number): number {
  return state.base === base ? state.position : state.storedPosition;
}

/** The state for a sender from which a survivor has received nothing. */
const nothing: SenderState = { floor: 0, floorKey: noKey, have: 0, proposed: 0, decided: 0, keys: [] };

/** Returns the cut for each sender, and a clock that is at least as high as every key in it. */
function cutSenders(
  states: readonly { readonly rank: number; readonly senders: readonly SenderState[] }[],
  highestClock: number,
  isTotal: boolean,
): { senders: SenderCut[]; clock: number } {
  const senderCount = Math.max(0, ...states.map(({ senders }) => senders.length));
  const drafts = Array.from({ length: senderCount }, (_, sender) =>
    draftOf(states.map(({ rank, senders }) => ({ ...(senders[sender] ?? nothing), rank }))),
  );
  let clock = highestClock;
  for (const { keys } of drafts) for (const { counter } of keys) clock = Math.max(clock, counter);
  // The drafts have no key for a round that lacks the proposal of some survivor. Such a round cannot have an agreed
  // key, so nobody has delivered it. It is ordered last, with a new key above all clocks.
  const senders = drafts.map(({ count, donor, firstKey, keys }): SenderCut => {
    if (!isTotal) return { count, donor, firstKey: 1, keys: [] };
    const missing = Math.max(0, count - (firstKey + keys.length - 1));
    const last = Array.from({ length: missing }, (): Key => ({ counter: ++clock, proposer: 0 }));
    return { count, donor, firstKey, keys: [...keys, ...last] };
  });
  return { senders, clock };
}

/**
 * Computes the cut for one sender, given what each survivor knows about it. The cut contains all rounds of the survivor
 * that has the most, which becomes the "donor" from which the others fetch them.
 *
 * A round keeps its agreed key if any survivor knows that key, because the survivor may have delivered the round.
 * Otherwise, if all survivors have proposed a key, it gets the highest proposal. `cutSenders` handles the other rounds.
 */
function draftOf(known: readonly (SenderState & { readonly rank: number })[]): SenderCut {
  const longest = known.reduce((best, state) => (state.have > best.have ? state : best));
  const decider = known.reduce((best, state) => (state.decided > best.decided ? state : best));
  // All members have delivered the rounds up to any survivor's `floor`, so only later rounds need keys.
  const highestFloor = known.reduce((best, state) => (state.floor > best.floor ? state : best));
  const proposed = Math.min(...known.map((state) => state.proposed));
  const decidedByAll = Math.min(...known.map(({ decided }) => decided));
  const keys: Key[] = [];
  let before = highestFloor.floorKey;
  const firstKey = highestFloor.floor + 1;
  for (let round = firstKey; round <= Math.max(decider.decided, proposed); round++) {
    let key: Key;
    if (round <= decider.decided) key = keyOf(decider, round);
    else {
      // The keys of one sender must increase. The highest proposal alone does not ensure that, because the previous
      // round's key may come from a crashed member, and exceed everything that the survivors proposed for this round.
      const above = { counter: before.counter + 1, proposer: before.proposer };
      key = known.reduce((best, state) => greaterKey(best, keyOf(state, round)), above);
    }
    keys.push(key);
    before = key;
  }
  // Leave out the keys that every survivor already knows.
  const skipped = Math.min(Math.max(0, decidedByAll - highestFloor.floor), keys.length);
  const { have: count, rank: donor } = longest;
  return { count, donor, firstKey: firstKey + skipped, keys: keys.slice(skipped) };
}

function keyOf(state: SenderState, round: number): Key {
  return state.keys[round - state.floor - 1] ?? noKey;
}
