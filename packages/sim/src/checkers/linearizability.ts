// Checks whether the operations that clients performed on a store are linearizable (Herlihy and Wing 1990): whether
// each operation can be given an instant between its call and its return, such that executing the operations in that
// order produces the responses that the clients saw. A `SequentialModel` says which responses are correct.
//
// Linearizability is a local property, so each key is checked separately. The search is the backtracking algorithm of
// Wing and Gong (1993), with the memoization of Lowe (2017). It can take exponential time, so it gives up at a limit.
//
// An operation has one of three outcomes. `ok` means that it took effect. `fail` means that it certainly did not, so it
// is left out. `info` means that the outcome is unknown: it may take effect at any time after its call, or never.
// The outcome is in the field `type`. As in Jepsen, `process` is the client, `f` is the kind of operation (such as
// `read`), and `value` is its argument. `out` is its result, and `call` and `return` are when it began and ended.
import type { Millis } from '@grp/core';
import { checkOptions, is, groupBy } from '@grp/core/internal';
import { warnOfNothingChecked } from '../warnings.ts';
import type { Violation, Operation } from '../history.ts';

/** Specifies how one object (the value under one key) behaves when operations are applied one at a time. */
export interface SequentialModel<Value, State> {
  readonly initial: State;
  /** Returns the state after the operation, or undefined if the operation's response is impossible in this state. */
  step(state: State, operation: Operation<Value>): State | undefined;
  /** Returns a string that identifies the state. Two states with the same string are treated as equal. */
  keyOf(state: State): string;
  /**
   * An optional filter that shortens the search. It receives the operations on one object, and may drop an operation
   * with an unknown outcome if no other operation can have observed it. This must not change the result of the check.
   */
  relevant?(operations: readonly Operation<Value>[]): readonly Operation<Value>[];
}

/** Limits of the search for a linearization. */
export interface LinearizabilityOptions {
  /** How many states the search may visit for each key (default 2,000,000) before it reports the key as undecided. */
  readonly statesMax?: number;
}

/** The keys whose histories are not linearizable, and those that were too large to decide. */
export interface LinearizabilityReport {
  readonly violations: readonly Violation[];
  /** The keys for which the search reached `statesMax`. Their histories may or may not be linearizable. */
  readonly undecided: readonly string[];
  readonly statesVisited: number;
}

const checker = 'linearizability';

/**
 * Checks that the operations are linearizable: each can be placed at one instant between its call and its return, such
 * that `model` accepts every response in that order. Returns one violation for each key that has no such order. Warns
 * if no operation has succeeded, because the check then proves nothing.
 */
export function checkLinearizability<Value, State>(
  operations: readonly Operation<Value>[],
  model: SequentialModel<Value, State>,
  options: LinearizabilityOptions = {},
): LinearizabilityReport {
  const { statesMax = 2_000_000 } = checkOptions('checkLinearizability', options, {
    statesMax: is.whole({ max: Infinity }),
  });
  if (!operations.some(({ type }) => type === 'ok')) {
    warnOfNothingChecked('checkLinearizability', 'no operation has succeeded');
  }

  const unordered = unorderedInstants(operations);
  const byKey = groupBy(
    operations.filter(({ type }) => type !== 'fail'),
    ({ key }) => key,
  );
  const violations: Violation[] = [];
  const undecided: string[] = [];
  let statesVisited = 0;
  for (const [key, all] of byKey) {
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

/** The call or the return of an operation, as an element of a doubly linked list in order of time. */
interface Node<Value> {
  readonly operation: Operation<Value>;
  /** The operation's index, which is also its bit in `Search.#placed`. */
  readonly number: number;
  readonly isCall: boolean;
  /** For a call, the matching return. An operation with an unknown outcome has none. */
  match: Node<Value> | undefined;
  previous: Node<Value> | undefined;
  next: Node<Value> | undefined;
}

/**
 * Searches for a linearization of the operations on one key.
 *
 * The list holds the calls and returns of the operations that have not been placed in the order yet. Any call that
 * precedes the first return in the list may come next. The search takes the first such call that the model accepts,
 * lifts the operation out of the list, and starts again from the front. If it reaches a return instead, it undoes its
 * last choice and tries the following call. It succeeds when every operation that has a response is placed.
 */
class Search<Value, State> {
  readonly #model: SequentialModel<Value, State>;
  readonly #statesMax: number;
  readonly #head: Node<Value> | undefined;
  /** A dummy node in front of the list, so that the first real node can be unlinked like any other. */
  readonly #sentinel: Node<Value>;
  /** A bit set of the operations that have been placed. */
  readonly #placed: Uint32Array;
  /** Every combination of placed operations and resulting state that has been explored. */
  readonly #seen = new Set<string>();
  /** How many `ok` operations are still to be placed. */
  #responsesLeft: number;
  /** The operation with the latest return that forced the search to backtrack. A violation names it as the culprit. */
  stuckAt: Operation<Value> | undefined;

  constructor(
    operations: readonly Operation<Value>[],
    unordered: ReadonlySet<Millis>,
    model: SequentialModel<Value, State>,
    statesMax: number,
  ) {
    this.#model = model;
    this.#statesMax = statesMax;
    this.#placed = new Uint32Array((operations.length + 31) >> 5);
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
    // The operations that have been placed, each with the state before it.
    const stack: { readonly node: Node<Value>; readonly state: State }[] = [];
    let state = this.#model.initial;
    let node = this.#sentinel.next;
    while (this.#responsesLeft > 0) {
      if (this.#seen.size > this.#statesMax) return 'undecided';
      const stateAfter = node?.isCall === true ? this.#model.step(state, node.operation) : undefined;
      if (node !== undefined && stateAfter !== undefined && this.#tryPlace(node, stateAfter)) {
        stack.push({ node, state });
        state = stateAfter;
        this.#lift(node);
        node = this.#sentinel.next;
      } else if (node?.isCall === true) {
        node = node.next;
      } else {
        // This is the return of an operation that has not been placed, or the end of the list. No later call may come
        // next, so backtrack.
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

  /**
   * Marks the operation as placed and returns true, unless the same set of operations has already led to the same
   * state. That branch has been explored, so this then returns false and changes nothing.
   */
  #tryPlace({ number }: Node<Value>, state: State): boolean {
    // Each word of `#placed` holds the bits of 32 operations.
    const word = number >> 5;
    const bit = 1 << (number & 31);
    this.#placed[word] = (this.#placed[word] ?? 0) | bit;
    const key = `${this.#placed.join(',')}|${this.#model.keyOf(state)}`;
    if (!this.#seen.has(key)) {
      this.#seen.add(key);
      return true;
    }
    this.#placed[word] = (this.#placed[word] ?? 0) & ~bit;
    return false;
  }

  /** Takes an operation's call and return out of the list. */
  #lift(node: Node<Value>): void {
    unlink(node);
    if (node.match === undefined) return;
    unlink(node.match);
    this.#responsesLeft--;
  }

  /** Undoes `#tryPlace` and `#lift`. The nodes must be relinked in the reverse order of their removal. */
  #putBack(node: Node<Value>): void {
    const word = node.number >> 5;
    this.#placed[word] = (this.#placed[word] ?? 0) & ~(1 << (node.number & 31));
    if (node.match !== undefined) {
      relink(node.match);
      this.#responsesLeft++;
    }
    relink(node);
  }
}

/**
 * Returns the instants at which the order of events is unknown. `callOrder` and `returnOrder` normally order the events
 * of one instant, but two events can have the same number. This happens if a history has only timestamps, or was merged
 * from several recordings.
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

/**
 * Builds the linked list of calls and returns, in order of time. At an instant whose order is unknown, the calls come
 * first. That makes the operations concurrent, which avoids reporting a false violation.
 */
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

/** Removes a node from the list. The node keeps its own pointers, so that `relink` can put it back. */
function unlink<Value>({ previous, next }: Node<Value>): void {
  if (previous !== undefined) previous.next = next;
  if (next !== undefined) next.previous = previous;
}

function relink<Value>(node: Node<Value>): void {
  if (node.previous !== undefined) node.previous.next = node;
  if (node.next !== undefined) node.next.previous = node;
}

/**
 * The model of a register that starts as null and supports `read`, `write` and `cas` (compare and set). For `cas`,
 * `value` is `[expected, wanted]`, and `out` is whether the register held `expected`. Objects are compared by content.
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
    // A write (or `cas`) with an unknown outcome matters only if another operation may have observed it. Keep it if a
    // read returned its value or a `cas` expected its value. Also keep it if some `cas` returned false after the write
    // began, because even a value that nobody ever read can make a `cas` fail.
    const seen = new Set<string>();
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

/** Returns a string that is the same for values with equal content, regardless of the order of their fields. */
function contentOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (Symbol.iterator in value) return `[${Array.from(value as Iterable<unknown>, contentOf).join()}]`;
  if ('toJSON' in value) return JSON.stringify(value);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(contentOf).toSorted().join()}}`;
}
