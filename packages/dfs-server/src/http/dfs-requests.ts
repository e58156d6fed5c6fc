import { defined, type Clock } from '@grp/core';
import { assertName, type MetaReply, type MetaRequest } from '@grp/dfs/portable';
import { isRemovalFinal, listRemoved } from '@grp/dfs/internal';
import type { PutFileResult } from '@grp/dfs/node';
import { assertStoredName, replicationOf, writeQuorumOf } from '@grp/dfs/protocol';
import { asDocument } from '@grp/host';
import { isoTime } from '@grp/host/api';
import { copiedAttributes } from '@grp/s3/internal';
import { asked, readCurrent, throwIfFinal } from '../asked.ts';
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

/** Which file servers have begun to read their replicas. */
export interface CheckReach {
  readonly checking: readonly string[];
  readonly notAsked: readonly { readonly node: string; readonly problem: NotAsked }[];
  /** Those of `checking` that have finished. Absent if the check has no id. */
  readonly checked?: readonly ({ readonly node: string } & Checked)[];
}

/** The result of one file server. */
export interface Checked extends CheckResult {
  /** Up to 20 versions whose last replica is among the damaged ones. Absent if there are none, or a file server is down. */
  readonly unrepairable?: readonly GoneVersion[];
}

/** `silent`: it has not responded. `older`: its release, or that of the asked node, cannot pass a check on. */
type NotAsked = 'down' | 'silent' | 'older';

/** How far the check of one file server is. */
type CheckProgress =
  | { readonly state: 'not-started'; readonly problem: NotAsked }
  | { readonly state: 'running' }
  | { readonly state: 'finished'; readonly result: Checked };

interface Asking {
  /** Use this node's own replica of the metadata. This needs no majority, but the last changes may be missing. */
  readonly local?: boolean;
  readonly signal: AbortSignal;
}

interface Page {
  readonly limit?: number;
  readonly after?: string;
  readonly before?: number;
}

interface Named {
  readonly name: string;
}

interface SetrepInput extends Pick<Asking, 'signal'> {
  readonly replicas: number;
  readonly prefix?: string | undefined;
  readonly lower?: boolean;
  readonly after?: string;
  readonly afterVersion?: number;
}

const filesMax = 10_000;
const versionsMax = 1_000;
const blobsMax = 100_000;

/**
 * The requests of the HTTP API to the file store. Every node responds for the whole store, except for `store`, which is
 * about this node.
 */
export class DfsRequests {
  readonly #part: DfsPart;
  readonly #node: string;
  readonly #clock: Clock;

  constructor(part: DfsPart, { name, clock }: { readonly name: string; readonly clock: Clock }) {
    this.#part = part;
    this.#node = name;
    this.#clock = clock;
  }

  async list(input: Asking & Page & { prefix: string | undefined; removed?: boolean }) {
    const { prefix = '', after, limit = filesMax, removed = false, ...asking } = input;
    const { meta, group } = this.#part;
    const page = { prefix, after, limit };

    let found: ReturnType<typeof listRemoved>;
    if (!removed) {
      const { files, more } = await this.#ask({ kind: 'list', ...page }, 'listed', asking);
      found = { files, next: more ? files.at(-1)?.name : undefined };
    } else if (asking.local) found = listRemoved(meta.state, page);
    else found = await readCurrent(group, this.#clock, () => listRemoved(meta.state, page));

    const { next } = found;
    const files = found.files.map(({ name, version, bytes, holders, at, removedAs }) => {
      const removalIsFinal = isRemovalFinal(meta.state, name) || undefined;
      return { name, version, bytes, replicas: holders, at: isoTime(at), ...defined({ removalIsFinal, removedAs }) };
    });
    return asDocument('dfs.ls', {
      files,
      ...(next !== undefined && { next }),
      ...(files.length === 0 && !removed && prefix !== '' && after === undefined && { unmatchedPrefix: prefix }),
      ...(asking.local && { local: true }),
    });
  }

  async versions({ name, limit = versionsMax, before, ...asking }: Asking & Page & Named) {
    assertStoredName(name);
    const { versions } = await this.#ask({ kind: 'versions', name, limit, before }, 'versions-listed', asking);
    // `order` numbers the versions with content, from the oldest. If this page is full, older versions may follow, and
    // this node's own replica of the metadata counts them.
    let order = versions.filter(({ blob }) => blob !== undefined).length;
    let next: number | undefined;
    if (versions.length === limit) {
      for (const { blob } of this.#part.meta.state.files.history(name, versions.at(-1)?.version)) {
        next = versions.at(-1)?.version;
        if (blob !== undefined) order++;
      }
    }
    return asDocument('dfs.versions', {
      name,
      versions: versions.map(({ version, bytes, sha256, at, blob, author }) => {
        const isDeleted = blob === undefined && { deleted: true };
        return {
          version,
          bytes,
          sha256,
          at: isoTime(at),
          ...isDeleted,
          ...defined({ order: isDeleted ? undefined : order--, author }),
        };
      }),
      ...defined({ next }),
      ...(asking.local && { local: true }),
    });
  }

  async stat({ name, verify = false, ...asking }: Asking & Named & { readonly verify?: boolean }) {
    assertName(name);
    const [{ manifest }, { versions }] = await Promise.all([
      this.#ask({ kind: 'lookup', name, readsParts: true }, 'found', asking),
      this.#ask({ kind: 'versions', name, limit: versionsMax }, 'versions-listed', asking),
    ]);
    const { group, meta } = this.#part;
    const parts = manifest.parts && (await readCurrent(group, this.#clock, () => partsOf(manifest, meta)));
    const blobs = [{ ...manifest, blob: manifest.blob as string }, ...(parts ?? [])];
    const { replicas, replicasLive } = await replicaStates(this.#part, blobs, { verify, signal: asking.signal });

    const { version, bytes, sha256, at, replicas: replicasWanted } = manifest;
    return asDocument('dfs.stat', {
      name: manifest.name,
      version,
      bytes,
      sha256,
      at: isoTime(at),
      versions: versions.length,
      replicasWanted,
      underReplicated: replicasLive < replicasWanted,
      replicas,
      ...(parts && { parts: { count: parts.length, replicasLive } }),
    });
  }

  /** The content on this node's disk. The names, and the replicas of the whole store, come from its replica of the metadata. */
  store({ limit = blobsMax, after = '' }: Page) {
    const { store, meta, registration, peers } = this.#part;
    const { bytes, freeBytes, blobs } = store.status();
    const listed = store.list(limit, after);
    const files = listed.flatMap(({ blob, bytes: its }) => {
      const record = meta.state.blobs.get(blob);
      return record === undefined ? [] : [{ name: record.name, version: record.version, bytes: its, blob }];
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

  async repair(asking: Asking) {
    const reply = await this.#ask({ kind: 'repair-status' }, 'repair-status-reply', asking);
    const { unrepairable, ...status } = reply.status;
    const gone =
      status.lost > 0 && !asking.local ? await goneVersions(this.#part, this.#clock, unrepairable?.blobs) : [];
    return asDocument('dfs.repair', {
      ...status,
      ...(gone.length > 0 && { gone }),
      servers: status.servers.map(({ id, up, incarnation, address, zone, freeBytes }) => {
        // The value is infinite until the server has reported its free space.
        const known = freeBytes < Number.MAX_SAFE_INTEGER ? freeBytes : null;
        return { node: id, up, incarnation, address, zone, freeBytes: known };
      }),
      ...(asking.local && { local: true }),
    });
  }

  /**
   * Begins the check of this node's replicas; with `everywhere`, also of all other file servers that it knows. If the id `check`
   * is repeated, nothing begins again, and the response has the results so far.
   */
  async checkAll(body: { readonly everywhere?: boolean; readonly check?: string | undefined } | null | undefined) {
    const { meta, peers, scrubber } = this.#part;
    const { everywhere = false, check } = body ?? {};
    if (check === undefined) scrubber.hurry();
    const others = everywhere ? [...meta.state.servers.keys(), ...peers.up()] : [];
    const nodes = [...new Set([this.#node, ...others])].toSorted();
    const reach = everywhere || check !== undefined ? await this.#checkOn(nodes, check) : undefined;
    return asDocument('dfs.repair-begun', { node: this.#node, ...reach });
  }

  async #checkOn(nodes: readonly string[], check: string | undefined): Promise<CheckReach> {
    const servers = await Promise.all(nodes.map(async (node) => ({ node, ...(await this.#checkAt(node, check)) })));
    const checked = servers.flatMap((one) => (one.state === 'finished' ? { node: one.node, ...one.result } : []));
    return {
      checking: servers.filter(({ state }) => state !== 'not-started').map(({ node }) => node),
      notAsked: servers.flatMap((one) => (one.state === 'not-started' ? { node: one.node, problem: one.problem } : [])),
      ...(check !== undefined && { checked }),
    };
  }

  /** Starts the check on one file server, or polls it if the id `check` is known there. */
  async #checkAt(node: string, check: string | undefined): Promise<CheckProgress> {
    if (node === this.#node) {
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
    const ask: Ask = async (request, kind) => {
      // A server of an older release cannot say why it refuses, so this one checks the format level before another is asked.
      const own = request.kind === 'set-replicas' ? await this.#part.service.answer(request) : undefined;
      throwIfFinal(own);
      return own?.kind === kind
        ? (own as Extract<MetaReply, { kind: typeof kind }>)
        : this.#ask(request, kind, { signal });
    };
    const page = await setReplicas(ask, { replicas, prefix, lower, after, afterVersion });
    return asDocument('dfs.setrep-page', page);
  }

  /** `loweredFrom`: too few file servers run for this replication factor, so the new version has the default one. */
  async restoreVersion({
    name,
    version,
  }: Named & { readonly version: number }): Promise<PutDocument & { readonly loweredFrom?: number }> {
    const { client, access, meta, peers } = this.#part;
    const { stream, found } = client.get(name, { version });
    stream.on('error', () => {}); // `put` reads the stream and reports its error
    const { manifest } = await found;

    try {
      const { author, replicas, bytes: bytesHint } = manifest;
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

  #ask<Kind extends MetaReply['kind']>(request: MetaRequest, kind: Kind, { local, signal }: Asking) {
    return asked(local ? this.#part.local : this.#part, { request, kind, clock: this.#clock, signal });
  }
}

export function putDocument({ name, version, bytes, sha256, replicas }: PutFileResult) {
  return asDocument('dfs.put', { name, version, bytes, sha256, replicas });
}

function checkProgressOf(reply: MetaReply | undefined): CheckProgress {
  if (reply?.kind === 'done') return { state: 'running' };
  if (reply?.kind !== 'copies-checked') return { state: 'not-started', problem: 'older' };

  const { copies, damaged, lostFiles, problem, unrepairable } = reply;
  const result = { copies, damaged, lostFiles, ...defined({ problem, unrepairable: unrepairable?.versions }) };
  return { state: 'finished', result };
}
