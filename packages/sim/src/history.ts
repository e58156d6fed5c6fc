// Records what happened in a simulated run, so that checkers can verify it. There are two kinds of history:
// - A `History` takes events of any type, and passes each to its `Checker`s as it is recorded. Each checker watches one
//   property, such as "at most one leader per term", and reports `Violation`s at the end.
// - An `OperationHistory` records when each client operation began and ended, and with what result. It is the input for
//   consistency checks such as `checkLinearizability`. Its terms (`process`, `f`, `ok`, `fail`, `info`) are Jepsen's.
//
// The ready-made checkers are in checkers/.
import type { Millis } from '@grp/core';
import { defined, checkOptions, is } from '@grp/core/internal';
import { warnOfNothingChecked } from './warnings.ts';

/** A breach of a property, as reported by a checker. */
export interface Violation {
  /** The checker's name. */
  readonly checker: string;
  /** One sentence that describes the violation and includes the evidence. */
  readonly message: string;
  /** When the violation happened, in virtual ms. */
  readonly at?: Millis;
  readonly node?: string;
}

/** Checks one property of a run. A checker sees every recorded event in order, and never queries the nodes. */
export interface Checker<Event> {
  /** The name of the property. For a published protocol, this is the name that its paper uses. */
  readonly name: string;
  observe(event: Event): void;
  /** Returns the violations that were found. Called once, after the last event. */
  finish(): readonly Violation[];
}

const findingsMax = 20;

/**
 * A helper for writing a checker: call `add` for each violation, and `checker` to build the `Checker` that reports
 * them. Only the first 20 violations are kept, because later ones rarely add information.
 */
export class Findings {
  readonly #checker: string;
  readonly #list: Violation[] = [];

  constructor(checker: string) {
    this.#checker = checker;
  }

  add(message: string, { at, node }: { readonly at?: Millis; readonly node?: string } = {}): void {
    if (this.#list.length < findingsMax) this.#list.push({ checker: this.#checker, message, ...defined({ at, node }) });
  }

  /**
   * Builds a checker that reports the violations passed to `add`.
   * @param finish runs after the last event, to look for violations that show only at the end
   */
  checker<Event>(observe: (event: Event) => void, finish: () => void = () => {}): Checker<Event> {
    return {
      name: this.#checker,
      observe,
      finish: () => {
        finish();
        return this.#list;
      },
    };
  }
}

/** The checkers of a history, and how many events it keeps. */
export interface HistoryOptions<Event> {
  /** The checkers, each of which sees every event. */
  readonly checkers?: readonly Checker<Event>[];
  /** How many events `events` retains (default 100,000). The checkers see all events regardless. */
  readonly keepMax?: number;
}

/** Passes the events of a run to checkers, and retains the first events for debugging. */
export class History<Event> {
  readonly #checkers: readonly Checker<Event>[];
  readonly #keepMax: number;
  readonly #events: Event[] = [];
  #count = 0;

  constructor(options: HistoryOptions<Event> = {}) {
    const { checkers = [], keepMax = 100_000 } = checkOptions('History', options, {
      checkers: is.listOf(is.objectWith('observe', 'finish')),
      keepMax: is.whole({ max: Infinity }),
    });
    this.#checkers = checkers;
    this.#keepMax = keepMax;
  }

  record(event: Event): void {
    this.#count++;
    if (this.#events.length < this.#keepMax) this.#events.push(event);
    for (const checker of this.#checkers) checker.observe(event);
  }

  /** The number of recorded events, including those that were not retained. */
  get count(): number {
    return this.#count;
  }

  /** The first `keepMax` events. */
  get events(): readonly Event[] {
    return this.#events;
  }

  /** Finishes all checkers and returns their violations. Warns if there were no events or no checkers. */
  finish(): readonly Violation[] {
    if (this.#count === 0) warnOfNothingChecked('A history', 'it has no events');
    else if (this.#checkers.length === 0) warnOfNothingChecked('A history', 'it has no checkers');
    return this.#checkers.flatMap((checker) => checker.finish());
  }
}

/** Runs one checker over events that were collected elsewhere, and returns its violations. */
export function checkEvents<Event>(events: Iterable<Event>, checker: Checker<Event>): readonly Violation[] {
  const history = new History({ checkers: [checker], keepMax: 0 });
  for (const event of events) history.record(event);
  return history.finish();
}

/** One operation of one client, for consistency checkers. */
export interface Operation<Value = unknown> {
  /**
   * The client, which runs one operation at a time. After an operation that ended as `info`, the client continues under
   * a new name: `a` becomes `a~1`, then `a~2`.
   */
  readonly process: string;
  /** The kind of operation: `read`, `write`, `append`, … */
  readonly f: string;
  readonly key: string;
  /** The operation's argument, such as the value to write, or null if it has none. */
  readonly value: Value | null;
  /** When the operation began, in virtual ms. */
  readonly call: Millis;
  /** When the response arrived, in virtual ms, or null if there was none. */
  readonly return: Millis | null;
  /** The operation's result, such as the value that was read, or null if it has none. */
  readonly out: Value | null;
  /** `ok`: executed. `fail`: certainly not executed. `info`: unknown; it may even be executed later. */
  readonly type: 'ok' | 'fail' | 'info';
  /**
   * Orders events that have the same virtual time: the number of calls and responses that preceded this call at that
   * time (default 0). `OperationHistory` sets it. If two events have the same time and the same number, all events at
   * that time are treated as concurrent.
   */
  readonly callOrder?: number;
  /** Like `callOrder`, for the response. */
  readonly returnOrder?: number;
}

/** An operation in progress. Call one method to record its outcome (see `Operation.type`). Later calls are ignored. */
export interface OngoingOperation<Value> {
  ok(out?: Value): void;
  fail(): void;
  info(): void;
}

/** Records client operations and the order of their calls and responses. All clients should share one instance. */
export class OperationHistory<Value = unknown> {
  readonly #now: () => Millis;
  readonly #operations: Operation<Value>[] = [];
  /** The operations in progress, by sequence number. Each is stored as `info` until its outcome is known. */
  readonly #open = new Map<number, Operation<Value>>();
  /** How often each client has had to take a new name because an operation ended as `info`. */
  readonly #renameCounts = new Map<string, number>();
  #nextNumber = 0;
  /** The time of the latest call or response, and its position among those at that time. */
  #lastEvent = { at: -Infinity, order: 0 };

  constructor(now: () => Millis) {
    this.#now = now;
  }

  /** Records that a client has begun an operation. Use the returned object to record the outcome. */
  begin(asked: {
    readonly process: string;
    readonly f: string;
    readonly key: string;
    readonly value?: Value;
  }): OngoingOperation<Value> {
    const number = this.#nextNumber++;
    const renameCount = this.#renameCounts.get(asked.process) ?? 0;
    const process = renameCount === 0 ? asked.process : `${asked.process}~${renameCount}`;
    const call = this.#stampEvent();
    this.#open.set(number, {
      process,
      f: asked.f,
      key: asked.key,
      value: asked.value ?? null,
      call: call.at,
      return: null,
      out: null,
      type: 'info',
      ...(call.order > 0 && { callOrder: call.order }),
    });

    const end = (type: Operation['type'], out?: Value): void => {
      const operation = this.#open.get(number);
      if (operation === undefined) return;
      this.#open.delete(number);
      if (type === 'info') {
        this.#operations.push(operation);
        // The operation may still take effect later, even after the client's next operation. Rename the client, so that
        // the history does not imply an order between the two.
        this.#renameCounts.set(asked.process, renameCount + 1);
        return;
      }
      const { at, order } = this.#stampEvent();
      this.#operations.push({
        ...operation,
        type,
        return: at,
        out: out ?? null,
        ...(order > 0 && { returnOrder: order }),
      });
    };
    return { ok: (out) => end('ok', out), fail: () => end('fail'), info: () => end('info') };
  }

  /** Returns all operations in the order of their calls. Operations that are still in progress appear as `info`. */
  all(): readonly Operation<Value>[] {
    return [...this.#operations, ...this.#open.values()].toSorted(
      (a, b) => a.call - b.call || (a.callOrder ?? 0) - (b.callOrder ?? 0),
    );
  }

  /** Returns all operations as text, with one JSON object per line. */
  toJsonLines(): string {
    return this.all()
      .map((operation) => `${JSON.stringify(operation)}\n`)
      .join('');
  }

  /** Timestamps a call or a response: returns the current time, and the event's position among those at that time. */
  #stampEvent(): { readonly at: Millis; readonly order: number } {
    const at = this.#now();
    const last = this.#lastEvent;
    this.#lastEvent = { at, order: at === last.at ? last.order + 1 : 0 };
    return this.#lastEvent;
  }
}
