// Reads a multipart file, such as the result of an S3 multipart upload. Each part is stored as a file of its own.
// The parts' names share a prefix, and the content is their concatenation in the order of their names.
//
// `GetRun` calls `readParts` when a lookup has found such a version. The read has three steps:
//
// 1. Plan: work out which slices of which parts make up the requested range.
// 2. Pin: ask the servers to keep those parts, in case the version is deleted during the read. A short read within a
//    single part skips this step.
// 3. Read the slices one after another, each with its own get.
import type { Readable } from 'node:stream';
import type { GetOptions } from '../../client/get-machine.ts';
import type { FoundReply } from '../../messages.ts';
import { inlineBytesMax } from '../../meta/inline-content.ts';
import type { FileServer, Manifest } from '../../model.ts';
import { keepBlobs } from './keep-blobs.ts';
import { failureOf, type ClientContext, type MetaClient } from './meta-client.ts';
import type { PartListCache } from './part-list-cache.ts';

export interface PartsOptions {
  /** The options of the get of the whole file. */
  readonly get: GetOptions;
  readonly meta: MetaClient;
  readonly partLists: PartListCache;
  /** Returns the file servers that are up, as far as the client knows. */
  readonly servers: () => Promise<readonly FileServer[]>;
  readonly signal: AbortSignal;
}

interface Range {
  readonly offset: number;
  readonly length: number;
}

/** A part, and the range to read within it. If `range` is undefined, the whole part is read. */
interface Slice {
  readonly part: Manifest;
  readonly range: Range | undefined;
}

/** The get of one slice. `kept` names the part and the servers that are asked to keep it. */
type SliceGet = GetOptions & { readonly kept: FoundReply };

/** The content of a range: the result of each get, followed by `tail`, which has already been read. */
interface Reads {
  readonly gets: readonly GetOptions[];
  readonly tail: readonly Uint8Array[];
}

/** Starts a get, and returns its content. */
type OpenGet = (get: GetOptions) => Readable;

/**
 * Yields the content of a range of a multipart file. Pinned parts stay readable until `options.signal` aborts.
 * @throws GrpError DFS_NOT_FOUND if the version was deleted, and the errors of the parts' gets
 */
export async function* readParts(
  context: ClientContext,
  options: PartsOptions,
  { manifest: file, ...range }: Range & { readonly manifest: Manifest },
  open: OpenGet,
): AsyncGenerator<Uint8Array> {
  const isLong = range.length > context.transfer.windowBytes;
  // A long read bypasses the cache, so that the parts are pinned at the servers that hold them now.
  const parts = file.parts && (await options.partLists.list(file.parts, isLong ? 'fresh' : 'cached'));
  if (parts === undefined) throw failureOf({ code: 'DFS_NOT_FOUND', context: { version: file.version } }, file.name);
  const slices = slicesOf(parts, range);

  const needsPins = isLong || slices.length > 1;
  const { gets, tail } = needsPins ? await pin(context, options, file, slices, open) : withoutPins(options, slices);
  for (const get of gets) yield* open(get);
  yield* tail;
}

/** For example, with parts of 10 bytes, the bytes 15 to 29 are half of the second part and all of the third. */
function slicesOf(parts: readonly Manifest[], { offset, length }: Range): Slice[] {
  const slices: Slice[] = [];
  let partOffset = 0;
  for (const part of parts) {
    const start = Math.max(0, offset - partOffset);
    const end = Math.min(part.bytes, offset + length - partOffset);
    const isWhole = start === 0 && end === part.bytes;
    if (start < end) slices.push({ part, range: isWhole ? undefined : { offset: start, length: end - start } });
    partOffset += part.bytes;
  }
  return slices;
}

function withoutPins({ get, signal }: PartsOptions, slices: readonly Slice[]): Reads {
  signal.throwIfAborted();
  return { gets: slices.map((slice) => getOfSlice(get, slice, [])), tail: [] };
}

/** Asks the holders to keep the parts readable until `signal` aborts, even if the version is deleted meanwhile. */
async function pin(
  context: ClientContext,
  { get, meta, servers, signal }: PartsOptions,
  { name, version }: Manifest,
  slices: readonly Slice[],
  open: OpenGet,
): Promise<Reads> {
  const liveServers = await servers();
  signal.throwIfAborted();
  const gets = slices.map((slice) => getOfSlice(get, slice, liveServers));
  const pins = gets.map(({ kept }) => kept);
  await keepBlobs(context, pins, signal);

  // A short last part may exist only in the metadata log so far, where no file server can keep it. Read it now.
  const last = gets.at(-1);
  const hasShortTail = last !== undefined && last.kept.manifest.bytes <= inlineBytesMax;
  const tail: Uint8Array[] = hasShortTail ? await open(last).toArray() : [];

  // Rule out a race with a deletion. If the version still exists now, no server was told to delete a part before it
  // began to keep that part.
  await meta.expect('found', { kind: 'lookup', name, version }, signal);
  return { gets: hasShortTail ? gets.slice(0, -1) : gets, tail };
}

function getOfSlice(fileGet: GetOptions, { part, range }: Slice, liveServers: readonly FileServer[]): SliceGet {
  const holders = liveServers.filter(({ id }) => part.holders.includes(id));
  return {
    ...fileGet,
    name: part.name,
    version: part.version,
    range,
    isWhole: fileGet.isWhole && range === undefined,
    known: undefined,
    kept: { kind: 'found', manifest: part, holders },
  };
}
