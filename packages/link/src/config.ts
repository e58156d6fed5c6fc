// The settings of @grp/link. The doc comments in this file are published in docs/reference/settings.md.
//
// A link numbers its datagrams and retransmits them until the peer sends an acknowledgement (ack), much as TCP does.
// send-window.ts applies the settings for windows and timeouts, receive-window.ts those for receiving, and engine.ts
// those for handshakes and the number of peers.
import { defineConfig, flag, setting, type ConfigOf } from '@grp/core';

/** The limits and timeouts of a node's links. */
export const linkConfig = defineConfig(
  {
    /** The size of the largest message. Send larger data over a stream, or in parts with your own flow control. */
    maxPayloadBytes: setting(16_777_216, 'bytes', [64, 268_435_456]),
    /**
     * The size of the send queue to one peer, which holds both unsent and unacknowledged messages. The default absorbs
     * seconds of traffic to a paused peer, and a hundred full queues still fit into memory.
     */
    queueBytesMax: setting(4_194_304, 'bytes per peer', [4_096, 1_073_741_824]),
    /**
     * The smallest congestion window. The default is about a dozen datagrams, which is enough for selective acks to
     * reveal a loss, and fits into any socket buffer.
     */
    windowBytesMin: setting(16_384, 'bytes in flight', [256, 16_777_216]),
    /**
     * The congestion window of a new session, which slow start then increases. The default is about a third of the
     * default socket buffer on Linux.
     */
    windowBytesInitial: setting(65_536, 'bytes in flight', [256, 16_777_216]),
    /**
     * The largest congestion window. The default allows 84 Mbit/s at a round-trip time of 100 ms, and is half of the
     * socket buffer that transport-udp requests.
     */
    windowBytesMax: setting(1_048_576, 'bytes in flight', [256, 268_435_456]),
    /**
     * The most datagrams in flight to one peer, which limits the memory used on both sides. With the defaults and full
     * datagrams of 1,200 bytes, windowBytesMax is reached first.
     */
    windowPacketsMax: setting(2_048, 'datagrams in flight', [8, 32_768]),
    /**
     * The memory for datagrams that arrive while an earlier one is missing. Datagrams that do not fit are dropped, and
     * the peer retransmits them.
     */
    reorderBytesMax: setting(4_194_304, 'bytes per peer', [4_096, 1_073_741_824]),
    /**
     * The memory for messages that have only partly arrived. A message counts with its full size as soon as its first
     * part arrives. The default has room for sixteen messages of the largest size.
     */
    reassemblyBytesMax: setting(268_435_456, 'bytes of all peers', [4_096, 17_179_869_184]),
    /**
     * How long an ack may be delayed, in the hope that a response will carry it. The sender can ask for an immediate
     * ack. The delay is scaled up on a node with more than 16 peers.
     */
    ackDelayMs: setting(5, 'ms', [0, 200]),
    /**
     * A receiver acknowledges without further delay after this many datagrams. The default is about as many as arrive
     * in one turn of the event loop. A sender with a small window asks for more frequent acks.
     */
    ackEvery: setting(32, 'datagrams', [1, 1_024]),
    /**
     * The retransmission timeout until a round trip has been measured. The default is shorter than the 1 s of RFC 6298,
     * which has to suit the whole Internet.
     */
    rtoInitialMs: setting(250, 'ms', [5, 60_000]),
    /**
     * The shortest retransmission timeout. The default exceeds an ack delay plus a pause for garbage collection. A
     * single datagram may be retransmitted sooner, to probe for a loss.
     */
    rtoMinMs: setting(50, 'ms', [2, 10_000]),
    /**
     * The longest retransmission timeout. Retries to a silent peer back off until they reach this interval, so a link
     * recovers within this time after a network partition heals.
     */
    rtoMaxMs: setting(2_000, 'ms', [10, 60_000]),
    /**
     * A peer that owes a response and sends nothing for this long is reported as silent. The report only prompts a
     * check by the failure detector, so the default can be short enough for a failover within half a second.
     */
    silentMs: setting(200, 'ms', [10, 600_000]),
    /**
     * A link sends a keepalive when it has received nothing from its peer for this long. You do not need keepalives if
     * a failure detector checks the peers.
     */
    keepaliveMs: setting(0, 'ms; 0 is off', [0, 3_600_000]),
    /**
     * The most peers that a node keeps state for. At the limit, a new peer replaces one that has no messages in
     * progress, and is refused if there is none. The default is ample, since groups have hundreds of members at most.
     */
    peersMax: setting(1_024, 'peers', [1, 1_048_576]),
    /**
     * The most incoming handshakes that may be unfinished. Each needs about 200 bytes. Beyond the limit, the oldest
     * handshake is dropped, and a genuine peer tries again.
     */
    pendingMax: setting(256, 'unproven peers', [1, 65_536]),
    /**
     * How long an unfinished incoming handshake stays valid. A peer that does not complete it in this time has probably
     * stopped, or its greeting was forged.
     */
    pendingMs: setting(10_000, 'ms', [10, 600_000]),
    /**
     * With the option `streams`, the messages to a peer switch to TCP once this many bytes are sent to it within a
     * second. With less traffic, TCP would save little.
     */
    streamAfterBytes: setting(262_144, 'bytes', [1, 1_073_741_824]),
    /**
     * Whether nodes identify each other by their advertised addresses instead of the source addresses of their
     * datagrams. Groups turn this on, because they need it on hosts with several addresses.
     */
    announcesAddress: flag(false),
    /**
     * How long close() waits for queued messages to be acknowledged. The range is limited because a transport must
     * close within a second.
     */
    closeMs: setting(500, 'ms', [0, 900]),
  },
  [
    ['rtoMinMs must not be above rtoInitialMs', (c) => c.rtoMinMs <= c.rtoInitialMs],
    ['rtoInitialMs must not be above rtoMaxMs', (c) => c.rtoInitialMs <= c.rtoMaxMs],
    ['windowBytesMin must not be above windowBytesInitial', (c) => c.windowBytesMin <= c.windowBytesInitial],
    ['windowBytesInitial must not be above windowBytesMax', (c) => c.windowBytesInitial <= c.windowBytesMax],
    ['ackDelayMs must be below rtoInitialMs', (c) => c.ackDelayMs < c.rtoInitialMs],
    ['reassemblyBytesMax must hold one message of maxPayloadBytes', (c) => c.reassemblyBytesMax >= c.maxPayloadBytes],
  ],
);

/** The settings of `linkConfig`, with all defaults filled in. */
export type LinkSettings = ConfigOf<typeof linkConfig.table>;
