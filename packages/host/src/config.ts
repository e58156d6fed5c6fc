import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of the host itself. Each role has separate settings. */
export const hostConfig = defineConfig(
  {
    /** How long a stopping node may take to leave the cluster. On a local network, this takes about a second. */
    leaveTimeoutMs: setting(5_000, 'ms', [0, 120_000]),
    /** How long one attempt to join the cluster may take. After a timeout, the node keeps trying. */
    joinTimeoutMs: setting(5_000, 'ms', [100, 120_000]),
    /**
     * The pause after the first failed attempt to join. It doubles with each further failure, and jitter shortens each
     * pause by up to half. The default is short because the nodes of a cluster often start at the same time.
     */
    joinRetryMinMs: setting(250, 'ms', [10, 60_000]),
    /** The longest pause between two attempts to join. */
    joinRetryMaxMs: setting(10_000, 'ms', [10, 600_000]),
    /** How often the node saves the addresses of the other nodes, so that it can find them after a restart. */
    peersWriteMs: setting(10_000, 'ms', [100, 3_600_000]),
    /**
     * The largest body of an HTTP request, unless the route sets its own limit. The default is enough for a list of a
     * few hundred addresses.
     */
    bodyBytesMax: setting(65_536, 'bytes', [1_024, 16_777_216]),
    /**
     * How many connections each HTTP port reserves for ordinary requests. The connections for streams (see streamsMax)
     * are accepted in addition.
     */
    connectionsMax: setting(256, 'count', [4, 65_536]),
    /** How many streams may be open at each HTTP port, such as watches, event streams and chats in browsers. */
    streamsMax: setting(2_500, 'count', [1, 1_000_000]),
    /**
     * With --web-behind-proxy, the number of proxies in front of the node that append to X-Forwarded-For. For example,
     * it is 2 for a CDN followed by nginx.
     */
    webProxyHops: setting(1, 'count', [1, 16]),
    /** How long an HTTP client may take to send its request. */
    requestTimeoutMs: setting(10_000, 'ms', [100, 600_000]),
    /** How many event streams may be open at the same time. Each can buffer up to eventBufferBytesMax. */
    eventClientsMax: setting(64, 'count', [1, 4_096]),
    /**
     * How many events are buffered for a slow client before the oldest are dropped. The default has room for one event
     * about each member of a large cluster.
     */
    eventBufferMax: setting(1_024, 'events', [1, 65_536]),
    /**
     * How many bytes of events are buffered for a slow client before the oldest are dropped. With the default settings,
     * all event streams together buffer at most 64 MiB.
     */
    eventBufferBytesMax: setting(1_048_576, 'bytes', [4_096, 67_108_864]),
    /**
     * The size limit of a recording (--record), which prevents a forgotten recording from filling the disk. The default
     * holds about half a million events.
     */
    recordBytesMax: setting(67_108_864, 'bytes', [65_536, 17_179_869_184]),
    /**
     * How many bytes of a recording may be waiting to be written to disk. Further events are counted but not recorded.
     */
    recordBufferBytesMax: setting(4_194_304, 'bytes', [65_536, 268_435_456]),
    /**
     * The size limit of the node's history of recent events, metrics and log lines. It applies separately to the copy
     * in memory and to the copy in the data directory.
     */
    historyBytesMax: setting(4_194_304, 'bytes', [65_536, 268_435_456]),
    /** How often the node checks its data disk. If a check takes longer than this, the disk is treated as failing. */
    diskCheckMs: setting(10_000, 'ms', [100, 3_600_000]),
    /**
     * The node logs a warning if its free disk space falls below this value, or below a tenth of the disk's size if
     * that is smaller.
     */
    diskLowBytes: setting(1_073_741_824, 'bytes', [0, 1_099_511_627_776]),
    /**
     * The node stops being ready if its free disk space falls below this value, or below a hundredth of the disk's size
     * if that is smaller.
     */
    diskFullBytes: setting(67_108_864, 'bytes', [0, 1_099_511_627_776]),
    /** The interval between pings on an open stream. Proxies typically close a stream that is idle for 30 to 60 s. */
    eventPingMs: setting(15_000, 'ms', [100, 600_000]),
  },
  [['joinRetryMinMs must not exceed joinRetryMaxMs', (config) => config.joinRetryMinMs <= config.joinRetryMaxMs]],
);

/** The resolved settings of `hostConfig`. */
export type HostConfig = ConfigOf<typeof hostConfig.table>;
