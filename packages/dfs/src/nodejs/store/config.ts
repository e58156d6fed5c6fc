import { defineConfig, setting, type ConfigOf } from '@grp/core';

/** Bytes of content under one CRC: on the disk, on the wire and in memory. The last frame of a blob may be shorter. */
export const frameBytes = 1_048_576;

/** Settings of a blob store. */
export const storeConfig = defineConfig(
  {
    /**
     * Largest content that goes into the segments for small content. They are filled with zeros in advance, which makes
     * syncs a third faster.
     */
    smallBlobBytesMax: setting(65_536, 'bytes', [0, 1_048_576]),
    /**
     * Largest content that goes into a segment. Larger content gets a file of its own, which can be deleted without
     * copying other content.
     */
    logBlobBytesMax: setting(4_194_304, 'bytes', [65_536, 8_388_608]),
    /** Size of a segment for small content: about 16,000 files of 4 KiB. */
    smallSegmentBytes: setting(67_108_864, 'bytes', [65_536, 1_073_741_824]),
    /** Size of a segment for larger content. */
    bulkSegmentBytes: setting(268_435_456, 'bytes', [1_048_576, 2_147_483_648]),
    /** Zeros written in advance, so that a sync does not have to store a new file size. */
    aheadBytes: setting(2_097_152, 'bytes', [0, 67_108_864]),
    /** Most bytes in one write. The rest waits for the next one. */
    batchBytesMax: setting(8_388_608, 'bytes', [65_536, 67_108_864]),
    /** Bytes of large content between two syncs, so that the last sync is short. */
    syncBytes: setting(33_554_432, 'bytes', [1_048_576, 1_073_741_824]),
    /**
     * Free space that puts and repair copies cannot use, because the metadata's log and deletions need it. A compaction
     * may borrow most of it while it rewrites a segment.
     */
    reserveBytes: setting(268_435_456, 'bytes', [0, 1_099_511_627_776]),
    /** Memory for small files that were read last. Reading them again takes no time of the disk. */
    recentBytesMax: setting(8_388_608, 'bytes', [0, 1_099_511_627_776]),
    /**
     * Share of deleted content at which a segment is rewritten. On a nearly full disk, 10 % are enough. The two segments
     * that are still being filled keep their deleted content until they are full, or until the disk is nearly full.
     */
    garbagePercent: setting(45, 'percent', [5, 95]),
  },
  [['smallBlobBytesMax must be at most logBlobBytesMax', (c) => c.smallBlobBytesMax <= c.logBlobBytesMax]],
);

/** The settings of a blob store, resolved: see `storeConfig`. */
export type StoreConfig = ConfigOf<typeof storeConfig.table>;
