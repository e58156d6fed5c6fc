import { causeText } from '@grp/core';
import { RaftClient, type StateMachine } from '@grp/raft';
import { nodeError } from '../errors.ts';
import { encrypted } from '../networks.ts';
import type { RaftContext } from '../options.ts';
import { isRoleReady, type RunningRole } from '../running-role.ts';
import type { HostedGroup } from './hosted-group.ts';

/** A state machine whose state, commands and answers are JSON values. */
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
   * RAFT_OUTCOME_UNKNOWN
   */
  propose(command: Command, options?: { readonly signal?: AbortSignal; readonly timeoutMs?: number }): Promise<Answer>;
  /** Reads a state that has every command that was acknowledged before the call. Works on every node. */
  read<Value>(read: (state: State) => Value): Promise<Value>;
}

type Outcome<Answer> = { readonly answer: Answer } | { readonly problem: string };

const encode = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));
const decode = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes));

/** Opens the raft group of a role. Returns its state, and the function that adds the group's lifecycle to the role. */
export function replicate<State, Command, Answer>(
  context: RaftContext,
  role: string,
  machine: ReplicatedMachine<State, Command, Answer>,
  open: (stateMachine: StateMachine) => HostedGroup,
): { readonly state: Replicated<State, Command, Answer>; readonly runWith: (role: RunningRole) => RunningRole } {
  let state = decode(encode(machine.initial)) as State;
  const stateMachine: StateMachine = {
    apply(command) {
      try {
        return encode({ answer: machine.apply(state, decode(command) as Command) });
      } catch (cause) {
        // The command stays in the log. If it stopped the node, it would do so on every node and after every restart.
        return encode({ problem: causeText(cause) });
      }
    },
    snapshot: () => encode(state),
    restore(snapshot) {
      state = decode(snapshot) as State;
    },
  };
  const group = open(stateMachine);
  const { clock, random, network } = context;
  const ports = { streams: encrypted(context, network.streams), clock, random: random.fork(`client-${role}`) };
  let current: { readonly client: RaftClient; readonly group: string } | undefined;

  /** The client finds the leader, and has a session, so that a command that it repeats is applied once. */
  function client(): RaftClient {
    const { raft, wireName } = group; // throws while the server is not running
    if (current?.group === wireName) return current.client;
    current?.client.close();
    const servers = [...new Set([network.self, ...Object.values(raft.status().configuration.addresses)])];
    current = { client: new RaftClient(ports, { servers, group: wireName }), group: wireName };
    return current.client;
  }

  return {
    state: {
      get local() {
        return state;
      },
      async propose(command, options) {
        const outcome = decode(await client().propose(encode(command ?? null), options)) as Outcome<Answer>;
        if ('problem' in outcome)
          throw nodeError('NODE_COMMAND_REFUSED', { context: { role, problem: outcome.problem } });
        return outcome.answer;
      },
      read: async (read) => group.raft.read(() => read(state)),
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
          current?.client.close();
          await group.stop(how);
        }
      },
      started: () => group.hasStarted && (own.started?.() ?? isRoleReady(own)),
      ready: () => group.notReady() === undefined && isRoleReady(own),
      notReady: () => group.notReady() ?? own.notReady?.(),
    }),
  };
}
