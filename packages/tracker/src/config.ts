// The settings of the tracker and of its client, each with its default, unit and bounds. The doc comment of each
// setting is published in docs/reference/settings.md.
//
// Many of the tracker's settings protect it from faulty or hostile clients. A pair named `…PerSecond` and `…Burst`
// configures a token bucket: its refill rate and its capacity. A "host" is an IPv4 address or an IPv6 /64 prefix. A
// "session" is the tracker's record of one client, and survives reconnects. A "notice" is a message that the tracker
// sends on its own initiative, such as a new "view" (the numbered list of a group's members).
import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of a tracker. */
export const trackerConfig = defineConfig(
  {
    /** The interval at which clients send heartbeats. */
    beatMs: setting(2_000, 'ms', [100, 60_000]),
    /** How long a client may be silent before the tracker considers it lost and removes it from its groups' views. */
    lostMs: setting(7_000, 'ms', [300, 600_000]),
    /** How long a client may be silent and still resume its session, with the same id, nick and groups. */
    sessionKeepMs: setting(60_000, 'ms', [1_000, 3_600_000]),
    /** How long a ticket, a member's signed proof of membership, is valid. Tickets are renewed after half this time. */
    ticketMs: setting(300_000, 'ms', [10_000, 86_400_000]),
    /** How long the tracker collects joins and leaves before it publishes them together in one new view. */
    viewDelayMs: setting(10, 'ms', [0, 1_000]),
    /**
     * The minimum interval between two views of a group, per 100 members. It is ten times as long after a view with
     * several changes. Each view makes every member do work for all the others, so large groups batch many joins into
     * one view.
     */
    viewPaceMs: setting(40, 'ms between two views, for each 100 members', [0, 10_000]),
    /** How long a new connection may take to register with a valid hello or resume command before it is closed. */
    helloTimeoutMs: setting(10_000, 'ms', [100, 600_000]),
    /**
     * How long a client may take to finish a line that it has begun, so that slow senders cannot tie up the tracker.
     */
    lineTimeoutMs: setting(5_000, 'ms', [100, 600_000]),
    /**
     * The maximum number of connections. Each needs about 3 KiB. The operating system must allow as many open files.
     */
    connectionsMax: setting(12_000, 'connections', [1, 1_000_000]),
    /** The maximum number of connections from one host, so that a single host cannot use up all connections. */
    connectionsPerHostMax: setting(1_024, 'connections per IP address (/64 of IPv6)', [1, 1_000_000]),
    /** The maximum number of connections that have not sent a hello yet. Beyond it, the oldest of them is closed. */
    strangersMax: setting(10_000, 'connections without a hello', [1, 1_000_000]),
    /**
     * The maximum number of client sessions. By default, each buffers up to 32 KiB of notices that its client has not
     * acknowledged.
     */
    sessionsMax: setting(2_048, 'sessions', [1, 100_000]),
    /**
     * How many bytes of unacknowledged notices the tracker keeps, to retransmit them when a client reconnects. A client
     * that has missed more receives the full state of its groups instead.
     */
    noticesKeptBytesMax: setting(32_768, 'bytes per session', [1_024, 1_048_576]),
    /** How many bytes may be queued for one client. A client that reads too slowly is disconnected at this limit. */
    sendQueueBytesMax: setting(262_144, 'bytes per connection', [16_384, 16_777_216]),
    /** How many lines per second the tracker reads from one connection. Above this rate, it pauses reading. */
    linesPerSecond: setting(200, 'lines per second per connection', [1, 100_000]),
    /**
     * How many lines one connection may send in a burst. The default is enough for a client that rejoins many groups.
     */
    linesBurst: setting(400, 'lines', [1, 100_000]),
    /**
     * How many hello, resume and admin commands one host may send per second. A hello or resume costs a signature check
     * of about 0.1 ms. The limit also slows down attempts to guess a token.
     */
    hellosPerSecond: setting(20, 'hello, resume and admin commands per second per host', [1, 10_000]),
    /**
     * How many hello, resume and admin commands one host may send in a burst. After the tracker restarts, hundreds of
     * clients on one host may reconnect at the same time.
     */
    hellosBurst: setting(500, 'hello, resume and admin commands per host', [1, 100_000]),
    /**
     * How many joins and leaves one session may send per second. Each can cause a new view, which is sent to all
     * members of the group.
     */
    joinsPerSecond: setting(5, 'join and leave commands per second per session', [1, 10_000]),
    /**
     * How many joins and leaves one session may send in a burst. By default, a client can join all its groups twice.
     */
    joinsBurst: setting(64, 'join and leave', [1, 10_000]),
    /**
     * How many changes one session may make per second, such as setting a topic, policy or role, or kicking a member.
     * The default is low because people make these changes by hand.
     */
    changesPerSecond: setting(2, 'changes of channels per second per session', [1, 10_000]),
    /**
     * How many changes one session may make in a burst. The default is enough for a script that sets up a few groups.
     */
    changesBurst: setting(30, 'changes', [1, 10_000]),
    /**
     * How many pages of lists, such as groups or members, one session may request per second. A page has up to 8 KiB.
     */
    readsPerSecond: setting(10, 'lists per second per session', [1, 10_000]),
    /** How many pages of lists one session may request in a burst. The default is enough to list a thousand members. */
    readsBurst: setting(100, 'lists', [1, 10_000]),
    /**
     * How many bytes per second the tracker relays for one session. The default is enough for text, but not for files.
     */
    relayBytesPerSecond: setting(65_536, 'bytes per second per session', [1_024, 16_777_216]),
    /** How many bytes the tracker relays for one session in a burst. The default is two seconds' worth. */
    relayBytesBurst: setting(131_072, 'bytes', [8_192, 67_108_864]),
    /**
     * How many bytes per second the tracker relays for all sessions together. The default is a third of a 100 Mbit/s
     * link.
     */
    relayTotalBytesPerSecond: setting(4_194_304, 'bytes per second in all', [1_024, 1_073_741_824]),
    /** The maximum number of groups. This bounds the tracker's memory and the size of its journal. */
    groupsMax: setting(1_024, 'groups', [1, 100_000]),
    /** How many groups one host may create per hour, so that it cannot quickly use up `groupsMax`. */
    groupsPerHostPerHour: setting(60, 'new channels (groups) per hour per host', [1, 100_000]),
    /** How many groups one client may be in at the same time. */
    groupsPerSessionMax: setting(32, 'groups', [1, 1_000]),
    /**
     * The maximum number of members in a group. Every member is told about every join, so the cost of filling a group
     * grows with the square of its size.
     */
    groupMembersMax: setting(1_000, 'members per channel (group)', [1, 10_000]),
    /** How long an empty group is kept: a week by default. Time during which the tracker is down is not counted. */
    groupKeepMs: setting(604_800_000, 'ms', [1_000, 31_536_000_000]),
    /**
     * The maximum number of entries in each of a group's lists of bans, invitations and roles. This bounds its memory.
     */
    listedMax: setting(256, 'bans, invitations and roles per channel, each', [1, 4_096]),
    /**
     * How many absent and former members the tracker remembers, across all groups. At the limit, it first forgets those
     * that left voluntarily.
     */
    departuresMax: setting(10_000, 'absent and former members of all channels', [1, 100_000]),
    /** The maximum number of reserved nicks. Each needs about 300 bytes. */
    nicksMax: setting(10_000, 'reserved nicks', [1, 1_000_000]),
    /**
     * How long an unused nick stays reserved: 30 days by default. Time during which the tracker is down is not counted.
     */
    nickKeepMs: setting(2_592_000_000, 'ms', [60_000, 31_536_000_000]),
    /**
     * How many journal records may be waiting to be written. If the backlog stays above this limit for more than a
     * second, the tracker stops.
     */
    recordsWaitingMax: setting(16_384, 'records that wait for the disk', [64, 1_048_576]),
  },
  [
    ['lostMs must be more than two beatMs', (config) => config.lostMs > 2 * config.beatMs],
    ['sessionKeepMs must be at least lostMs', (config) => config.sessionKeepMs >= config.lostMs],
  ],
);

/** The values of the settings in `trackerConfig`, with defaults filled in. */
export type TrackerConfig = ConfigOf<typeof trackerConfig.table>;

/** The settings of a client. */
export const trackerClientConfig = defineConfig({
  /** The default timeout of a request. It is long enough for the tracker to restart in the meantime. */
  requestTimeoutMs: setting(5_000, 'ms', [10, 600_000]),
  /** How long one attempt to connect and register may take. */
  dialTimeoutMs: setting(3_000, 'ms', [10, 60_000]),
  /** The client reconnects if the tracker sends nothing in reply to this many heartbeats in a row. */
  missedBeatsMax: setting(2, 'heartbeats', [1, 100]),
  /** The initial delay before the client reconnects. It doubles with each failed attempt. */
  backoffMinMs: setting(100, 'ms', [1, 60_000]),
  /**
   * The maximum delay before the client reconnects. The default lets all clients return within five seconds after the
   * tracker restarts.
   */
  backoffMaxMs: setting(1_000, 'ms', [1, 600_000]),
  /** The delay between attempts to get the nick back after another client has taken it with its key or token. */
  reclaimedRetryMs: setting(5_000, 'ms', [100, 3_600_000]),
  /** The maximum number of pending requests, including those that are queued while the tracker is unreachable. */
  requestsMax: setting(256, 'requests', [1, 65_536]),
});

/** The values of the settings in `trackerClientConfig`, with defaults filled in. */
export type TrackerClientConfig = ConfigOf<typeof trackerClientConfig.table>;
