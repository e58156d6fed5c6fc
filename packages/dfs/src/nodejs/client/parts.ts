// Reads a multipart file, such as the result of an S3 multipart upload. Each part is stored as a file of its own.
// The parts' names share a prefix, and the content is their concatenation in the order of their names.
//
// `GetRun` calls `readParts` when a lookup has found such a version. It lists the parts that overlap the requested
// range, asks the servers to keep them in case the version is deleted meanwhile, and then reads them one after another,
// each with its own get.
import type { Readable } from 'node:stream';
import type { GetOptions } from '../../client/get-machine.ts';
import type { FoundReply } from '../../messages.ts';
import { inlineBytesMax } from '../../meta/inline-content.ts';
import type { FileServer, Manifest, Parts } from '../../model.ts';
import { keepBlobs } from './keep-blobs.ts';
import { failureOf, type ClientContext, type MetaClient } from './meta-client.ts';

/** How many files' lists of parts are cached. A file has at most 10,000 parts, and each part needs about 0.2 KB. */
const tablesMax = 32;
const partsPerRequest = 1_000;

interface Range {
  readonly offset: number;
  readonly length: number;
}

/** A part of a file, and the range to read within that part. If `range` is undefined, the whole part is read. */
interface Piece {
  readonly manifest: Manifest;
  readonly range: Range | undefined;
}

/**
 * An LRU cache of the lists of parts, by prefix. The parts of a version never change, so a client that reads many
 * ranges of it needs to list them only once.
 */
export class PartTables {
  readonly #meta: MetaClient;
  readonly #tables = new Map<string, Promise<readonly Manifest[]>>();

  constructor(meta: MetaClient) {
    this.#meta = meta;
  }

  /**
   * Returns the parts that overlap this range, or undefined if parts are missing because the version was deleted.
   * @param isFresh bypasses the cache, so that the parts' lists of holders are current
   */
  async within(
    { prefix, bytes: all }: Parts,
    { offset, length }: Range,
    isFresh: boolean,
  ): Promise<readonly Piece[] | undefined> {
    const known = (isFresh ? undefined : this.#tables.get(prefix)) ?? this.#ask(prefix);
    // Reinserting the entry moves it to the end of the map, so the first key is the least recently used.
    this.#tables.delete(prefix);
    this.#tables.set(prefix, known);
    if (this.#tables.size > tablesMax) this.#tables.delete(this.#tables.keys().next().value as string);
    known.catch(() => this.#tables.delete(prefix));
    const pieces: Piece[] = [];
    let at = 0;
    for (const manifest of await known) {
      const { bytes } = manifest;
      const [first, last] = [Math.max(0, offset - at), Math.min(bytes, offset + length - at)];
      const range = first === 0 && last === bytes ? undefined : { offset: first, length: last - first };
      if (last > first) pieces.push({ manifest, range });
      at += bytes;
    }
    if (at === all) return pieces;
    this.#tables.delete(prefix);
    return undefined;
  }

  async #ask(prefix: string): Promise<readonly Manifest[]> {
    const parts: Manifest[] = [];
    for (let after: string | undefined; ;) {
      const request = { kind: 'browse', prefix, after, limit: partsPerRequest } as const;
      const { versions, more } = await this.#meta.expect('browsed', request, undefined);
      parts.push(...versions);
      after = versions.at(-1)?.name;
      if (!more) return parts;
    }
  }
}

export interface PartsOptions {
  readonly get: GetOptions;
  readonly meta: MetaClient;
  readonly parts: PartTables;
  /** Returns the file servers that are up, as far as the client knows. */
  readonly servers: () => Promise<readonly FileServer[]>;
  readonly signal: AbortSignal;
}

/**
 * Yields the content of a range of a multipart file. If the range is long or spans several parts, it first asks the
 * servers to keep those parts readable until `signal` aborts.
 * @param open starts the get of one part
 * @throws GrpError DFS_NOT_FOUND if the version was deleted, and the errors of the parts' gets
 */
export async function* readParts(
  context: ClientContext,
  { get, meta, parts: tables, servers: running, signal }: PartsOptions,
  { manifest: { name, version, parts }, ...wanted }: Range & { readonly manifest: Manifest },
  open: (part: GetOptions) => Readable,
): AsyncGenerator<Uint8Array> {
  const isLong = wanted.length > context.transfer.windowBytes;
  const pieces = parts && (await tables.within(parts, wanted, isLong));
  if (pieces === undefined) throw failureOf({ code: 'DFS_NOT_FOUND', context: { version } }, name);

  const isKept = isLong || pieces.length > 1;
  const servers = isKept ? await running() : [];
  signal.throwIfAborted();
  const gets = pieces.map(({ manifest, range }) => {
    const holders = servers.filter(({ id }) => manifest.holders.includes(id));
    const kept: FoundReply = { kind: 'found', manifest, holders };
    const isWhole = get.isWhole && range === undefined;
    return { ...get, name: manifest.name, version: manifest.version, range, isWhole, known: undefined, kept };
  });

  let tail: readonly Uint8Array[] = [];
  if (isKept) {
    const versions = gets.map(({ kept }) => kept);
    await keepBlobs(context, versions, signal);
    // Read a short last part right now. So far it may exist only in the metadata log, where no file server can keep it.
    const short = (pieces.at(-1)?.manifest.bytes ?? Infinity) <= inlineBytesMax ? gets.pop() : undefined;
    if (short !== undefined) tail = await open(short).toArray();
    // Rule out a race with a deletion. If the version still exists now, no server was told to delete a part before it
    // began to keep that part.
    await meta.expect('found', { kind: 'lookup', name, version, readsParts: true }, signal);
  }

  for (const part of gets) yield* open(part);
  yield* tail;
}
