import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** Times and limits of a messenger. */
export const messengerConfig = defineConfig(
  {
    /** Longest message. */
    textBytesMax: setting(4_096, 'bytes of UTF-8', [16, 65_536]),
    /** Each member keeps the last messages. A new member receives them. */
    historyMax: setting(50, 'messages', [0, 1_000]),
    /** How long new messages wait for the history. */
    historyWaitMs: setting(2_000, 'ms', [10, 60_000]),
    /** If more messages wait for the history, it is skipped. */
    heldDeliveriesMax: setting(10_000, 'messages', [1, 1_000_000]),
    /** Time before a hello is repeated. It doubles up to eight times this value. */
    helloMs: setting(250, 'ms', [10, 60_000]),
    /** Two members that do not reach each other by then use the tracker. */
    relayAfterMs: setting(1_500, 'ms', [0, 600_000]),
    /** Time between pings to each member. Longer in groups of more than 17. */
    pingMs: setting(1_000, 'ms', [10, 60_000]),
    /** A path without a response for this time is dropped. Without the tracker, the member is also suspected. */
    silentMs: setting(3_000, 'ms', [50, 600_000]),
    /** Enough for 2,000 short messages. */
    receiveBytesPerSecond: setting(131_072, 'bytes per second from one member', [256, 1_073_741_824]),
    /** Enough for 10,000 lines pasted at once. */
    receiveBytesBurst: setting(1_048_576, 'bytes', [4_096, 1_073_741_824]),
    /** Messages beyond the limit per second wait here. More are dropped, and the sender repeats them. */
    heldBytesMax: setting(1_048_576, 'bytes from one member', [4_096, 1_073_741_824]),
    /** Each needs a signature check of about 0.1 ms. */
    hellosPerSecond: setting(200, 'hellos and proofs per second', [1, 100_000]),
    /** Their last messages may still arrive. */
    namesMax: setting(4_096, 'members that have left', [16, 1_000_000]),
  },
  [
    ['silentMs must be more than two pingMs', (config) => config.silentMs > 2 * config.pingMs],
    ['heldBytesMax must be at most receiveBytesBurst', (config) => config.heldBytesMax <= config.receiveBytesBurst],
  ],
);

/** The numbers of `messengerConfig`, all of them filled in. */
export type MessengerConfig = ConfigOf<typeof messengerConfig.table>;
