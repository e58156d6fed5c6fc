/**
 * Tests a state machine on simulated servers, without sockets, in any test runner.
 *
 * {@link checkStateMachine} runs a {@link MachineTest}. It generates random sequences of commands, and applies each
 * sequence to several instances of the machine, under conditions that must not affect the result: a different clock,
 * a restored snapshot, a restart, or the previous release of the code. If the instances disagree, it shrinks the
 * sequence and throws an error that describes the mistake.
 *
 * @module
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jsonCodec, type Codec } from '@grp/core';
import { callNow, checkOptions, checkValue, is, required, type OptionChecks, mix } from '@grp/core/internal';
import { codecCheck } from '../../checks.ts';
import { raftError } from '../../errors.ts';
import { checkMachine } from '../../state/callbacks.ts';
import { checkVersioned } from '../../state/value-machine.ts';
import { readBackup, replay, type Backup } from './backup.ts';
import { allQueriesFail, allRefused, probe, shortest, type Bench, type Finding } from './probes.ts';
import { isMember, raise, Server, show, type ClockName, type TestedMachine } from './server.ts';

export type { GroupMember, TestedMachine } from './server.ts';

/** Describes a state machine, and the commands and queries to test it with. */
export interface MachineTest<Command> {
  /** Creates a new machine. It must not share any state with the machines created before. */
  readonly machine: () => TestedMachine<Command>;
  /** The commands to choose from, or a function that generates one. `random` returns a number in [0, 1). */
  readonly commands: readonly Command[] | ((random: () => number) => Command);
  /**
   * Queries whose results must be the same on all servers (default: none). They can reveal differences that the
   * commands don't, such as a field that appears in no command's response.
   */
  readonly queries?: readonly unknown[];
  /**
   * Creates the machine that currently runs in production, to test a rolling upgrade. It must behave like `machine`
   * until the group's version is raised.
   */
  readonly previous?: () => TestedMachine<never>;
  /** The path of a backup, or the `dataDir` of a stopped server. The servers start from its snapshot and log. */
  readonly backup?: string;
  /** Encodes commands, responses and snapshots (default: JSON). */
  readonly codec?: Codec;
  /** How many sequences of commands to try (default 50, or 5 with `onDisk`, or 1 with `backup`). */
  readonly runs?: number;
  /** The maximum number of commands in a sequence (default 20). */
  readonly commandsMax?: number;
  /** The seed from which the sequences are generated (default 1). */
  readonly seed?: number;
  /** For a machine that keeps its state on disk, see `DatabaseTest`. */
  readonly onDisk?: false;
}

/**
 * A `MachineTest` for a machine that keeps its state in files. The test also restarts such machines, and closes them by
 * calling their `Symbol.dispose` method.
 */
export interface DatabaseTest<Command> extends Omit<MachineTest<Command>, 'machine' | 'previous' | 'onDisk'> {
  readonly onDisk: true;
  /** Creates a machine that keeps its state in the given temporary directory. */
  readonly machine: (directory: string) => TestedMachine<Command>;
  /** Like `machine`, but for the code that currently runs in production. */
  readonly previous?: (directory: string) => TestedMachine<never>;
}

type AnyTest = Omit<DatabaseTest<unknown>, 'onDisk'> & { readonly onDisk?: boolean };

const optionChecks: OptionChecks<AnyTest> = {
  onDisk: is.boolean,
  machine: required(is.function),
  commands: required(
    is.either(
      is.function,
      is.such('a list that is not empty', (list) => Array.isArray(list) && list.length > 0),
    ),
  ),
  queries: is.listOf(is.anything),
  previous: is.function,
  backup: is.name,
  codec: codecCheck,
  runs: is.whole({ min: 1 }),
  commandsMax: is.whole({ min: 1, max: 1_000 }),
  seed: is.whole(),
};

/**
 * Runs a state machine on simulated servers that have different clocks, crash, and restore snapshots. Resolves if it
 * finds no mistake. It needs no sockets, and works with every test runner.
 * @throws GrpError RAFT_MACHINE_FAULTY with the mistake and the shortest sequence of commands that shows it
 * @example
 * const machine = () => ({
 *   initial: { total: 0 },
 *   apply: (state: { total: number }, add: number) => (state.total += add),
 * });
 * await checkStateMachine({ machine, commands: [1, 2, -1] });
 */
export async function checkStateMachine<Command>(test: MachineTest<Command> | DatabaseTest<Command>): Promise<void> {
  const options = checkOptions('checkStateMachine', test as AnyTest, optionChecks);
  const backup = options.backup === undefined ? undefined : await readBackup(options.backup);
  const bench = createBench(options, backup);
  await search(bench, options).finally(() => bench.clear());
}

/** Creates the `Bench` through which the probes (probes.ts) start and close their servers. */
function createBench(options: AnyTest, backup: Backup | undefined): Bench {
  const { machine, previous, onDisk = false, queries = [], codec = jsonCodec } = options;
  /** The servers that have to be closed, which are those that keep their state on disk. */
  const opened = new Map<Server, { readonly made: Partial<Disposable>; readonly directory: string }>();
  let root: string | undefined;

  /** Creates a server from the test's `machine` or `previous`. A restart passes the old directory as `given`. */
  function open(name: 'machine' | 'previous', clock: ClockName, given?: string): Server {
    if (onDisk) root ??= mkdtempSync(join(tmpdir(), 'grp-machines-'));
    const directory = given ?? (root === undefined ? '' : mkdtempSync(join(root, 'server-')));
    const make = (name === 'machine' ? machine : previous) as (directory?: string) => TestedMachine<unknown>;
    const made = callNow(`The function ${name}`, () => (onDisk ? make(directory) : make()));
    checkValue('checkStateMachine', `the result of ${name}`, made, is.objectWith());
    if (!isMember(made)) checkMachine('checkStateMachine', `the result of ${name}`, made);
    if (name === 'machine' && !isMember(made)) checkVersioned('checkStateMachine', made);

    const server = new Server(made, codec, clock);
    if (onDisk || server.values.onDisk !== undefined) {
      opened.set(server, { made: made as Partial<Disposable>, directory });
    }
    return server;
  }

  /** Closes a server's machine, and returns its directory. */
  function close(server: Server): string | undefined {
    const { made, directory } = opened.get(server) ?? {};
    opened.delete(server);
    made?.[Symbol.dispose]?.();
    return directory;
  }

  return {
    async start({ isEmpty = false, isPrevious = false, clock = 'real' } = {}) {
      const server = open(isPrevious && previous ? 'previous' : 'machine', clock);
      if (backup !== undefined && !isEmpty) await replay(server, backup);
      return server;
    },
    reopen: onDisk ? async (server) => open('machine', 'real', close(server)) : undefined,
    clear() {
      try {
        for (const server of opened.keys()) close(server);
      } finally {
        if (root !== undefined) rmSync(root, { recursive: true, force: true });
        root = undefined;
      }
    },
    hasPrevious: previous !== undefined,
    queries,
    cuts: (count) => (backup === undefined ? Array.from({ length: count + 1 }, (_, cut) => cut) : [0, count]),
  };
}

/**
 * Runs all probes on random sequences of steps, and throws for the first mistake.
 * @throws GrpError RAFT_MACHINE_FAULTY
 */
async function search(bench: Bench, options: AnyTest): Promise<void> {
  const { commands, backup, onDisk = false, commandsMax = 20, seed = 1 } = options;
  const { runs = backup !== undefined ? 1 : onDisk ? 5 : 50 } = options;
  let drawn = 0;
  const random = (): number => (mix(mix(seed, ++drawn), 0) >>> 0) / 2 ** 32;
  const draw = (): unknown =>
    typeof commands === 'function'
      ? callNow('The function commands', () => commands(random))
      : commands[Math.floor(random() * commands.length)];
  const hasVersions = (await bench.start({ isEmpty: true })).values.versioned.known > 1;
  // If every command is refused or every query fails, the servers agree, but nothing has been tested. We report that
  // only if it happens in every run.
  let [refused, failed]: [Finding?, Finding?] = [];
  for (let run = 1; run <= runs; run++) {
    // The sequences grow with each run, up to `commandsMax`.
    const steps = Array.from({ length: Math.ceil((commandsMax * run) / runs) }, draw);
    if (hasVersions) steps.splice(Math.floor(random() * (steps.length + 1)), 0, raise);
    const found = await probe(bench, steps);
    if (found !== undefined) throw faulty(await shortest(bench, found), seed);
    if (run === 1 || refused !== undefined) refused = await allRefused(bench, steps);
    if (run === 1 || failed !== undefined) failed = await allQueriesFail(bench, steps);
  }
  const shared = refused ?? failed;
  if (shared !== undefined) throw faulty(shared, seed);
}

function faulty({ mistake, problem, steps, cause }: Finding, seed: number): Error {
  const sequence = steps.map((step, at) => `  ${at + 1}. ${show(step)}`).join('\n') || '  (no command)';
  return raftError('RAFT_MACHINE_FAULTY', { context: { mistake, finding: problem, seed, sequence }, cause });
}
