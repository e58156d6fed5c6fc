// Implements `ReplicatedLog`, the interface through which a `KvService` uses Raft, on top of the node's Raft group.
//
// Any server accepts commands. The leader appends them to its log, and a follower forwards them to the leader's Raft
// port. A follower also observes the traffic on its forwarding streams, so that it can tell a client with a slow
// request whether to keep waiting or to try a different server (see `reachesLeader`).
//
// A command's "position" is a log index that was committed before its first attempt. The leader recognizes a retry by
// its request id, but remembers only recent ids. If it does not know the id, and has forgotten ids from after the
// position, the command might be a duplicate, so the leader refuses it.
import { GrpError, type Address, type Clock, type Millis, type StreamEnd, type Streams } from '@grp/core';
import type { Membership } from '@grp/host';
import { forward, replicatedLog, type HostedGroup } from '@grp/host/internal/raft';
import type { KvMember } from '@grp/kv';
import { kvError, skipLevel, type ReplicatedLog } from '@grp/kv/internal';
import { positionInRefusal, summaryOf } from '@grp/raft/internal';

interface KvLogOptions {
  readonly group: HostedGroup;
  readonly clock: Clock;
  /** The node's member list. Undefined if it does not run SWIM. */
  readonly membership: Membership | undefined;
}

/**
 * While a forwarded command is unanswered, a leader that has sent nothing on the forwarding stream for this long is
 * considered unreachable. A leader that is receiving bytes sends at least a keep-alive about every 600 ms.
 */
const leaderSilentMs: Millis = 1_000;

/** The replicated log of the store. Most of its methods are documented in `ReplicatedLog`. */
export class KvLog implements ReplicatedLog {
  readonly #options: KvLogOptions;
  /** Proposes and reads through this server's own Raft instance, without forwarding. */
  readonly #local: ReturnType<typeof replicatedLog>;
  /**
   * Whether this server is the leader, according to the latest role event. It is cached because querying the group
   * would take longer than all the rest of a proposal.
   */
  #isLeader = false;
  /**
   * The most recently forwarded command, until the leader accepts it or refuses its position. It stays set after any
   * other failure, so that `reachesLeader` still requires recent bytes from the leader.
   */
  #unanswered: Promise<Uint8Array> | undefined;
  /** When bytes last arrived on a forwarding stream, and from which server. */
  #lastHeard: { readonly from: Address; readonly at: Millis } | undefined;
  /** When a forwarding stream last broke, and to which server it led. */
  #lastBreak: { readonly to: Address; readonly at: Millis } | undefined;

  constructor(options: KvLogOptions) {
    const { group, clock } = options;
    this.#options = options;
    group.server.wrapClientStreams((streams) =>
      observeStreams(streams, {
        onHeard: (from) => (this.#lastHeard = { from, at: clock.now() }),
        onLost: (to) => (this.#lastBreak = { to, at: clock.now() }),
      }),
    );
    this.#local = replicatedLog(group, { clock, leader: () => group.leaderClientAddress() });
    group.on((event) => {
      if (event.type === 'role') this.#isLeader = event.role === 'leader';
    });
  }

  get leading(): boolean {
    return this.#local.leading;
  }

  get serving(): boolean {
    return this.#local.serving;
  }

  /** Returns the last applied index, for use as a command's position, or 0 if this server is not serving. */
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
   * Whether commands from this server are reaching a leader.
   *
   * Knowing the leader is not enough, because a follower still receives heartbeats if only its outgoing packets are
   * lost. On a forwarding stream, however, the leader sends only in response to the follower, so recent bytes from it
   * prove that both directions work.
   *
   * The exception is a stream that has broken since the command began to wait. If a link drops only large packets, the
   * leader completes the handshake of every new stream, but never receives the command.
   * @param since when the command began to wait
   */
  reachesLeader(since: Millis): boolean {
    if (this.leaderTerm() === undefined) return false;
    if (this.#isLeader || this.#unanswered === undefined) return true;

    const { group, clock } = this.#options;
    const heard = this.#lastHeard;
    if (heard === undefined || clock.now() - heard.at >= leaderSilentMs) return false;
    if (this.#lastBreak?.to === heard.from && this.#lastBreak.at > since) return false;
    return group.servers().some(({ leader, peer }) => leader && peer === heard.from);
  }

  /** Whether this server has quarantined itself, because its replica has diverged from the majority's. */
  differs(): boolean {
    return this.#options.group.server.consistency.check.isAside;
  }

  notReady(): string | undefined {
    return this.#options.group.notReady()?.reason;
  }

  /** Explains why this server's clock cannot be trusted. Undefined if a majority has about the same time. */
  clockDoubt(): string | undefined {
    return this.#options.group.clockDoubt();
  }

  /** Whether this server discarded a damaged end of its log at startup, and so may have lost acknowledged writes. */
  hasDroppedWrites(): boolean {
    return this.#options.group.server.hasDroppedWrites;
  }

  /**
   * A server of 0.10.0 ignores the entry that raises the level of its store, and takes that level only from a snapshot.
   * After the entry alone, it would ignore the skip command, and count other revisions than this server. This
   * server's own level does not show whether the learners have such a snapshot, so each call writes a new one.
   */
  allowSkips(signal: AbortSignal): Promise<boolean> {
    return this.#options.group.server.raiseBySnapshot(skipLevel, signal);
  }

  /** Returns how much the store can grow before it reaches the memory limit of any server. */
  freeBytes(): number {
    const { usedBytes = 0, maxBytes = Infinity } = this.#options.group.server.budget?.status ?? {};
    return maxBytes - usedBytes;
  }

  members(): readonly KvMember[] {
    return membersOf(this.#options);
  }

  async propose(command: Uint8Array, options: Parameters<ReplicatedLog['propose']>[1]): Promise<Uint8Array> {
    // `forwarded` is also undefined if this server does not know the address of any other server yet.
    const forwarded = this.#isLeader ? undefined : forward(this.#options, command, options);
    this.#unanswered = forwarded;
    const response = await (forwarded ?? this.#local.propose(command, options)).catch((cause: unknown) => {
      // If the leader cannot rule out that the command is a duplicate, it refuses it and reports its current position.
      // Translate that into the error that positioned-log.ts in `@grp/kv` expects.
      const position = cause instanceof GrpError ? positionInRefusal(cause.context['reason']) : undefined;
      if (position === undefined) throw cause;
      if (this.#unanswered === forwarded) this.#unanswered = undefined;
      throw kvError('KV_POSITION_TOO_OLD', { context: { position }, cause });
    });
    if (this.#unanswered === forwarded) this.#unanswered = undefined;
    return response;
  }

  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void> {
    return this.#local.readBarrier(options);
  }
}

/** Wraps `streams` so that `onHeard` is called when bytes arrive on an outgoing stream, and `onLost` when it breaks. */
function observeStreams(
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

/**
 * Returns the time within which a live server is expected to have responded to a poll. It is longer for a learner in a
 * large group, because servers other than the leader poll such learners less often.
 */
function pollIntervalMs(isVoter: boolean, serverCount: number): number {
  return isVoter ? 10_000 : 5_000 * Math.max(2, serverCount - 6);
}

/**
 * Lists the servers of the store, in the order of `group.servers()`. If the node runs SWIM, its membership decides
 * which servers are alive. Otherwise, a server is alive if it has responded recently.
 */
function membersOf({ group, membership, clock }: KvLogOptions): readonly KvMember[] {
  const servers = group.servers();
  return servers.map(({ node: name, peer, http, leader, voter, answeredAt }) => {
    const member = membership?.members().find((one) => one.name === name);
    const hasResponded =
      answeredAt !== null && clock.wallMs() - Date.parse(answeredAt) < pollIntervalMs(voter, servers.length);
    const seemsAlive =
      membership === undefined ? hasResponded : member?.status === 'alive' || member?.status === 'suspect';
    const alive = name === group.nodeName || seemsAlive;
    return { name, address: member?.address ?? peer, http: http ?? undefined, alive, leader };
  });
}
