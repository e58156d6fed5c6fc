// The content of the lab's Raft course: a series of short runs of a cluster that starts with five servers. Each run
// stops at a question, and plays on once the reader has answered. Section numbers refer to the Raft paper (Ongaro,
// Ousterhout 2014).
//
// A run is determined by a seed and a "plan", the script of the writes and faults that happen in it. Each of these
// actions is a `Step` of the plan, which is not to be confused with a `CourseStep`, one question of the course.
//
// The texts name the servers that win elections, and the plans are timed to fit. All of this depends on the seed and on
// the simulator's exact behaviour, so a change to either can make a text wrong. test/course.test.ts checks the runs.
//
// Times are in ms of simulated time. Servers are named n1, n2, …, and writes are named w1, w2, ….
import type { Plan, Step } from '@grp/lab/internal';

/** One step of the course: a run that stops for a question. */
export interface CourseStep {
  readonly title: string;
  readonly seed: number;
  readonly plan: Plan;
  /** The time at which the run stops for the question. */
  readonly askAt: number;
  readonly question: string;
  readonly options: readonly string[];
  /** The index of the correct option. */
  readonly answer: number;
  /** What happens in this run and why. It is shown after the reader has answered. */
  readonly explanation: string;
}

/**
 * Returns a plan that starts with five servers (`founders`). The run ends `settleMs` after the last step. `delayMs` is
 * the range of network delays.
 */
function planOf(settleMs: number, steps: readonly Step[], delayMs: Plan['delayMs'] = [5, 15]): Plan {
  return { founders: 5, settleMs, delayMs, steps };
}

/** Makes a client send one write to `node`. Groups use the same type of step, hence the name `multicast`. */
function write(at: number, node: string): Step {
  return { type: 'multicast', at, node, count: 1, everyMs: 1 };
}

/** Makes the link between two servers lose all messages (`share` 1), or stop losing them (`share` 0). */
function loss(at: number, node: string, peer: string, share: 0 | 1): Step {
  return { type: 'link-loss', at, node, peer, share };
}

function partition(at: number, ...sides: readonly (readonly string[])[]): Step {
  return { type: 'partition', at, sides };
}

/** n3 and n1 are cut off from the majority. Both sides get a write, and then the network is repaired. */
const twoSides = planOf(150, [
  partition(400, ['n1', 'n3'], ['n2', 'n4', 'n5']),
  write(700, 'n3'),
  write(710, 'n5'),
  { type: 'heal', at: 850 },
]);

/** Reproduces figure 8 of the paper. Its servers S1 to S5 are n5, n1, n3, n4 and n2 here. */
const figure8 = planOf(
  450,
  [
    partition(400, ['n1', 'n5'], ['n2', 'n3', 'n4']),
    write(405, 'n5'),
    { type: 'crash', at: 440, node: 'n5' },
    // n2 wins the election, but its entry reaches nobody.
    loss(585, 'n2', 'n3', 1),
    loss(585, 'n2', 'n4', 1),
    { type: 'crash', at: 605, node: 'n2' },
    { type: 'heal', at: 615 },
    { type: 'restart', at: 615, node: 'n5' },
    // n5 leads again and sends w1 to n3. The entry of its new term does not reach n3.
    loss(923, 'n5', 'n1', 1),
    loss(923, 'n5', 'n4', 1),
    loss(1_006, 'n5', 'n3', 1),
    loss(1_006, 'n5', 'n1', 0),
    // n2 returns, wins the election, and overwrites w1, although a majority had it.
    { type: 'crash', at: 1_276, node: 'n5' },
    { type: 'restart', at: 1_276, node: 'n2' },
    loss(1_276, 'n2', 'n3', 0),
    loss(1_276, 'n2', 'n4', 0),
  ],
  [20, 30], // The range of network delays.
);

/** The steps, in the order in which they are taught. */
export const course: readonly CourseStep[] = [
  {
    title: 'Election',
    seed: 3,
    plan: planOf(300, []),
    askAt: 100,
    question: 'Five servers have started, and none of them leads. Look at their timers. Which server will lead?',
    options: [
      'n1, because its name comes first',
      'n3, because its timer ends first',
      'none, until somebody chooses one',
    ],
    answer: 1,
    explanation:
      'The election timeout of each server is random. That of n3 ends first. n3 begins term 1, votes for itself and asks the others for their votes. All four vote for it, and three votes of five are enough (§5.2).',
  },
  {
    title: 'Split vote',
    seed: 13,
    plan: planOf(450, [], [20, 30]),
    askAt: 185,
    question: 'Messages are slow here, and four servers have begun an election in term 1. Who wins term 1?',
    options: ['the server that asked first', 'the server with the highest name', 'nobody'],
    answer: 2,
    explanation:
      'A server has only one vote in a term, and each of the four has voted for itself. Only n1 can still vote for another server, so nobody gets three votes, and term 1 has no leader. The timeouts are random again, so n2 is the first to begin term 2, and it wins (§5.2).',
  },
  {
    title: 'Replication',
    seed: 3,
    plan: planOf(150, [
      { type: 'crash', at: 300, node: 'n5' },
      write(400, 'n3'),
      { type: 'restart', at: 480, node: 'n5' },
    ]),
    askAt: 399,
    question: 'n5 is stopped, and a client sends the write w1 to the leader n3. What happens?',
    options: [
      'w1 waits until n5 is back',
      'w1 is committed without n5, and n5 gets it later',
      'w1 is committed without n5, and n5 never gets it',
    ],
    answer: 1,
    explanation:
      'n3 appends w1 to its log and sends it to the others. A majority has it on disk soon, so n3 commits it without n5. When n5 starts again, n3 finds out what n5 is missing and sends it (§5.3).',
  },
  {
    title: 'Commit',
    seed: 3,
    plan: planOf(120, [
      partition(400, ['n1', 'n3'], ['n2'], ['n4'], ['n5']),
      write(410, 'n3'),
      { type: 'heal', at: 500 },
    ]),
    askAt: 450,
    question: 'The leader n3 can reach only n1. Both have w1 in their logs. Is w1 committed?',
    options: ['yes, because the leader has it', 'yes, because there are two replicas', 'no'],
    answer: 2,
    explanation:
      'An entry is committed when a majority has it on disk, and two of five are no majority. The client gets no confirmation yet. After the network is repaired, the others get w1, and n3 commits it (§5.3).',
  },
  {
    title: 'The leader stops before the commit',
    seed: 3,
    plan: planOf(200, [
      partition(400, ['n3'], ['n1', 'n2', 'n4', 'n5']),
      write(410, 'n3'),
      { type: 'crash', at: 450, node: 'n3' },
      { type: 'heal', at: 460 },
      { type: 'restart', at: 700, node: 'n3' },
    ]),
    askAt: 455,
    question: 'The leader n3 has stopped, and only n3 has w1. n3 will start again later. What happens to w1?',
    options: ['n3 sends it to the others', 'n3 removes it from its log', 'n3 keeps it, and the others do not have it'],
    answer: 1,
    explanation:
      'n5 is elected in the meantime, and puts another entry in the place of w1. When n3 is back, it follows n5, and its log must become equal to that of n5. So w1 is lost. That is correct: no client got a confirmation for it (§5.3).',
  },
  {
    title: 'The leader stops after the commit',
    seed: 3,
    plan: planOf(330, [
      { type: 'cut', at: 400, node: 'n3', peer: 'n4' },
      { type: 'cut', at: 400, node: 'n3', peer: 'n5' },
      write(410, 'n3'),
      { type: 'crash', at: 445, node: 'n3' },
    ]),
    askAt: 500,
    question:
      'n1, n2 and n3 had w1, so it was committed. Now n3 has stopped. n4 and n5 do not have w1, and the timer of n5 ends first. Can n5 become leader?',
    options: ['yes, because its timer ends first', 'yes, but only until n3 is back', 'no'],
    answer: 2,
    explanation:
      'n5 asks for votes, but n1 and n2 refuse: their logs are more up-to-date. Each majority contains a server with w1, so no server without w1 can win. n1 is elected later and sends w1 to n4 and n5. A committed entry is never lost (§5.4.1).',
  },
  {
    title: 'Two leaders',
    seed: 3,
    plan: twoSides,
    askAt: 699,
    question:
      'The network is cut. n3 still leads n1 in term 1, and n5 leads n2 and n4 in term 3. Now n3 gets the write w1, and n5 gets the write w2. Which one is committed?',
    options: ['both', 'w1, because n3 was the leader first', 'w2'],
    answer: 2,
    explanation:
      'Two servers can believe that they lead, but never in the same term. Only n5 reaches a majority, so only w2 is committed. n3 cannot commit anything, and so the two leaders do no harm (§5.2, §5.3).',
  },
  {
    title: 'A log is overwritten',
    seed: 3,
    plan: twoSides,
    askAt: 845,
    question:
      'This is the same run, a little later. n1 and n3 have w1 in their logs, and the other three have w2. Now the network is repaired. Which log remains?',
    options: ['that of n5', 'that of n3', 'both, one after the other'],
    answer: 0,
    explanation:
      'n3 learns of term 3 and becomes a follower. Followers remove all entries that conflict with the log of the leader and take its entries instead. So n1 and n3 remove w1 and get w2 (§5.1, §5.3).',
  },
  {
    title: 'Figure 8: a majority is not always enough',
    seed: 5,
    plan: figure8,
    askAt: 1_150,
    question:
      'w1 is an entry of term 1. n5 leads in term 4 and has sent it to n3, so that n1, n3 and n5 have it: a majority. Now n5 stops, and n2 starts again. Can w1 still be lost?',
    options: ['yes', 'no, because a majority has it', 'no, because n2 was stopped'],
    answer: 0,
    explanation:
      'The last entry of n2 is of term 2, which is later than term 1. So n3 and n4 may vote for n2, and n2 replaces w1. That is why a leader counts replicas only for entries of its own term: n5 had not committed w1 (§5.4.2, figure 8). The rule "old-terms" of the playground breaks this on purpose.',
  },
  {
    title: 'One more server',
    seed: 3,
    plan: planOf(100, [
      { type: 'join', at: 400, node: 'n6', contact: 'n3' },
      partition(600, ['n1', 'n2', 'n3'], ['n4', 'n5', 'n6']),
      write(610, 'n3'),
      { type: 'heal', at: 720 },
    ]),
    askAt: 700,
    question:
      'n6 got the log first, and then a vote. Now the network is cut, and n1, n2 and n3 have w1. Is w1 committed?',
    options: ['yes, three servers are a majority', 'no, it needs four servers now', 'no, it needs all six servers'],
    answer: 1,
    explanation:
      'The members of the group are an entry in the log, too. Since n6 has a vote, a majority is four of six. After the network is repaired, the others get w1, and n3 commits it. Six servers survive no more failures than five (§6).',
  },
];

const namePattern = /^course-(\d{1,2})$/;

/**
 * Returns the index of the step with this name in a URL, such as 0 for `course-1`. Undefined if there is no such step.
 */
export function stepOfName(name: string): number | undefined {
  const number = Number(namePattern.exec(name)?.[1] ?? 0);
  return number >= 1 && number <= course.length ? number - 1 : undefined;
}

/** The inverse of `stepOfName`. */
export function nameOfStep(index: number): string {
  return `course-${index + 1}`;
}
