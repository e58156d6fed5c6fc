import { GrpError, nodeOfServer, type Address, type Clock, type Random, type Streams } from '@grp/core';
import type { Membership } from '@grp/host';
import { overloaded, replicatedLog, type GroupLevel, type HostedGroup } from '@grp/host/raft';
import type { KvMember, ReplicatedLog } from '@grp/kv';
import { RaftClient } from '@grp/raft';

interface KvLogOptions {
  readonly group: HostedGroup;
  /** The streams of the raft port, encrypted if the cluster has a key. */
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random: Random;
  readonly membership: Membership | undefined;
  readonly level: GroupLevel;
}

/** Time for one attempt. The store then repeats the command itself. */
const attemptMs = 2_000;

/** The log of the store. It accepts commands on every server; followers send them to the leader. */
export class KvLog implements ReplicatedLog {
  readonly #options: KvLogOptions;
  readonly #own: ReturnType<typeof replicatedLog>;
  /**
   * Whether this server led at the last event. Asking the group each time would take longer than the rest of a
   * proposal.
   */
  #leads = false;
  #forwarding: { readonly client: RaftClient; readonly group: string; readonly servers: string } | undefined;

  constructor(options: KvLogOptions) {
    const { group, clock } = options;
    this.#options = options;
    this.#own = replicatedLog(group, { clock, leader: () => group.leaderClientAddress() });
    group.on((event) => {
      if (event.type === 'role') this.#leads = event.role === 'leader';
    });
  }

  get leading(): boolean {
    return this.#own.leading;
  }

  get serving(): boolean {
    return this.#own.serving;
  }

  leaderTerm(): number | undefined {
    if (!this.serving) return undefined;
    const { leader, term } = this.#options.group.raft.status();
    return leader === undefined ? undefined : term;
  }

  differs(): boolean {
    return this.#options.group.overseer.check.isAside;
  }

  notReady(): string | undefined {
    return this.#options.group.notReady()?.reason;
  }

  async raiseLevel(level: number): Promise<string | undefined> {
    return (await this.#options.level.raise(level))?.problem;
  }

  clockDoubt(): string | undefined {
    return this.#options.group.clockDoubt();
  }

  hasDroppedWrites(): boolean {
    return this.#options.group.hasDroppedWrites;
  }

  freeBytes(): number {
    const { usedBytes = 0, maxBytes = Infinity } = this.#options.group.budget?.status ?? {};
    return maxBytes - usedBytes;
  }

  members(): readonly KvMember[] {
    return membersOf(this.#options);
  }

  async propose(command: Uint8Array, options: Parameters<ReplicatedLog['propose']>[1]): Promise<Uint8Array> {
    const client = this.#leads ? undefined : this.#client();
    if (client === undefined) return this.#own.propose(command, options);
    try {
      // The store's requests have their own ids, so they need no session.
      const timeoutMs = Math.min(options.timeoutMs ?? attemptMs, attemptMs);
      return await client.propose(command, { ...options, session: 'none', timeoutMs });
    } catch (cause) {
      throw cause instanceof GrpError && cause.code === 'RAFT_OVERLOADED' ? overloaded(cause) : cause;
    }
  }

  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void> {
    return this.#own.readBarrier(options);
  }

  close(): void {
    void this.#forwarding?.client.close();
    this.#forwarding = undefined;
  }

  /** Undefined: this server does not know the others yet. */
  #client(): RaftClient | undefined {
    const { group, streams, clock, random } = this.#options;
    const others = group.servers().filter(({ id }) => id !== group.nodeName);
    if (others.length === 0) return undefined;
    const servers = others.map(({ peer }) => peer as Address);
    const key = servers.toSorted().join(' ');
    const known = this.#forwarding;
    if (known?.group === group.wireName && known.servers === key) return known.client;
    // Unanswered commands of the old client end as unknown and are sent again.
    void known?.client.close();
    const client = new RaftClient({ streams, clock, random }, { servers, group: group.wireName, label: group.label });
    this.#forwarding = { client, group: group.wireName, servers: key };
    return client;
  }
}

/** Without swim, a server is asked at least this often. */
const answerMs = 10_000;

/** All servers of the store. Swim notices who is gone; without it, the last answer tells. */
function membersOf({
  group,
  membership,
  clock,
}: Pick<KvLogOptions, 'group' | 'membership' | 'clock'>): readonly KvMember[] {
  return group.servers().map(({ id, peer, http, leader, answeredAt }) => {
    const name = nodeOfServer(id);
    const member = membership?.members().find((one) => one.name === name);
    const hasAnswered = answeredAt !== null && clock.wallMs() - Date.parse(answeredAt) < answerMs;
    const isThere = membership === undefined ? hasAnswered : member?.status === 'alive' || member?.status === 'suspect';
    const alive = id === group.nodeName || isThere;
    return { name, address: member?.address ?? peer, http: http ?? undefined, alive, leader };
  });
}
