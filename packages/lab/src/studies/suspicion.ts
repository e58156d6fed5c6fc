import type { SwimConfig } from '@grp/swim';
import { factOf, firstMark, type LabStudy, type StudyReport } from '../engine/study.ts';
import { WatchedSwim } from '../swim/watch.ts';

const nodeCount = 5;
const stallMs = 1_500;
/** Members are declared down at once, as in SWIM before §4.2 of its paper. */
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
    'n3 stands still for 1.5 s, for example because of garbage collection, and then continues. Later n5 loses its power. A failure detector that believes the first missing response is faster. What is the disadvantage?',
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
  hidden: ['ack', 'nack', 'alive', 'ping', 'compound', 'other'],
  run,
};

function run(variant: string, seed: number): StudyReport {
  const swim = new WatchedSwim({ seed, nodeCount, ...(variant === 'none' && { config: noSuspicion }) });
  const { world, tap, verdicts } = swim;
  swim.converge(30_000);
  world.runFor(5_000); // until round trips have been measured
  verdicts.length = 0;
  const startsAt = world.now;
  tap.trouble(`n3 stands still for ${stallMs} ms`);
  world.pause('n3');
  world.runFor(stallMs);
  tap.trouble('n3 continues');
  world.resume('n3');
  world.runFor(6_000);
  const wrong = verdicts.filter(({ type, isRunning }) => type === 'down' && isRunning);
  const diedAt = world.now;
  swim.crash('n5');
  world.runFor(12_000);
  const right = verdicts.filter(({ at, type, name }) => type === 'down' && name === 'n5' && at >= diedAt);
  const after = (index: number): string =>
    right.length === nodeCount - 1 ? `${Math.round((right.at(index)?.at ?? 0) - diedAt)} ms` : 'never';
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
      { what: 'lists that suspected n3', value: String(distinct(verdicts, 'suspect')) },
      { what: 'lists that declared n3 down', value: String(distinct(verdicts, 'down')) },
      { what: 'first list without n5, after its crash', value: after(0) },
      { what: 'all lists without n5', value: after(-1) },
    ],
    trace: tap.trace(`suspicion, ${variant}, seed ${seed}`, startsAt),
  };
}

function distinct(verdicts: WatchedSwim['verdicts'], type: string): number {
  return new Set(verdicts.filter((one) => one.name === 'n3' && one.type === type).map(({ observer }) => observer)).size;
}
