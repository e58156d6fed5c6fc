// The web worker that runs the lab's simulations, so that a long run doesn't freeze the page. simulator.ts sends it
// requests. Each reply carries the id of its request, and either the result or the text of an error.
import { causeText } from '@grp/core/internal';
import {
  makeCatalogue,
  readRecordings,
  shrink,
  simulate,
  type WorkerResults,
  type WorkerRequest,
  type WorkerReply,
} from '../../src/lab/simulation.ts';

const catalogue = makeCatalogue();

async function handle(request: WorkerRequest): Promise<WorkerResults[keyof WorkerResults]> {
  switch (request.type) {
    case 'catalogue':
      return catalogue;
    case 'run':
      return simulate(catalogue, request.request, () => performance.now());
    case 'shrink':
      return shrink(request.request, request.checker);
    default:
      return readRecordings(request.files);
  }
}

addEventListener('message', (event: MessageEvent<{ readonly id: number; readonly request: WorkerRequest }>) => {
  const { id, request } = event.data;
  handle(request)
    .then(
      (answer): WorkerReply => ({ id, answer }),
      (cause: unknown): WorkerReply => ({ id, problem: causeText(cause) }),
    )
    .then((reply) => postMessage(reply))
    .catch(() => {});
});
