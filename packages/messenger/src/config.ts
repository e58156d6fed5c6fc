import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The timeouts and limits of a messenger. */
export const messengerConfig = defineConfig(
  {
    /** The maximum size of a message. */
    textBytesMax: setting(4_096, 'bytes of UTF-8', [16, 65_536]),
    /** How many recent messages each member keeps as the history of a group. A new member receives them. */
    historyMax: setting(50, 'messages', [0, 1_000]),
    /** How long a new member waits for the history to start arriving. It holds back new messages while it waits. */
    historyWaitMs: setting(2_000, 'ms', [10, 60_000]),
    /** The maximum number of new messages that are held back for the history. Beyond this, the history is skipped. */
    heldDeliveriesMax: setting(10_000, 'messages', [1, 1_000_000]),
    /**
     * The delay before an unanswered hello, which starts the handshake with another member, is sent again. It doubles
     * with each attempt, up to eight times this value.
     */
    helloMs: setting(250, 'ms', [10, 60_000]),
    /** How long two members try to reach each other directly before they let the tracker relay their messages. */
    relayAfterMs: setting(1_500, 'ms', [0, 600_000]),
    /** The interval between pings to each member. In groups of more than 17, it grows with the size of the group. */
    pingMs: setting(1_000, 'ms', [10, 60_000]),
    /**
     * How long the path to a member may stay silent before it is dropped. While the tracker is unreachable, the silent
     * member is also suspected of having failed.
     */
    silentMs: setting(3_000, 'ms', [50, 600_000]),
    /** The sustained rate that is accepted from one member. The default is enough for 2,000 short messages a second. */
    receiveBytesPerSecond: setting(131_072, 'bytes per second from one member', [256, 1_073_741_824]),
    /** The largest burst that is accepted from one member. The default is enough to paste 10,000 lines. */
    receiveBytesBurst: setting(1_048_576, 'bytes', [4_096, 1_073_741_824]),
    /**
     * How much of a member's traffic is queued when it exceeds receiveBytesPerSecond. Further messages are dropped, and
     * their sender retransmits them. The queue of outgoing messages has the same limit.
     */
    heldBytesMax: setting(1_048_576, 'bytes from one member', [4_096, 1_073_741_824]),
    /**
     * The rate limit for incoming handshake frames (hellos and proofs). Each costs a signature check of about 0.1 ms.
     */
    hellosPerSecond: setting(200, 'hellos and proofs per second', [1, 100_000]),
    /** How many former members' nicks are remembered, because their last messages may still arrive. */
    namesMax: setting(4_096, 'members that have left', [16, 1_000_000]),
  },
  [
    ['silentMs must be more than two pingMs', (config) => config.silentMs > 2 * config.pingMs],
    ['heldBytesMax must be at most receiveBytesBurst', (config) => config.heldBytesMax <= config.receiveBytesBurst],
  ],
);

/** The settings of `messengerConfig`, with a value for each of them. */
export type MessengerConfig = ConfigOf<typeof messengerConfig.table>;
