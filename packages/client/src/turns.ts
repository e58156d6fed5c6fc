/** Lets a limited number of calls run concurrently, and starts the others in the order in which they came. */
export class Turns {
  #freeCount: number;
  readonly #waiting = new Set<() => void>();

  constructor(runningMax: number) {
    this.#freeCount = runningMax;
  }

  /** Runs `work` in its turn. @throws the reason of `signal`, if that aborts before the turn has come */
  async run<Result>(signal: AbortSignal, work: () => Promise<Result>): Promise<Result> {
    signal.throwIfAborted();
    if (this.#freeCount > 0) this.#freeCount--;
    else await this.#wait(signal);
    try {
      return await work();
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#freeCount++;
      else next();
    }
  }

  #wait(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const start = (): void => {
        this.#waiting.delete(start);
        resolve();
      };
      this.#waiting.add(start);
      signal.addEventListener('abort', () => this.#waiting.delete(start) && reject(signal.reason as Error));
    });
  }
}
