import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of a tracker. */
export const trackerConfig = defineConfig(
  {
    /** Clients send a heartbeat this often. */
    beatMs: setting(2_000, 'ms', [100, 60_000]),
    /** A client that is silent for this time is removed from its groups. */
    lostMs: setting(7_000, 'ms', [300, 600_000]),
    /** A lost client can return with the same id, nick and groups for this time. */
    sessionKeepMs: setting(60_000, 'ms', [1_000, 3_600_000]),
    /** Validity of a ticket. Clients get a new one after half of this time. */
    ticketMs: setting(300_000, 'ms', [10_000, 86_400_000]),
    /** Changes within this time share one view. */
    viewDelayMs: setting(10, 'ms', [0, 1_000]),
    /** Each view costs every member work for all others. So in a large group, many joins share one view. */
    viewPaceMs: setting(40, 'ms between two views, for each 100 members', [0, 10_000]),
    /** A connection without a valid hello is closed after this time. */
    helloTimeoutMs: setting(10_000, 'ms', [100, 600_000]),
    /** A client must finish each line within this time, so that slow lines do not block the tracker. */
    lineTimeoutMs: setting(5_000, 'ms', [100, 600_000]),
    /** Each needs about 3 KiB. The system must allow as many open files. */
    connectionsMax: setting(12_000, 'connections', [1, 1_000_000]),
    /** One host cannot use all connections. */
    connectionsPerHostMax: setting(1_024, 'connections per IP address (/64 of IPv6)', [1, 1_000_000]),
    /** If there are more, the oldest is closed. */
    strangersMax: setting(10_000, 'connections without a hello', [1, 1_000_000]),
    /** Each keeps up to 32 KiB of notices that its client has not received. */
    sessionsMax: setting(2_048, 'sessions', [1, 100_000]),
    /** Kept for a client that reconnects. If there are more, it receives complete views. */
    noticesKeptBytesMax: setting(32_768, 'bytes per session', [1_024, 1_048_576]),
    /** A client that does not read is disconnected at this limit. */
    sendQueueBytesMax: setting(262_144, 'bytes per connection', [16_384, 16_777_216]),
    /** The tracker reads no faster from one connection. */
    linesPerSecond: setting(200, 'lines per second per connection', [1, 100_000]),
    /** Enough for a client that returns to many groups. */
    linesBurst: setting(400, 'lines', [1, 100_000]),
    /** Each needs a signature check of about 0.1 ms. Also slows down attempts to guess a token. */
    hellosPerSecond: setting(20, 'hello, resume and admin commands per second per host', [1, 10_000]),
    /** Hundreds of clients on one host can return at once after a restart. */
    hellosBurst: setting(500, 'hello, resume and admin commands per host', [1, 100_000]),
    /** Each can change a view, which all members of the group receive. */
    joinsPerSecond: setting(5, 'join and leave commands per second per session', [1, 10_000]),
    /** A client can join all its groups twice. */
    joinsBurst: setting(64, 'join and leave', [1, 10_000]),
    /** Topic, policy, roles and kicks, which people change by hand. */
    changesPerSecond: setting(2, 'changes of channels per second per session', [1, 10_000]),
    /** Enough for a script that sets up a few groups. */
    changesBurst: setting(30, 'changes', [1, 10_000]),
    /** A page of a list has up to 8 KiB. */
    readsPerSecond: setting(10, 'lists per second per session', [1, 10_000]),
    /** Enough to list a thousand members. */
    readsBurst: setting(100, 'lists', [1, 10_000]),
    /** Enough for text, not for files. */
    relayBytesPerSecond: setting(65_536, 'bytes per second per session', [1_024, 16_777_216]),
    /** Two seconds of relayed messages. */
    relayBytesBurst: setting(131_072, 'bytes', [8_192, 67_108_864]),
    /** A third of a 100 Mbit/s connection. */
    relayTotalBytesPerSecond: setting(4_194_304, 'bytes per second in all', [1_024, 1_073_741_824]),
    /** Limits memory and journal. */
    groupsMax: setting(1_024, 'groups', [1, 100_000]),
    /** One host cannot create all groups at once. */
    groupsPerHostPerHour: setting(60, 'new channels (groups) per hour per host', [1, 100_000]),
    /** Groups that one client can be in. */
    groupsPerSessionMax: setting(32, 'groups', [1, 1_000]),
    /** All members receive every change, so the cost of joins grows with the square of their number. */
    groupMembersMax: setting(1_000, 'members per channel (group)', [1, 10_000]),
    /** A group without members is deleted after a week. Only time in which the tracker runs counts. */
    groupKeepMs: setting(604_800_000, 'ms', [1_000, 31_536_000_000]),
    /** Limits the memory for each group. */
    listedMax: setting(256, 'bans, invitations and roles per channel, each', [1, 4_096]),
    /** About 300 bytes each. */
    nicksMax: setting(10_000, 'reserved nicks', [1, 1_000_000]),
    /** A reserved nick is free again after 30 days without use. Only time in which the tracker runs counts. */
    nickKeepMs: setting(2_592_000_000, 'ms', [60_000, 31_536_000_000]),
    /** If the disk does not respond, the tracker stops at this limit. */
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
  /** Enough for a restart of the tracker. */
  requestTimeoutMs: setting(5_000, 'ms', [10, 600_000]),
  /** Time for one attempt to connect. */
  dialTimeoutMs: setting(3_000, 'ms', [10, 60_000]),
  /** After this many heartbeats without a response, the client connects again. */
  missedBeatsMax: setting(2, 'heartbeats', [1, 100]),
  /** First pause before the client connects again. */
  backoffMinMs: setting(100, 'ms', [1, 60_000]),
  /** Longest pause. All clients are back within five seconds after a restart. */
  backoffMaxMs: setting(1_000, 'ms', [1, 600_000]),
  /** How often the client tries to get its nick back from another client. */
  reclaimedRetryMs: setting(5_000, 'ms', [100, 3_600_000]),
  /** Requests that wait while the tracker cannot be reached. */
  requestsMax: setting(256, 'requests', [1, 65_536]),
});

/** The numbers of `trackerClientConfig`, all of them filled in. */
export type TrackerClientConfig = ConfigOf<typeof trackerClientConfig.table>;
