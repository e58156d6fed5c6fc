import { type ConfigOf, defineConfig, failoverDefaults, setting } from '@grp/core';

/**
 * Limits of the replicated state. All servers of a cluster must have the same ones, because the result of a command
 * depends on them.
 */
export const stateConfig = defineConfig({
  /** Longest message. */
  textBytesMax: setting(4_096, 'bytes', [1, 65_536]),
  /** Most accounts. Each account needs about 300 bytes in memory and in every snapshot. */
  accountsMax: setting(1_000_000, 'count', [1, 100_000_000]),
  /** Most rooms. Anybody with an account can create rooms. */
  roomsMax: setting(100_000, 'count', [1, 10_000_000]),
  /** Most sessions of one account: enough for one per device. A further login ends the oldest session. */
  sessionsPerAccountMax: setting(32, 'count', [1, 1_024]),
  /** Most open invitation links of one account. A further one ends the oldest. */
  invitationsPerAccountMax: setting(32, 'count', [1, 1_024]),
  /** Memory for all messages and names. Beyond this, new ones are refused. */
  stateBytesMax: setting(1_073_741_824, 'bytes', [1_024, 1_099_511_627_776]),
  /** Results of requests other than messages, kept in case a client repeats a request. */
  requestsMax: setting(100_000, 'count', [16, 10_000_000]),
});

/** The resolved settings of `stateConfig`. */
export type StateConfig = ConfigOf<typeof stateConfig.table>;

/** The settings of a chat client. */
export const clientConfig = defineConfig(
  {
    /** Timeout of a request, with all its attempts. It is longer than an election. */
    timeoutMs: setting(30_000, 'ms', [1, 3_600_000]),
    /** Time for one server to respond, counted from the last progress. A search, and a call with a password, get four times as long. */
    attemptMs: setting(2_000, 'ms', [10, 600_000]),
    /** How long the client waits for a silent server before it also asks the next one. */
    hedgeMs: setting(failoverDefaults.hedgeMs, 'ms', [10, 60_000]),
    /** First pause before a request is repeated. */
    backoffMinMs: setting(failoverDefaults.backoffMinMs, 'ms', [1, 60_000]),
    /** Longest pause before a request is repeated. */
    backoffMaxMs: setting(failoverDefaults.backoffMaxMs, 'ms', [1, 60_000]),
  },
  [['backoffMinMs must not exceed backoffMaxMs', (config) => config.backoffMinMs <= config.backoffMaxMs]],
);

/** The resolved settings of `clientConfig`. */
export type ClientConfig = ConfigOf<typeof clientConfig.table>;

/** Limits and timings of one chat server. */
export const serverConfig = defineConfig(
  {
    /** Shortest password. The default is the minimum of NIST SP 800-63B §5.1.1. */
    passwordBytesMin: setting(8, 'bytes', [1, 1_024]),
    /** Longest password. This limits the time for hashing. */
    passwordBytesMax: setting(1_024, 'bytes', [64, 65_536]),
    /** Longest message, as error messages name it. It must be the same as in the state. */
    textBytesMax: setting(4_096, 'bytes', [1, 65_536]),
    /** How long a login is valid: thirty days by default. */
    sessionMs: setting(2_592_000_000, 'ms', [1_000, 31_536_000_000]),
    /** Longest gRPC message. A page of history is shortened to fit. */
    messageBytesMax: setting(262_144, 'bytes', [16_384, 16_777_216]),
    /** Open streams. Each needs about 20 KiB. */
    streamsMax: setting(10_000, 'count', [1, 1_000_000]),
    /**
     * Open streams from one address. The default is a quarter of all, because the people in an office can share one
     * address.
     */
    streamsPerAddressMax: setting(2_500, 'count', [1, 1_000_000]),
    /** New accounts per hour from one address. */
    registrationsMax: setting(2_000, 'count', [1, 1_000_000]),
    /** Rooms that one stream can follow. */
    followsMax: setting(256, 'count', [1, 65_536]),
    /** Wrong passwords for one name from one address within loginWindowMs. */
    loginFailuresMax: setting(10, 'count', [1, 10_000]),
    /** Wrong passwords from one address, or for one name, within loginWindowMs. */
    loginFailuresTotalMax: setting(200, 'count', [1, 1_000_000]),
    /** Time in which wrong passwords are counted. After too many, logins are refused until it is over. */
    loginWindowMs: setting(60_000, 'ms', [1_000, 3_600_000]),
  },
  [
    [
      'passwordBytesMin must not exceed passwordBytesMax',
      (config) => config.passwordBytesMin <= config.passwordBytesMax,
    ],
  ],
);

/** The resolved settings of `serverConfig`. */
export type ServerConfig = ConfigOf<typeof serverConfig.table>;
