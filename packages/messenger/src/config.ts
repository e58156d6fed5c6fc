import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** Times and limits of a messenger. */
export const messengerConfig = defineConfig(
  {
    /** Longest message. */
    textBytesMax: setting(4_096, 'bytes of UTF-8', [16, 65_536]),
    /** Last messages that each member keeps. A new member receives them. */
    historyMax: setting(50, 'messages', [0, 1_000]),
    /** How long new messages wait for a history of which nothing arrives. */
    historyWaitMs: setting(2_000, 'ms', [10, 60_000]),
    /** Most new messages that wait for the history. If there are more, the history is skipped. */
    heldDeliveriesMax: setting(10_000, 'messages', [1, 1_000_000]),
    /** Time before a hello is repeated. It doubles up to eight times this value. */
    helloMs: setting(250, 'ms', [10, 60_000]),
    /** How long two members try to reach each other directly. Then the tracker relays their messages. */
    relayAfterMs: setting(1_500, 'ms', [0, 600_000]),
    /** Time between pings to each member. Longer in groups of more than 17. */
    pingMs: setting(1_000, 'ms', [10, 60_000]),
    /**
     * How long a path may go without a response before it is dropped. Without the tracker, the member is also
     * suspected.
     */
    silentMs: setting(3_000, 'ms', [50, 600_000]),
    /** Bytes accepted from one member per second: enough for 2,000 short messages. */
    receiveBytesPerSecond: setting(131_072, 'bytes per second from one member', [256, 1_073_741_824]),
    /** Bytes accepted from one member in a burst: enough for 10,000 lines pasted at once. */
    receiveBytesBurst: setting(1_048_576, 'bytes', [4_096, 1_073_741_824]),
    /** Memory for messages beyond receiveBytesPerSecond. More are dropped, and the sender repeats them. */
    heldBytesMax: setting(1_048_576, 'bytes from one member', [4_096, 1_073_741_824]),
    /** Hellos and proofs accepted per second. Each needs a signature check of about 0.1 ms. */
    hellosPerSecond: setting(200, 'hellos and proofs per second', [1, 100_000]),
    /** Former members whose nicks are remembered, because their last messages may still arrive. */
    namesMax: setting(4_096, 'members that have left', [16, 1_000_000]),
  },
  [
    ['silentMs must be more than two pingMs', (config) => config.silentMs > 2 * config.pingMs],
    ['heldBytesMax must be at most receiveBytesBurst', (config) => config.heldBytesMax <= config.receiveBytesBurst],
  ],
);

/** The numbers of `messengerConfig`, all of them filled in. */
export type MessengerConfig = ConfigOf<typeof messengerConfig.table>;
