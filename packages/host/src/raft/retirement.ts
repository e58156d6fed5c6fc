// The retirement of this node. It continues by itself, because the command that has begun it may be interrupted.
import { plural, type Cancel, type Clock } from '@grp/core';
import { callbackError, type Report } from '@grp/core/edge';
import { judgeGroup } from '@grp/core/judgement';
import { allVoters } from '@grp/raft/protocol';
import type { Impaired } from '../health/codes.ts';
import type { HostedGroup } from './hosted-group.ts';
import type { SurveyParts } from './stop-check.ts';

/** What a node still has to move. */
export interface Remainder {
  readonly votesLeft: number;
  readonly filesLeft: number;
  readonly bytesLeft: number;
  /** Why it cannot finish without help. */
  readonly waitsFor: string[];
  /** The facts do not say whether it can finish. Absent: they do. */
  readonly isUnknown?: boolean;
}

const stepMs = 1_000;

/** Whether nothing is left. */
export function isRetired({ votesLeft, filesLeft, bytesLeft, waitsFor }: Remainder): boolean {
  return votesLeft + filesLeft + bytesLeft + waitsFor.length === 0;
}

/** Moves the votes and the data of this node to others, until it is cancelled or the node stops. */
export class Retirement {
  readonly #parts: SurveyParts;
  readonly #clock: Clock;
  readonly #report: Report;
  /** As of the last step; undefined: the node does not retire. */
  #left: Remainder | undefined;
  /** Steps run one at a time, so that a late one cannot undo a cancellation. */
  #steps: Promise<unknown> = Promise.resolve();
  #cancelTimer: Cancel = () => {};
  #isWanted = false;
  #isClosed = false;

  constructor(parts: SurveyParts, clock: Clock, report: Report) {
    this.#parts = parts;
    this.#clock = clock;
    this.#report = report;
  }

  /** Begins, continues or cancels it, and says what is left. */
  want(isWanted: boolean): Promise<Remainder> {
    this.#isWanted = isWanted;
    for (const { manager } of this.#isClosed ? [] : this.#parts.groups()) {
      if (!isWanted) manager.stay();
      else if (!manager.isLeaving) void manager.retire();
    }
    return this.#next();
  }

  /** For the status of the node. */
  warning(): Impaired | undefined {
    if (!this.#isWanted) return undefined;
    const left = this.#left;
    if (left !== undefined && isRetired(left)) return { code: 'retiring', reason: 'it has retired' };
    const { votesLeft = 0, filesLeft = 0, waitsFor = [] } = left ?? {};
    const counts = [votesLeft > 0 && plural(votesLeft, 'vote'), filesLeft > 0 && plural(filesLeft, 'file')];
    const rest = counts.filter(Boolean).join(' and ');
    const reason = [`it is retiring${rest && `, with ${rest} left`}`, ...waitsFor].join('; ');
    return { code: 'retiring', reason };
  }

  /** The node stops. */
  close(): void {
    this.#isClosed = true;
    this.#cancelTimer();
  }

  #next(): Promise<Remainder> {
    this.#cancelTimer();
    const step = this.#steps.then(() => this.#step());
    // Only the last step plans another one. Otherwise, slow steps would pile up.
    const last: Promise<unknown> = step.catch(() => {}).then(() => this.#steps === last && this.#plan());
    this.#steps = last;
    return step;
  }

  /** Also a node that has retired keeps looking: if another one fails, its roles may be needed again. */
  #plan(): void {
    if (!this.#isWanted || this.#isClosed) return;
    const step = (): void =>
      void this.#next().catch(
        (cause: unknown) => this.#isClosed || this.#report(callbackError('The function retire of a role', cause)),
      );
    this.#cancelTimer = this.#clock.wakeAt(this.#clock.now() + stepMs, step);
  }

  async #step(): Promise<Remainder> {
    const { name, groups, roles } = this.#parts;
    const isCancelled = !this.#isWanted;
    const moves = await Promise.all(Array.from(roles.values(), async (role) => role.retire?.(name, { isCancelled })));
    const sum = (field: 'filesLeft' | 'bytesLeft'): number => moves.reduce((all, one) => all + (one?.[field] ?? 0), 0);
    const voting = groups().filter((group) => hasVote(group));
    const judged = voting.map(({ manager }) => judgeGroup(manager.reports()));
    const waitsFor = [
      ...judged.flatMap(({ name: group, successorNeeded }) => {
        const needed = successorNeeded(name);
        return needed === undefined ? [] : `${group}: ${needed.reason}`;
      }),
      ...moves.flatMap((one) => one?.obstacle ?? []),
    ];
    const left = { votesLeft: voting.length, filesLeft: sum('filesLeft'), bytesLeft: sum('bytesLeft'), waitsFor };
    this.#left = isCancelled ? undefined : left;
    return judged.some(({ doubt }) => doubt !== undefined) ? { ...left, isUnknown: true } : left;
  }
}

/** Whether the group may still count on the vote of this node's server. One that is starting may have a vote. */
function hasVote(group: HostedGroup): boolean {
  if (!group.serving) return ['starting', 'recovering'].includes(group.notReady()?.code ?? '');
  const { id, configuration, committedConfiguration } = group.raft.status();
  return (
    !group.isRemoved && [configuration, committedConfiguration.configuration].some((one) => allVoters(one).includes(id))
  );
}
