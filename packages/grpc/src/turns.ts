// Shares the CPU time of a `GrpcServer` among its clients. Its connections (server.ts) run the parsing of frames and the
// building of deferred responses through `Turns`.
import type { Millis } from '@grp/core';
import { Queue } from './queue.ts';

/** How long the connections of one address may run in each round of `Turns`. */
const addressBudgetMs: Millis = 1;
/** How long all clients together may run in each round, before the rest of the process gets to run. */
const roundBudgetMs: Millis = 2;

/** The pending work of one client address. */
interface AddressQueues {
  /** The time that the address has used in the current round. */
  usedMs: Millis;
  /** Work that has not run yet. */
  readonly waiting: Queue<() => boolean>;
  /** Work that has run but is not done. It has a lower priority, so that small requests don't wait for large ones. */
  readonly unfinished: Queue<() => boolean>;
}

/**
 * A cooperative round-robin scheduler for the work of clients. It groups work by IP address, so that a client gains
 * nothing by opening many connections.
 *
 * Time is divided into rounds, one for each iteration of the event loop. Work runs immediately as long as its address
 * and the round both have budget left, and otherwise waits for a later round. Running work is never interrupted, so it
 * must return false after a short time if it has more to do. A connection does so after about `turnMs` (0.5 ms).
 */
export class Turns {
  readonly #now: () => Millis;
  /** Runs a function after pending I/O events. This is `setImmediate`, except in tests. */
  readonly #later: (run: () => void) => void;
  /** The active addresses, in the order in which the next round serves them. */
  readonly #byAddress = new Map<string, AddressQueues>();
  /** The time that all addresses have used in the current round. */
  #usedMs: Millis = 0;

  constructor(now: () => Millis, later: (run: () => void) => void) {
    this.#now = now;
    this.#later = later;
  }

  /** Calls `work` repeatedly until it returns true, starting immediately if the budgets allow it. */
  run(address: string, work: () => boolean): void {
    let queues = this.#byAddress.get(address);
    if (queues === undefined) {
      queues = { usedMs: 0, waiting: new Queue(), unfinished: new Queue() };
      if (this.#byAddress.size === 0) this.#later(() => this.#runRound());
      this.#byAddress.set(address, queues);
    }
    queues.waiting.push(work);
    this.#serveAll(queues);
  }

  #runRound(): void {
    this.#usedMs = 0;
    for (const [address, queues] of Array.from(this.#byAddress)) {
      if (this.#usedMs >= roundBudgetMs) break;
      queues.usedMs = 0;
      // Run one item from each queue regardless of the budget, so that new work cannot starve unfinished work.
      for (const queue of [queues.waiting, queues.unfinished]) {
        if (queue.first !== undefined) this.#serve(queues, queue, queue.first);
      }
      this.#serveAll(queues);
      // Move the address to the back of the line, or forget it if it has no work left.
      this.#byAddress.delete(address);
      if (nextOf(queues) !== undefined) this.#byAddress.set(address, queues);
    }
    if (this.#byAddress.size > 0) this.#later(() => this.#runRound());
  }

  /** Runs the work of one address until none is left or a budget is used up. */
  #serveAll(queues: AddressQueues): void {
    for (let next = nextOf(queues); next !== undefined; next = nextOf(queues)) {
      if (queues.usedMs >= addressBudgetMs || this.#usedMs >= roundBudgetMs) return;
      this.#serve(queues, ...next);
    }
  }

  #serve(queues: AddressQueues, queue: AddressQueues['waiting'], work: () => boolean): void {
    const startedAt = this.#now();
    queue.shift();
    if (!work()) queues.unfinished.push(work);
    const used = this.#now() - startedAt;
    queues.usedMs += used;
    this.#usedMs += used;
  }
}

/** Returns the address's next item of work with the queue that holds it, preferring work that has not run yet. */
function nextOf({
  waiting,
  unfinished,
}: AddressQueues): readonly [AddressQueues['waiting'], () => boolean] | undefined {
  const queue = waiting.first === undefined ? unfinished : waiting;
  return queue.first && [queue, queue.first];
}
