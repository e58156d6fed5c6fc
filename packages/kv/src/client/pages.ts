// Reads ranges that do not fit into one response, by splitting them into pages.
//
// All pages are read at the revision of the first, so the result is a consistent snapshot. This requires the store to
// keep that revision in its history until the last page has been read.
import type { Clock } from '@grp/core';
import { create } from '@grp/core/internal';
import type { AtRevision, KvBackend, ReadOptions } from '../backend.ts';
import { prefixEnd } from '../bytes.ts';
import { RangeRequest, type KeyValue, type RangeResponse } from '../messages.ts';
import { codeOf } from './following.ts';
import type { KvListOptions } from './options.ts';
import { entryOf, rangeOfKeys, whole, type KvEntry, type KvKeys } from './transactions.ts';

type Read = (request: RangeRequest) => Promise<AtRevision<RangeResponse>>;

/** Small enough that a server builds a page of short keys in much less time than an election timeout. */
const pageKeysMax = 10_000;
/** How many times `readAll` tries to read all pages, if their revision becomes unavailable before it has finished. */
const triesMax = 3;

/** Builds the request with which `get` and `list` read these keys. */
export function listRequest(keys: KvKeys, options: KvListOptions): RangeRequest {
  const { local = false, revision = 0, limit = 0, keysOnly = false } = options;
  const numbers = { revision: whole('revision', revision), limit: whole('limit', limit) };
  // `serializable` is etcd's name for a read from the server's own replica, which may be stale.
  return create(RangeRequest, { ...rangeOfKeys(keys), ...numbers, serializable: local, keysOnly });
}

/**
 * Yields the entries that `kv.list` returns, one page at a time. Unlike `list`, it cannot start again if the revision is
 * compacted before the last page.
 * @throws GrpError KV_UNAVAILABLE, KV_COMPACTED
 */
export async function* listInPages(
  backend: KvBackend,
  keys: KvKeys,
  options: Omit<KvListOptions, keyof ReadOptions>,
): AsyncGenerator<readonly KvEntry[]> {
  for await (const { value } of pagesOf((page) => backend.range(page), listRequest(keys, options))) {
    yield value.map(entryOf);
  }
}

/**
 * Returns the entries of a range in key order, all at one revision. It tries a single request first, because compaction
 * cannot interrupt that, and uses pages only if the response is too large. `timeoutMs` covers all requests together.
 * @throws GrpError as `backend.range`
 */
export async function readAll(
  { backend, clock }: { readonly backend: KvBackend; readonly clock: Clock },
  request: RangeRequest,
  options: ReadOptions,
): Promise<AtRevision<readonly KeyValue[]>> {
  const { signal, timeoutMs } = options;
  const until = timeoutMs === undefined ? undefined : clock.now() + timeoutMs;
  try {
    const { revision, value } = await backend.range(request, options);
    return { revision, value: value.kvs };
  } catch (cause) {
    if (codeOf(cause) !== 'KV_ANSWER_TOO_LARGE' || request.rangeEnd.length === 0) throw cause;
  }

  const read: Read = (page) => backend.range(page, { signal, timeoutMs: until && Math.max(0, until - clock.now()) });
  for (let tries = 1; ; tries++) {
    try {
      return await readPages(read, request);
    } catch (cause) {
      // The revision has been compacted, or a local read has failed over to a server that does not have it yet. Start
      // again at a current revision, unless the caller asked for a specific revision.
      const isLost = codeOf(cause) === 'KV_COMPACTED' || codeOf(cause) === 'KV_REVISION_FUTURE';
      if (!isLost || request.revision > 0n || tries === triesMax) throw cause;
    }
  }
}

/** Reads a range page by page, and returns the entries of all pages. */
export async function readPages(read: Read, request: RangeRequest): Promise<AtRevision<readonly KeyValue[]>> {
  const all = { revision: 0, value: [] as KeyValue[] };
  for await (const { revision, value } of pagesOf(read, request)) {
    all.revision = revision;
    for (const kv of value) all.value.push(kv);
  }
  return all;
}

/**
 * Yields the pages of a range, at the requested revision or else at that of the first page. The page size shrinks when a
 * page is refused as too large, and grows again after each success.
 */
async function* pagesOf(read: Read, request: RangeRequest): AsyncGenerator<AtRevision<readonly KeyValue[]>> {
  let wanted = request.limit > 0n ? Number(request.limit) : Infinity;
  let { key, revision } = request;
  let pageKeys = Math.min(pageKeysMax, wanted);
  let last: Uint8Array | undefined;

  for (;;) {
    const limit = Math.min(pageKeys, wanted);
    try {
      const { revision: newest, value } = await read({ ...request, key, revision, limit: BigInt(limit) });
      if (revision <= 0n) revision = BigInt(newest);
      yield { revision: Number(revision), value: value.kvs };
      wanted -= value.kvs.length;
      last = value.kvs.at(-1)?.key;
      if (!value.more || last === undefined || wanted <= 0) return;
      // The smallest key after the last one is that key followed by a zero byte.
      key = Uint8Array.of(...last, 0);
      pageKeys = Math.min(pageKeysMax, 2 * pageKeys);
    } catch (cause) {
      // If the last key has the maximum length, appending the zero byte made the start key invalid. No other key can
      // have such a key as its prefix, so it is safe to continue after that prefix.
      if (codeOf(cause) === 'KV_KEY_INVALID' && last !== undefined && key.length > last.length) {
        key = prefixEnd(Uint8Array.from(last));
      } else if (codeOf(cause) === 'KV_ANSWER_TOO_LARGE' && limit > 1) pageKeys = Math.ceil(limit / 4);
      else throw cause;
    }
  }
}
