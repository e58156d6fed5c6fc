import { defineConfig, flag, fractional, setting, type ConfigOf } from '@grp/core';

const settings = defineConfig(
  {
    /**
     * Time between the leader's heartbeats: three within electionTimeoutMs, and half as many if nobody uses the group.
     */
    heartbeatMs: setting(60, 'ms', [1, 60_000]),
    /**
     * How long a follower hears nothing from the leader before it starts an election. Longer than a garbage collection.
     */
    electionTimeoutMs: setting(180, 'ms', [5, 600_000]),
    /**
     * Extra election timeout while the follower's connection to the leader is open, because then the leader is only
     * busy.
     */
    leaderPatienceMs: setting(220, 'ms', [0, 600_000]),
    /** Extra election timeout for each rank of a follower, so that usually only one starts an election. */
    electionStaggerMs: setting(40, 'ms', [0, 60_000]),
    /** Random extra election timeout, in case followers disagree about their ranks. */
    electionJitterMs: setting(20, 'ms', [0, 600_000]),
    /**
     * How long the leader waits for new entries before it sends a new commit index without entries. Clients do not wait
     * for this.
     */
    commitNewsMs: setting(2, 'ms', [0, 1_000]),
    /** How long a leader may hear from no majority before it steps down (Ongaro 2014, §6.2). */
    quorumTimeoutMs: setting(400, 'ms', [5, 600_000]),
    /** Largest difference in the speed of clocks. Leases end earlier by this share. */
    clockDriftMax: fractional(0.1, 'share', [0, 0.9]),
    /** How long a leader's disk may not respond before it hands over the leadership. */
    storageStallMs: setting(500, 'ms', [5, 600_000]),
    /** Timeout of a leadership transfer. One that takes longer is cancelled. */
    transferTimeoutMs: setting(300, 'ms', [5, 600_000]),
    /** How long a server of higher priority must be up to date before it takes over. */
    takeoverStableMs: setting(2_000, 'ms', [0, 3_600_000]),
    /** How often a server that lost part of its log asks the others. */
    recoveryIntervalMs: setting(100, 'ms', [5, 600_000]),
    /** Bytes of entries in one message. A longer entry is sent alone. */
    appendBytesMax: setting(262_144, 'bytes', [1, 16_777_216]),
    /** Messages to one follower that it has not responded to yet. */
    inflightMax: setting(256, 'messages', [1, 65_536]),
    /** Bytes that one follower has not responded to yet: enough for a fast network with a round trip of 60 ms. */
    inflightBytesMax: setting(8_388_608, 'bytes', [1, 1_073_741_824]),
    /** Proposals that are not committed yet. More are refused. */
    uncommittedBytesMax: setting(33_554_432, 'bytes', [1, 1_073_741_824]),
    /** Reads that wait. More are refused. */
    readsMax: setting(65_536, 'reads', [1, 1_048_576]),
    /** Committed entries that the state machine is still applying. */
    applyBytesMax: setting(4_194_304, 'bytes', [1, 1_073_741_824]),
    /** Recent entries kept in memory for followers that are slightly behind. */
    cacheBytesMax: setting(16_777_216, 'bytes', [0, 4_294_967_296]),
    /** The data that this server holds at most, in all its states. 0: calculated from its heap and its memory. */
    memoryBudgetBytes: setting(0, 'bytes', [0, 1_099_511_627_776]),
    /** The highest format level to which the group may rise, so that a downgrade stays possible. 0: no limit. */
    formatLevelMax: setting(0, 'count', [0, 255]),
    /**
     * Entries between two snapshots. They must also have half the size of the last snapshot. A restart replays them.
     */
    snapshotEntries: setting(100_000, 'entries', [1, 1_000_000_000]),
    /**
     * Bytes of entries after which a snapshot is taken, even before snapshotEntries. They too must have half the size
     * of the last snapshot.
     */
    snapshotBytes: setting(134_217_728, 'bytes', [1, 1_099_511_627_776]),
    /** Entries kept before a snapshot, so that a follower that was away for seconds needs no snapshot. */
    trailingEntries: setting(10_000, 'entries', [0, 1_000_000_000]),
    /**
     * Bytes of entries kept before a snapshot, calculated with the average size of the entries since the last snapshot.
     */
    trailingBytes: setting(33_554_432, 'bytes', [0, 1_099_511_627_776]),
    /** Size of one piece of a snapshot. The next one is sent after the response. */
    chunkBytes: setting(524_288, 'bytes', [1, 16_777_216]),
    /** Most entries that a learner may lack when it becomes a voter (§6). */
    caughtUpEntries: setting(1_000, 'entries', [0, 1_000_000_000]),
    /**
     * Whether a server asks before an election if it could win, so that it does not disturb a working leader (Ongaro
     * 2014, §9.6).
     */
    preVote: flag(true),
    /** Whether a leader without a majority steps down, so that its clients look for another one. */
    checkQuorum: flag(true),
    /** Whether the server with the highest priority leads, of those that are up to date; if equal, the highest id. */
    priorityElections: flag(true),
  },
  [
    ['heartbeatMs must be at most a third of electionTimeoutMs', (c) => c.heartbeatMs * 3 <= c.electionTimeoutMs],
    ['quorumTimeoutMs must be at least electionTimeoutMs', (c) => c.quorumTimeoutMs >= c.electionTimeoutMs],
    ['appendBytesMax must be at most inflightBytesMax', (c) => c.appendBytesMax <= c.inflightBytesMax],
  ],
);

/**
 * All settings of a server. The defaults are those of the preset `lan`; `raftPresets` has the others. If only
 * `electionTimeoutMs` is given, `heartbeatMs` is at most a third of it.
 */
export const raftConfig: typeof settings = {
  ...settings,
  resolve(given = {}) {
    const { electionTimeoutMs, heartbeatMs } = given;
    if (heartbeatMs !== undefined || !Number.isInteger(electionTimeoutMs)) return settings.resolve(given);
    const third = Math.max(1, Math.floor(Number(electionTimeoutMs) / 3));
    return settings.resolve({ ...given, heartbeatMs: Math.min(settings.defaults.heartbeatMs, third) });
  },
};

/** The settings of a server, resolved: see `raftConfig`. */
export type RaftConfig = ConfigOf<typeof raftConfig.table>;
/** The name of a set of timings: see `raftPresets`. */
export type RaftPreset = 'lan' | 'wan';

/**
 * Timings by distance. `lan`: one data centre; a failed leader is replaced after about 220 ms. `wan`: round trips of up
 * to 150 ms.
 */
export const raftPresets: Readonly<Record<RaftPreset, Partial<RaftConfig>>> = {
  lan: {},
  wan: {
    heartbeatMs: 150,
    electionTimeoutMs: 1_200,
    leaderPatienceMs: 0,
    electionStaggerMs: 350,
    electionJitterMs: 100,
    quorumTimeoutMs: 2_400,
    storageStallMs: 1_000,
    transferTimeoutMs: 1_500,
    takeoverStableMs: 10_000,
    recoveryIntervalMs: 500,
  },
};
