// Each probe plays one sequence of steps on some servers, and looks for one kind of mistake.
import { causeText } from '@grp/core';
import { raise, show, type ClockName, type Seen, type Server } from './server.ts';

/** The kinds of mistakes that the kit finds. */
export type Mistake = 'not-deterministic' | 'changes-before-throw' | 'query-writes' | 'snapshot' | 'versions' | 'fails';

/** The servers of a test. */
export interface Bench {
  /** `empty`: without the backup. `previous`: with the old code. */
  start(how?: {
    readonly isEmpty?: boolean;
    readonly isPrevious?: boolean;
    readonly clock?: ClockName;
  }): Promise<Server>;
  readonly hasPrevious: boolean;
  readonly queries: readonly unknown[];
  /** After how many of so many steps snapshots are taken. */
  cuts(count: number): readonly number[];
}

type Steps = readonly unknown[];
/** Says what is wrong; undefined: nothing. */
type Probe = (bench: Bench, steps: Steps) => Promise<string | undefined>;

/** Applies steps, and returns their outcomes and the responses to all queries after them. */
function play(server: Server, steps: Steps, { queries }: Pick<Bench, 'queries'>): Seen[] {
  return [...steps.map((step) => server.apply(step)), ...queries.map((query) => server.query(query))];
}

async function playAll(server: Server, steps: Steps, bench: Pick<Bench, 'queries'>): Promise<Seen[]> {
  return [...play(server, steps, bench), await server.state()];
}

function difference(one: readonly Seen[], other: readonly Seen[], says: string): string | undefined {
  const at = one.findIndex(({ digest }, index) => digest !== other[index]?.digest);
  const [first, second] = [one[at], other[at]];
  return first && `${says}: ${first.what} is ${first.shown()} on one server, and ${second?.shown()} on the other.`;
}

const clockInSnapshot: Probe = async (bench, steps) => {
  const server = await bench.start();
  play(server, steps, { queries: [] });
  if ((await server.state()).digest === (await server.state('ahead')).digest) return undefined;
  return 'Two snapshots of the same state differ, so snapshot contains a timestamp or something random. Leave it out, because servers compare their snapshots.';
};

const notDeterministic: Probe = async (bench, steps) => {
  const seen = async (clock: ClockName): Promise<Seen[]> => {
    const server = await bench.start({ clock });
    return [...server.replayed, ...(await playAll(server, steps, { queries: [] }))];
  };
  const says = 'The machine uses a clock, chance or something else outside its state';
  const real = await seen('real');
  // A deadline in a command may have passed already, or may lie far ahead.
  return difference(real, await seen('ahead'), says) ?? difference(real, await seen('past'), says);
};

const changesBeforeThrow: Probe = async (bench, steps) => {
  const server = await bench.start();
  for (const step of steps) {
    server.prepare(step);
    const before = await server.state();
    if (server.apply(step).isRefused && (await server.state()).digest !== before.digest)
      return `apply changes the state before it throws, for ${show(step)}.`;
  }
  return undefined;
};

const queryWrites: Probe = async (bench, steps) => {
  if (bench.queries.length === 0) return undefined;
  const asked = await bench.start();
  const seen = steps.map((step) => (play(asked, [], bench), asked.apply(step)));
  play(asked, [], bench);
  const calm = await playAll(await bench.start(), steps, { queries: [] });
  return difference(calm, [...seen, await asked.state()], 'query changes the state');
};

/** Restores a snapshot of `from` on `to`, and lets both continue. */
async function handOver(from: Server, to: Server, steps: Steps, cut: number, bench: Bench): Promise<[Seen[], Seen[]]> {
  play(from, steps.slice(0, cut), { queries: [] });
  const read = from.snapshot();
  const seen = play(from, steps.slice(cut), bench);
  await to.restore(await read());
  return [seen, play(to, steps.slice(cut), bench)];
}

const snapshot: Probe = async (bench, steps) => {
  for (const cut of bench.cuts(steps.length))
    for (const behind of new Set([0, Math.floor(cut / 2), Math.max(0, cut - 1)])) {
      // After a crash, a server is empty. One that was only away has an older state.
      const [from, to] = [await bench.start(), await bench.start({ isEmpty: behind === 0 })];
      play(to, steps.slice(0, behind), { queries: [] });
      const [one, other] = await handOver(from, to, steps, cut, bench);
      const says = `snapshot or restore forgets something, or the snapshot shows later commands. It was taken after step ${cut}, and restored on a server that had ${behind} steps`;
      const found = difference([...one, await from.state()], [...other, await to.state()], says);
      if (found !== undefined) return found;
      if ((await from.order()) !== (await to.order()))
        return `After a restore of the snapshot of step ${cut}, snapshot yields the parts in another order. Let restore keep their order, or let snapshot sort them if it has no meaning.`;
    }
  return undefined;
};

const versions: Probe = async (bench, all) => {
  if (!bench.hasPrevious) return undefined;
  const [old, next] = [await bench.start({ isPrevious: true }), await bench.start()];
  const steps = all.filter((step) => next.neededBy(step) <= old.values.versioned.known);
  const says = 'The previous and the new code disagree before the version has risen';
  const found = difference(
    [...old.replayed, ...play(old, steps, bench)],
    [...next.replayed, ...play(next, steps, bench)],
    says,
  );
  if (found !== undefined) return found;
  for (const cut of bench.cuts(steps.length))
    for (const isPrevious of [true, false]) {
      const [from, to] = [
        await bench.start({ isPrevious }),
        await bench.start({ isPrevious: !isPrevious, isEmpty: true }),
      ];
      const whose = `${says}, with a snapshot of the ${isPrevious ? 'previous' : 'new'} code after ${cut} commands`;
      const problem = await handOver(from, to, steps, cut, bench).then(
        ([one, other]) => difference(one, other, whose),
        (cause: unknown) => `${whose}: ${causeText(cause)}`,
      );
      if (problem !== undefined) return problem;
    }
  return undefined;
};

/** A leader with the previous code stores each command, and the new code refuses those that need a newer version. */
const previousRefuses: Probe = async (bench, steps) => {
  if (!bench.hasPrevious) return undefined;
  const [old, next] = [await bench.start({ isPrevious: true }), await bench.start({ isEmpty: true })];
  for (const step of steps) {
    const version = next.neededBy(step);
    if (version <= old.values.versioned.known) old.apply(step);
    else if (step !== raise) {
      old.prepare(step);
      const before = await old.state();
      if (!old.apply(step).isRefused || (await old.state()).digest !== before.digest)
        return `The previous code does not refuse ${show(step)}, which needs version ${version}. If a leader with that code stores it, the replicas differ. Give the command a form for which the previous apply throws before it changes anything.`;
    }
  }
  return undefined;
};

/** In this order, because an earlier mistake would also show in the later probes. */
const probes: readonly (readonly [Mistake, Probe])[] = [
  ['snapshot', clockInSnapshot],
  ['not-deterministic', notDeterministic],
  ['changes-before-throw', changesBeforeThrow],
  ['query-writes', queryWrites],
  ['snapshot', snapshot],
  ['versions', versions],
  ['versions', previousRefuses],
];

/** A mistake, and the steps that show it. */
export interface Finding {
  readonly mistake: Mistake;
  readonly problem: string;
  readonly steps: Steps;
  readonly cause?: unknown;
}

/** The first mistake that these steps show. */
export async function probe(bench: Bench, steps: Steps): Promise<Finding | undefined> {
  try {
    for (const [mistake, look] of probes) {
      const problem = await look(bench, steps);
      if (problem !== undefined) return { mistake, problem, steps };
    }
    return undefined;
  } catch (cause) {
    return { mistake: 'fails', problem: `A server would fail: ${causeText(cause)}`, steps, cause };
  }
}

/** The finding for a test whose commands are all refused, as these are. Undefined: `apply` accepts one of them. */
export async function allRefused(bench: Bench, steps: Steps): Promise<Finding | undefined> {
  const server = await bench.start();
  let finding: Finding | undefined;
  for (const step of steps) {
    const { isRefused, shown } = server.apply(step);
    if (step === raise) continue;
    if (!isRefused) return undefined;
    finding ??= {
      mistake: 'fails',
      problem: `apply throws for every command, so nothing was tested. ${shown()}`,
      steps: [step],
    };
  }
  return finding;
}

/** The finding for a test whose queries all fail, as they do after each of these steps. Undefined: one succeeds. */
export async function allQueriesFail(bench: Bench, steps: Steps): Promise<Finding | undefined> {
  const server = await bench.start();
  const answers = steps.flatMap((step) => (server.apply(step), bench.queries.map((query) => server.query(query))));
  const [first] = answers;
  if (first === undefined || answers.some(({ hasFailed }) => !hasFailed)) return undefined;
  return { mistake: 'fails', problem: `query fails for every query, so none was tested. ${first.shown()}`, steps: [] };
}

/** Leaves out steps until each one that is left is needed. */
export async function shortest(bench: Bench, found: Finding): Promise<Finding> {
  for (let size = Math.ceil(found.steps.length / 2); size > 0; size--)
    for (let at = 0; at + size <= found.steps.length; at++) {
      const shorter = await probe(bench, found.steps.toSpliced(at, size));
      if (shorter !== undefined) return shortest(bench, shorter);
    }
  return found;
}
