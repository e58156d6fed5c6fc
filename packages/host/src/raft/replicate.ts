import { jsonCodec } from '@grp/core';
import { checkOptions, checkValue, is, required } from '@grp/core/edge';
import { RaftClient, type StateMachine, type WaitOptions } from '@grp/raft';
import {
  answerLost,
  checkApply,
  copyOfResult,
  decodeState,
  describeThrown,
  encodeState,
  errorOfThrown,
  valueMachine,
  type AnswerFormat,
  type GroupLevel,
  type LeveledState,
  type Thrown,
} from '@grp/raft/protocol';
import { nodeError } from '../errors.ts';
import { encrypted } from '../networks.ts';
import type { RaftContext } from '../options.ts';
import { isRoleReady, type RunningRole } from '../running-role.ts';
import type { HostedGroup } from './hosted-group.ts';

/** A state machine whose commands and answers are JSON values. Its state can also have a `Map`, `Set` or `bigint`. */
export interface ReplicatedMachine<State, Command, Answer> {
  /** The state of a new group: an object or an array. It is copied. */
  readonly initial: State;
  /**
   * Changes the state, and returns the answer. Every node calls it with the same commands in the same order, so it must
   * not use the time, random numbers or anything else outside. To refuse a command, throw before you change the state.
   */
  apply(state: State, command: Command): Answer;
}

/** A state of which every node with the role has a copy. */
export interface Replicated<State, Command, Answer> {
  /** This node's copy, which may lack the newest commands. Do not change it. */
  readonly local: State;
  /**
   * Applies a command once, and resolves when a majority has it on disk. Works on every node.
   * @throws GrpError NODE_COMMAND_REFUSED if `apply` throws; RAFT_STARTING, RAFT_NO_LEADER (nothing was done);
   * RAFT_ANSWER_LOST (it was applied); RAFT_OUTCOME_UNKNOWN
   */
  propose(command: Command, options?: { readonly signal?: AbortSignal; readonly timeoutMs?: number }): Promise<Answer>;
  /**
   * Reads a state that has every command that was acknowledged before the call, and returns a copy of the result. Works
   * on every node.
   * @throws GrpError CALLBACK_FAILED if `read` throws; RAFT_STARTING, RAFT_NO_LEADER
   */
  read<Value>(read: (state: State) => Value, options?: WaitOptions): Promise<Value>;
}

/** An answer in the log's sessions and on the wire. Nodes of 0.1.0 write and read only `answer` and `problem`. */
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
function answerIn<Answer>(role: string, outcome: Outcome<Answer>): Answer {
  if (!('problem' in outcome)) return outcome.answer;
  const { problem, thrown = { message: problem }, isApplied } = outcome;
  const cause = errorOfThrown(thrown);
  throw isApplied ? answerLost(cause) : nodeError('NODE_COMMAND_REFUSED', { context: { role, problem }, cause });
}

const machineChecks = {
  initial: required(is.such('an object or an array', (value) => typeof value === 'object' && value !== null)),
  apply: is.anything,
};

/** Opens the raft group of a role. Returns its state, and the function that adds the group's lifecycle to the role. */
export function replicate<State, Command, Answer>(
  context: RaftContext,
  role: string,
  machine: ReplicatedMachine<State, Command, Answer>,
  open: (stateMachine: StateMachine, leveled: LeveledState) => { group: HostedGroup; level: GroupLevel },
): { readonly state: Replicated<State, Command, Answer>; readonly runWith: (role: RunningRole) => RunningRole } {
  const { initial, apply } = checkOptions<{ initial: State; apply: unknown }>('replicate', machine, machineChecks);
  checkApply('replicate', 'apply', apply);
  // As a snapshot would return it, so that the state is the same before and after the first one.
  let state = decodeState(encodeState(initial).bytes).state as State;
  const { stateMachine, leveled } = valueMachine(
    {
      apply: (command: Command) => machine.apply(state, command),
      snapshot: () => state,
      restore: (saved) => void (state = saved as State),
    },
    { codec: jsonCodec, report: context.report, answers, levels: () => level },
  );
  const { group, level } = open(stateMachine, leveled);
  const { clock, random, network } = context;
  const ports = { streams: encrypted(context, network.streams), clock, random: random.fork(`client-${role}`) };
  let current: { readonly client: RaftClient; readonly group: string } | undefined;

  /** The client finds the leader, and has a session, so that a command that it repeats is applied once. */
  function client(): RaftClient {
    const { raft, wireName } = group; // throws while the server is not running
    if (current?.group === wireName) return current.client;
    void current?.client.close();
    const servers = [...new Set([network.self, ...Object.values(raft.status().configuration.addresses)])];
    current = { client: new RaftClient(ports, { servers, group: wireName, label: group.label }), group: wireName };
    return current.client;
  }

  return {
    state: {
      get local() {
        return state;
      },
      async propose(command, options) {
        const bytes = await client().propose(jsonCodec.encode(command ?? null), options);
        return answerIn(role, jsonCodec.decode(bytes) as Outcome<Answer>);
      },
      async read(read, options) {
        checkValue('read', 'the function', read, is.function);
        return group.raft.read(() => copyOfResult(read(state)), options);
      },
    },
    runWith: (own) => ({
      ...own,
      async start() {
        await group.start();
        await own.start?.();
      },
      async stop(how) {
        try {
          await own.stop?.(how);
        } finally {
          await current?.client.close();
          await group.stop(how);
        }
      },
      started: () => group.hasStarted && (own.started?.() ?? isRoleReady(own)),
      ready: () => group.notReady() === undefined && isRoleReady(own),
      notReady: () => group.notReady() ?? own.notReady?.(),
    }),
  };
}
