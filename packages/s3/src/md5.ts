// Computes the MD5 of uploaded content, which S3 uses as an object's ETag. payload.ts hashes content that is known to
// be large on a worker thread with `Md5Thread`, and all other content on the main thread with `md5Here`.
import { createHash } from 'node:crypto';
import type { Worker } from 'node:worker_threads';
import { withResolvers, type Resolvers } from '@grp/core/internal';

/** An incremental MD5 computation. */
export interface Md5 {
  /**
   * Hashes a block, and resolves with a buffer that holds the same bytes. Use only that buffer afterwards. The block's
   * `ArrayBuffer` may be transferred to another thread, so nothing else may share it.
   */
  update(block: Buffer): Promise<Buffer>;
  /** Returns the hash. Call it exactly once, even if the content is incomplete, because it frees the worker's state. */
  digest(): Promise<Buffer>;
}

/** Starts an MD5 computation on the calling thread. */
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

/**
 * The worker's source code. It is a string rather than a file, so that bundlers need no special configuration. The
 * worker replies to every message, in order: a block is hashed and sent back, and a message without a block returns the
 * digest.
 */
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
  /** One promise for each message that the worker has not answered yet, oldest first. */
  readonly waiting: Resolvers<Buffer>[];
}

/**
 * Computes MD5 hashes on one worker thread that all uploads share. Hashing large objects would otherwise take a quarter
 * of the main thread's time. Blocks are transferred to the worker and back without copying. The worker starts on first
 * use, and again on the next use if it has exited.
 */
export class Md5Thread {
  #running: Running | undefined;
  #count = 0;

  begin(): Md5 {
    let running: Running;
    try {
      this.#running ??= this.#start();
      running = this.#running;
    } catch {
      return md5Here(); // Node's permission model may forbid worker threads
    }
    const id = ++this.#count;
    const ask = (block?: Buffer): Promise<Buffer> => {
      const result = withResolvers<Buffer>();
      result.promise.catch(() => {}); // avoids an unhandled rejection if it fails before it is awaited
      // Fail if the worker has exited. A new worker could not continue this hash without the earlier blocks.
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
    worker.on('error', (error) => {
      cause = error;
    });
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
