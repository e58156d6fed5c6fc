// The checks that `checkStateMachine` (index.ts) runs on a user's state machine.
//
// Each "probe" looks for one kind of mistake. It takes a sequence of "steps", which are the user's commands and
// possibly a `raise` of the group's version, and plays them on fresh simulated servers (server.ts). Most probes treat
// two servers differently in a way that must not matter, such as giving one a different clock, and then compare their
// responses and states. Each such observation is a `Seen`, which has a digest to compare and a text for messages.
//
// The "version" of a state machine says which commands it accepts. `server.apply` first raises the version as far as
// its step needs. A probe that looks at the effect of the command alone does that beforehand, with `server.prepare`.
//
// `probe` runs all probes on one sequence, and `shortest` shrinks a sequence that has revealed a mistake.
import { causeText } from '@grp/core/internal';
import { raise, show, type ClockName, type Seen, type Server } from './server.ts';

/** The kinds of mistakes that the probes find. */
export type Mistake =
  | 'not-deterministic'
  | 'changes-before-throw'
  | 'query-writes'
  | 'snapshot'
  | 'versions'
  | 'applied-index'
  | 'digest'
  | 'fails';

/** Creates and closes the servers of a test. */
export interface Bench {
  /**
   * Starts a server, from the test's backup if it has one. `isEmpty` skips the backup, and `isPrevious` uses the
   * previous release of the user's code.
   */
  start(how?: {
    readonly isEmpty?: boolean;
    readonly isPrevious?: boolean;
    readonly clock?: ClockName;
  }): Promise<Server>;
  /** Simulates a restart: closes a server, and opens its directory with a new machine. Needs the option `onDisk`. */
  readonly reopen: ((server: Server) => Promise<Server>) | undefined;
  /** Closes all servers. */
  clear(): void;
  /** Whether the test has the previous release of the user's code. */
  readonly hasPrevious: boolean;
  /** The user's sample queries. */
  readonly queries: readonly unknown[];
  /**
   * Returns the points at which to take snapshots in a sequence of `count` steps. A cut of 2 is after the second step.
   */
  cuts(count: number): readonly number[];
}

type Steps = readonly unknown[];
/** Returns a description of the mistake, or undefined if it finds none. */
type Probe = (bench: Bench, steps: Steps) => Promise<string | undefined>;

/** Applies the steps, and then runs all queries. Returns the outcomes of the steps and the responses to the queries. */
function play(server: Server, steps: Steps, { queries }: Pick<Bench, 'queries'>): Seen[] {
  return [...steps.map((step) => server.apply(step)), ...queries.map((query) => server.query(query))];
}

/** Like `play`, but also returns the digest of the final state. */
async function playAll(server: Server, steps: Steps, bench: Pick<Bench, 'queries'>): Promise<Seen[]> {
  return [...play(server, steps, bench), await server.state()];
}

/** Describes the first observation on which two servers differ, prefixed by `says`. Returns undefined if they agree. */
function difference(one: readonly Seen[], other: readonly Seen[], says: string): string | undefined {
  const at = one.findIndex(({ digest }, index) => digest !== other[index]?.digest);
  const [first, second] = [one[at], other[at]];
  return first && `${says}: ${first.what} is ${first.shown()} on one server, and ${second?.shown()} on the other.`;
}

/**
 * Two snapshots or digests of the same state must be equal, even if they are taken at different times. The clock
 * `ahead` is more than a year later than the real one.
 */
const clockInSnapshot: Probe = async (bench, steps) => {
  const server = await bench.start();
  play(server, steps, { queries: [] });
  if ((await server.state()).digest === (await server.state('ahead')).digest) return undefined;
  if (server.values.checked.hasOwnDigest === true) {
    return 'Two digests of the same state differ, so digest contains a timestamp or something random.';
  }
  return 'Two snapshots of the same state differ, so snapshot contains a timestamp or something random. Leave it out, because servers compare their snapshots.';
};

/** Servers with different clocks must produce the same outcomes and the same state. */
const notDeterministic: Probe = async (bench, steps) => {
  const seen = async (clock: ClockName): Promise<Seen[]> => {
    const server = await bench.start({ clock });
    // `replayed` has the outcomes of the commands that the server replayed from the test's backup.
    return [...server.replayed, ...(await playAll(server, steps, { queries: [] }))];
  };
  const says = 'The machine uses a clock, chance or something else outside its state';
  const real = await seen('real');
  // Try both directions, because a deadline in a command may already have passed, or may lie far in the future.
  return difference(real, await seen('ahead'), says) ?? difference(real, await seen('past'), says);
};

/** A command for which `apply` throws must leave the state unchanged. */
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

/** A server that answers queries between the steps must behave like one that is never queried. */
const queryWrites: Probe = async (bench, steps) => {
  if (bench.queries.length === 0) return undefined;
  const queried = await bench.start();
  const seen = steps.map((step) => {
    play(queried, [], bench);
    return queried.apply(step);
  });
  play(queried, [], bench);
  const unqueried = await playAll(await bench.start(), steps, { queries: [] });
  return difference(unqueried, [...seen, await queried.state()], 'query changes the state');
};

/**
 * Takes a snapshot of `from` after `cut` steps, restores it on `to`, and returns what both servers produce for the
 * remaining steps. The snapshot is only read after `from` has applied those steps, which exposes a snapshot that lets
 * later commands leak in.
 */
async function handOver(from: Server, to: Server, steps: Steps, cut: number, bench: Bench): Promise<[Seen[], Seen[]]> {
  play(from, steps.slice(0, cut), { queries: [] });
  const read = from.snapshot();
  const seen = play(from, steps.slice(cut), bench);
  await to.restore(await read());
  return [seen, play(to, steps.slice(cut), bench)];
}

/** A server that restores a snapshot must continue exactly like the server that took it. */
const snapshot: Probe = async (bench, steps) => {
  for (const cut of bench.cuts(steps.length)) {
    for (const behind of new Set([0, Math.floor(cut / 2), Math.max(0, cut - 1)])) {
      // `behind` is how many steps the receiver has applied. A server is empty after a crash, but one that was only
      // disconnected has an older state, which `restore` must replace.
      const [from, to] = [await bench.start(), await bench.start({ isEmpty: behind === 0 })];
      play(to, steps.slice(0, behind), { queries: [] });
      const [one, other] = await handOver(from, to, steps, cut, bench);
      const { hasOwnDigest = false } = from.values.checked;
      const says = `snapshot or restore forgets something, ${hasOwnDigest ? 'digest differs for equal states, ' : ''}or the snapshot shows later commands. It was taken after step ${cut}, and restored on a server that had ${behind} steps`;
      const problem = difference([...one, await from.state()], [...other, await to.state()], says);
      if (problem !== undefined) return problem;
      // The digest of a state ignores the order of a snapshot's parts, so compare that order separately.
      if (!hasOwnDigest && (await from.order()) !== (await to.order())) {
        return `After a restore of the snapshot of step ${cut}, snapshot yields the parts in another order. Let restore keep their order, or let snapshot sort them if it has no meaning.`;
      }
      bench.clear();
    }
  }
  return undefined;
};

/**
 * During a rolling upgrade, the previous and the new code run side by side. They must agree on all steps that the
 * previous code knows, and each must be able to restore the other's snapshots.
 */
const versions: Probe = async (bench, all) => {
  if (!bench.hasPrevious) return undefined;
  const [old, next] = [await bench.start({ isPrevious: true }), await bench.start()];
  // `versioned.known` is the newest version that a server's code knows.
  const steps = all.filter((step) => next.neededBy(step) <= old.values.versioned.known);
  const says = 'The previous and the new code disagree before the version has risen';
  const disagreement = difference(
    [...old.replayed, ...play(old, steps, bench)],
    [...next.replayed, ...play(next, steps, bench)],
    says,
  );
  if (disagreement !== undefined) return disagreement;

  // Exchange snapshots in both directions.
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

/**
 * A leader that runs the previous code may store a command that needs a newer version. Servers with the new code refuse
 * that command, so the previous code must refuse it too, without changing its state.
 */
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

/** A machine that keeps its state on disk must store the entry's index together with each change. */
const storesIndex: Probe = async (bench, steps) => {
  const server = await bench.start({ isEmpty: true });
  const { onDisk } = server.values;
  if (onDisk === undefined) return undefined;
  if (onDisk.appliedIndex() > 0) {
    return `appliedIndex of a new machine is ${onDisk.appliedIndex()}, and not 0. Give each machine a database of its own.`;
  }

  for (const step of steps) {
    // Check the two halves of a step separately: the migration that a rise of the version runs, and the command itself.
    for (const name of ['migrate', 'apply']) {
      const [before, storedBefore, logEndBefore] = [await server.state(), onDisk.appliedIndex(), server.index];
      if (name === 'migrate') server.prepare(step);
      else server.apply(step);
      const stored = onDisk.appliedIndex();
      // Either the stored index now names an entry that was just applied, or neither the index nor the state has
      // changed.
      const isRight =
        (stored > logEndBefore && stored <= server.index) ||
        (stored === storedBefore && (await server.state()).digest === before.digest);
      if (!isRight) {
        return `${name} has got the index ${server.index} for ${show(step)}, but appliedIndex is ${stored}. Store the index with each change.`;
      }
    }
  }
  return undefined;
};

/** After a restore, a machine on disk must report the applied index from the moment when the snapshot began. */
const restoresIndex: Probe = async (bench, steps) => {
  const [from, to] = [await bench.start({ isEmpty: true }), await bench.start({ isEmpty: true })];
  if (from.values.onDisk === undefined) return undefined;

  const cut = Math.ceil(steps.length / 2);
  play(from, steps.slice(0, cut), { queries: [] });
  const [wanted, read] = [from.values.onDisk.appliedIndex(), from.snapshot()];
  play(from, steps.slice(cut), { queries: [] });
  await to.restore(await read());
  const restored = to.values.onDisk?.appliedIndex();
  if (restored === wanted) return undefined;
  return `appliedIndex was ${wanted} when the snapshot began, but is ${restored} after its restore. The snapshot must contain the index, and no later commands.`;
};

/** A machine on disk must have the same state after a restart, even though the restart replays the log. */
const restarts: Probe = async (bench, steps) => {
  if (bench.reopen === undefined) return undefined;
  const server = await bench.start({ isEmpty: true });
  play(server, steps, { queries: [] });
  const before = await playAll(server, [], bench);

  const restarted = await bench.reopen(server);
  // Replay the log of the closed server.
  await restarted.resume(server);
  const says =
    'A restart changes the state, so isDatabase or appliedIndex is missing, or is not stored together with the state';
  return difference(before, await playAll(restarted, [], bench), says);
};

/**
 * If the machine has its own `digest`, it must describe the state at the moment of the call, and must change whenever
 * the response to a query does.
 */
const ownDigest: Probe = async (bench, steps) => {
  const server = await bench.start();
  if (server.values.checked.hasOwnDigest !== true) return undefined;

  for (const step of steps) {
    server.prepare(step);
    // `begun` is deliberately not awaited until the step has been applied.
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

/**
 * The order matters, because a mistake that an earlier probe finds would also trip later probes, under a wrong name.
 */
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

/** Runs all probes on the steps, and returns the first mistake, if any. */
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

/** Returns a finding if `apply` throws for every command among the steps, and otherwise undefined. */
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

/** Returns a finding if there are queries and all of them fail after every step, and otherwise undefined. */
export async function allQueriesFail(bench: Bench, steps: Steps): Promise<Finding | undefined> {
  const server = await bench.start();
  const results = steps.flatMap((step) => {
    server.apply(step);
    return bench.queries.map((query) => server.query(query));
  });
  const [first] = results;
  if (first === undefined || results.some(({ hasFailed }) => !hasFailed)) return undefined;
  return { mistake: 'fails', problem: `query fails for every query, so none was tested. ${first.shown()}`, steps: [] };
}

/**
 * Shrinks a finding by removing runs of steps, long runs first, for as long as the remaining steps still reveal a
 * mistake. That may be a different mistake from the original one.
 */
export async function shortest(bench: Bench, found: Finding): Promise<Finding> {
  for (let size = Math.ceil(found.steps.length / 2); size > 0; size--) {
    for (let at = 0; at + size <= found.steps.length; at++) {
      const shorter = await probe(bench, found.steps.toSpliced(at, size));
      if (shorter !== undefined) return shortest(bench, shorter);
    }
  }
  return found;
}
