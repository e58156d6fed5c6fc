import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** Most bytes of hard state, such as term and vote. It must fit into a slot of the state file. */
export const hardStateBytesMax = 1_024;

// Bytes of a segment besides its entries: header, start frame, terminator and seal.
const overheadBytes = 4_096;

/** Settings of a log. */
export const logConfig = defineConfig(
  {
    /** Largest segment. It holds about 200,000 small entries. */
    segmentBytes: setting(67_108_864, 'bytes', [8_192, 1_073_741_824]),
    /** Size of the first two segments after a start. Later ones grow fourfold. */
    firstSegmentBytes: setting(4_194_304, 'bytes', [8_192, 1_073_741_824]),
    /** Largest entry. Use snapshots or blobs for more. */
    entryBytesMax: setting(1_048_576, 'bytes', [64, 16_777_216]),
    /** Most bytes written with one sync. */
    batchBytesMax: setting(1_048_576, 'bytes', [1_024, 67_108_864]),
    /** Bytes that are not yet durable. Beyond this, `append` throws `STORAGE_BUSY`. */
    queueBytesMax: setting(16_777_216, 'bytes', [1_024, 1_073_741_824]),
    /** Newest entries kept in memory. Raft uses at most 128 KiB of this, because it has its own `cacheBytesMax`. */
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

/** The settings of a log, resolved: see `logConfig`. */
export type LogConfig = ConfigOf<typeof logConfig.table>;
