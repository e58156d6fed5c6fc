// Writes the log lines by which an operator follows a `ManagedServer` (managed-server.ts): its changes of role and
// configuration, and its slow followers. A condition that lasts is logged once, when it begins.
import type { Logger } from '@grp/core';
import { roleNews } from '../managed/readiness.ts';
import type { RaftStatus } from '../protocol/machine.ts';
import type { ServerId } from '../protocol/types.ts';
import type { RaftEvent } from '../server/api.ts';

export class ServerReporter {
  readonly #logger: Logger;
  readonly #group: string;
  /** Limits how often role changes are logged. Returns undefined for a change that should not be logged. */
  readonly #countUnloggedRoles = roleNews();
  #slowFollowers: readonly string[] = [];

  constructor(logger: Logger, group: string) {
    this.#logger = logger;
    this.#group = group;
  }

  /** The nodes that were slow at the last call of `noteFollowers`. */
  get slowFollowers(): readonly string[] {
    return this.#slowFollowers;
  }

  noteEvent(event: RaftEvent): void {
    const group = this.#group;
    if (event.type === 'role') {
      const { role, term, leader = '' } = event;
      const repeated = this.#countUnloggedRoles(event);
      if (repeated === undefined) return;
      this.#logger.log('info', 'raft.role', { group, role, term, leader, ...(repeated > 0 && { repeated }) });
    } else if (event.type === 'configuration') {
      const { voters, learners } = event.configuration;
      const servers = { voters: voters.join(' '), learners: learners.join(' ') };
      this.#logger.log('info', 'raft.configuration', { group, index: event.index, ...servers });
    } else if (event.type === 'recovered') this.#logger.log('info', 'raft.recovered', { group });
  }

  noteFollowers(status: RaftStatus | undefined, nodeOf: (id: ServerId) => string): void {
    const followers = Object.entries(status?.followers ?? {});
    const nodes = followers.filter(([, { isSlow }]) => isSlow).map(([id]) => nodeOf(id));
    const hint = 'It stores entries seconds later than the others. Check its network and its disk.';
    for (const follower of nodes) {
      if (!this.#slowFollowers.includes(follower)) {
        this.#logger.log('warn', 'raft.slow-follower', { group: this.#group, follower, hint });
      }
    }
    this.#slowFollowers = nodes;
  }
}
