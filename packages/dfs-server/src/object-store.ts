// Implements `ObjectStore`, the storage interface of the S3 server (@grp/s3), on top of the file store. An S3 object is
// an ordinary file, and buckets and access keys are files too. See docs/adr/0016-objects-are-files.md.
//
// Writes go through a `DfsClient`, and lookups normally go to the leader of the metadata. If the S3 server accepts a
// stale result (`mayLag`), this node's own replica of the metadata answers instead, which saves a round trip.
import { hash, randomUUID } from 'node:crypto';
import type { Clock } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { DfsMeta, Manifest, MetaRequest } from '@grp/dfs';
import type { DfsClient, GetFileOptions } from '@grp/dfs/node';
import { answerLocally, inlineBytesMax, keepsAll, type FoundReply } from '@grp/dfs/internal';
import type { BucketSpace, ByteRange, ObjectStore, StoredVersion } from '@grp/s3';
import { asked, orUndefined, readCurrent, type DfsSource } from './asked.ts';
import type { OwnReplicas } from './replicas/own-replicas.ts';

/** How many versions of a file are fetched per request. */
const pageVersions = 1_000;

interface StoreOptions extends DfsSource {
  /** A client with the option `anyNames`, because S3 allows names that the file store otherwise refuses. */
  readonly client: DfsClient;
  /** This node's replica of the metadata. */
  readonly meta: DfsMeta;
  /** Whether that replica has diverged from the majority. If so, it does not answer `mayLag` lookups. */
  readonly differs?: () => boolean;
  /**
   * Whether that replica knows a leader and has caught up (default true). If not, `find` does not use it, because it
   * may still contain an access key or a permission that was revoked while this node was stopped or cut off.
   */
  readonly isCurrent?: () => boolean;
  /** A fast path that reads small files from this node's disk. Without it, all reads go through the client. */
  readonly replicas?: OwnReplicas;
  readonly clock: Clock;
}

/** Creates the `ObjectStore` for this node's S3 server. */
export function objectStore(options: StoreOptions): ObjectStore {
  const { client, clock, differs = () => false, isCurrent = () => true } = options;
  /** The reply from which `find` built each version. Reading that version reuses it, and so saves a second lookup. */
  const responses = new WeakMap<StoredVersion, FoundReply>();
  const ask = async (request: MetaRequest & { readonly kind: 'lookup' | 'stat' }) => {
    const reply = await orUndefined(asked(options, { request, kind: 'found', clock }));
    const version = reply && storedVersion(reply.manifest);
    if (version !== undefined) responses.set(version, reply as FoundReply);
    return version;
  };
  const fetchVersions = async (name: string, limit: number, before?: number): Promise<readonly StoredVersion[]> => {
    const request = { kind: 'versions', name, limit, before } as const;
    const reply = await orUndefined(asked(options, { request, kind: 'versions-listed', clock }));
    return (reply?.versions ?? []).map(storedVersion);
  };
  return {
    async *versions(name) {
      for (let before: number | undefined; ;) {
        const versions = await fetchVersions(name, pageVersions, before);
        yield* versions;
        if (versions.length < pageVersions) return;
        before = versions.at(-1)?.version;
      }
    },
    async find(name, { version, isRead = false, mayLag = false } = {}) {
      const { state } = options.meta;
      if (mayLag && version === undefined && !differs() && isCurrent()) {
        const newest = state.newest(name);
        return newest && storedVersion(state.manifest(name, newest));
      }
      if (version === undefined && !isRead) return ask({ kind: 'stat', name });
      const inlineMax = isRead ? inlineBytesMax : undefined;
      const found = await ask({ kind: 'lookup', name, version, inlineMax });
      if (found !== undefined) return found;
      // A lookup does not return deletion markers, but `find` must, so look in the list of versions.
      const [last] = await fetchVersions(name, 1, version && version + 1);
      return version === undefined || last?.version === version ? last : undefined;
    },
    async browse({ mayLag = false, ...request }) {
      const browse = { kind: 'browse', ...request } as const;
      const own = mayLag && !differs() ? answerLocally(options.meta.state, browse, []) : undefined;
      const reply = own?.kind === 'browsed' ? own : await asked(options, { request: browse, kind: 'browsed', clock });
      return { ...reply, versions: reply.versions.map(storedVersion) };
    },
    async read(found, range, signal) {
      const known = responses.get(found);
      const own = known !== undefined && range === undefined ? await options.replicas?.read(known) : undefined;
      return own ?? read(client, found, { known, range, signal });
    },
    put: (name, content, { keepsAll: isAll, length, ...put }) =>
      client.put(name, content, { ...put, keep: isAll === true ? keepsAll : 1, bytesHint: length, freesPieces: true }),
    bytesIn: (folder) => readCurrent(options.group, clock, () => options.meta.state.bytesIn(folder)),
    async space(bucket, mayLag) {
      const own = (): BucketSpace => options.meta.state.spaceOf(bucket);
      return mayLag && !differs() ? own() : readCurrent(options.group, clock, own);
    },
    async annotate({ name, version, attributes: ifAttributes = '' }, attributes) {
      const request = { kind: 'annotate', name, version, attributes, ifAttributes, requestId: randomUUID() } as const;
      await asked(options, { request, kind: 'committed', clock });
    },
    async remove(name, { erase, attributes, ifVersion, ifBucket }) {
      const keep = erase === undefined ? keepsAll : undefined;
      return orUndefined(client.remove(name, defined({ erase, attributes, keep, ifVersion, ifBucket })));
    },
  };
}

/**
 * Reads a version, or a range of it. The content of a small file may have come with the lookup's reply, `known`.
 * Otherwise, the client fetches it, and this resolves when the first bytes have arrived.
 */
async function read(
  client: DfsClient,
  { name, version, parts, sha256 }: StoredVersion,
  { known, range, signal }: Pick<GetFileOptions, 'known' | 'signal'> & { readonly range: ByteRange | undefined },
): ReturnType<ObjectStore['read']> {
  const content = parts === undefined ? known?.content : undefined;
  if (content !== undefined && hash('sha256', content, 'hex') === sha256) {
    const { offset, length } = range ?? { offset: 0, length: content.length };
    return content.subarray(offset, offset + length);
  }
  // Pass a range even for the whole file. The client then skips two checks: it does not compute the file's SHA-256, and
  // does not ask a second server to verify its replica. It still verifies the CRCs.
  const wanted = { offset: range?.offset ?? 0, length: range?.length };
  const { stream, found } = client.get(name, { version, known, range: wanted, signal });
  // Prevent an unhandled error event. The failure is reported through `found`, or to whoever reads the stream.
  stream.on('error', () => {});
  await found;
  return stream;
}

function storedVersion({ blob, name, version, bytes, sha256, at, attributes, parts }: Manifest): StoredVersion {
  return { name, version, isDeleted: blob === undefined, bytes, sha256, at, attributes, parts };
}
