import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The settings of a host. Roles have their own. */
export const hostConfig = defineConfig(
  {
    /** Longest time to leave the cluster. On a local network, a leave takes about a second. */
    leaveTimeoutMs: setting(5_000, 'ms', [0, 120_000]),
    /** Time for one attempt to join. The node tries again afterwards. */
    joinTimeoutMs: setting(5_000, 'ms', [100, 120_000]),
    /** First pause before the next attempt to join. Nodes of a cluster often start at the same time. */
    joinRetryMinMs: setting(250, 'ms', [10, 60_000]),
    /** Longest pause before the next attempt to join. */
    joinRetryMaxMs: setting(10_000, 'ms', [10, 600_000]),
    /** How often the node stores the addresses of other nodes, for its next start. */
    peersWriteMs: setting(10_000, 'ms', [100, 3_600_000]),
    /**
     * Largest body of an HTTP request, unless its route has another limit. Enough for a list of a few hundred
     * addresses.
     */
    bodyBytesMax: setting(65_536, 'bytes', [1_024, 16_777_216]),
    /** Connections that each HTTP port keeps for requests. It accepts those for streamsMax in addition. */
    connectionsMax: setting(256, 'count', [4, 65_536]),
    /** Open streams at each HTTP port: watches of clients, events, and browsers in the chat. */
    streamsMax: setting(2_500, 'count', [1, 1_000_000]),
    /** With --web-behind-proxy: the proxies in a row that add to X-Forwarded-For, such as 2 for a CDN and nginx. */
    webProxyHops: setting(1, 'count', [1, 16]),
    /** Time for an HTTP client to send its request. */
    requestTimeoutMs: setting(10_000, 'ms', [100, 600_000]),
    /** Event streams at the same time. Each can use eventBufferBytesMax. */
    eventClientsMax: setting(64, 'count', [1, 4_096]),
    /** Events that wait for a slow client: one for each member of a large cluster. */
    eventBufferMax: setting(1_024, 'events', [1, 65_536]),
    /** Bytes of events that wait for a slow client. All streams together use at most 64 MiB. */
    eventBufferBytesMax: setting(1_048_576, 'bytes', [4_096, 67_108_864]),
    /** Largest recording: about half a million events, so that a forgotten recording does not fill the disk. */
    recordBytesMax: setting(67_108_864, 'bytes', [65_536, 17_179_869_184]),
    /** Events of a recording that wait for the disk. Beyond this, they are only counted. */
    recordBufferBytesMax: setting(4_194_304, 'bytes', [65_536, 268_435_456]),
    /** Events, figures and log lines of the last hours, in memory and again in the data directory. */
    historyBytesMax: setting(4_194_304, 'bytes', [65_536, 268_435_456]),
    /** How often the node checks its data disk. A check that takes longer counts as a failure. */
    diskCheckMs: setting(10_000, 'ms', [100, 3_600_000]),
    /** Free disk space below which the node logs a warning. On disks below 10 GiB, the limit is a tenth of the disk. */
    diskLowBytes: setting(1_073_741_824, 'bytes', [0, 1_099_511_627_776]),
    /**
     * Free disk space below which the node is not ready. On disks below 6 GiB, the limit is a hundredth of the disk.
     */
    diskFullBytes: setting(67_108_864, 'bytes', [0, 1_099_511_627_776]),
    /** Time between pings on an open stream. Proxies close silent streams after 30 to 60 s. */
    eventPingMs: setting(15_000, 'ms', [100, 600_000]),
  },
  [['joinRetryMinMs must not exceed joinRetryMaxMs', (config) => config.joinRetryMinMs <= config.joinRetryMaxMs]],
);

/** The resolved settings of `hostConfig`. */
export type HostConfig = ConfigOf<typeof hostConfig.table>;
