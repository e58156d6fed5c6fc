// The multiple-choice questions ("guesses") that the lessons about a group ask before they show their run. lessons.ts
// pairs each question with the scenario of the same name in scenarios.ts.
//
// In these lessons, each member of the group runs a "worker", whose colour is altered by every message ("change") that
// it delivers. The worker n1 is the first leader. The reader can choose the protocol ("level") and the seed, so the
// right option is not fixed: `answer` computes it from the report of the run.
import type { LabReport, WorkerReport } from './gms/levels/divergence.ts';

/** A multiple-choice question about how a run of a group ends. */
export interface GroupGuess {
  readonly question: string;
  readonly options: readonly string[];
  /** Returns the index of the option that is right for this run. */
  readonly answer: (report: LabReport) => number;
}

/** The question of each lesson, by the name of the lesson. */
export const groupGuesses: Readonly<Record<string, GroupGuess>> = {
  'gms1-calm': {
    question: 'Each change alters the colour of the worker that delivers it. How many colours are there in the end?',
    options: ['one', 'two', 'three or four'],
    answer: (report) => Math.max(0, Math.min(countColours(report), 3) - 1),
  },
  'gms1-crash': {
    question: 'After the crash, n2, n3 and n4 ask for more changes. How many of these are delivered?',
    options: ['all of them', 'some of them', 'none of them'],
    answer: fateOfRequests,
  },
  'gms2-crash': {
    question: 'Each message changes the colour of the process that delivers it. How do the living processes end?',
    options: ['every guarantee is kept', 'the colours differ', 'the colours are the same, but a guarantee is broken'],
    answer: (report) => (report.violations.length === 0 ? 0 : countColours(report) > 1 ? 1 : 2),
  },
  'gms3-request': {
    question: 'What becomes of the change that n3 has asked for?',
    options: ['it is delivered later', 'it is lost, and the group continues', 'it is lost, and the group stands still'],
    answer: fateOfRequests,
  },
  'gms3-loss': {
    question: 'What have the other members delivered in the end, compared with the leader?',
    options: [
      'the same messages',
      'at least one has skipped a message and continued',
      'at least one has stopped before a message',
    ],
    answer(report) {
      const [first = [], ...others] = deliveriesOf(report);
      if (others.some((list) => list.some((message, index) => message !== first[index]))) return 1;
      return others.some((list) => list.length < first.length) ? 2 : 0;
    },
  },
  'gms4-takeover': {
    question: 'Compare which messages the survivors have in the end. What is the worst that you find?',
    options: [
      'no difference',
      'one has only a part of what another has',
      'of two, each has a message that the other lacks',
    ],
    answer(report) {
      const lists = deliveriesOf(report);
      const pairs = lists.flatMap((one) => lists.map((other) => [one, other] as const));
      if (pairs.some(([one, other]) => hasMore(one, other) && hasMore(other, one))) return 2;
      return pairs.some(([one, other]) => hasMore(one, other)) ? 1 : 0;
    },
  },
  'gms4-join': {
    question: 'After the crash, the members ask for more changes. Who has them in the end?',
    options: ['n2, n3, n4 and the new n5', 'only some of these four', 'nobody'],
    answer(report) {
      const { length } = continuingWorkers(report);
      return length === survivorsOf(report).length ? 0 : length > 0 ? 1 : 2;
    },
  },
  'gms4-second-crash': {
    question: 'n3, n4 and n5 ask for one change each. How many of these three deliver any change?',
    options: ['none', 'one', 'two', 'all three'],
    answer: (report) => continuingWorkers(report).filter(({ node }) => ['n3', 'n4', 'n5'].includes(node)).length,
  },
  'gms4-suspicion': {
    question: 'The wrong report is long over. How many members believe that they lead?',
    options: ['none', 'one', 'two or more'],
    answer: (report) => Math.min(survivorsOf(report).filter(({ leads }) => leads).length, 2),
  },
  'gms4-last-words': {
    question: 'Does a process deliver a message before it crashes that no survivor ever delivers?',
    options: ['no, the survivors deliver all that it has delivered', 'yes, the message is lost with it'],
    answer({ workers, events }) {
      const crashed = new Set(workers.filter(({ state }) => state === 'crashed').map(({ node }) => node));
      const all = events.flatMap((event) => (event.type === 'mark' && event.mark === 'deliver' ? [event] : []));
      const survives = new Set(all.filter(({ lane }) => !crashed.has(lane)).map(({ label }) => label));
      return all.every(({ label }) => survives.has(label)) ? 0 : 1;
    },
  },
};

function survivorsOf({ workers }: LabReport): readonly WorkerReport[] {
  return workers.filter(({ state }) => state !== 'crashed');
}

/** Counts the different colours among the survivors. A worker without a view has not joined yet, and is left out. */
function countColours(report: LabReport): number {
  return new Set(survivorsOf(report).flatMap(({ view, colour }) => (view === undefined ? [] : [colour]))).size;
}

/** Returns the survivors that have more changes than n1, which means that they made progress after n1 crashed. */
function continuingWorkers(report: LabReport): readonly WorkerReport[] {
  return survivorsOf(report).filter(({ count }) => count > (report.workers[0]?.count ?? 0));
}

/**
 * Tells what became of the changes that the survivors requested, as the index of an option:
 * - 0: every survivor has delivered all of its own changes.
 * - 1: some changes were lost, but the group continued after n1 crashed.
 * - 2: some changes were lost, and no survivor got further than n1.
 */
function fateOfRequests(report: LabReport): number {
  return report.figures.lostOwn === 0 ? 0 : continuingWorkers(report).length > 0 ? 1 : 2;
}

/** Returns one list for each survivor, with the messages in the order in which it delivered them. */
function deliveriesOf(report: LabReport): readonly (readonly string[])[] {
  return survivorsOf(report).map(({ node }) =>
    report.events.flatMap((event) =>
      event.type === 'mark' && event.mark === 'deliver' && event.lane === node ? [event.label] : [],
    ),
  );
}

/** Whether the first list has a message that the second one lacks. */
function hasMore(one: readonly string[], other: readonly string[]): boolean {
  const known = new Set(other);
  return one.some((message) => !known.has(message));
}
