import type { ReplicatedLog } from '@grp/chat';
import { GrpError, type Clock, type Millis } from '@grp/core';
import type { RoleContext } from '@grp/host';
import { LeaderPort, type HostedGroup } from '@grp/host/raft';

/** Fewer can come from a person with a client that does not follow to the leader. */
const redirectsMin = 5;
const spanMinMs: Millis = 2_000;
/** Without clients, nothing tells whether the port is still closed. */
const rememberedMs: Millis = 60_000;

/**
 * Counts the clients that a follower sends to the leader. Each of them should add an entry to the log. If they keep coming back
 * and the log does not grow, they do not reach the leader. A server cannot try that itself: the port may be open only to clients.
 */
export class Redirects {
  readonly #clock: Clock;
  readonly #lastIndex: () => number;
  /** Those since the last entry. */
  #vain: { readonly index: number; readonly firstAt: Millis; lastAt: Millis; count: number } | undefined;

  constructor(clock: Clock, lastIndex: () => number) {
    this.#clock = clock;
    this.#lastIndex = lastIndex;
  }

  /** The same function, which also counts. Only the commands of clients have a signal. */
  counting(propose: ReplicatedLog['propose']): ReplicatedLog['propose'] {
    return (command, options) => {
      const proposed = propose(command, options);
      if (options.signal !== undefined) proposed.catch((cause: unknown) => this.#note(cause));
      return proposed;
    };
  }

  get areInVain(): boolean {
    const vain = this.#current();
    return vain !== undefined && vain.count >= redirectsMin && vain.lastAt - vain.firstAt >= spanMinMs;
  }

  #current() {
    const vain = this.#vain;
    const isCurrent = vain !== undefined && this.#clock.now() - vain.lastAt < rememberedMs;
    return isCurrent && vain.index === this.#lastIndex() ? vain : undefined;
  }

  #note(cause: unknown): void {
    if (!(cause instanceof GrpError) || cause.code !== 'RAFT_NOT_LEADER') return;
    const now = this.#clock.now();
    this.#vain = this.#current() ?? { index: this.#lastIndex(), firstAt: now, lastAt: now, count: 0 };
    this.#vain.lastAt = now;
    this.#vain.count++;
  }
}

/** Has `log` count the clients that it sends to the leader. The result warns if they do not arrive. */
export function watchRedirects(
  { clock, logger }: Pick<RoleContext, 'clock' | 'logger'>,
  group: HostedGroup,
  log: { propose: ReplicatedLog['propose'] },
): LeaderPort {
  const redirects = new Redirects(clock, () => (group.serving ? group.raft.status().lastIndex : 0));
  log.propose = redirects.counting(log.propose);
  const address = (): string | undefined => group.leaderClientAddress();
  return new LeaderPort({ group, requests: 'clients', isFailing: () => redirects.areInVain, address, clock, logger });
}
