// Compares the "outcomes" of commands, which are digests of their results, between this server and the voters.
// `ReplicaCheck` (replica-check.ts) calls `compare` once a second. It asks each voter for one digest of all outcomes
// that the two have not compared yet. If that digest differs from this server's, a binary search finds the first entry
// that differs.
import type { RaftStatus } from '../../protocol/machine.ts';
import type { LogIndex, ServerId } from '../../protocol/types.ts';
import type { ReplicaAlarm } from './alarm.ts';
import type { Outcomes, Span } from './outcomes.ts';
import type { CheckResponse } from './rules.ts';

/** Resolves to `unable` if the server uses another `checkScheme`, and to undefined if it doesn't respond. */
type AskOutcomes = (id: ServerId, span: Span) => Promise<CheckResponse | 'unable' | undefined>;

export class OutcomeCheck {
  readonly #outcomes: Outcomes;
  readonly #alarm: ReplicaAlarm;
  readonly #ask: AskOutcomes;
  /** For each voter, the entry up to which its outcomes have been compared with this server's. */
  readonly #compared = new Map<ServerId, LogIndex>();

  constructor(outcomes: Outcomes, alarm: ReplicaAlarm, ask: AskOutcomes) {
    this.#outcomes = outcomes;
    this.#alarm = alarm;
    this.#ask = ask;
  }

  reset(): void {
    this.#compared.clear();
  }

  /** Finds the first new entry whose outcome differs on some voter, and then compares all voters' outcomes for it. */
  async compare({ id: self, configuration }: RaftStatus): Promise<void> {
    const voters = configuration.voters.filter((id) => id !== self);
    for (const id of this.#compared.keys()) if (!voters.includes(id)) this.#compared.delete(id);
    const firstIndexes = await Promise.all(voters.map((id) => this.#firstDifference(id, self)));
    const known = this.#alarm.difference;
    // If no majority agreed on an earlier difference, judge it again. A server that was missing then may decide it now.
    const undecided = known?.kind === 'outcome' && known.odd.length === 0 ? [known.index] : [];
    for (const index of new Set([...undecided, Math.min(...firstIndexes)])) {
      if (index === Infinity) continue;
      const span = { after: index - 1, through: index };
      const digests = new Map<ServerId, number>();
      const digestOn = async (id: ServerId): Promise<void> => {
        const outcomes = id === self ? this.#outcomes.within(span) : (await this.#askIfSupported(id, span))?.outcomes;
        if (outcomes !== undefined) digests.set(id, outcomes.digest);
      };
      await Promise.all([self, ...voters].map(digestOn));
      this.#alarm.judge({ kind: 'outcome', index, since: index }, digests);
    }
  }

  /**
   * Returns the first entry, among those not compared yet, whose outcome differs between this server and the voter
   * `id`. Returns Infinity if there is none, if the voter cannot be compared now, or if one of the two is already known
   * to be odd.
   */
  async #firstDifference(id: ServerId, self: ServerId): Promise<LogIndex> {
    const after = this.#compared.get(id);
    const { through } = this.#outcomes.span;
    if (after !== undefined && after >= through) return Infinity;
    const response = await this.#ask(id, {
      after: Math.max(after ?? 0, this.#alarm.cleared, this.#outcomes.span.after),
      through,
    });
    if (response === 'unable') this.#compared.set(id, through);
    if (response === 'unable' || response?.applied === undefined) return Infinity;
    this.#alarm.adopt(response.difference, self);
    const isKnown = this.#alarm.difference?.odd.some((odd) => odd === id || odd === self) === true;
    const first = !isKnown && this.#differs(response) ? await this.#bisect(id, response.outcomes as Span) : Infinity;
    // If the search was interrupted (`first` is undefined), the next round compares these entries again.
    if (first !== undefined) this.#compared.set(id, Math.min(through, response.applied));
    return first ?? Infinity;
  }

  /** Whether the response's outcomes differ from this server's. False if this server doesn't know that whole span. */
  #differs({ outcomes }: CheckResponse): boolean {
    const own = outcomes && this.#outcomes.within(outcomes);
    return (
      own !== undefined &&
      own.after === outcomes?.after &&
      own.through === outcomes.through &&
      own.digest !== outcomes.digest
    );
  }

  /**
   * Finds the first differing entry in a span that is known to differ. Returns undefined if the peer stops responding.
   */
  async #bisect(id: ServerId, { after, through }: Span): Promise<LogIndex | undefined> {
    while (through - after > 1) {
      const middle = Math.floor((after + through) / 2);
      const response = await this.#askIfSupported(id, { after, through: middle });
      if (response?.applied === undefined) return undefined;
      if (this.#differs(response)) through = middle;
      else after = middle;
    }
    return through;
  }

  async #askIfSupported(id: ServerId, span: Span): Promise<CheckResponse | undefined> {
    const response = await this.#ask(id, span);
    return response === 'unable' ? undefined : response;
  }
}
