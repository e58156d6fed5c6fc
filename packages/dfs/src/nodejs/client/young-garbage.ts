/** Other runtimes do not report their heap as Node.js does. */
const isNode = !('bun' in process.versions || 'deno' in process.versions);
const checkEveryBytes = 4_194_304;
/** V8 begins to collect the whole heap when buffers have grown by 25 to 64 MiB. */
const grownBytesMax = 12_582_912;
/** Limits the time of one filling to about 5 ms. */
const filledBytesMax = 67_108_864;
/** Arrays of 64 KiB fill the fastest, but make V8 enlarge the generation. Up to this size, those of 2 KiB are fast enough. */
const smallBytesMax = 4_194_304;

/**
 * Has V8 free the content that a program has dropped while that is cheap. Buffers lie outside of the heap, so they do not fill
 * its young generation, and V8 would free them only by collecting the whole heap, which takes longer than reading them. Node.js
 * has no call for a young collection without a flag for the whole process. So this fills the rest of the young generation.
 */
export class YoungGarbage {
  #bytes = 0;
  #lowestBytes = Infinity;
  /** Keeps the compiler from leaving the allocation out. */
  filler: unknown;

  /** The program has received this much new memory. */
  note(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes < checkEveryBytes || !isNode) return;
    this.#bytes = 0;
    const v8 = process.getBuiltinModule('node:v8');
    const { external_memory: externalBytes } = v8.getHeapStatistics();
    this.#lowestBytes = Math.min(this.#lowestBytes, externalBytes);
    if (externalBytes - this.#lowestBytes < grownBytesMax) return;
    this.#lowestBytes = Infinity;
    const young = v8.getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space');
    const freeBytes = young?.space_available_size ?? Infinity;
    if (freeBytes > filledBytesMax) return;
    const fillerLength = freeBytes <= smallBytesMax ? 256 : 8_192;
    // oxlint-disable-next-line unicorn/no-new-array -- the fastest way to take memory of the heap
    for (let filled = 0; filled <= freeBytes; filled += 8 * fillerLength) this.filler = new Array(fillerLength);
    this.filler = undefined;
  }
}
