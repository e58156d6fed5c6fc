// Sends the content of a put to a node.
//
// Bytes can be sent again, so they go to one node after another, and the request id makes the store apply them once. A
// stream can be read only once, so a small request first finds a node that works, and the stream then goes only there.
import { createHash, randomUUID } from 'node:crypto';
import type { ClientRequest } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { GrpError } from '@grp/core';
import { anySignal, causeText, freeMemory } from '@grp/core/internal';
import { dfsError, YoungGarbage, type PutSource } from '@grp/dfs/internal/client';
import type { PutFileResult } from '@grp/dfs/node';
import type { PutOptions } from './node-files.ts';
import { fileRoute, pathOf, type Attempt, type FileRequest, type Nodes } from './nodes.ts';
import { Watchdog } from './watchdog.ts';

export interface Put {
  readonly name: string;
  readonly options: PutOptions;
  readonly signal: AbortSignal;
}

/** Bytes are written in slices of this size, and each slice that the socket takes counts as progress. */
const sliceBytes = 262_144;
/** Hashing this much takes about 10 ms, after which the event loop gets a turn. */
const hashedBytesPerTurn = 8_388_608;
/** How far a stream is read ahead of what the socket has taken. */
const aheadBytes = 1_048_576;

function requestOf({ name, options }: Put, bytesHint?: number): FileRequest {
  const { ifVersion, ifAbsent, requestId = randomUUID(), replicas, keep, attributes } = options;
  const conditions = { 'if-version': ifVersion, 'if-absent': ifAbsent, 'request-id': requestId };
  const query = { ...conditions, replicas, keep, attributes, 'bytes-hint': bytesHint };
  return { method: 'PUT', status: 201, path: pathOf(fileRoute(name), query) };
}

function resultOf({ name, version, bytes, sha256, replicas }: PutFileResult): PutFileResult {
  return { name, version, bytes, sha256, replicas };
}

/** Ends the request if the node responds before it has the whole body, which it does to refuse the put. */
function endedByRefusal(sent: ClientRequest): ClientRequest {
  return sent.once('response', (response) => response.once('end', () => sent.writableEnded || sent.destroy()));
}

export async function putBytes(nodes: Nodes, put: Put, content: Uint8Array): Promise<PutFileResult> {
  // The node refuses content that has changed since it was hashed.
  const headers = { 'content-length': String(content.length), 'grp-sha256': await sha256Of(content) };
  const request = { ...requestOf(put), headers };
  const attempt = (at: Attempt): Promise<PutFileResult> =>
    nodes.document(at, { ...request, writeBody: (sent) => writeSlices(endedByRefusal(sent), content, at.onProgress) });
  return resultOf(await nodes.ask(put.signal, attempt));
}

async function sha256Of(content: Uint8Array): Promise<string> {
  const digest = createHash('sha256');
  for (let at = 0; at < content.length; at += hashedBytesPerTurn) {
    if (at > 0) await setImmediate();
    digest.update(content.subarray(at, at + hashedBytesPerTurn));
  }
  return digest.digest('hex');
}

function writeSlices(sent: ClientRequest, content: Uint8Array, onProgress: Attempt['onProgress'], at = 0): void {
  const end = at + sliceBytes;
  if (end >= content.length) return void sent.end(content.subarray(at));
  sent.write(content.subarray(at, end), (error) => {
    if (error) return; // the request reports it
    onProgress(end);
    writeSlices(sent, content, onProgress, end);
  });
}

export async function putStream(nodes: Nodes, put: Put, source: PutSource, bytesHint?: number): Promise<PutFileResult> {
  const over = new AbortController();
  const signal = anySignal([put.signal, over.signal]);
  const silence = new Watchdog(nodes.clock, nodes.patienceMs, () =>
    over.abort(nodes.unreachable('the node has stopped responding')),
  );
  const onFailed = (problem: string, cause: unknown): void =>
    over.abort(dfsError('DFS_SOURCE_CHANGED', { context: { name: put.name, problem }, cause }));
  const writeBody = pumpOf(source, silence, onFailed);

  let server: string | undefined;
  try {
    const probe = { path: pathOf('ls', { prefix: put.name, limit: 1 }) };
    ({ server } = await nodes.ask(signal, (at) => nodes.document(at, probe).then(() => at)));
    const result = await nodes.document<PutFileResult>({ server, signal }, { ...requestOf(put, bytesHint), writeBody });
    source.release?.();
    return resultOf(result);
  } catch (cause) {
    source.stop();
    if (signal.aborted) throw signal.reason;
    if (cause instanceof GrpError || server === undefined) throw cause;
    nodes.avoid(server, causeText(cause));
    throw nodes.unreachable(`the connection to ${server} broke (${causeText(cause)})`, cause);
  } finally {
    silence.close();
  }
}

/**
 * Returns the function that writes a stream into a request. `silence` runs only while the put waits for the node, so that
 * a slow stream is not blamed on the node.
 */
function pumpOf(source: PutSource, silence: Watchdog, onFailed: (problem: string, cause: unknown) => void) {
  const garbage = new YoungGarbage();
  let request: ClientRequest | undefined;
  let [readBytes, writtenBytes, isEnded] = [0, 0, false];
  const write = (chunk: Uint8Array): void => {
    // The program may reuse its chunk, and the socket sends it later.
    const copy = Buffer.from(chunk);
    if (readBytes === writtenBytes) silence.restart();
    readBytes += copy.length;
    garbage.note(chunk.length);
    request?.write(copy, (error) => {
      if (error) return; // the request reports it
      writtenBytes += copy.length;
      freeMemory(copy);
      if (isEnded || writtenBytes < readBytes) silence.restart();
      else silence.stop();
      source.demand(writtenBytes + aheadBytes);
    });
  };
  const onEnd = (): void => {
    isEnded = true;
    silence.restart();
    request?.end();
  };
  source.start({ onFrame: ({ parts }) => parts.forEach(write), onEnd, onFailed });

  return (sent: ClientRequest): void => {
    if (request !== undefined) return void sent.destroy(new Error('the login has to be repeated'));
    request = endedByRefusal(sent);
    source.demand(aheadBytes);
  };
}
