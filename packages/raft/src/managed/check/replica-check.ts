// Detects replicas that have diverged. Raft keeps the logs equal, but a bug or a clock in a state machine can still
// make the states differ. Each server runs one `ReplicaCheck`, which `ReplicaConsistency` (../consistency.ts) connects
// to the network. See ADR 26, and "Comparing replicas" in PROTOCOL.md.
//
// There are two comparisons:
// - Outcomes. Once a second, a server compares the results of the new commands with each voter (outcome-check.ts).
// - States. Every ten minutes, or on `verify`, the leader appends a "mark", a log entry that changes nothing. Each
//   server that applies the mark calculates the digest of its whole state at that point, and asks the others for
//   theirs.
//
// A difference raises an alarm (alarm.ts). Servers with the same digest form a "side", and a server that disagrees with
// a majority of the voters is "odd". An odd server quarantines itself, within the limit that `#decideQuarantine` sets.
import { GrpError, type Cancel, type Clock, type Millis } from '@grp/core';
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
import { ReplicaAlarm } from './alarm.ts';
import { OutcomeCheck } from './outcome-check.ts';
import { Outcomes } from './outcomes.ts';
import {
  checkScheme,
  isOpen,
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
  /** Called when a round has failed for an unexpected reason, and again only if the reason changes. */
  readonly onFailure: (problem: string) => void;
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
  readonly #outcomeCheck: OutcomeCheck;
  readonly #alarm: ReplicaAlarm;
  /**
   * The latest mark (index 0 if there was none since startup). The pause before the next comparison counts from `at`.
   * `isJudged` becomes true when the digests for this mark have been collected and compared.
   */
  #mark = { index: 0, at: 0, isJudged: true };
  /** This server's digest for the latest mark. */
  #digest: StateDigest | undefined;
  /** Cancels the timer of the next round. Undefined while the check is stopped. */
  #cancelRound: Cancel | undefined;
  #reportedFailure: string | undefined;

  constructor(ports: CheckPorts) {
    this.#ports = ports;
    const status = (): RaftStatus => ports.raft().status();
    const isRunning = (): boolean => this.#cancelRound !== undefined;
    this.#alarm = new ReplicaAlarm({ status, isRunning, save: ports.save, onChange: ports.onChange });
    this.#outcomeCheck = new OutcomeCheck(this.#outcomes, this.#alarm, (id, outcomes) => this.#ask(id, { outcomes }));
  }

  get difference(): ReplicaDifference | undefined {
    return this.#alarm.difference;
  }

  /** Whether this server is quarantined: it must neither serve reads nor lead. */
  get isAside(): boolean {
    return this.#alarm.isQuarantined;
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
    this.#alarm.resume(alarm);
  }

  /**
   * Clears the alarm on all servers. A server that is down learns of this when it returns. A difference at a later
   * entry raises a new alarm.
   * @throws GrpError RAFT_NO_LEADER
   */
  async clear(): Promise<void> {
    const { id: self, leader, commitIndex, configuration } = this.#ports.raft().status();
    if (leader === undefined) throw raftError('RAFT_NO_LEADER', { context: { id: self } });
    this.#alarm.clearThrough(Math.max(commitIndex, this.#alarm.difference?.index ?? 0));
    await Promise.all([
      this.#alarm.saved,
      ...allServers(configuration).map(async (id) => id !== self && this.#ask(id, {})),
    ]);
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
    this.#outcomeCheck.reset();
  }

  /** Responds to another server's request. */
  answer({ term, leader, outcomes, state, begin, cleared }: CheckRequest): CheckResponse {
    const status = this.#status();
    // Only servers with the same term and leader are sure to have the same log, so tell others nothing about it.
    if (status?.leader === undefined || status.leader !== leader || status.term !== term) {
      return { isAside: this.#alarm.isQuarantined };
    }
    this.#alarm.clearThrough(cleared);
    // A failure can be ignored, because the peer asks again.
    if (begin === true && status.role === 'leader') this.#begin(status).catch(() => {});
    return {
      isAside: this.#alarm.isQuarantined,
      applied: status.appliedIndex,
      ...defined({
        difference: this.#alarm.difference,
        cleared: this.#alarm.cleared || undefined,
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
      const hasNewMark = index > newMarksAfter && this.#digest?.index === index;
      if (hasNewMark && this.#digest?.cause !== undefined) {
        throw failure(causeText(this.#digest.cause), this.#digest.cause);
      }
      const digests = hasNewMark ? await this.#compareStates(index) : undefined;
      if (digests !== undefined) {
        retryUntil = Math.min(retryUntil, clock.now() + retryMs);
        const isComplete = digests.size === allServers(status.configuration).length;
        if (isComplete || clock.now() >= retryUntil) return this.#verification(index, digests, status);
        continue;
      }

      // Otherwise keep waiting. While there is no new mark, ask for one every `roundMs`.
      if (clock.now() >= deadline) {
        throw failure(hasNewMark ? `it takes longer than ${timeoutMs} ms` : 'there is no leader');
      }
      if (hasNewMark || clock.now() < askedAt + roundMs || status.leader === undefined) continue;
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
      ...defined({ difference: this.#alarm.difference }),
    };
  }

  #nextRound(): void {
    const { clock } = this.#ports;
    const cancel = clock.wakeAt(clock.now() + roundMs, () => {
      const next = (): void => {
        // Don't continue if the check was stopped or restarted during the round.
        if (this.#cancelRound === cancel) this.#nextRound();
      };
      this.#round().then(next, (cause: unknown) => {
        next();
        this.#onRoundFailed(cause);
      });
    });
    this.#cancelRound = cancel;
  }

  /** A `GrpError` means that the server has stopped or the leader has changed, and the next round takes care of that. */
  #onRoundFailed(cause: unknown): void {
    const problem = causeText(cause);
    if (cause instanceof GrpError || problem === this.#reportedFailure) return;
    this.#reportedFailure = problem;
    this.#ports.onFailure(problem);
  }

  /** The periodic work: updates the alarm, compares new outcomes, and finishes or begins a comparison of the states. */
  async #round(): Promise<void> {
    const { state } = this.#ports;
    const status = this.#ports.raft().status();
    const known = this.#alarm.difference;
    if (known !== undefined) {
      const hasOneSideLeft = status.isCaughtUp && !isOpen(known, status.configuration);
      if (hasOneSideLeft) this.#alarm.clearThrough(known.index);
      // An operator may have cleared the alarm while this server was down. The leader's response would say so.
      else if (status.leader !== undefined && status.role !== 'leader') await this.#ask(status.leader, {});
    }

    if (status.isCaughtUp) await this.#outcomeCheck.compare(status);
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
    const statesDiffer = this.#alarm.difference?.kind === 'state';
    const leadsNewCommands = status.role === 'leader' && this.#outcomes.span.through > mark.index;
    const pauseMs = statesDiffer || mark.index === 0 ? pausesMs.short : pausesMs.long;
    const isDue = clock.now() >= mark.at + Math.max(pauseMs, pauseFactor * (this.#digest?.tookMs ?? 0));
    return isDue && (statesDiffer || leadsNewCommands);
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
    this.#alarm.judge({ kind: 'state', index, since: this.#alarm.equalAt + 1 }, digests);
    this.#alarm.noteEqualStates(index, digests, servers);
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
   * Limits the quarantine to a minority of the voters. With a nondeterministic state machine, several servers can each
   * find themselves odd, but a majority must keep serving. So an odd voter stays in quarantine only if the quarantined
   * voters with lower ids leave room for it. For example, a group of three can spare one voter (`sparesOf`). If a and b
   * are both odd, a stays in quarantine and b serves again.
   */
  async #decideQuarantine({ id: self, configuration }: RaftStatus): Promise<void> {
    const known = this.#alarm.difference;
    if (known === undefined || !known.odd.includes(self) || !configuration.voters.includes(self)) return;
    const responses = await Promise.all(
      configuration.voters.filter((id) => id < self).map((id) => this.#askIfSupported(id, {})),
    );
    const quarantinedCount = responses.filter((response) => response?.isAside === true).length;
    if (this.#alarm.difference === known) this.#alarm.setQuarantined(quarantinedCount < sparesOf(configuration));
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
    const cleared = defined({ cleared: this.#alarm.cleared || undefined });
    const response = await this.#ports.ask(id, { scheme: checkScheme, term, leader, ...cleared, ...asked });
    if (response !== 'unable') this.#alarm.clearThrough(response?.cleared);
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
