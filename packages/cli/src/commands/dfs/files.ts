// Uploads and downloads single files through the HTTP API of the nodes. The `grp dfs` commands are built on this file,
// and the demo and the tests use the helpers at its end.
//
// - `sendFile` uploads a `Source`, which is usually a local file or a pipe. If a node is unreachable, the upload starts
//   again at the next node, provided that the source can be read again.
// - `fetchFile` downloads a file or a range of it. If the transfer breaks off, it resumes at the same offset of the
//   same version, so the caller gets each byte exactly once.
//
// Both stream the content and compute its SHA-256 on the way, to compare it with the hash that the store reports.
//
// The file also has the helpers for names: `checkName`, `nameOfPut` and `unicodeVariants`.
import { stat, open, type FileHandle } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import type { Hash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { IncomingMessage } from 'node:http';
import { GrpError } from '@grp/core';
import { freeMemory, shellWord, systemErrorCode, problemOf } from '@grp/core/internal';
import { type PutDocument, dfsApi, type RepairDocument, type StatDocument } from '@grp/dfs-server/api';
import { withQuery, type NodeClient } from '../../client/http-client.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import { waitFor, type WaitOptions } from '../../frame/wait.ts';
import { firstResponse, isUnreachable, GroupClient } from '../../client/group-client.ts';
import { wholeInput } from '../../frame/input.ts';
import { reworded, unreachable } from '../../client/failure.ts';

/**
 * Returns a name from the command line if the store allows it. A name with U+FFFD is rejected too, because Node.js
 * substitutes that character for bytes that are not valid UTF-8.
 * @throws GrpError DFS_NAME_INVALID
 */
export async function checkName(name: string): Promise<string> {
  // Imported on demand, so that it does not slow down the start of other commands.
  const { assertName, dfsError } = await import('@grp/dfs/internal');
  if (name.includes('\uFFFD')) throw dfsError('DFS_NAME_INVALID', { context: { problem: 'it is not valid UTF-8' } });
  assertName(name);
  return name;
}

/**
 * Tells the node that this client can handle everything that S3 clients store, including names that are not valid
 * paths, and files that were stored in parts and so have no SHA-256 of their whole content.
 */
export const objectHeaders = { 'grp-objects': 'true' };

/** Returns `objectHeaders` only if the name is not a valid path, because they need a token with all rights. */
export async function headersForName(name: string): Promise<Readonly<Record<string, string>>> {
  const isPath = await checkName(name).then(
    () => true,
    () => false,
  );
  return isPath ? {} : objectHeaders;
}

/** Returns the path of a file in the HTTP API. Undefined values are left out of the query. */
export function filePath(name: string, query: Readonly<Record<string, unknown>> = {}): string {
  return withQuery(`/v1/dfs/files/${encodeURIComponent(name)}`, query);
}

/**
 * Returns the name under which `dfs put` stores `source`. As with `cp`, the file keeps its own name if `destination` is
 * undefined or is a directory such as `backup/`.
 * @throws GrpError DFS_SOURCE_NAMELESS or CLI_ARGUMENT in those cases if the source is a pipe, which has no name
 */
export async function nameOfPut(source: string, destination: string | undefined): Promise<string> {
  if (destination !== undefined && !destination.endsWith('/')) return destination;
  const stats = source === '-' ? undefined : await stat(source).catch(() => 'missing' as const);
  // A missing file is not treated as a pipe, so that `openSource` can report that it is missing.
  const isNameless = stats === undefined || (stats !== 'missing' && !stats.isFile() && !stats.isDirectory());
  if (!isNameless) return (destination ?? '') + basename(resolve(source));

  if (destination !== undefined) throw cliError('DFS_SOURCE_NAMELESS', { context: { folder: destination } });
  throw cliError('CLI_ARGUMENT', { context: { what: 'The argument NAME is missing: a pipe has no name of its own.' } });
}

/** The maximum length of a name. It is duplicated from `@grp/dfs`, which this file loads only on demand. */
const nameBytesMax = 1_024;

/**
 * Returns the other Unicode forms of a name, if it has any. An accented letter can be one code point (NFC, usual on
 * Linux and Windows) or two (NFD, usual on macOS). Both look the same, but the store compares bytes. A form that would
 * be too long for a name is left out.
 */
export function unicodeVariants(name: string): readonly string[] {
  const forms = new Set([name.normalize('NFC'), name.normalize('NFD')]);
  return [...forms].filter((form) => form !== name && Buffer.byteLength(form) <= nameBytesMax);
}

const pieceBytes = 1_048_576;

/** The content to upload. */
interface Source {
  /** The length of a file. Undefined for a pipe, and for a file whose size is not known. */
  readonly bytes: number | undefined;
  /** Reads from the start, and calls `onBytes` for each piece. Call `sha256` only after the stream has ended. */
  read(
    onBytes: (bytes: number) => void,
    signal?: AbortSignal,
  ): { readonly stream: Readable; readonly sha256: () => string };
  /** Whether `read` can be called again, to repeat the upload at another node. False for a pipe. */
  readonly again: boolean;
  close(): Promise<void>;
}

/** Opens a file, or stdin for `-`. @throws GrpError DFS_SOURCE_UNREADABLE */
export async function openSource(path: string): Promise<Source> {
  if (path === '-') return pipeSource(process.stdin, async () => {});
  let handle: FileHandle | undefined;
  try {
    handle = await open(path, 'r');
    const stat = await handle.stat();
    if (stat.isDirectory()) throw Object.assign(new Error('EISDIR'), { code: 'EISDIR' });
    if (!stat.isFile()) {
      const pipe = handle.createReadStream({ autoClose: false, highWaterMark: pieceBytes });
      return pipeSource(pipe, () => handle?.close() ?? Promise.resolve());
    }
    // Files in /proc and /sys report a wrong size. They can be recognized because they occupy no blocks.
    return fileSource(path, handle, stat.blocks === 0 ? undefined : stat.size);
  } catch (cause) {
    await handle?.close();
    const problem = problemOf(cause);
    const folder = shellWord(basename(resolve(path)));
    const directoryHint = `To store its files, add -r. To store it as one file: tar c ${shellWord(path)} | ${invocation()} dfs put - ${folder}.tar`;
    const hint = systemErrorCode(cause) === 'EISDIR' ? directoryHint : undefined;
    throw cliError('DFS_SOURCE_UNREADABLE', { context: { file: path, problem }, hint, cause });
  }
}

function pipeSource(pipe: Readable, close: () => Promise<void>): Source {
  return {
    bytes: undefined,
    again: false,
    close,
    read: (onBytes, signal) => hashed(wholeInput(pipe, signal), onBytes),
  };
}

function fileSource(path: string, handle: FileHandle, bytes: number | undefined): Source {
  const pieces = () => (bytes === undefined ? readAll(handle) : filePieces(path, handle, bytes));
  return { bytes, again: true, close: () => handle.close(), read: (onBytes) => hashed(pieces(), onBytes) };
}

/** Turns pieces of content into a stream. After the stream has ended, `sha256` returns their hash. */
export function hashed(
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  onBytes: (bytes: number) => void,
): ReturnType<Source['read']> {
  const hash = newHash();
  const read = async function* (): AsyncGenerator<Uint8Array> {
    for await (const piece of pieces) {
      hash.update(piece);
      onBytes(piece.length);
      yield piece;
    }
  };
  const stream = Readable.from(read(), { objectMode: false, highWaterMark: 2 * pieceBytes });
  return { stream, sha256: () => hash.digest('hex') };
}

/** Reads a file to its end, regardless of the size that it reports. */
async function* readAll(handle: FileHandle): AsyncGenerator<Buffer> {
  for (let at = 0; ;) {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(pieceBytes), 0, pieceBytes, at);
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
    at += bytesRead;
  }
}

/**
 * Reads a file of a known size. It checks that the file has not changed before it yields the last piece. The node
 * therefore never gets a complete upload of a file that changed halfway, and stores nothing.
 * @throws GrpError DFS_SOURCE_CHANGED
 */
async function* filePieces(path: string, handle: FileHandle, bytes: number): AsyncGenerator<Buffer> {
  const changed = (problem: string): Error => cliError('DFS_SOURCE_CHANGED', { context: { file: path, problem } });
  const before = await handle.stat();
  if (before.size !== bytes) throw changed(`it had ${bytes} bytes and has ${before.size}`);
  for (let at = 0; at < bytes;) {
    const piece = Buffer.allocUnsafe(Math.min(pieceBytes, bytes - at));
    let filled = 0;
    while (filled < piece.length) {
      const { bytesRead } = await handle.read(piece, filled, piece.length - filled, at + filled);
      if (bytesRead === 0) throw changed(`it ended after ${at + filled} of ${bytes} bytes`);
      filled += bytesRead;
    }
    at += piece.length;
    if (at === bytes) {
      const { size, mtimeMs, nlink } = await handle.stat();
      if (nlink === 0) throw changed('it was removed');
      if (size !== bytes) throw changed(`it had ${bytes} bytes and has ${size}`);
      if (mtimeMs !== before.mtimeMs) throw changed('somebody wrote to it');
    }
    yield piece;
  }
}

interface SendOptions {
  /** The nodes, in the order in which to try them. There is no failover once reading from a pipe has begun. */
  readonly clients: readonly NodeClient[];
  readonly name: string;
  readonly source: Source;
  /** Store the file only if this is the number of its newest version. */
  readonly ifVersion?: number | undefined;
  /** Store the file only if it does not exist. */
  readonly ifAbsent?: boolean | undefined;
  readonly replicas?: number | undefined;
  /** How many versions of the file the store keeps. */
  readonly keep?: number | undefined;
  /** Further headers of the request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly onBytes?: ((bytes: number) => void) | undefined;
  /** Called before the upload starts again at another node. */
  readonly onRestart?: (() => void) | undefined;
  /** Called when all content has been sent. From then on, the put may succeed even if it is interrupted. */
  readonly onSent?: (() => void) | undefined;
}

/**
 * Uploads a source as a new version of a file, and checks that the store reports the SHA-256 of what was sent.
 * @throws GrpError DFS_SOURCE_CHANGED, DFS_ALTERED, and the errors of the node
 */
export async function sendFile(options: SendOptions): Promise<PutDocument> {
  const { clients, name, source, signal, ifVersion, ifAbsent, replicas, keep } = options;
  // All attempts use the same request id. If an earlier attempt has succeeded, the store returns its version instead of
  // creating another.
  const conditions = { 'if-version': ifVersion, 'if-absent': ifAbsent, 'request-id': crypto.randomUUID() };
  const path = filePath(name, { ...conditions, replicas, keep });
  const headers = {
    'content-type': 'application/octet-stream',
    ...(source.bytes !== undefined && { 'content-length': String(source.bytes) }),
    ...options.headers,
  };
  // True once an attempt has begun to read a source that cannot be read again, which rules out a failover.
  let isUsedUp = false;

  const sendTo = async (client: NodeClient): Promise<PutDocument> => {
    if (client !== clients[0]) options.onRestart?.();
    // A pipe allows only one attempt, so check first that the node responds, unless it is the last node.
    if (!source.again && client !== clients.at(-1)) await client.get('/livez', signal).catch(throwIfUnreachable);
    isUsedUp = !source.again;

    let readAt = performance.now();
    let readBytes = 0;
    let reading: ReturnType<Source['read']> | undefined;
    const read = (): Readable => {
      // The client reads the source again if its connection turns out to be closed. Take back the progress then.
      if (readBytes > 0) options.onBytes?.(-readBytes);
      readBytes = 0;
      reading = source.read((bytes) => {
        readAt = performance.now();
        readBytes += bytes;
        options.onBytes?.(bytes);
      }, signal);
      return reading.stream.once('end', () => options.onSent?.());
    };
    const pipe = source.again ? undefined : read();
    const put = await client
      .upload<PutDocument>(path, pipe ?? read, { headers, ...(signal && { signal }) })
      .catch((cause: unknown) => {
        const awaitsInput = pipe?.readableEnded === false && pipe.readableLength === 0;
        throw awaitsInput ? blamePausedInput(cause, client.url, performance.now() - readAt) : cause;
      });

    const expected = reading?.sha256() ?? '';
    if (put.sha256 !== expected) throw cliError('DFS_ALTERED', { context: { found: put.sha256, expected } });
    return put;
  };
  return firstResponse(clients, sendTo, (cause) => !isUsedUp && signal?.aborted !== true && isUnreachable(cause));
}

/** Handles the error of a liveness probe. A refusal is ignored, because it shows that the node is running. */
function throwIfUnreachable(cause: unknown): void {
  if (isUnreachable(cause)) throw cause;
}

/**
 * A node closes an upload whose input pauses for too long, which looks like a failure of the node. If the connection
 * broke after the pipe had been silent for at least a second, this returns an error that names the pause as the likely
 * cause. Otherwise, it returns `cause` unchanged.
 */
function blamePausedInput(cause: unknown, url: string, pausedMs: number): unknown {
  if (!isUnreachable(cause) || pausedMs < 1_000 || systemErrorCode(cause.cause) === 'ECONNREFUSED') return cause;
  if (cause.context['isConnected'] === false) return cause;
  return reworded(cause, {
    message: `The upload broke off after its input had paused for ${Math.round(pausedMs / 1_000)} s. Nothing was stored.`,
    hint: `If the node at ${url} runs, write the content to a file first, and store that file.`,
  });
}

export interface FetchOptions {
  /** The nodes, in the order in which to try them. If a node fails during the transfer, the next resumes it. */
  readonly clients: readonly NodeClient[];
  readonly name: string;
  readonly version?: number | undefined;
  /** Look the file up in the node's own replica of the metadata. That works without a majority, but may be stale. */
  readonly local?: boolean | undefined;
  /** The value of an HTTP `Range` header, such as `bytes=0-99`. */
  readonly range?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called once, before the first `write`. */
  readonly onFound: (found: Found) => Promise<void> | void;
  /** Receives the next piece of content. The download waits for its promise, which provides backpressure. */
  readonly write: (bytes: Buffer) => Promise<void>;
  /** Set this if `write` does not keep the bytes. Each piece's memory is then freed as soon as it is written. */
  readonly freesPieces?: boolean | undefined;
}

/** Describes the version that is being downloaded. */
export interface Found {
  readonly version: number;
  /**
   * The hash of the whole version, even if only a range is read. The node does not know it for a version that was
   * stored in parts. It is then empty, except in the result of a download of the whole file.
   */
  readonly sha256: string;
  /** The length of the range or of the whole file. */
  readonly bytes: number;
}

/** What the first response said about a download. A resumed request must continue this version and range. */
interface DownloadStart extends Found {
  /** The offset of the first byte in the file. */
  readonly from: number;
  /** False if a range was requested. */
  readonly isWhole: boolean;
}

/** The progress of a download, which is kept across requests and nodes. */
interface Download {
  readonly hash: Hash;
  /** Undefined until a node has responded. */
  begun?: DownloadStart;
  received: number;
}

/**
 * Downloads a file or a range of it. A whole file is compared with its SHA-256 at the end, so `write` may have received
 * wrong bytes by the time that this throws.
 *
 * If the transfer breaks off, the next node resumes it. After the last node, another round starts as long as the
 * previous round received any bytes. That is needed because a healthy node also disconnects a reader that pauses.
 * @throws GrpError DFS_CUT_SHORT, DFS_ALTERED, the errors of the node, and whatever `onFound` or `write` throws
 */
export async function fetchFile(options: FetchOptions): Promise<Found> {
  const download: Download = { hash: newHash(), received: 0 };
  const movesOn = (cause: unknown): boolean => options.signal?.aborted !== true && mayReadElsewhere(cause);
  for (;;) {
    const receivedBefore = download.received;
    try {
      return await firstResponse(options.clients, (client) => fetchRest(client, download, options), movesOn);
    } catch (cause) {
      const { begun, received } = download;
      if (cause instanceof WriteFailed) throw cause.cause;
      if (begun === undefined) throw cause;
      if (movesOn(cause) && received > receivedBefore) continue;

      // Newer versions have displaced the version that was being read, so no node has the rest of it.
      const isReplaced = options.version === undefined && cause instanceof GrpError && cause.kind === 'not-found';
      // An earlier round broke off, and this round got nothing more, for example because the rest is corrupt.
      const isRestRefused = receivedBefore > 0 && received === receivedBefore;
      if (!movesOn(cause) && !isReplaced && !isRestRefused) throw cause;
      throw cliError('DFS_CUT_SHORT', { context: { received, expected: begun.bytes }, cause });
    }
  }
}

/** Asks one node for the bytes that `download` still lacks, and passes them to `write`. */
async function fetchRest(client: NodeClient, download: Download, options: FetchOptions): Promise<Found> {
  const query = { version: download.begun?.version ?? options.version, local: options.local || undefined };
  const response = await client.download(filePath(options.name, query), {
    headers: {
      // This client verifies the SHA-256, so the node only has to check the CRC of each block ("frame") that it reads.
      'grp-verify': 'frames',
      ...(await headersForName(options.name)),
      ...rangeHeader(options, download),
    },
    ...(options.signal && { signal: options.signal }),
  });

  const announced = parseStart(response, options.range === undefined);
  download.begun ??= announced;
  const { begun } = download;
  try {
    // Only the first response is passed to `onFound`. A later one must continue exactly where the last broke off.
    if (begun === announced) await callOnFound(begun, options).catch(failWrite);
    if (announced.from !== begun.from + download.received) throw new Error('the response has another range');
    for await (const bytes of response as AsyncIterable<Buffer>) {
      download.received += bytes.length;
      if (begun.isWhole) download.hash.update(bytes);
      await options.write(bytes).catch(failWrite);
      if (options.freesPieces === true) freeMemory(bytes);
    }
    if (download.received < begun.bytes) throw new Error('the response is too short');
  } catch (cause) {
    response.destroy();
    if (cause instanceof WriteFailed) throw cause;
    // Report a short transfer as a failure of the node, so that it is resumed. An error after the last byte is
    // harmless.
    if (download.received < begun.bytes) throw unreachable(client.url, cause as Error, /* isConnected */ true);
  }
  return verifyDownload(begun, download.hash.digest('hex'));
}

/** Turns a synchronous error of `onFound` into a rejection. */
async function callOnFound(found: Found, { onFound }: FetchOptions): Promise<void> {
  await onFound(found);
}

/** Wraps an error from `onFound` or `write`, so that it is not mistaken for a failure of the node and retried. */
class WriteFailed extends Error {}

function failWrite(cause: unknown): never {
  throw new WriteFailed('', { cause });
}

/** Whether another node may succeed with a read after this error: the node is down, or could not reach the store. */
export function mayReadElsewhere(cause: unknown): boolean {
  return cause instanceof GrpError && (cause.kind === 'unreachable' || cause.kind === 'no-quorum');
}

/** Returns the `Range` header that asks for the bytes that the download still lacks, if one is needed. */
function rangeHeader({ range }: FetchOptions, { begun, received }: Download): Record<string, string> {
  if (begun === undefined) return range === undefined ? {} : { range };
  if (received === 0 && begun.isWhole) return {};
  return { range: `bytes=${begun.from + received}-${begun.from + begun.bytes - 1}` };
}

function parseStart({ headers }: IncomingMessage, isWhole: boolean): DownloadStart {
  const from = Number(/^bytes (\d+)-/.exec(headers['content-range'] ?? '')?.[1] ?? 0);
  return {
    version: Number(headers['grp-version'] ?? 0),
    sha256: /^"([0-9a-f]{64})"$/.exec(headers.etag ?? '')?.[1] ?? '',
    bytes: Number(headers['content-length'] ?? 0),
    from,
    isWhole,
  };
}

/** Compares the hash `found` of the received bytes with the expected hash, and returns the result of the download. */
function verifyDownload({ version, sha256, bytes, isWhole }: DownloadStart, found: string): Found {
  // A version that was stored in parts has no hash to compare with. The node verifies each of its parts instead.
  if (isWhole && sha256 !== '' && found !== sha256) {
    throw cliError('DFS_ALTERED', { context: { found, expected: sha256 } });
  }
  return { version, sha256: isWhole ? found : sha256, bytes };
}

// The helpers below are mainly for the demo and for tests.

const responseTimeoutMs = 10_000;

/** Stores a buffer as a file. @throws GrpError the errors of `sendFile` */
export async function putBytes(
  clients: readonly NodeClient[],
  name: string,
  bytes: Buffer,
  options: Pick<SendOptions, 'ifVersion' | 'ifAbsent' | 'keep' | 'signal'> = {},
): Promise<PutDocument> {
  const read: Source['read'] = (onBytes) => hashed([bytes], onBytes);
  const source = { bytes: bytes.length, again: true, read, close: async () => {} };
  return sendFile({ clients, name, source, ...options });
}

/** Downloads a file into memory. @throws GrpError the errors of `fetchFile` */
export async function getBytes(
  clients: readonly NodeClient[],
  name: string,
  version?: number,
): Promise<Found & { readonly content: Buffer }> {
  const parts: Buffer[] = [];
  const onFound = (): void => {};
  const found = await fetchFile({ clients, name, version, onFound, write: async (bytes) => void parts.push(bytes) });
  return { ...found, content: Buffer.concat(parts) };
}

/** Fetches the description of a file and its replicas from the first node that responds. */
export async function fetchStat(clients: readonly NodeClient[], name: string): Promise<StatDocument> {
  return anyResponse(clients, (client) => client.ask(dfsApi.stat, { name }));
}

/** Fetches the status of the "repair", the background work in which the store replaces lost replicas. */
export async function fetchRepair(clients: readonly NodeClient[]): Promise<RepairDocument> {
  return anyResponse(clients, (client) => client.ask(dfsApi.repair, {}));
}

/**
 * Waits until the store reports that its repair is idle, and `also` returns true for that status.
 * @throws GrpError CLUSTER_WAIT_TIMEOUT
 */
export async function untilRepaired(
  clients: readonly NodeClient[],
  { also = () => true, ...options }: WaitOptions & { readonly also?: (status: RepairDocument) => boolean },
): Promise<void> {
  let status: RepairDocument | undefined;
  const isDone = async (): Promise<boolean> => {
    status = await fetchRepair(clients).catch(() => undefined);
    return status?.idle === true && also(status);
  };
  if (await waitFor(isDone, { everyMs: 50, ...options })) return;
  const reason = status === undefined ? 'no node responds' : `blocks still lack replicas (${status.underReplicated})`;
  throw cliError('CLUSTER_WAIT_TIMEOUT', { context: { goal: 'repaired', timeoutMs: options.timeoutMs, reason } });
}

function anyResponse<Document extends object>(
  clients: readonly NodeClient[],
  send: (client: NodeClient) => Promise<Document>,
): Promise<Document> {
  const group = new GroupClient(clients as readonly [NodeClient, ...NodeClient[]]);
  return group.ask(send, { isRepeatable: true, timeoutMs: responseTimeoutMs });
}

/** Loads `node:crypto` on first use, because a static import would slow down the start of every `grp dfs` command. */
function newHash(): Hash {
  return process.getBuiltinModule('node:crypto').createHash('sha256');
}
