import { createHash } from 'node:crypto';
import type { Worker } from 'node:worker_threads';
import { withResolvers, type Resolvers } from '@grp/core/compat';

/** The MD5 of content that comes in blocks. */
export interface Md5 {
  /** Takes the block, which must have its own memory. Resolves with the same bytes when they are counted. */
  update(block: Buffer): Promise<Buffer>;
  /** Call it once, also if the content is not complete. */
  digest(): Promise<Buffer>;
}

/** Computes it in this thread. */
export function md5Here(): Md5 {
  const hash = createHash('md5');
  return {
    async update(block) {
      hash.update(block);
      return block;
    },
    digest: async () => hash.digest(),
  };
}

/** It responds to each message in turn. It has no file of its own, so that bundlers need not know of it. */
const program = `
const { parentPort } = process.getBuiltinModule('node:worker_threads');
const { createHash } = process.getBuiltinModule('node:crypto');
const hashes = new Map();
parentPort.on('message', ({ id, block }) => {
  const hash = hashes.get(id) ?? createHash('md5');
  if (block === undefined) {
    hashes.delete(id);
    parentPort.postMessage(hash.digest());
  } else {
    hashes.set(id, hash.update(block));
    parentPort.postMessage(block, [block.buffer]);
  }
});`;

interface Running {
  readonly worker: Worker;
  /** Of the messages without a response, in order. */
  readonly waiting: Resolvers<Buffer>[];
}

/**
 * Computes the MD5 of large objects, which would take a quarter of the time of the server's thread. Blocks are moved there and
 * back, not copied. The thread starts with the first large object.
 */
export class Md5Thread {
  #running: Running | undefined;
  #count = 0;

  begin(): Md5 {
    let running: Running;
    try {
      running = this.#running ??= this.#start();
    } catch {
      return md5Here(); // the permissions of the process allow no threads
    }
    const id = ++this.#count;
    const ask = (block?: Buffer): Promise<Buffer> => {
      const result = withResolvers<Buffer>();
      result.promise.catch(() => {}); // it may fail before it is awaited
      // A new thread would not know the blocks before this one.
      if (running !== this.#running) result.reject(ended());
      else {
        running.worker.postMessage({ id, block }, block === undefined ? [] : [block.buffer as ArrayBuffer]);
        running.waiting.push(result);
      }
      return result.promise;
    };
    return { update: ask, digest: () => ask() };
  }

  async close(): Promise<void> {
    await this.#running?.worker.terminate();
  }

  #start(): Running {
    const worker = new (process.getBuiltinModule('node:worker_threads').Worker)(program, { eval: true, execArgv: [] });
    const waiting: Running['waiting'] = [];
    let cause: unknown;
    worker.on('message', ({ buffer, byteOffset, length }: Uint8Array) =>
      waiting.shift()?.resolve(Buffer.from(buffer, byteOffset, length)),
    );
    worker.on('error', (error) => (cause = error));
    worker.on('exit', () => {
      this.#running = undefined;
      for (const { reject } of waiting.splice(0)) reject(ended(cause));
    });
    return { worker, waiting };
  }
}

function ended(cause?: unknown): Error {
  return new Error('The thread for checksums has ended.', { cause });
}
