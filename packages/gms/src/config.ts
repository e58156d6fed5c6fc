// The settings of a group member. Their doc comments are published in docs/reference/settings.md, and PROTOCOL.md
// describes the rules that they tune.
import { defineConfig, setting, type ConfigOf } from '@grp/core';

const mebibyte = 1_048_576;

/** The timings and limits of a group member. */
export const gmsConfig = defineConfig(
  {
    /** The maximum size of one message. Use a file or a stream for larger data. */
    payloadBytesMax: setting(mebibyte, 'bytes', [1, 15 * mebibyte]),
    /**
     * The size of the queue for this member's messages that the leader has not ordered yet. While the queue is full,
     * post() returns false and multicast() rejects.
     */
    sendQueueBytes: setting(4 * mebibyte, 'bytes', [4_096, 1_024 * mebibyte]),
    /** How many bytes of this member's messages may be in flight to the leader. It should cover one round trip. */
    sendWindowBytes: setting(262_144, 'bytes', [4_096, 256 * mebibyte]),
    /**
     * How many bytes of ordered messages the leader keeps for members that have not acknowledged them. At this limit,
     * it stops ordering and waits for the slowest member.
     */
    unstableBytesMax: setting(16 * mebibyte, 'bytes', [65_536, 1_024 * mebibyte]),
    /**
     * How many bytes the leader may send before a majority has acknowledged them. The default is about one socket
     * buffer.
     */
    paceBytes: setting(262_144, 'bytes', [4_096, 256 * mebibyte]),
    /** A member acknowledges messages immediately once this many received bytes are unacknowledged. */
    ackBytes: setting(32_768, 'bytes', [1, 16 * mebibyte]),
    /**
     * How long a member may delay an acknowledgement, so that one of its own messages can carry it. There is no delay
     * if a call of multicast() may be waiting for the acknowledgement.
     */
    ackDelayMs: setting(20, 'ms', [0, 1_000]),
    /**
     * How long the leader may delay the announcement that messages are stable (all members have received them), so that
     * the next ordered message can carry it.
     */
    stableDelayMs: setting(50, 'ms', [0, 10_000]),
    /** How often the leader announces the last sequence number, so that members notice missing messages. */
    heartbeatMs: setting(1_000, 'ms', [20, 60_000]),
    /** How long the leader collects joins and leaves before it changes the view, so that they share one view change. */
    gatherMs: setting(10, 'ms', [0, 1_000]),
    /**
     * Replaces gatherMs if another member joined within the last second, so that a burst of joins causes few view
     * changes. With the default, fifty members that start together need about three view changes.
     */
    gatherBusyMs: setting(200, 'ms', [0, 10_000]),
    /** How often the member that proposes a new view repeats its request to members that have not responded. */
    flushRetryMs: setting(250, 'ms', [10, 10_000]),
    /** How long a view change may make no progress before another member takes over. */
    flushTimeoutMs: setting(1_500, 'ms', [50, 60_000]),
    /**
     * How long a view change waits for a member that does not respond to it, although the failure detector does not
     * suspect that member. After this time, the member is excluded.
     */
    silentExcludeMs: setting(10_000, 'ms', [200, 600_000]),
    /** How long a slow member may delay all others before the failure detector checks it. */
    slowHintMs: setting(500, 'ms', [10, 60_000]),
    /**
     * How long a slow member may lag behind and delay all others before it is excluded. It then joins again and
     * receives the current state. If the leader is slow, the other members watch it for three tenths of this time, but
     * for at least 3 s, before they try to replace it.
     */
    slowExcludeMs: setting(10_000, 'ms', [200, 3_600_000]),
    /** How long a joining member waits before it asks the seeds again. */
    joinRetryMs: setting(300, 'ms', [10, 60_000]),
    /**
     * The default timeout of join(). It must be long enough for a change of leader and for the transfer of the state.
     */
    joinTimeoutMs: setting(30_000, 'ms', [100, 3_600_000]),
    /**
     * How long a group waits before it accepts messages, once it has the number of members that the option expect asks
     * for. If these members came from an older group, this gives that group time to notice that it has lost them.
     */
    openDelayMs: setting(6_000, 'ms', [0, 600_000]),
    /**
     * How often a member looks for another group of the same name. A group that was created without seeds holds its
     * receipts for three times as long, so that a running group can find it first.
     */
    meetMs: setting(1_000, 'ms', [20, 600_000]),
    /**
     * The default timeout of leave(). If the others have not confirmed the leave by then, the member ends anyway,
     * within one more second.
     */
    leaveTimeoutMs: setting(5_000, 'ms', [10, 600_000]),
    /**
     * How long a joining member waits for the next chunk of the state before it asks a different member for the state.
     */
    stateTimeoutMs: setting(5_000, 'ms', [50, 600_000]),
    /**
     * The maximum size of the chunks in which the state is sent. Small chunks avoid delaying messages on the same link.
     */
    stateChunkBytes: setting(32_768, 'bytes', [1_024, 4 * mebibyte]),
    /** How many bytes of the state may be in flight to one joining member. The default allows 60 MB/s on loopback. */
    stateWindowBytes: setting(131_072, 'bytes', [1_024, 64 * mebibyte]),
    /** The maximum number of joining members to which one member sends the state concurrently. */
    stateDonationsMax: setting(4, 'joiners', [1, 1_024]),
    /**
     * How many bytes of messages a joining member buffers while it receives the state. If more arrive, the join starts
     * again.
     */
    joinerBytesMax: setting(64 * mebibyte, 'bytes', [65_536, 4_096 * mebibyte]),
    /**
     * How many bytes of messages a member buffers for a view that it has not installed yet. Further messages are
     * dropped, and requested again later.
     */
    holdBackBytesMax: setting(16 * mebibyte, 'bytes', [65_536, 1_024 * mebibyte]),
    /**
     * How many bytes may wait for one peer while its link is full. Beyond this limit, they are all dropped, as if the
     * link had been reset.
     */
    outboxBytesMax: setting(64 * mebibyte, 'bytes per peer', [65_536, 4_096 * mebibyte]),
    /**
     * The maximum number of members. With more than a few hundred, the leader has little time left for ordering
     * messages.
     */
    membersMax: setting(1_024, 'members', [1, 4_096]),
    /**
     * How many former members the group keeps track of. It remembers which of their messages it has delivered, which
     * prevents duplicates when such a member returns and sends its messages again.
     */
    goneMax: setting(1_024, 'members', [0, 65_536]),
    /**
     * How long a member keeps its link to a former member, so that the former member can still learn of its exclusion.
     */
    forgetMs: setting(15_000, 'ms', [100, 3_600_000]),
    /** How many calls of multicast() may wait for their receipts concurrently. Further calls reject with GMS_BUSY. */
    pendingMax: setting(65_536, 'multicasts', [1, 16 * mebibyte]),
  },
  [
    ['sendWindowBytes must not exceed sendQueueBytes', (c) => c.sendWindowBytes <= c.sendQueueBytes],
    ['ackBytes must be at most a quarter of paceBytes', (c) => c.ackBytes * 4 <= c.paceBytes],
    ['paceBytes must not exceed unstableBytesMax', (c) => c.paceBytes <= c.unstableBytesMax],
    ['stateChunkBytes must not exceed stateWindowBytes', (c) => c.stateChunkBytes <= c.stateWindowBytes],
    ['slowHintMs must be less than slowExcludeMs', (c) => c.slowHintMs < c.slowExcludeMs],
    ['flushRetryMs must be less than flushTimeoutMs', (c) => c.flushRetryMs < c.flushTimeoutMs],
  ],
);

/** The settings of a group member, with the defaults filled in. See `gmsConfig`. */
export type GmsConfig = ConfigOf<typeof gmsConfig.table>;
