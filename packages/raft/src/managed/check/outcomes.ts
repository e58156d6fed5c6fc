import { mix } from '@grp/core/wire';
import type { LogIndex } from '../../protocol/types.ts';

/** The entries after `after`, up to `through`. */
export interface Span {
  readonly after: LogIndex;
  readonly through: LogIndex;
}

/** The outcomes of so many entries are kept, in 1 MiB. Only a comparison of the states covers older ones. */
export const outcomesMax = 262_144;

/**
 * The digests of the newest outcomes, as running sums. The digest of a span is a difference of two sums, so it does not
 * depend on the snapshot from which this server has started.
 */
export class Outcomes {
  #sums: Int32Array | undefined;
  #after = 0;
  #through = 0;

  /** The entries whose outcomes are known. */
  get span(): Span {
    return { after: Math.max(this.#after, this.#through - outcomesMax + 1), through: this.#through };
  }

  /** Notes the outcome of a command. The entries since the last one were no commands. */
  add(index: LogIndex, digest: number): void {
    const sums = (this.#sums ??= new Int32Array(outcomesMax));
    if (this.#through === 0 || index <= this.#through || index - this.#through >= outcomesMax) {
      this.#after = this.#through = index - 1;
    }
    const sum = sums[this.#through % outcomesMax] as number;
    for (let at = this.#through + 1; at < index; at++) sums[at % outcomesMax] = sum;
    sums[index % outcomesMax] = sum + mix(index | 0, digest);
    this.#through = index;
  }

  /** A snapshot has replaced the state. */
  forget(): void {
    this.#after = this.#through = 0;
  }

  /** The part of a span that is known, with its digest; undefined: no part is. */
  within(wanted: Span): (Span & { readonly digest: number }) | undefined {
    const { span } = this;
    const [after, through] = [Math.max(span.after, wanted.after), Math.min(span.through, wanted.through)];
    if (this.#sums === undefined || after >= through) return undefined;
    const digest = ((this.#sums[through % outcomesMax] as number) - (this.#sums[after % outcomesMax] as number)) | 0;
    return { after, through, digest };
  }
}
