// Detects, on a follower, that clients cannot reach the leader's chat port, so that the node can warn its operator.
//
// A follower redirects clients that want to change something to the leader, where each should add an entry to the log.
// If clients keep coming back while the log does not grow, they are evidently not getting through. The follower cannot
// simply probe the port itself, because a firewall may open it to clients only.
import type { ReplicatedLog } from '@grp/chat';
import { GrpError, type Clock, type Millis } from '@grp/core';
import type { RoleContext } from '@grp/host';
import { LeaderPort, type HostedGroup } from '@grp/host/internal/raft';

/**
 * A warning needs this many redirects, spread over at least `spanMinMs`. Fewer could come from one person whose client
 * does not follow redirects.
 */
const redirectsMin = 5;
const spanMinMs: Millis = 2_000;
/** The count is dropped after this long without a redirect, since nothing shows that the port is still unreachable. */
const rememberedMs: Millis = 60_000;

/** Counts the clients that a follower has redirected to the leader since the log last grew. */
export class Redirects {
  readonly #clock: Clock;
  readonly #lastIndex: () => number;
  /** The redirects that happened while the log's last index was `index`. */
  #streak: { readonly index: number; readonly firstAt: Millis; lastAt: Millis; count: number } | undefined;

  constructor(clock: Clock, lastIndex: () => number) {
    this.#clock = clock;
    this.#lastIndex = lastIndex;
  }

  /**
   * Wraps `propose` so that its redirects are counted. The server's own commands, which have no signal, are ignored.
   */
  counting(propose: ReplicatedLog['propose']): ReplicatedLog['propose'] {
    return (command, options) => {
      const proposed = propose(command, options);
      if (options.signal !== undefined) proposed.catch((cause: unknown) => this.#note(cause));
      return proposed;
    };
  }

  /** Whether enough redirects have had no effect on the log to suggest that the leader's port is unreachable. */
  get areInVain(): boolean {
    const streak = this.#current();
    return streak !== undefined && streak.count >= redirectsMin && streak.lastAt - streak.firstAt >= spanMinMs;
  }

  /** Returns the streak, unless the log has grown since or its last redirect was too long ago. */
  #current() {
    const streak = this.#streak;
    const isCurrent = streak !== undefined && this.#clock.now() - streak.lastAt < rememberedMs;
    return isCurrent && streak.index === this.#lastIndex() ? streak : undefined;
  }

  #note(cause: unknown): void {
    if (!(cause instanceof GrpError) || cause.code !== 'RAFT_NOT_LEADER') return;
    const now = this.#clock.now();
    this.#streak = this.#current() ?? { index: this.#lastIndex(), firstAt: now, lastAt: now, count: 0 };
    this.#streak.lastAt = now;
    this.#streak.count++;
  }
}

/** Replaces `log.propose` with a version that counts redirects. Returns the `LeaderPort` that raises the warning. */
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
