import type { ServerId } from '../model.ts';
import { chunkSlots, hexAt, SlotIndex, wordsOf } from './tables.ts';
import type { Remembered } from './records.ts';
import { fnv1a } from '@grp/core/wire';

const idWords = 4;
const packedId = /^[\da-f]{32}$/;

interface Chunk {
  readonly words: Uint32Array;
  readonly versions: Float64Array;
  /** A hash of the file's name. 0: unknown, because snapshots do not have it. So no command may depend on it. */
  readonly names: Uint32Array;
  /** For a version, its holders. For a conflict, whether the newest version is a deletion marker. */
  readonly outcomes: (readonly ServerId[] | boolean)[];
}

/**
 * The outcomes of the last requests, by request id. Every node has 65,536 of them, and as a map of objects they would take four
 * times the memory.
 */
export class RequestTable {
  readonly #max: number;
  /** A ring: the oldest outcome is in the slot `#first`. */
  readonly #chunks: (Chunk | undefined)[];
  readonly #index = new SlotIndex();
  /** Ids that are not 32 hexadecimal digits, by slot. */
  readonly #texts = new Map<number, string>();
  #first = 0;
  /** Changes with each write of a client. It is not replicated. */
  addedCount = 0;
  /** The snapshot that has filled this table may lack outcomes up to this position, also if the limit is higher now. */
  forgottenInSnapshot = 0;

  /** @param max how many outcomes are kept */
  constructor(max: number) {
    this.#max = max;
    this.#chunks = Array.from({ length: Math.ceil((max + 1) / chunkSlots) });
  }

  get size(): number {
    return this.#index.size;
  }

  has(requestId: string): boolean {
    return this.#slotOf(requestId) !== undefined;
  }

  get(requestId: string): Remembered | undefined {
    const slot = this.#slotOf(requestId);
    return slot === undefined ? undefined : outcomeAt(this.#chunks, slot);
  }

  /** Whether the id was used for another name. Undefined: the table does not know the name. */
  hasOtherName(requestId: string, name: string): boolean | undefined {
    const slot = this.#slotOf(requestId);
    if (slot === undefined) return false;
    const hash = this.#chunks[Math.floor(slot / chunkSlots)]?.names[slot % chunkSlots];
    return hash === 0 ? undefined : hash !== fnv1a(name) >>> 0;
  }

  /** The id must not be there yet. Forgets the oldest outcome if there are too many. */
  add(requestId: string, outcome: Remembered, name?: string): void {
    this.addedCount++;
    const slot = this.#slotAfter(this.size);
    const isPacked = packedId.test(requestId);
    const chunk = (this.#chunks[Math.floor(slot / chunkSlots)] ??= newChunk());
    const at = slot % chunkSlots;
    chunk.words.set(isPacked ? wordsOf(requestId) : [fnv1a(requestId), 0, 0, 0], at * idWords);
    if (!isPacked) this.#texts.set(slot, requestId);
    chunk.names[at] = name === undefined ? 0 : fnv1a(name);
    chunk.versions[at] = outcome.version;
    chunk.outcomes[at] = outcome.kind === 'committed' ? outcome.holders : outcome.deleted;
    this.#index.add(this.#wordAt(slot), slot);
    if (this.size <= this.#max) return;
    this.#index.delete(this.#wordAt(this.#first), this.#first);
    this.#texts.delete(this.#first);
    this.#first = this.#slotAfter(1);
  }

  /** All present outcomes, oldest first, created one by one. Later changes of the table do not affect them. */
  capture(): Generator<readonly [requestId: string, outcome: Remembered]> {
    const chunks = this.#chunks.map((chunk) => chunk && copyOf(chunk));
    const texts = new Map(this.#texts);
    const slots = Array.from({ length: this.size }, (_, index) => this.#slotAfter(index));
    return (function* () {
      for (const slot of slots) {
        const { words } = chunks[Math.floor(slot / chunkSlots)] as Chunk;
        const id = texts.get(slot) ?? hexAt(words, (slot % chunkSlots) * idWords, idWords);
        yield [id, outcomeAt(chunks, slot)] as const;
      }
    })();
  }

  #slotAfter(count: number): number {
    return (this.#first + count) % (this.#chunks.length * chunkSlots);
  }

  #slotOf(requestId: string): number | undefined {
    if (!packedId.test(requestId)) {
      return this.#index.find(fnv1a(requestId), (slot) => this.#texts.get(slot) === requestId);
    }
    const id = wordsOf(requestId);
    return this.#index.find(
      id[0],
      (slot) => id.every((word, index) => this.#wordAt(slot, index) === word) && !this.#texts.has(slot),
    );
  }

  #wordAt(slot: number, word = 0): number {
    const { words } = this.#chunks[Math.floor(slot / chunkSlots)] as Chunk;
    return words[(slot % chunkSlots) * idWords + word] as number;
  }
}

function newChunk(): Chunk {
  return {
    words: new Uint32Array(chunkSlots * idWords),
    versions: new Float64Array(chunkSlots),
    names: new Uint32Array(chunkSlots),
    outcomes: [],
  };
}

function copyOf({ words, versions, names, outcomes }: Chunk): Chunk {
  return { words: words.slice(), versions: versions.slice(), names, outcomes: [...outcomes] };
}

function outcomeAt(chunks: readonly (Chunk | undefined)[], slot: number): Remembered {
  const { versions, outcomes } = chunks[Math.floor(slot / chunkSlots)] as Chunk;
  const version = versions[slot % chunkSlots] as number;
  const outcome = outcomes[slot % chunkSlots] as readonly ServerId[] | boolean;
  if (typeof outcome === 'boolean') return { kind: 'conflict', version, deleted: outcome };
  return { kind: 'committed', version, holders: outcome };
}
