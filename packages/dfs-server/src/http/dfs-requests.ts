// Handles the file store's JSON requests, such as `ls`, `stat` and `repair`. routes.ts declares the routes, and each of
// them calls one method of `DfsRequests`. Uploads and downloads are in file-routes.ts.
//
// Most methods send a request to the metadata (the replicated table of names, versions and replicas), and turn the
// reply into a JSON document. The leader of the metadata's Raft group, the "master", also directs the repair of
// replicas.
//
// A file is a name with a list of versions. The content of a version is a "blob", and the file servers that store a
// replica of it are its "holders". A version without a blob is a deletion marker. An S3 object can be stored in
// "parts", each of which is an internal file with its own blob.
import type { Clock } from '@grp/core';
import { defined } from '@grp/core/internal';
import {
  assertName,
  type MetaReply,
  type MetaRequest,
  isRemovalFinal,
  listRemoved,
  assertStoredName,
  replicationOf,
  writeQuorumOf,
} from '@grp/dfs/internal';
import type { PutFileResult } from '@grp/dfs/node';
import { asDocument, invalid } from '@grp/host/internal';
import { isoTime } from '@grp/host/api';
import { copiedAttributes } from '@grp/s3/internal';
import { asked, readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { goneVersions, type GoneVersion } from '../replicas/gone.ts';
import { replicaStates } from '../replicas/replica-states.ts';
import type { CheckResult } from '../replicas/scrubber.ts';
import { setReplicas, type Ask } from '../replicas/set-replicas.ts';
import { bucketNameOf, partsOf, wholeFactsOf } from '../version-facts.ts';

/** Response after a file was stored. */
export type PutDocument = ReturnType<typeof putDocument>;
/** Response to `GET /v1/dfs/ls`. */
export type ListDocument = Awaited<ReturnType<DfsRequests['list']>>;
/** Response to `GET /v1/dfs/stat`. */
export type StatDocument = Awaited<ReturnType<DfsRequests['stat']>>;
/** Response to `GET /v1/dfs/repair`. */
export type RepairDocument = Awaited<ReturnType<DfsRequests['repair']>>;

/** The progress of a check, in which file servers read all their replicas to find the corrupt ones. */
export interface CheckReach {
  /** The servers that have started the check, including those that have finished it. */
  readonly checking: readonly string[];
  /** The servers on which the check could not be started, each with the reason. */
  readonly notAsked: readonly { readonly node: string; readonly problem: NotAsked }[];
  /** The results of the servers that have finished. Absent if the request gave no id for the check. */
  readonly checked?: readonly ({ readonly node: string } & Checked)[];
}

/** The result of a check on one file server. */
export interface Checked extends CheckResult {
  /**
   * Up to 20 versions that have no good replica left, because this server's replica is corrupt. Absent if there are
   * none, or if that cannot be confirmed because a file server is down.
   */
  readonly unrepairable?: readonly GoneVersion[];
}

/**
 * Why a check was not started on a server:
 * - `down`: the server is not running, as far as this node knows.
 * - `silent`: it did not respond.
 */
type NotAsked = 'down' | 'silent';

type CheckProgress =
  | { readonly state: 'not-started'; readonly problem: NotAsked }
  | { readonly state: 'running' }
  | { readonly state: 'finished'; readonly result: Checked };

interface QueryOptions {
  /** Read this node's own replica of the metadata. That needs no majority, but may miss the latest changes. */
  readonly local?: boolean;
  readonly signal: AbortSignal;
}

/** Selects a page of a listing. `after` is a name or a blob id, and `before` is a version number. */
interface Page {
  readonly limit?: number;
  readonly after?: string;
  readonly before?: number;
}

interface Named {
  readonly name: string;
}

/** Asks for the replication factor `replicas` on the versions of the files whose names start with `prefix`. */
interface SetrepInput extends Pick<QueryOptions, 'signal'> {
  readonly replicas: number;
  readonly prefix?: string | undefined;
  /** Whether a version's replication factor may also be lowered. */
  readonly lower?: boolean;
  readonly after?: string;
  /** Together with the name in `after`, the version at which the previous page ended. */
  readonly afterVersion?: number;
}

// The default page sizes. They equal the largest `limit` that each route accepts.
const filesMax = 10_000;
const versionsMax = 1_000;
const blobsMax = 100_000;

/**
 * Answers the requests of `dfsApi`. Any node can answer for the whole store. The exceptions are `store`, which
 * describes this node's disk, and `checkAll`, which by default checks only this node.
 */
export class DfsRequests {
  /** This node's components of the file store. It has nothing to do with the parts of an S3 object. */
  readonly #part: DfsPart;
  readonly #node: string;
  readonly #clock: Clock;

  constructor(part: DfsPart, { name, clock }: { readonly name: string; readonly clock: Clock }) {
    this.#part = part;
    this.#node = name;
    this.#clock = clock;
  }

  /**
   * Lists a page of the files whose names start with `prefix`. With `removed`, it lists the removed files that can
   * still be restored. That list comes from this node's replica of the metadata, which first catches up unless `local`
   * is set.
   */
  async list(input: QueryOptions & Page & { prefix: string | undefined; removed?: boolean }) {
    const { prefix = '', after, limit = filesMax, removed = false, ...options } = input;
    const { meta, group } = this.#part;
    const page = { prefix, after, limit };

    let listing: ReturnType<typeof listRemoved>;
    if (!removed) {
      const { files, more } = await this.#ask({ kind: 'list', ...page }, 'listed', options);
      listing = { files, next: more ? files.at(-1)?.name : undefined };
    } else if (options.local) listing = listRemoved(meta.state, page);
    else listing = await readCurrent(group, this.#clock, () => listRemoved(meta.state, page));

    const { next } = listing;
    const files = listing.files.map(({ name, version, bytes, holders, at, removedAs }) => {
      const removalIsFinal = isRemovalFinal(meta.state, name) || undefined;
      return { name, version, bytes, replicas: holders, at: isoTime(at), ...defined({ removalIsFinal, removedAs }) };
    });
    return asDocument('dfs.ls', {
      files,
      ...(next !== undefined && { next }),
      // Lets the command say that nothing matches the prefix, as opposed to the store being empty.
      ...(files.length === 0 && !removed && prefix !== '' && after === undefined && { unmatchedPrefix: prefix }),
      ...(options.local && { local: true }),
    });
  }

  /**
   * Lists a page of a file's versions, newest first, including deletion markers. With `unnumbered`, the versions have no
   * `order`, and the time does not depend on how many older versions there are.
   */
  async versions(input: QueryOptions & Page & Named & { readonly unnumbered?: boolean }) {
    const { name, limit = versionsMax, before, unnumbered = false, ...options } = input;
    assertStoredName(name);
    const { versions } = await this.#ask({ kind: 'versions', name, limit, before }, 'versions-listed', options);
    // If this page is full, there may be older versions beyond it. Look for them in this node's own replica of the
    // metadata, which must first catch up with the leader.
    const last = versions.length === limit ? versions.at(-1)?.version : undefined;
    const lookBack = (): OlderVersions => olderVersions(this.#part.meta.state.files.history(name, last), unnumbered);
    let older: OlderVersions = { exist: false, withContent: 0 };
    if (last !== undefined) {
      older = options.local ? lookBack() : await readCurrent(this.#part.group, this.#clock, lookBack);
    }
    const next = older.exist ? last : undefined;
    // `order` numbers the versions that have content, starting at 1 for the oldest.
    let order = versions.filter(({ blob }) => blob !== undefined).length + older.withContent;
    return asDocument('dfs.versions', {
      name,
      versions: versions.map(({ version, bytes, sha256, at, blob, author, holders }) => {
        const isDeleted = blob === undefined && { deleted: true };
        return {
          version,
          bytes,
          sha256,
          at: isoTime(at),
          replicas: holders,
          ...isDeleted,
          ...defined({ order: isDeleted || unnumbered ? undefined : order--, author }),
        };
      }),
      ...defined({ next }),
      ...(options.local && { local: true }),
    });
  }

  /**
   * Describes a file's newest version and the state of its replicas. With `verify`, the holders read their replicas.
   */
  async stat({ name, verify = false, ...options }: QueryOptions & Named & { readonly verify?: boolean }) {
    assertName(name);
    // The "manifest" is the metadata's record of the version.
    const [{ manifest }, { versions }] = await Promise.all([
      this.#ask({ kind: 'lookup', name }, 'found', options),
      this.#ask({ kind: 'versions', name, limit: versionsMax }, 'versions-listed', options),
    ]);
    const { group, meta } = this.#part;
    // A full page may not be the whole history, so count the versions in this node's replica of the metadata instead.
    const countAll = (): number => meta.state.files.countOf(name);
    const count = versions.length < versionsMax ? versions.length : await readCurrent(group, this.#clock, countAll);
    const parts = manifest.parts && (await readCurrent(group, this.#clock, () => partsOf(manifest, meta)));
    const blobs = [{ ...manifest, blob: manifest.blob as string }, ...(parts ?? [])];
    const { replicas, replicasLive } = await replicaStates(this.#part, blobs, { verify, signal: options.signal });

    const { version, bytes, sha256, at, replicas: replicasWanted } = manifest;
    return asDocument('dfs.stat', {
      name: manifest.name,
      version,
      bytes,
      sha256,
      at: isoTime(at),
      versions: count,
      replicasWanted,
      underReplicated: replicasLive < replicasWanted,
      replicas,
      ...(parts && { parts: { count: parts.length, replicasLive } }),
    });
  }

  /**
   * Lists a page of the blobs on this node's disk. Their file names, and the summary of the whole store in
   * `replication`, come from this node's replica of the metadata. `others` counts the listed blobs that belong to no
   * version there. `incarnation` is the number that this file server got when it last joined the store, or 0 if it is
   * not joined.
   */
  store({ limit = blobsMax, after = '' }: Page) {
    const { store, meta, registration, peers } = this.#part;
    const { bytes, freeBytes, blobs } = store.status();
    const listed = store.list(limit, after);
    const files = listed.flatMap(({ blob, bytes: blobBytes }) => {
      const record = meta.state.blobs.get(blob);
      return record === undefined ? [] : [{ name: record.name, version: record.version, bytes: blobBytes, blob }];
    });
    const last = listed.length === limit ? listed.at(-1)?.blob : undefined;
    return asDocument('dfs.store', {
      node: this.#node,
      incarnation: registration.incarnation,
      blobs,
      bytes,
      freeBytes,
      files: files.toSorted((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : b.version - a.version)),
      others: listed.length - files.length,
      replication: replicationOf(meta.state, peers.up(), this.#clock.wallMs()),
      ...(last !== undefined && { next: last }),
    });
  }

  /**
   * Returns the master's repair status. If versions are lost, which means that the master knows of no good replica, it
   * also names those that are confirmed to be gone for good.
   */
  async repair(options: QueryOptions) {
    if (options.local) throw invalid('local must be false, because only the master knows the state of the repair');
    const reply = await this.#ask({ kind: 'repair-status' }, 'repair-status-reply', options);
    const { unrepairable, ...status } = reply.status;
    const gone = status.lost > 0 ? await goneVersions(this.#part, this.#clock, unrepairable?.blobs) : [];
    return asDocument('dfs.repair', {
      ...status,
      ...(gone.length > 0 && { gone }),
      servers: status.servers.map(({ id, up, incarnation, address, zone, freeBytes }) => {
        // `freeBytes` is `MAX_SAFE_INTEGER` until the server has reported its free space.
        const known = freeBytes < Number.MAX_SAFE_INTEGER ? freeBytes : null;
        return { node: id, up, incarnation, address, zone, freeBytes: known };
      }),
    });
  }

  /**
   * Starts a check of this node's replicas, or with `everywhere` of the replicas on all known file servers. It does not
   * wait for the result. To get that, the client chooses an id, passes it as `check`, and polls by repeating the
   * request. A repeated id does not start another check.
   */
  async checkAll(body: { readonly everywhere?: boolean; readonly check?: string | undefined } | null | undefined) {
    const { meta, peers, scrubber } = this.#part;
    const { everywhere = false, check } = body ?? {};
    // The scrubber is the background task that reads this node's replicas. `hurry` makes it start a pass now.
    if (check === undefined) scrubber.hurry();
    const others = everywhere ? [...meta.state.servers.keys(), ...peers.up()] : [];
    const nodes = [...new Set([this.#node, ...others])].toSorted();
    const reach = everywhere || check !== undefined ? await this.#checkOn(nodes, check) : undefined;
    return asDocument('dfs.repair-begun', { node: this.#node, ...reach });
  }

  /** Starts or polls the check on all these servers concurrently, and sorts them by their progress. */
  async #checkOn(nodes: readonly string[], check: string | undefined): Promise<CheckReach> {
    const servers = await Promise.all(nodes.map(async (node) => ({ node, ...(await this.#checkAt(node, check)) })));
    const checked = servers.flatMap((one) => (one.state === 'finished' ? { node: one.node, ...one.result } : []));
    return {
      checking: servers.filter(({ state }) => state !== 'not-started').map(({ node }) => node),
      notAsked: servers.flatMap((one) => (one.state === 'not-started' ? { node: one.node, problem: one.problem } : [])),
      ...(check !== undefined && { checked }),
    };
  }

  /** Starts the check on one file server, or polls it if that server already knows the id `check`. */
  async #checkAt(node: string, check: string | undefined): Promise<CheckProgress> {
    if (node === this.#node) {
      // Without an id, `checkAll` has already started this node's check, and there is no result to poll.
      return check === undefined ? { state: 'running' } : checkProgressOf(await this.#part.check(check));
    }
    const address = this.#part.peers.address(node, 'dfs');
    if (address === undefined) return { state: 'not-started', problem: 'down' };
    try {
      return checkProgressOf(await this.#part.askAt(address, { kind: 'check-copies', ...defined({ check }) }));
    } catch {
      return { state: 'not-started', problem: 'silent' };
    }
  }

  /** Changes the replication factor of one page of versions. */
  async setrep({ replicas, prefix = '', lower = false, after, afterVersion, signal }: SetrepInput) {
    const ask: Ask = (request, kind) => this.#ask(request, kind, { signal });
    const page = await setReplicas(ask, { replicas, prefix, lower, after, afterVersion });
    return asDocument('dfs.setrep-page', page);
  }

  /**
   * Makes an earlier version the newest one, by reading its content and putting it again. The new version keeps the
   * earlier one's replication factor, unless too few file servers are running for that. It then gets the default
   * factor, and `loweredFrom` reports the earlier one.
   */
  async restoreVersion({
    name,
    version,
  }: Named & { readonly version: number }): Promise<PutDocument & { readonly loweredFrom?: number }> {
    const { client, access, meta, peers } = this.#part;
    const { stream, found } = client.get(name, { version });
    stream.on('error', () => {}); // `put` reads the stream and reports its error
    const { manifest } = await found;

    try {
      const { author, replicas } = manifest;
      const bytesHint = manifest.parts?.bytes ?? manifest.bytes;
      // The attributes hold an S3 object's metadata. The copy keeps that metadata, but not the S3 version id.
      const bucket = manifest.attributes === undefined ? undefined : await access.bucket(bucketNameOf(name));
      const facts = await readCurrent(this.#part.group, this.#clock, () => wholeFactsOf(manifest, bucket, meta));
      const attributes = bucket ? copiedAttributes(facts, bucket.versioning !== undefined) : manifest.attributes;

      const isLowered = peers.up().length < writeQuorumOf(replicas);
      const put = await client.put(name, stream, { author, attributes, bytesHint, ...(!isLowered && { replicas }) });
      return { ...putDocument(put), ...(isLowered && { loweredFrom: replicas }) };
    } finally {
      stream.destroy();
    }
  }

  /**
   * Sends a request to the leader, or with `local` to this node's replica. Retries until it gets a reply of this
   * `kind`.
   */
  #ask<Kind extends MetaReply['kind']>(request: MetaRequest, kind: Kind, { local, signal }: QueryOptions) {
    return asked(local ? this.#part.local : this.#part, { request, kind, clock: this.#clock, signal });
  }
}

/** What lies beyond a page of versions. */
interface OlderVersions {
  readonly exist: boolean;
  /** How many of them are not deletion markers. They are not counted for an unnumbered list. */
  readonly withContent: number;
}

function olderVersions(history: Iterable<{ readonly blob?: unknown }>, isUnnumbered: boolean): OlderVersions {
  const older = { exist: false, withContent: 0 };
  for (const { blob } of history) {
    older.exist = true;
    if (isUnnumbered) break;
    if (blob !== undefined) older.withContent++;
  }
  return older;
}

export function putDocument({ name, version, bytes, sha256, replicas }: PutFileResult) {
  return asDocument('dfs.put', { name, version, bytes, sha256, replicas });
}

/** Interprets the reply to `check-copies`. Here, `done` means that the check was accepted and is still running. */
function checkProgressOf(reply: MetaReply | undefined): CheckProgress {
  if (reply?.kind === 'done') return { state: 'running' };
  if (reply?.kind !== 'copies-checked') return { state: 'not-started', problem: 'silent' };

  const { copies, damaged, lostFiles, problem, unrepairable } = reply;
  const result = { copies, damaged, lostFiles, ...defined({ problem, unrepairable: unrepairable?.versions }) };
  return { state: 'finished', result };
}
