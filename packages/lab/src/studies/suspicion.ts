// The study `suspicion` of `grp lab`, which shows what SWIM's suspicion mechanism (§4.2 of the paper) gains and what it
// costs. A study is a lesson that runs the same events under several variants (see `LabStudy` in engine/study.ts).
//
// In a cluster of five members, n3 is paused for a while, and later n5 loses its power. With suspicion, n3 has time to
// refute the reports of its failure. Without it, the others remove n5 sooner, but they also declare n3 down.
import type { SwimConfig } from '@grp/swim';
import { addFaults, storyPlan } from '../engine/story.ts';
import { factOf, firstMark, type LabStudy, type StudyFact, type StudyReport } from '../engine/study.ts';
import { WatchedSwim } from '../swim/watch.ts';

const nodeCount = 5;
const stallMs = 1_500;
/** The default delay of the simulator's links. */
const linkMs = { minMs: 0.2, maxMs: 1 };
/** Approximates SWIM without suspicion: a suspect is declared down after the shortest timeout that is allowed. */
const noSuspicion: Partial<SwimConfig> = {
  suspicionMinMs: 20,
  refusedSuspicionMinMs: 10,
  suspicionMaxFactor: 1,
  sweepMembersMax: 0,
  confirmationCount: 0,
};

/** One process is paused, and another one crashes. What does suspicion change? */
export const suspicionStudy: LabStudy = {
  name: 'suspicion',
  question:
    'In SWIM, each member pings one other member at a time. Without a response, it asks three others for an indirect ping (relay-ping). n3 stands still for 1.5 s, for example because of garbage collection, and then continues. Later n5 loses its power. A failure detector that believes the first missing response is faster. What is the disadvantage?',
  explanation:
    'Without suspicion, all others declare n3 down although it runs. Programs that use the list have then replaced n3 for nothing, and n3 must join again. With suspicion, the others first only suspect n3. It hears this as soon as it continues, and objects with a greater incarnation number. The disadvantage shows in the real crash: n5 stays in the lists about a second longer.',
  guess: {
    question: 'How many of the four others declare n3 down, which only stood still?',
    options: ['nobody', 'one to three', 'all four'],
    answer: (report) => {
      const count = Number(factOf(report, 'lists that declared n3 down'));
      return count === 0 ? 0 : count < 4 ? 1 : 2;
    },
    toldAt: (report) => firstMark(report, ({ mark }) => mark === 'suspect'),
  },
  seed: 4,
  variant: 'suspicion',
  variants: {
    suspicion: 'a missed probe is a suspicion, which its victim may refute',
    none: 'a missed probe is a verdict',
  },
  expect: { suspicion: [], none: ['accuracy'] },
  // No failure detector can tell a crash from a cut link.
  sound: [],
  hidden: ['ack', 'nack', 'alive', 'dead', 'other'],
  plan: storyPlan,
  isStory: true,
  run,
};

function run(variant: string, seed: number, plan = storyPlan): StudyReport {
  const swim = new WatchedSwim({ seed, nodeCount, ...(variant === 'none' && { config: noSuspicion }) });
  const { world, tap, verdicts } = swim;
  swim.converge(30_000);
  world.runFor(5_000); // lets the members measure round-trip times
  verdicts.length = 0; // discards the events from forming the cluster
  const startsAt = world.now;
  // Records every crash, including those that the user's plan adds, so that the report can time each removal.
  const crashedAt = new Map<string, number>();
  const crash = (name: string): void => {
    crashedAt.set(name, world.now);
    world.crash(name, 'host');
  };
  const lastFaultAt = addFaults(plan, { world, tap, delay: () => linkMs, crash });
  tap.trouble(`n3 stands still for ${stallMs} ms`);
  world.pause('n3');
  world.runFor(stallMs);
  if (world.state('n3') === 'paused') tap.trouble('n3 continues');
  world.resume('n3');
  world.runFor(6_000);
  if (!crashedAt.has('n5')) {
    tap.mark('n5', 'crash', 'crash');
    crash('n5');
  }
  world.runFor(Math.max(12_000, lastFaultAt + 6_000 - world.now));
  const wrong = verdicts.filter(({ type, isRunning }) => type === 'down' && isRunning);
  return {
    variant,
    seed,
    traceHash: world.traceHash(),
    violations: wrong.map(({ at, observer, name }) => ({
      checker: 'accuracy',
      message: `${observer} declared ${name} down, which lives`,
      at: at - startsAt,
      node: observer,
    })),
    facts: [
      { what: 'lists that suspected n3', value: String(countObservers(verdicts, 'suspect')) },
      { what: 'lists that declared n3 down', value: String(countObservers(verdicts, 'down')) },
      ...[...crashedAt].flatMap(([name, at]) => removalFacts(swim, name, at)),
    ],
    trace: tap.trace(`suspicion, ${variant}, seed ${seed}`, startsAt),
  };
}

/** Reports how long after a member's crash the first and the last survivor declared it down. */
function removalFacts({ world, verdicts }: WatchedSwim, name: string, crashedAt: number): readonly StudyFact[] {
  const survivors = world.names.filter((one) => world.state(one) !== 'crashed');
  const delaysMs = survivors.map((observer) => {
    const last = verdicts.findLast((one) => one.observer === observer && one.name === name);
    return last?.type === 'down' ? last.at - crashedAt : Infinity;
  });
  const text = (ms: number): string => {
    if (!Number.isFinite(ms)) return 'never';
    return ms < 0 ? `already ${Math.round(-ms)} ms before the crash` : `${Math.round(ms)} ms`;
  };
  return [
    { what: `first list without ${name}, after its crash`, value: text(Math.min(...delaysMs)) },
    { what: `all lists without ${name}`, value: text(Math.max(...delaysMs)) },
  ];
}

/** Counts the members that have reported an event of this type about n3. */
function countObservers(verdicts: WatchedSwim['verdicts'], type: string): number {
  return new Set(verdicts.filter((one) => one.name === 'n3' && one.type === type).map(({ observer }) => observer)).size;
}
