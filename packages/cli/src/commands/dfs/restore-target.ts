// The requests that a restore sends to the "target", the node through which it fills the store. restore.ts decides what
// to restore, and this file does it. The node's side is in dfs-server/src/backup.
//
// There are two ways to store versions:
// - `storeAsSaved` uploads a whole batch in the backup format, and the versions keep their original numbers. `advance`
//   must first have made those numbers usable.
// - `storeRenumbered` sends an ordinary put or removal for each version, which therefore gets a new number. It is the
//   fallback for a store that `advance` could not prepare.
//
// A `SavedVersion` is one version from the backup. Its `facts` are its metadata, and a "deletion marker" is a version
// without content that records a removal. restore.ts sets `file.ifVersion`, which makes the write conditional: it is
// the number that the file's newest version in the store must have, or 0 if the file must not exist.
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { GrpError, systemClock } from '@grp/core';
import { groupBy, settlesWithin } from '@grp/core/internal';
import { keepsAll, recordsBefore, type RestoreLookup, type SavedVersion, type VersionFacts } from '@grp/dfs/internal';
import { BackupEncoder } from '@grp/dfs/internal/node';
import { dfsApi, restoreApi } from '@grp/dfs-server/api';
import type { NodeClient } from '../../client/http-client.ts';
import { filePath, hashed, objectHeaders, sendFile } from './files.ts';

/** The node that a restore talks to, and what it has reported about its store. */
export interface Target {
  readonly client: NodeClient;
  /** Whether the store may ever have had S3 keys. If not, it cannot have revoked any of the backup's keys. */
  readonly hadKeys: boolean;
  /** How many file servers are running. */
  readonly serverCount: number;
}

/** How many versions of a batch were stored. `refused` names the files that somebody changed in the meantime. */
interface Stored {
  readonly stored: number;
  readonly refused: readonly string[];
}

/** How many requests run concurrently when each file needs its own. */
const requestsAtOnce = 16;
/** Small pieces of an upload are combined until they reach about this size. */
const gatheredBytes = 65_536;
/** The timeout of `findUnreadable` is this long, plus one second for each MB that the servers have to read. */
const verifyMs = 60_000;
const verifyBytesPerMs = 1_000;

/**
 * Finds out what a restore needs to know about a node and its store.
 * @throws GrpError if the node or its store does not respond
 */
export async function targetAt(client: NodeClient, signal: AbortSignal): Promise<Target> {
  const { servers } = await client.ask(dfsApi.repair, {}, { signal });
  const { hadKeys } = await client.ask(restoreApi.lookup, { names: [] });
  return { client, hadKeys, serverCount: servers.filter(({ up }) => up).length };
}

function unlessNotFound(cause: unknown): undefined {
  if (cause instanceof GrpError && cause.kind === 'not-found') return undefined;
  throw cause;
}

/** Returns, for each name, the versions that the store has, oldest first. */
export async function fetchVersions({ client }: Target, names: readonly string[]): Promise<RestoreLookup['files']> {
  return (await client.ask(restoreApi.lookup, { names })).files;
}

/** Calls `run` for each item, in concurrent groups of `requestsAtOnce`. The results are in the order of the items. */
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

/**
 * Which version numbers are usable. Versions up to `position` can be restored under their original numbers. If
 * `problem` is set, no version can, and it says why.
 */
export interface Numbers {
  readonly position: number;
  readonly problem?: string;
}

/**
 * Asks the store to move the position of its metadata log beyond `position`. New versions get their numbers from that
 * position. Without this step, a new store at position 10 that gets version 500 from a backup would later assign the
 * number 500 again.
 */
export async function advance({ client }: Target, position: number): Promise<Numbers> {
  // A node of 0.10.0 requires `atMs`, but ignores its value.
  return client.ask(restoreApi.position, { position, atMs: 0 });
}

/** Stores versions under their original numbers, in one request. */
export async function storeAsSaved(
  { client }: Target,
  versions: readonly SavedVersion[],
  signal: AbortSignal,
): Promise<Stored> {
  return upload(client, '/v1/dfs/restore-batch', versions, signal);
}

/**
 * Has the servers read the replicas of these versions, and returns the indexes of the versions without an intact
 * replica.
 */
export async function findUnreadable(
  { client }: Target,
  stored: readonly { readonly name: string; readonly version: number; readonly bytes: number }[],
  signal: AbortSignal,
): Promise<readonly number[]> {
  const versions = stored.map(({ name, version }) => ({ name, version }));
  const timeoutMs = Math.min(
    2 ** 31 - 1, // the longest delay that a timer supports
    stored.reduce((sum, { bytes }) => sum + bytes / verifyBytesPerMs, verifyMs),
  );
  const request = client.ask(restoreApi.verify, { versions }, { timeoutMs });

  // The request can take a long time, so stop waiting for it if `signal` is aborted.
  await settlesWithin(systemClock(), request, { signal });
  signal.throwIfAborted();
  return (await request).unreadable;
}

/**
 * Uploads content as replicas of the existing versions that have the same names and numbers. If the node could not
 * store one of them, it stops, and this returns the reason.
 */
export async function storeReplicas({ client }: Target, versions: readonly SavedVersion[], signal: AbortSignal) {
  return (await upload<{ readonly problem?: string }>(client, '/v1/dfs/restore-replicas', versions, signal)).problem;
}

/** Sends versions to the route `path`, as one stream in the backup format. */
function upload<Result extends object>(
  client: NodeClient,
  path: string,
  versions: readonly SavedVersion[],
  signal: AbortSignal,
): Promise<Result> {
  const headers = { 'content-type': 'application/octet-stream' };
  return sendContent(coalesce(encodeBatch(versions)), (pieces) =>
    client.upload<Result>(path, Readable.from(pieces, { highWaterMark: 2 }), { headers, signal }),
  );
}

/** Encodes versions in the backup format. Each version gets a file record of its own, with its own `ifVersion`. */
async function* encodeBatch(versions: readonly SavedVersion[]): AsyncGenerator<readonly Uint8Array[]> {
  const encoder = new BackupEncoder();
  yield [encoder.begin()];
  for (const { file, facts, parts, content } of versions) {
    // The file record lists only this version, so its index is 0.
    yield [{ ...file, versions: [facts] }, ...recordsBefore(0, parts)].map((record) => encoder.facts(record));
    for await (const bytes of content) yield [encoder.headOf(bytes), bytes];
  }
  yield [encoder.end()];
}

/** Combines small pieces, so that a batch of small files does not cause several tiny writes for each file. */
async function* coalesce(lists: AsyncIterable<readonly Uint8Array[]>): AsyncGenerator<Uint8Array> {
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

/**
 * Passes `content` to `send`. If reading the content fails, throws that error instead of the request's resulting error,
 * so that a problem with the backup is not mistaken for a failure of the node.
 */
async function sendContent<Result>(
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

/**
 * Stores versions with ordinary puts and removals, so they get new numbers. They keep their times and S3 ids, except
 * for the deletion markers of a file that does not keep all its versions. The versions of one file are stored in order.
 *
 * The first version of a file is conditional on its `ifVersion`, and each later one on the number that the store gave
 * to its predecessor. So if a client changes the file in the meantime, the remaining versions are refused.
 * @param newest carries that number from one batch to the next, by the file's name
 */
export async function storeRenumbered(
  { client }: Target,
  versions: readonly SavedVersion[],
  signal: AbortSignal,
  newest: Map<string, number>,
): Promise<Stored> {
  let stored = 0;
  const refused: string[] = [];
  await someAtOnce([...groupBy(versions, ({ file }) => file.name)], async ([name, ofFile]) => {
    try {
      for (const saved of ofFile) {
        const ifVersion = newest.get(name) ?? saved.file.ifVersion ?? 0;
        signal.throwIfAborted();
        const isMarker = saved.facts.deleted === true;
        const storing = isMarker ? removeAgain(client, saved, ifVersion) : putAgain(client, saved, ifVersion, signal);
        newest.set(name, await storing);
        stored++;
      }
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code !== 'DFS_CONFLICT') throw cause;
      refused.push(name);
    }
  });
  // Only the last file can continue in the next batch.
  for (const name of newest.keys()) if (name !== versions.at(-1)?.file.name) newest.delete(name);
  return { stored, refused };
}

/** Stores a version, and returns its new number. An `ifVersion` of 0 means that the file must be missing or removed. */
async function putAgain(
  client: NodeClient,
  { file, facts, content }: SavedVersion,
  ifVersion: number,
  signal: AbortSignal,
): Promise<number> {
  const put = { name: file.name, keep: file.keep, replicas: facts.replicas, headers: restoreHeaders(facts), signal };
  const condition = ifVersion === 0 ? { ifAbsent: true } : { ifVersion };
  const { version } = await sendContent(content, async (streamed) => {
    // Small content is kept in memory, because only an upload that can be repeated shares its connection.
    const again = facts.bytes <= gatheredBytes;
    const pieces = again ? [await buffer(streamed)] : streamed;
    const source = { bytes: facts.bytes, again, read: () => hashed(pieces, () => {}), close: async () => {} };
    return sendFile({ ...put, ...condition, clients: [client], source });
  });
  return version;
}

/** Returns the headers that pass on the original time and attributes of a version, and the id of an S3 object. */
function restoreHeaders({ attributes, ...facts }: VersionFacts): Record<string, string> {
  return {
    ...objectHeaders,
    'grp-restored': encodeURIComponent(JSON.stringify(facts)),
    ...(attributes !== undefined && { 'grp-attributes': encodeURIComponent(attributes) }),
  };
}

/**
 * Restores a deletion marker by removing the file. If the file does not exist, the node can store the marker
 * only for an S3 object. Otherwise, the node responds that the file was not found, which is ignored.
 *
 * Returns the marker's number if the file keeps all versions. Otherwise, it returns 0, because the store may drop the
 * marker at any time.
 */
async function removeAgain(client: NodeClient, { file, facts }: SavedVersion, ifVersion: number): Promise<number> {
  const isKept = file.keep >= keepsAll;
  if (ifVersion === 0 && !isKept) return 0;
  // The route does not accept 0 as `if-version`, so a header states that the file must not exist.
  const path = filePath(file.name, ifVersion === 0 ? {} : { 'if-version': ifVersion });
  const condition = ifVersion === 0 ? { 'if-none-match': '*' } : {};
  const headers = { ...restoreHeaders(facts), ...condition, 'grp-keeps-all': String(isKept) };
  const marker = await client.delete<{ readonly version: number }>(path, headers).catch(unlessNotFound);
  return isKept ? (marker?.version ?? ifVersion) : 0;
}
