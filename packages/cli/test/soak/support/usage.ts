// A node that imports this responds to each message of its parent process with what it needs. Start it with --expose-gc.
import { peakBytes } from '@grp/testkit/peak-memory';

/** What a process needs. */
export interface Usage {
  /** The heap and the buffers, without garbage. */
  readonly liveBytes: number;
  readonly peakBytes: number;
  readonly cpuMs: number;
}

process.on('message', () => {
  const { user, system } = process.cpuUsage();
  globalThis.gc?.();
  // Buffers are freed after the collection.
  setTimeout(() => {
    globalThis.gc?.();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    const liveBytes = heapUsed + arrayBuffers;
    process.send?.({ liveBytes, peakBytes: peakBytes(), cpuMs: (user + system) / 1_000 } satisfies Usage);
  }, 100);
});
process.channel?.unref?.();
