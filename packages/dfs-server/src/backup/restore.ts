// Stores the versions of a backup with their numbers. The command decides which ones.
import { hash, randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { defined, GrpError, sleep, type Clock } from '@grp/core';
import { dfsError, type DfsMeta } from '@grp/dfs/portable';
import {
  contentOfParts,
  Discarded,
  savedVersions,
  versionsKept,
  type RestoreLookup,
  type SavedVersion,
} from '@grp/dfs/internal';
import type { PutFileOptions } from '@grp/dfs/node';
import { ownPrefix, unansweredError } from '@grp/dfs/protocol';
import { backupParts } from '@grp/host/recovery';
import { restoredAttributes, versionIdOf } from '@grp/s3';
import { readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { bucketNameOf, factsOf, isRestorable, parseTime } from '../version-facts.ts';
import { bucketPrefix, parseNumbering, partPrefix } from './instant.ts';

/** The versions that the store has under these names. */
export function lookUpNames({ state }: DfsMeta, names: readonly string[]): RestoreLookup {
  const files = names.map((name) =>
    (state.files.get(name)?.versions ?? []).map((version, index, all) => {
      const attributes = name.startsWith(bucketPrefix) ? version.attributes : undefined;
      const keep = index === all.length - 1 ? versionsKept(state, name) : undefined;
      return { ...factsOf(version), ...defined({ attributes, keep, parts: version.parts && true }) };
    }),
  );
  // A key is a file with attributes.
  return { files, hadKeys: state.hasDetails };
}

/** No store applies more commands on average. */
const positionsPerMs = 100;
/** A wrong clock counts as an age between a minute and ten years. */
const [ageMsMin, ageMsMax] = [60_000, 315_360_000_000];
/** How long the format level may take to rise. */
const levelMs = 10_000;
const retryMs = 200;

/** The position of a backup, and its time in Unix ms. */
export interface BackupPoint {
  readonly position: number;
  readonly atMs: number;
}

/**
 * The position at which a new store continues. The lost store may have given out numbers after its backup, and clients may
 * remember them. So the jump also passes all that it could have counted: 360 million for a backup that is an hour old.
 */
export function positionAfter({ position, atMs }: BackupPoint, nowMs: number): number {
  return position + positionsPerMs * Math.ceil(Math.min(ageMsMax, Math.max(ageMsMin, nowMs - atMs)));
}

/**
 * Makes the numbers of a backup usable. Resolves with the highest one that is usable now, or with the reason why versions must
 * get new numbers.
 * @throws GrpError DFS_META_UNREACHABLE, DFS_BUSY
 */
export async function advance(part: DfsPart, clock: Clock, backup: BackupPoint) {
  const { group, meta, client } = part;
  const now = await readCurrent(group, clock, () => meta.state.position);
  // A store that has reached the position may be the backup's own. Then the request only raises the format level.
  const isNew = now < backup.position || meta.state.files.size === 0;
  const position = isNew ? positionAfter(backup, clock.wallMs()) : now + 1;

  for (const deadline = clock.now() + levelMs; ; await sleep(clock, retryMs)) {
    const reply = await client.request({ kind: 'advance', position });
    if (reply?.kind === 'done') return { position: position - 1 };
    const refusal = reply?.kind === 'failed' ? reply : undefined;
    if (refusal?.code === 'DFS_REQUEST_INVALID') return { position: 0, problem: refusal.message };
    if (clock.now() < deadline && part.hasStarted) continue;

    // A server is silent. That must not keep a file from a running store, but a new one would lose all numbers permanently.
    if (refusal?.code === 'DFS_BUSY' && !isNew) return { position: 0, problem: refusal.message };
    throw unansweredError(reply, levelMs);
  }
}

/** Content up to this length is read first, so that several versions can be stored at once. */
const gatheredBytesMax = 4_194_304;
/** Limits of the versions that one request stores at once. */
const runningMax = 256;
const runningBytesMax = 8_388_608;

/** The error for a wrong version in the body of a request. */
export function invalid(name: string): GrpError {
  const problem = `the description of ${JSON.stringify(name.slice(0, 200))} is wrong, or does not fit its content`;
  return dfsError('DFS_REQUEST_INVALID', { context: { problem } });
}

/**
 * Stores the versions in a body that has the form of a backup, those of one file in order. `refused` are the names whose
 * newest version is not the expected one.
 * @throws GrpError DFS_REQUEST_INVALID, and as `put`
 */
export async function storeVersions(part: DfsPart, body: AsyncIterable<Uint8Array>, signal: AbortSignal) {
  const refused = new Set<string>();
  let stored = 0;
  const store = async (saved: SavedVersion): Promise<void> => {
    try {
      await storeVersion(part, saved, signal);
      stored++;
    } catch (cause) {
      if (!(cause instanceof GrpError) || !['DFS_CONFLICT', 'DFS_NOT_FOUND'].includes(cause.code)) throw cause;
      refused.add(saved.file.name);
    }
  };

  const running: { readonly name: string; readonly bytes: number; readonly done: Promise<void> }[] = [];
  let runningBytes = 0;
  try {
    for await (const saved of savedVersions(backupParts(body, 'The body'), { invalid })) {
      const [{ name }, { bytes }] = [saved.file, saved.facts];
      if (!isRestorable(saved.facts)) throw invalid(name);
      const isLarge = bytes > gatheredBytesMax;
      const content = isLarge ? saved.content : await gathered(saved);

      const last = running.at(-1);
      const done = (last?.name === name ? last.done : Promise.resolve()).then(() => store({ ...saved, content }));
      done.catch(() => {}); // thrown when its turn comes
      running.push({ name, bytes, done });
      runningBytes += bytes;

      if (isLarge) await done;
      while (running.length >= runningMax || runningBytes > runningBytesMax) {
        await running[0]?.done;
        runningBytes -= running.shift()?.bytes ?? 0;
      }
    }
    for (const { done } of running) await done;
  } catch (cause) {
    // A client that repeats the restore must find all that this request stores.
    await Promise.allSettled(running.map(({ done }) => done));
    throw cause instanceof Discarded ? invalid('a discarded version') : cause;
  }
  return { stored, refused: [...refused] };
}

async function gathered({ content }: SavedVersion): Promise<readonly Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  for await (const piece of content) pieces.push(piece);
  return pieces;
}

async function storeVersion(part: DfsPart, saved: SavedVersion, signal: AbortSignal): Promise<unknown> {
  const { client } = part.objects;
  const { name, keep, ifVersion = 0 } = saved.file;
  const { facts, content } = saved;
  const attributes = attributesFor(part.meta, saved);
  const common = defined({ restoredVersion: facts.version, at: parseTime(facts), attributes, keep, ifVersion, signal });
  if (facts.deleted === true) return client.remove(name, common);

  const options = { ...common, author: facts.author, replicas: facts.replicas };
  if (saved.parts.length > 0) return storeInParts(part, saved, options);

  const sha256 = facts.parts === true || facts.sha256 === '' ? undefined : facts.sha256;
  const source = Symbol.iterator in content ? Buffer.concat([...content]) : streamOf(content);
  return client.put(name, source, { ...options, sha256, bytesHint: facts.bytes, freesPieces: true });
}

/** A put copies the pieces of an iterable, but not those of a stream. */
function streamOf(content: AsyncIterable<Uint8Array>): Readable {
  return Readable.from(content, { highWaterMark: 1 });
}

/** The attributes stay as they were, unless S3 clients would then see another id, or other parts. */
function attributesFor({ state }: DfsMeta, { file: { name }, facts, parts }: SavedVersion): string | undefined {
  const { id, attributes } = facts;
  const partBytes = parts.length === 0 ? facts.partBytes : undefined;
  const keepsId =
    id === undefined || id === versionIdOf(facts, parseNumbering(state.newest(bucketPrefix + bucketNameOf(name))));
  return keepsId && partBytes === undefined ? attributes : restoredAttributes({ ...facts, name, partBytes });
}

/**
 * Stores a version as a multipart upload of S3 does, so that its parts expire if this node dies. They get a new prefix, because
 * the log may still be deleting the old ones.
 */
async function storeInParts({ objects: { client } }: DfsPart, saved: SavedVersion, options: PutFileOptions) {
  const { name } = saved.file;
  const id = randomBytes(16).toString('hex');
  const [upload, prefix] = [`${ownPrefix}upload/${name}\0${id}`, `${partPrefix}${id}/`];
  const common = { replicas: options.replicas, signal: options.signal, keep: 1 };

  try {
    await client.put(upload, new Uint8Array(0), { ...common, parts: { prefix, bytes: 0 } });
    for await (const { part, content } of contentOfParts(saved)) {
      const { attributes, sha256, bytes: bytesHint } = part;
      await client.put(prefix + part.name, streamOf(content), {
        ...common,
        attributes,
        sha256,
        bytesHint,
        partsOf: upload,
      });
    }

    const digest = hash('sha256', saved.parts.map(({ sha256 }) => sha256).join(''), 'buffer');
    return await client.put(name, digest, { ...options, parts: { prefix, bytes: saved.facts.bytes }, partsOf: upload });
  } catch (cause) {
    await client.remove(upload, { erase: 0 }).catch(() => {});
    throw cause;
  }
}
