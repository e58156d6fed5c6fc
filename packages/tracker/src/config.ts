import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of a tracker. */
export const trackerConfig = defineConfig(
  {
    /** Time between two heartbeats of a client. */
    beatMs: setting(2_000, 'ms', [100, 60_000]),
    /** How long a client may be silent before it is removed from its groups. */
    lostMs: setting(7_000, 'ms', [300, 600_000]),
    /** How long a lost client can return with the same id, nick and groups. */
    sessionKeepMs: setting(60_000, 'ms', [1_000, 3_600_000]),
    /** Validity of a ticket. Clients get a new one after half of this time. */
    ticketMs: setting(300_000, 'ms', [10_000, 86_400_000]),
    /** How long changes are collected, so that they share one view. */
    viewDelayMs: setting(10, 'ms', [0, 1_000]),
    /**
     * Shortest time between two views of a group, for each 100 members. Each view costs every member work for all
     * others. So in a large group, many joins share one view.
     */
    viewPaceMs: setting(40, 'ms between two views, for each 100 members', [0, 10_000]),
    /** Time for a new connection to send a valid hello. Then it is closed. */
    helloTimeoutMs: setting(10_000, 'ms', [100, 600_000]),
    /** Time for a client to finish a line, so that slow lines do not block the tracker. */
    lineTimeoutMs: setting(5_000, 'ms', [100, 600_000]),
    /** Most connections. Each needs about 3 KiB. The system must allow as many open files. */
    connectionsMax: setting(12_000, 'connections', [1, 1_000_000]),
    /** Most connections from one host, so that it cannot use all of them. */
    connectionsPerHostMax: setting(1_024, 'connections per IP address (/64 of IPv6)', [1, 1_000_000]),
    /** Most connections that have not sent a hello yet. If there are more, the oldest is closed. */
    strangersMax: setting(10_000, 'connections without a hello', [1, 1_000_000]),
    /** Most sessions. Each keeps up to 32 KiB of notices that its client has not received. */
    sessionsMax: setting(2_048, 'sessions', [1, 100_000]),
    /** Notices kept for a client that reconnects. If it has missed more, it receives complete views. */
    noticesKeptBytesMax: setting(32_768, 'bytes per session', [1_024, 1_048_576]),
    /** Bytes that wait to be sent to one client. A client that does not read is disconnected at this limit. */
    sendQueueBytesMax: setting(262_144, 'bytes per connection', [16_384, 16_777_216]),
    /** Lines that the tracker reads per second from one connection. */
    linesPerSecond: setting(200, 'lines per second per connection', [1, 100_000]),
    /** Lines that one connection can send in a burst: enough for a client that returns to many groups. */
    linesBurst: setting(400, 'lines', [1, 100_000]),
    /**
     * Hello, resume and admin commands per second from one host. Each needs a signature check of about 0.1 ms. Also
     * slows down attempts to guess a token.
     */
    hellosPerSecond: setting(20, 'hello, resume and admin commands per second per host', [1, 10_000]),
    /**
     * Hello, resume and admin commands from one host in a burst. Hundreds of clients on one host can return at once
     * after a restart.
     */
    hellosBurst: setting(500, 'hello, resume and admin commands per host', [1, 100_000]),
    /** Joins and leaves per second of one session. Each can change a view, which all members of the group receive. */
    joinsPerSecond: setting(5, 'join and leave commands per second per session', [1, 10_000]),
    /** Joins and leaves of one session in a burst. A client can join all its groups twice. */
    joinsBurst: setting(64, 'join and leave', [1, 10_000]),
    /** Changes of topic, policy and roles, and kicks, per second of one session. People make them by hand. */
    changesPerSecond: setting(2, 'changes of channels per second per session', [1, 10_000]),
    /** Changes of groups by one session in a burst: enough for a script that sets up a few groups. */
    changesBurst: setting(30, 'changes', [1, 10_000]),
    /** Requests for lists per second of one session. A page of a list has up to 8 KiB. */
    readsPerSecond: setting(10, 'lists per second per session', [1, 10_000]),
    /** Requests for lists of one session in a burst: enough to list a thousand members. */
    readsBurst: setting(100, 'lists', [1, 10_000]),
    /** Bytes relayed per second for one session: enough for text, not for files. */
    relayBytesPerSecond: setting(65_536, 'bytes per second per session', [1_024, 16_777_216]),
    /** Bytes relayed for one session in a burst: those of two seconds. */
    relayBytesBurst: setting(131_072, 'bytes', [8_192, 67_108_864]),
    /** Bytes relayed per second for all sessions together: a third of a 100 Mbit/s connection. */
    relayTotalBytesPerSecond: setting(4_194_304, 'bytes per second in all', [1_024, 1_073_741_824]),
    /** Most groups. This limits memory and journal. */
    groupsMax: setting(1_024, 'groups', [1, 100_000]),
    /** Groups that one host can create per hour, so that it cannot create all of them at once. */
    groupsPerHostPerHour: setting(60, 'new channels (groups) per hour per host', [1, 100_000]),
    /** Groups that one client can be in. */
    groupsPerSessionMax: setting(32, 'groups', [1, 1_000]),
    /**
     * Most members of a group. All members receive every change, so the cost of joins grows with the square of their
     * number.
     */
    groupMembersMax: setting(1_000, 'members per channel (group)', [1, 10_000]),
    /** How long a group without members is kept: a week by default. Only time in which the tracker runs counts. */
    groupKeepMs: setting(604_800_000, 'ms', [1_000, 31_536_000_000]),
    /** Most entries in each list of a group: bans, invitations and roles. This limits its memory. */
    listedMax: setting(256, 'bans, invitations and roles per channel, each', [1, 4_096]),
    /** Most absent and former members that the tracker remembers. It first forgets those that have left by themselves. */
    departuresMax: setting(10_000, 'absent and former members of all channels', [1, 100_000]),
    /** Most reserved nicks. Each needs about 300 bytes. */
    nicksMax: setting(10_000, 'reserved nicks', [1, 1_000_000]),
    /** How long an unused nick stays reserved: 30 days by default. Only time in which the tracker runs counts. */
    nickKeepMs: setting(2_592_000_000, 'ms', [60_000, 31_536_000_000]),
    /** Most journal records that wait for the disk. If more wait for over a second, the tracker stops. */
    recordsWaitingMax: setting(16_384, 'records that wait for the disk', [64, 1_048_576]),
  },
  [
    ['lostMs must be more than two beatMs', (config) => config.lostMs > 2 * config.beatMs],
    ['sessionKeepMs must be at least lostMs', (config) => config.sessionKeepMs >= config.lostMs],
  ],
);

/** The numbers of `trackerConfig`, all of them filled in. */
export type TrackerConfig = ConfigOf<typeof trackerConfig.table>;

/** The settings of a client. */
export const trackerClientConfig = defineConfig({
  /** Timeout of a request: enough for a restart of the tracker. */
  requestTimeoutMs: setting(5_000, 'ms', [10, 600_000]),
  /** Time for one attempt to connect. */
  dialTimeoutMs: setting(3_000, 'ms', [10, 60_000]),
  /** Heartbeats without a response after which the client connects again. */
  missedBeatsMax: setting(2, 'heartbeats', [1, 100]),
  /** First pause before the client connects again. */
  backoffMinMs: setting(100, 'ms', [1, 60_000]),
  /** Longest pause before the client connects again. All clients are back within five seconds after a restart. */
  backoffMaxMs: setting(1_000, 'ms', [1, 600_000]),
  /** How often the client tries to get its nick back from another client. */
  reclaimedRetryMs: setting(5_000, 'ms', [100, 3_600_000]),
  /** Requests that wait while the tracker cannot be reached. */
  requestsMax: setting(256, 'requests', [1, 65_536]),
});

/** The numbers of `trackerClientConfig`, all of them filled in. */
export type TrackerClientConfig = ConfigOf<typeof trackerClientConfig.table>;
