import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import type { Reporter, TestModule } from 'vitest/node';

/** More than the longest time limit of a hook. */
const graceMsDefault = 330_000;

/**
 * Ends the processes that run tests if no test has ended for longer than its time limit allows. That limit is a timer in
 * the process of the test, so it has no effect if that process is blocked. Vitest then names the file, and the run fails.
 */
export default class Watchdog implements Reporter {
  readonly #workers = new Set<ChildProcess>();
  readonly #graceMs: number;
  /** For each running file, the longest time limit of its tests. */
  readonly #limitsMs = new Map<string, number>();
  #timer: NodeJS.Timeout | undefined;

  constructor({ graceMs = graceMsDefault }: { readonly graceMs?: number } = {}) {
    this.#graceMs = graceMs;
    subscribe('child_process', (message) => {
      const child = (message as { readonly process: ChildProcess }).process;
      this.#workers.add(child);
      child.once('exit', () => this.#workers.delete(child));
    });
  }

  onTestModuleQueued({ moduleId }: TestModule): void {
    this.#limitsMs.set(moduleId, 0);
    this.#restart();
  }

  onTestModuleCollected({ moduleId, children }: TestModule): void {
    const limits = [...children.allTests()].map(({ options }) => (options.timeout ?? 0) * (options.retry ? 2 : 1));
    this.#limitsMs.set(moduleId, Math.max(0, ...limits));
    this.#restart();
  }

  onTestCaseResult(): void {
    this.#restart();
  }

  onTestModuleEnd({ moduleId }: TestModule): void {
    this.#limitsMs.delete(moduleId);
    this.#restart();
  }

  onTestRunEnd(): void {
    this.#limitsMs.clear();
    this.#restart();
  }

  #restart(): void {
    clearTimeout(this.#timer);
    if (this.#limitsMs.size === 0) return;
    const timeoutMs = Math.max(...this.#limitsMs.values()) + this.#graceMs;
    this.#timer = setTimeout(() => {
      process.stderr.write(`\nNo test has ended for ${timeoutMs / 1_000} s. The processes of tests are killed.\n`);
      for (const worker of this.#workers) worker.kill('SIGKILL');
    }, timeoutMs);
  }
}
