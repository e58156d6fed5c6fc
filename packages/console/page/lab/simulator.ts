import type { WorkerResults, WorkerRequest, WorkerReply } from '../../src/lab/simulation.ts';

/**
 * Sends a request to the simulator, which runs in a worker.
 * @throws Error with what went wrong there
 */
export type Simulator = <Type extends WorkerRequest['type']>(
  request: Extract<WorkerRequest, { readonly type: Type }>,
) => Promise<WorkerResults[Type]>;

/** Starts the worker. */
export function createSimulator(): Simulator {
  const worker = new Worker(new URL('./worker.ts', import.meta.url), { type: 'module' });
  const waiting = new Map<number, PromiseWithResolvers<unknown>>();
  let lastId = 0;
  worker.addEventListener('message', ({ data: { id, answer, problem } }: MessageEvent<WorkerReply>) => {
    const asked = waiting.get(id);
    waiting.delete(id);
    if (problem === undefined) asked?.resolve(answer);
    else asked?.reject(new Error(problem));
  });
  // The worker catches the errors of its runs, so this one means that its script has not arrived whole.
  const failed = new Promise<never>((_resolve, reject) => {
    worker.addEventListener('error', () => reject(new Error('The server has not sent the script of the simulator.')));
  });
  return <Type extends WorkerRequest['type']>(request: Extract<WorkerRequest, { readonly type: Type }>) => {
    const id = ++lastId;
    const asked = Promise.withResolvers<unknown>();
    waiting.set(id, asked);
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- that is for windows
    worker.postMessage({ id, request });
    return Promise.race([asked.promise, failed]) as Promise<WorkerResults[Type]>;
  };
}
