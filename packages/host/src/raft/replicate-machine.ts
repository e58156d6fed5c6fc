// Runs the state machine that `openRaft` takes as the state of a role. Its log, its snapshots and its errors are the same
// as with `openRaft`, so `connectRaft` can talk to it, and a backup of one can be restored into the other.
//
// replicate.ts has the other form of `context.replicate`. The two store different responses in their clients' sessions,
// so a role that has data must keep its form.
import { jsonCodec, type GrpError, type Report } from '@grp/core';
import { checkOptions, detached, is, RunningCalls, traced } from '@grp/core/internal';
import {
  checkMachine,
  checkVersioned,
  codecCheck,
  decoded,
  memoryCheck,
  sizedValues,
  valueMachine,
  type RaftClient,
  type ValueMachine,
} from '@grp/raft/internal';
import { createRequests, type OpenRaftOptions, type RaftServer } from '@grp/raft/internal/node';
import { nodeError } from '../errors.ts';
import type { RaftContext } from '../options/options.ts';
import type { RunningRole } from '../roles/running-role.ts';
import { withGroup, type OpenGroup, type ReplicatedRole } from './replicate.ts';

/** The options of `openRaft` that describe the state machine. The node supplies the others. */
export type RaftMachine<Command, Answer, Query = Command, Result = Answer> = Pick<
  OpenRaftOptions<Command, Answer, Query, Result>,
  'stateMachine' | 'codec' | 'memory'
>;

/** What a program uses of the server that `openRaft` returns. The node offers the rest to operators. */
export type ReplicatedRaft<Command, Answer, Query = Command, Result = Answer> = Pick<
  RaftServer<Command, Answer, Query, Result>,
  'propose' | 'read' | 'versions'
>;

const machineChecks = { stateMachine: is.anything, codec: codecCheck, memory: memoryCheck };

/** The state machines that a group has begun to fill. A second start would apply the log to them again. */
const started = new WeakSet<object>();

/** Opens the Raft group of a role for a state machine of `openRaft`. */
export function replicateMachine<Command, Answer, Query, Result>(
  { name: id, clock, logger, report, fail }: RaftContext,
  role: string,
  given: RaftMachine<Command, Answer, Query, Result>,
  open: OpenGroup,
): ReplicatedRole<ReplicatedRaft<Command, Answer, Query, Result>> {
  const { stateMachine, codec = jsonCodec, memory } = checkOptions('replicate', given, machineChecks);
  checkMachine('replicate', 'stateMachine', stateMachine);
  checkVersioned('replicate', stateMachine);

  // The corruption of a database must be on record before the node stops, because the program may then end the process.
  const onCorrupt: Report = (error) => void Promise.resolve(values.onDisk?.corruptionMarked).then(() => fail(error));
  const values: ValueMachine<Result, Query> = valueMachine(stateMachine, { codec, report, onCorrupt });
  if (values.onDisk === undefined && started.has(stateMachine)) {
    const problem = 'a node has already filled its state machine, so create a new one for each start';
    throw nodeError('NODE_ROLE_INVALID', { context: { role, problem } });
  }
  const sized = memory && sizedValues(memory, { decode: (command) => decoded(command, codec), report });
  const group = open(values.stateMachine, { ...values, codec, sized });
  const { server } = group;

  // The server replaces its client when its group is restored, so the client is looked up for each call.
  const current = (): RaftClient<Command, Answer, Query, Result> => {
    void group.raft; // throws while the server is not running
    return server.client() as RaftClient<Command, Answer, Query, Result>;
  };
  const client: Pick<ReturnType<typeof current>, 'propose' | 'read'> = {
    propose: async (command, how) => current().propose(command, how),
    read: async (query, how) => current().read(query, how),
  };
  let refusal: GrpError | undefined;
  const parts = { server, client, values, clock, logger, refusal: () => refusal };
  const requests = createRequests({ id, group: role, servers: {}, stateMachine, codec }, parts);
  const calls = new RunningCalls();
  const call = <Value>(name: string, how: unknown, work: () => Promise<Value>): Promise<Value> =>
    traced(name, how, () => detached(() => calls.run(work)));

  const runWith = (own: RunningRole): RunningRole => {
    const whole = withGroup(own, group);
    return {
      ...whole,
      start() {
        started.add(stateMachine);
        return whole.start?.();
      },
      async stop(how) {
        // Without a leader, the calls in flight are only waiting for an election.
        if (how.leave && server.status()?.leader !== undefined) await calls.finished(clock);
        try {
          await whole.stop?.(how);
        } finally {
          refusal = nodeError('NODE_STOPPED');
          values.stopWaiting();
        }
      },
    };
  };
  const state: ReplicatedRaft<Command, Answer, Query, Result> = {
    propose: (command, how) => call('raft.propose', how, () => requests.propose(command, how)),
    read: (query, how) => call('raft.read', how, () => requests.read(query, how)),
    versions: server.consistency.versions,
  };
  return { state, runWith };
}
