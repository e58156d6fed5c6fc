// Defines the HTTP routes under `/v1/raft/`, with which operators inspect a Raft group and change its servers.
//
// Each definition also yields the command `grp raft NAME` and its help (see api/route.ts): `answer` runs on the node,
// and `text` formats the response for a terminal. The work itself is done in raft-requests.ts.
import { sanitizeText } from '@grp/core';
import type { MembershipStep } from '@grp/raft';
import { asDocument } from '../api/documents.ts';
import { optional, text, timeoutMs, toggle } from '../api/fields.ts';
import { get, post } from '../api/route.ts';
import type { LastBackup } from './last-backup.ts';
import type { RaftRequests, RaftStatusDocument } from './raft-requests.ts';

const group = text("Raft group, such as chat, dfs-meta or kv (default: the node's first group)", 64);
const id = text('name of the node, or id of its server from "raft status"', 256);

type ChangeInput = { readonly group?: string | undefined; readonly timeoutMs?: number | undefined };
const change = (raft: RaftRequests, { group: name, timeoutMs: ms }: ChangeInput, step: MembershipStep) =>
  raft.change(name, { steps: [step], timeoutMs: ms });

/** The default of `--timeout` for the commands that change a group's servers. */
const changeMs = 10_000;

/** With this route, `grp backup` reports a complete backup. It has no command of its own. */
export const backupDoneRoute = post('/v1/raft/backup-done', {
  summary: 'For `grp backup`: record that a backup is complete',
  async answer(lastBackup: LastBackup) {
    await lastBackup.record();
    return asDocument('raft.backup-done', {});
  },
});

/** The routes, by command name. A server that does not lead forwards a change of the servers to the leader. */
export const raftApi = {
  status: get('/v1/raft/status', {
    summary: 'Show the state of a server in a Raft group',
    right: 'metrics',
    description:
      'In the output, commitIndex is the last entry that a majority is known to have, appliedIndex is the last entry applied to the state machine, and lastIndex is the last entry in the log.',
    examples: {
      'Show the first local node': 'grp raft status',
      'Show the third node as JSON': 'grp raft status --node n3 --json',
    },
    flags: { group },
    answer: (raft: RaftRequests, input) => raft.status(input.group),
    text: raftStatusText,
  }),
  add: post('/v1/raft/add', {
    asks: 'leader',
    logs: ['group', 'id', 'address'],
    summary: 'Add a server to a Raft group',
    args: { id, address: text('its peer address', 300, 'H:P') },
    flags: { group, timeoutMs },
    waitMs: changeMs,
    answer: (raft: RaftRequests, input) =>
      change(raft, input, { type: 'add-learner', id: input.id, address: input.address }),
  }),
  promote: post('/v1/raft/promote', {
    asks: 'leader',
    logs: ['group', 'id'],
    summary: 'Turn a learner (a non-voting server) into a voter',
    description:
      'You need this only after "raft add" or "raft demote", because the leader promotes other learners automatically. Exits with code 6 if the server has not caught up yet.',
    examples: {
      'Promote a server after "raft add"': 'grp raft promote n3',
      'Send the request to a specific node': 'grp raft promote server3 --node 10.0.0.1:7953 --json',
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
    summary: 'Turn a voter into a learner (a non-voting server)',
    description:
      'The server keeps a replica of the data, but does not vote until you run "raft promote". If the group has another learner, the leader may promote that learner in its place.',
    examples: {
      'Demote a node that is often switched off': 'grp raft demote n3',
      'Send the request to a specific node': 'grp raft demote server3 --node 10.0.0.1:7953 --json',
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
    summary: 'Remove a server from a Raft group',
    description:
      'The server no longer votes or receives the log, and is not added back automatically. If the leader is removed, another server takes over.',
    examples: {
      'Remove a server whose disk is lost': 'grp raft remove n3',
      'Send the request to a specific node': 'grp raft remove server3 --node 10.0.0.1:7953 --json',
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
    summary: 'Transfer the leadership of a Raft group to another server',
    description:
      'The transfer takes a few milliseconds, during which requests wait. The new leader stays until the next election or transfer, unless another server has a higher --priority. Exits with code 6 if no server took over.',
    examples: {
      'Move the leadership away from a slow host': 'grp raft transfer',
      'Transfer it to a specific server': 'grp raft transfer n4 --json',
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
    summary: 'Check that all servers of a Raft group have the same state',
    description:
      'Each server calculates a digest of its state at the same log entry, and keeps working meanwhile. Exits with code 0 if all servers have the same state, with code 1 if their states differ or the comparison fails, and with code 7 if some servers could not be compared. The servers also run this check automatically every 10 minutes.',
    examples: {
      'Check the first Raft group of the first local node': 'grp raft verify',
      'Check the key-value store, and print JSON': 'grp raft verify --group kv --json',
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
    description:
      'Servers take a snapshot automatically after 100,000 entries. The command returns when the snapshot is on disk.',
    examples: {
      'Take a snapshot on the first local node': 'grp raft snapshot',
      'Take one on the third node, and print JSON': 'grp raft snapshot --node n3 --json',
    },
    flags: { group, timeoutMs },
    waitMs: 10_000,
    answer: (raft: RaftRequests, input) => raft.snapshot(input.group, input.timeoutMs),
    text: raftStatusText,
  }),
};

/** Formats the status of a server for a terminal. */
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
