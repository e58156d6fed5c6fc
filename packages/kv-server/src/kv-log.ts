import { GrpError, type Address, type Clock, type Millis, type Random, type StreamEnd, type Streams } from '@grp/core';
import type { Membership } from '@grp/host';
import { Forwarding, replicatedLog, type GroupLevel, type HostedGroup } from '@grp/host/raft';
import { kvError, type KvMember, type ReplicatedLog } from '@grp/kv';
import { positionInRefusal, summaryOf } from '@grp/raft/internal';

interface KvLogOptions {
  readonly group: HostedGroup;
  /** The streams of the raft port, encrypted if the cluster has a key. */
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random: Random;
  readonly membership: Membership | undefined;
  readonly level: GroupLevel;
}

/** A leader that receives a follower's bytes responds about every 600 ms, at least with a keep-alive. */
const leaderSilentMs: Millis = 1_000;

/** The log of the store. It accepts commands on every server; followers send them to the leader. */
export class KvLog implements ReplicatedLog {
  readonly levels: NonNullable<ReplicatedLog['levels']>;
  readonly #options: KvLogOptions;
  readonly #own: ReturnType<typeof replicatedLog>;
  /**
   * Whether this server led at the last event. Asking the group each time would take longer than the rest of a
   * proposal.
   */
  #leads = false;
  readonly #forwarding: Forwarding;
  /** The newest forwarded command, until it succeeds. */
  #unanswered: Promise<Uint8Array> | undefined;
  /** The last bytes that have arrived on a stream for forwarded commands. */
  #heard: { readonly from: Address; readonly at: Millis } | undefined;
  /** The last time that such a stream broke. */
  #lost: { readonly to: Address; readonly at: Millis } | undefined;

  constructor(options: KvLogOptions) {
    const { group, clock, level } = options;
    this.levels = {
      risen: () => level.required,
      // The store's snapshots have no level, so after a restore only the mark of the directory tells it.
      obtain: async (wanted) =>
        level.required >= wanted ? level.follow(wanted) : (await level.obtain(wanted)) === undefined,
    };
    this.#options = options;
    const streams = reporting(options.streams, {
      onHeard: (from) => (this.#heard = { from, at: clock.now() }),
      onLost: (to) => (this.#lost = { to, at: clock.now() }),
    });
    this.#forwarding = new Forwarding({ ...options, streams });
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

  position(): number {
    const { group } = this.#options;
    const summary = group.serving ? summaryOf(group.raft) : undefined;
    return summary?.appliedIndex ?? 0;
  }

  leaderTerm(): number | undefined {
    if (!this.serving) return undefined;
    const { leader, term } = this.#options.group.raft.status();
    return leader === undefined ? undefined : term;
  }

  /**
   * Whether commands get to a leader. To know one is not enough: behind a one-way cut, a follower still hears heartbeats.
   * But on the stream for forwarded commands, the leader only responds, so its bytes prove both directions.
   *
   * They prove nothing for a command that has waited `since` before a stream broke. If a line drops only large packets, the
   * leader greets each new stream, and never gets the command.
   */
  reachesLeader(since: Millis): boolean {
    if (this.leaderTerm() === undefined) return false;
    if (this.#leads || this.#unanswered === undefined) return true;

    const { group, clock } = this.#options;
    const heard = this.#heard;
    if (heard === undefined || clock.now() - heard.at >= leaderSilentMs) return false;
    if (this.#lost?.to === heard.from && this.#lost.at > since) return false;
    return group.servers().some(({ leader, peer }) => leader && peer === heard.from);
  }

  differs(): boolean {
    return this.#options.group.consistency.check.isAside;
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
    const forwarded = this.#leads ? undefined : this.#forwarding.propose(command, options);
    this.#unanswered = forwarded;
    const response = await (forwarded ?? this.#own.propose(command, options)).catch((cause: unknown) => {
      const position = cause instanceof GrpError ? positionInRefusal(cause.context['reason']) : undefined;
      if (position === undefined) throw cause;
      if (this.#unanswered === forwarded) this.#unanswered = undefined;
      throw kvError('KV_POSITION_TOO_OLD', { context: { position }, cause });
    });
    if (this.#unanswered === forwarded) this.#unanswered = undefined;
    return response;
  }

  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void> {
    return this.#own.readBarrier(options);
  }

  close(): void {
    this.#forwarding.close();
  }
}

/** The same streams. `onHeard` is called when bytes arrive on an outgoing one, and `onLost` when one breaks. */
function reporting(
  streams: Streams,
  { onHeard, onLost }: Record<'onHeard' | 'onLost', (peer: Address) => void>,
): Streams {
  return {
    get self() {
      return streams.self;
    },
    dial(to, handlers, options) {
      const onData = (bytes: Uint8Array): void => {
        onHeard(to);
        handlers.onData?.(bytes);
      };
      const onPartialRecord = (byteCount: number): void => {
        onHeard(to);
        handlers.onPartialRecord?.(byteCount);
      };
      const onClose = (reason: StreamEnd): void => {
        if (reason !== 'ended') onLost(to);
        handlers.onClose?.(reason);
      };
      return streams.dial(to, { ...handlers, onData, onPartialRecord, onClose }, options);
    },
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
  };
}

/** Without swim, a server is asked at least this often. The learners of a large group ask each other less often. */
function pollIntervalMs(isVoter: boolean, serverCount: number): number {
  return isVoter ? 10_000 : 5_000 * Math.max(2, serverCount - 6);
}

/** All servers of the store. Swim notices who is gone; without it, the time of the last response decides. */
function membersOf({
  group,
  membership,
  clock,
}: Pick<KvLogOptions, 'group' | 'membership' | 'clock'>): readonly KvMember[] {
  const servers = group.servers();
  return servers.map(({ node: name, peer, http, leader, voter, answeredAt }) => {
    const member = membership?.members().find((one) => one.name === name);
    const hasResponded =
      answeredAt !== null && clock.wallMs() - Date.parse(answeredAt) < pollIntervalMs(voter, servers.length);
    const isThere =
      membership === undefined ? hasResponded : member?.status === 'alive' || member?.status === 'suspect';
    const alive = name === group.nodeName || isThere;
    return { name, address: member?.address ?? peer, http: http ?? undefined, alive, leader };
  });
}
