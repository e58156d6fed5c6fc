// The requests of a restore to one node, of this release or of an earlier one.
import { Readable } from 'node:stream';
import { GrpError, systemClock } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import { settlesWithin } from '@grp/core/edge';
import {
  BackupEncoder,
  recordsBefore,
  type FileFacts,
  type RestoreLookup,
  type SavedVersion,
  type VersionFacts,
} from '@grp/dfs/internal';
import { dfsApi, restoreApi, s3Api } from '@grp/dfs-server/api';
import type { NodeClient } from '../../client/http-client.ts';
import { filePath, hashed, objectHeaders, sendFile } from './files.ts';

/** The store that a restore fills. */
export interface Target {
  readonly client: NodeClient;
  /** The node has a release up to 0.3.0. */
  readonly isOlder: boolean;
  /** False: no S3 key can have been revoked. */
  readonly hadKeys: boolean;
  /** The running file servers. */
  readonly serverCount: number;
}

/** The outcome of some versions. `refused`: names that somebody has changed meanwhile. */
interface Stored {
  readonly stored: number;
  readonly refused: readonly string[];
}

/** Requests at the same time, where each file needs its own. */
const requestsAtOnce = 16;
/** Short pieces are sent together. */
const gatheredBytes = 65_536;
/** The servers have this time to read their replicas, and a further second for each MB. */
const verifyMs = 60_000;
const verifyBytesPerMs = 1_000;

/** @throws GrpError if the node or its store does not respond */
export async function targetAt(client: NodeClient, signal: AbortSignal): Promise<Target> {
  const { servers } = await client.ask(dfsApi.repair, {}, { signal });
  const common = { client, serverCount: servers.filter(({ up }) => up).length };
  const found = await client.ask(restoreApi.lookup, { names: [] }).catch(unlessNotFound);
  if (found !== undefined) return { ...common, isOlder: false, hadKeys: found.hadKeys };

  const { keys = [] } = (await client.ask(s3Api.keys, {}).catch(unlessNotFound)) ?? {};
  const hadKeys =
    keys.length > 0 || Boolean((await client.ask(s3Api.buckets, {}).catch(unlessNotFound))?.buckets.length);
  return { ...common, isOlder: true, hadKeys };
}

function unlessNotFound(cause: unknown): undefined {
  if (cause instanceof GrpError && cause.kind === 'not-found') return undefined;
  throw cause;
}

/** The versions that the store has under these names, oldest first. */
export async function fetchVersions(
  { client, isOlder }: Target,
  names: readonly string[],
): Promise<RestoreLookup['files']> {
  if (!isOlder) return (await client.ask(restoreApi.lookup, { names })).files;
  return someAtOnce(names, async (name) => {
    const { versions = [] } = (await client.ask(dfsApi.versions, { name }).catch(unlessNotFound)) ?? {};
    // Such a node does not say which versions have parts.
    return versions.map((version) => ({ ...version, parts: true })).toReversed();
  });
}

/** Runs a request for each item, several at the same time. */
export async function someAtOnce<Item, Result>(
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let from = 0; from < items.length; from += requestsAtOnce) {
    results.push(...(await Promise.all(items.slice(from, from + requestsAtOnce).map(run))));
  }
  return results;
}

/** Versions up to `position` can get their old numbers. `problem`: why none can. */
export interface Numbers {
  readonly position: number;
  readonly problem?: string;
}

/** Moves the store's position beyond that of a backup with this time. */
export async function advance({ client, isOlder }: Target, position: number, at: string): Promise<Numbers> {
  if (isOlder) return { position: 0, problem: 'the node has an older release' };
  return client.ask(restoreApi.position, { position, atMs: Math.max(0, Date.parse(at) || 0) });
}

/** Stores versions with their numbers, in one request. */
export async function storeAsSaved(
  { client }: Target,
  versions: readonly SavedVersion[],
  signal: AbortSignal,
): Promise<Stored> {
  return upload(client, '/v1/dfs/restore-batch', versions, signal);
}

/** The indexes of the versions without an intact replica. Undefined: the node has a release up to 0.4.0. */
export async function findUnreadable(
  { client }: Target,
  stored: readonly { readonly name: string; readonly version: number; readonly bytes: number }[],
  signal: AbortSignal,
): Promise<readonly number[] | undefined> {
  const versions = stored.map(({ name, version }) => ({ name, version }));
  const timeoutMs = Math.min(
    2 ** 31 - 1,
    stored.reduce((sum, { bytes }) => sum + bytes / verifyBytesPerMs, verifyMs),
  );
  const request = client.ask(restoreApi.verify, { versions }, { timeoutMs }).catch(unlessNotFound);

  await settlesWithin(systemClock(), request, { signal });
  signal.throwIfAborted();
  return (await request)?.unreadable;
}

/** Stores a content as a replica of the version with its number. Returns the problem if that fails. */
export async function storeReplica({ client }: Target, saved: SavedVersion, signal: AbortSignal) {
  return (await upload<{ readonly problem?: string }>(client, '/v1/dfs/restore-replicas', [saved], signal)).problem;
}

function upload<Result extends object>(
  client: NodeClient,
  path: string,
  versions: readonly SavedVersion[],
  signal: AbortSignal,
): Promise<Result> {
  const headers = { 'content-type': 'application/octet-stream' };
  return sending(gathered(encoded(versions)), (pieces) =>
    client.upload<Result>(path, Readable.from(pieces, { highWaterMark: 2 }), { headers, signal }),
  );
}

async function* encoded(versions: readonly SavedVersion[]): AsyncGenerator<readonly Uint8Array[]> {
  const encoder = new BackupEncoder();
  yield [encoder.begin()];
  for (const { file, facts, parts, content } of versions) {
    yield [{ ...file, versions: [facts] }, ...recordsBefore(0, parts)].map((record) => encoder.facts(record));
    for await (const bytes of content) yield [encoder.headOf(bytes), bytes];
  }
  yield [encoder.end()];
}

async function* gathered(lists: AsyncIterable<readonly Uint8Array[]>): AsyncGenerator<Uint8Array> {
  let held: Uint8Array[] = [];
  let bytes = 0;
  for await (const pieces of lists) {
    for (const piece of pieces) {
      bytes += piece.length;
      if (bytes < gatheredBytes) held.push(piece);
      else {
        yield* [Buffer.concat(held), piece];
        [held, bytes] = [[], 0];
      }
    }
  }
  yield Buffer.concat(held);
}

/** If the content fails, this throws its error, and not that of the request. */
async function sending<Result>(
  content: SavedVersion['content'],
  send: (pieces: AsyncIterable<Uint8Array>) => Promise<Result>,
): Promise<Result> {
  let failure: unknown;
  const read = async function* (): AsyncGenerator<Uint8Array> {
    try {
      yield* content;
    } catch (cause) {
      failure = cause;
      throw cause;
    }
  };
  return send(read()).catch((cause: unknown) => {
    throw failure ?? cause;
  });
}

/** Stores versions as a client does, so they get new numbers. Their times and their S3 ids stay. */
export async function storeRenumbered(
  { client }: Target,
  versions: readonly SavedVersion[],
  signal: AbortSignal,
): Promise<Stored> {
  await someAtOnce([...groupBy(versions, ({ file }) => file.name).values()], async (ofFile) => {
    for (const saved of ofFile) {
      await (saved.facts.deleted === true
        ? removeAgain(client, saved.file, saved.facts)
        : putAgain(client, saved, signal));
    }
  });
  return { stored: versions.length, refused: [] };
}

async function putAgain(
  client: NodeClient,
  { file, facts, content }: SavedVersion,
  signal: AbortSignal,
): Promise<void> {
  const put = { name: file.name, keep: file.keep, replicas: facts.replicas, headers: restoreHeaders(facts), signal };
  await sending(content, (pieces) => {
    const source = { bytes: facts.bytes, again: false, read: () => hashed(pieces, () => {}), close: async () => {} };
    return sendFile({ ...put, clients: [client], source });
  });
}

/** The headers with which a node stores a version as it was: with its time, and for an object with its id. */
function restoreHeaders({ attributes, ...facts }: VersionFacts): Record<string, string> {
  return {
    ...objectHeaders,
    'grp-restored': encodeURIComponent(JSON.stringify(facts)),
    ...(attributes !== undefined && { 'grp-attributes': encodeURIComponent(attributes) }),
  };
}

/** A file that keeps so many versions keeps its deletion markers, too. */
const keepsAll = 100_000;

/** Nodes of older releases store no deletion marker as the first version of an object. */
async function removeAgain(
  client: NodeClient,
  { name, keep }: Pick<FileFacts, 'name' | 'keep'>,
  facts: VersionFacts,
): Promise<void> {
  const headers = { ...restoreHeaders(facts), 'grp-keeps-all': String(keep >= keepsAll) };
  await client.delete(filePath(name), headers).catch(unlessNotFound);
}
