import type { Millis } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import { warnOfNothingChecked, warnOfUnknown } from '../warnings.ts';
import type { Violation, Operation } from '../history.ts';

/** The correct responses of one object to a sequence of operations. */
export interface SequentialModel<Value, State> {
  readonly initial: State;
  /** The state after the operation, or undefined when its response cannot be right in this state. */
  step(state: State, operation: Operation<Value>): State | undefined;
  /** Equal for equal states. */
  keyOf(state: State): string;
  /**
   * Returns the operations of one object without those with an unknown outcome that no other operation has observed.
   * This makes the search shorter without changing its result (default: keeps all).
   */
  relevant?(operations: readonly Operation<Value>[]): readonly Operation<Value>[];
}

/** Limits of the search for a linearization. */
export interface LinearizabilityOptions {
  /** Most states to visit for each object (default 2,000,000). After that, it counts as undecided. */
  readonly statesMax?: number;
}

/** The keys whose histories are not linearizable, and those that were too large to decide. */
export interface LinearizabilityReport {
  readonly violations: readonly Violation[];
  /** Objects for which the search reached its limit. */
  readonly undecided: readonly string[];
  readonly statesVisited: number;
}

const checker = 'linearizability';

/**
 * Linearizability (Herlihy, Wing 1990): there is an order of the operations, each at one instant between its call and its
 * return, in which every response is right. The search is Wing and Gong's (1993) with Lowe's memory of what was tried
 * (2017), for each key by itself, which is enough because linearizability is local. Warns if no operation has succeeded.
 */
export function checkLinearizability<Value, State>(
  operations: readonly Operation<Value>[],
  model: SequentialModel<Value, State>,
  options: LinearizabilityOptions = {},
): LinearizabilityReport {
  warnOfUnknown('checkLinearizability', options, ['statesMax']);
  const { statesMax = 2_000_000 } = options;
  if (!operations.some(({ type }) => type === 'ok')) {
    warnOfNothingChecked('checkLinearizability', 'no operation has succeeded');
  }

  const unordered = unorderedInstants(operations);
  const objects = groupBy(
    operations.filter(({ type }) => type !== 'fail'),
    ({ key }) => key,
  );
  const violations: Violation[] = [];
  const undecided: string[] = [];
  let statesVisited = 0;
  for (const [key, all] of objects) {
    const search = new Search(model.relevant?.(all) ?? all, unordered, model, statesMax);
    const verdict = search.run();
    statesVisited += search.statesVisited;
    if (verdict === 'undecided') undecided.push(key);
    if (verdict !== 'violated') continue;
    const stuck = search.stuckAt;
    const at = stuck?.return ?? undefined;
    const what = stuck === undefined ? '' : ` At the latest ${describe(stuck)} fits into none.`;
    const message = `the ${all.length} operations on ${key} have no order in which every response is right.${what}`;
    violations.push({ checker, message, ...(at !== undefined && at !== null && { at }) });
  }
  return { violations, undecided, statesVisited };
}

function describe({ process, f, value, out, call, return: end }: Operation): string {
  return `${process}'s ${f}(${JSON.stringify(value)}) = ${JSON.stringify(out)} from ${call} to ${String(end)} ms`;
}

/** A call or a return, in a list from which operations are lifted out and put back. */
interface Node<Value> {
  readonly operation: Operation<Value>;
  readonly number: number;
  readonly isCall: boolean;
  /** Of a call: its return; absent when the outcome is unknown. */
  match: Node<Value> | undefined;
  previous: Node<Value> | undefined;
  next: Node<Value> | undefined;
}

class Search<Value, State> {
  readonly #model: SequentialModel<Value, State>;
  readonly #statesMax: number;
  readonly #head: Node<Value> | undefined;
  readonly #sentinel: Node<Value>;
  readonly #chosen: Uint32Array;
  readonly #seen = new Set<string>();
  #responsesLeft: number;
  /** The operation whose return could be passed the fewest times. */
  stuckAt: Operation<Value> | undefined;

  constructor(
    operations: readonly Operation<Value>[],
    unordered: ReadonlySet<Millis>,
    model: SequentialModel<Value, State>,
    statesMax: number,
  ) {
    this.#model = model;
    this.#statesMax = statesMax;
    this.#chosen = new Uint32Array((operations.length + 31) >> 5);
    this.#responsesLeft = operations.filter(({ type }) => type === 'ok').length;
    const nodes = timeline(operations, unordered);
    this.#head = nodes[0];
    this.#sentinel = { operation: {} as Operation<Value>, number: -1, isCall: false } as unknown as Node<Value>;
    if (this.#head !== undefined) link(this.#sentinel, this.#head);
  }

  get statesVisited(): number {
    return this.#seen.size;
  }

  run(): 'linearizable' | 'violated' | 'undecided' {
    const stack: { readonly node: Node<Value>; readonly state: State }[] = [];
    let state = this.#model.initial;
    let node = this.#sentinel.next;
    while (this.#responsesLeft > 0) {
      if (this.#seen.size > this.#statesMax) return 'undecided';
      const next = node?.isCall === true ? this.#model.step(state, node.operation) : undefined;
      if (node !== undefined && next !== undefined && this.#choose(node, next)) {
        stack.push({ node, state });
        state = next;
        this.#lift(node);
        node = this.#sentinel.next;
      } else if (node?.isCall === true) {
        node = node.next;
      } else {
        // A return whose call was not chosen yet, or the end: something before must have been chosen wrongly.
        if (node !== undefined && (node.operation.return ?? 0) >= (this.stuckAt?.return ?? 0)) {
          this.stuckAt = node.operation;
        }
        const last = stack.pop();
        if (last === undefined) return 'violated';
        state = last.state;
        this.#putBack(last.node);
        node = last.node.next;
      }
    }
    return 'linearizable';
  }

  /** False: the same operations were tried before and led to the same state. */
  #choose({ number }: Node<Value>, state: State): boolean {
    const word = number >> 5;
    const bit = 1 << (number & 31);
    this.#chosen[word] = (this.#chosen[word] ?? 0) | bit;
    const key = `${this.#chosen.join(',')}|${this.#model.keyOf(state)}`;
    if (!this.#seen.has(key)) {
      this.#seen.add(key);
      return true;
    }
    this.#chosen[word] = (this.#chosen[word] ?? 0) & ~bit;
    return false;
  }

  #lift(node: Node<Value>): void {
    unlink(node);
    if (node.match === undefined) return;
    unlink(node.match);
    this.#responsesLeft--;
  }

  #putBack(node: Node<Value>): void {
    const word = node.number >> 5;
    this.#chosen[word] = (this.#chosen[word] ?? 0) & ~(1 << (node.number & 31));
    if (node.match !== undefined) {
      relink(node.match);
      this.#responsesLeft++;
    }
    relink(node);
  }
}

/**
 * The instants at which the order of events is unknown, because two of them have the same number. This is so in a history
 * that has only times, and in one that is put together from several recordings.
 */
function unorderedInstants(operations: readonly Operation[]): ReadonlySet<Millis> {
  const taken = new Set<string>();
  const unordered = new Set<Millis>();
  const note = (at: Millis, order = 0): void => {
    const place = `${at} ${order}`;
    if (taken.has(place)) unordered.add(at);
    taken.add(place);
  };
  for (const operation of operations) {
    note(operation.call, operation.callOrder);
    if (operation.return !== null) note(operation.return, operation.returnOrder);
  }
  return unordered;
}

/** Calls and returns as they happened. At an instant with an unknown order, calls come first, which allows more. */
function timeline<Value>(operations: readonly Operation<Value>[], unordered: ReadonlySet<Millis>): Node<Value>[] {
  const nodes: { readonly at: Millis; readonly order: number; readonly node: Node<Value> }[] = [];
  const add = (node: Node<Value>, at: Millis, recordedOrder = 0): void => {
    const callsFirst = node.isCall ? 0 : 1;
    nodes.push({ at, order: unordered.has(at) ? callsFirst : recordedOrder, node });
  };
  for (const [number, operation] of operations.entries()) {
    const common = { operation, number, match: undefined, previous: undefined, next: undefined };
    const call: Node<Value> = { ...common, isCall: true };
    add(call, operation.call, operation.callOrder);
    if (operation.type !== 'ok') continue;
    call.match = { ...common, isCall: false };
    add(call.match, operation.return ?? Infinity, operation.returnOrder);
  }
  const sorted = nodes
    .toSorted((a, b) => a.at - b.at || a.order - b.order || a.node.number - b.node.number)
    .map(({ node }) => node);
  for (const [index, node] of sorted.entries()) if (index > 0) link(sorted[index - 1] as Node<Value>, node);
  return sorted;
}

function link<Value>(before: Node<Value>, after: Node<Value>): void {
  before.next = after;
  after.previous = before;
}

function unlink<Value>({ previous, next }: Node<Value>): void {
  if (previous !== undefined) previous.next = next;
  if (next !== undefined) next.previous = previous;
}

function relink<Value>(node: Node<Value>): void {
  if (node.previous !== undefined) node.previous.next = node;
  if (node.next !== undefined) node.next.previous = node;
}

/**
 * A register with `read`, `write` and `cas` (`value` is then `[expected, wanted]`, `out` whether it was so).
 * Objects are equal if they have the same content.
 */
export const registerModel: SequentialModel<unknown, unknown> = {
  initial: null,
  step(state, { f, value, out, type }) {
    if (f === 'write') return value;
    if (f === 'read') return type !== 'ok' || isSame(out, state) ? state : undefined;
    const [expected, wanted] = value as readonly [unknown, unknown];
    const holds = isSame(state, expected);
    if (type === 'ok' && out !== holds) return undefined;
    return holds ? wanted : state;
  },
  keyOf: contentOf,
  relevant(operations) {
    const seen = new Set<string>();
    // A failed `cas` can depend on a write that was never read.
    let lastFailureAt = -Infinity;
    for (const { f, value, out, type, return: end } of operations) {
      if (f === 'read' && type === 'ok') seen.add(contentOf(out));
      if (f !== 'cas') continue;
      seen.add(contentOf((value as readonly unknown[])[0]));
      if (type === 'ok' && out === false) lastFailureAt = Math.max(lastFailureAt, end ?? Infinity);
    }
    return operations.filter(({ f, value, type, call }) => {
      if (type === 'ok') return true;
      if (f === 'read') return false;
      const written = f === 'cas' ? (value as readonly unknown[])[1] : value;
      return call <= lastFailureAt || seen.has(contentOf(written));
    });
  },
};

function isSame(a: unknown, b: unknown): boolean {
  return a === b || (typeof a === 'object' && contentOf(a) === contentOf(b));
}

/** A text that is equal for equal values, whatever the order of their fields. */
function contentOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (Symbol.iterator in value) return `[${Array.from(value as Iterable<unknown>, contentOf).join()}]`;
  if ('toJSON' in value) return JSON.stringify(value);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(contentOf).toSorted().join()}}`;
}
