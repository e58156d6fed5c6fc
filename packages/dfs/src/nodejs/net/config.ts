import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** Settings of the connections between clients and file servers, and between file servers. */
export const transferConfig = defineConfig(
  {
    /** The maximum number of bytes in flight in one transfer. A transfer whose sender exceeds it fails. */
    windowBytes: setting(8_388_608, 'bytes', [1_048_576, 268_435_456]),
    /** The memory for all transfers of a node. While it is used up, the node stops reading incoming content. */
    budgetBytes: setting(67_108_864, 'bytes', [4_194_304, 17_179_869_184]),
    /** The maximum number of incoming connections. Each needs about 30 KB. */
    connectionsMax: setting(512, 'count', [1, 65_536]),
    /** The maximum number of concurrent puts and gets on one connection. Further ones fail with DFS_BUSY. */
    transfersMax: setting(1_024, 'count', [1, 65_536]),
    /** A peer that makes no progress for this long is disconnected, and its unfinished content is deleted. */
    stallMs: setting(30_000, 'ms', [10, 3_600_000]),
    /**
     * The maximum number of blobs that a server keeps readable for running gets, and of deleted blobs that it keeps
     * readable for a backup. Each needs some memory.
     */
    keptBlobsMax: setting(500_000, 'count', [0, 100_000_000]),
    /**
     * The time allowed for connecting to a server and receiving its greeting. It is extended up to `stallMs` while the
     * server responds on other connections.
     */
    dialMs: setting(2_000, 'ms', [10, 60_000]),
    /**
     * How long to wait for the response to a request that transfers no content, such as a lookup. The default is twice
     * the time that a server waits for the metadata log (`requestTimeoutMs`).
     */
    requestMs: setting(10_000, 'ms', [10, 3_600_000]),
    /** How long the connection of a finished large transfer stays open for reuse. */
    idleMs: setting(30_000, 'ms', [10, 3_600_000]),
  },
  [['windowBytes must be at most budgetBytes', (c) => c.windowBytes <= c.budgetBytes]],
);

/** The resolved settings of transfers between clients and file servers. See `transferConfig`. */
export type TransferConfig = ConfigOf<typeof transferConfig.table>;
