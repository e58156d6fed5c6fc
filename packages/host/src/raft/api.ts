// Defines the HTTP routes under `/v1/raft/`, with which operators inspect a Raft group and change its servers.
//
// Each definition also yields the command `grp raft NAME` and its help (see api/route.ts): `answer` runs on the node,
// and `text` formats the response for a terminal. The work itself is done in raft-requests.ts.
import { sanitizeText } from '@grp/core';
import type { MembershipStep } from '@grp/raft';
import { optional, text, timeoutMs, toggle } from '../api/fields.ts';
import { get, post } from '../api/route.ts';
import type { RaftRequests, RaftStatusDocument } from './raft-requests.ts';

const group = text('raft group, such as chat, dfs-meta or kv (default: the first one of the node)', 64);
const id = text('name of the node, or id of its server from "raft status"', 256);

type ChangeInput = { readonly group?: string | undefined; readonly timeoutMs?: number | undefined };
const change = (raft: RaftRequests, { group: name, timeoutMs: ms }: ChangeInput, step: MembershipStep) =>
  raft.change(name, { steps: [step], timeoutMs: ms });

/** The default of `--timeout` for the commands that change a group's servers. */
const changeMs = 10_000;

/** The routes, by command name. A server that does not lead forwards a change of the servers to the leader. */
export const raftApi = {
  status: get('/v1/raft/status', {
    summary: 'Show the state of a server in a raft group',
    right: 'metrics',
    description:
      'commitIndex: the last entry that is known to be on a majority. appliedIndex: the last entry in the state machine. lastIndex: the end of the log.',
    examples: {
      'The first local node': 'grp raft status',
      'The third, for a script': 'grp raft status --node n3 --json',
    },
    flags: { group },
    ignoresUnknown: true,
    answer: (raft: RaftRequests, input) => raft.status(input.group),
    text: raftStatusText,
  }),
  add: post('/v1/raft/add', {
    asks: 'leader',
    logs: ['group', 'id', 'address'],
    summary: 'Add a server to a raft group',
    args: { id, address: text('its peer address', 300, 'H:P') },
    flags: { group, timeoutMs },
    waitMs: changeMs,
    answer: (raft: RaftRequests, input) =>
      change(raft, input, { type: 'add-learner', id: input.id, address: input.address }),
  }),
  promote: post('/v1/raft/promote', {
    asks: 'leader',
    logs: ['group', 'id'],
    summary: 'Let a learner vote',
    description:
      'Needed after "raft add" and "raft demote"; the leader promotes other learners by itself. Exit code 6: the server is not up to date yet.',
    examples: {
      'After raft add': 'grp raft promote n3',
      'Asked of a certain node': 'grp raft promote server3 --node 10.0.0.1:7953 --json',
    },
    args: { id },
    flags: { group, timeoutMs },
    waitMs: changeMs,
    answer: (raft: RaftRequests, input) => change(raft, input, { type: 'promote', id: input.id }),
    text: raftStatusText,
  }),
  demote: post('/v1/raft/demote', {
    asks: 'leader',
    logs: ['group', 'id'],
    summary: 'Take the vote of a server, and keep it as a learner',
    description:
      'The server keeps a replica of the data, and gets no vote until "raft promote". If the group has another learner, the leader may give it the vote.',
    examples: {
      'A node that is often switched off': 'grp raft demote n3',
      'Asked of a certain node': 'grp raft demote server3 --node 10.0.0.1:7953 --json',
    },
    args: { id },
    flags: { group, timeoutMs },
    waitMs: changeMs,
    answer: (raft: RaftRequests, input) => change(raft, input, { type: 'demote', id: input.id }),
    text: raftStatusText,
  }),
  remove: post('/v1/raft/remove', {
    asks: 'leader',
    logs: ['group', 'id'],
    summary: 'Remove a server from a raft group',
    description:
      'The server no longer votes or receives the log, and is not added again by itself. If the leader is removed, another server takes over.',
    examples: {
      'One whose disk is lost': 'grp raft remove n3',
      'Asked of a certain node': 'grp raft remove server3 --node 10.0.0.1:7953 --json',
    },
    args: { id },
    flags: { group, timeoutMs },
    waitMs: changeMs,
    answer: (raft: RaftRequests, input) => change(raft, input, { type: 'remove', id: input.id }),
    // A leader that has removed itself is not ready. The operator intended that, so don't show it as a problem.
    text: (status) => raftStatusText(status.removed ? { ...status, notReady: null } : status),
  }),
  transfer: post('/v1/raft/transfer', {
    asks: 'leader',
    logs: ['group', 'id'],
    summary: 'Let another server lead a raft group',
    description:
      'Takes some milliseconds, during which requests wait. The new leader stays until the next election or transfer, unless another server has a higher --priority. Exit code 6: no server took over.',
    examples: {
      'Away from a leader on a slow host': 'grp raft transfer',
      'To a certain server': 'grp raft transfer n4 --json',
    },
    args: { id: optional(id) },
    flags: { group },
    answer: (raft: RaftRequests, input) => raft.transfer(input.group, input.id),
    text: ({ from, leader }) =>
      from === leader
        ? `${sanitizeText(from)} is already the leader.`
        : `${sanitizeText(from)} has handed over to ${sanitizeText(leader ?? 'another')}.`,
  }),
  verify: post('/v1/raft/verify', {
    summary: 'Compare the whole state of all servers of a raft group',
    description:
      'Each server calculates a digest of its state after the same entry, while it keeps working. Exit code 0: all servers were compared, and are equal. 1: the replicas differ, or the comparison has failed. 7: not all servers were compared. Servers also do this by themselves every 10 minutes.',
    examples: {
      'The first Raft group of the first local node': 'grp raft verify',
      'The key-value store, for a script': 'grp raft verify --group kv --json',
    },
    flags: {
      group,
      timeoutMs,
      'clear-alarm': toggle('first clear the alert about replicas that differ, on all servers'),
    },
    logs: ['group', 'clear-alarm'],
    waitMs: 60_000,
    answer: (raft: RaftRequests, input) => raft.verify(input.group, input.timeoutMs, input['clear-alarm']),
    text: ({ group: name, index, isEqual, digests }) =>
      [
        ...Object.entries(digests).map(
          ([server, digest]) =>
            `${sanitizeText(server)}  ${digest ?? 'not compared: down, behind, or of another release or version'}`,
        ),
        isEqual
          ? `All replicas of ${sanitizeText(name)} are equal after entry ${index}.`
          : `It is not known whether the replicas of ${sanitizeText(name)} are equal. Try again when all servers run the same code and have caught up.`,
      ].join('\n'),
  }),
  snapshot: post('/v1/raft/snapshot', {
    summary: 'Take a snapshot, so that the next start is faster',
    description: 'Servers do this by themselves after 100,000 entries. Ends when the snapshot is on disk.',
    examples: {
      'The first local node': 'grp raft snapshot',
      'The third, for a script': 'grp raft snapshot --node n3 --json',
    },
    flags: { group, timeoutMs },
    waitMs: 10_000,
    answer: (raft: RaftRequests, input) => raft.snapshot(input.group, input.timeoutMs),
    text: raftStatusText,
  }),
};

/** Formats the status of a server for a terminal. The last lines are optional, and older nodes omit their fields. */
export function raftStatusText(status: RaftStatusDocument): string {
  const { id: name, role, term, leader, commitIndex, appliedIndex, lastIndex, voters, learners, notReady } = status;
  return [
    `${name} in ${status.group}: ${role}${status.recovering ? ' (recovering)' : ''}, term ${term}, leader ${leader ?? 'unknown'}`,
    `committed ${commitIndex}, applied ${appliedIndex}, last ${lastIndex}`,
    `voters ${voters.join(', ')}${learners.length === 0 ? '' : `; learners ${learners.join(', ')}`}`,
    ...(status.permanentLearners ? [`not promoted automatically: ${status.permanentLearners.join(', ')}`] : []),
    ...(notReady ? [`not ready: ${sanitizeText(notReady, { lengthMax: 500 })}`] : []),
    ...(status.warning ? [`warning: ${sanitizeText(status.warning, { lengthMax: 500 })}`] : []),
  ].join('\n');
}
