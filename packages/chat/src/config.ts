// The settings of the chat, in three tables: for the replicated state, for a client and for a server.
import { type ConfigOf, defineConfig, setting } from '@grp/core';
import { failoverDefaults } from '@grp/core/internal';

/**
 * Limits of the replicated state. All servers of a cluster must use the same values, because the outcome of a command
 * depends on them.
 */
export const stateConfig = defineConfig({
  /** The maximum length of a message's text. */
  textBytesMax: setting(4_096, 'bytes', [1, 65_536]),
  /** The maximum number of accounts. Each account needs about 300 bytes in memory and in every snapshot. */
  accountsMax: setting(1_000_000, 'count', [1, 100_000_000]),
  /** The maximum number of rooms, including direct conversations. Anybody with an account can create rooms. */
  roomsMax: setting(100_000, 'count', [1, 10_000_000]),
  /** The maximum number of sessions of one account. A login beyond this limit ends the oldest session. */
  sessionsPerAccountMax: setting(32, 'count', [1, 1_024]),
  /** The maximum number of open invitations of one account. Creating one beyond this limit revokes the oldest. */
  invitationsPerAccountMax: setting(32, 'count', [1, 1_024]),
  /**
   * The memory limit for all messages, accounts, rooms and invitations. A full chat refuses new messages, accounts,
   * private rooms and invitations.
   */
  stateBytesMax: setting(1_073_741_824, 'bytes', [1_024, 1_099_511_627_776]),
  /**
   * How many outcomes of recent requests are remembered, so that a retry is not executed twice. Sent messages do not
   * count, because the stored message itself identifies a retry.
   */
  requestsMax: setting(100_000, 'count', [16, 10_000_000]),
});

/** The resolved settings of `stateConfig`. */
export type StateConfig = ConfigOf<typeof stateConfig.table>;

/** The settings of a chat client. */
export const clientConfig = defineConfig(
  {
    /**
     * The timeout of a request, including all its attempts. The default is long enough to outlast a leader election.
     */
    timeoutMs: setting(30_000, 'ms', [1, 3_600_000]),
    /**
     * How long one attempt waits for a server, measured from the last sign of progress. Searches and calls that hash a
     * password get four times as long.
     */
    attemptMs: setting(2_000, 'ms', [10, 600_000]),
    /** How long the client waits for a silent server before it also asks the next one. */
    hedgeMs: setting(failoverDefaults.hedgeMs, 'ms', [10, 60_000]),
    /** The first pause before a request is retried. */
    backoffMinMs: setting(failoverDefaults.backoffMinMs, 'ms', [1, 60_000]),
    /** The longest pause before a request is retried. */
    backoffMaxMs: setting(failoverDefaults.backoffMaxMs, 'ms', [1, 60_000]),
  },
  [['backoffMinMs must not exceed backoffMaxMs', (config) => config.backoffMinMs <= config.backoffMaxMs]],
);

/** The resolved settings of `clientConfig`. */
export type ClientConfig = ConfigOf<typeof clientConfig.table>;

/** Limits and timings of one chat server. */
export const serverConfig = defineConfig(
  {
    /** The minimum length of a password. The default is the minimum of NIST SP 800-63B §5.1.1. */
    passwordBytesMin: setting(8, 'bytes', [1, 1_024]),
    /** The maximum length of a password, which bounds the time for hashing it. */
    passwordBytesMax: setting(1_024, 'bytes', [64, 65_536]),
    /**
     * The maximum length of a message's text, as quoted in error messages. The limit is enforced by the setting of the
     * same name in the replicated state, so keep the two equal.
     */
    textBytesMax: setting(4_096, 'bytes', [1, 65_536]),
    /** How long a login is valid: thirty days by default. */
    sessionMs: setting(2_592_000_000, 'ms', [1_000, 31_536_000_000]),
    /** The maximum size of a gRPC message. A page of history is shortened to fit. */
    messageBytesMax: setting(262_144, 'bytes', [16_384, 16_777_216]),
    /** The maximum number of open streams. Each needs about 20 KiB. */
    streamsMax: setting(10_000, 'count', [1, 1_000_000]),
    /**
     * The maximum number of open streams from one IP address. The default is generous, a quarter of the default
     * streamsMax, because a whole office may share one address.
     */
    streamsPerAddressMax: setting(2_500, 'count', [1, 1_000_000]),
    /** The maximum number of registrations per hour from one IP address. */
    registrationsMax: setting(2_000, 'count', [1, 1_000_000]),
    /** The maximum number of rooms that one stream can follow. */
    followsMax: setting(256, 'count', [1, 65_536]),
    /** How many wrong passwords one IP address may try for one account name within loginWindowMs. */
    loginFailuresMax: setting(10, 'count', [1, 10_000]),
    /**
     * How many wrong passwords are allowed within loginWindowMs. The limit applies both to each IP address, across all
     * account names, and to each account name, across all addresses.
     */
    loginFailuresTotalMax: setting(200, 'count', [1, 1_000_000]),
    /**
     * The window in which wrong passwords are counted. Once a limit is reached, the affected logins are refused until
     * the window ends.
     */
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
