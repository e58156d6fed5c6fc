import { defineConfig, setting, type ConfigOf } from '@grp/core';

/**
 * The size of a frame, the unit of content that one CRC covers on disk, on the wire and in memory. The last frame of a
 * blob may be shorter.
 */
export const frameBytes = 1_048_576;

/** The settings of a blob store. The store appends blobs to log files, which are called segments. */
export const storeConfig = defineConfig(
  {
    /**
     * The largest blob that goes into the segments (log files) for small blobs. These segments are filled with zeros in
     * advance, which makes syncs a third faster.
     */
    smallBlobBytesMax: setting(65_536, 'bytes', [0, 1_048_576]),
    /**
     * The largest blob that goes into a segment. A larger blob gets a file of its own, which can be deleted without
     * copying other blobs.
     */
    logBlobBytesMax: setting(4_194_304, 'bytes', [65_536, 8_388_608]),
    /** The size of a segment for small blobs. The default holds about 16,000 files of 4 KiB. */
    smallSegmentBytes: setting(67_108_864, 'bytes', [65_536, 1_073_741_824]),
    /** The size of a segment for blobs above `smallBlobBytesMax`. */
    bulkSegmentBytes: setting(268_435_456, 'bytes', [1_048_576, 2_147_483_648]),
    /**
     * How many zeros are written ahead of the last record in a segment for small blobs, so that a sync does not have to
     * store a new file size.
     */
    aheadBytes: setting(2_097_152, 'bytes', [0, 67_108_864]),
    /**
     * The most bytes of records that are combined into one write to a segment. Further records wait for the next write.
     */
    batchBytesMax: setting(8_388_608, 'bytes', [65_536, 67_108_864]),
    /**
     * A blob with its own file is synced in the background each time this many bytes have been written, so that its
     * final sync is short.
     */
    syncBytes: setting(33_554_432, 'bytes', [1_048_576, 1_073_741_824]),
    /**
     * Free space that puts and repair copies cannot use, because the metadata's log and deletions need it. A compaction
     * may borrow most of it while it rewrites a segment.
     */
    reserveBytes: setting(268_435_456, 'bytes', [0, 1_099_511_627_776]),
    /** The size of the cache for recently read small files, which are then served without reading the disk. */
    recentBytesMax: setting(8_388_608, 'bytes', [0, 1_099_511_627_776]),
    /**
     * The share of deleted content at which a segment is rewritten to free its space. On a nearly full disk, 10 % is
     * enough. The two segments that are still being filled keep their deleted content until they are full, or until the
     * disk is nearly full.
     */
    garbagePercent: setting(45, 'percent', [5, 95]),
  },
  [['smallBlobBytesMax must be at most logBlobBytesMax', (c) => c.smallBlobBytesMax <= c.logBlobBytesMax]],
);

/** The settings of a blob store, resolved: see `storeConfig`. */
export type StoreConfig = ConfigOf<typeof storeConfig.table>;
