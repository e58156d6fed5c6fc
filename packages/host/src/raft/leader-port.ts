import type { Cancel, Clock, Logger, Millis } from '@grp/core';
import type { Impaired } from '../health/codes.ts';
import type { HostedGroup } from './hosted-group.ts';

const checkIntervalMs: Millis = 1_000;
/** Checks are counted, not seconds, so that a pause of this process is no reason. */
const failedChecksMin = 6;
/** On a busy host, a follower loses its leader for moments. So many checks in a row without it change nothing. */
const idleChecksMax = 3;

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

interface Failed {
  readonly leader: string;
  readonly address: string;
  readonly checks: number;
  idleChecks: number;
}

/**
 * Notices on a follower that Raft reaches the leader, but the requests of a role do not, because they need another port. No
 * election ends that. It sends nothing itself.
 *
 * Invariant: it counts only checks at which this server followed the same leader, and no request got through in between. For
 * example, requests also fail for some seconds after a leader has crashed, but then no server leads, or another one.
 */
export class LeaderPort {
  readonly #parts: LeaderPortParts;
  #failed: Failed | undefined;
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
    if (checks < failedChecksMin || !isFailing() || (this.#followed() ?? leader) !== leader) return undefined;
    return { code: 'leader-port', reason: `${requests} get no response from the leader at ${address}` };
  }

  /** Undefined: this server leads, knows no leader, or is not ready. */
  #followed(): string | undefined {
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
    const leader = this.#followed();
    if (leader === undefined) {
      if (this.#failed !== undefined && ++this.#failed.idleChecks > idleChecksMax) this.#failed = undefined;
      return;
    }

    const checks = 1 + (this.#failed?.leader === leader ? this.#failed.checks : 0);
    this.#failed = { leader, address: address() ?? 'its address', checks, idleChecks: 0 };
    if (checks !== failedChecksMin) return;

    const hint = `Open this port, or choose another leader: grp raft transfer --group ${group.name}`;
    logger.log('warn', 'raft.leader-port', { group: group.name, problem: this.warning()?.reason ?? '', hint });
  }
}
