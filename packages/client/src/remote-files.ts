// The `files` of `connectNode`. This file checks the arguments, and gives the responses the form that `DfsClient` returns.
// The content travels through upload.ts and download.ts.
import { randomUUID } from 'node:crypto';
import { Readable } from 'node:stream';
import { GrpError, type OpenOptions, type Report, type WaitOptions } from '@grp/core';
import { checkValue, guardedLogger, is, reporterOf, traced, waitChecks } from '@grp/core/internal';
import type { FileSummary, Manifest } from '@grp/dfs';
import {
  assertName,
  checkCallOptions,
  dfsError,
  fileStreamOf,
  openSource,
  outcomeOf,
  YoungGarbage,
} from '@grp/dfs/internal/client';
import type { FileStat, FileStream } from '@grp/dfs/node';
import { download, type Download } from './download.ts';
import {
  getChecks,
  listChecks,
  putChecks,
  readChecks,
  removeChecks,
  versionsChecks,
  type GetOptions,
  type NodeFiles,
} from './node-files.ts';
import { fileRoute, pathOf, type Nodes } from './nodes.ts';
import { Turns } from './turns.ts';
import { putBytes, putStream } from './upload.ts';

/** Each call needs a connection, so further calls wait for their turn. Streams are not counted, as they can last long. */
const runningMax = 64;
/** A put copies content of up to this size, so that the caller can reuse its buffer immediately. */
const copiedBytesMax = 65_536;

type Found = Awaited<FileStream['found']>;

interface Listing {
  readonly files: readonly (Omit<FileSummary, 'at' | 'holders'> & { at: string | null; replicas: string[] })[];
  readonly next?: string;
}

export function remoteFiles(nodes: Nodes, { onError, logger }: OpenOptions): NodeFiles {
  const report = reporterOf({ onError, logger: guardedLogger(logger) });
  const turns = new Turns(runningMax);
  const inTurn = <Result>(call: string, wait: WaitOptions, work: (signal: AbortSignal) => Promise<Result>) =>
    nodes.run(call, wait, (signal) => turns.run(signal, () => work(signal)));
  const fetch = <Document extends object>(call: string, wait: WaitOptions, route: string, query: object) =>
    inTurn(call, wait, (signal) => nodes.fetch<Document>(signal, { path: pathOf(route, query) }));

  return {
    put: (name, from, given) =>
      traced('dfs.put', given, async () => {
        assertName(name);
        const options = checkCallOptions('put', given, putChecks);
        if (is.bytes.holds(from)) {
          const bytes = from as Uint8Array;
          const content = bytes.length <= copiedBytesMax ? Buffer.from(bytes) : bytes;
          return inTurn('put', options, (signal) => putBytes(nodes, { name, options, signal }, content));
        }
        const source = openSource(from, { name, frees: false, keepsChunks: true, signal: options.signal });
        const bytesHint =
          from instanceof Blob ? from.size : Number.isNaN(options.bytesHint) ? undefined : options.bytesHint;
        return nodes.run('put', options, (signal) => putStream(nodes, { name, options, signal }, source, bytesHint));
      }),
    get(name, given) {
      assertName(name);
      return fileStream(nodes, name, checkCallOptions('get', given, getChecks), report);
    },
    read: (name, given) =>
      traced('dfs.read', given, async () => {
        assertName(name);
        const options = checkCallOptions('read', given, readChecks);
        return inTurn('read', options, (signal) => readWhole(nodes, name, options, signal));
      }),
    list: (start, given) =>
      traced('dfs.list', given, async () => {
        const prefix = start === undefined ? '' : start;
        checkValue('list', 'prefix', prefix, is.string);
        const { after, limit = 1_000, ...wait } = checkCallOptions('list', given, listChecks);
        const { files, next } = await fetch<Listing>('list', wait, 'ls', { prefix, after, limit });
        return { files: files.map(summaryOf), more: next !== undefined };
      }),
    stat: (name, given) =>
      traced('dfs.stat', given, async () => {
        assertName(name);
        const wait = checkCallOptions('stat', given, waitChecks);
        const { manifest, holders } = await fetch<FileStat>('stat', wait, 'manifest', { name });
        return { kind: 'found', manifest, holders, version: manifest.version };
      }),
    versions: (name, given) =>
      traced('dfs.versions', given, async () => {
        assertName(name);
        const { limit, ...wait } = checkCallOptions('versions', given, versionsChecks);
        return (await fetch<{ versions: Manifest[] }>('versions', wait, 'manifests', { name, limit })).versions;
      }),
    remove: (name, given) =>
      traced('dfs.remove', given, async () => {
        assertName(name);
        const { ifVersion, erase, requestId = randomUUID(), ...wait } = checkCallOptions('remove', given, removeChecks);
        const path = pathOf(fileRoute(name), { 'if-version': ifVersion, erase: erase === 0, 'request-id': requestId });
        const remove = (signal: AbortSignal) => nodes.fetch<{ version: number }>(signal, { method: 'DELETE', path });
        return { version: (await inTurn('remove', wait, remove)).version };
      }),
  };
}

function summaryOf({ name, version, bytes, at, replicas }: Listing['files'][number]): FileSummary {
  return { name, version, bytes, at: at === null ? 0 : Date.parse(at), holders: replicas };
}

async function readWhole(nodes: Nodes, name: string, options: GetOptions, signal: AbortSignal) {
  // Without a range, one request is enough, because the response says which version it has.
  const { length, chunks } = await (options.range === undefined
    ? download(nodes, { name, version: options.version, range: undefined }, signal)
    : lookUpAndDownload(nodes, name, options, signal));
  const content = Buffer.allocUnsafe(length);
  let filled = 0;
  for await (const chunk of chunks) filled += chunk.copy(content, filled);
  return content;
}

/** Looks up the version, and begins to download it. Starts over if newer versions have displaced it in between. */
async function lookUpAndDownload(
  nodes: Nodes,
  name: string,
  { known, version = known?.manifest.version, range }: GetOptions,
  signal: AbortSignal,
): Promise<Download & Found> {
  const lookUp = () => nodes.fetch<FileStat>(signal, { path: pathOf('manifest', { name, version }) });
  let displaced: number | undefined;
  for (;;) {
    const { manifest } = known?.manifest.name === name && known.manifest.version === version ? known : await lookUp();
    const offset = range?.offset ?? 0;
    if (offset > manifest.bytes) {
      const problem = `the range begins at ${offset}, the file has ${manifest.bytes} bytes`;
      throw dfsError('DFS_REQUEST_INVALID', { context: { problem } });
    }
    const length = Math.min(range?.length ?? Infinity, manifest.bytes - offset);
    if (length === 0) return { manifest, offset, length, chunks: (async function* nothing() {})() };
    try {
      const wanted = { name, version: manifest.version, range: range && { offset, length } };
      return { manifest, offset, ...(await download(nodes, wanted, signal)) };
    } catch (cause) {
      const isGone = cause instanceof GrpError && cause.code === 'DFS_NOT_FOUND';
      if (!isGone || version !== undefined || displaced === manifest.version) throw cause;
      displaced = manifest.version;
    }
  }
}

function fileStream(nodes: Nodes, name: string, options: GetOptions, report: Report): FileStream {
  const call = nodes.begin('get', options);
  const ended = new AbortController();
  const opened = lookUpAndDownload(nodes, name, options, ended.signal);
  const garbage = new YoungGarbage();
  const stream = new Readable({
    read() {
      opened
        .then(({ chunks }) => chunks.next())
        .then(({ done, value }) => {
          if (done !== true) garbage.note(value.length);
          stream.push(done === true ? null : value);
        })
        .catch((cause: Error) => stream.destroy(cause));
    },
    destroy(error, done) {
      call.end();
      if (!stream.readableEnded) ended.abort(error ?? dfsError('DFS_ABORTED'));
      done(error);
    },
  });
  const abort = (): void => void stream.destroy(call.signal.reason as Error);
  call.signal.addEventListener('abort', abort);
  if (call.signal.aborted) abort();

  const run = {
    stream,
    isFound: false,
    found: opened.then(({ manifest, offset, length }) => ({ manifest, offset, length })),
  };
  run.found.then(
    () => (run.isFound = true),
    (cause: Error) => stream.destroy(cause),
  );
  traced('dfs.get', undefined, () => outcomeOf(stream)).catch(() => {});
  return fileStreamOf(run, report);
}
