// Detects replicas that have diverged. Raft keeps the logs equal, but a bug or a clock in a state machine can still
// make the states differ. Each server runs one `ReplicaCheck`, which `ReplicaConsistency` (../consistency.ts) connects
// to the network. See ADR 26, and "Comparing replicas" in PROTOCOL.md.
//
// There are two comparisons:
// - Outcomes. A command's "outcome" is a digest of its result. Once a second, a server asks each voter for the digest
//   of the new outcomes. If it differs from its own, a binary search finds the first entry that differs.
// - States. Every ten minutes, or on `verify`, the leader appends a "mark", a log entry that changes nothing. Each
//   server that applies the mark calculates the digest of its whole state at that point, and asks the others for
//   theirs.
//
// A difference raises an alarm (`#difference`), which is stored on disk and spreads to the other servers. Servers with
// the same digest form a "side", and a server that disagrees with a majority of the voters is "odd". An odd
// server quarantines itself (`isAside`): it neither serves reads nor leads. The alarm ends when an operator clears it,
// or when only one side is left in the group. An alarm about states also ends when a later comparison finds them equal.
//
// A `Span` is a range of log entries that excludes `after` and includes `through`.
import type { Cancel, Clock, Millis } from '@grp/core';
import { causeText, defined, sleep, checkOptions, waitChecks, digestOfBytes } from '@grp/core/internal';
import { type WaitOptions } from '../../checks.ts';
import { raftError } from '../../errors.ts';
import { levelEntry, levelInEntry } from '../level/rules.ts';
import type { Raft } from '../../server/api.ts';
import { allServers } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { LogIndex, ServerId } from '../../protocol/types.ts';
import { statusOf } from '../status.ts';
import { Outcomes, type Span } from './outcomes.ts';
import {
  checkScheme,
  isOpen,
  judge,
  sparesOf,
  type Alarm,
  type CheckResponse,
  type CheckedState,
  type CheckRequest,
  type ReplicaDifference,
  type Verification,
} from './rules.ts';
import { StateDigest } from './state-digest.ts';

interface CheckPorts {
  readonly state: CheckedState;
  /** The state machine's version, as in `CheckRequest.state`. Versions may represent the same state differently. */
  readonly version: number;
  readonly group: () => string;
  /** @throws GrpError while the server does not run */
  readonly raft: () => Raft;
  /**
   * Sends a request to another server. Resolves to `unable` if that server uses another `checkScheme`,
   * and to undefined if it doesn't respond. Never rejects.
   */
  readonly ask: (id: ServerId, request: CheckRequest) => Promise<CheckResponse | 'unable' | undefined>;
  /** Called when `difference` or `isAside` has changed. */
  readonly onChange: () => void;
  /** Stores the alarm, which is passed to `resume` after a restart. Never rejects. */
  readonly save: (alarm: Alarm) => Promise<void>;
  readonly clock: Clock;
}

/** What a request asks for. An empty body only exchanges the state of the alarm. */
type RequestBody = Pick<CheckRequest, 'outcomes' | 'state' | 'begin'>;

/** The pause between two rounds of checks. */
const roundMs: Millis = 1_000;
/** How often `verify` checks its progress. */
const pollMs: Millis = 50;
/**
 * The pause between comparisons of the state. `short` applies to the first comparison after startup, and while the
 * states differ.
 */
const pausesMs = { short: 60_000, long: 600_000 } as const;
/**
 * The pause is also at least this many times as long as the last digest took, which limits the cost of large states.
 */
const pauseFactor = 100;
const verifyTimeoutMs: Millis = 60_000;
/** How long `verify` keeps asking servers that supplied no digest. They may be busy, or the leader may be changing. */
const retryMs: Millis = 2_000;
/** A server ignores a mark that is more than this many entries behind the commit index, as when it replays its log. */
const lagMax = 10_000;
/** A mark is encoded as an entry that raises the group's format level to 0, because every release skips that entry. */
const markLevel = 0;

export class ReplicaCheck {
  readonly #ports: CheckPorts;
  readonly #outcomes = new Outcomes();
  /** For each voter, the entry up to which its outcomes have been compared with this server's. */
  readonly #compared = new Map<ServerId, LogIndex>();
  /**
   * The latest mark (index 0 if there was none since startup). The pause before the next comparison counts from `at`.
   * `isJudged` becomes true when the digests for this mark have been collected and compared.
   */
  #mark = { index: 0, at: 0, isJudged: true };
  /** This server's digest for the latest mark. */
  #digest: StateDigest | undefined;
  /** The latest mark at which the states were found equal. */
  #equalAt: LogIndex = 0;
  #difference: ReplicaDifference | undefined;
  #isQuarantined = false;
  /** Differences up to this entry are ignored, because an operator has cleared them or only one side is left. */
  #cleared: LogIndex = 0;
  #saving: Promise<void> = Promise.resolve();
  /** Cancels the timer of the next round. Undefined while the check is stopped. */
  #cancelRound: Cancel | undefined;

  constructor(ports: CheckPorts) {
    this.#ports = ports;
  }

  get difference(): ReplicaDifference | undefined {
    return this.#difference;
  }

  /** Whether this server is quarantined: it must neither serve reads nor lead. */
  get isAside(): boolean {
    return this.#isQuarantined;
  }

  /** Wraps a state machine, so that this object sees each outcome, each mark and each restored snapshot. */
  watch(machine: StateMachine): StateMachine {
    const { outcome, skippedThrough } = this.#ports.state;
    return {
      ...machine,
      apply: (command, index) => {
        const response = machine.apply(command, index);
        // A state on disk skips the entries that it contained at startup, so their outcomes are unknown.
        if (index <= (skippedThrough?.() ?? 0)) return response;
        this.#outcomes.add(index, outcome?.() ?? (ArrayBuffer.isView(response) ? digestOfBytes(response) : 0));
        if (levelInEntry(command) === markLevel) this.#onMark(index);
        return response;
      },
      restore: (piece, position) => {
        this.#outcomes.forget();
        this.#digest?.cancel();
        return machine.restore(piece, position);
      },
    };
  }

  /** Restores the alarm that was last passed to `save`. Call this before the log is opened. */
  resume(alarm: Alarm | undefined): void {
    this.#difference = alarm?.difference;
    this.#isQuarantined = alarm?.isAside === true;
    this.#cleared = alarm?.cleared ?? 0;
  }

  /**
   * Clears the alarm on all servers. A server that is down learns of this when it returns. A difference at a later
   * entry raises a new alarm.
   * @throws GrpError RAFT_NO_LEADER
   */
  async clear(): Promise<void> {
    const { id: self, leader, commitIndex, configuration } = this.#ports.raft().status();
    if (leader === undefined) throw raftError('RAFT_NO_LEADER', { context: { id: self } });
    this.#clearThrough(Math.max(commitIndex, this.#difference?.index ?? 0));
    await Promise.all([this.#saving, ...allServers(configuration).map(async (id) => id !== self && this.#ask(id, {}))]);
  }

  start(): void {
    this.#mark = { index: 0, at: this.#ports.clock.now(), isJudged: true };
    this.#nextRound();
  }

  stop(): void {
    this.#cancelRound?.();
    this.#cancelRound = undefined;
    this.#digest?.cancel();
    this.#outcomes.forget();
    this.#compared.clear();
  }

  /** Responds to another server's request. */
  answer({ term, leader, outcomes, state, begin, cleared }: CheckRequest): CheckResponse {
    const status = this.#status();
    // Only servers with the same term and leader are sure to have the same log, so tell others nothing about it.
    if (status?.leader === undefined || status.leader !== leader || status.term !== term) {
      return { isAside: this.#isQuarantined };
    }
    this.#clearThrough(cleared);
    // A failure can be ignored, because the peer asks again.
    if (begin === true && status.role === 'leader') this.#begin(status).catch(() => {});
    return {
      isAside: this.#isQuarantined,
      applied: status.appliedIndex,
      ...defined({
        difference: this.#difference,
        cleared: this.#cleared || undefined,
        outcomes: outcomes && this.#outcomes.within(outcomes),
        state: state?.version === this.#ports.version ? this.#stateAt(state.index, status) : undefined,
      }),
    };
  }

  /**
   * Compares the whole state of all servers now. Asks the leader to append a mark, and then polls until the digests are
   * ready.
   * @throws GrpError RAFT_NOT_VERIFIED if the state machine has no digest, the digest fails, or the timeout expires
   */
  async verify(options?: WaitOptions): Promise<Verification> {
    const { signal, timeoutMs = verifyTimeoutMs } = checkOptions('raft.verify', options, waitChecks);
    const { clock, raft, group, state } = this.#ports;
    const failure = (problem: string, cause?: unknown): Error =>
      raftError('RAFT_NOT_VERIFIED', { context: { group: group(), problem }, cause });
    if (state.digests === undefined) throw failure('its state machine has no digest');
    const deadline = clock.now() + timeoutMs;

    // Only a mark after this index, which the leader supplies, is new. This server's own position would not do: if it
    // is behind, it has yet to apply the marks of earlier comparisons.
    let newMarksAfter: LogIndex = Infinity;
    let retryUntil: Millis = deadline;
    for (let askedAt = -Infinity; ; await sleep(clock, pollMs, signal)) {
      signal?.throwIfAborted();
      const status = raft().status();

      // Once this server has applied a new mark, collect the digests for it.
      const { index } = this.#mark;
      const isBegun = index > newMarksAfter && this.#digest?.index === index;
      if (isBegun && this.#digest?.cause !== undefined) {
        throw failure(causeText(this.#digest.cause), this.#digest.cause);
      }
      const digests = isBegun ? await this.#compareStates(index) : undefined;
      if (digests !== undefined) {
        retryUntil = Math.min(retryUntil, clock.now() + retryMs);
        const isComplete = digests.size === allServers(status.configuration).length;
        if (isComplete || clock.now() >= retryUntil) return this.#verification(index, digests, status);
        continue;
      }

      // Otherwise keep waiting. While there is no new mark, ask for one every `roundMs`.
      if (clock.now() >= deadline) {
        throw failure(isBegun ? `it takes longer than ${timeoutMs} ms` : 'there is no leader');
      }
      if (isBegun || clock.now() < askedAt + roundMs || status.leader === undefined) continue;
      askedAt = clock.now();
      // `#begin` fails if the leader has changed. In that case, the loop tries again after `roundMs`.
      newMarksAfter = Math.min(newMarksAfter, await this.#begin(status).catch(() => Infinity));
    }
  }

  #verification(index: LogIndex, digests: ReadonlyMap<ServerId, number>, status: RaftStatus): Verification {
    const servers = allServers(status.configuration);
    const textOf = (digest: number | undefined): string | null =>
      digest === undefined ? null : (digest >>> 0).toString(16).padStart(8, '0');
    return {
      index,
      isEqual: new Set(digests.values()).size === 1 && servers.every((id) => digests.has(id)),
      digests: Object.fromEntries(servers.map((id) => [id, textOf(digests.get(id))])),
      ...defined({ difference: this.#difference }),
    };
  }

  #nextRound(): void {
    const { clock } = this.#ports;
    const cancel = clock.wakeAt(clock.now() + roundMs, () => {
      const next = (): void => {
        // Don't continue if the check was stopped or restarted during the round.
        if (this.#cancelRound === cancel) this.#nextRound();
      };
      // A round fails if the server stops or the leader changes, which needs no handling.
      this.#round().then(next, next);
    });
    this.#cancelRound = cancel;
  }

  /** The periodic work: updates the alarm, compares new outcomes, and finishes or begins a comparison of the states. */
  async #round(): Promise<void> {
    const { state } = this.#ports;
    const status = this.#ports.raft().status();
    const known = this.#difference;
    // End the alarm if only one side is left in the group.
    if (known !== undefined && status.isCaughtUp && !isOpen(known, status.configuration)) {
      this.#clearThrough(known.index);
    }
    // An operator may have cleared the alarm while this server was down. The leader's response would say so.
    else if (known !== undefined && status.leader !== undefined && status.role !== 'leader') {
      await this.#ask(status.leader, {});
    }

    if (status.isCaughtUp) await this.#compareOutcomes(status);
    await this.#decideQuarantine(status);

    if (!status.isCaughtUp || state.digests === undefined || allServers(status.configuration).length < 2) return;
    const mark = this.#mark;
    if (!mark.isJudged) mark.isJudged = (await this.#compareStates(mark.index)) !== undefined;
    if (!this.#isComparisonDue(status, mark)) return;
    mark.at = this.#ports.clock.now();
    await this.#begin(status);
  }

  /**
   * Whether this server should begin a new comparison of the states. Normally only the leader does, and only if
   * commands were applied since `mark`. While the states differ, any server does, to find out whether
   * the alarm can end.
   */
  #isComparisonDue(status: RaftStatus, mark: { readonly index: LogIndex; readonly at: Millis }): boolean {
    const { clock } = this.#ports;
    if (this.#digest?.value === 'pending') return false;
    const isSuspect = this.#difference?.kind === 'state';
    const hasNews = status.role === 'leader' && this.#outcomes.span.through > mark.index;
    const pauseMs = isSuspect || mark.index === 0 ? pausesMs.short : pausesMs.long;
    const isDue = clock.now() >= mark.at + Math.max(pauseMs, pauseFactor * (this.#digest?.tookMs ?? 0));
    return isDue && (isSuspect || hasNews);
  }

  /** Finds the first new entry whose outcome differs on some voter, and then compares all voters' outcomes for it. */
  async #compareOutcomes({ id: self, configuration }: RaftStatus): Promise<void> {
    const voters = configuration.voters.filter((id) => id !== self);
    for (const id of this.#compared.keys()) if (!voters.includes(id)) this.#compared.delete(id);
    const firstIndexes = await Promise.all(voters.map((id) => this.#firstDifference(id, self)));
    const known = this.#difference;
    // If no majority agreed on an earlier difference, judge it again. A server that was missing then may decide it now.
    const undecided = known?.kind === 'outcome' && known.odd.length === 0 ? [known.index] : [];
    for (const index of new Set([...undecided, Math.min(...firstIndexes)])) {
      if (index === Infinity) continue;
      const span = { after: index - 1, through: index };
      const digests = new Map<ServerId, number>();
      const digestOn = async (id: ServerId): Promise<void> => {
        const outcomes =
          id === self ? this.#outcomes.within(span) : (await this.#askIfSupported(id, { outcomes: span }))?.outcomes;
        if (outcomes !== undefined) digests.set(id, outcomes.digest);
      };
      await Promise.all([self, ...voters].map(digestOn));
      this.#judge({ kind: 'outcome', index, since: index }, digests);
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
      outcomes: { after: Math.max(after ?? 0, this.#cleared, this.#outcomes.span.after), through },
    });
    if (response === 'unable') this.#compared.set(id, through);
    if (response === 'unable' || response?.applied === undefined) return Infinity;
    this.#adopt(response.difference, self);
    const isKnown = this.#difference?.odd.some((odd) => odd === id || odd === self) === true;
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
      const response = await this.#askIfSupported(id, { outcomes: { after, through: middle } });
      if (response?.applied === undefined) return undefined;
      if (this.#differs(response)) through = middle;
      else after = middle;
    }
    return through;
  }

  /**
   * Collects the digests for the mark at `index`, and raises or ends the alarm accordingly. Returns the digests of the
   * servers that have one, or undefined if some server is still calculating.
   */
  async #compareStates(index: LogIndex): Promise<ReadonlyMap<ServerId, number> | undefined> {
    const status = this.#ports.raft().status();
    const own = this.#stateAt(index, status);
    if (own === 'pending') return undefined;
    const servers = allServers(status.configuration);
    const state = { index, version: this.#ports.version };
    const responses = await Promise.all(
      servers.map(
        async (id) => [id, id === status.id ? own : (await this.#askIfSupported(id, { state }))?.state] as const,
      ),
    );
    if (responses.some(([, digest]) => digest === 'pending')) return undefined;
    const digests = new Map(responses.filter((pair): pair is [ServerId, number] => typeof pair[1] === 'number'));
    this.#judge({ kind: 'state', index, since: this.#equalAt + 1 }, digests);

    const known = this.#difference;
    // To prove equality, every server involved in the known difference must take part, or all servers if there is none.
    const needed = known?.sides.flat().filter((id) => servers.includes(id)) ?? servers;
    const isEqual = new Set(digests.values()).size === 1 && needed.every((id) => digests.has(id));
    if (isEqual && index > Math.max(this.#equalAt, known?.index ?? 0)) {
      this.#equalAt = index;
      // Equal states don't end an alarm about outcomes. Its cause may be a field that snapshots omit, and which the
      // digest of the state therefore doesn't cover.
      if (known?.kind === 'state') this.#endAlarm();
    }
    return digests;
  }

  /**
   * Returns this server's digest for the mark at `index`, or `pending` if the server is still calculating it or is
   * about to apply the mark.
   */
  #stateAt(index: LogIndex, { appliedIndex, isCaughtUp }: RaftStatus): CheckResponse['state'] {
    if (this.#digest?.index === index) return this.#digest.value;
    return appliedIndex < index && isCaughtUp ? 'pending' : undefined;
  }

  /**
   * Raises the alarm if the digests differ. An existing alarm is updated only if more servers turn out to be odd.
   * @param where what was compared at which entry, and the earliest entry that may have caused a difference (`since`)
   */
  #judge(where: Pick<ReplicaDifference, 'kind' | 'index' | 'since'>, digests: ReadonlyMap<ServerId, number>): void {
    const { id: self, configuration } = this.#ports.raft().status();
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
  #adopt(reported: ReplicaDifference | undefined, self: ServerId): void {
    const known = this.#difference;
    if (reported === undefined || this.#isSettled(reported)) return;
    if (!isOpen(reported, this.#ports.raft().status().configuration)) return;
    if (known === undefined || (known.odd.length === 0 && reported.odd.length > 0)) {
      this.#setAlarm(reported, reported.odd.includes(self));
    }
  }

  /** Whether a difference is obsolete, because it was cleared or the states have been found equal since. */
  #isSettled({ kind, index }: Pick<ReplicaDifference, 'kind' | 'index'>): boolean {
    return index <= this.#cleared || (kind === 'state' && index <= this.#equalAt);
  }

  /** Marks all differences up to `index` as cleared, and ends the alarm if it is about one of them. */
  #clearThrough(index: LogIndex = 0): void {
    if (index <= this.#cleared || this.#cancelRound === undefined) return;
    this.#cleared = index;
    if (this.#difference !== undefined && this.#isSettled(this.#difference)) this.#endAlarm();
    else this.#save();
  }

  #endAlarm(): void {
    this.#setAlarm(undefined, false);
  }

  #save(): void {
    this.#saving = this.#ports.save({
      difference: this.#difference,
      isAside: this.#isQuarantined,
      cleared: this.#cleared,
    });
  }

  /**
   * Limits the quarantine to a minority of the voters. With a nondeterministic state machine, several servers can each
   * find themselves odd, but a majority must keep serving. So an odd voter stays in quarantine only if the quarantined
   * voters with lower ids leave room for it. For example, a group of three can spare one voter (`sparesOf`). If a and b
   * are both odd, a stays in quarantine and b serves again.
   */
  async #decideQuarantine({ id: self, configuration }: RaftStatus): Promise<void> {
    const known = this.#difference;
    if (known === undefined || !known.odd.includes(self) || !configuration.voters.includes(self)) return;
    const responses = await Promise.all(
      configuration.voters.filter((id) => id < self).map((id) => this.#askIfSupported(id, {})),
    );
    const quarantinedCount = responses.filter((response) => response?.isAside === true).length;
    if (this.#difference === known) this.#setAlarm(known, quarantinedCount < sparesOf(configuration));
  }

  /** Updates the alarm, stores it and reports the change. Does nothing while the check is stopped. */
  #setAlarm(difference: ReplicaDifference | undefined, isQuarantined: boolean): void {
    if (this.#cancelRound === undefined || (difference === this.#difference && isQuarantined === this.#isQuarantined)) {
      return;
    }
    this.#difference = difference;
    this.#isQuarantined = isQuarantined;
    this.#save();
    this.#ports.onChange();
  }

  /**
   * Begins a comparison of the states, by appending a mark or asking the leader to. Returns an index that precedes the
   * new mark, or Infinity if no comparison could be started.
   */
  async #begin({ role, leader, lastIndex }: RaftStatus): Promise<LogIndex> {
    if (leader === undefined) return Infinity;
    if (role !== 'leader') return (await this.#askIfSupported(leader, { begin: true }))?.applied ?? Infinity;
    await this.#ports.raft().propose(levelEntry(markLevel));
    return lastIndex;
  }

  /** Starts to calculate the digest of the state, unless this server is only catching up on old entries. */
  #onMark(index: LogIndex): void {
    const { state, clock } = this.#ports;
    const status = this.#status();
    if (state.digests === undefined || status === undefined || status.commitIndex - index > lagMax) return;
    if (!status.isCaughtUp) return;
    this.#digest?.cancel();
    this.#digest = new StateDigest(index, state.digests, clock, () => this.#outcomes.span.through);
    this.#mark = { index, at: clock.now(), isJudged: false };
  }

  /** Sends a request. The two servers also exchange `cleared`, which is how the clearing of an alarm spreads. */
  async #ask(id: ServerId, asked: RequestBody): Promise<CheckResponse | 'unable' | undefined> {
    const { term, leader = null } = this.#ports.raft().status();
    const cleared = defined({ cleared: this.#cleared || undefined });
    const response = await this.#ports.ask(id, { scheme: checkScheme, term, leader, ...cleared, ...asked });
    if (response !== 'unable') this.#clearThrough(response?.cleared);
    return response;
  }

  /** Like `#ask`, but treats a server that doesn't support the check as if it had not responded. */
  async #askIfSupported(id: ServerId, asked: RequestBody): Promise<CheckResponse | undefined> {
    const response = await this.#ask(id, asked);
    return response === 'unable' ? undefined : response;
  }

  #status(): RaftStatus | undefined {
    return statusOf(this.#ports.raft);
  }
}
