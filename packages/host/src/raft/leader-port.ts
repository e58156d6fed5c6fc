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
 * Invariant: it counts only looks at which this server followed the same leader, and no request got through in between. For
 * example, requests also fail for some seconds after a leader has crashed, but then no server leads, or another one.
 */
export class LeaderPort {
  readonly #parts: LeaderPortParts;
  #failed: { readonly leader: string; readonly looks: number } | undefined;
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
    const { requests, address, isFailing } = this.#parts;
    if (this.#failed === undefined || this.#failed.looks < failedLooksMin) return undefined;
    if (!isFailing() || this.#failed.leader !== this.#followed()) return undefined;
    return {
      code: 'leader-port',
      reason: `${requests} get no response from the leader at ${address() ?? 'its address'}`,
    };
  }

  /** Undefined: this server leads, knows no leader, or is not ready. */
  #followed(): string | undefined {
    const { group } = this.#parts;
    if (group.notReady() !== undefined) return undefined;
    const { id, leader } = group.raft.status();
    return leader === id ? undefined : leader;
  }

  #look(): void {
    const { group, isFailing, logger } = this.#parts;
    if (!isFailing()) return void (this.#failed = undefined);
    // A busy server loses its leader for moments. That must not end the warning.
    const leader = this.#followed();
    if (leader === undefined) return;

    const looks = 1 + (this.#failed?.leader === leader ? this.#failed.looks : 0);
    this.#failed = { leader, looks };
    if (looks !== failedLooksMin) return;

    const hint = `Open this port, or choose another leader: grp raft transfer --group ${group.name}`;
    logger.log('warn', 'raft.leader-port', { group: group.name, problem: this.warning()?.reason ?? '', hint });
  }
}
