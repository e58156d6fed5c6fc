import { defineConfig, setting, type ConfigOf } from '@grp/core';

const mebibyte = 1_048_576;

/** Every timing, count and limit of a group member. */
export const gmsConfig = defineConfig(
  {
    /** Longest message. Use a file or a stream for more. */
    payloadBytesMax: setting(mebibyte, 'bytes', [1, 15 * mebibyte]),
    /** Own messages that the leader has not ordered yet. If it is full, post() returns false. */
    sendQueueBytes: setting(4 * mebibyte, 'bytes', [4_096, 1_024 * mebibyte]),
    /** Own messages on their way to the leader: enough for a round trip. */
    sendWindowBytes: setting(262_144, 'bytes', [4_096, 256 * mebibyte]),
    /** Ordered messages that some member has not received. Beyond this, the leader waits for the slowest member. */
    unstableBytesMax: setting(16 * mebibyte, 'bytes', [65_536, 1_024 * mebibyte]),
    /** How far the leader may be ahead of the majority: about one socket buffer. */
    paceBytes: setting(262_144, 'bytes', [4_096, 256 * mebibyte]),
    /** Bytes after which a member acknowledges, if it sends nothing itself. */
    ackBytes: setting(32_768, 'bytes', [1, 16 * mebibyte]),
    /** Longest delay of an ack. Usually a message carries the ack earlier. */
    ackDelayMs: setting(20, 'ms', [0, 1_000]),
    /**
     * Longest delay before the leader announces stable messages. Usually a message carries the announcement earlier.
     */
    stableDelayMs: setting(50, 'ms', [0, 10_000]),
    /** How often the leader announces the last sequence number, so that members notice missing messages. */
    heartbeatMs: setting(1_000, 'ms', [20, 60_000]),
    /** How long joins and leaves are collected, so that they share one view. */
    gatherMs: setting(10, 'ms', [0, 1_000]),
    /**
     * Replaces gatherMs if another member joined within the last second. So fifty new members need only three views.
     */
    gatherBusyMs: setting(200, 'ms', [0, 10_000]),
    /** How often the proposer of a view asks members that have not responded. */
    flushRetryMs: setting(250, 'ms', [10, 10_000]),
    /** How long a view change may make no progress before another member takes over. */
    flushTimeoutMs: setting(1_500, 'ms', [50, 60_000]),
    /** How long a member may respond to probes without taking part in a view change. Then it is excluded. */
    silentExcludeMs: setting(10_000, 'ms', [200, 600_000]),
    /** How long a slow member may delay all others before the failure detector checks it. */
    slowHintMs: setting(500, 'ms', [10, 60_000]),
    /**
     * How far a member that delays all others may be behind before it is excluded. It then joins again with a new state. A
     * slow leader gets three tenths of this time, and at least 3 s.
     */
    slowExcludeMs: setting(10_000, 'ms', [200, 3_600_000]),
    /** Time before a joining member asks the next seed. */
    joinRetryMs: setting(300, 'ms', [10, 60_000]),
    /** Timeout of join(). It must be enough for a change of leader and for the state. */
    joinTimeoutMs: setting(30_000, 'ms', [100, 3_600_000]),
    /**
     * How long a new group with expect waits before it takes messages, so that an older group first notices that it has
     * lost members.
     */
    openDelayMs: setting(6_000, 'ms', [0, 600_000]),
    /** How often a member looks for another group of the same name. */
    meetMs: setting(1_000, 'ms', [20, 600_000]),
    /** How long survivors wait for lost members before they continue with restarted ones. */
    recoverMs: setting(5_000, 'ms', [100, 3_600_000]),
    /** How long a leave waits for its confirmation. Then the member closes. */
    leaveTimeoutMs: setting(5_000, 'ms', [10, 600_000]),
    /** How long the donor of a state may send nothing before the joining member asks another one. */
    stateTimeoutMs: setting(5_000, 'ms', [50, 600_000]),
    /** Size of one piece of the state. Small pieces do not delay messages. */
    stateChunkBytes: setting(32_768, 'bytes', [1_024, 4 * mebibyte]),
    /** State in flight to one joining member: enough for 60 MB/s on loopback. */
    stateWindowBytes: setting(131_072, 'bytes', [1_024, 64 * mebibyte]),
    /** Joining members to which one member sends the state at the same time. */
    stateDonationsMax: setting(4, 'joiners', [1, 1_024]),
    /** Messages that a joining member stores while it receives the state. If there are more, the join starts again. */
    joinerBytesMax: setting(64 * mebibyte, 'bytes', [65_536, 4_096 * mebibyte]),
    /** Messages of the next view that arrived early. Dropped ones are requested again. */
    holdBackBytesMax: setting(16 * mebibyte, 'bytes', [65_536, 1_024 * mebibyte]),
    /** Messages and state that the links cannot take yet. */
    outboxBytesMax: setting(64 * mebibyte, 'bytes per peer', [65_536, 4_096 * mebibyte]),
    /**
     * Most members. Every member is in every view. With more than a few hundred, the leader has little time for
     * messages.
     */
    membersMax: setting(1_024, 'members', [1, 4_096]),
    /** Former members whose requests are remembered, so that none is delivered twice. */
    goneMax: setting(1_024, 'members', [0, 65_536]),
    /** How long a former member can still ask the others why it was excluded. */
    forgetMs: setting(15_000, 'ms', [100, 3_600_000]),
    /** Calls of multicast() that wait for the delivery. */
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

/** The settings of a group, resolved: see `gmsConfig`. */
export type GmsConfig = ConfigOf<typeof gmsConfig.table>;
