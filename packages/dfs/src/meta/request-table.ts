// Remembers the results of the latest puts and removals by request id, which makes retries idempotent: apply.ts returns
// the remembered result instead of executing a request again. The results are part of the replicated state.
//
// The table is a ring buffer with a hash index, and evicts the oldest result when it is full. It keeps 65,536 results
// by default, which would take four times the memory as a map of objects. So they are stored in typed arrays, which are
// allocated in chunks as needed. A "slot" is an index into the ring.
import type { ServerId } from '../model.ts';
import { chunkSlots, hexAt, SlotIndex, wordsOf } from './tables.ts';
import type { Remembered } from './records.ts';
import { fnv1a } from '@grp/core/internal';

const idWords = 4;
/** An id of this form is packed into four words. Any other id is kept as a string in `#texts`. */
const packedId = /^[\da-f]{32}$/;

interface Chunk {
  /** `idWords` words per slot: the packed id, or the hash of an id that cannot be packed. The index uses the first. */
  readonly words: Uint32Array;
  readonly versions: Float64Array;
  /**
   * A hash of the file's name, or 0 if it is unknown. Snapshots do not contain it, so it can differ between nodes and
   * must not influence the result of a command.
   */
  readonly names: Uint32Array;
  /** For a committed write, its `fingerprintOf`. As with `names`, 0 means unknown, and snapshots do not contain it. */
  readonly contents: Uint32Array;
  /** For a commit, the servers that held the content. For a conflict, whether the file had been removed. */
  readonly outcomes: (readonly ServerId[] | boolean)[];
}

export class RequestTable {
  readonly #max: number;
  /** The ring. It has at least one spare slot, because `add` writes the new result before it evicts the oldest. */
  readonly #chunks: (Chunk | undefined)[];
  readonly #index = new SlotIndex();
  /** Ids that are not 32 hexadecimal digits, by slot. */
  readonly #texts = new Map<number, string>();
  /** The slot of the oldest result. */
  #first = 0;
  /** The number of calls to `add` on this node. The master watches it to notice that clients are writing. */
  addedCount = 0;
  /** The snapshot that filled this table may lack results up to this log position, even if the table is not full. */
  forgottenInSnapshot = 0;

  /** @param max how many results are kept */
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

  /**
   * Whether the id was used for a file with a different name. Returns false for an unknown id, and undefined if the id
   * is known but its name is not.
   */
  hasOtherName(requestId: string, name: string): boolean | undefined {
    const slot = this.#slotOf(requestId);
    if (slot === undefined) return false;
    const hash = this.#chunks[Math.floor(slot / chunkSlots)]?.names[slot % chunkSlots];
    return hash === 0 ? undefined : hash !== fnv1a(name) >>> 0;
  }

  /**
   * Whether the id was used to commit other content. Returns undefined if the table does not know the content.
   * @param sha256 that of a put's content, or empty for a removal
   */
  hasOtherContent(requestId: string, sha256: string): boolean | undefined {
    const slot = this.#slotOf(requestId);
    if (slot === undefined) return undefined;
    const fingerprint = this.#chunks[Math.floor(slot / chunkSlots)]?.contents[slot % chunkSlots];
    return fingerprint === 0 ? undefined : fingerprint !== fingerprintOf(sha256);
  }

  /** Adds the result for an id that is not in the table yet. Evicts the oldest result if the table is full. */
  add(requestId: string, outcome: Remembered, name?: string, sha256?: string): void {
    this.addedCount++;
    const slot = this.#slotAfter(this.size);
    const isPacked = packedId.test(requestId);
    const chunk = (this.#chunks[Math.floor(slot / chunkSlots)] ??= newChunk());
    const at = slot % chunkSlots;
    chunk.words.set(isPacked ? wordsOf(requestId) : [fnv1a(requestId), 0, 0, 0], at * idWords);
    if (!isPacked) this.#texts.set(slot, requestId);
    chunk.names[at] = name === undefined ? 0 : fnv1a(name);
    chunk.contents[at] = sha256 === undefined ? 0 : fingerprintOf(sha256);
    chunk.versions[at] = outcome.version;
    chunk.outcomes[at] = outcome.kind === 'committed' ? outcome.holders : outcome.deleted;
    this.#index.add(this.#wordAt(slot), slot);
    if (this.size <= this.#max) return;
    this.#index.delete(this.#wordAt(this.#first), this.#first);
    this.#texts.delete(this.#first);
    this.#first = this.#slotAfter(1);
  }

  /** Returns all results as they are now, oldest first, unaffected by later changes to the table. */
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

/** Shortens a SHA-256 to 32 bits, of which one is always set. */
function fingerprintOf(sha256: string): number {
  return (fnv1a(sha256) | 1) >>> 0;
}

function newChunk(): Chunk {
  return {
    words: new Uint32Array(chunkSlots * idWords),
    versions: new Float64Array(chunkSlots),
    names: new Uint32Array(chunkSlots),
    contents: new Uint32Array(chunkSlots),
    outcomes: [],
  };
}

/** Copies a chunk for `capture`. `names` and `contents` are not copied, because a snapshot never reads them. */
function copyOf({ words, versions, names, contents, outcomes }: Chunk): Chunk {
  return { words: words.slice(), versions: versions.slice(), names, contents, outcomes: [...outcomes] };
}

function outcomeAt(chunks: readonly (Chunk | undefined)[], slot: number): Remembered {
  const { versions, outcomes } = chunks[Math.floor(slot / chunkSlots)] as Chunk;
  const version = versions[slot % chunkSlots] as number;
  const outcome = outcomes[slot % chunkSlots] as readonly ServerId[] | boolean;
  if (typeof outcome === 'boolean') return { kind: 'conflict', version, deleted: outcome };
  return { kind: 'committed', version, holders: outcome };
}
