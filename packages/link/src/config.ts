import { defineConfig, flag, setting, type ConfigOf } from '@grp/core';

/** Every limit and timing of the links of one node: unit, bounds and the reason of each default. */
export const linkConfig = defineConfig(
  {
    /** Longest message. Send longer ones as files: over a stream, or in parts with flow control of their own. */
    maxPayloadBytes: setting(16_777_216, 'bytes', [64, 268_435_456]),
    /**
     * Bytes that one peer has not acknowledged, sent or not. Enough for seconds of traffic to a paused peer. A hundred
     * such queues still fit into memory.
     */
    queueBytesMax: setting(4_194_304, 'bytes per peer', [4_096, 1_073_741_824]),
    /**
     * Smallest congestion window. A dozen datagrams: enough for selective acks to show a loss, and small enough for any
     * socket buffer.
     */
    windowBytesMin: setting(16_384, 'bytes in flight', [256, 16_777_216]),
    /** First congestion window: a third of the default socket buffer of Linux. Slow start increases it. */
    windowBytesInitial: setting(65_536, 'bytes in flight', [256, 16_777_216]),
    /**
     * Largest congestion window. It allows 84 Mbit/s at a round trip of 100 ms, and is half of the socket buffer that
     * transport-udp requests.
     */
    windowBytesMax: setting(1_048_576, 'bytes in flight', [256, 268_435_456]),
    /**
     * Most datagrams in flight to one peer. This limits the memory of both sides. At 1,200 bytes per datagram,
     * windowBytesMax is reached first.
     */
    windowPacketsMax: setting(2_048, 'datagrams in flight', [8, 32_768]),
    /** Memory for messages that arrived after a gap. If they do not fit, the peer sends them again. */
    reorderBytesMax: setting(4_194_304, 'bytes per peer', [4_096, 1_073_741_824]),
    /**
     * Memory for messages that have arrived in part: room for sixteen of the longest. The first part of a message
     * reserves room for all of it.
     */
    reassemblyBytesMax: setting(268_435_456, 'bytes of all peers', [4_096, 17_179_869_184]),
    /**
     * Longest delay of an ack. A response usually follows within this time and carries the ack. A sender can ask for an
     * earlier one.
     */
    ackDelayMs: setting(5, 'ms', [0, 200]),
    /**
     * Most datagrams per ack: about as many as arrive in one turn of the event loop. A sender with a small window asks
     * for more acks.
     */
    ackEvery: setting(32, 'datagrams', [1, 1_024]),
    /**
     * Retransmission timeout until a round trip has been measured. RFC 6298 has 1 s, which suits the whole Internet.
     */
    rtoInitialMs: setting(250, 'ms', [5, 60_000]),
    /**
     * Shortest retransmission timeout: longer than an ack delay plus a garbage collection. The last packets are
     * repeated earlier than this.
     */
    rtoMinMs: setting(50, 'ms', [2, 10_000]),
    /**
     * Longest retransmission timeout. Links work again within two seconds after a partition. Until then, each silent
     * peer gets one datagram in that time.
     */
    rtoMaxMs: setting(2_000, 'ms', [10, 60_000]),
    /**
     * Time without an ack after which a peer is reported as silent. This only starts a check by the failure detector,
     * so it is short enough for a failover within half a second.
     */
    silentMs: setting(200, 'ms', [10, 600_000]),
    /** Time after which an idle link sends a keepalive. Not needed if a failure detector checks the peers. */
    keepaliveMs: setting(0, 'ms; 0 is off', [0, 3_600_000]),
    /**
     * Most peers. Groups have hundreds of members at most. Beyond this, a new peer replaces one without pending
     * messages.
     */
    peersMax: setting(1_024, 'peers', [1, 1_048_576]),
    /**
     * Most peers with an unfinished handshake. Each needs about 200 bytes. If there are more, the oldest is dropped;
     * real peers try again.
     */
    pendingMax: setting(256, 'unproven peers', [1, 65_536]),
    /**
     * Timeout of a handshake. A peer that does not continue within this time has stopped, or its greeting was forged.
     */
    pendingMs: setting(10_000, 'ms', [10, 600_000]),
    /**
     * Bytes to one peer within a second from which its messages go over TCP, with `streams`. Below this, TCP would save
     * little.
     */
    streamAfterBytes: setting(262_144, 'bytes', [1, 1_073_741_824]),
    /**
     * Whether nodes know each other by their advertised addresses, whichever address a datagram comes from. Groups need
     * this on hosts with several addresses, and turn it on.
     */
    announcesAddress: flag(false),
    /** Time for close() to send queued messages. A transport must close within a second. */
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

/** The numbers of `linkConfig`, all of them filled in. */
export type LinkSettings = ConfigOf<typeof linkConfig.table>;
