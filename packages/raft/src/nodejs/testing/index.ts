/**
 * Tests a state machine on simulated servers, without sockets, in any test runner.
 *
 * {@link checkStateMachine} runs a {@link MachineTest}.
 *
 * @module
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jsonCodec, type Codec } from '@grp/core';
import { callNow, checkOptions, checkValue, is, required, type OptionChecks } from '@grp/core/edge';
import { mix } from '@grp/core/wire';
import { codecCheck } from '../../checks.ts';
import { raftError } from '../../errors.ts';
import { checkMachine } from '../../state/callbacks.ts';
import { checkVersioned } from '../../state/value-machine.ts';
import { readBackup, replay, type Backup } from './backup.ts';
import { allQueriesFail, allRefused, probe, shortest, type Bench, type Finding } from './probes.ts';
import { isMember, raise, Server, show, type ClockName, type TestedMachine } from './server.ts';

export type { GroupMember, TestedMachine } from './server.ts';

/** A state machine, and what to try with it. */
export interface MachineTest<Command> {
  /** Returns a new machine with a state of its own. */
  readonly machine: () => TestedMachine<Command>;
  /** Commands to choose from, or a function that makes one. `random` returns a number from 0 to below 1. */
  readonly commands: readonly Command[] | ((random: () => number) => Command);
  /** They show what commands do not, such as a field that no response contains (default: none). */
  readonly queries?: readonly unknown[];
  /** The code that runs in production now. It must agree with `machine` until the version rises. */
  readonly previous?: () => TestedMachine<never>;
  /** A backup, or the `dataDir` of a stopped server. The servers start from it, and replay its log. */
  readonly backup?: string;
  /** Default JSON. */
  readonly codec?: Codec;
  /** The number of sequences (default 50; with `onDisk`, 5; with `backup`, 1). */
  readonly runs?: number;
  /** The most commands in a sequence (default 20). */
  readonly commandsMax?: number;
  /** Default 1. */
  readonly seed?: number;
  /** See `DatabaseTest`. */
  readonly onDisk?: false;
}

/** A `MachineTest` for a state in files. The kit also restarts such machines, and closes them with `Symbol.dispose`. */
export interface DatabaseTest<Command> extends Omit<MachineTest<Command>, 'machine' | 'previous' | 'onDisk'> {
  readonly onDisk: true;
  /** Returns a machine whose state is in this temporary directory. */
  readonly machine: (directory: string) => TestedMachine<Command>;
  /** The same for the code that runs in production now. */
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
 * Runs a state machine on simulated servers that have different clocks, crash, and restore snapshots. It needs no sockets,
 * and works with every test runner.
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

function createBench(options: AnyTest, backup: Backup | undefined): Bench {
  const { machine, previous, onDisk = false, queries = [], codec = jsonCodec } = options;
  /** Only servers with a database, which must be closed. */
  const opened = new Map<Server, { readonly made: Partial<Disposable>; readonly directory: string }>();
  let root: string | undefined;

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

  /** Returns its directory. */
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

/** Plays random sequences. @throws GrpError RAFT_MACHINE_FAULTY */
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
  // A failure that all servers share is a finding if no run is without it.
  let [refused, failed]: [Finding?, Finding?] = [];
  for (let run = 1; run <= runs; run++) {
    // Short sequences come first.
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
