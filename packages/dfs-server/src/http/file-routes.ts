// Uploads, downloads and deletes files over HTTP: PUT, GET, HEAD and DELETE on `/v1/dfs/files/NAME`. The handlers
// stream the content between the HTTP connection and the node's `DfsClient`, which talks to the file servers and to the
// metadata (the replicated log of names and versions).
//
// The routes serve two kinds of client. Operators use them through the node's HTTP API, usually with `grp dfs`. Users
// with an account use them through the web front end, which supplies `userOf`.
//
// - A download looks up the version's "manifest" (its number, size, SHA-256 and the servers that hold it), evaluates
//   the conditional headers, and then streams the content. The response starts only once content is available, so that
//   most failures still get a proper status code.
// - An upload or a deletion with conditional headers is a compare-and-swap on the version number: see `changeIf`.
// - `Transfers` limits the number of concurrent uploads and downloads, and disconnects clients that stall.
//
// Files and S3 objects share one namespace. An object can have a name that is not a valid path, and can be stored in
// "parts", in which case the SHA-256 of its content is unknown. See `takesObjects`.
import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { GrpError, type Cancel, type Clock, type Logger } from '@grp/core';
import {
  causeText,
  defined,
  diskFullText,
  fromUtf8,
  withResolvers,
  type ByteRange,
  type ConditionalRequest,
  type Validators,
} from '@grp/core/internal';
import {
  dfsError,
  type Manifest,
  inlineBytesMax,
  keepsAll,
  nameFromBytes,
  ownPrefix,
  type FoundReply,
} from '@grp/dfs/internal';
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
import { bucketNameOf, parseDetails } from '../version-facts.ts';

/**
 * The lowest accepted upload rate, averaged over `transferStallMs`. Even the slowest mobile networks are ten times as
 * fast.
 */
const uploadBytesPerSecondMin = 500;

/** Limits the number of concurrent uploads and downloads, and ends those that make no progress. */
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
   * Admits a transfer, which occupies a slot until its response closes. Disconnects the client if the transfer stalls,
   * or if its upload is too slow.
   * @throws GrpError DFS_BUSY if all slots are taken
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
 * Destroys the socket if no bytes move in either direction for `stallMs`. By default that is longer than the file
 * store's own timeout, so if the store is to blame, its error comes first.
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

/**
 * Rejects an upload with status 408 if it is slower than `uploadBytesPerSecondMin`. Otherwise, a client could keep its
 * slot forever by sending a byte now and then.
 */
function cutWhenSlow(request: IncomingMessage, clock: Clock, stallMs: number): Cancel {
  const { socket } = request;
  const bytesMin = (uploadBytesPerSecondMin * stallMs) / 1_000;
  let bytesReadBefore = socket.bytesRead;
  let cancel = clock.wakeAt(clock.now() + stallMs, check);
  function check(): void {
    if (request.complete) return;
    // Unread bytes mean that the store is applying backpressure, so the low rate is not the client's fault.
    const isWaitingForClient = request.readableLength === 0;
    if (isWaitingForClient && socket.bytesRead - bytesReadBefore < bytesMin) {
      refuseSlow(socket, clock);
      return;
    }
    bytesReadBefore = socket.bytesRead;
    cancel = clock.wakeAt(clock.now() + stallMs, check);
  }
  return () => cancel();
}

/**
 * An upload of up to this length is read into memory first. Unlike a stream, it can then be sent again if a server
 * fails or a conditional put has to be retried.
 */
const bufferedBytesMax = 1_048_576;
/** How many bytes of a streamed upload are buffered before the client gets backpressure. */
const highWaterMark = 2_097_152;
/**
 * A file keeps a limited number of versions, so rapid puts can delete the version that a download has looked up before
 * its first byte is read. The download then starts over with the newest version. It does so for up to this long, and
 * then fails.
 */
const replacedMsMax = 10_000;

/** Tells Fastify the type of a method's query parameters. */
interface WithQuery<Method extends keyof typeof fileQuery> {
  readonly Querystring: Input<{}, (typeof fileQuery)[Method]>;
}

/** The dependencies that all handlers share. */
interface FileDependencies {
  /** This node's part of the file store, including its clients and its replica of the metadata. */
  readonly part: DfsPart;
  readonly transfers: Transfers;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Set if the node records its operations for a later consistency check. */
  readonly recorder: Recorder | undefined;
  /**
   * Returns the account behind a request, which is stored as the author of an upload. Undefined on the routes for
   * operators, who have no accounts.
   */
  readonly userOf: ((request: FastifyRequest) => string) | undefined;
}

/** The context of one HTTP request for one file. */
interface FileRequest<Method extends keyof typeof fileQuery> extends FileDependencies {
  readonly request: FastifyRequest<WithQuery<Method>>;
  readonly reply: FastifyReply;
  readonly name: string;
  /** The result of `takesObjects` for this request. */
  readonly takesObjects: boolean;
  /** From the header `grp-timeout-ms`. Its signal aborts when the client disconnects, or is about to give up. */
  readonly timeout: ClientTimeout;
}

/**
 * Whether the client has declared, with the header `grp-objects`, that it can handle any S3 object. Such a client does
 * not use names as paths, and knows that an object in parts has no SHA-256. It may also access the store's internal
 * files, so the header is ignored for users with an account (if `userOf` is given).
 */
export function takesObjects(request: FastifyRequest, userOf?: unknown): boolean {
  return userOf === undefined && headerOf(request, 'grp-objects') === 'true';
}

/** The folder for files that are shared in chat rooms. Each room has a subfolder, such as `.rooms/general/`. */
export const roomsFolder = '.rooms/';

/**
 * Whether a request for `/v1/dfs/files/NAME` needs a token with all rights, instead of the right to read or write. The
 * files of chat rooms are private messages. The store's internal files have the secrets of S3 keys, and `takesObjects`
 * gives access to them, and to the headers of a restore.
 */
function isConfidential(request: FastifyRequest): boolean {
  // The handler refuses a name that is not valid UTF-8.
  const name = fromUtf8(nameBytesInUrl(request.url)) ?? '';
  return takesObjects(request) || name.startsWith(roomsFolder) || name.startsWith(ownPrefix);
}

/** Like `isConfidential`, for a route that has the file's name in its body, and refuses the names of internal files. */
export function namesRoomFile({ body }: FastifyRequest): boolean {
  const name = (body as { readonly name?: unknown } | null | undefined)?.name;
  return typeof name === 'string' && name.startsWith(roomsFolder);
}

/** Registers the routes for `/v1/dfs/files/NAME`. */
export function fileRoutes(app: FastifyInstance, dependencies: FileDependencies): void {
  const { transfers, clock } = dependencies;
  const fileRequestOf = <Method extends keyof typeof fileQuery>(
    request: FastifyRequest<WithQuery<Method>>,
    reply: FastifyReply,
  ): FileRequest<Method> => {
    const isObject = takesObjects(request, dependencies.userOf);
    const name = nameInUrl(request.url, isObject);
    return {
      ...dependencies,
      request,
      reply,
      name,
      takesObjects: isObject,
      timeout: readClientTimeout(request, reply, clock),
    };
  };

  app.register(async (scope) => {
    // Keep Fastify from parsing or limiting the body. Whatever its content type, `putFile` reads it as a raw stream.
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser('*', (_request, _payload, done) => done(null));

    const path = `${filesPath}*`;
    const summary = 'Download a file. `HEAD` returns only its headers';
    const reads = { ...inQuery({ flags: fileQuery.get }), config: { summary, right: 'read', isConfidential } as const };
    const puts = {
      ...inQuery({ flags: fileQuery.put }),
      config: { summary: 'Upload a new version of a file', right: 'write', isConfidential, streams: true } as const,
    };
    const deletes = {
      ...inQuery({ flags: fileQuery.delete }),
      config: { summary: 'Delete a file', right: 'write', isConfidential } as const,
    };

    scope.put<WithQuery<'put'>>(path, puts, async (request, reply) => {
      transfers.begin(request, reply, clock);
      return putFile(fileRequestOf(request, reply));
    });
    scope.get<WithQuery<'get'>>(path, { ...reads, exposeHeadRoute: false }, async (request, reply) => {
      transfers.begin(request, reply, clock);
      return getFile(fileRequestOf(request, reply));
    });
    scope.head<WithQuery<'get'>>(path, reads, async (request, reply) => {
      const { manifest } = await lookUp(fileRequestOf(request, reply));
      const verdict = checkConditions(conditionalOf(request, clock), manifest);
      setContentHeaders(reply, manifest, undefined);
      return reply.code(verdict === 'not-modified' ? 304 : 200).send();
    });
    scope.delete<WithQuery<'delete'>>(path, deletes, async (request, reply) =>
      removeFile(fileRequestOf(request, reply)),
    );
  });
}

/**
 * Stores the request's body as a new version. On its way to the store, the body passes `verifyDigest` if the client has
 * sent a SHA-256, and `confirmAtEnd` if the client is a user with an account.
 */
async function putFile(ask: FileRequest<'put'>): Promise<object> {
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
  // `destroyOnReturn: false` keeps the connection open if the put stops reading, so that the client still gets the
  // error response.
  const body = request.raw.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;

  // If one of the checks on the body fails, the put only sees that its source has failed. These variables keep the real
  // reason for the response.
  let digestProblem: string | undefined;
  let refusal: unknown;
  const pieces =
    sha256 === undefined ? body : verifyDigest(body, sha256.toLowerCase(), (problem) => (digestProblem = problem));
  const source = Readable.from(
    userOf === undefined ? pieces : confirmAtEnd(pieces, request, (cause) => (refusal = cause)),
    {
      objectMode: false,
      highWaterMark,
    },
  );

  try {
    const isRepeatable = (bytesHint ?? Infinity) <= bufferedBytesMax;
    const content = isRepeatable ? await readWhole(source) : source;
    const details = { author: userOf?.(request), ...detailsOf(ask) };
    const options = { replicas, keep, requestId, bytesHint, signal: timeout.signal, ...details };
    const { client } = ask.takesObjects ? part.objects : part;
    const run = (when: LogCondition) =>
      client.put(name, content, { ...options, ...when, ifAbsent: ifAbsent || when.ifAbsent === true });
    const done = await withinQuota(ask, bytesHint, () =>
      changeFile(ask, { f: 'put', value: sha256 ?? null, isRepeatable, run }),
    );
    reply.code(201).headers({ etag: `"${done.sha256}"`, 'grp-version': String(done.version) });
    return putDocument(done);
  } catch (cause) {
    source.destroy();
    // Read and discard the rest of the body, so that a client that is still sending receives the error.
    request.raw.resume();
    if (refusal !== undefined) throw refusal;
    throw digestProblem === undefined
      ? cause
      : dfsError('DFS_REQUEST_INVALID', { context: { problem: digestProblem } });
  }
}

/**
 * Calls `put`, provided that the quota of the file's bucket has room for it. Quotas apply to users with an account, as
 * they do to S3 clients, but not to operators.
 * @throws GrpError DFS_FULL
 */
async function withinQuota<Result>(
  { part, name, userOf }: FileRequest<'put'>,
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

/**
 * Reads the attributes, author and time that a restore from a backup sends in its headers. They are ignored without
 * `takesObjects`, so only operators can set them.
 * @throws GrpError DFS_REQUEST_INVALID
 */
function detailsOf({
  request,
  name,
  takesObjects,
}: FileRequest<'put'> | FileRequest<'delete'>): ReturnType<typeof parseDetails> {
  return takesObjects ? parseDetails(name, (header) => headerOf(request, header)) : {};
}

/** Removes a file by adding a deletion marker as its newest version, or with `erase` deletes all its versions. */
async function removeFile(ask: FileRequest<'delete'>): Promise<object> {
  const { part, request, name, timeout } = ask;
  // A restore sends `grp-keeps-all` for a file that keeps all its versions. Such a file is not purged after its
  // removal, so its marker can keep the time from the backup. Any other marker gets the current time, so that the file
  // is not purged before its later versions are restored.
  const { attributes, at } = detailsOf(ask);
  const isKept = ask.takesObjects && headerOf(request, 'grp-keeps-all') === 'true';
  const marker = isKept ? { attributes, at, keep: keepsAll } : {};
  const { 'request-id': requestId, erase = false } = request.query;
  // `erase: 0` stands for all versions.
  const options = defined({ signal: timeout.signal, requestId, ...(erase ? { erase: 0 } : marker) });
  const { client } = ask.takesObjects ? part.objects : part;
  // A removal has no `ifAbsent`, so use `ifVersion: 0`. The log then reports that the file does not exist, or a
  // conflict if it was created in the meantime.
  const run = (when: LogCondition) => client.remove(name, { ...options, ...(when.ifAbsent ? { ifVersion: 0 } : when) });
  const { version } = await changeFile(ask, { f: 'remove', value: null, isRepeatable: true, run });
  return asDocument('dfs.rm', { name, version });
}

/** A put or a removal. `f` and `value` are the operation and its argument, as they appear in a recording. */
type Change<Result> = Pick<RecordedRequest, 'f' | 'value'> & Pick<ConditionalChange<Result>, 'isRepeatable' | 'run'>;

/** Runs a put or a removal under the request's conditions and timeout, and records it. */
function changeFile<Result extends object>(
  ask: FileRequest<'put'> | FileRequest<'delete'>,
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
  return recordOperation(ask, { f, value }, () => withClientTimeout(ask, () => changeIf(change)));
}

/**
 * Calls `run`. If the node is recording its operations for a later consistency check, this adds the operation with the
 * resulting version number and SHA-256. The content of a file is never recorded.
 */
async function recordOperation<Result extends object>(
  { recorder, request, name }: FileRequest<keyof typeof fileQuery>,
  what: Pick<RecordedRequest, 'f' | 'value'>,
  run: () => Promise<Result>,
): Promise<Result> {
  if (recorder === undefined) return run();
  // Files share one history with the keys of the role `raft`. The prefix keeps their names apart.
  return recorder.operation({ process: request.id, key: `dfs/${name}`, ...what }, run, (result) => {
    const outcome: { readonly version?: number; readonly sha256?: string } =
      'manifest' in result ? (result.manifest as Manifest) : result;
    const { version = null, sha256 = null } = outcome;
    return sha256 === null ? { version } : { version, sha256 };
  });
}

/** Reads the whole body into memory. @throws GrpError DFS_SOURCE_CHANGED if the stream fails */
function readWhole(source: Readable): Promise<Buffer> {
  return buffer(source).catch((cause: unknown) => {
    throw dfsError('DFS_SOURCE_CHANGED', { cause, context: { problem: causeText(cause) } });
  });
}

/**
 * Sends a version's content, or the requested range of it. The loop repeats only if the newest version is replaced
 * before its first byte is read (see `replacedMsMax`).
 */
async function getFile(ask: FileRequest<'get'>): Promise<unknown> {
  const { part, request, reply, name, logger, timeout, clock } = ask;
  const { signal } = timeout;
  const source = sourceOf(ask);
  // With this header, the client compares the SHA-256 itself, so the node only checks the CRC of each 1 MiB frame.
  const clientVerifies = headerOf(request, 'grp-verify') === 'frames';
  const retryDeadline = clock.now() + replacedMsMax;
  for (;;) {
    // Look up the version, and settle the cases in which no content is sent.
    const known = await lookUp(ask, inlineBytesMax);
    const { manifest } = known;
    if (checkConditions(conditionalOf(request, clock), manifest) === 'not-modified') {
      reply.headers(validatorHeaders(manifest));
      return reply.code(304).send();
    }
    await refuseGone(ask, known);

    // Start the read. Passing `known` saves a second lookup, and `found` resolves once content is available.
    const range = rangeWanted(conditionalOf(request, clock), manifest, reply);
    const verify = clientVerifies && manifest.parts === undefined ? 'frames' : 'whole';
    const { stream, found } = source.client.get(name, { known, range, verify, signal });
    // An error before the response starts is reported through `found`. After that, the client only sees the connection
    // close, so log the reason here.
    stream.on('error', (cause) => {
      if (!signal.aborted) logger.log('warn', 'dfs.get-failed', { bytes: manifest.bytes, problem: problemIn(cause) });
    });
    try {
      await found;
    } catch (cause) {
      const isReplaced = (cause as GrpError).code === 'DFS_NOT_FOUND' && request.query.version === undefined;
      if (isReplaced && clock.now() < retryDeadline) continue;
      const problem = isReplaced ? 'newer versions replaced it' : 'none of its holders gave anything in time';
      const unreadable = dfsError('DFS_UNREADABLE', { cause, context: { name, version: manifest.version, problem } });
      throw noQuorumOr(part, isReplaced || isLate(cause, timeout) ? unreadable : cause);
    }

    // Content is available, so start the response.
    timeout.end();
    setContentHeaders(reply, manifest, range);
    if (source !== part) reply.header('grp-local', 'true');
    return reply.send(stream);
  }
}

/**
 * Fails early if all file servers confirm that they do not have the version's content. Otherwise, the download would
 * wait for a server to turn up with it.
 * @throws GrpError DFS_UNREADABLE
 */
async function refuseGone(
  { part, request, name, clock }: FileRequest<'get'>,
  { manifest, holders }: FoundReply,
): Promise<void> {
  const { blob, version, bytes, parts } = manifest;
  // If the metadata lists no holder, a lookup offers all running servers in `holders`. That list is empty if the reply
  // already includes the content.
  const hasNoCopy = manifest.holders.length === 0 && holders.length > 0 && bytes > 0 && parts === undefined;
  if (!hasNoCopy || blob === undefined || request.query.local === true || !(await isGone(part, blob, clock))) return;
  const problem = 'its content is gone: all file servers run, and none has it';
  throw dfsError('DFS_UNREADABLE', { context: { name, version, problem }, hint: goneHint });
}

/** Returns the file's newest version, or undefined if the file does not exist. */
async function fetchNewest({
  part,
  name,
  clock,
  timeout,
}: FileRequest<keyof typeof fileQuery>): Promise<Manifest | undefined> {
  const request = { kind: 'lookup', name, readsParts: true } as const;
  return (await orUndefined(asked(part, { request, kind: 'found', clock, signal: timeout.signal })))?.manifest;
}

function problemIn(cause: Error): string {
  return cause instanceof GrpError ? `${cause.code}: ${cause.message}` : cause.message;
}

/**
 * Looks up the version that the query asks for, or else the newest one.
 * @param inlineMax the reply may include the content of a file of up to this size
 */
async function lookUp(ask: FileRequest<'get'>, inlineMax?: number): Promise<FoundReply> {
  const { clock, request, name, timeout } = ask;
  const { version } = request.query;
  const lookup = { kind: 'lookup', name, version, inlineMax, readsParts: true } as const;
  const sendLookup = () => asked(sourceOf(ask), { request: lookup, kind: 'found', clock, signal: timeout.signal });
  // Record only lookups of the newest version, because only they can be stale. A given version's content never changes,
  // and is verified by its checksum.
  if (version === undefined) return recordOperation(ask, { f: 'get', value: null }, sendLookup);
  const found = await orUndefined(sendLookup());
  if (found === undefined) throw await missingVersion(ask, version);
  return found;
}

const versionsNamedMax = 10;

/**
 * Builds the error for a version that was not found. If the file has other versions, the hint lists the latest few.
 */
async function missingVersion(ask: FileRequest<'get'>, version: number): Promise<GrpError> {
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

/**
 * Chooses the client to read with. The local one uses this node's own replica of the metadata, and the one in `objects`
 * accepts the names of all S3 objects.
 */
function sourceOf({ part, request, takesObjects }: FileRequest<'get'>): DfsSource {
  if (request.query.local === true) return part.local;
  return takesObjects ? part.objects : part;
}

/** Calls `run`, but rejects as soon as the HTTP client has disconnected or its timeout is about to expire. */
async function withClientTimeout<Value>(
  { part, timeout }: FileRequest<keyof typeof fileQuery>,
  run: () => Promise<Value>,
): Promise<Value> {
  // Do not rely on `run` to notice the signal in time, because it may be pausing between two attempts.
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

/** Whether `cause` is an abort due to the client's timeout, as opposed to a disconnect or another error. */
function isLate(cause: unknown, { ranOut }: ClientTimeout): boolean {
  return cause instanceof GrpError && cause.code === 'DFS_ABORTED' && ranOut();
}

/**
 * Makes the error DFS_META_UNREACHABLE more specific if the reason is known: the metadata has no leader, or its disk is
 * full. Returns any other error unchanged.
 */
function noQuorumOr({ group }: DfsPart, cause: unknown): unknown {
  if (!(cause instanceof GrpError) || cause.code !== 'DFS_META_UNREACHABLE') return cause;
  if (!hasLeader(group)) return noQuorum(group, cause);
  const { context } = cause;
  const isFull = String(context['problem']).endsWith(diskFullText);
  return isFull ? dfsError('DFS_META_UNREACHABLE', { context, cause, hint: fullDiskHint }) : cause;
}

function conditionalOf({ method, headers }: FastifyRequest, clock: Clock): ConditionalRequest {
  return { method, headers, nowMs: clock.wallMs() };
}

/**
 * Returns an error if the headers of an upload say that the body is not the file's plain, complete content: it is a
 * range, is encoded, or is a form. Ignoring such a header would overwrite the file with the wrong bytes.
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

/** Evaluates the conditional headers of a GET or HEAD. @throws GrpError DFS_CONFLICT if a condition is not met */
function checkConditions(conditional: ConditionalRequest, manifest: Manifest): 'holds' | 'not-modified' {
  const verdict = evaluate(conditional, validatorsOf(manifest));
  if (verdict === 'failed') throw preconditionFailed(manifest);
  return verdict;
}

/** Returns the range to send, or undefined for the whole file. @throws GrpError NODE_RANGE_INVALID */
function rangeWanted(conditional: ConditionalRequest, manifest: Manifest, reply: FastifyReply): ByteRange | undefined {
  if (!isRangeWanted(conditional, validatorsOf(manifest))) return undefined;
  try {
    return parseRange(conditional.headers['range']?.toString(), manifest.bytes);
  } catch (cause) {
    reply.header('content-range', `bytes */${manifest.bytes}`);
    throw cause;
  }
}

/** Sets the response headers for the whole file or for a range. For a range, it also sets the status 206. */
function setContentHeaders(reply: FastifyReply, manifest: Manifest, range: ByteRange | undefined): void {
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

/** A condition that the metadata's log checks atomically when it applies a put or a removal. */
export interface LogCondition {
  readonly ifVersion?: number;
  readonly ifAbsent?: boolean;
}

/** A put or a removal, as `changeIf` needs it. */
export interface ConditionalChange<Result> {
  readonly request: ConditionalRequest;
  /** Returns the file's newest version, or undefined if the file does not exist. */
  readonly lookUp: () => Promise<Manifest | undefined>;
  /** Makes the change. Rejects with DFS_CONFLICT if the condition does not hold. */
  readonly run: (condition: LogCondition) => Promise<Result>;
  /** The query parameter `if-version`. It must hold in addition to the headers. */
  readonly ifVersion: number | undefined;
  /** Whether `run` can be called again. False for a streamed upload, whose body can be read only once. */
  readonly isRepeatable: boolean;
  /** Whether the request has a `request-id`. If so, it may be a retry of a change that was already applied. */
  readonly isNamed: boolean;
}

/** How many times `changeIf` tries a change that keeps losing the race against other changes. */
const triesMax = 10;
/** No version has this number, so a condition on it never holds. */
const neverVersion = Number.MAX_SAFE_INTEGER;

/**
 * Makes a change only if the request's conditional headers, such as `If-Match`, hold.
 *
 * The log knows nothing of ETags or dates. So this function evaluates the headers against the newest version, and has
 * the log apply the change only if that version is still the newest. If another change gets in between, it evaluates
 * the headers again, and retries if it can.
 *
 * A request with an id may be a retry whose first attempt succeeded, and thereby made its own headers false. It is
 * therefore sent to the log even if the headers do not hold, but with `neverVersion`. The log then returns the result
 * that it remembers for the id, or else reports a conflict without changing anything.
 * @throws GrpError DFS_CONFLICT. Its context has `precondition` if the headers do not hold. It lacks that field if they
 * hold, but the log has rejected the change and no retry is possible.
 */
export async function changeIf<Result>(change: ConditionalChange<Result>): Promise<Result> {
  const { request, lookUp, run, ifVersion, isNamed } = change;
  if (!hasConditions(request.headers)) return run(ifVersion === undefined ? {} : { ifVersion });
  const isRepeatable = change.isRepeatable && !isNamed && ifVersion === undefined;
  let conflict: GrpError | undefined;
  for (let tries = 1; ; tries++) {
    const current = await lookUp();
    // Deleting a missing file fails with "not found" anyway, so the conditions are ignored (RFC 9110 §13.2.1).
    const isNothingToDelete = request.method === 'DELETE' && current === undefined;
    const holds = isNothingToDelete || evaluate(request, validatorsOf(current)) === 'holds';

    // After a conflict, this round first decides which error to report: 412 if the headers no longer hold, or else the
    // conflict itself if no retry is possible.
    if (!holds && (!isNamed || conflict !== undefined)) throw preconditionFailed(current);
    if (holds && conflict !== undefined && (!isRepeatable || tries > triesMax)) throw conflict;
    try {
      return await run(holds ? unchangedCondition(current, ifVersion) : { ifVersion: neverVersion });
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code !== 'DFS_CONFLICT') throw cause;
      conflict = cause;
    }
  }
}

/** Returns a version's ETag and modification time, which the conditional headers are compared with. */
function validatorsOf(manifest: Manifest): Validators;
function validatorsOf(manifest: Manifest | undefined): Validators | undefined;
function validatorsOf(manifest: Manifest | undefined): Validators | undefined {
  // For an object in parts, `sha256` is not the hash of the content. The suffix keeps clients from taking it for that.
  return manifest && { tag: manifest.sha256 + (manifest.parts ? '-parts' : ''), modifiedAtMs: manifest.at };
}

/** The error for a conditional header that does not hold. It is sent with status 412. */
function preconditionFailed(current: Manifest | undefined): GrpError {
  const hint = 'Read the file again, and decide anew with its ETag.';
  return dfsError('DFS_CONFLICT', { context: { version: current?.version ?? 0, precondition: true }, hint });
}

/**
 * Returns the condition that the file is still in the state `current`, combined with the query's `ifVersion`. If the
 * two name different versions, the condition can never hold.
 */
function unchangedCondition(current: Manifest | undefined, ifVersion: number | undefined): LogCondition {
  if (current === undefined) return { ifAbsent: true, ...(ifVersion !== undefined && { ifVersion }) };
  const { version } = current;
  return { ifVersion: ifVersion === undefined || ifVersion === version ? version : neverVersion };
}

/** The start of a file's URL path. The URL-encoded name follows it. */
export const filesPath = '/v1/dfs/files/';

/**
 * Extracts the file name from a URL. After percent-decoding, it must be valid UTF-8.
 * @param isObject whether to accept any name that an S3 object or an internal file can have
 * @throws GrpError DFS_NAME_INVALID
 */
export function nameInUrl(url: string, isObject = false): string {
  return nameFromBytes(nameBytesInUrl(url), isObject);
}

function nameBytesInUrl(url: string): Uint8Array {
  // Skip `filesPath` by segments and not by length, because the router also accepts percent-escapes in that part.
  const segments = (url.split('?', 1)[0] ?? '').split('/');
  const text = segments.slice(filesPath.split('/').length - 1).join('/');
  return percentDecoded(text);
}

/** Returns the file name or the prefix that a request refers to, or '' if it has neither. Access checks use this. */
export function fileIn({ url, query, body, routeOptions }: FastifyRequest): string {
  if (routeOptions.url === `${filesPath}*`) return nameInUrl(url);
  const { name: file, prefix } = { ...(query as Query), ...(body as Query | undefined) };
  return file ?? prefix ?? '';
}

/** Decodes percent-escapes into raw bytes, so that the caller can reject invalid UTF-8. A stray `%` is kept. */
function percentDecoded(text: string): Uint8Array {
  // Because of the capturing group, the runs of escapes end up at the odd indexes.
  const pieces = text.split(/((?:%[0-9A-Fa-f]{2})+)/);
  const bytesOf = (piece: string, at: number): Buffer =>
    at % 2 === 0 ? Buffer.from(piece) : Buffer.from(piece.replaceAll('%', ''), 'hex');
  return Buffer.concat(pieces.map(bytesOf));
}

/**
 * Passes the body through while computing its SHA-256. The last chunk is held back until the digest has matched, so
 * that the put cannot complete with the wrong content.
 */
async function* verifyDigest(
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
  const actual = hash.digest('hex');
  if (actual !== sha256) {
    const problem = `the SHA-256 of the bytes is ${actual}, the header grp-sha256 says ${sha256}`;
    onWrong(problem);
    throw new Error(problem);
  }
  if (held !== undefined) yield held;
}

/**
 * Passes the body through, and calls the request's `confirmUpload` hook, if any, before ending the stream. An upload
 * can take hours, so the web front end uses the hook to check that the user still has the right to store the file.
 */
async function* confirmAtEnd(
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
