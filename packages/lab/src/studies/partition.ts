// The study `partition` of `grp lab`, which shows how three protocols cope with the same network partition. A study is
// a lesson that runs the same events under several variants (see `LabStudy` in engine/study.ts).
//
// Five nodes are split into a minority (`few`) and a majority (`many`), and are later reconnected. Each variant has its
// own function:
// - `listSplit` runs SWIM membership. Both sides continue, and each drops the other from its member lists.
// - `groupSplit` runs a multicast group (gms). Only the majority keeps delivering messages.
// - `logSplit` runs a Raft log. Only the majority can commit writes.
//
// The `plan` that these functions receive holds any faults that the user has added. Each function returns "facts",
// which are labelled results for the user to read, and a trace for the space-time diagram. A `tap` records that trace:
// the messages, and "marks" for other events. A `trouble` mark announces a fault, such as the partition.
import { runLevel } from '../gms/levels/index.ts';
import type { Plan, Step } from '../engine/plan.ts';
import { writeOf } from '../raft/client.ts';
import { awaitElection, settleStory } from '../raft/story.ts';
import { watchRaft } from '../raft/watch.ts';
import { lastingFault } from '../engine/progress.ts';
import { addFaults, sinceStart, storyPlan } from '../engine/story.ts';
import { factOf, firstMark, type LabStudy, type StudyReport } from '../engine/study.ts';
import { WatchedSwim } from '../swim/watch.ts';

const few = ['n1', 'n2'];
const many = ['n3', 'n4', 'n5'];
/** How long the partition lasts in the variants swim and raft. The variant gms uses `cutAt` and `healAt` instead. */
const splitMs = 20_000;
/** The base delay of a link. A `link-delay` step in the user's plan adds to it. */
const linkMs = { minMs: 1, maxMs: 5 };

/** Which side of a partition continues in a membership list, in a multicast group and in a replicated log? */
export const partitionStudy: LabStudy = {
  name: 'partition',
  question:
    'Five nodes are connected by a cable. It is pulled out between {n1, n2} and {n3, n4, n5}, and put back after 20 s. Which side continues: in a membership list (swim), in a group with views (gms), in a replicated log (raft)? What do n1 and n2 have afterwards?',
  explanation:
    'With swim, both sides continue. Each list drops the members on the other side, and the lists may differ for a while. Members keep asking for those that they dropped, so both sides find each other within seconds of the repair. gms and raft guarantee the same order of messages to all, so only the side with a majority continues. n1 and n2 of the group are blocked, report this, and later receive the state of the others. n1 and n2 of the log elect no leader, accept no writes, and later copy what they missed. The message that n1 sent just after the cut is delivered to all after the repair; a little later it would have been refused. No confirmed write is lost, because n1 and n2 confirm none.',
  guess: {
    question: 'Which side continues while the network is split?',
    options: ['both', 'the greater one', 'neither'],
    answer: (report) => {
      // Only gms and raft report what the minority achieved. Without that fact, the variant is swim.
      const minorityCount = factOf(report, 'delivered by n1') || factOf(report, 'writes confirmed by n1 and n2');
      // The result is an index into `options`.
      return minorityCount === '' ? 0 : minorityCount === '0' ? 1 : 2;
    },
    // The diagram gives the answer away with the first reaction to the partition.
    toldAt(report) {
      const cut = firstMark(report, ({ mark }) => mark === 'trouble');
      return firstMark(report, ({ at, mark }) => at > cut && mark !== 'trouble' && mark !== 'send');
    },
  },
  seed: 1,
  variant: 'swim',
  variants: {
    swim: 'a membership list',
    gms: 'a group with views',
    raft: 'a replicated log',
  },
  // The checks that should fail in each variant.
  expect: { swim: [], gms: [], raft: [] },
  sound: ['swim', 'gms', 'raft'],
  // The kinds of messages that the diagram leaves out.
  hidden: ['ack', 'nack', 'ping', 'relay-ping', 'heartbeat', 'alive', 'suspect', 'dead', 'link', 'vote', 'other'],
  // A "story" is scripted in code, so its plan is empty until the user adds faults.
  plan: storyPlan,
  isStory: true,
  run: (variant, seed, plan = storyPlan) =>
    variant === 'gms' ? groupSplit(seed, plan) : variant === 'raft' ? logSplit(seed, plan) : listSplit(seed, plan),
};

function listSplit(seed: number, plan: Plan): StudyReport {
  const swim = new WatchedSwim({ seed, nodeCount: few.length + many.length });
  const { world, tap } = swim;
  swim.converge(30_000);
  world.runFor(5_000);

  const startsAt = world.now;
  const lastFaultAt = addFaults(plan, { world, tap, delay: () => linkMs });
  tap.trouble('the cable is pulled');
  world.network.partition(few, many);
  world.runFor(splitMs);
  const minorityList = swim.listOf('n1');
  const majorityList = swim.listOf('n3');

  tap.trouble('the cable is back');
  world.network.heal();
  const tookMs = swim.converge(20_000);
  world.runFor(500);
  // A fault that the user has added after the repair needs its own time to settle.
  const isLate = lastFaultAt > startsAt + splitMs;
  if (isLate) world.runFor(Math.max(0, lastFaultAt + 500 - world.now));
  const hasConverged = (isLate ? swim.converge(20_000) : tookMs) < 20_000;
  const unchecked = lastingFault(world, plan.steps);
  return {
    variant: 'swim',
    seed,
    traceHash: world.traceHash(),
    violations:
      hasConverged || unchecked !== undefined
        ? []
        : [{ checker: 'agreement', message: 'the lists did not become one again' }],
    unchecked,
    facts: [
      { what: 'living in the list of n1, while cut', value: minorityList },
      { what: 'living in the list of n3, while cut', value: majorityList },
      { what: 'living in the list of n1, at the end', value: swim.listOf('n1') },
      { what: 'one list again after', value: tookMs < 20_000 ? `${(tookMs / 1_000).toFixed(1)} s` : 'more than 20 s' },
    ],
    trace: tap.trace(`partition, swim, seed ${seed}`, startsAt),
  };
}

/** When the partition of the variant gms begins and ends, in ms since the start of its plan. */
const cutAt = 300;
const healAt = 3_300;

/** Builds the steps of the variant gms. */
function groupPlan(): Plan {
  const say = (at: number, node: string): Step => ({ type: 'multicast', at, node, count: 3, everyMs: 300 });
  const steps: readonly Step[] = [
    say(0, 'n3'),
    { type: 'partition', at: cutAt, sides: [few, many] },
    // n1 hasn't noticed the partition yet, so it accepts these messages. A later send would fail with GMS_NO_QUORUM.
    { type: 'multicast', at: cutAt + 20, node: 'n1', count: 3, everyMs: 50 },
    say(cutAt + 1_200, 'n3'),
    { type: 'heal', at: healAt },
    say(healAt + 1_500, 'n4'),
  ];
  return { founders: few.length + many.length, settleMs: 4_000, delayMs: [2, 8], steps };
}

async function groupSplit(seed: number, { steps }: Plan): Promise<StudyReport> {
  const script = groupPlan();
  const plan = { ...script, steps: [...script.steps, ...steps] };
  // The level `full` is grp's real protocol, as opposed to the textbook protocols gms1 to gms4. Each member
  // runs a "worker", whose colour changes with every delivery, so equal colours show that two members agree.
  const { events, workers, figures, traceHash, violations, unchecked } = await runLevel(plan, 'full', seed);
  // Counts a node's deliveries during the partition. Skips the first second, in which the group is still reacting.
  const delivered = (lane: string): number => {
    const marks = events.filter((event) => event.type === 'mark' && event.mark === 'deliver' && event.lane === lane);
    return marks.filter(({ at }) => at > cutAt + 1_000 && at < healAt).length;
  };
  const [n1, n3] = ['n1', 'n3'].map((name) => workers.find(({ node }) => node === name));
  const title = `partition, gms, seed ${seed}`;
  return {
    variant: 'gms',
    seed,
    traceHash,
    violations,
    unchecked,
    facts: [
      { what: 'delivered by n1 while cut', value: String(delivered('n1')) },
      { what: 'delivered by n3 while cut', value: String(delivered('n3')) },
      { what: 'members of the last view', value: n3?.view?.members.join(' ') ?? 'none' },
      { what: 'colours of n1 and n3 at the end', value: `${n1?.colour ?? '?'} ${n3?.colour ?? '?'}` },
      { what: 'own messages of n1 never delivered', value: String(figures.lostOwn) },
    ],
    trace: { title, origin: 'simulation', lanes: [...few, ...many], events, operations: [], omittedCount: 0 },
  };
}

function logSplit(seed: number, plan: Plan): StudyReport {
  // n1 has the highest priority, so that the partition leaves the leader in the minority.
  const priorities = { n1: 5, n2: 4, n3: 3, n4: 2, n5: 1 };
  const { run, tap, leaders } = watchRaft({
    seed,
    nodeCount: 5,
    clientCount: 0,
    priorities,
    onExecuted: (name, value) => tap.mark(name, 'deliver', value),
  });
  const { world } = run;
  run.until(() => run.leader() === 'n1', 30_000, 'the election of n1');
  world.runFor(3_000);
  const startsAt = world.now;
  const lastFaultAt = addFaults(plan, { world, tap, delay: () => linkMs, crash: (name) => run.crash(name, 'host') });
  // How many writes each side has confirmed during the partition.
  const accepted = { few: 0, many: 0 };
  // Proposes a write at a server. `name` is empty if the majority has failed to elect a leader.
  const write = (name: string, side: 'few' | 'many', value: string): void => {
    if (name === '' || world.state(name) === 'crashed') return;
    tap.mark(name, 'send', value);
    world.node(name).replica.propose(writeOf('colour', value), ({ type }) => {
      if (type === 'done' && world.now < healsAt) accepted[side]++;
    });
  };
  const healsAt = startsAt + splitMs;

  tap.trouble('the cable is pulled');
  world.network.partition(few, many);
  world.runFor(100);
  // n1 still believes that it is the leader, so it appends this write, but it cannot commit it without a majority.
  write('n1', 'few', 'red');
  awaitElection(run, plan, () => leaderOf(many) !== undefined, 10_000);
  const newLeader = leaderOf(many) ?? '';
  world.runFor(1_000);
  write(newLeader, 'many', 'blue');
  world.runFor(Math.max(0, healsAt - world.now));
  const staleLeaders = few.filter((name) => world.state(name) !== 'crashed' && world.node(name).isLeader);

  tap.trouble('the cable is back');
  world.network.heal();
  world.runFor(15_000);
  const unchecked = settleStory(run, lastFaultAt);
  const { violations, traceHash } = run.finish();
  const value = (name: string): string =>
    world.state(name) === 'crashed' ? 'crashed' : (world.node(name).state.get('colour') ?? 'nothing');
  return {
    variant: 'raft',
    seed,
    traceHash,
    violations: sinceStart(violations, startsAt),
    unchecked,
    facts: [
      { what: 'writes confirmed by n1 and n2 while cut', value: String(accepted.few) },
      {
        what: `writes confirmed by ${newLeader === '' ? 'n3, n4 and n5, which elect nobody' : `${newLeader}, the new leader`}`,
        value: String(accepted.many),
      },
      { what: 'leaders among n1 and n2 at the end of the cut', value: String(staleLeaders.length) },
      { what: 'colour at n1 and at n3 at the end', value: `${value('n1')} ${value('n3')}` },
      { what: 'elections', value: String(leaders.length) },
    ],
    trace: tap.trace(`partition, raft, seed ${seed}`, startsAt),
  };

  function leaderOf(side: readonly string[]): string | undefined {
    return side.find((name) => world.state(name) !== 'crashed' && world.node(name).isLeader);
  }
}
