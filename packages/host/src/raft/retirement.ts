// Retires this node: moves its Raft votes and its stored files to other nodes, so that it can be removed for good.
//
// A request to retire reaches `Retirement.want` through departure.ts. From then on, the node takes a "step" about once
// a second, in which it lets each role move more data away and counts what is left. The node drives the steps itself,
// because the command that began the retirement may be interrupted. They continue until the retirement is cancelled or
// the node stops. Nothing is stored, so a restart also ends the retirement.
import type { Cancel, Clock, Report } from '@grp/core';
import { plural, callbackError, judgeGroup } from '@grp/core/internal';
import { allVoters } from '@grp/raft/internal';
import type { Impaired } from '../health/codes.ts';
import type { HostedGroup } from './hosted-group.ts';
import type { SurveyParts } from './stop-check.ts';

/** What a node still has to move. */
export interface Remainder {
  readonly votesLeft: number;
  readonly filesLeft: number;
  readonly bytesLeft: number;
  /** The reasons why the retirement cannot finish without an operator's help. */
  readonly waitsFor: string[];
  /** True if too little is known about a group to tell whether the retirement can finish. */
  readonly isUnknown?: boolean;
}

const stepMs = 1_000;

/** Whether the node has nothing left to move and nothing to wait for. */
export function isRetired({ votesLeft, filesLeft, bytesLeft, waitsFor }: Remainder): boolean {
  return votesLeft + filesLeft + bytesLeft + waitsFor.length === 0;
}

/** The state of this node's retirement. It is idle until `want(true)` is called. */
export class Retirement {
  readonly #parts: SurveyParts;
  readonly #clock: Clock;
  readonly #report: Report;
  /** What was left after the last step. Undefined before the first step and after a cancellation. */
  #left: Remainder | undefined;
  /** The tail of the queue of steps. They run one at a time, so that a slow step cannot undo a later cancellation. */
  #steps: Promise<unknown> = Promise.resolve();
  #cancelTimer: Cancel = () => {};
  #isWanted = false;
  #isClosed = false;

  constructor(parts: SurveyParts, clock: Clock, report: Report) {
    this.#parts = parts;
    this.#clock = clock;
    this.#report = report;
  }

  /**
   * Begins or continues the retirement, or cancels it if `isWanted` is false. Runs a step, and returns what is left.
   */
  want(isWanted: boolean): Promise<Remainder> {
    this.#isWanted = isWanted;
    for (const { server } of this.#isClosed ? [] : this.#parts.groups()) {
      const { manager } = server;
      if (!isWanted) manager.stay();
      else if (!manager.isLeaving) void manager.retire();
    }
    return this.#enqueueStep();
  }

  /** Describes the progress for the node's status. Returns undefined if the node is not retiring. */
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

  /** Stops scheduling steps. Called when the node stops. */
  close(): void {
    this.#isClosed = true;
    this.#cancelTimer();
  }

  #enqueueStep(): Promise<Remainder> {
    this.#cancelTimer();
    const step = this.#steps.then(() => this.#step());
    // Only the last step in the queue schedules another step. Otherwise, slow steps would pile up.
    const last: Promise<unknown> = step.catch(() => {}).then(() => this.#steps === last && this.#scheduleStep());
    this.#steps = last;
    return step;
  }

  /** Steps continue even after nothing is left, because this node may be needed again if another node fails. */
  #scheduleStep(): void {
    if (!this.#isWanted || this.#isClosed) return;
    const step = (): void =>
      void this.#enqueueStep().catch(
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
    const judged = voting.map(({ server }) => judgeGroup(server.manager.reports()));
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

/**
 * Whether the group may still depend on this node's vote. A server that is starting or recovering is assumed to have a
 * vote. A voter that is being demoted keeps its vote until the new configuration has been committed.
 */
function hasVote(group: HostedGroup): boolean {
  if (!group.serving) return ['starting', 'recovering'].includes(group.notReady()?.code ?? '');
  const { id, configuration, committedConfiguration } = group.raft.status();
  return (
    !group.server.manager.isRemoved &&
    [configuration, committedConfiguration.configuration].some((one) => allVoters(one).includes(id))
  );
}
