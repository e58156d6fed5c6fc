// The bytes of a multipart object. The machine of its get decides when they begin and end.
import type { Readable } from 'node:stream';
import type { GetOptions } from '../../client/get-machine.ts';
import type { FoundReply } from '../../messages.ts';
import { inlineBytesMax } from '../../meta/inline-content.ts';
import type { FileServer, Manifest, Parts } from '../../model.ts';
import { keepBlobs } from './keep-blobs.ts';
import { failureOf, type ClientContext, type MetaClient } from './meta-client.ts';

/** The most files whose lists of parts are cached. Each has at most 10,000 parts, and each part needs about 0.2 KB. */
const tablesMax = 32;
const partsPerRequest = 1_000;

interface Range {
  readonly offset: number;
  readonly length: number;
}

/** A part of a file, and which of its bytes are read. Undefined: all. */
interface Piece {
  readonly manifest: Manifest;
  readonly range: Range | undefined;
}

/** The parts of files. They never change, so a client that reads many ranges asks for them once. */
export class PartTables {
  readonly #meta: MetaClient;
  readonly #known = new Map<string, Promise<readonly Manifest[]>>();

  constructor(meta: MetaClient) {
    this.#meta = meta;
  }

  /**
   * The parts that overlap this range. Undefined: the file was deleted.
   * @param isFresh bypasses the cache, so that the holders are current
   */
  async within(
    { prefix, bytes: all }: Parts,
    { offset, length }: Range,
    isFresh: boolean,
  ): Promise<readonly Piece[] | undefined> {
    const known = (isFresh ? undefined : this.#known.get(prefix)) ?? this.#ask(prefix);
    this.#known.delete(prefix);
    this.#known.set(prefix, known);
    if (this.#known.size > tablesMax) this.#known.delete(this.#known.keys().next().value as string);
    known.catch(() => this.#known.delete(prefix));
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
    this.#known.delete(prefix);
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
  /** The file servers that run, as far as the client knows. */
  readonly servers: () => Promise<readonly FileServer[]>;
  readonly signal: AbortSignal;
}

/**
 * Makes sure that all parts of a range stay readable until `signal` aborts, and reads one after the other.
 * @param open begins the get of one part
 * @throws GrpError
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
    // A short last part is read at once. It may be only in the log so far, where no server can keep it.
    const short = (pieces.at(-1)?.manifest.bytes ?? Infinity) <= inlineBytesMax ? gets.pop() : undefined;
    if (short !== undefined) tail = await open(short).toArray();
    // If the version still exists now, no server was told to delete a part before it began to keep it.
    await meta.expect('found', { kind: 'lookup', name, version, readsParts: true }, signal);
  }

  for (const part of gets) yield* open(part);
  yield* tail;
}
