import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { causeText, defined, GrpError, type Cancel, type Clock, type Logger } from '@grp/core';
import { diskFullText } from '@grp/core/internal';
import { withResolvers } from '@grp/core/compat';
import type { ByteRange, ConditionalRequest, Validators } from '@grp/core/edge';
import { dfsError, type Manifest } from '@grp/dfs/portable';
import { inlineBytesMax, keepsAll, nameFromBytes, type FoundReply } from '@grp/dfs/protocol';
import { asDocument, bytesText, type Input } from '@grp/host/api';
import {
  headerOf,
  inQuery,
  readClientTimeout,
  refuseSlow,
  type ClientTimeout,
  type Query,
  type RecordedRequest,
  type Recorder,
} from '@grp/host/internal';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { asked, fullDiskHint, hasLeader, noQuorum, orUndefined, type DfsSource } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { putDocument } from './dfs-requests.ts';
import { isGone } from '../replicas/gone.ts';
import { evaluate, hasConditions, isRangeWanted, parseRange } from './http-conditions.ts';
import { fileQuery, goneHint } from './routes.ts';
import { bucketNameOf, parseDetails, wholeFactsOf } from '../version-facts.ts';

/** The mean over `transferStallMs`. Even the slowest mobile networks are ten times as fast. */
const uploadBytesPerSecondMin = 500;

/**
 * The running uploads and downloads of this node's HTTP API. Their number is limited, and those without progress are
 * ended.
 */
export class Transfers {
  readonly #max: number;
  readonly #stallMs: number;
  #count = 0;

  constructor({ transfersMax, transferStallMs }: { readonly transfersMax: number; readonly transferStallMs: number }) {
    this.#max = transfersMax;
    this.#stallMs = transferStallMs;
  }

  get count(): number {
    return this.#count;
  }

  /**
   * Counts a transfer until its response was sent. Disconnects the client if there is no progress, or if its upload is
   * too slow.
   * @throws GrpError DFS_BUSY
   */
  begin({ raw }: FastifyRequest, reply: FastifyReply, clock: Clock): void {
    if (this.#count >= this.#max) {
      throw dfsError('DFS_BUSY', {
        hint: `This node carries ${this.#max} files already: ask another one, or try again.`,
      });
    }
    this.#count++;
    const releases = [cutWhenStalled(raw.socket, this.#stallMs), cutWhenSlow(raw, clock, this.#stallMs)];
    reply.raw.once('close', () => {
      this.#count--;
      for (const release of releases) release();
    });
  }
}

/**
 * Bytes in both directions count. If the store itself is slow, it reaches its own timeout before the client is
 * disconnected.
 */
function cutWhenStalled(socket: Socket, stallMs: number): Cancel {
  const cut = (): void => void socket.destroy();
  socket.setTimeout(stallMs);
  socket.once('timeout', cut);
  return () => {
    socket.off('timeout', cut);
    socket.setTimeout(0);
  };
}

/** A client that sends a byte from time to time would otherwise never be disconnected. */
function cutWhenSlow(request: IncomingMessage, clock: Clock, stallMs: number): Cancel {
  const { socket } = request;
  const bytesMin = (uploadBytesPerSecondMin * stallMs) / 1_000;
  let seen = socket.bytesRead;
  let cancel = clock.wakeAt(clock.now() + stallMs, check);
  function check(): void {
    if (request.complete) return;
    // If there are unread bytes, the store is slower than the client.
    const isAwaited = request.readableLength === 0;
    if (isAwaited && socket.bytesRead - seen < bytesMin) {
      refuseSlow(socket, clock);
      return;
    }
    seen = socket.bytesRead;
    cancel = clock.wakeAt(clock.now() + stallMs, check);
  }
  return () => cancel();
}

/**
 * Bodies up to this length are first read completely, so that they can be sent to another server if the first one
 * fails.
 */
const gatheredBytesMax = 1_048_576;
const highWaterMark = 2_097_152;
/**
 * Newer versions can push out the one that a get has looked up, before its first byte. The get then takes the newest
 * one. After this time, the client is asked to try again.
 */
const replacedMsMax = 10_000;

interface Taking<Method extends keyof typeof fileQuery> {
  readonly Querystring: Input<{}, (typeof fileQuery)[Method]>;
}

/** The parts that all requests need. */
interface FileParts {
  readonly part: DfsPart;
  readonly transfers: Transfers;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly recorder: Recorder | undefined;
  /** Returns the author of a file that is stored. Undefined: clients have no accounts. */
  readonly userOf: ((request: FastifyRequest) => string) | undefined;
}

/** One request about one file. */
interface Ask<Method extends keyof typeof fileQuery> extends FileParts {
  readonly request: FastifyRequest<Taking<Method>>;
  readonly reply: FastifyReply;
  readonly name: string;
  /** Whether the client can handle all that S3 clients store. */
  readonly takesObjects: boolean;
  readonly timeout: ClientTimeout;
}

/**
 * The header of clients that do not use names as paths, and know that a file in parts has no SHA-256. Only operators can
 * read all objects so.
 */
export function takesObjects(request: FastifyRequest, userOf?: unknown): boolean {
  return userOf === undefined && headerOf(request, 'grp-objects') === 'true';
}

/** The files of the chat's rooms. Each room has a directory with its id, such as `.rooms/general/`. */
export const roomsFolder = '.rooms/';

/** Files of rooms are private messages, and objects can have the secrets of S3 keys. So may a name that is invalid. */
function isConfidential(request: FastifyRequest): boolean {
  try {
    return takesObjects(request) || nameInUrl(request.url).startsWith(roomsFolder);
  } catch {
    return true;
  }
}

/** `/v1/dfs/files/NAME`: reads and writes files as streams. */
export function fileRoutes(app: FastifyInstance, parts: FileParts): void {
  const { transfers, clock } = parts;
  const askOf = <Method extends keyof typeof fileQuery>(
    request: FastifyRequest<Taking<Method>>,
    reply: FastifyReply,
  ): Ask<Method> => {
    const isObject = takesObjects(request, parts.userOf);
    const name = nameInUrl(request.url, isObject);
    return {
      ...parts,
      request,
      reply,
      name,
      takesObjects: isObject,
      timeout: readClientTimeout(request, reply, clock),
    };
  };
  app.register(async (scope) => {
    // All content types are passed on as a stream of bytes of any length.
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser('*', (_request, _payload, done) => done(null));
    const path = `${filesPath}*`;
    const summary = 'Download a file. `HEAD` returns only its headers';
    const reads = { ...inQuery({ flags: fileQuery.get }), config: { summary, right: 'read', isConfidential } as const };
    const puts = {
      ...inQuery({ flags: fileQuery.put }),
      config: { summary: 'Upload a new version of a file', streams: true },
    };
    const deletes = { ...inQuery({ flags: fileQuery.delete }), config: { summary: 'Delete a file' } };
    scope.put<Taking<'put'>>(path, puts, async (request, reply) => {
      transfers.begin(request, reply, clock);
      return putFile(askOf(request, reply));
    });
    scope.get<Taking<'get'>>(path, { ...reads, exposeHeadRoute: false }, async (request, reply) => {
      transfers.begin(request, reply, clock);
      return getFile(askOf(request, reply));
    });
    scope.head<Taking<'get'>>(path, reads, async (request, reply) => {
      const { manifest } = await lookUp(askOf(request, reply));
      const verdict = checkConditions(conditionalOf(request, clock), manifest);
      describe(reply, manifest, undefined);
      return reply.code(verdict === 'not-modified' ? 304 : 200).send();
    });
    scope.delete<Taking<'delete'>>(path, deletes, async (request, reply) => removeFile(askOf(request, reply)));
  });
}

async function putFile(ask: Ask<'put'>): Promise<object> {
  const { part, request, reply, name, timeout, userOf } = ask;
  const unsupported = unsupportedIn(request.headers);
  if (unsupported !== undefined) {
    request.raw.resume();
    throw unsupported;
  }
  const { 'if-absent': ifAbsent = false, 'request-id': requestId, replicas, keep } = request.query;
  const length = headerOf(request, 'content-length');
  const bytesHint = length === undefined ? undefined : Number(length);
  const sha256 = headerOf(request, 'grp-sha256');
  // It can be cancelled without closing the connection, so that the client still gets its response.
  const body = request.raw.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
  let wrong: string | undefined;
  let refusal: unknown;
  const pieces = sha256 === undefined ? body : checked(body, sha256.toLowerCase(), (problem) => (wrong = problem));
  const source = Readable.from(
    userOf === undefined ? pieces : confirmed(pieces, request, (cause) => (refusal = cause)),
    {
      objectMode: false,
      highWaterMark,
    },
  );
  try {
    const isRepeatable = (bytesHint ?? Infinity) <= gatheredBytesMax;
    const content = isRepeatable ? await gathered(source) : source;
    const details = { author: userOf?.(request), ...detailsOf(ask) };
    const options = { replicas, keep, requestId, bytesHint, signal: timeout.signal, ...details };
    const { client } = ask.takesObjects ? part.objects : part;
    const run = (when: LogCondition) =>
      client.put(name, content, { ...options, ...when, ifAbsent: ifAbsent || when.ifAbsent === true });
    const done = await withinQuota(ask, bytesHint, () =>
      changed(ask, { f: 'put', value: sha256 ?? null, isRepeatable, run }),
    );
    reply.code(201).headers({ etag: `"${done.sha256}"`, 'grp-version': String(done.version) });
    return putDocument(done);
  } catch (cause) {
    source.destroy();
    // Reads and drops the rest of the body, so that a client that is still sending receives the error.
    request.raw.resume();
    if (refusal !== undefined) throw refusal;
    throw wrong === undefined ? cause : dfsError('DFS_REQUEST_INVALID', { context: { problem: wrong } });
  }
}

/** The quota of a bucket limits people with an account, as it limits S3 clients. @throws GrpError DFS_FULL */
async function withinQuota<Result>(
  { part, name, userOf }: Ask<'put'>,
  bytes: number | undefined,
  put: () => Promise<Result>,
): Promise<Result> {
  const bucket = userOf === undefined ? undefined : await part.access.bucket(bucketNameOf(name));
  if (bucket?.quota === undefined) return put();
  return part.access.withinQuota(bucket, { bytes, replaced: undefined }, put).catch((cause: unknown) => {
    if ((cause as Error).name !== 'S3Error') throw cause;
    const problem = `the bucket ${bucket.name} has a quota of ${bytesText(bucket.quota ?? 0)}`;
    throw dfsError('DFS_FULL', { cause, context: { problem }, hint: (cause as Error).message });
  });
}

/** Only operators can set them. @throws GrpError DFS_REQUEST_INVALID */
function detailsOf({ request, name, takesObjects }: Ask<'put'> | Ask<'delete'>): ReturnType<typeof parseDetails> {
  return takesObjects ? parseDetails(name, (header) => headerOf(request, header)) : {};
}

async function removeFile(ask: Ask<'delete'>): Promise<object> {
  const { part, request, name, timeout } = ask;
  // The marker of an object stays for ever. That of another file gets the present time: with an old one, a master of 0.1.0 would
  // delete the file before its later versions are restored.
  const { attributes, at } = detailsOf(ask);
  const isKept = ask.takesObjects && headerOf(request, 'grp-keeps-all') === 'true';
  const marker = isKept ? { attributes, at, keep: keepsAll } : {};
  const { 'request-id': requestId, erase = false } = request.query;
  const options = defined({ signal: timeout.signal, requestId, ...(erase ? { erase: 0 } : marker) });
  // If the file does not exist, the log reports this, unless the file was created meanwhile.
  const { client } = ask.takesObjects ? part.objects : part;
  const run = (when: LogCondition) => client.remove(name, { ...options, ...(when.ifAbsent ? { ifVersion: 0 } : when) });
  const { version } = await changed(ask, { f: 'remove', value: null, isRepeatable: true, run });
  return asDocument('dfs.rm', { name, version });
}

type Change<Result> = Pick<RecordedRequest, 'f' | 'value'> & Pick<ConditionalChange<Result>, 'isRepeatable' | 'run'>;

/** Changes a file under the conditions of the request. */
function changed<Result extends object>(
  ask: Ask<'put'> | Ask<'delete'>,
  { f, value, isRepeatable, run }: Change<Result>,
): Promise<Result> {
  const { request, clock } = ask;
  const { 'if-version': ifVersion, 'request-id': requestId } = request.query;
  const change = {
    request: conditionalOf(request, clock),
    ifVersion,
    isRepeatable,
    isNamed: requestId !== undefined,
    lookUp: () => fetchNewest(ask),
    run,
  };
  return noted(ask, { f, value }, () => withClientTimeout(ask, () => changeIf(change)));
}

/** Records an operation of a client with the file's version and digest. Recordings contain no content. */
async function noted<Result extends object>(
  { recorder, request, name }: Ask<keyof typeof fileQuery>,
  what: Pick<RecordedRequest, 'f' | 'value'>,
  run: () => Promise<Result>,
): Promise<Result> {
  if (recorder === undefined) return run();
  // Files and the keys of the role `raft` share one history, so names need a prefix.
  return recorder.operation({ process: request.id, key: `dfs/${name}`, ...what }, run, (result) => {
    const noted: { readonly version?: number; readonly sha256?: string } =
      'manifest' in result ? (result.manifest as Manifest) : result;
    const { version = null, sha256 = null } = noted;
    return sha256 === null ? { version } : { version, sha256 };
  });
}

/** @throws GrpError DFS_SOURCE_CHANGED */
function gathered(source: Readable): Promise<Buffer> {
  return buffer(source).catch((cause: unknown) => {
    throw dfsError('DFS_SOURCE_CHANGED', { cause, context: { problem: causeText(cause) } });
  });
}

async function getFile(ask: Ask<'get'>): Promise<unknown> {
  const { part, request, reply, name, logger, timeout, clock } = ask;
  const { signal } = timeout;
  const source = sourceOf(ask);
  const isChecked = headerOf(request, 'grp-verify') === 'frames';
  const until = clock.now() + replacedMsMax;
  for (;;) {
    const known = await lookUp(ask, inlineBytesMax);
    const { manifest } = known;
    if (checkConditions(conditionalOf(request, clock), manifest) === 'not-modified') {
      reply.headers(validatorHeaders(manifest));
      return reply.code(304).send();
    }
    if (manifest.parts !== undefined && isChecked && !ask.takesObjects) throw hasParts(name);
    await refuseGone(ask, known);
    const range = rangeWanted(conditionalOf(request, clock), manifest, reply);
    const verify = isChecked && manifest.parts === undefined ? 'frames' : 'whole';
    const { stream, found } = source.client.get(name, { known, range, verify, signal });
    // Before the response starts, `found` reports errors. Afterwards, only the connection can be closed.
    stream.on('error', (cause) => {
      if (!signal.aborted) logger.log('warn', 'dfs.get-failed', { bytes: manifest.bytes, problem: problemIn(cause) });
    });
    try {
      await found;
    } catch (cause) {
      const isReplaced = (cause as GrpError).code === 'DFS_NOT_FOUND' && request.query.version === undefined;
      if (isReplaced && clock.now() < until) continue;
      const problem = isReplaced ? 'newer versions replaced it' : 'none of its holders gave anything in time';
      const late = dfsError('DFS_UNREADABLE', { cause, context: { name, version: manifest.version, problem } });
      throw noQuorumOr(part, isReplaced || isLate(cause, timeout) ? late : cause);
    }
    timeout.end();
    if (ask.takesObjects && headerOf(request, 'grp-facts') === 'true') await addFacts(ask, manifest);
    describe(reply, manifest, range);
    if (source !== part) reply.header('grp-local', 'true');
    return reply.send(stream);
  }
}

/** Without this, a get would wait for a server that has the content. @throws GrpError DFS_UNREADABLE */
async function refuseGone(
  { part, request, name, clock }: Ask<'get'>,
  { manifest, holders }: FoundReply,
): Promise<void> {
  const { blob, version, bytes, parts } = manifest;
  // If no replica counts, a lookup names all running servers.
  const hasNoCopy = manifest.holders.length === 0 && holders.length > 0 && bytes > 0 && parts === undefined;
  if (!hasNoCopy || blob === undefined || request.query.local === true || !(await isGone(part, blob, clock))) return;
  const problem = 'its content is gone: all file servers run, and none has it';
  throw dfsError('DFS_UNREADABLE', { context: { name, version, problem }, hint: goneHint });
}

/** Node.js accepts 16 KiB of headers. */
const factsLengthMax = 15_000;

/** A backup needs them for a version that is newer than its inventory. */
async function addFacts({ part, name, reply }: Ask<'get'>, manifest: Manifest): Promise<void> {
  const bucket = await part.access.bucket(bucketNameOf(name)).catch(() => undefined);
  const facts = encodeURIComponent(JSON.stringify(wholeFactsOf(manifest, bucket, part.meta)));
  if (facts.length <= factsLengthMax) reply.header('grp-facts', facts);
}

/** Returns the newest version; undefined: the file does not exist. */
async function fetchNewest({ part, name, clock, timeout }: Ask<keyof typeof fileQuery>): Promise<Manifest | undefined> {
  const request = { kind: 'lookup', name, readsParts: true } as const;
  return (await orUndefined(asked(part, { request, kind: 'found', clock, signal: timeout.signal })))?.manifest;
}

function problemIn(cause: Error): string {
  return cause instanceof GrpError ? `${cause.code}: ${cause.message}` : cause.message;
}

/** @param inlineMax the response may contain the content of a file up to this size */
async function lookUp(ask: Ask<'get'>, inlineMax?: number): Promise<FoundReply> {
  const { clock, request, name, timeout } = ask;
  const { version } = request.query;
  const lookup = { kind: 'lookup', name, version, inlineMax, readsParts: true } as const;
  const check = () => asked(sourceOf(ask), { request: lookup, kind: 'found', clock, signal: timeout.signal });
  // Only the number of the newest version can be outdated. The content of a version is checked by its digest.
  if (version === undefined) return noted(ask, { f: 'get', value: null }, check);
  const found = await orUndefined(check());
  if (found === undefined) throw await missingVersion(ask, version);
  return found;
}

const versionsNamedMax = 10;

/** The error says whether the file is missing, or only this version. */
async function missingVersion(ask: Ask<'get'>, version: number): Promise<GrpError> {
  const { clock, name, timeout } = ask;
  const request = { kind: 'versions', name, limit: versionsNamedMax } as const;
  const reply = await orUndefined(
    asked(sourceOf(ask), { request, kind: 'versions-listed', clock, signal: timeout.signal }),
  );
  const numbers = (reply?.versions ?? []).filter(({ blob }) => blob !== undefined).map((one) => one.version);
  if (numbers.length === 0) return dfsError('DFS_NOT_FOUND', { context: { name } });
  const kept = `${reply?.versions.length === versionsNamedMax ? '…, ' : ''}${numbers.toReversed().join(', ')}`;
  const hint = `The store has these versions of the file, oldest first: ${kept}. All files share one counter, so the numbers have gaps.`;
  return dfsError('DFS_NOT_FOUND', { context: { name, version }, hint });
}

/** Commands of older releases compare every file with its SHA-256. */
function hasParts(name: string): GrpError {
  const problem = 'it was stored in parts, so it has no SHA-256 with which this client can compare it';
  return dfsError('DFS_REQUEST_INVALID', { context: { name, problem }, hint: 'Use the command grp of this release.' });
}

/** The store, or this node's own replica of its metadata. */
function sourceOf({ part, request, takesObjects }: Ask<'get'>): DfsSource {
  if (request.query.local === true) return part.local;
  return takesObjects ? part.objects : part;
}

async function withClientTimeout<Value>(
  { part, timeout }: Ask<keyof typeof fileQuery>,
  run: () => Promise<Value>,
): Promise<Value> {
  // The store also has a timeout, but it may be in a pause between two attempts.
  const givenUp = withResolvers<never>();
  const giveUp = (): void => givenUp.reject(dfsError('DFS_ABORTED'));
  timeout.signal.addEventListener('abort', giveUp);
  try {
    return await Promise.race([run(), givenUp.promise]);
  } catch (cause) {
    const context = { timeoutMs: timeout.ms, problem: 'the client waits no longer' };
    throw noQuorumOr(part, isLate(cause, timeout) ? dfsError('DFS_META_UNREACHABLE', { cause, context }) : cause);
  } finally {
    timeout.signal.removeEventListener('abort', giveUp);
  }
}

/** Whether the request was cancelled because its time was over. */
function isLate(cause: unknown, { ranOut }: ClientTimeout): boolean {
  return cause instanceof GrpError && cause.code === 'DFS_ABORTED' && ranOut();
}

/** If the metadata has no leader, or no room on its disk, returns this as the reason for the missing response. */
function noQuorumOr({ group }: DfsPart, cause: unknown): unknown {
  if (!(cause instanceof GrpError) || cause.code !== 'DFS_META_UNREACHABLE') return cause;
  if (!hasLeader(group)) return noQuorum(group, cause);
  const { context } = cause;
  const isFull = String(context['problem']).endsWith(diskFullText);
  return isFull ? dfsError('DFS_META_UNREACHABLE', { context, cause, hint: fullDiskHint }) : cause;
}

/** The data with which the conditions of a request are evaluated. */
function conditionalOf({ method, headers }: FastifyRequest, clock: Clock): ConditionalRequest {
  return { method, headers, nowMs: clock.wallMs() };
}

/**
 * The error for a put whose headers say that the body is not simply the new content of the file. If they were ignored,
 * the store would replace the file by something else.
 */
function unsupportedIn(headers: IncomingHttpHeaders): GrpError | undefined {
  const refusal = (problem: string, hint: string): GrpError =>
    dfsError('DFS_REQUEST_INVALID', { context: { problem }, hint });
  if (headers['content-range'] !== undefined) {
    return refusal(
      'a part of a file cannot be replaced (Content-Range)',
      'Send the whole file; with curl, without -C.',
    );
  }
  const codings = [headers['content-encoding'], headers['transfer-encoding']].join().toLowerCase().split(',');
  const coding = codings.map((text) => text.trim()).find((text) => !['', 'identity', 'chunked'].includes(text));
  if (coding !== undefined) {
    return refusal(
      `content with the encoding ${coding.slice(0, 40)} is not decoded`,
      'Send the content itself, or leave out this header to store the encoded bytes.',
    );
  }
  if (/^\s*multipart\/form-data\b/i.test(headers['content-type'] ?? '')) {
    return refusal('the body is a form, not the content of a file', 'Send only the content; with curl: -T FILE');
  }
  return undefined;
}

/** @throws GrpError DFS_CONFLICT if a condition is not met */
function checkConditions(asked: ConditionalRequest, manifest: Manifest): 'holds' | 'not-modified' {
  const verdict = evaluate(asked, validatorsOf(manifest));
  if (verdict === 'failed') throw preconditionFailed(manifest);
  return verdict;
}

/** The requested part; undefined: the whole file. @throws GrpError NODE_RANGE_INVALID */
function rangeWanted(asked: ConditionalRequest, manifest: Manifest, reply: FastifyReply): ByteRange | undefined {
  if (!isRangeWanted(asked, validatorsOf(manifest))) return undefined;
  try {
    return parseRange(asked.headers['range']?.toString(), manifest.bytes);
  } catch (cause) {
    reply.header('content-range', `bytes */${manifest.bytes}`);
    throw cause;
  }
}

/** Sets the headers for a file, or for a part of it with status 206. */
function describe(reply: FastifyReply, manifest: Manifest, range: ByteRange | undefined): void {
  const { bytes } = manifest;
  reply.headers({
    'content-type': 'application/octet-stream',
    'content-length': String(range?.length ?? bytes),
    'accept-ranges': 'bytes',
    ...validatorHeaders(manifest),
  });
  if (range === undefined) return;
  reply.code(206).header('content-range', `bytes ${range.offset}-${range.offset + range.length - 1}/${bytes}`);
}

/** The headers with which a client can later check whether the file has changed. */
function validatorHeaders(manifest: Manifest) {
  return {
    etag: `"${validatorsOf(manifest).tag}"`,
    'grp-version': String(manifest.version),
    'last-modified': new Date(manifest.at).toUTCString(),
  };
}

/** The condition that the log checks when it applies the change. */
export interface LogCondition {
  readonly ifVersion?: number;
  readonly ifAbsent?: boolean;
}

export interface ConditionalChange<Result> {
  readonly request: ConditionalRequest;
  /** Returns the newest version; undefined: the file does not exist. */
  readonly lookUp: () => Promise<Manifest | undefined>;
  readonly run: (condition: LogCondition) => Promise<Result>;
  /** The version that must be the newest, from the query. */
  readonly ifVersion: number | undefined;
  /** Whether `run` can be called again, because the content is still available. */
  readonly isRepeatable: boolean;
  /** Whether the request has an id. Then it may already have been executed, which only the log knows. */
  readonly isNamed: boolean;
}

const triesMax = 10;
/** No version has this number. */
const neverVersion = Number.MAX_SAFE_INTEGER;

/**
 * Executes a change under the conditions of its HTTP headers. They are evaluated against the newest version, and the
 * log accepts the change only if that version is still the newest. Otherwise they are evaluated again.
 * @throws GrpError DFS_CONFLICT with `precondition` if they are not met; without it if they are met but the file has
 * changed meanwhile and the change cannot be repeated
 */
export async function changeIf<Result>(change: ConditionalChange<Result>): Promise<Result> {
  const { request, lookUp, run, ifVersion, isNamed } = change;
  if (!hasConditions(request.headers)) return run(ifVersion === undefined ? {} : { ifVersion });
  const isRepeatable = change.isRepeatable && !isNamed && ifVersion === undefined;
  let conflict: GrpError | undefined;
  for (let tries = 1; ; tries++) {
    const current = await lookUp();
    // Without conditions, the response would be that the file does not exist, so they are ignored (RFC 9110 §13.2.1).
    const isNothing = request.method === 'DELETE' && current === undefined;
    const holds = isNothing || evaluate(request, validatorsOf(current)) === 'holds';
    if (!holds && (!isNamed || conflict !== undefined)) throw preconditionFailed(current);
    if (holds && conflict !== undefined && (!isRepeatable || tries > triesMax)) throw conflict;
    try {
      return await run(holds ? stillIs(current, ifVersion) : { ifVersion: neverVersion });
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code !== 'DFS_CONFLICT') throw cause;
      conflict = cause;
    }
  }
}

/** The values of a version that HTTP conditions compare. */
function validatorsOf(manifest: Manifest): Validators;
function validatorsOf(manifest: Manifest | undefined): Validators | undefined;
function validatorsOf(manifest: Manifest | undefined): Validators | undefined {
  // The digest of the parts is not that of the content.
  return manifest && { tag: manifest.sha256 + (manifest.parts ? '-parts' : ''), modifiedAtMs: manifest.at };
}

/** The error if a condition in a header is not met: status 412. */
function preconditionFailed(current: Manifest | undefined): GrpError {
  const hint = 'Read the file again, and decide anew with its ETag.';
  return dfsError('DFS_CONFLICT', { context: { version: current?.version ?? 0, precondition: true }, hint });
}

function stillIs(current: Manifest | undefined, ifVersion: number | undefined): LogCondition {
  if (current === undefined) return { ifAbsent: true, ...(ifVersion !== undefined && { ifVersion }) };
  const { version } = current;
  return { ifVersion: ifVersion === undefined || ifVersion === version ? version : neverVersion };
}

/** The path of files. The URL-encoded name follows. */
export const filesPath = '/v1/dfs/files/';

/**
 * Reads the name from the bytes of a URL. They must be valid UTF-8.
 * @param isObject all names that objects can have are valid
 * @throws GrpError DFS_NAME_INVALID
 */
export function nameInUrl(url: string, isObject = false): string {
  // By segments, because the router also accepts escapes in the route's own part of the path.
  const segments = (url.split('?', 1)[0] ?? '').split('/');
  const text = segments.slice(filesPath.split('/').length - 1).join('/');
  return nameFromBytes(percentDecoded(text), isObject);
}

/** The file, or the beginning of the names, that a request is about. */
export function fileIn({ url, query, body, routeOptions }: FastifyRequest): string {
  if (routeOptions.url === `${filesPath}*`) return nameInUrl(url);
  const { name: file, prefix } = { ...(query as Query), ...(body as Query | undefined) };
  return file ?? prefix ?? '';
}

function percentDecoded(text: string): Uint8Array {
  const pieces = text.split(/((?:%[0-9A-Fa-f]{2})+)/);
  const bytesOf = (piece: string, at: number): Buffer =>
    at % 2 === 0 ? Buffer.from(piece) : Buffer.from(piece.replaceAll('%', ''), 'hex');
  return Buffer.concat(pieces.map(bytesOf));
}

/**
 * Reads the body of a request, and its digest. The last piece is passed on only if the digest is correct, so that wrong
 * content is never stored.
 */
async function* checked(
  body: AsyncIterable<Buffer>,
  sha256: string,
  onWrong: (problem: string) => unknown,
): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  let held: Buffer | undefined;
  for await (const piece of body) {
    if (held !== undefined) yield held;
    hash.update(piece);
    held = piece;
  }
  const found = hash.digest('hex');
  if (found !== sha256) {
    const problem = `the SHA-256 of the bytes is ${found}, the header grp-sha256 says ${sha256}`;
    onWrong(problem);
    throw new Error(problem);
  }
  if (held !== undefined) yield held;
}

/** A front end can check the user's rights again when the body has arrived, which can take hours. */
async function* confirmed(
  body: AsyncIterable<Buffer>,
  request: FastifyRequest,
  onRefused: (cause: unknown) => unknown,
): AsyncGenerator<Buffer> {
  yield* body;
  await (request as { readonly confirmUpload?: () => Promise<void> }).confirmUpload?.().catch((cause: unknown) => {
    onRefused(cause);
    throw cause;
  });
}
