// Reads ranges that do not fit into one response, by splitting them into pages.
//
// All pages are read at the revision of the first, so the result is a consistent snapshot. This requires the store to
// keep that revision in its history until the last page has been read.
import type { Clock } from '@grp/core';
import type { AtRevision, KvBackend, ReadOptions } from '../backend.ts';
import { prefixEnd } from '../bytes.ts';
import type { KeyValue, RangeRequest, RangeResponse } from '../messages.ts';
import { codeOf } from './following.ts';

type Read = (request: RangeRequest) => Promise<AtRevision<RangeResponse>>;

/** Small enough that a server builds a page of short keys in much less time than an election timeout. */
const pageKeysMax = 10_000;
/** How many times `readAll` tries to read all pages, if their revision becomes unavailable before it has finished. */
const triesMax = 3;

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

/**
 * Reads a range page by page, at the requested revision or else at that of the first page. The page size shrinks when a
 * page is refused as too large, and grows again after each success.
 */
export async function readPages(read: Read, request: RangeRequest): Promise<AtRevision<readonly KeyValue[]>> {
  const wanted = request.limit > 0n ? Number(request.limit) : Infinity;
  const kvs: KeyValue[] = [];
  let { key, revision } = request;
  let pageKeys = Math.min(pageKeysMax, wanted);

  for (;;) {
    const limit = Math.min(pageKeys, wanted - kvs.length);
    try {
      const { revision: newest, value } = await read({ ...request, key, revision, limit: BigInt(limit) });
      if (revision <= 0n) revision = BigInt(newest);
      for (const kv of value.kvs) kvs.push(kv);
      const last = value.kvs.at(-1);
      if (!value.more || last === undefined || kvs.length >= wanted) return { revision: Number(revision), value: kvs };
      // The smallest key after the last one is that key followed by a zero byte.
      key = Uint8Array.of(...last.key, 0);
      pageKeys = Math.min(pageKeysMax, 2 * pageKeys);
    } catch (cause) {
      const last = kvs.at(-1)?.key;
      const isAfterLongest = codeOf(cause) === 'KV_KEY_INVALID' && last !== undefined && key.length > last.length;
      // If the last key has the maximum length, appending the zero byte made the start key invalid. No other key can
      // have such a key as its prefix, so it is safe to continue after that prefix.
      if (isAfterLongest) key = prefixEnd(Uint8Array.from(last));
      else if (codeOf(cause) === 'KV_ANSWER_TOO_LARGE' && limit > 1) pageKeys = Math.ceil(limit / 4);
      else throw cause;
    }
  }
}
