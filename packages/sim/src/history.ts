import { defined, type Millis } from '@grp/core';
import { warnOfNothingChecked, warnOfUnknown } from './warnings.ts';

/** Something that should never have happened. */
export interface Violation {
  /** The checker's name. */
  readonly checker: string;
  /** One sentence with the evidence in it. */
  readonly message: string;
  /** Virtual ms. */
  readonly at?: Millis;
  readonly node?: string;
}

/** Checks one property of a run. It sees every event in order, with the world's time, and never asks the nodes. */
export interface Checker<Event> {
  /** The property, in the words of its paper. */
  readonly name: string;
  observe(event: Event): void;
  /** Everything that was wrong; called once, after the last event. */
  finish(): readonly Violation[];
}

const findingsMax = 20;

/** Makes a checker, and keeps its first violations. Later ones add no information. */
export class Findings {
  readonly #checker: string;
  readonly #list: Violation[] = [];

  constructor(checker: string) {
    this.#checker = checker;
  }

  add(message: string, { at, node }: { readonly at?: Millis; readonly node?: string } = {}): void {
    if (this.#list.length < findingsMax) this.#list.push({ checker: this.#checker, message, ...defined({ at, node }) });
  }

  /** @param finish looks for violations that only the end shows */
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
  /** Each of them sees every event. */
  readonly checkers?: readonly Checker<Event>[];
  /** Events to keep (default 100,000); checkers see all of them. */
  readonly keepMax?: number;
}

/** The events of a run, for checkers and for people. */
export class History<Event> {
  readonly #checkers: readonly Checker<Event>[];
  readonly #keepMax: number;
  readonly #events: Event[] = [];
  #count = 0;

  constructor(options: HistoryOptions<Event> = {}) {
    warnOfUnknown('History', options, ['checkers', 'keepMax']);
    const { checkers = [], keepMax = 100_000 } = options;
    this.#checkers = checkers;
    this.#keepMax = keepMax;
  }

  record(event: Event): void {
    this.#count++;
    if (this.#events.length < this.#keepMax) this.#events.push(event);
    for (const checker of this.#checkers) checker.observe(event);
  }

  /** All events that were recorded, kept or not. */
  get count(): number {
    return this.#count;
  }

  /** The first `keepMax` events. */
  get events(): readonly Event[] {
    return this.#events;
  }

  /** Asks every checker. Warns if there is no event or no checker. */
  finish(): readonly Violation[] {
    if (this.#count === 0) warnOfNothingChecked('A history', 'it has no events');
    else if (this.#checkers.length === 0) warnOfNothingChecked('A history', 'it has no checkers');
    return this.#checkers.flatMap((checker) => checker.finish());
  }
}

/** Runs one checker over events from elsewhere. */
export function checkEvents<Event>(events: Iterable<Event>, checker: Checker<Event>): readonly Violation[] {
  const history = new History({ checkers: [checker], keepMax: 0 });
  for (const event of events) history.record(event);
  return history.finish();
}

/** One operation of one client, for consistency checkers. */
export interface Operation<Value = unknown> {
  /** A client that has one operation at a time. After `info` it continues under a new name. */
  readonly process: string;
  /** The kind of operation: `read`, `write`, `append`, … */
  readonly f: string;
  readonly key: string;
  readonly value: Value | null;
  /** Virtual ms when it began. */
  readonly call: Millis;
  /** Virtual ms of the response; null when there was none. */
  readonly return: Millis | null;
  readonly out: Value | null;
  /** `ok`: executed. `fail`: certainly not executed. `info`: unknown; it may even be executed later. */
  readonly type: 'ok' | 'fail' | 'info';
  /**
   * How many calls and responses came before the call at the same instant (default 0). `OperationHistory` sets it. If two
   * events of an instant have the same number, all events of that instant count as concurrent.
   */
  readonly callOrder?: number;
  /** The same for the response. */
  readonly returnOrder?: number;
}

/** An operation that has not ended yet. Only the first result counts. */
export interface OngoingOperation<Value> {
  ok(out?: Value): void;
  fail(): void;
  info(): void;
}

/** Records the operations of clients, with the order of their calls and responses. Use one for all clients. */
export class OperationHistory<Value = unknown> {
  readonly #now: () => Millis;
  readonly #operations: Operation<Value>[] = [];
  readonly #open = new Map<number, Operation<Value>>();
  readonly #restarts = new Map<string, number>();
  #number = 0;
  #lastEvent = { at: -Infinity, order: 0 };

  constructor(now: () => Millis) {
    this.#now = now;
  }

  begin(asked: {
    readonly process: string;
    readonly f: string;
    readonly key: string;
    readonly value?: Value;
  }): OngoingOperation<Value> {
    const number = this.#number++;
    const restarts = this.#restarts.get(asked.process) ?? 0;
    const process = restarts === 0 ? asked.process : `${asked.process}~${restarts}`;
    const call = this.#nextEvent();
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
        // The operation may still take effect later, so the next one of this client must not seem to come after it.
        this.#restarts.set(asked.process, restarts + 1);
        return;
      }
      const { at, order } = this.#nextEvent();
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

  /** All operations, in order of their calls. Operations that have not ended yet count as `info`. */
  all(): readonly Operation<Value>[] {
    return [...this.#operations, ...this.#open.values()].toSorted(
      (a, b) => a.call - b.call || (a.callOrder ?? 0) - (b.callOrder ?? 0),
    );
  }

  /** One JSON object a line. */
  toJsonLines(): string {
    return this.all()
      .map((operation) => `${JSON.stringify(operation)}\n`)
      .join('');
  }

  #nextEvent(): { readonly at: Millis; readonly order: number } {
    const at = this.#now();
    const last = this.#lastEvent;
    this.#lastEvent = { at, order: at === last.at ? last.order + 1 : 0 };
    return this.#lastEvent;
  }
}
