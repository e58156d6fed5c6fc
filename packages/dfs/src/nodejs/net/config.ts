import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** Settings of the connections between clients and file servers, and between file servers. */
export const transferConfig = defineConfig(
  {
    /** Bytes in flight of one transfer. A peer that sends more is disconnected. */
    windowBytes: setting(8_388_608, 'bytes', [1_048_576, 268_435_456]),
    /** Memory for all transfers of a node. If it is used up, the node stops reading from connections. */
    budgetBytes: setting(67_108_864, 'bytes', [4_194_304, 17_179_869_184]),
    /** Incoming connections. Each needs about 30 KB. */
    connectionsMax: setting(512, 'count', [1, 65_536]),
    /** Puts and gets at the same time on one connection. More get DFS_BUSY. */
    transfersMax: setting(1_024, 'count', [1, 65_536]),
    /** How long a peer may make no progress. Then it is disconnected, and its unfinished content deleted. */
    stallMs: setting(30_000, 'ms', [10, 3_600_000]),
    /** Blobs that stay readable for running gets, and deleted ones that stay readable for a backup. Each needs some memory. */
    keptBlobsMax: setting(500_000, 'count', [0, 100_000_000]),
    /** Time to connect and to receive the hello. Up to `stallMs`, if the server responds on other connections. */
    dialMs: setting(2_000, 'ms', [10, 60_000]),
    /** Time for the response to a request without content: twice the timeout of the log. */
    requestMs: setting(10_000, 'ms', [10, 3_600_000]),
    /** How long an unused connection stays open. */
    idleMs: setting(30_000, 'ms', [10, 3_600_000]),
  },
  [['windowBytes must be at most budgetBytes', (c) => c.windowBytes <= c.budgetBytes]],
);

/** The settings of transfers between clients and file servers, resolved: see `transferConfig`. */
export type TransferConfig = ConfigOf<typeof transferConfig.table>;
