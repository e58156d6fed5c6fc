// The discrete-event loop at the core of a simulated world. Everything that happens later, such as a timer or the
// arrival of a datagram, is a `Task` in one queue. The engine takes the earliest task, advances virtual time to it, and
// runs it. Tasks that are due at the same time run in the order in which they were scheduled, so runs are
// deterministic.
//
// The engine knows nothing about nodes. The `Runner` (runner.ts) drives it, and lets promises settle between tasks.
import type { Millis, Random } from '@grp/core';
import { seededRandom } from './random.ts';
import { Trace, type TraceOptions } from './trace.ts';

/** Holds what all parts of a world share: virtual time, the event queue, the random numbers and the trace. */
export class Engine {
  /** Virtual ms since the start of the world. */
  now: Millis = 0;
  readonly seed: number | string;
  readonly queue = new EventQueue();
  readonly trace: Trace;
  readonly random: Random;
  /** The name of the node whose callback is running, so that an exception can be attributed to it. */
  running: string | undefined;
  /**
   * Set when the simulator settles one of its promises. It tells the `Runner` to yield, so that the code that awaits
   * the promise can run. The `Runner` clears this flag and the next two when it yields.
   */
  settled = false;
  /** Like `settled`, but only for disk operations. A synchronous run cannot yield, so it fails if this is set. */
  diskSettled = false;
  /** Set when a callback of a process or an action of `world.at` runs, which may settle promises of its own. */
  called = false;

  constructor(seed: number | string, trace?: TraceOptions) {
    this.seed = seed;
    this.trace = new Trace(() => this.now, trace);
    this.random = seededRandom(seed);
  }

  /** Schedules the task for the time `at`. A time in the past is treated as now. */
  schedule(at: Millis, task: Task): void {
    this.queue.push(at > this.now ? at : this.now, task);
  }

  /** Runs the next task if it is due by `until`. Returns whether a task ran. */
  step(until: Millis): boolean {
    const at = this.queue.nextAt;
    if (at > until) return false;
    this.now = at;
    this.queue.pop().run();
    return true;
  }

  /** Runs all tasks that are due by `until`, and then sets the time to `until`. */
  runTo(until: Millis): void {
    while (this.step(until));
    this.now = until;
  }
}

/** A scheduled event. The queue cannot remove a task, so a cancelled task stays in it and does nothing when it runs. */
export interface Task {
  run(): void;
}

/**
 * A priority queue of tasks, ordered by time and then by the order in which they were pushed.
 *
 * It is a 4-ary min-heap: the children of slot i are the slots 4i + 1 to 4i + 4. Each slot is spread over three
 * parallel arrays, so that comparisons read only typed arrays and never touch the task objects.
 */
export class EventQueue {
  #times = new Float64Array(1_024);
  /** The sequence number of each task, which breaks ties between equal times. */
  #orders = new Float64Array(1_024);
  readonly #tasks: (Task | undefined)[] = [];
  #size = 0;
  /** The sequence number for the next task. */
  #order = 0;

  get size(): number {
    return this.#size;
  }

  /** The time at which the next task is due, or Infinity if the queue is empty. */
  get nextAt(): Millis {
    return this.#size === 0 ? Infinity : (this.#times[0] as number);
  }

  push(at: Millis, task: Task): void {
    if (this.#size === this.#times.length) this.#grow();
    const times = this.#times;
    const orders = this.#orders;
    const tasks = this.#tasks;
    let slot = this.#size++;
    while (slot > 0) {
      const parent = (slot - 1) >> 2;
      const parentAt = times[parent] as number;
      if (parentAt <= at) break; // The parent wins a tie, because it was pushed earlier.
      times[slot] = parentAt;
      orders[slot] = orders[parent] as number;
      tasks[slot] = tasks[parent];
      slot = parent;
    }
    times[slot] = at;
    orders[slot] = this.#order++;
    tasks[slot] = task;
  }

  /** Removes and returns the next task. The queue must not be empty. */
  pop(): Task {
    const top = this.#tasks[0] as Task;
    const size = --this.#size;
    const last = this.#tasks[size];
    this.#tasks[size] = undefined;
    if (size > 0) this.#sink(size, last as Task);
    return top;
  }

  /** Yields all queued tasks, in no particular order. Used to reschedule timers when a clock's rate changes. */
  *tasks(): Generator<Task> {
    for (let slot = 0; slot < this.#size; slot++) yield this.#tasks[slot] as Task;
  }

  /**
   * Refills the root after a `pop`: sifts down the heap's former last task, whose time and order are at index `size`.
   */
  #sink(size: number, task: Task): void {
    const times = this.#times;
    const orders = this.#orders;
    const tasks = this.#tasks;
    const at = times[size] as number;
    const order = orders[size] as number;
    let slot = 0;
    for (;;) {
      const first = 4 * slot + 1;
      if (first >= size) break;
      let least = first;
      let leastAt = times[first] as number;
      const end = first + 4 < size ? first + 4 : size;
      for (let child = first + 1; child < end; child++) {
        const childAt = times[child] as number;
        if (childAt < leastAt || (childAt === leastAt && (orders[child] as number) < (orders[least] as number))) {
          least = child;
          leastAt = childAt;
        }
      }
      if (leastAt > at || (leastAt === at && (orders[least] as number) > order)) break;
      times[slot] = leastAt;
      orders[slot] = orders[least] as number;
      tasks[slot] = tasks[least];
      slot = least;
    }
    times[slot] = at;
    orders[slot] = order;
    tasks[slot] = task;
  }

  #grow(): void {
    const times = this.#times;
    const orders = this.#orders;
    this.#times = new Float64Array(times.length * 2);
    this.#times.set(times);
    this.#orders = new Float64Array(times.length * 2);
    this.#orders.set(orders);
  }
}
