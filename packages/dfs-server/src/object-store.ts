import { hash, randomUUID } from 'node:crypto';
import { defined, type Clock } from '@grp/core';
import type { DfsMeta, Manifest, MetaRequest } from '@grp/dfs';
import type { DfsClient, GetFileOptions } from '@grp/dfs/node';
import { answerLocally, inlineBytesMax, keepsAll, type FoundReply } from '@grp/dfs/protocol';
import type { BucketSpace, ByteRange, ObjectStore, StoredVersion } from '@grp/s3';
import { asked, orUndefined, readCurrent, type DfsSource } from './asked.ts';
import type { OwnReplicas } from './replicas/own-replicas.ts';

/** Versions in one request. */
const pageVersions = 1_000;

interface StoreOptions extends DfsSource {
  /** It must accept the names of all objects. */
  readonly client: DfsClient;
  /** This node's replica of the metadata. */
  readonly meta: DfsMeta;
  /** Whether that replica differs from the majority's. Then the leader is asked instead. */
  readonly differs?: () => boolean;
  /**
   * Whether that replica follows a leader and has caught up (default true). Otherwise, it may still have a key or a right
   * that was revoked while this node was stopped or cut off.
   */
  readonly isCurrent?: () => boolean;
  /** Without them, the client reads all content. */
  readonly replicas?: OwnReplicas;
  readonly clock: Clock;
}

/** The file store as the S3 server needs it. */
export function objectStore(options: StoreOptions): ObjectStore {
  const { client, clock, differs = () => false, isCurrent = () => true } = options;
  /** The responses from which versions were made, so that a read needs no lookup of its own. */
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
      if (mayLag && !differs() && isCurrent()) {
        const newest = state.newest(name);
        return newest && storedVersion(state.manifest(name, newest));
      }
      if (version === undefined && !isRead) return ask({ kind: 'stat', name });
      const inlineMax = isRead ? inlineBytesMax : undefined;
      const found = await ask({ kind: 'lookup', name, version, inlineMax, readsParts: true });
      if (found !== undefined) return found;
      // A lookup finds no deletion markers.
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
  // With a range, the client checks neither the SHA-256 of the whole file nor the replica of a second server.
  const wanted = { offset: range?.offset ?? 0, length: range?.length };
  const { stream, found } = client.get(name, { version, known, range: wanted, signal });
  stream.on('error', () => {}); // `found` or the reader of the stream reports it
  await found;
  return stream;
}

function storedVersion({ blob, name, version, bytes, sha256, at, attributes, parts }: Manifest): StoredVersion {
  return { name, version, isDeleted: blob === undefined, bytes, sha256, at, attributes, parts };
}
