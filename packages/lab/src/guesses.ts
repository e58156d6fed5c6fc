// What each lesson about a group asks before its run. The right option is read from the run, so it holds for every level and seed.
import type { LabReport, WorkerReport } from './gms/levels/divergence.ts';

/** A question about the end of a run of a group. */
export interface GroupGuess {
  readonly question: string;
  readonly options: readonly string[];
  /** Which option is right, from 0. */
  readonly answer: (report: LabReport) => number;
}

/** By the name of the lesson. */
export const groupGuesses: Readonly<Record<string, GroupGuess>> = {
  'gms1-calm': {
    question: 'Each change alters the colour of the worker that delivers it. How many colours are there in the end?',
    options: ['one', 'two', 'three or four'],
    answer: (report) => Math.max(0, Math.min(coloursOf(report), 3) - 1),
  },
  'gms1-crash': {
    question: 'After the crash, n2, n3 and n4 ask for more changes. How many of these are delivered?',
    options: ['all of them', 'some of them', 'none of them'],
    answer: fateOfRequests,
  },
  'gms2-crash': {
    question: 'Each message changes the colour of the process that delivers it. How do the living processes end?',
    options: ['every guarantee is kept', 'the colours differ', 'the colours are the same, but a guarantee is broken'],
    answer: (report) => (report.violations.length === 0 ? 0 : coloursOf(report) > 1 ? 1 : 2),
  },
  'gms3-request': {
    question: 'What becomes of the change that n3 has asked for?',
    options: ['it is delivered later', 'it is lost, and the group continues', 'it is lost, and the group stands still'],
    answer: fateOfRequests,
  },
  'gms3-loss': {
    question: 'What have the other members delivered in the end, compared with the leader?',
    options: ['the same messages', 'one has skipped a message and continued', 'one has stopped before a message'],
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
    question: 'After the crash, the members ask for more changes. Who delivers them?',
    options: ['n2, n3, n4 and the new n5', 'only some of these four', 'nobody'],
    answer(report) {
      const { length } = continuing(report);
      return length === livingOf(report).length ? 0 : length > 0 ? 1 : 2;
    },
  },
  'gms4-second-crash': {
    question: 'n3, n4 and n5 ask for one change each. How many of these three deliver any change?',
    options: ['none', 'one', 'two', 'all three'],
    answer: (report) => continuing(report).filter(({ node }) => ['n3', 'n4', 'n5'].includes(node)).length,
  },
  'gms4-suspicion': {
    question: 'The wrong report is long over. How many members believe that they lead?',
    options: ['none', 'one', 'two or more'],
    answer: (report) => Math.min(livingOf(report).filter(({ leads }) => leads).length, 2),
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

function livingOf({ workers }: LabReport): readonly WorkerReport[] {
  return workers.filter(({ state }) => state !== 'crashed');
}

/** How many colours the living members show. */
function coloursOf(report: LabReport): number {
  return new Set(livingOf(report).flatMap(({ view, colour }) => (view === undefined ? [] : [colour]))).size;
}

/** The living workers that have more changes than the first leader. */
function continuing(report: LabReport): readonly WorkerReport[] {
  return livingOf(report).filter(({ count }) => count > (report.workers[0]?.count ?? 0));
}

/** 0: the living get all that they ask for; 1: some of it; 2: nothing after the first leader's end. */
function fateOfRequests(report: LabReport): number {
  return report.figures.lostOwn === 0 ? 0 : continuing(report).length > 0 ? 1 : 2;
}

/** For each living worker, the messages in the order of its deliveries. */
function deliveriesOf(report: LabReport): readonly (readonly string[])[] {
  return livingOf(report).map(({ node }) =>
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
