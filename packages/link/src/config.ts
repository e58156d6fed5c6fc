import { defineConfig, flag, setting, type ConfigOf } from '@grp/core';

/** Every limit and timing of the links of one node: unit, bounds and the reason of each default. */
export const linkConfig = defineConfig(
  {
    /** Send longer messages as files: over a stream, or in parts with flow control of their own. */
    maxPayloadBytes: setting(16_777_216, 'bytes', [64, 268_435_456]),
    /** Enough for seconds of traffic to a paused peer. A hundred such queues still fit into memory. */
    queueBytesMax: setting(4_194_304, 'bytes per peer', [4_096, 1_073_741_824]),
    /** A dozen datagrams: enough for selective acks to show a loss, and small enough for any socket buffer. */
    windowBytesMin: setting(16_384, 'bytes in flight', [256, 16_777_216]),
    /** A third of the default socket buffer of Linux. Slow start increases it. */
    windowBytesInitial: setting(65_536, 'bytes in flight', [256, 16_777_216]),
    /** Allows 84 Mbit/s at a round trip of 100 ms. It is half of the socket buffer that transport-udp requests. */
    windowBytesMax: setting(1_048_576, 'bytes in flight', [256, 268_435_456]),
    /** Limits the memory of both sides. At 1,200 bytes per datagram, windowBytesMax is reached first. */
    windowPacketsMax: setting(2_048, 'datagrams in flight', [8, 32_768]),
    /** Messages that arrived after a gap wait here. If they do not fit, the peer sends them again. */
    reorderBytesMax: setting(4_194_304, 'bytes per peer', [4_096, 1_073_741_824]),
    /** Room for sixteen of the longest messages. The first part of a message reserves room for all of it. */
    reassemblyBytesMax: setting(268_435_456, 'bytes of all peers', [4_096, 17_179_869_184]),
    /** A response usually follows within this time and carries the ack. A sender can ask for an earlier one. */
    ackDelayMs: setting(5, 'ms', [0, 200]),
    /** About as many as arrive in one turn of the event loop. A sender with a small window asks for more acks. */
    ackEvery: setting(32, 'datagrams', [1, 1_024]),
    /** Used until a round trip has been measured. RFC 6298 has 1 s, which suits the whole Internet. */
    rtoInitialMs: setting(250, 'ms', [5, 60_000]),
    /** Longer than an ack delay plus a garbage collection. The last packets are repeated earlier than this. */
    rtoMinMs: setting(50, 'ms', [2, 10_000]),
    /**
     * Links work again within two seconds after a partition. Until then, each silent peer gets one datagram in that
     * time.
     */
    rtoMaxMs: setting(2_000, 'ms', [10, 60_000]),
    /** Only starts a check by the failure detector. It must be early for a failover within half a second. */
    silentMs: setting(200, 'ms', [10, 600_000]),
    /** Not needed if a failure detector checks the peers. */
    keepaliveMs: setting(0, 'ms; 0 is off', [0, 3_600_000]),
    /** Groups have hundreds of members at most. Beyond this, a new peer replaces one without pending messages. */
    peersMax: setting(1_024, 'peers', [1, 1_048_576]),
    /** About 200 bytes each. If there are more, the oldest is dropped; real peers try again. */
    pendingMax: setting(256, 'unproven peers', [1, 65_536]),
    /** A peer that does not continue within this time has stopped, or its greeting was forged. */
    pendingMs: setting(10_000, 'ms', [10, 600_000]),
    /**
     * With `streams`, messages to a peer that gets this much within a second are sent over TCP. Below this, TCP would
     * save little.
     */
    streamAfterBytes: setting(262_144, 'bytes', [1, 1_073_741_824]),
    /**
     * Nodes with this setting know each other by their advertised addresses, whichever address a datagram comes from.
     * Groups need this on hosts with several addresses, and turn it on.
     */
    announcesAddress: flag(false),
    /** Time to send queued messages. A transport must close within a second. */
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
