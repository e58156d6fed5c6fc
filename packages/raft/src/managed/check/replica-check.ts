import { causeText, defined, sleep, type Cancel, type Clock, type Millis } from '@grp/core';
import { checkOptions, waitChecks } from '@grp/core/edge';
import { digestOfBytes, extendedLevel } from '@grp/core/wire';
import { type WaitOptions } from '../../checks.ts';
import { raftError } from '../../errors.ts';
import type { GroupLevel } from '../level/group-level.ts';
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
  /** As in `CheckRequest`. Code of another version may keep the same state in another form. */
  readonly version: number;
  readonly level: Pick<GroupLevel, 'required' | 'raise'>;
  readonly group: () => string;
  /** @throws GrpError while the server does not run */
  readonly raft: () => Raft;
  /** `unable`: the server has an older release. Undefined: no response. Never rejects. */
  readonly ask: (id: ServerId, request: CheckRequest) => Promise<CheckResponse | 'unable' | undefined>;
  /** `difference` or `isAside` has changed. */
  readonly onChange: () => void;
  /** Stores the alert for `resume`. Never rejects. */
  readonly save: (alarm: Alarm) => Promise<void>;
  readonly clock: Clock;
}

type Asked = Pick<CheckRequest, 'outcomes' | 'state' | 'begin'>;

const roundMs: Millis = 1_000;
const pollMs: Millis = 50;
/** Pauses between comparisons of the state: `short` after a start and while replicas differ. */
const pausesMs = { short: 60_000, long: 600_000 } as const;
/** A pause is at least so many times as long as the last digest took. */
const pauseFactor = 100;
const verifyMs: Millis = 60_000;
/** `verify` asks servers without a digest again for so long, because they may be busy, or the leader may be changing. */
const againMs: Millis = 2_000;
/** A server that is further behind, as in a replay, calculates no digest. */
const lagMax = 10_000;
/** An entry with this level begins a comparison of the states. It changes nothing, and all releases skip it. */
const markLevel = 0;

/** Compares the replica of this server with the others: outcomes each second, and the whole state from time to time. */
export class ReplicaCheck {
  readonly #ports: CheckPorts;
  readonly #outcomes = new Outcomes();
  /** The entry up to which the outcomes of each voter are compared. */
  readonly #compared = new Map<ServerId, LogIndex>();
  /** The last entry that began a comparison of the states. */
  #mark = { index: 0, at: 0, isJudged: true };
  #digest: StateDigest | undefined;
  /** The last entry after which the states were equal. */
  #equalAt: LogIndex = 0;
  #difference: ReplicaDifference | undefined;
  #isQuarantined = false;
  #cleared: LogIndex = 0;
  #saving: Promise<void> = Promise.resolve();
  /** Undefined: the server does not run. */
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

  /** Returns the state machine for the log. It tells this object about each outcome. */
  watch(machine: StateMachine): StateMachine {
    const { outcome, skippedThrough } = this.#ports.state;
    return {
      ...machine,
      apply: (command, index) => {
        const response = machine.apply(command, index);
        if (index <= (skippedThrough?.() ?? 0)) return response;
        this.#outcomes.add(index, outcome?.() ?? (ArrayBuffer.isView(response) ? digestOfBytes(response) : 0));
        if (levelInEntry(command) === markLevel) this.#marked(index);
        return response;
      },
      restore: (piece, position) => {
        this.#outcomes.forget();
        this.#digest?.cancel();
        return machine.restore(piece, position);
      },
    };
  }

  /** Continues with what `save` has stored last. Call it before the log is opened. */
  resume(alarm: Alarm | undefined): void {
    this.#difference = alarm?.difference;
    this.#isQuarantined = alarm?.isAside === true && this.#ports.state.isStrict;
    this.#cleared = alarm?.cleared ?? 0;
  }

  /**
   * Clears the alert on all servers; one that is down learns it when it returns. A later difference raises a new alert.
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

  answer({ term, leader, outcomes, state, begin, cleared }: CheckRequest): CheckResponse {
    const status = this.#status();
    if (status?.leader === undefined || status.leader !== leader || status.term !== term) {
      return { isAside: this.#isQuarantined };
    }
    this.#clearThrough(cleared);
    if (begin === true && status.role === 'leader') this.#begin(status).catch(() => {}); // the peer asks again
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

  /** Compares the whole state of all servers. @throws GrpError RAFT_NOT_VERIFIED */
  async verify(options?: WaitOptions): Promise<Verification> {
    const { signal, timeoutMs = verifyMs } = checkOptions('raft.verify', options, waitChecks);
    const { clock, raft, group, state } = this.#ports;
    const failure = (problem: string, cause?: unknown): Error =>
      raftError('RAFT_NOT_VERIFIED', { context: { group: group(), problem }, cause });
    if (state.digests === undefined) throw failure('its state machine has no digest');
    const deadline = clock.now() + timeoutMs;
    // The leader's word counts. A server that is behind still meets the entries of earlier comparisons.
    let after: LogIndex = Infinity;
    let againUntil: Millis = deadline;
    for (let askedAt = -Infinity; ; await sleep(clock, pollMs, signal)) {
      signal?.throwIfAborted();
      const status = raft().status();
      const { index } = this.#mark;
      const isBegun = index > after && this.#digest?.index === index;
      if (isBegun && this.#digest?.cause !== undefined) {
        throw failure(causeText(this.#digest.cause), this.#digest.cause);
      }
      const digests = isBegun ? await this.#compareStates(index) : undefined;
      if (digests !== undefined) {
        againUntil = Math.min(againUntil, clock.now() + againMs);
        const isWhole = digests.size === allServers(status.configuration).length;
        if (isWhole || clock.now() >= againUntil) return this.#verification(index, digests, status);
        continue;
      }
      if (clock.now() >= deadline) {
        throw failure(
          isBegun
            ? `it takes longer than ${timeoutMs} ms`
            : 'there is no leader, or a server with an older release prevents it',
        );
      }
      if (isBegun || clock.now() < askedAt + roundMs || status.leader === undefined) continue;
      askedAt = clock.now();
      after = Math.min(after, await this.#begin(status).catch(() => Infinity)); // it fails if the leader has changed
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
      const next = (): void => void (this.#cancelRound === cancel && this.#nextRound());
      this.#round().then(next, next); // it fails if the server stops or the leader changes
    });
    this.#cancelRound = cancel;
  }

  async #round(): Promise<void> {
    const { state } = this.#ports;
    const status = this.#ports.raft().status();
    const known = this.#difference;
    if (known !== undefined && status.isCaughtUp && !isOpen(known, status.configuration)) {
      this.#clearThrough(known.index);
    }
    // An operator may have cleared the alert while this server was away.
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

  /** Whether to compare the states again, after the comparison at `mark`. */
  #isComparisonDue(status: RaftStatus, mark: { readonly index: LogIndex; readonly at: Millis }): boolean {
    const { clock, state } = this.#ports;
    if (this.#lacksLevel || this.#digest?.value === 'pending') return false;
    const isSuspect = this.#difference?.kind === 'state' && state.isStrict;
    const hasNews = status.role === 'leader' && this.#outcomes.span.through > mark.index;
    const pauseMs = isSuspect || mark.index === 0 ? pausesMs.short : pausesMs.long;
    const isDue = clock.now() >= mark.at + Math.max(pauseMs, pauseFactor * (this.#digest?.tookMs ?? 0));
    return isDue && (isSuspect || hasNews);
  }

  async #compareOutcomes({ id: self, configuration }: RaftStatus): Promise<void> {
    const voters = configuration.voters.filter((id) => id !== self);
    for (const id of this.#compared.keys()) if (!voters.includes(id)) this.#compared.delete(id);
    const found = await Promise.all(voters.map((id) => this.#firstDifference(id, self)));
    const known = this.#difference;
    // A server that was missing may complete a majority.
    const undecided = known?.kind === 'outcome' && known.odd.length === 0 ? [known.index] : [];
    for (const index of new Set([...undecided, Math.min(...found)])) {
      if (index === Infinity) continue;
      const span = { after: index - 1, through: index };
      const digests = new Map<ServerId, number>();
      const digestOn = async (id: ServerId): Promise<void> => {
        const outcomes =
          id === self ? this.#outcomes.within(span) : (await this.#askAble(id, { outcomes: span }))?.outcomes;
        if (outcomes !== undefined) digests.set(id, outcomes.digest);
      };
      await Promise.all([self, ...voters].map(digestOn));
      this.#judge({ kind: 'outcome', index, since: index }, digests);
    }
  }

  /** The first new entry whose outcome differs on a voter; Infinity: there is none, or it would be no news. */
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
    if (first !== undefined) this.#compared.set(id, Math.min(through, response.applied));
    return first ?? Infinity;
  }

  #differs({ outcomes }: CheckResponse): boolean {
    const own = outcomes && this.#outcomes.within(outcomes);
    return (
      own !== undefined &&
      own.after === outcomes?.after &&
      own.through === outcomes.through &&
      own.digest !== outcomes.digest
    );
  }

  /** Undefined: the server has stopped responding. */
  async #bisect(id: ServerId, { after, through }: Span): Promise<LogIndex | undefined> {
    while (through - after > 1) {
      const middle = Math.floor((after + through) / 2);
      const response = await this.#askAble(id, { outcomes: { after, through: middle } });
      if (response?.applied === undefined) return undefined;
      if (this.#differs(response)) through = middle;
      else after = middle;
    }
    return through;
  }

  /** Returns the digests of the servers that have one; undefined: some are still calculating. */
  async #compareStates(index: LogIndex): Promise<ReadonlyMap<ServerId, number> | undefined> {
    const status = this.#ports.raft().status();
    const own = this.#stateAt(index, status);
    if (own === 'pending') return undefined;
    const servers = allServers(status.configuration);
    const state = { index, version: this.#ports.version };
    const found = await Promise.all(
      servers.map(async (id) => [id, id === status.id ? own : (await this.#askAble(id, { state }))?.state] as const),
    );
    if (found.some(([, digest]) => digest === 'pending')) return undefined;
    const digests = new Map(found.filter((pair): pair is [ServerId, number] => typeof pair[1] === 'number'));
    this.#judge({ kind: 'state', index, since: this.#equalAt + 1 }, digests);
    const known = this.#difference;
    const needed = known?.sides.flat().filter((id) => servers.includes(id)) ?? servers;
    const isEqual = new Set(digests.values()).size === 1 && needed.every((id) => digests.has(id));
    if (isEqual && index > Math.max(this.#equalAt, known?.index ?? 0)) {
      this.#equalAt = index;
      // If outcomes differ, the cause may be a field that the snapshot forgets. Then equal snapshots prove nothing.
      if (known?.kind === 'state') this.#set(undefined, false);
    }
    return digests;
  }

  #stateAt(index: LogIndex, { appliedIndex, isCaughtUp }: RaftStatus): CheckResponse['state'] {
    if (this.#digest?.index === index) return this.#digest.value;
    return appliedIndex < index && isCaughtUp ? 'pending' : undefined;
  }

  #judge(found: Pick<ReplicaDifference, 'kind' | 'index' | 'since'>, digests: ReadonlyMap<ServerId, number>): void {
    const { id: self, configuration } = this.#ports.raft().status();
    const known = this.#difference;
    const verdict = judge(digests, configuration, known?.odd ?? []);
    if (verdict === undefined || this.#isSettled(found)) return;
    if (known !== undefined && verdict.odd.every((id) => known.odd.includes(id))) return;
    const odd = [...new Set([...(known?.odd ?? []), ...verdict.odd])];
    const kind = known?.kind === 'outcome' ? known.kind : found.kind;
    this.#set({ ...found, kind, sides: verdict.sides, odd }, this.#isQuarantined || this.#isOdd(verdict, self));
  }

  /** Takes over what a peer has found, for example before this server was started again. */
  #adopt(reported: ReplicaDifference | undefined, self: ServerId): void {
    const known = this.#difference;
    if (reported === undefined || this.#isSettled(reported)) return;
    if (!isOpen(reported, this.#ports.raft().status().configuration)) return;
    if (known === undefined || (known.odd.length === 0 && reported.odd.length > 0)) {
      this.#set(reported, this.#isOdd(reported, self));
    }
  }

  #isSettled({ kind, index }: Pick<ReplicaDifference, 'kind' | 'index'>): boolean {
    return index <= this.#cleared || (kind === 'state' && index <= this.#equalAt);
  }

  #clearThrough(index: LogIndex = 0): void {
    if (index <= this.#cleared || this.#cancelRound === undefined) return;
    this.#cleared = index;
    if (this.#difference !== undefined && this.#isSettled(this.#difference)) this.#set(undefined, false);
    else this.#save();
  }

  #save(): void {
    this.#saving = this.#ports.save({
      difference: this.#difference,
      isAside: this.#isQuarantined,
      cleared: this.#cleared,
    });
  }

  #isOdd({ odd }: Pick<ReplicaDifference, 'odd'>, self: ServerId): boolean {
    return this.#ports.state.isStrict && odd.includes(self);
  }

  /**
   * If chance decides the outcomes, several servers can each find themselves odd. A majority must continue all the
   * same.
   */
  async #decideQuarantine({ id: self, configuration }: RaftStatus): Promise<void> {
    const known = this.#difference;
    if (known === undefined || !this.#isOdd(known, self) || !configuration.voters.includes(self)) return;
    const responses = await Promise.all(
      configuration.voters.filter((id) => id < self).map((id) => this.#askAble(id, {})),
    );
    const quarantinedCount = responses.filter((response) => response?.isAside === true).length;
    if (this.#difference === known) this.#set(known, quarantinedCount < sparesOf(configuration));
  }

  #set(difference: ReplicaDifference | undefined, isQuarantined: boolean): void {
    if (this.#cancelRound === undefined || (difference === this.#difference && isQuarantined === this.#isQuarantined)) {
      return;
    }
    this.#difference = difference;
    this.#isQuarantined = isQuarantined;
    this.#save();
    this.#ports.onChange();
  }

  get #lacksLevel(): boolean {
    return this.#ports.state.needsLevel === true && this.#ports.level.required < extendedLevel;
  }

  /** Returns an entry before the one that begins the comparison; Infinity: none may begin. */
  async #begin({ role, leader, lastIndex }: RaftStatus): Promise<LogIndex> {
    if (leader === undefined) return Infinity;
    if (role !== 'leader') return (await this.#askAble(leader, { begin: true }))?.applied ?? Infinity;
    if (this.#lacksLevel && (await this.#ports.level.raise(extendedLevel)) !== undefined) return Infinity;
    await this.#ports.raft().propose(levelEntry(markLevel));
    return lastIndex;
  }

  #marked(index: LogIndex): void {
    const { state, clock } = this.#ports;
    const status = this.#status();
    if (state.digests === undefined || status === undefined || status.commitIndex - index > lagMax) return;
    if (!status.isCaughtUp) return;
    this.#digest?.cancel();
    this.#digest = new StateDigest(index, state.digests, clock, () => this.#outcomes.span.through);
    this.#mark = { index, at: clock.now(), isJudged: false };
  }

  async #ask(id: ServerId, asked: Asked): Promise<CheckResponse | 'unable' | undefined> {
    const { term, leader = null } = this.#ports.raft().status();
    const cleared = defined({ cleared: this.#cleared || undefined });
    const response = await this.#ports.ask(id, { scheme: checkScheme, term, leader, ...cleared, ...asked });
    if (response !== 'unable') this.#clearThrough(response?.cleared);
    return response;
  }

  async #askAble(id: ServerId, asked: Asked): Promise<CheckResponse | undefined> {
    const response = await this.#ask(id, asked);
    return response === 'unable' ? undefined : response;
  }

  #status(): RaftStatus | undefined {
    return statusOf(this.#ports.raft);
  }
}
