import { defineConfig, setting, type ConfigOf } from '@grp/core';

/**
 * The limits and delays of a member. All members of a group should use the same values. A "round" is a batch of
 * messages from one sender, which is transmitted, ordered and acknowledged as a unit.
 */
export const orderingConfig = defineConfig(
  {
    /** The size of the largest message. It must fit several times into `holdBackBytesMax`. */
    payloadBytesMax: setting(1_048_576, 'bytes', [1, 1_048_576]),
    /** How many messages may wait to be sent, for example while the view changes or the send window is full. */
    outboxMessagesMax: setting(16_384, 'messages', [1, 1_048_576]),
    /** How many bytes of messages may wait to be sent. */
    outboxBytesMax: setting(16_777_216, 'bytes', [1_024, 1_073_741_824]),
    /** The most messages in one round, which is a batch that is sent and ordered as a unit. */
    roundMessagesMax: setting(1_024, 'messages', [1, 65_535]),
    /** The most bytes in one round. A larger message gets a round of its own. */
    roundBytesMax: setting(32_768, 'bytes', [64, 1_048_576]),
    /**
     * In total order, how many of a member's rounds may be waiting for their place in the order. Further messages are
     * collected for the next round.
     */
    roundsInFlightMax: setting(4, 'rounds', [1, 256]),
    /**
     * The send window: how many rounds a member may have sent that not all members have delivered. Every member keeps
     * these rounds in case the view changes.
     */
    windowRoundsMax: setting(256, 'rounds', [2, 4_096]),
    /** The size of the send window in bytes. */
    windowBytesMax: setting(8_388_608, 'bytes', [65_536, 268_435_456]),
    /** The most rounds that a member keeps for one sender. */
    holdBackRoundsMax: setting(1_024, 'rounds', [2, 8_192]),
    /** The most bytes of rounds that a member keeps for one sender. */
    holdBackBytesMax: setting(16_777_216, 'bytes', [131_072, 536_870_912]),
    /**
     * A member acknowledges immediately after delivering this many rounds of a sender. The number is scaled up in
     * groups of more than 16 members.
     */
    ackRounds: setting(16, 'rounds', [1, 256]),
    /** The longest delay of an acknowledgement. It is scaled up in groups of more than 16 members. */
    ackDelayMs: setting(20, 'ms', [0, 10_000]),
    /** How long a member waits before it asks for a missing round, which may merely have been reordered. */
    gapMs: setting(50, 'ms', [1, 60_000]),
    /** How long messages may be missing before the event `gap` reports them. */
    gapReportMs: setting(5_000, 'ms', [10, 600_000]),
    /**
     * How long a member waits before it retransmits an unacknowledged round that is no longer in flight. The delay
     * doubles with each attempt, up to 16 times this value.
     */
    resendMs: setting(1_000, 'ms', [10, 60_000]),
    /**
     * How long a member waits before it retransmits a message of a view change. The delay is scaled up in groups of
     * more than 16 members.
     */
    flushRetryMs: setting(200, 'ms', [5, 60_000]),
    /** How many messages of the next view a member keeps if they arrive before it has installed that view. */
    earlyMessagesMax: setting(1_024, 'messages', [16, 65_536]),
    /**
     * In total order without a sequencer, how far a proposed or agreed number may be ahead of the member's logical
     * clock. A higher number is refused as forged.
     */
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
