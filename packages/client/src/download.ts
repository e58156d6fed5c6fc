// Reads the content of a file from the nodes. If a node fails or falls silent in the middle, the download asks another
// node for the remaining range of the same version.
import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { anySignal, causeText } from '@grp/core/internal';
import { dfsError } from '@grp/dfs/internal/client';
import { fileRoute, pathOf, type Nodes } from './nodes.ts';
import { Watchdog } from './watchdog.ts';

export interface Wanted {
  readonly name: string;
  /** Undefined for the newest version. */
  readonly version: number | undefined;
  /** A part of the file that lies within it, and is not empty. Undefined for the whole file. */
  readonly range: { readonly offset: number; readonly length: number } | undefined;
}

export interface Download {
  readonly length: number;
  /** The iteration ends normally only if all content was correct. Abort the signal if you don't iterate to the end. */
  readonly chunks: AsyncGenerator<Buffer>;
}

/** A response whose body has not been read yet. */
interface Opened {
  readonly server: string;
  readonly response: IncomingMessage;
}

/** Resolves when a node has begun to send the content. */
export async function download(nodes: Nodes, wanted: Wanted, signal: AbortSignal): Promise<Download> {
  const first = await open(nodes, wanted, signal);
  const { headers } = first.response;
  const { offset, length } = wanted.range ?? { offset: 0, length: Number(headers['content-length']) };
  const pinned = { name: wanted.name, version: Number(headers['grp-version']), range: { offset, length } };
  const chunks = resumed(nodes, first, pinned, signal);
  // The ETag of an S3 object in parts is not the hash of its content, so the node checks such an object itself.
  const sha256 = wanted.range === undefined ? /"([\da-f]{64})"$/.exec(headers.etag ?? '')?.[1] : undefined;
  return { length, chunks: sha256 === undefined ? chunks : verified(chunks, { name: wanted.name, length, sha256 }) };
}

function open(nodes: Nodes, { name, version, range }: Wanted, signal: AbortSignal): Promise<Opened> {
  const request = {
    path: pathOf(fileRoute(name), { version }),
    status: range === undefined ? 200 : 206,
    // With `frames`, the node leaves the SHA-256 to the client.
    headers: {
      'grp-verify': 'frames',
      ...(range && { range: `bytes=${range.offset}-${range.offset + range.length - 1}` }),
    },
  };
  let isOpen = false;
  return nodes.ask(signal, async ({ server, signal: attempt }) => {
    // When one attempt wins, `attempt` aborts to end the others. That must not end the winner's response.
    const lost = new AbortController();
    const lose = (): void => lost.abort();
    attempt.addEventListener('abort', lose);
    const response = await nodes
      .send({ server, signal: anySignal([signal, lost.signal]) }, request)
      .finally(() => attempt.removeEventListener('abort', lose));
    response.on('error', () => {}); // whoever reads the response gets its error
    const isOfNode = response.headers['grp-version'] !== undefined && response.headers['content-length'] !== undefined;
    if (isOpen || !isOfNode) {
      response.destroy();
      throw new Error(isOpen ? 'another node has responded first' : 'its response does not come from a node of grp');
    }
    isOpen = true;
    return { server, response };
  });
}

async function* resumed(nodes: Nodes, first: Opened, wanted: Wanted, signal: AbortSignal): AsyncGenerator<Buffer> {
  let { offset, length } = wanted.range as NonNullable<Wanted['range']>;
  let { server, response } = first;
  let movedAt = nodes.clock.now();
  // It runs only while the download waits for the node, so that a slow reader is not blamed on the node.
  const silence = new Watchdog(nodes.clock, nodes.silentMs, () =>
    response.destroy(new Error('it has stopped sending')),
  );
  for (;;) {
    try {
      silence.restart();
      for await (const chunk of response as AsyncIterable<Buffer>) {
        silence.stop();
        [offset, length] = [offset + chunk.length, length - chunk.length];
        yield chunk;
        movedAt = nodes.clock.now();
        silence.restart();
      }
      return;
    } catch (cause) {
      signal.throwIfAborted();
      if (length === 0) return;
      const problem = `the transfer from ${server} broke (${causeText(cause)})`;
      nodes.avoid(server, problem);
      if (nodes.clock.now() - movedAt >= nodes.patienceMs) throw nodes.unreachable(problem, cause);
    } finally {
      silence.stop();
    }
    ({ server, response } = await open(nodes, { ...wanted, range: { offset, length } }, signal));
  }
}

/** Passes the chunks on, but the last one only if the SHA-256 of all of them is right. */
async function* verified(
  chunks: AsyncIterable<Buffer>,
  { name, length, sha256 }: { readonly name: string; readonly length: number; readonly sha256: string },
): AsyncGenerator<Buffer> {
  const digest = createHash('sha256');
  let bytes = 0;
  for await (const chunk of chunks) {
    digest.update(chunk);
    bytes += chunk.length;
    if (bytes === length && digest.digest('hex') !== sha256) {
      const context = { name, problem: 'its SHA-256 is wrong' };
      throw dfsError('DFS_CORRUPT', { context, hint: 'Try again. To check the replicas: grp dfs stat NAME --verify' });
    }
    yield chunk;
  }
}
