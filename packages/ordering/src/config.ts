import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** Every limit and delay of a member. All members of a group should have the same ones. */
export const orderingConfig = defineConfig(
  {
    /** Longest message. It must fit several times into the hold-back queue of each member. */
    payloadBytesMax: setting(1_048_576, 'bytes', [1, 1_048_576]),
    /** Messages that wait while the view changes or the window is full. */
    outboxMessagesMax: setting(16_384, 'messages', [1, 1_048_576]),
    /** Bytes of the messages that wait while the view changes or the window is full. */
    outboxBytesMax: setting(16_777_216, 'bytes', [1_024, 1_073_741_824]),
    /** Messages in one round. They share one agreed number. */
    roundMessagesMax: setting(1_024, 'messages', [1, 65_535]),
    /** Bytes in one round. A longer message gets a round of its own. */
    roundBytesMax: setting(32_768, 'bytes', [64, 1_048_576]),
    /** Own rounds without an agreed number (total order). Meanwhile, new messages wait for the next round. */
    roundsInFlightMax: setting(4, 'rounds', [1, 256]),
    /** Own rounds that some member has not delivered. All members keep them for a view change. */
    windowRoundsMax: setting(256, 'rounds', [2, 4_096]),
    /** Bytes of own rounds that some member has not delivered. */
    windowBytesMax: setting(8_388_608, 'bytes', [65_536, 268_435_456]),
    /** Rounds of one sender that a member keeps. */
    holdBackRoundsMax: setting(1_024, 'rounds', [2, 8_192]),
    /** Bytes of the rounds of one sender that a member keeps. */
    holdBackBytesMax: setting(16_777_216, 'bytes', [131_072, 536_870_912]),
    /** Most rounds per ack. More in groups of more than 16. */
    ackRounds: setting(16, 'rounds', [1, 256]),
    /** Longest delay of an ack. Longer in groups of more than 16. */
    ackDelayMs: setting(20, 'ms', [0, 10_000]),
    /** How long a member waits for a missing round before it asks for it. Reordered rounds arrive by themselves. */
    gapMs: setting(50, 'ms', [1, 60_000]),
    /** How long messages may be missing before the event `gap` reports them. */
    gapReportMs: setting(5_000, 'ms', [10, 600_000]),
    /** Time before an unacknowledged round is sent again, unless it is still under way. It doubles up to 16 times. */
    resendMs: setting(1_000, 'ms', [10, 60_000]),
    /** Time before a message of a view change is sent again. Longer in groups of more than 16. */
    flushRetryMs: setting(200, 'ms', [5, 60_000]),
    /** Messages of the next view that arrived early. */
    earlyMessagesMax: setting(1_024, 'messages', [16, 65_536]),
    /** How far a received sequence number may be ahead of the member's own. A higher one is refused as forged. */
    clockLeapMax: setting(1_048_576, 'numbers', [1_024, 4_294_967_296]),
  },
  [
    ['windowRoundsMax must be at most holdBackRoundsMax', (c) => c.windowRoundsMax <= c.holdBackRoundsMax],
    [
      'windowBytesMax + 2 × payloadBytesMax must be at most holdBackBytesMax',
      (c) => c.windowBytesMax + 2 * c.payloadBytesMax <= c.holdBackBytesMax,
    ],
    ['ackRounds must be at most windowRoundsMax', (c) => c.ackRounds <= c.windowRoundsMax],
    ['gapMs must be less than gapReportMs', (c) => c.gapMs < c.gapReportMs],
  ],
);

/** The settings of ordered delivery, resolved: see `orderingConfig`. */
export type OrderingConfig = ConfigOf<typeof orderingConfig.table>;
