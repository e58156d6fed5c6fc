import type { Cancel, Clock, Logger, Millis } from '@grp/core';
import type { Impaired } from '../health/codes.ts';
import type { HostedGroup } from './hosted-group.ts';

const lookMs: Millis = 1_000;
/** Looks are counted, not seconds, so that a pause of this process is no reason. */
const failedLooksMin = 6;

interface LeaderPortParts {
  readonly group: Pick<HostedGroup, 'name' | 'raft' | 'notReady'>;
  /** What needs the port, such as `puts`. */
  readonly requests: string;
  /** Whether they do not get through at the moment. */
  readonly isFailing: () => boolean;
  /** The leader's address for these requests. */
  readonly address: () => string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Notices on a follower that Raft reaches the leader, but the requests of a role do not, because they need another port. No
 * election ends that. It sends nothing itself.
 *
 * Invariant: all failed looks had the same term and leader. For example, requests also fail for some seconds after a leader
 * has crashed, but the election begins the count again.
 */
export class LeaderPort {
  readonly #parts: LeaderPortParts;
  #failed: { readonly term: number; readonly looks: number } | undefined;
  #cancel: Cancel = () => {};

  constructor(parts: LeaderPortParts) {
    this.#parts = parts;
  }

  start(): void {
    const { clock } = this.#parts;
    this.#cancel = clock.wakeAt(clock.now() + lookMs, () => {
      this.#look();
      this.start();
    });
  }

  stop(): void {
    this.#cancel();
    this.#failed = undefined;
  }

  warning(): Impaired | undefined {
    const { requests, address } = this.#parts;
    if (this.#failed === undefined || this.#failed.looks < failedLooksMin) return undefined;
    if (this.#failed.term !== this.#failingTerm()) return undefined;
    return {
      code: 'leader-port',
      reason: `${requests} get no response from the leader at ${address() ?? 'its address'}`,
    };
  }

  /** Undefined: requests get through, or this server follows no leader. */
  #failingTerm(): number | undefined {
    const { group, isFailing } = this.#parts;
    if (!isFailing() || group.notReady() !== undefined) return undefined;
    const { id, leader, term } = group.raft.status();
    return leader === undefined || leader === id ? undefined : term;
  }

  #look(): void {
    const { group, logger } = this.#parts;
    const term = this.#failingTerm();
    const before = this.#failed?.term === term ? (this.#failed?.looks ?? 0) : 0;
    this.#failed = term === undefined ? undefined : { term, looks: before + 1 };
    if (this.#failed?.looks !== failedLooksMin) return;

    const hint = `Open this port, or choose another leader: grp raft transfer --group ${group.name}`;
    logger.log('warn', 'raft.leader-port', { group: group.name, problem: this.warning()?.reason ?? '', hint });
  }
}
