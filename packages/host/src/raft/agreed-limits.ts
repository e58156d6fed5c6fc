// Makes the servers of a Raft group agree on the limits of its state machine, such as the maximum number of files.
//
// A limit decides whether a command succeeds, so replicas with different limits would diverge. The limits are therefore
// stored in the log (see limited-state.ts), and a server's options only say which limits it wants:
// 1. A leader whose wanted limits differ from those in the log proposes an entry with its limits.
// 2. A server that wants particular limits is not ready until it has "settled": either the state has these limits, or
//    the group has had a leader for `agreementTimeoutMs`.
// 3. If the limits still differ then, the server works with those in the log, and reports a warning.
//
// first-limits.ts handles stored logs whose entries were applied with limits that the log does not record.
import type { Cancel, Millis } from '@grp/core';
import { causeText, defined } from '@grp/core/internal';
import type { Impaired, Unready } from '../health/codes.ts';
import { FirstLimits } from './first-limits.ts';
import {
  differenceText,
  differing,
  LimitedState,
  limitsLevel,
  type LimitedParts,
  type Limits,
} from './limited-state.ts';
import type { OpenOptions } from './group-options.ts';
import { differenceWarning } from './group-reports.ts';
import type { HostedGroup } from './hosted-group.ts';
import type { InternalRoleContext } from '../roles/role.ts';

type Context = Pick<InternalRoleContext, 'raft' | 'clock' | 'logger' | 'dataDir' | 'fail' | 'noteReady'>;

interface AgreedOptions extends LimitedParts {
  /** The name of the raft group. */
  readonly group: string;
  /** The limits in this server's options. If there are none, the server accepts whatever limits the log has. */
  readonly given: object | undefined;
  /**
   * Set this if stored logs of the role may have been applied with the limits in each server's options. Their entries
   * must be replayed with those limits, which `FirstLimits` keeps.
   */
  readonly wasGivenBefore?: boolean;
}

const checkIntervalMs: Millis = 500;
/** Once the group has a leader, a server waits this long for its wanted limits to appear in the log. */
const agreementTimeoutMs: Millis = 5_000;

/** Opens a raft group whose limits are in its log. */
export class AgreedLimits {
  readonly group: HostedGroup;
  readonly #context: Context;
  readonly #options: AgreedOptions;
  readonly #state: LimitedState;
  readonly #first: FirstLimits;
  /** The given limits, with defaults for the others. Undefined if none were given. */
  readonly #wanted: Limits | undefined;
  /** Whether the server has stopped waiting for its wanted limits. It never becomes false again. */
  #isSettled: boolean;
  /** Since when the group has had a leader, which need not be this server. Undefined while it has none. */
  #leaderSince: Millis | undefined;
  #isProposing = false;
  /** Why this leader's last attempt to write its limits to the log failed. */
  #problem: string | undefined;
  #cancelCheck: Cancel = () => {};
  #isStopped = false;

  /** @throws GrpError CONFIG_INVALID, NODE_DATA_DIR_NEEDED */
  constructor(context: Context, options: AgreedOptions, open: OpenOptions) {
    const given = defined(options.given ?? {});
    const state = new LimitedState(options, {
      onChange: () => this.#scheduleCheck(0),
      onFirst: () => this.#first.snapshot(),
      onDiverged: (leaders) => this.#first.failAndKeep(leaders),
    });
    this.#context = context;
    this.#options = options;
    this.#state = state;
    this.#first = new FirstLimits({ context, table: options.table, state, group: () => this.group });
    this.#wanted = Object.keys(given).length === 0 ? undefined : options.table.resolve(given);
    this.#isSettled = this.#wanted === undefined;
    // Once the log has limits, the state requires at least `limitsLevel`, whatever level the role itself needs.
    const leveled = {
      level: () => Math.max(open.leveled?.level() ?? 1, state.isInLog ? limitsLevel : 1),
      raise: (level: number) => open.leveled?.raise(level),
    };
    const firstLimits = options.wasGivenBefore === true ? this.#first : undefined;
    this.group = context.raft().open(options.group, state, { ...open, leveled, firstLimits });
    this.group.on(({ type }) => type === 'role' && this.#scheduleCheck(0));
  }

  /** Loads the first limits. Call this before the group starts. @throws GrpError NODE_DATA_DIR_UNUSABLE */
  async prepare(): Promise<void> {
    if (this.#options.wasGivenBefore === true) await this.#first.load(this.#wanted);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelCheck();
    await this.#first.stop();
  }

  /**
   * Keeps the server unready until it has settled, so that its first clients are not served under limits that differ
   * from the given ones. If the limits in the log change later, that only causes a warning.
   */
  notReady(): Unready | undefined {
    return this.#isSettled ? undefined : { code: 'starting', reason: 'it waits for its limits to be in the log' };
  }

  warning(): Impaired | undefined {
    return differenceWarning(this.group.server.consistency) ?? this.#limitsWarning();
  }

  #limitsWarning(): Impaired | undefined {
    const [wanted, { limits }] = [this.#wanted, this.#state];
    if (wanted === undefined || !this.#isSettled || differing(wanted, limits).length === 0) return undefined;
    const why = this.#problem ?? 'those of the leader count. Give all servers the same limits';
    return { code: 'limits', reason: `${differenceText(wanted, limits, 'in the log')}, because ${why}` };
  }

  /** Returns the limits that this server should propose if it leads, or undefined if the log needs no new entry. */
  #missing(): Limits | undefined {
    const { limits } = this.#state;
    const target = this.#wanted ?? limits;
    const isMissing = differing(target, limits).length > 0 || this.#first.mustBeLogged();
    return isMissing ? target : undefined;
  }

  /** Schedules `#check` in place of any pending one, unless there is nothing left to wait for or to propose. */
  #scheduleCheck(ms: Millis): void {
    const { clock } = this.#context;
    this.#cancelCheck();
    const isDone = this.#isSettled && !this.#first.isOutsideLog && this.#missing() === undefined;
    if (this.#isStopped || isDone) return;
    this.#cancelCheck = clock.wakeAt(clock.now() + ms, () => this.#check());
  }

  /** Proposes the missing limits if this server leads, and settles if the limits match or the wait has expired. */
  #check(): void {
    const { clock, logger, noteReady } = this.#context;
    const status = this.group.serving ? this.group.raft.status() : undefined;
    this.#leaderSince = status?.leader === undefined ? undefined : (this.#leaderSince ?? clock.now());
    if (status?.role !== 'leader') this.#problem = undefined;
    else if (!this.#isProposing && this.#missing() !== undefined) void this.#propose();
    const isEqual = differing(this.#wanted ?? {}, this.#state.limits).length === 0;
    const isOverdue = clock.now() - (this.#leaderSince ?? Infinity) >= agreementTimeoutMs;
    if (!this.#isSettled && (isEqual || isOverdue)) {
      this.#isSettled = true;
      const reason = this.#limitsWarning()?.reason;
      if (reason !== undefined) logger.log('warn', 'raft.limits-differ', { group: this.group.name, reason });
      noteReady();
    }
    this.#scheduleCheck(checkIntervalMs);
  }

  async #propose(): Promise<void> {
    const { logger } = this.#context;
    this.#isProposing = true;
    try {
      const { raft, name: group } = this.group;
      // A new leader may not have applied the newest limits yet. The read waits until it has caught up.
      await raft.read(() => undefined);
      this.#problem = undefined;
      const limits = this.#missing();
      if (limits === undefined) return;
      const changed = differing(limits, this.#state.limits).map((name) => `${name}=${limits[name]}`);
      await raft.propose(this.#state.entryFor(limits));
      logger.log('info', 'raft.limits', { group, changed: changed.join(' ') });
    } catch (cause) {
      this.#problem = `the log has not taken them: ${causeText(cause)}`; // the next check tries again
    } finally {
      this.#isProposing = false;
    }
  }
}
