// Triggers cheap garbage collections while a program reads a lot of content.
//
// Buffers live outside the JavaScript heap, so they do not fill V8's young generation. V8 would free the buffers that
// the program has dropped only by collecting the whole heap, which takes longer than reading them. A young collection
// is much cheaper, but Node.js can request one only with a process-wide flag, which a library must not set. So this
// class provokes one, by filling the rest of the young generation with arrays that it throws away. See
// docs/adr/0030-the-lookup-brings-the-file.md.

/** Other runtimes do not report their heap as Node.js does. */
const isNode = !('bun' in process.versions || 'deno' in process.versions);
const checkEveryBytes = 4_194_304;
/** Provoke a collection when buffers have grown by this much. At 25 to 64 MiB, V8 would collect the whole heap. */
const grownBytesMax = 12_582_912;
/** A young generation with more free space than this is left alone, because filling it would take over 10 ms. */
const filledBytesMax = 67_108_864;
/** The arrays take 2 KiB each. Much larger ones would make V8 enlarge the young generation during a long transfer. */
const fillerLength = 256;

export class YoungGarbage {
  /** The bytes noted since the last check. */
  #bytes = 0;
  /** The lowest size of external memory seen since the last attempt at a collection. Growth is measured from here. */
  #lowestBytes = Infinity;
  /** The arrays are assigned to this field so that the compiler cannot optimize their allocation away. */
  filler: unknown;

  /** Records that the program has received this many bytes in new buffers, and provokes a collection if one is due. */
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
    // oxlint-disable-next-line unicorn/no-new-array -- the fastest way to take memory of the heap
    for (let filled = 0; filled <= freeBytes; filled += 8 * fillerLength) this.filler = new Array(fillerLength);
    this.filler = undefined;
  }
}
