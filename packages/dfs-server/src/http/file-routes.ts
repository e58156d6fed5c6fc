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
// - An upload or a deletion with conditional headers is a compare-and-swap on the version number (see
//   version-conditions.ts).
// - transfers.ts limits the number of concurrent uploads and downloads, and disconnects clients that stall.
import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { GrpError, type Clock, type Logger } from '@grp/core';
import {
  causeText,
  defined,
  diskFullText,
  withResolvers,
  type ByteRange,
  type ConditionalRequest,
} from '@grp/core/internal';
import { dfsError, type Manifest, inlineBytesMax, keepsAll, type FoundReply } from '@grp/dfs/internal';
import { asDocument, bytesText, type Input } from '@grp/host/api';
import {
  headerOf,
  inQuery,
  readClientTimeout,
  type ClientTimeout,
  type RecordedRequest,
  type Recorder,
} from '@grp/host/internal';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { asked, fullDiskHint, hasLeader, noQuorum, orUndefined, type DfsSource } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { putDocument } from './dfs-requests.ts';
import { isGone } from '../replicas/gone.ts';
import { filesPath, isConfidential, nameInUrl, takesObjects } from './file-names.ts';
import { isRangeWanted, parseRange } from './http-conditions.ts';
import { goneHint } from './repair-text.ts';
import { fileQuery } from './routes.ts';
import type { Transfers } from './transfers.ts';
import {
  changeIf,
  checkConditions,
  validatorsOf,
  type ConditionalChange,
  type LogCondition,
} from './version-conditions.ts';
import { bucketNameOf, parseDetails } from '../version-facts.ts';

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
interface FileCall<Method extends keyof typeof fileQuery> extends FileDependencies {
  readonly request: FastifyRequest<WithQuery<Method>>;
  readonly reply: FastifyReply;
  readonly name: string;
  /** Whether the client can handle any S3 object. See file-names.ts. */
  readonly takesObjects: boolean;
  /** From the header `grp-timeout-ms`. Its signal aborts when the client disconnects, or is about to give up. */
  readonly timeout: ClientTimeout;
}

/** Registers the routes for `/v1/dfs/files/NAME`. */
export function fileRoutes(app: FastifyInstance, dependencies: FileDependencies): void {
  const { transfers, clock } = dependencies;
  const fileCallOf = <Method extends keyof typeof fileQuery>(
    request: FastifyRequest<WithQuery<Method>>,
    reply: FastifyReply,
  ): FileCall<Method> => {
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
      return putFile(fileCallOf(request, reply));
    });
    scope.get<WithQuery<'get'>>(path, { ...reads, exposeHeadRoute: false }, async (request, reply) => {
      transfers.begin(request, reply, clock);
      return getFile(fileCallOf(request, reply));
    });
    scope.head<WithQuery<'get'>>(path, reads, async (request, reply) => {
      const { manifest } = await lookUp(fileCallOf(request, reply));
      const verdict = checkConditions(conditionalOf(request, clock), manifest);
      setContentHeaders(reply, manifest, undefined);
      return reply.code(verdict === 'not-modified' ? 304 : 200).send();
    });
    scope.delete<WithQuery<'delete'>>(path, deletes, async (request, reply) => removeFile(fileCallOf(request, reply)));
  });
}

/**
 * Stores the request's body as a new version. On its way to the store, the body passes `verifyDigest` if the client has
 * sent a SHA-256, and `confirmAtEnd` if the client is a user with an account.
 */
async function putFile(call: FileCall<'put'>): Promise<object> {
  const { part, request, reply, name, timeout, userOf } = call;
  const unsupported = unsupportedIn(request.headers);
  if (unsupported !== undefined) {
    request.raw.resume();
    throw unsupported;
  }

  const { 'if-absent': ifAbsent = false, 'request-id': requestId, replicas, keep } = request.query;
  const length = headerOf(request, 'content-length');
  const bytesHint = length === undefined ? request.query['bytes-hint'] : Number(length);
  const sha256 = headerOf(request, 'grp-sha256');
  // `destroyOnReturn: false` keeps the connection open if the put stops reading, so that the client still gets the
  // error response.
  const body = request.raw.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;

  // If a check of the body fails, the put only sees that its source has failed. The response needs the real reason.
  let refusal: unknown;
  const onRefused = (cause: unknown): void => void (refusal = cause);
  const verified = sha256 === undefined ? body : verifyDigest(body, sha256.toLowerCase(), onRefused);
  const confirmed = userOf === undefined ? verified : confirmAtEnd(verified, request, onRefused);
  const source = Readable.from(confirmed, { objectMode: false, highWaterMark });

  try {
    const isRepeatable = Number(length ?? Infinity) <= bufferedBytesMax;
    const content = isRepeatable ? await readWhole(source) : source;
    const details = { author: userOf?.(request), attributes: await attributesOf(call), ...detailsOf(call) };
    const options = { replicas, keep, requestId, bytesHint, signal: timeout.signal, ...details };
    const { client } = call.takesObjects ? part.objects : part;
    const run = (when: LogCondition) =>
      client.put(name, content, { ...options, ...when, ifAbsent: ifAbsent || when.ifAbsent === true });
    const done = await withinQuota(call, bytesHint, () =>
      changeFile(call, { f: 'put', value: sha256 ?? null, isRepeatable, run }),
    );
    reply.code(201).headers({ etag: `"${done.sha256}"`, 'grp-version': String(done.version) });
    return putDocument(done);
  } catch (cause) {
    source.destroy();
    // Read and discard the rest of the body, so that a client that is still sending receives the error.
    request.raw.resume();
    throw refusal ?? cause;
  }
}

/**
 * Calls `put`, provided that the quota of the file's bucket has room for it. Quotas apply to users with an account, as
 * they do to S3 clients, but not to operators.
 * @throws GrpError DFS_FULL
 */
async function withinQuota<Result>(
  { part, name, userOf }: FileCall<'put'>,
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
 * Returns the parameter `attributes`. It is refused in a bucket, where the attributes hold an object's ACL and version id.
 * @throws GrpError DFS_REQUEST_INVALID
 */
async function attributesOf({ part, name, request }: FileCall<'put'>): Promise<string | undefined> {
  const { attributes } = request.query;
  if (attributes === undefined || (await part.access.bucket(bucketNameOf(name))) === undefined) return attributes;
  const problem = 'a file in a bucket cannot have attributes of its own';
  throw dfsError('DFS_REQUEST_INVALID', { context: { problem }, hint: 'Set its metadata with an S3 client.' });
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
}: FileCall<'put'> | FileCall<'delete'>): ReturnType<typeof parseDetails> {
  return takesObjects ? parseDetails(name, (header) => headerOf(request, header)) : {};
}

/** Removes a file by adding a deletion marker as its newest version, or with `erase` deletes all its versions. */
async function removeFile(call: FileCall<'delete'>): Promise<object> {
  const { part, request, name, timeout } = call;
  // A restore sends `grp-keeps-all` for a file that keeps all its versions. Such a file is not purged after its
  // removal, so its marker can keep the time from the backup. Any other marker gets the current time, so that the file
  // is not purged before its later versions are restored.
  const { attributes, at } = detailsOf(call);
  const isKept = call.takesObjects && headerOf(request, 'grp-keeps-all') === 'true';
  const marker = isKept ? { attributes, at, keep: keepsAll } : {};
  const { 'request-id': requestId, erase = false } = request.query;
  // `erase: 0` stands for all versions.
  const options = defined({ signal: timeout.signal, requestId, ...(erase ? { erase: 0 } : marker) });
  const { client } = call.takesObjects ? part.objects : part;
  // A removal has no `ifAbsent`, so use `ifVersion: 0`. The log then reports that the file does not exist, or a
  // conflict if it was created in the meantime.
  const run = (when: LogCondition) => client.remove(name, { ...options, ...(when.ifAbsent ? { ifVersion: 0 } : when) });
  const { version } = await changeFile(call, { f: 'remove', value: null, isRepeatable: true, run });
  return asDocument('dfs.rm', { name, version });
}

/** A put or a removal. `f` and `value` are the operation and its argument, as they appear in a recording. */
type Change<Result> = Pick<RecordedRequest, 'f' | 'value'> & Pick<ConditionalChange<Result>, 'isRepeatable' | 'run'>;

/** Runs a put or a removal under the request's conditions and timeout, and records it. */
function changeFile<Result extends object>(
  call: FileCall<'put'> | FileCall<'delete'>,
  { f, value, isRepeatable, run }: Change<Result>,
): Promise<Result> {
  const { request, clock } = call;
  const { 'if-version': ifVersion, 'request-id': requestId } = request.query;
  const change = {
    request: conditionalOf(request, clock),
    ifVersion,
    isRepeatable,
    isNamed: requestId !== undefined,
    lookUp: () => fetchNewest(call),
    run,
  };
  return recordOperation(call, { f, value }, () => withClientTimeout(call, () => changeIf(change)));
}

/**
 * Calls `run`. If the node is recording its operations for a later consistency check, this adds the operation with the
 * resulting version number and SHA-256. The content of a file is never recorded.
 */
async function recordOperation<Result extends object>(
  { recorder, request, name }: FileCall<keyof typeof fileQuery>,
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
async function getFile(call: FileCall<'get'>): Promise<unknown> {
  const { part, request, reply, name, logger, timeout, clock } = call;
  const { signal } = timeout;
  const source = sourceOf(call);
  // With this header, the client compares the SHA-256 itself, so the node only checks the CRC of each 1 MiB frame.
  const clientVerifies = headerOf(request, 'grp-verify') === 'frames';
  const retryDeadline = clock.now() + replacedMsMax;
  for (;;) {
    // Look up the version, and settle the cases in which no content is sent.
    const known = await lookUp(call, inlineBytesMax);
    const { manifest } = known;
    if (checkConditions(conditionalOf(request, clock), manifest) === 'not-modified') {
      reply.headers(validatorHeaders(manifest));
      return reply.code(304).send();
    }
    await refuseGone(call, known);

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
  { part, request, name, clock }: FileCall<'get'>,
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
}: FileCall<keyof typeof fileQuery>): Promise<Manifest | undefined> {
  const request = { kind: 'lookup', name } as const;
  return (await orUndefined(asked(part, { request, kind: 'found', clock, signal: timeout.signal })))?.manifest;
}

function problemIn(cause: Error): string {
  return cause instanceof GrpError ? `${cause.code}: ${cause.message}` : cause.message;
}

/**
 * Looks up the version that the query asks for, or else the newest one.
 * @param inlineMax the reply may include the content of a file of up to this size
 */
async function lookUp(call: FileCall<'get'>, inlineMax?: number): Promise<FoundReply> {
  const { clock, request, name, timeout } = call;
  const { version } = request.query;
  const lookup = { kind: 'lookup', name, version, inlineMax } as const;
  const sendLookup = () => asked(sourceOf(call), { request: lookup, kind: 'found', clock, signal: timeout.signal });
  // Record only lookups of the newest version, because only they can be stale. A given version's content never changes,
  // and is verified by its checksum.
  if (version === undefined) return recordOperation(call, { f: 'get', value: null }, sendLookup);
  const found = await orUndefined(sendLookup());
  if (found === undefined) throw await missingVersion(call, version);
  return found;
}

const versionsNamedMax = 10;

/**
 * Builds the error for a version that was not found. If the file has other versions, the hint lists the latest few.
 */
async function missingVersion(call: FileCall<'get'>, version: number): Promise<GrpError> {
  const { clock, name, timeout } = call;
  const request = { kind: 'versions', name, limit: versionsNamedMax } as const;
  const reply = await orUndefined(
    asked(sourceOf(call), { request, kind: 'versions-listed', clock, signal: timeout.signal }),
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
function sourceOf({ part, request, takesObjects }: FileCall<'get'>): DfsSource {
  if (request.query.local === true) return part.local;
  return takesObjects ? part.objects : part;
}

/** Calls `run`, but rejects as soon as the HTTP client has disconnected or its timeout is about to expire. */
async function withClientTimeout<Value>(
  { part, timeout }: FileCall<keyof typeof fileQuery>,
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

/**
 * Passes the body through while computing its SHA-256. The last chunk is held back until the digest has matched, so
 * that the put cannot complete with the wrong content.
 */
async function* verifyDigest(
  body: AsyncIterable<Buffer>,
  sha256: string,
  onRefused: (cause: unknown) => void,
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
    onRefused(dfsError('DFS_REQUEST_INVALID', { context: { problem } }));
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
  onRefused: (cause: unknown) => void,
): AsyncGenerator<Buffer> {
  yield* body;
  await (request as { readonly confirmUpload?: () => Promise<void> }).confirmUpload?.().catch((cause: unknown) => {
    onRefused(cause);
    throw cause;
  });
}
