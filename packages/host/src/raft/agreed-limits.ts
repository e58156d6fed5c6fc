// Keeps the limits of a replicated state in its log, so that all servers apply each entry under the same limits.
//
// A leader whose given limits differ from those in the log raises the format level, and proposes an entry with its own. A
// server with given limits is not ready until it is settled: the log has these limits, or the group has had a leader for
// `agreementTimeoutMs`. If they still differ then, it works with those of the log, and warns.
//
// `first-limits.ts` has the rules for logs of release 0.1.0, which contain no limits.
import { causeText, defined, type Cancel, type Millis } from '@grp/core';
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
import type { RoleContext } from '../roles/role.ts';

type Context = Pick<RoleContext, 'raft' | 'clock' | 'logger' | 'dataDir' | 'fail' | 'noteReady'>;

interface AgreedOptions extends LimitedParts {
  /** The name of the raft group. */
  readonly group: string;
  /** The limits that this server was started with. Without any, it follows the log. */
  readonly given: object | undefined;
  /** Release 0.1.0 takes the limits of this role from each server's options, so its entries need them. */
  readonly wasGivenBefore?: boolean;
}

const checkIntervalMs: Millis = 500;
/** With a leader, a server waits this long for its limits to be in the log. Then it works with those that are. */
const agreementTimeoutMs: Millis = 5_000;

/** Opens a raft group whose limits are in its log. */
export class AgreedLimits {
  readonly group: HostedGroup;
  readonly #context: Context;
  readonly #options: AgreedOptions;
  readonly #state: LimitedState;
  readonly #first: FirstLimits;
  readonly #wanted: Limits | undefined;
  #isSettled: boolean;
  #leaderSince: Millis | undefined;
  #isProposing = false;
  /** Why the last attempt has failed. */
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
    const leveled = {
      level: () => Math.max(open.leveled?.level() ?? 1, state.isInLog ? limitsLevel : 1),
      raise: (level: number) => open.leveled?.raise(level),
    };
    const firstLimits = options.wasGivenBefore === true ? this.#first : undefined;
    this.group = context.raft().open(options.group, state, { ...open, leveled, firstLimits });
    this.group.on(({ type }) => type === 'role' && this.#scheduleCheck(0));
  }

  /** Call it before the group starts. @throws GrpError NODE_DATA_DIR_UNUSABLE */
  async prepare(): Promise<void> {
    if (this.#options.wasGivenBefore === true) await this.#first.load(this.#wanted);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelCheck();
    await this.#first.stop();
  }

  /** Only after the start: a client of this server must not meet other limits than the given ones. */
  notReady(): Unready | undefined {
    return this.#isSettled ? undefined : { code: 'starting', reason: 'it waits for its limits to be in the log' };
  }

  warning(): Impaired | undefined {
    return differenceWarning(this.group.consistency) ?? this.#limitsWarning();
  }

  #limitsWarning(): Impaired | undefined {
    const [wanted, { limits }] = [this.#wanted, this.#state];
    if (wanted === undefined || !this.#isSettled || differing(wanted, limits).length === 0) return undefined;
    const why = this.#problem ?? 'those of the leader count. Give all servers the same limits';
    return { code: 'limits', reason: `${differenceText(wanted, limits, 'in the log')}, because ${why}` };
  }

  /** The limits that this server would write to the log; undefined: the log has them. */
  #missing(): Limits | undefined {
    const { limits } = this.#state;
    const target = this.#wanted ?? limits;
    const isMissing = differing(target, limits).length > 0 || this.#first.mustBeLogged();
    return isMissing ? target : undefined;
  }

  #scheduleCheck(ms: Millis): void {
    const { clock } = this.#context;
    this.#cancelCheck();
    const isDone = this.#isSettled && !this.#first.isOutsideLog && this.#missing() === undefined;
    if (this.#isStopped || isDone) return;
    this.#cancelCheck = clock.wakeAt(clock.now() + ms, () => this.#check());
  }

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
    const { raft: groups, logger } = this.#context;
    this.#isProposing = true;
    try {
      const { raft, name: group } = this.group;
      await raft.read(() => undefined); // a new leader may not have applied the newest limits yet
      if (this.#missing() === undefined) return;
      this.#problem = (await groups().levelOf(group).raise(limitsLevel))?.problem;
      const limits = this.#missing();
      if (this.#problem !== undefined || limits === undefined) return;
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
