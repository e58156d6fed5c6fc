// Each probe plays one sequence of steps on some servers, and looks for one kind of mistake.
import { causeText } from '@grp/core';
import { raise, show, type ClockName, type Seen, type Server } from './server.ts';

/** The kinds of mistakes that the kit finds. */
export type Mistake =
  | 'not-deterministic'
  | 'changes-before-throw'
  | 'query-writes'
  | 'snapshot'
  | 'versions'
  | 'applied-index'
  | 'digest'
  | 'fails';

/** The servers of a test. */
export interface Bench {
  /** `empty`: without the backup. `previous`: with the old code. */
  start(how?: {
    readonly isEmpty?: boolean;
    readonly isPrevious?: boolean;
    readonly clock?: ClockName;
  }): Promise<Server>;
  /** Closes a server, and opens its directory with a new machine. Undefined: machines get no directory. */
  readonly reopen: ((server: Server) => Promise<Server>) | undefined;
  /** Closes all servers. */
  clear(): void;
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
  if (server.values.checked.hasOwnDigest === true) {
    return 'Two digests of the same state differ, so digest contains a timestamp or something random.';
  }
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
    if (server.apply(step).isRefused && (await server.state()).digest !== before.digest) {
      return `apply changes the state before it throws, for ${show(step)}.`;
    }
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
  for (const cut of bench.cuts(steps.length)) {
    for (const behind of new Set([0, Math.floor(cut / 2), Math.max(0, cut - 1)])) {
      // After a crash, a server is empty. One that was only away has an older state.
      const [from, to] = [await bench.start(), await bench.start({ isEmpty: behind === 0 })];
      play(to, steps.slice(0, behind), { queries: [] });
      const [one, other] = await handOver(from, to, steps, cut, bench);
      const { hasOwnDigest = false } = from.values.checked;
      const says = `snapshot or restore forgets something, ${hasOwnDigest ? 'digest differs for equal states, ' : ''}or the snapshot shows later commands. It was taken after step ${cut}, and restored on a server that had ${behind} steps`;
      const found = difference([...one, await from.state()], [...other, await to.state()], says);
      if (found !== undefined) return found;
      if (!hasOwnDigest && (await from.order()) !== (await to.order())) {
        return `After a restore of the snapshot of step ${cut}, snapshot yields the parts in another order. Let restore keep their order, or let snapshot sort them if it has no meaning.`;
      }
      bench.clear();
    }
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
  for (const cut of bench.cuts(steps.length)) {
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
      if (!old.apply(step).isRefused || (await old.state()).digest !== before.digest) {
        return `The previous code does not refuse ${show(step)}, which needs version ${version}. If a leader with that code stores it, the replicas differ. Give the command a form for which the previous apply throws before it changes anything.`;
      }
    }
  }
  return undefined;
};

const storesIndex: Probe = async (bench, steps) => {
  const server = await bench.start({ isEmpty: true });
  const { onDisk } = server.values;
  if (onDisk === undefined) return undefined;
  if (onDisk.appliedIndex() > 0) {
    return `appliedIndex of a new machine is ${onDisk.appliedIndex()}, and not 0. Give each machine a database of its own.`;
  }

  for (const step of steps) {
    for (const name of ['migrate', 'apply']) {
      const [before, reported, last] = [await server.state(), onDisk.appliedIndex(), server.index];
      if (name === 'migrate') server.prepare(step);
      else server.apply(step);
      const now = onDisk.appliedIndex();
      const isRight =
        (now > last && now <= server.index) || (now === reported && (await server.state()).digest === before.digest);
      if (!isRight) {
        return `${name} has got the index ${server.index} for ${show(step)}, but appliedIndex is ${now}. Store the index with each change.`;
      }
    }
  }
  return undefined;
};

const restoresIndex: Probe = async (bench, steps) => {
  const [from, to] = [await bench.start({ isEmpty: true }), await bench.start({ isEmpty: true })];
  if (from.values.onDisk === undefined) return undefined;

  const cut = Math.ceil(steps.length / 2);
  play(from, steps.slice(0, cut), { queries: [] });
  const [wanted, read] = [from.values.onDisk.appliedIndex(), from.snapshot()];
  play(from, steps.slice(cut), { queries: [] });
  await to.restore(await read());
  const found = to.values.onDisk?.appliedIndex();
  if (found === wanted) return undefined;
  return `appliedIndex was ${wanted} when the snapshot began, but is ${found} after its restore. The snapshot must contain the index, and no later commands.`;
};

const restarts: Probe = async (bench, steps) => {
  if (bench.reopen === undefined) return undefined;
  const server = await bench.start({ isEmpty: true });
  play(server, steps, { queries: [] });
  const before = await playAll(server, [], bench);

  const restarted = await bench.reopen(server);
  await restarted.resume(server);
  const says =
    'A restart changes the state, so isDatabase or appliedIndex is missing, or is not stored together with the state';
  return difference(before, await playAll(restarted, [], bench), says);
};

const ownDigest: Probe = async (bench, steps) => {
  const server = await bench.start();
  if (server.values.checked.hasOwnDigest !== true) return undefined;

  for (const step of steps) {
    server.prepare(step);
    const [results, before, begun] = [play(server, [], bench), await server.state(), server.state()];
    server.apply(step);
    if ((await begun).digest !== before.digest) return `digest shows ${show(step)}, which was applied after it began.`;
    const isChanged = difference(results, play(server, [], bench), '') !== undefined;
    if (isChanged && (await server.state()).digest === before.digest) {
      return `digest misses a part of the state: ${show(step)} changes the response to a query, but not the digest.`;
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
  ['digest', ownDigest],
  ['applied-index', storesIndex],
  ['applied-index', restoresIndex],
  ['applied-index', restarts],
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
    for (const [mistake, check] of probes) {
      const problem = await check(bench, steps).finally(() => bench.clear());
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
  const results = steps.flatMap((step) => (server.apply(step), bench.queries.map((query) => server.query(query))));
  const [first] = results;
  if (first === undefined || results.some(({ hasFailed }) => !hasFailed)) return undefined;
  return { mistake: 'fails', problem: `query fails for every query, so none was tested. ${first.shown()}`, steps: [] };
}

/** Leaves out steps until each one that is left is needed. */
export async function shortest(bench: Bench, found: Finding): Promise<Finding> {
  for (let size = Math.ceil(found.steps.length / 2); size > 0; size--) {
    for (let at = 0; at + size <= found.steps.length; at++) {
      const shorter = await probe(bench, found.steps.toSpliced(at, size));
      if (shorter !== undefined) return shortest(bench, shorter);
    }
  }
  return found;
}
