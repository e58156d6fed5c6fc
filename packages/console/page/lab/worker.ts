import { causeText } from '@grp/core';
import {
  makeCatalogue,
  readRecordings,
  shrink,
  simulate,
  type WorkerAnswers,
  type WorkerQuestion,
  type WorkerReply,
} from '../../src/lab/simulation.ts';

const catalogue = makeCatalogue();

async function answer(question: WorkerQuestion): Promise<WorkerAnswers[keyof WorkerAnswers]> {
  switch (question.type) {
    case 'catalogue':
      return catalogue;
    case 'run':
      return simulate(catalogue, question.request, () => performance.now());
    case 'shrink':
      return shrink(question.request, question.checker);
    default:
      return readRecordings(question.files);
  }
}

// The simulator runs beside the page, so that a long run does not stop it.
addEventListener('message', (event: MessageEvent<{ readonly id: number; readonly question: WorkerQuestion }>) => {
  const { id, question } = event.data;
  answer(question)
    .then(
      (given): WorkerReply => ({ id, answer: given }),
      (cause: unknown): WorkerReply => ({ id, problem: causeText(cause) }),
    )
    .then((reply) => postMessage(reply))
    .catch(() => {});
});
