import { stat, open, type FileHandle } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import type { Hash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { IncomingMessage } from 'node:http';
import { freeMemory, shellWord, systemErrorCode, GrpError, problemOf } from '@grp/core';
import { type PutDocument, dfsApi, type RepairDocument, type StatDocument } from '@grp/dfs-server/api';
import { withQuery, type NodeClient } from '../../client/http-client.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import { waitFor, type WaitOptions } from '../../frame/wait.ts';
import { firstResponse, isUnreachable, GroupClient } from '../../client/group-client.ts';
import { wholeInput } from '../../frame/input.ts';
import { reworded, unreachable } from '../../client/failure.ts';

/**
 * Checks a name from the command line.
 * @throws GrpError DFS_NAME_INVALID, also for U+FFFD, with which Node.js replaces bytes that are not UTF-8
 */
export async function checkName(name: string): Promise<string> {
  const { assertName, dfsError } = await import('@grp/dfs/portable'); // no other command should load it
  if (name.includes('\uFFFD')) throw dfsError('DFS_NAME_INVALID', { context: { problem: 'it is not valid UTF-8' } });
  assertName(name);
  return name;
}

/** Says that this client can handle all that S3 clients store: names that are no paths, and files without a SHA-256. */
export const objectHeaders = { 'grp-objects': 'true' };

/** The path of a file in the HTTP API, with the defined values as its query. */
export function filePath(name: string, query: Readonly<Record<string, unknown>> = {}): string {
  return withQuery(`/v1/dfs/files/${encodeURIComponent(name)}`, query);
}

/**
 * The name for a put. A file keeps its own name if no other is given, and in a directory such as `backup/`, as with `cp`.
 * @throws GrpError DFS_SOURCE_NAMELESS or CLI_ARGUMENT for a pipe
 */
export async function nameOfPut(source: string, given: string | undefined): Promise<string> {
  if (given !== undefined && !given.endsWith('/')) return given;
  const found = source === '-' ? undefined : await stat(source).catch(() => 'missing' as const);
  const isNameless = found === undefined || (found !== 'missing' && !found.isFile() && !found.isDirectory());
  if (!isNameless) return (given ?? '') + basename(resolve(source));

  if (given !== undefined) throw cliError('DFS_SOURCE_NAMELESS', { context: { folder: given } });
  throw cliError('CLI_ARGUMENT', { context: { what: 'The argument NAME is missing: a pipe has no name of its own.' } });
}

/** As in `@grp/dfs`, which is loaded only on demand. */
const nameBytesMax = 1_024;

/**
 * The same name with its accents in the other forms: a letter and its accent are one character (Linux, Windows) or two
 * (macOS). Both look the same, but the store compares bytes. A form that is too long for a name is left out.
 */
export function unicodeVariants(name: string): readonly string[] {
  const forms = new Set([name.normalize('NFC'), name.normalize('NFD')]);
  return [...forms].filter((form) => form !== name && Buffer.byteLength(form) <= nameBytesMax);
}

const pieceBytes = 1_048_576;

/** The content of a put. */
interface Source {
  /** The length of a file. Undefined for a pipe, and for a file whose size is not known. */
  readonly bytes: number | undefined;
  /** Reads from the start, and calls `onBytes` for every piece. A pipe can be read only once. */
  read(
    onBytes: (bytes: number) => void,
    signal?: AbortSignal,
  ): { readonly stream: Readable; readonly sha256: () => string };
  /** Whether it can be read again, to repeat the put at another node. */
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
    // The files of /proc and /sys have content, but no blocks, and their size is wrong.
    return fileSource(path, handle, stat.blocks === 0 ? undefined : stat.size);
  } catch (cause) {
    await handle?.close();
    const problem = problemOf(cause);
    const folder = shellWord(basename(resolve(path)));
    const archived = `To store its files, add -r. To store it as one file: tar c ${shellWord(path)} | ${invocation()} dfs put - ${folder}.tar`;
    const hint = systemErrorCode(cause) === 'EISDIR' ? archived : undefined;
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

/** The pieces of a content as a stream, and their SHA-256 after its end. */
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

/** Reads a file to its end, whatever its size is said to be. */
async function* readAll(handle: FileHandle): AsyncGenerator<Buffer> {
  for (let at = 0; ;) {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(pieceBytes), 0, pieceBytes, at);
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
    at += bytesRead;
  }
}

/** Returns the last piece only if the file has not changed meanwhile. Without it, the put fails. */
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
  /** The nodes. If one cannot be reached, the next one is asked, unless a part of a pipe is used up. */
  readonly clients: readonly NodeClient[];
  readonly name: string;
  readonly source: Source;
  readonly ifVersion?: number | undefined;
  readonly ifAbsent?: boolean | undefined;
  readonly replicas?: number | undefined;
  readonly keep?: number | undefined;
  /** Further headers of the request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly onBytes?: ((bytes: number) => void) | undefined;
  readonly onRestart?: (() => void) | undefined;
  /** Called when a node has the whole content. From now on, only the store knows whether there is a new version. */
  readonly onSent?: (() => void) | undefined;
}

/**
 * Stores a source as a file, and compares the response of the store with the sent content.
 * @throws GrpError DFS_SOURCE_CHANGED, DFS_ALTERED, and errors of the node
 */
export async function sendFile(options: SendOptions): Promise<PutDocument> {
  const { clients, name, source, signal, ifVersion, ifAbsent, replicas, keep } = options;
  // The same id for every attempt. If an earlier one has succeeded, the response is its version.
  const conditions = { 'if-version': ifVersion, 'if-absent': ifAbsent, 'request-id': crypto.randomUUID() };
  const path = filePath(name, { ...conditions, replicas, keep });
  const headers = {
    'content-type': 'application/octet-stream',
    ...(source.bytes !== undefined && { 'content-length': String(source.bytes) }),
    ...options.headers,
  };
  let isUsedUp = false;

  const sendTo = async (client: NodeClient): Promise<PutDocument> => {
    if (client !== clients[0]) options.onRestart?.();
    // A pipe can be read only once, so it waits for a node that responds.
    if (!source.again && client !== clients.at(-1)) await client.get('/livez', signal).catch(ifUnreachable);
    isUsedUp = !source.again;

    let readAt = performance.now();
    const { stream, sha256 } = source.read((bytes) => {
      readAt = performance.now();
      options.onBytes?.(bytes);
    }, signal);
    stream.once('end', () => options.onSent?.());
    const put = await client
      .upload<PutDocument>(path, stream, { headers, ...(signal && { signal }) })
      .catch((cause: unknown) => {
        const awaitsInput = !source.again && !stream.readableEnded && stream.readableLength === 0;
        throw awaitsInput ? withPause(cause, client.url, performance.now() - readAt) : cause;
      });

    const expected = sha256();
    if (put.sha256 !== expected) throw cliError('DFS_ALTERED', { context: { found: put.sha256, expected } });
    return put;
  };
  return firstResponse(clients, sendTo, (cause) => !isUsedUp && signal?.aborted !== true && isUnreachable(cause));
}

/** A refusal shows that the node runs. */
function ifUnreachable(cause: unknown): void {
  if (isUnreachable(cause)) throw cause;
}

/** A node ends an upload whose input pauses. That looks like a failure of the node, unless it refuses connections. */
function withPause(cause: unknown, url: string, pausedMs: number): unknown {
  if (!isUnreachable(cause) || pausedMs < 1_000 || systemErrorCode(cause.cause) === 'ECONNREFUSED') return cause;
  if (cause.context['isConnected'] === false) return cause;
  return reworded(cause, {
    message: `The upload broke off after its input had paused for ${Math.round(pausedMs / 1_000)} s. Nothing was stored.`,
    hint: `If the node at ${url} runs, write the content to a file first, and store that file.`,
  });
}

export interface FetchOptions {
  /** The nodes. If one fails during the transfer, the next one continues. */
  readonly clients: readonly NodeClient[];
  readonly name: string;
  readonly version?: number | undefined;
  /** Uses the node's own replica of the metadata, which works without a majority. */
  readonly local?: boolean | undefined;
  /** In the format of HTTP: `bytes=0-99`. */
  readonly range?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Asks for the description of the version that the inventory has. */
  readonly wantsFacts?: boolean | undefined;
  /** Called once, before the content. Nodes of older releases send no `facts`. */
  readonly onFound: (found: Found, facts: object | undefined) => Promise<void> | void;
  /** Writes the next bytes. Later ones wait for its promise. */
  readonly write: (bytes: Buffer) => Promise<void>;
  /** `write` does not keep the bytes, so their memory is used again. */
  readonly freesPieces?: boolean | undefined;
}

/** The description of the file, from the node. */
export interface Found {
  readonly version: number;
  /** The hash of the whole version. Empty before it was read: the version was stored in parts. */
  readonly sha256: string;
  /** The length of the range or of the whole file. */
  readonly bytes: number;
}

interface Begun extends Found {
  /** The offset of the first byte in the file. */
  readonly from: number;
  readonly isWhole: boolean;
}

/** How far a download has come. */
interface Download {
  readonly hash: Hash;
  begun?: Begun;
  received: number;
}

/**
 * Reads a file, or a part of it, through a node. If the transfer breaks off, the next node continues at the same place.
 * The nodes are asked again as long as bytes arrive, because a node also cuts off a reader that pauses. A whole file is
 * compared with its SHA-256.
 * @throws GrpError DFS_CUT_SHORT, DFS_ALTERED, errors of the node, and those of `write`
 */
export async function fetchFile(options: FetchOptions): Promise<Found> {
  const download: Download = { hash: newHash(), received: 0 };
  const movesOn = (cause: unknown): boolean => options.signal?.aborted !== true && mayReadElsewhere(cause);
  for (;;) {
    const before = download.received;
    try {
      return await firstResponse(options.clients, (client) => fetchRest(client, download, options), movesOn);
    } catch (cause) {
      const { begun, received } = download;
      if (cause instanceof WriteFailed) throw cause.cause;
      if (begun === undefined) throw cause;
      if (movesOn(cause) && received > before) continue;

      // Newer versions have replaced the one that is read, so no node has the rest of it.
      const isReplaced = options.version === undefined && cause instanceof GrpError && cause.kind === 'not-found';
      // A node that has broken off refuses the rest, for example because it is corrupt.
      const isRestRefused = before > 0 && received === before;
      if (!movesOn(cause) && !isReplaced && !isRestRefused) throw cause;
      throw cliError('DFS_CUT_SHORT', { context: { received, expected: begun.bytes }, cause });
    }
  }
}

async function fetchRest(client: NodeClient, download: Download, options: FetchOptions): Promise<Found> {
  const query = { version: download.begun?.version ?? options.version, local: options.local || undefined };
  const response = await client.download(filePath(options.name, query), {
    // The node need not compute the SHA-256, because it is compared here.
    headers: {
      'grp-verify': 'frames',
      'grp-facts': String(options.wantsFacts === true),
      ...objectHeaders,
      ...rangeHeader(options, download),
    },
    ...(options.signal && { signal: options.signal }),
  });
  const sent = parseBegun(response, options.range === undefined);
  const begun = (download.begun ??= sent);
  try {
    if (begun === sent) await announce(begun, response, options).catch(failWrite);
    if (sent.from !== begun.from + download.received) throw new Error('the response has another range');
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
    if (download.received < begun.bytes) throw unreachable(client.url, cause as Error, true);
  }
  return checked(begun, download.hash.digest('hex'));
}

async function announce(found: Found, { headers }: IncomingMessage, { onFound }: FetchOptions): Promise<void> {
  const facts = headers['grp-facts'];
  await onFound(found, typeof facts === 'string' ? (JSON.parse(decodeURIComponent(facts)) as object) : undefined);
}

/** The target has failed, so another node would not help. */
class WriteFailed extends Error {}

function failWrite(cause: unknown): never {
  throw new WriteFailed('', { cause });
}

/** False if other nodes would give the same response. True if the node is down, or could not reach the store. */
export function mayReadElsewhere(cause: unknown): boolean {
  return cause instanceof GrpError && (cause.kind === 'unreachable' || cause.kind === 'no-quorum');
}

function rangeHeader({ range }: FetchOptions, { begun, received }: Download): Record<string, string> {
  if (begun === undefined) return range === undefined ? {} : { range };
  if (received === 0 && begun.isWhole) return {};
  return { range: `bytes=${begun.from + received}-${begun.from + begun.bytes - 1}` };
}

function parseBegun({ headers }: IncomingMessage, isWhole: boolean): Begun {
  const from = Number(/^bytes (\d+)-/.exec(headers['content-range'] ?? '')?.[1] ?? 0);
  return {
    version: Number(headers['grp-version'] ?? 0),
    sha256: /^"([0-9a-f]{64})"$/.exec(headers.etag ?? '')?.[1] ?? '',
    bytes: Number(headers['content-length'] ?? 0),
    from,
    isWhole,
  };
}

function checked({ version, sha256, bytes, isWhole }: Begun, found: string): Found {
  // The node compares each part with its own SHA-256.
  if (isWhole && sha256 !== '' && found !== sha256) {
    throw cliError('DFS_ALTERED', { context: { found, expected: sha256 } });
  }
  return { version, sha256: isWhole ? found : sha256, bytes };
}

// Files in memory, for the demo and for tests.

const responseTimeoutMs = 10_000;

/** Stores bytes as a file. @throws GrpError as `sendFile` */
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

/** The bytes of a file. @throws GrpError as `fetchFile` */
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

/** A file and its replicas, from the first node that responds. */
export async function fetchStat(clients: readonly NodeClient[], name: string): Promise<StatDocument> {
  return anyResponse(clients, (client) => client.ask(dfsApi.stat, { name }));
}

export async function fetchRepair(clients: readonly NodeClient[]): Promise<RepairDocument> {
  return anyResponse(clients, (client) => client.ask(dfsApi.repair, {}));
}

/**
 * Waits until no replica is missing and no node is awaited, and `also` holds.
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

/** Loads `node:crypto` only now, because it would delay each command of the topic. */
function newHash(): Hash {
  return process.getBuiltinModule('node:crypto').createHash('sha256');
}
