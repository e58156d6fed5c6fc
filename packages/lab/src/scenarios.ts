// The scripts of the lessons about a multicast group, which `grp lab run` plays. (The scenarios of `grp sim run` are in
// protocols.ts.)
//
// Each member of the group runs a "worker", whose colour is altered by every message ("change") that it delivers, so
// members that disagree show different colours. A scenario can run under five protocols, called "levels" (gms/levels/).
// gms1 to gms4 are textbook protocols, each of which fixes a weakness of the previous one, and `full` is grp's real
// protocol. The members are named n1, n2 and so on, and n1 is the first leader.
//
// The leader numbers the changes and sends each to the other members, one after another. A "view" is the list of the
// current members. A scenario's `plan` is a list of steps, each of which happens `at` a time in virtual ms. A "checker"
// verifies one property of the run, such as "validity" (a surviving member delivers its own messages) or "virtual
// synchrony" (members that move on to the same view have delivered the same messages).
//
// Most scenarios time a fault so that it exposes the weakness of one level. `expect` lists the checkers that then fail,
// and holds only for the given seed and times. A new scenario also needs a question in guesses.ts and a title in
// topics.ts.
import type { Plan, Step } from './engine/plan.ts';

/** A lesson about a multicast group: a plan of multicasts and faults, and the checks that each level fails in it. */
export interface LabScenario {
  readonly name: string;
  /** The protocol (a key of `levels`) that the lesson is about, and that runs unless another is chosen. */
  readonly level: string;
  /** The seed for which `expect` holds exactly. */
  readonly seed: number;
  /** A question for the reader to think about before the run. */
  readonly question: string;
  /** The answer to `question`. */
  readonly explanation: string;
  readonly plan: Plan;
  /** For each level, the names of the checkers that fail. The list is empty if the level handles the plan correctly. */
  readonly expect: Readonly<Record<string, readonly string[]>>;
}

/** The range from which the delay of each link is drawn. */
const delayMs = [2, 8] as const;
/** How long a run continues after its last step. */
const settleMs = 2_000;

function multicast(at: number, node: string, count: number, everyMs: number): Step {
  return { type: 'multicast', at, node, count, everyMs };
}

/** Returns steps in which each of these nodes multicasts `count` changes, `everyMs` apart. */
function multicastFromEach(at: number, nodes: readonly string[], count: number, everyMs: number): readonly Step[] {
  return nodes.map((node) => multicast(at, node, count, everyMs));
}

/** Returns a plan for a group that starts with `founders` members. */
function planOf(founders: number, ...steps: readonly Step[]): Plan {
  return { founders, settleMs, delayMs, steps };
}

// Common values for `expect`.

/** No checker fails under any level. */
const noneFails = { gms1: [], gms2: [], gms3: [], gms4: [], full: [] };
/** The checkers that fail if the group stops delivering messages. */
const stuck = ['validity', 'liveness after faults stop'];
/** The checkers that fail if a message is lost, but later messages from the same sender are delivered. */
const lost = ['validity', 'FIFO order', 'liveness after faults stop'];
/** The checkers that fail if members deliver different messages, and some messages never reach every member. */
const torn = ['validity', 'virtual synchrony', 'FIFO order', 'causal order', 'liveness after faults stop'];

const allFour = ['n1', 'n2', 'n3', 'n4'];
const allButLeader = ['n2', 'n3', 'n4'];

/**
 * The lessons of `grp lab run` that are about a multicast group, in the order in which they are taught. Each name
 * begins with the scenario's `level`, which is the highest level that fails in it, if any does.
 */
export const labScenarios: readonly LabScenario[] = [
  {
    name: 'gms1-calm',
    level: 'gms1',
    seed: 1,
    question:
      'Four workers ask for changes at the same time. The same changes in another order give another colour. Who decides the order, and what does that cost?',
    explanation:
      'The leader n1 decides. All workers send their requests to it, and it sends each change to all members, so one change needs n messages. Links keep the order of messages, so all workers deliver the changes in the order of n1. No level fails while no process crashes and no message is lost.',
    plan: planOf(4, ...multicastFromEach(0, allFour, 3, 30)),
    expect: noneFails,
  },
  {
    name: 'gms1-crash',
    level: 'gms1',
    seed: 1,
    question: 'The leader dies while no message is on its way. What do the others need to continue?',
    explanation:
      'Under gms1 no change is delivered any more, because all requests go to a crashed process. From gms2 on, the next member in the list becomes leader. The members need no vote for this, because all have the same list and a failure detector that is never wrong.',
    plan: planOf(
      4,
      ...multicastFromEach(0, allFour, 1, 30),
      { type: 'crash', at: 100, node: 'n1' },
      ...multicastFromEach(200, allButLeader, 2, 30),
    ),
    expect: { ...noneFails, gms1: stuck },
  },
  {
    name: 'gms2-crash',
    level: 'gms2',
    seed: 1,
    question:
      'The leader dies in the middle of a multicast: it has sent the message to n2, but not to n3 and n4. Do these three deliver the same messages in the end?',
    explanation:
      'Under gms2, n2 shows another colour than n3 and n4 from now on. The new leader n2 has the message but does not repeat messages of the old leader. From gms3 on, each member keeps the last message, and the new leader sends it again; members recognise by its number whether they have it already. The default protocol first finds out which messages any survivor has, and sends them to all survivors before the new view.',
    plan: planOf(
      4,
      multicast(0, 'n1', 3, 30),
      // A multicast takes three sends, so the seventh send takes the third change to n2 alone.
      { type: 'crash-after-sends', at: 0, node: 'n1', sends: 7 },
      ...multicastFromEach(200, allButLeader, 1, 30),
    ),
    expect: {
      ...noneFails,
      gms1: ['validity', 'virtual synchrony', 'liveness after faults stop'],
      gms2: ['virtual synchrony', 'causal order'],
    },
  },
  {
    name: 'gms3-request',
    level: 'gms3',
    seed: 1,
    question:
      'n3 asks for a change, and the leader dies while the request is on its way. Which process still knows about the request?',
    explanation:
      "Only n3 knows, and under gms2 and gms3 it does not repeat the request. So the change is lost although its sender still runs. A sender must keep a message until it has delivered it itself, and send it again to the new leader in the right order. The leader must recognise messages that have a number already. gms4 and the default protocol do this by the sender and the sender's own count.",
    plan: planOf(
      4,
      multicast(0, 'n3', 1, 30),
      multicast(100, 'n3', 1, 1),
      // A link takes at least 2 ms, so the request that n3 sends between 100 and 101 ms is still in flight.
      { type: 'crash', at: 101.5, node: 'n1' },
      ...multicastFromEach(200, allButLeader, 1, 30),
    ),
    expect: { ...noneFails, gms1: stuck, gms2: lost, gms3: lost },
  },
  {
    name: 'gms3-loss',
    level: 'gms3',
    seed: 4,
    question:
      'One message in a hundred is lost, and no process crashes. What happens to a member that misses one number?',
    explanation:
      'Under gms2 the member continues without the change, and its colour stays wrong. Under gms3 it waits for the missing number and keeps an old colour, because nobody sends the message again. Under gms4 members acknowledge numbers, and the leader repeats messages that were not acknowledged.',
    plan: planOf(4, { type: 'loss', at: 0, share: 0.01 }, ...multicastFromEach(0, allFour, 15, 20)),
    expect: {
      ...noneFails,
      gms1: torn,
      gms2: torn,
      gms3: ['validity', 'virtual synchrony', 'liveness after faults stop'],
    },
  },
  {
    name: 'gms4-takeover',
    level: 'gms4',
    seed: 3,
    question:
      'Messages are lost, and the leader dies before it has repeated them. Is it enough that the new leader sends the last message again?',
    explanation:
      'No. The missing message may be older than the last one. The new leader itself may miss a message, and then it uses the same number a second time. Each member must keep a message until all members are known to have it (until the message is stable). Before a new view, the survivors must exchange the messages that they have.',
    plan: planOf(
      4,
      { type: 'loss', at: 0, share: 0.25 },
      multicast(0, 'n1', 4, 10),
      { type: 'loss', at: 45, share: 0 },
      { type: 'crash', at: 60, node: 'n1' },
      ...multicastFromEach(200, allButLeader, 1, 30),
    ),
    expect: {
      ...noneFails,
      gms1: torn,
      gms2: ['virtual synchrony', 'FIFO order', 'causal order'],
      gms3: stuck,
      gms4: [
        'validity',
        'virtual synchrony',
        'total order',
        'FIFO order',
        'causal order',
        'state-transfer cut',
        'liveness after faults stop',
      ],
    },
  },
  {
    name: 'gms4-join',
    level: 'gms4',
    seed: 1,
    question:
      'The leader dies in the middle of the multicast that announces a new member. So the last message is a view. What happens when the new leader sends this view again?',
    explanation:
      'The view says that n1 leads, but the others already follow n2. n4 has not received it before, so it rejects the view and waits for its number forever, although the new leader works. gms2 has no numbers, so it does not fail here. The members must agree on a view and on the messages before it; a leader must not simply repeat an old view.',
    plan: planOf(
      4,
      ...multicastFromEach(0, allFour, 1, 20),
      { type: 'crash-after-sends', at: 90, node: 'n1', sends: 1 },
      { type: 'join', at: 100, node: 'n5', contact: 'n3' },
      ...multicastFromEach(250, [...allButLeader, 'n5'], 1, 30),
    ),
    expect: { ...noneFails, gms1: stuck, gms3: stuck, gms4: stuck },
  },
  {
    name: 'gms4-second-crash',
    level: 'gms4',
    seed: 2,
    question:
      'The new leader dies, too, in the middle of the multicast of its first view. No process joins. Is it enough to hold one election after the other?',
    explanation:
      'No. As in gms4-join, the last message that n3 has is a view of a crashed leader. n3 sends it again, and n4 and n5 wait forever for a view that they can accept. A new leader must find out what the last one had proposed, and then complete that proposal or replace it with one of its own.',
    plan: planOf(
      5,
      { type: 'crash', at: 50, node: 'n1' },
      { type: 'crash-after-sends', at: 0, node: 'n2', sends: 1 },
      ...multicastFromEach(250, ['n3', 'n4', 'n5'], 1, 30),
    ),
    expect: { ...noneFails, gms1: stuck, gms3: stuck, gms4: stuck },
  },
  {
    name: 'gms4-suspicion',
    level: 'gms4',
    seed: 1,
    question:
      'No process crashes, but the failure detector of n2 wrongly reports n1 as down for 0.2 seconds. How many leaders are there now?',
    explanation:
      'There are two leaders, and both use the same numbers. Each member delivers the first message that it receives under a number and takes the second one for a repetition. (gms1 ignores failure detectors, so it does not fail here.) No failure detector in a network is always right. So each message must name its view, a new view needs a majority of the last one, and a member that was excluded by mistake must notice this and return with the state of the others.',
    plan: planOf(
      4,
      ...multicastFromEach(0, allFour, 5, 30),
      { type: 'suspect', at: 60, node: 'n1', by: ['n2'], lastsMs: 200 },
      ...multicastFromEach(600, allFour, 1, 30),
    ),
    expect: {
      ...noneFails,
      gms2: ['virtual synchrony', 'causal order', 'liveness after faults stop'],
      gms3: torn,
      gms4: torn,
    },
  },
  {
    name: 'gms4-last-words',
    level: 'gms4',
    seed: 1,
    question:
      'n2 delivers a message and dies, and no survivor has the message. The survivors agree with each other. Is anything wrong?',
    explanation:
      'The delivery level "agreed" allows this, because it gives guarantees only about members that survive. But n2 may have acted on the message, for example opened a door. The level "safe" (uniform agreement) includes crashed members: a member delivers a message only when all members of the view are known to have it. This takes a second round of messages, which gms1 to gms4 do not have.',
    plan: {
      founders: 4,
      settleMs,
      delayMs,
      delivery: 'safe',
      steps: [
        multicast(0, 'n1', 2, 30),
        // The fourth send takes the second change to n2 alone, which then crashes too.
        { type: 'crash-after-sends', at: 0, node: 'n1', sends: 4 },
        { type: 'crash', at: 62, node: 'n2' },
        ...multicastFromEach(250, ['n3', 'n4'], 1, 30),
      ],
    },
    expect: {
      ...noneFails,
      gms1: ['validity', 'uniform agreement', 'liveness after faults stop'],
      gms2: ['uniform agreement'],
      gms3: ['uniform agreement'],
      gms4: ['uniform agreement'],
    },
  },
];
