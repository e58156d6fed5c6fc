// One instant of the store: its versions, and a hold on their content. Nothing of this is in the log.
import { createHash, hash, randomBytes } from 'node:crypto';
import { setImmediate as turn } from 'node:timers/promises';
import { parseRecord, sleep, type Clock } from '@grp/core';
import { settlesWithin } from '@grp/core/edge';
import { dfsError, type DfsMeta, type MetaReply } from '@grp/dfs/portable';
import { keptMs, type BlobRecord, type FileRecord, type StoreFacts, type VersionRecord } from '@grp/dfs/internal';
import { ownPrefix, type FoundReply } from '@grp/dfs/protocol';
import type { Bucket } from '@grp/s3';
import { readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { hasContent, partsOf } from '../version-facts.ts';

const keyPrefix = `${ownPrefix}key/`;
export const bucketPrefix = `${ownPrefix}bucket/`;
export const partPrefix = `${ownPrefix}part/`;

/** A file server that is slower does not delay the backup. */
const responseTimeoutMs = 3_000;
/** A file can have 100,000 versions. To read them all at once would block the node. */
const versionsAtOnce = 1_000;

/** The store at one position of its log. */
export interface Instant {
  readonly facts: StoreFacts;
  /** Keys and buckets come first. A file with very many versions has several records. Can be read once. */
  readonly files: Iterable<FileRecord>;
  readonly buckets: ReadonlyMap<string, Pick<Bucket, 'restored'>>;
  /** Content that only the log had. */
  readonly inline: ReadonlyMap<string, Uint8Array>;
  readonly readParts: (version: VersionRecord) => Promise<readonly BlobRecord[]>;
}

/**
 * Takes an instant after all acknowledged changes, and keeps its content readable until `over` aborts.
 *
 * Invariant: a server holds its content before the instant is chosen. So each deletion that it has executed without the
 * hold was ordered before the instant, and concerns no replica that counts there. If this node dies, it stops renewing the
 * hold, and the servers end it after `keptMs`.
 * @returns undefined: some content is only on servers of releases that cannot hold it
 * @throws GrpError DFS_BUSY, and as `readCurrent`
 */
export async function holdInstant(part: DfsPart, clock: Clock, over: AbortSignal): Promise<Instant | undefined> {
  const { group, meta } = part;
  const reader = randomBytes(16).toString('hex');
  const notifyServers = async (epoch: number | undefined): Promise<ReadonlyMap<string, MetaReply | undefined>> => {
    const replies = new Map<string, MetaReply | undefined>();
    const asked = runningServers(meta).map(async ({ id, address }) =>
      replies.set(id, await part.askAt(address, { kind: 'keep-all', reader, epoch })),
    );
    await settlesWithin(clock, Promise.allSettled(asked), { ms: responseTimeoutMs });
    return replies;
  };
  const renew = async (epoch: number | undefined): Promise<void> => {
    for (; !over.aborted; await sleep(clock, keptMs / 4, over)) await notifyServers(epoch);
    if (part.hasStarted) await notifyServers(undefined);
  };

  await readCurrent(group, clock, () => undefined); // now this replica knows all servers
  const replies = await notifyServers(Number.MAX_SAFE_INTEGER);
  const refuses = (id: string, code: string): boolean => {
    const reply = replies.get(id);
    return reply?.kind === 'failed' && reply.code === code;
  };
  const areOlder = (holders: readonly string[]): boolean =>
    holders.some((id) => refuses(id, 'DFS_REQUEST_INVALID')) && !holders.some((id) => replies.get(id)?.kind === 'done');

  let instant: Instant | undefined;
  try {
    if ([...replies.keys()].some((id) => refuses(id, 'DFS_BUSY'))) {
      throw dfsError('DFS_BUSY', { hint: 'Too many backups are running. Try again when one has ended.' });
    }
    instant = await readCurrent(group, clock, () =>
      meta.state.blobs.groups().some(({ holders }) => areOlder(holders)) ? undefined : capture(meta, clock),
    );
    return instant;
  } finally {
    // Later content is not held, so a busy store needs no more space than it had at the instant, plus its new files.
    void renew(instant?.facts.position);
  }
}

function runningServers({ state }: DfsMeta) {
  return [...state.servers.values()].filter(({ up }) => up);
}

function capture(meta: DfsMeta, clock: Clock): Instant {
  const { state } = meta;
  const { position, bytes } = state;
  const filesWith = (prefix: string) =>
    [...state.namesWith(prefix, prefix)].flatMap((name) => state.files.get(name) ?? []);
  const [keys, buckets] = [filesWith(keyPrefix), filesWith(bucketPrefix)];
  const all = state.files.capture(versionsAtOnce);
  const allAgain = state.files.capture(versionsAtOnce);
  let allParts: ReturnType<typeof loadParts> | undefined;

  return {
    facts: { kind: 'dfs', files: state.files.size, bytes, at: new Date(clock.wallMs()).toISOString(), position },
    files: (function* () {
      yield* [...keys, ...buckets];
      for (const file of all) if (!file.name.startsWith(ownPrefix)) yield file;
    })(),
    buckets: new Map(
      buckets.map(({ name, versions }) => [name.slice(bucketPrefix.length), parseNumbering(versions.at(-1))]),
    ),
    inline: new Map(Array.from(state.inline.entries(), ({ blob, content }) => [blob, content])),
    async readParts(version) {
      const { blob, parts } = version;
      if (blob === undefined || parts === undefined) return [];
      // The parts of a version never change. Only after its deletion is a search through all files necessary.
      if (meta.state.blobs.has(blob)) return partsOf(version, meta);
      const found = (await (allParts ??= loadParts(allAgain))).get(parts.prefix) ?? [];
      return found.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    },
  };
}

/** What the ids of versions depend on, from the record of their bucket. */
export function parseNumbering(bucket: VersionRecord | undefined): Pick<Bucket, 'restored'> {
  return parseRecord(bucket?.attributes ?? '{}') ?? {};
}

/** All parts, by their prefixes. */
async function loadParts(files: Iterable<FileRecord>): Promise<ReadonlyMap<string, readonly BlobRecord[]>> {
  const byPrefix = new Map<string, BlobRecord[]>();
  let count = 0;
  for (const { name, versions } of files) {
    if (++count % versionsAtOnce === 0) await turn();
    const newest = versions.at(-1);
    if (!name.startsWith(partPrefix) || !hasContent(newest)) continue;

    const prefix = name.slice(0, name.indexOf('/', partPrefix.length) + 1);
    const parts = byPrefix.get(prefix) ?? [];
    byPrefix.set(prefix, parts);
    parts.push(newest);
  }
  return byPrefix;
}

/**
 * Reads a blob of the instant, and compares it with its SHA-256.
 * @throws GrpError DFS_NOT_FOUND, DFS_UNREADABLE, DFS_CORRUPT, DFS_ABORTED
 */
export async function* heldContent(
  { meta, replicas, objects }: DfsPart,
  { inline }: Instant,
  record: BlobRecord,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const { name, blob, sha256 } = record;
  if (record.bytes === 0) return;

  const running = runningServers(meta).map(({ id, incarnation, address, zone, up }) => {
    return { id, incarnation, address, zone, up, freeBytes: 0 };
  });
  const holders = running.filter(({ id }) => record.holders.includes(id));
  const known: FoundReply = { kind: 'found', manifest: record, holders: holders.length > 0 ? holders : running };
  const near = inline.get(blob) ?? ((await replicas.read(known))?.read() as Uint8Array | undefined);
  if (near !== undefined && hash('sha256', near, 'hex') === sha256) {
    yield near;
    return;
  }

  // With a range, no second server reads its replica.
  const { stream } = objects.client.get(name, { known, isKept: true, range: { offset: 0 }, signal });
  stream.on('error', () => {}); // the loop throws it
  const digest = createHash('sha256');
  for await (const piece of stream as AsyncIterable<Uint8Array>) {
    digest.update(piece);
    yield piece;
  }
  if (digest.digest('hex') !== sha256) {
    throw dfsError('DFS_CORRUPT', { context: { name, problem: 'it has another SHA-256' } });
  }
}
