import { jsonCodec, silentLogger } from '@grp/core';
import { checkOptions, checkValue, is, required, type Report, type SizedState } from '@grp/core/edge';
import { RaftClient, type StateMachine, type Versions, type WaitOptions } from '@grp/raft/portable';
import { withoutTracing } from '@grp/raft/internal';
import {
  answerLost,
  checkApply,
  checkVersioned,
  copyOfResult,
  describeThrown,
  errorOfThrown,
  machineOfState,
  memoryCheck,
  raftError,
  sizedValues,
  valueMachine,
  type AnswerFormat,
  type GroupLevel,
  type ConsistentState,
  type StateFunctions,
  type Thrown,
} from '@grp/raft/protocol';
import { memoryCapacity } from '../health/capacity.ts';
import { nodeError } from '../errors.ts';
import { encrypted } from '../network/encryption.ts';
import type { RaftContext } from '../options/options.ts';
import { isRoleReady, type RunningRole } from '../roles/running-role.ts';
import { differenceWarning, snapshotWarning } from './group-reports.ts';
import type { HostedGroup } from './hosted-group.ts';
import { ownStoreOf } from './own-store.ts';

/** A state machine whose commands and responses are JSON values. Its state can also have a `Map`, `Set` or `bigint`. */
export interface ReplicatedMachine<State, Command, Answer> extends Omit<
  StateFunctions<State, Command, Answer>,
  'apply'
> {
  /**
   * Changes the state, and returns the response. Every node calls it with the same commands in the same order, so it
   * must not use the time, random numbers or anything else outside. To refuse a command, throw before you change the
   * state. If the machine declares a `version`, that of the group is passed, too.
   */
  apply(state: State, command: Command, version?: number): Answer;
  /** With it, the node shows the size of the state, and commands fail with RAFT_FULL before a node runs out of memory. */
  readonly memory?: {
    /** About how much memory the state needs. It is called for each command, so keep a running sum in the state. */
    usedBytes(state: State): number;
    /** Whether a command can make the state larger. All others pass also when the state is full. */
    grows(command: Command): boolean;
  };
}

/** A state of which every node with the role has a replica. */
export interface Replicated<State, Command, Answer> {
  /**
   * This node's replica, which may lack the newest commands; until `restore` has succeeded, all of them. Do not change
   * it.
   */
  readonly local: State;
  /** The version of the group's state machine. */
  readonly versions: Versions;
  /**
   * Applies a command once, and resolves when a majority has it on disk. Works on every node.
   * @throws GrpError NODE_COMMAND_REFUSED if `apply` throws; RAFT_STARTING, RAFT_NO_LEADER, RAFT_VERSION_UNAVAILABLE, RAFT_FULL
   * (nothing was done); RAFT_ANSWER_LOST (it was applied); RAFT_OUTCOME_UNKNOWN
   */
  propose(command: Command, options?: { readonly signal?: AbortSignal; readonly timeoutMs?: number }): Promise<Answer>;
  /**
   * Reads a state that has every command that was acknowledged before the call, and returns a copy of the result. Works
   * on every node.
   * @throws GrpError CALLBACK_FAILED if `read` throws; RAFT_STARTING, RAFT_NO_LEADER, RAFT_REPLICAS_DIFFER
   */
  read<Value>(read: (state: State) => Value, options?: WaitOptions): Promise<Value>;
}

/** A response in the log's sessions and on the wire. Nodes of 0.1.0 write and read only `answer` and `problem`. */
type Outcome<Answer> =
  | { readonly answer: Answer }
  | { readonly problem: string; readonly thrown?: Thrown; readonly isApplied?: true };

function failed(cause: unknown, more: { readonly isApplied?: true } = {}): Uint8Array {
  const thrown = describeThrown(cause);
  return Buffer.from(JSON.stringify({ problem: thrown.message, thrown, ...more }));
}

const answers: AnswerFormat = {
  done: (answer, encode) => encode({ answer }),
  refused: (cause) => failed(cause),
  lost: (cause) => failed(cause, { isApplied: true }),
};

/** @throws GrpError NODE_COMMAND_REFUSED, RAFT_ANSWER_LOST */
function unwrapOutcome<Answer>(role: string, outcome: Outcome<Answer>): Answer {
  if (!('problem' in outcome)) return outcome.answer;
  const { problem, thrown = { message: problem }, isApplied } = outcome;
  const cause = errorOfThrown(thrown);
  throw isApplied ? answerLost(cause) : nodeError('NODE_COMMAND_REFUSED', { context: { role, problem }, cause });
}

function stoppedError(id: string): Error {
  const hint = 'Nothing was sent. Start a new node.';
  return raftError('RAFT_STOPPED', { context: { id, reason: 'its node is closed' }, hint });
}

const machineChecks = {
  initial: required(is.such('an object or an array', (value) => typeof value === 'object' && value !== null)),
  apply: is.anything,
  version: is.anything,
  versionOf: is.function,
  migrate: is.function,
  snapshot: is.function,
  restore: is.function,
  memory: memoryCheck,
};

/** Opens the raft group of a role. Returns its state, and the function that adds the group's lifecycle to the role. */
export function replicate<State, Command, Answer>(
  context: RaftContext,
  role: string,
  machine: ReplicatedMachine<State, Command, Answer>,
  open: (
    stateMachine: StateMachine,
    consistent: ConsistentState & { readonly sized: SizedState | undefined },
  ) => HostedGroup,
): { readonly state: Replicated<State, Command, Answer>; readonly runWith: (role: RunningRole) => RunningRole } {
  const { apply } = checkOptions<{ [Name in keyof typeof machineChecks]?: unknown }>(
    'replicate',
    machine,
    machineChecks,
  );
  checkApply('replicate', 'apply', apply);
  checkVersioned('replicate', machine);
  const kept = machineOfState(machine);
  const levels = (): GroupLevel => group.consistency.level;
  const { clock, random, network, report } = context;
  const { stateMachine, ...consistent } = valueMachine(kept, { codec: jsonCodec, report, answers, levels });
  const group = open(stateMachine, { ...consistent, sized: sizedOf(machine, kept.state, report) });
  const { versions } = group.consistency;
  const ports = {
    streams: encrypted(context, network.streams),
    clock,
    random: random.fork(`client-${role}`),
    ownStore: ownStoreOf(group.server).expected,
  };
  let isStopped = false;
  let current: { readonly client: RaftClient; readonly group: string } | undefined;

  /** The client finds the leader, and has a session, so that a command that it repeats is applied once. */
  function client(): RaftClient {
    const { raft, wireName } = group; // throws while the server is not running
    if (isStopped) throw stoppedError(role);
    if (current?.group === wireName) return current.client;
    void current?.client.close();
    const servers = [...new Set([network.self, ...Object.values(raft.status().configuration.addresses)])];
    current = {
      client: withoutTracing(
        new RaftClient(ports, { servers, group: wireName, label: group.label, logger: silentLogger }),
      ),
      group: wireName,
    };
    return current.client;
  }

  return {
    state: {
      get local() {
        return kept.state();
      },
      versions,
      async propose(command, options) {
        const encoded = jsonCodec.encode(command ?? null);
        if (versions.isBehind && consistent.versioned.neededBy(encoded) > versions.current) {
          await versions.prepare(encoded, options);
        }
        const bytes = await client().propose(encoded, options);
        return unwrapOutcome(role, jsonCodec.decode(bytes) as Outcome<Answer>);
      },
      async read(read, options) {
        checkValue('read', 'the function', read, is.function);
        return group.server.read(() => copyOfResult(read(kept.state())), options);
      },
    },
    runWith: (own) =>
      withGroup(own, group, async () => {
        isStopped = true;
        await current?.client.close();
      }),
  };
}

function sizedOf<State, Command>(
  { memory }: Pick<ReplicatedMachine<State, Command, unknown>, 'memory'>,
  state: () => State,
  report: Report,
): SizedState | undefined {
  if (memory === undefined) return undefined;
  return sizedValues<Command>(
    { usedBytes: () => memory.usedBytes(state()), grows: (command) => memory.grows(command) },
    { decode: (command) => jsonCodec.decode(command), report },
  );
}

/** Adds the lifecycle and the findings of its group to a role. */
function withGroup(own: RunningRole, group: HostedGroup, closeClient: () => Promise<void>): RunningRole {
  return {
    ...own,
    async start() {
      await group.start();
      await own.start?.();
    },
    async stop(how) {
      try {
        await own.stop?.(how);
      } finally {
        await closeClient();
        await group.stop(how);
      }
    },
    started: () => group.hasStarted && (own.started?.() ?? isRoleReady(own)),
    ready: () => group.notReady() === undefined && isRoleReady(own),
    warning: () => differenceWarning(group.consistency) ?? snapshotWarning(group.consistency) ?? own.warning?.(),
    capacities: () => [...memoryCapacity('state', group.budget?.status, 'delete data'), ...(own.capacities?.() ?? [])],
    notReady: () => group.notReady() ?? own.notReady?.(),
  };
}
