// Reads ranges that do not fit into one response.
import type { Clock } from '@grp/core';
import type { AtRevision, KvBackend, ReadOptions } from '../backend.ts';
import { prefixEnd } from '../bytes.ts';
import type { KeyValue, RangeRequest, RangeResponse } from '../messages.ts';
import { codeOf } from './following.ts';

type Read = (request: RangeRequest) => Promise<AtRevision<RangeResponse>>;

/** A server responds to a page of short keys in much less time than an election timeout. */
const pageKeysMax = 10_000;
/** How often the pages are read from the start, if the history loses their revision before the last one. */
const triesMax = 3;

/**
 * Returns the keys of a range in their order, all at one revision. Only a range that is refused as too large is read in
 * pages, because a single response does not depend on the history. `timeoutMs` counts for all pages together.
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
      // A local read may have moved to a server that is behind.
      const isLost = codeOf(cause) === 'KV_COMPACTED' || codeOf(cause) === 'KV_REVISION_FUTURE';
      if (!isLost || request.revision > 0n || tries === triesMax) throw cause;
    }
  }
}

/** Returns the keys of a range in their order, at the revision of the first page. */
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
      key = Uint8Array.of(...last.key, 0);
      pageKeys = Math.min(pageKeysMax, 2 * pageKeys);
    } catch (cause) {
      const last = kvs.at(-1)?.key;
      const isAfterLongest = codeOf(cause) === 'KV_KEY_INVALID' && last !== undefined && key.length > last.length;
      // No other key begins with a key of the greatest length.
      if (isAfterLongest) key = prefixEnd(Uint8Array.from(last));
      else if (codeOf(cause) === 'KV_ANSWER_TOO_LARGE' && limit > 1) pageKeys = Math.ceil(limit / 4);
      else throw cause;
    }
  }
}
