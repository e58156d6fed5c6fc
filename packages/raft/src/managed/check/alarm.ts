// What one server knows about a difference between the replicas. The comparisons (replica-check.ts) report their
// digests here, and rules.ts explains the terms "side" and "odd".
//
// A difference raises the alarm, which is stored on disk and spreads to the other servers. If this server is odd, it
// also quarantines itself. The alarm ends when an operator clears it, or when only one side is left in the group. An
// alarm about states also ends when a later comparison finds them equal.
import type { RaftStatus } from '../../protocol/machine.ts';
import type { LogIndex, ServerId } from '../../protocol/types.ts';
import { isOpen, judge, type Alarm, type ReplicaDifference } from './rules.ts';

interface AlarmPorts {
  /** @throws GrpError while the server does not run */
  readonly status: () => RaftStatus;
  /** While this is false, late results of a comparison neither raise nor end the alarm. */
  readonly isRunning: () => boolean;
  readonly save: (alarm: Alarm) => Promise<void>;
  readonly onChange: () => void;
}

export class ReplicaAlarm {
  readonly #ports: AlarmPorts;
  #difference: ReplicaDifference | undefined;
  #isQuarantined = false;
  #cleared: LogIndex = 0;
  #equalAt: LogIndex = 0;
  #saved: Promise<void> = Promise.resolve();

  constructor(ports: AlarmPorts) {
    this.#ports = ports;
  }

  get difference(): ReplicaDifference | undefined {
    return this.#difference;
  }

  get isQuarantined(): boolean {
    return this.#isQuarantined;
  }

  /** Differences up to this entry are ignored, because an operator has cleared them or only one side is left. */
  get cleared(): LogIndex {
    return this.#cleared;
  }

  /** The latest entry after which the states were found equal. */
  get equalAt(): LogIndex {
    return this.#equalAt;
  }

  /** Resolves when the latest change has been stored. */
  get saved(): Promise<void> {
    return this.#saved;
  }

  resume(stored: Alarm | undefined): void {
    this.#difference = stored?.difference;
    this.#isQuarantined = stored?.isAside === true;
    this.#cleared = stored?.cleared ?? 0;
  }

  /**
   * Raises the alarm if the digests differ. An existing alarm is updated only if more servers turn out to be odd.
   * @param where what was compared at which entry, and the earliest entry that may have caused a difference (`since`)
   */
  judge(where: Pick<ReplicaDifference, 'kind' | 'index' | 'since'>, digests: ReadonlyMap<ServerId, number>): void {
    const { id: self, configuration } = this.#ports.status();
    const known = this.#difference;
    const verdict = judge(digests, configuration, known?.odd ?? []);
    if (verdict === undefined || this.#isSettled(where)) return;
    if (known !== undefined && verdict.odd.every((id) => known.odd.includes(id))) return;
    const odd = [...new Set([...(known?.odd ?? []), ...verdict.odd])];
    // An alarm about outcomes keeps its kind, so that equal states cannot end it later.
    const kind = known?.kind === 'outcome' ? known.kind : where.kind;
    this.#setAlarm({ ...where, kind, sides: verdict.sides, odd }, this.#isQuarantined || verdict.odd.includes(self));
  }

  /**
   * Adopts a difference that a peer has found, for example while this server was down. It replaces a known difference
   * only if it names odd servers and the known one doesn't.
   */
  adopt(reported: ReplicaDifference | undefined, self: ServerId): void {
    const known = this.#difference;
    if (reported === undefined || this.#isSettled(reported)) return;
    if (!isOpen(reported, this.#ports.status().configuration)) return;
    if (known === undefined || (known.odd.length === 0 && reported.odd.length > 0)) {
      this.#setAlarm(reported, reported.odd.includes(self));
    }
  }

  /** Marks all differences up to `index` as cleared, and ends the alarm if it is about one of them. */
  clearThrough(index: LogIndex = 0): void {
    if (index <= this.#cleared || !this.#ports.isRunning()) return;
    this.#cleared = index;
    if (this.#difference !== undefined && this.#isSettled(this.#difference)) this.#endAlarm();
    else this.#save();
  }

  /** If `digests` prove that the states are equal after entry `index`, records that and ends an alarm about states. */
  noteEqualStates(index: LogIndex, digests: ReadonlyMap<ServerId, number>, servers: readonly ServerId[]): void {
    const known = this.#difference;
    // To prove equality, every server involved in the known difference must take part, or all servers if there is none.
    const needed = known?.sides.flat().filter((id) => servers.includes(id)) ?? servers;
    const isEqual = new Set(digests.values()).size === 1 && needed.every((id) => digests.has(id));
    if (!isEqual || index <= Math.max(this.#equalAt, known?.index ?? 0)) return;
    this.#equalAt = index;
    // Equal states don't end an alarm about outcomes. Its cause may be a field that snapshots omit, and which the
    // digest of the state therefore doesn't cover.
    if (known?.kind === 'state') this.#endAlarm();
  }

  setQuarantined(isQuarantined: boolean): void {
    this.#setAlarm(this.#difference, isQuarantined);
  }

  /** Whether a difference is obsolete, because it was cleared or the states have been found equal since. */
  #isSettled({ kind, index }: Pick<ReplicaDifference, 'kind' | 'index'>): boolean {
    return index <= this.#cleared || (kind === 'state' && index <= this.#equalAt);
  }

  /** Updates the alarm, stores it and reports the change. */
  #setAlarm(difference: ReplicaDifference | undefined, isQuarantined: boolean): void {
    if (!this.#ports.isRunning()) return;
    if (difference === this.#difference && isQuarantined === this.#isQuarantined) return;
    this.#difference = difference;
    this.#isQuarantined = isQuarantined;
    this.#save();
    this.#ports.onChange();
  }

  #endAlarm(): void {
    this.#setAlarm(undefined, false);
  }

  #save(): void {
    this.#saved = this.#ports.save({
      difference: this.#difference,
      isAside: this.#isQuarantined,
      cleared: this.#cleared,
    });
  }
}
