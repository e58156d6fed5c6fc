// The settings of a Raft server: their defaults and bounds, the constraints between them, and the presets `lan` and
// `wan`.
//
// The doc comment of each setting is published in docs/reference/settings.md and, at run time, as the setting's
// `reason`. "Ongaro 2014" is the dissertation "Consensus: Bridging Theory and Practice".
import { defineConfig, flag, fractional, setting, type ConfigOf } from '@grp/core';

const settings = defineConfig(
  {
    /**
     * The interval between the leader's heartbeats. It must be at most a third of electionTimeoutMs. While the group is
     * idle, the leader may send heartbeats half as often.
     */
    heartbeatMs: setting(60, 'ms', [1, 60_000]),
    /**
     * How long a follower waits without hearing from the leader before it starts an election. It should be longer than
     * a garbage collection pause.
     */
    electionTimeoutMs: setting(180, 'ms', [5, 600_000]),
    /**
     * Added to the election timeout while the follower's connection to the leader is open, because the leader is then
     * probably just busy.
     */
    leaderPatienceMs: setting(700, 'ms', [0, 600_000]),
    /**
     * Added to a follower's election timeout for each server that ranks above it as the next leader, so that usually
     * only one follower starts an election.
     */
    electionStaggerMs: setting(40, 'ms', [0, 60_000]),
    /**
     * The maximum random time that is added to the election timeout, to break ties when followers disagree about their
     * ranks.
     */
    electionJitterMs: setting(20, 'ms', [0, 600_000]),
    /**
     * How long the leader waits for new entries to carry a new commit index to the followers, before it sends the index
     * on its own. This does not delay responses to clients.
     */
    commitNewsMs: setting(2, 'ms', [0, 1_000]),
    /** A leader steps down if it has not heard from a majority for this long (Ongaro 2014, §6.2). */
    quorumTimeoutMs: setting(900, 'ms', [5, 600_000]),
    /**
     * The largest expected difference between the speeds of the servers' clocks, as a fraction. The leader's lease is
     * shortened by this fraction.
     */
    clockDriftMax: fractional(0.1, 'share', [0, 0.9]),
    /** A leader hands over the leadership if its disk does not respond for this long. */
    storageStallMs: setting(500, 'ms', [5, 600_000]),
    /** A leadership transfer is cancelled if it takes longer than this. */
    transferTimeoutMs: setting(300, 'ms', [5, 600_000]),
    /** How long a server with a higher priority must have been up to date before the leader hands over to it. */
    takeoverStableMs: setting(2_000, 'ms', [0, 3_600_000]),
    /** The interval at which a server that has lost part of its log repeats its recovery request to the others. */
    recoveryIntervalMs: setting(100, 'ms', [5, 600_000]),
    /** The maximum total size of the entries in one message. An entry that is larger than this is sent alone. */
    appendBytesMax: setting(262_144, 'bytes', [1, 16_777_216]),
    /** The maximum number of unacknowledged messages in flight to one follower. */
    inflightMax: setting(256, 'messages', [1, 65_536]),
    /**
     * The maximum number of unacknowledged bytes in flight to one follower. The default is enough for a fast network
     * with a round trip of 60 ms.
     */
    inflightBytesMax: setting(8_388_608, 'bytes', [1, 1_073_741_824]),
    /** The leader refuses new proposals while its uncommitted ones add up to this size. */
    uncommittedBytesMax: setting(33_554_432, 'bytes', [1, 1_073_741_824]),
    /** The maximum number of linearizable reads that may be pending on one server. Further reads are refused. */
    readsMax: setting(65_536, 'reads', [1, 1_048_576]),
    /**
     * The maximum total size of the committed entries that the state machine has been given and has not finished
     * applying.
     */
    applyBytesMax: setting(4_194_304, 'bytes', [1, 1_073_741_824]),
    /** The total size of the recent entries that are kept in memory for followers that are slightly behind. */
    cacheBytesMax: setting(16_777_216, 'bytes', [0, 4_294_967_296]),
    /**
     * The maximum total size of the replicated states that this server holds. With 0, the limit is calculated from the
     * heap and the memory available to the process.
     */
    memoryBudgetBytes: setting(0, 'bytes', [0, 1_099_511_627_776]),
    /**
     * The highest format level (the version of the log's data format) to which the group may rise. Set it to keep a
     * downgrade possible. 0 means no limit. Every group has at least level 6.
     */
    formatLevelMax: setting(0, 'count', [0, 255]),
    /**
     * A snapshot is taken after this many entries, provided that together they are at least half as large as the last
     * snapshot. A restart replays the entries since the last snapshot.
     */
    snapshotEntries: setting(100_000, 'entries', [1, 1_000_000_000]),
    /**
     * A snapshot is taken after this many bytes of entries, even if snapshotEntries has not been reached. The entries
     * must still be at least half as large as the last snapshot.
     */
    snapshotBytes: setting(134_217_728, 'bytes', [1, 1_099_511_627_776]),
    /**
     * How many entries stay in the log although a snapshot covers them, so that a follower that was away for a few
     * seconds can catch up without the snapshot.
     */
    trailingEntries: setting(10_000, 'entries', [0, 1_000_000_000]),
    /**
     * Limits the total size of the entries that trailingEntries keeps. The size is estimated from the average entry
     * since the last snapshot.
     */
    trailingBytes: setting(33_554_432, 'bytes', [0, 1_099_511_627_776]),
    /**
     * The size of the chunks in which a snapshot is sent. Each chunk is sent after the previous one has been
     * acknowledged.
     */
    chunkBytes: setting(524_288, 'bytes', [1, 16_777_216]),
    /**
     * A server is considered caught up if it lacks at most this many entries. A learner must be caught up before it can
     * become a voter (Raft paper, §6).
     */
    caughtUpEntries: setting(1_000, 'entries', [0, 1_000_000_000]),
    /**
     * Whether a server asks the others if it could win before it starts an election, so that it does not disrupt a
     * working leader (Ongaro 2014, §9.6).
     */
    preVote: flag(true),
    /** Whether a leader steps down when it cannot reach a majority, so that its clients look for another leader. */
    checkQuorum: flag(true),
    /**
     * Whether the leadership goes to the up-to-date server with the highest priority. Among equal priorities, the
     * highest id wins.
     */
    priorityElections: flag(true),
  },
  [
    ['heartbeatMs must be at most a third of electionTimeoutMs', (c) => c.heartbeatMs * 3 <= c.electionTimeoutMs],
    ['quorumTimeoutMs must be at least electionTimeoutMs', (c) => c.quorumTimeoutMs >= c.electionTimeoutMs],
    ['appendBytesMax must be at most inflightBytesMax', (c) => c.appendBytesMax <= c.inflightBytesMax],
  ],
);

/**
 * All settings of a server. The defaults are those of the preset `lan`; see `raftPresets` for the alternative. If you
 * set `electionTimeoutMs` but not `heartbeatMs`, the latter is lowered to a third of the timeout where necessary.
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

/** The settings of a server, with the defaults filled in. See `raftConfig`. */
export type RaftConfig = ConfigOf<typeof raftConfig.table>;
/** The name of a set of timings: see `raftPresets`. */
export type RaftPreset = 'lan' | 'wan';

/**
 * Sets of timings for different networks.
 * - `lan` is for servers in one data centre. A failed leader is replaced after about 220 ms.
 * - `wan` is for round trips of up to 150 ms.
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
