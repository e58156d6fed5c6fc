// Remembers what the most recent commands did on this server, so that replica-check.ts can compare that with other
// servers. A command's "outcome" is a 32-bit digest of its result, by default of the response's bytes.
import { mix } from '@grp/core/internal';
import type { LogIndex } from '../../protocol/types.ts';

/** A range of log entries. It excludes `after` and includes `through`. */
export interface Span {
  readonly after: LogIndex;
  readonly through: LogIndex;
}

/** How many entries' outcomes are kept (1 MiB). Older differences can be found only by comparing the whole state. */
export const outcomesMax = 262_144;

/**
 * A ring buffer that holds, for each recent entry, the running sum of the outcomes up to it. The digest of a span is
 * the difference of two sums. Two servers therefore get the same digest even if they began summing at different
 * snapshots.
 */
export class Outcomes {
  #sums: Int32Array | undefined;
  #after = 0;
  #through = 0;

  /** The entries whose outcomes are known. */
  get span(): Span {
    return { after: Math.max(this.#after, this.#through - outcomesMax + 1), through: this.#through };
  }

  /**
   * Records the outcome of the command at `index`. Entries skipped since the last call were not commands, and add 0.
   */
  add(index: LogIndex, digest: number): void {
    this.#sums ??= new Int32Array(outcomesMax);
    const sums = this.#sums;
    // Start a new span if this is the first command, the index has gone back, or the gap is larger than the buffer.
    if (this.#through === 0 || index <= this.#through || index - this.#through >= outcomesMax) {
      this.#after = this.#through = index - 1;
    }
    const sum = sums[this.#through % outcomesMax] as number;
    for (let at = this.#through + 1; at < index; at++) sums[at % outcomesMax] = sum;
    sums[index % outcomesMax] = sum + mix(index | 0, digest);
    this.#through = index;
  }

  /** Discards all outcomes, for example because a snapshot has replaced the state. */
  forget(): void {
    this.#after = this.#through = 0;
  }

  /** Returns the part of `wanted` whose outcomes are known, with its digest, or undefined if no part is known. */
  within(wanted: Span): (Span & { readonly digest: number }) | undefined {
    const { span } = this;
    const [after, through] = [Math.max(span.after, wanted.after), Math.min(span.through, wanted.through)];
    if (this.#sums === undefined || after >= through) return undefined;
    const digest = ((this.#sums[through % outcomesMax] as number) - (this.#sums[after % outcomesMax] as number)) | 0;
    return { after, through, digest };
  }
}
