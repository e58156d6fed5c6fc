import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** The maximum size of the hard state, such as term and vote. It must fit into one slot of the state file. */
export const hardStateBytesMax = 1_024;

// An upper bound on the bytes that a segment needs for its header, start frame, seal and terminator.
const overheadBytes = 4_096;

/** Settings of a log. */
export const logConfig = defineConfig(
  {
    /** The maximum size of a segment file. At the default size, a segment holds about 200,000 small entries. */
    segmentBytes: setting(67_108_864, 'bytes', [8_192, 1_073_741_824]),
    /**
     * The size of the first two segments after the log is opened. Each later segment is four times as large as the one
     * before, up to `segmentBytes`.
     */
    firstSegmentBytes: setting(4_194_304, 'bytes', [8_192, 1_073_741_824]),
    /** The maximum size of an entry's payload. Use snapshots for larger data. */
    entryBytesMax: setting(1_048_576, 'bytes', [64, 16_777_216]),
    /** The size at which a batch, which is written with one sync, accepts no further entries. */
    batchBytesMax: setting(1_048_576, 'bytes', [1_024, 67_108_864]),
    /** The maximum number of bytes that may wait to be synced. Beyond this, `append` throws `STORAGE_BUSY`. */
    queueBytesMax: setting(16_777_216, 'bytes', [1_024, 1_073_741_824]),
    /**
     * The size of the in-memory cache of the newest entries. Raft uses at most 128 KiB of it, because Raft has its own
     * cache and its own `cacheBytesMax`.
     */
    cacheBytesMax: setting(16_777_216, 'bytes', [0, 4_294_967_296]),
    /** How often the log checks whether a full disk has space again. */
    fullRetryMs: setting(1_000, 'ms', [10, 60_000]),
  },
  [
    ['firstSegmentBytes must be at most segmentBytes', (c) => c.firstSegmentBytes <= c.segmentBytes],
    [
      'batchBytesMax, twice entryBytesMax and 4,096 bytes must fit into firstSegmentBytes',
      (c) => c.batchBytesMax + 2 * c.entryBytesMax + overheadBytes <= c.firstSegmentBytes,
    ],
  ],
);

/** The settings of a log, with the defaults filled in. See `logConfig`. */
export type LogConfig = ConfigOf<typeof logConfig.table>;
