// Warns when a follower reaches its leader over Raft, but a role's requests to that leader do not get through.
//
// Roles such as dfs and chat use a port of their own, which a firewall may block while Raft's port is open. Raft sees a
// healthy leader, so no election ends the problem, and an operator has to be told. `LeaderPort` sends nothing itself.
// Once a second, it asks the role whether its requests are failing.
import type { Cancel, Clock, Logger, Millis } from '@grp/core';
import type { Impaired } from '../health/codes.ts';
import type { HostedGroup } from './hosted-group.ts';

const checkIntervalMs: Millis = 1_000;
/**
 * The number of failed checks that raises the warning. Counting checks instead of seconds prevents a pause of this
 * process from raising it.
 */
const failedChecksMin = 6;
/**
 * A check is "idle" if this server follows no leader at the time. That happens briefly on a busy host, so up to this
 * many idle checks in a row do not reset the count of failed checks.
 */
const idleChecksMax = 3;

interface LeaderPortParts {
  readonly group: Pick<HostedGroup, 'name' | 'raft' | 'notReady'>;
  /** What the warning calls the requests that need the port, such as `puts`. */
  readonly requests: string;
  /** Whether these requests are currently failing to get through. */
  readonly isFailing: () => boolean;
  /** The leader's address for these requests. */
  readonly address: () => string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The current run of failed checks, all under the same leader. */
interface FailureStreak {
  readonly leader: string;
  readonly address: string;
  readonly checks: number;
  idleChecks: number;
}

/**
 * Counts the checks at which the role's requests were failing. The count starts over when the requests get through or
 * this server follows a different leader. This avoids a false warning after a leader has crashed: requests then also
 * fail for a few seconds, but during that time there is either no leader or a new one.
 */
export class LeaderPort {
  readonly #parts: LeaderPortParts;
  #failed: FailureStreak | undefined;
  #cancel: Cancel = () => {};

  constructor(parts: LeaderPortParts) {
    this.#parts = parts;
  }

  start(): void {
    const { clock } = this.#parts;
    this.#cancel = clock.wakeAt(clock.now() + checkIntervalMs, () => {
      this.#check();
      this.start();
    });
  }

  stop(): void {
    this.#cancel();
    this.#failed = undefined;
  }

  warning(): Impaired | undefined {
    const { requests, isFailing } = this.#parts;
    if (this.#failed === undefined) return undefined;
    const { leader, address, checks } = this.#failed;
    if (checks < failedChecksMin || !isFailing() || (this.#followedLeader() ?? leader) !== leader) return undefined;
    return { code: 'leader-port', reason: `${requests} get no response from the leader at ${address}` };
  }

  /** The leader that this server follows. Undefined if this server leads, knows no leader, or is not ready. */
  #followedLeader(): string | undefined {
    const { group } = this.#parts;
    if (group.notReady() !== undefined) return undefined;
    const { id, leader } = group.raft.status();
    return leader === id ? undefined : leader;
  }

  #check(): void {
    const { group, isFailing, address, logger } = this.#parts;
    if (!isFailing()) {
      this.#failed = undefined;
      return;
    }
    const leader = this.#followedLeader();
    if (leader === undefined) {
      if (this.#failed === undefined) return;
      this.#failed.idleChecks++;
      if (this.#failed.idleChecks > idleChecksMax) this.#failed = undefined;
      return;
    }

    const checks = 1 + (this.#failed?.leader === leader ? this.#failed.checks : 0);
    this.#failed = { leader, address: address() ?? 'its address', checks, idleChecks: 0 };
    if (checks !== failedChecksMin) return;

    const hint = `Open this port, or choose another leader: grp raft transfer --group ${group.name}`;
    logger.log('warn', 'raft.leader-port', { group: group.name, problem: this.warning()?.reason ?? '', hint });
  }
}
