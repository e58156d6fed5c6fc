// The errors of the raft package. The table defines each code with its kind, message and hint. A `$name` in a text is
// filled in from the error's context, and `traits` tell retry loops whether another attempt is useful and safe (see
// `mayRetry` in core/src/edge/retry.ts).
//
// The functions below the table build the errors whose text depends on the situation.
import { defineErrors, GrpError, type LogFields } from '@grp/core';
import { causeText, isRecord, sharedTraits } from '@grp/core/internal';
import { pinnedMax } from './managed/group/facts.ts';

/** Creates the `GrpError` for one of the codes below. */
export const raftError = defineErrors({
  // The leader cannot accept or complete a request.
  RAFT_NOT_LEADER: {
    kind: 'conflict',
    traits: sharedTraits.RAFT_NOT_LEADER,
    message: '$id is not the leader; the leader is $leader.',
    hint: 'Send the request to the leader. Nothing was changed.',
  },
  RAFT_NO_LEADER: {
    kind: 'no-quorum',
    traits: sharedTraits.RAFT_NO_LEADER,
    message: '$id knows no leader.',
    hint: 'Nothing was changed. Check that a majority of the servers is running, and that address, group and key are right.',
  },
  RAFT_TRANSFERRING: {
    kind: 'conflict',
    traits: sharedTraits.RAFT_TRANSFERRING,
    message: '$id is handing over the leadership.',
    hint: 'Nothing was changed. Try again at the next leader.',
  },
  RAFT_OVERLOADED: {
    kind: 'failure',
    traits: sharedTraits.RAFT_OVERLOADED,
    message: 'Too many commands or reads are waiting on $id.',
    hint: 'Nothing was changed. Try again later, with fewer requests at a time.',
  },
  RAFT_LOW_ON_SPACE: {
    kind: 'failure',
    traits: sharedTraits.RAFT_LOW_ON_SPACE,
    message: 'The disk of $id is nearly full.',
    hint: 'Nothing was changed. Free some disk space.',
  },
  RAFT_FULL: {
    kind: 'failure',
    message: 'The state cannot grow: $problem.',
    hint: 'Nothing was changed. Delete data, which still works, or give that server more memory.',
  },
  RAFT_OUTCOME_UNKNOWN: {
    kind: 'unreachable',
    traits: sharedTraits.RAFT_OUTCOME_UNKNOWN,
    message: 'It is not known whether the proposal was carried out.',
    hint: 'Check the state first: a new call may carry it out twice, unless it has the same session and sequence number.',
  },
  RAFT_OVERWRITTEN: {
    kind: 'conflict',
    traits: sharedTraits.RAFT_OVERWRITTEN,
    message: 'Another leader took over before a majority had the command, so it was not carried out.',
    hint: 'Propose it again.',
  },
  RAFT_SESSION_REFUSED: {
    kind: 'conflict',
    message: 'The session refused the command: $problem.',
    hint: 'If the session has ended, the command may have been carried out. Open a new session and check the state.',
  },
  RAFT_CHANGE_REFUSED: {
    kind: 'conflict',
    message: 'This change of the servers is not possible: $problem.',
    hint: 'Nothing was changed. Check the status of the group.',
  },

  // Commands, responses and the application's state machine.
  RAFT_COMMAND_TOO_LONG: {
    kind: 'usage',
    message: 'The command has $bytes bytes, more than $bytesMax.',
    hint: 'Split the command.',
  },
  RAFT_COMMAND_NOT_BYTES: {
    kind: 'usage',
    message: 'The command is of type $type, but without a codec it must be bytes.',
    hint: 'Give a codec, for example `codec: jsonCodec` of @grp/core, or a Uint8Array.',
  },
  RAFT_COMMAND_REFUSED: {
    kind: 'conflict',
    message: 'The state machine refused the command: $reason',
    hint: 'Correct the command. The state is as before, unless apply changed it before it threw.',
  },
  RAFT_ANSWER_LOST: {
    kind: 'failure',
    message: 'The command was applied, but its response cannot be delivered: $reason.',
    hint: 'Do not repeat the command. Let apply return a short value that the codec can encode.',
  },
  RAFT_MACHINE_INCOMPLETE: {
    kind: 'usage',
    message: 'The state machine has no function $names, so its log grows without a limit.',
    hint: 'Add snapshot and restore.',
  },
  RAFT_VERSION_UNAVAILABLE: {
    kind: 'conflict',
    message: 'The version of the state machine cannot rise: $problem.',
    hint: 'The command was not stored. Try again when all servers run the new code; versions.possible waits for that.',
  },
  RAFT_VERSION_NEWER: {
    kind: 'conflict',
    message: 'The group has version $version of the state machine, but this code knows only version $known.',
    hint: 'Start this server with the new code. Its data is unchanged.',
  },
  RAFT_MIGRATION_FAILED: {
    kind: 'failure',
    message: 'The migration of the state to version $version has failed: $reason.',
    hint: 'Correct migrate, and start this server with that code. Its data is unchanged, but older code cannot run on it.',
  },

  // The stored state, its snapshots, and the comparison of replicas.
  RAFT_STATE_UNFIT: {
    kind: 'conflict',
    message: 'The state on disk does not belong to this log: it has applied entry $index, but $problem.',
    hint: 'The state is unchanged. Check dataDir. If it is right, move the database away and start again: the server rebuilds it from its log, or from the other servers.',
  },
  RAFT_STATE_CORRUPT: {
    kind: 'failure',
    message: 'The database of this server is corrupt: $reason.',
    hint: 'Check the disk, and start the server again: it rebuilds the database from its snapshot and its log. If that fails too and the other servers work, move its directory and its database away, and start it as a new server.',
  },
  RAFT_REPLICAS_DIFFER: {
    kind: 'failure',
    traits: sharedTraits.RAFT_REPLICAS_DIFFER,
    message: 'The replicas of the Raft group $group differ: $problem.',
    hint: 'Find out which replica is right, and correct the state machine. Then refill the other servers, or run: grp raft verify --clear-alarm',
  },
  RAFT_MACHINE_FAULTY: {
    kind: 'failure',
    message: '$finding\nThe shortest sequence that shows it (seed $seed):\n$sequence',
    hint: 'Correct the state machine. The same seed gives the same commands.',
  },
  RAFT_NOT_VERIFIED: {
    kind: 'failure',
    message: 'The replicas of the Raft group $group were not compared: $problem.',
    hint: 'Try again when the group has a leader, and with a longer timeout if the state is large.',
  },
  RAFT_SNAPSHOT_FAILED: {
    kind: 'failure',
    message: '$id cannot take a snapshot: $reason.',
    hint: 'No data is lost. The server keeps its log, which grows, and tries again.',
  },

  // Clients, their connections and their queries.
  RAFT_CLIENT_CLOSED: {
    kind: 'usage',
    message: 'The client of the Raft group $group is closed.',
    hint: 'Nothing was changed. Create another client.',
  },
  RAFT_KEYS_UNSUPPORTED: {
    kind: 'usage',
    message: '$runtime cannot encrypt the streams of raft, because they use TLS with a pre-shared key.',
    hint: 'Run the program with Node.js. On a network that you trust, you can pass insecure: true instead of keys.',
  },
  RAFT_CLIENTS_REFUSED: {
    kind: 'denied',
    message: 'The server at $address does not accept clients of the Raft group $group.',
    hint: 'Nothing was changed. Open the servers with `clients: true`.',
  },
  RAFT_QUERIES_REFUSED: {
    kind: 'usage',
    message: 'The state machine of the Raft group $group does not support queries.',
    hint: 'Add a function `query` to the state machine.',
  },
  RAFT_QUERY_FAILED: {
    kind: 'failure',
    message: 'The state machine of the server at $address could not respond to the query: $reason.',
    hint: 'Correct the query or the state machine. The property cause has the error. Without a codec, query must return plain JSON, such as [...map] for a Map.',
  },
  RAFT_SERVERS_MISSING: {
    kind: 'usage',
    message: 'There is no server address for the Raft group $group.',
    hint: 'Give the address of one running server, as host:port.',
  },

  // Starting, stopping and reaching a server.
  RAFT_SERVER_UNNAMED: {
    kind: 'usage',
    message: '$id is not one of the servers: $servers.',
    hint: 'Add this id and its address to `servers`.',
  },
  RAFT_FOLDER_TAKEN: {
    kind: 'conflict',
    message: 'The directory $folder belongs to the server $owner of the group $ownerGroup, not to $id.',
    hint: 'Give each server a directory of its own.',
  },
  RAFT_OTHER_GROUP: {
    kind: 'conflict',
    message: 'The directory $folder has another Raft group $group than the server $other.',
    hint: 'To join that group, stop this server, move its directory away, and start it as a new server. To continue with its data instead, stop all servers and call recoverRaft on this one. Nothing was deleted.',
  },
  RAFT_FOLDER_COPIED: {
    kind: 'conflict',
    message: 'The server $id of the Raft group $group runs twice, so the one with the directory $folder has stopped.',
    hint: 'To add a server, start it with an empty directory and a new id. To move one, stop it first. Nothing was deleted.',
  },
  RAFT_STOPPED: {
    kind: 'failure',
    traits: sharedTraits.RAFT_STOPPED,
    message: '$id has stopped: $reason.',
    hint: 'Start the server again; its log says why it stopped.',
  },
  RAFT_PEER_SILENT: {
    kind: 'unreachable',
    message: 'The node at $address did not respond: $problem.',
    hint: 'Check that it is running, and that this host can reach its raft port.',
  },
  RAFT_ANSWER_INVALID: {
    kind: 'failure',
    message: 'This server does not understand the response of the server at $address.',
    hint: 'Its release may be newer than that of this server.',
  },
  RAFT_STARTING: {
    kind: 'no-quorum',
    traits: sharedTraits.RAFT_STARTING,
    message: 'The server of the Raft group $group is not ready, because $reason.',
    hint: 'Try again later.',
  },

  // An operator's requests, and the group's membership.
  RAFT_SERVER_UNKNOWN: {
    kind: 'not-found',
    message: 'There is no server $id in the Raft group $group.',
    hint: 'Its servers: $servers.',
  },
  RAFT_TRANSFER_FAILED: {
    kind: 'conflict',
    message: 'The leader could not hand over to $to.',
    hint: 'The new leader must be running, up to date and allowed to vote.',
  },
  RAFT_SNAPSHOT_SLOW: {
    kind: 'unreachable',
    message: 'The snapshot was not on disk within $timeoutMs ms.',
    hint: 'The server continues to write it. When it is finished, snapshotIndex in the status rises.',
  },
  RAFT_CHANGE_WARNING: {
    kind: 'usage',
    message: 'The servers were changed, but: $warning',
    hint: 'The status of the group lists its servers.',
  },
  RAFT_SERVERS_DIFFER: {
    kind: 'usage',
    message: 'The option servers of $id names $listed, but the group $group has the servers $servers.',
    hint: 'The list does not change a group that exists. Correct it, call server.change, or set autopilot: true on all servers.',
  },
  // The group does not shrink automatically to fewer voters than the option `servers` lists.
  RAFT_VOTERS_MISSING: {
    kind: 'failure',
    message:
      'The Raft group $group has $count voters, but $missing did not respond for 30 s. The group keeps these votes, because the option servers is that long.',
    hint: 'Start the missing servers. To scale down, call server.change([$steps]) before you restart another server.',
  },

  // Files, backups, and the restore or recovery of a group.
  RAFT_FOLDER_INCOMPLETE: {
    kind: 'failure',
    message: 'The directory $folder cannot be used: $problem. The server would forget its data, and could vote twice.',
    hint: 'If the files were only moved, move them back; never use an older copy. Otherwise, move the directory away. Then start the server as a new one, or call restoreRaft if no other server has the data.',
  },
  RAFT_FILE_FAILED: {
    kind: 'failure',
    message: 'Cannot use $file: $problem.',
    hint: 'Check the path, its permissions, and the free space of the disk.',
  },
  RAFT_BACKUP_UNFIT: {
    kind: 'usage',
    message: '$file is no backup of the Raft group $group: $problem.',
    hint: 'Nothing was changed. Use a file that server.backup has written for this group.',
  },
  RAFT_GROUP_RUNS: {
    kind: 'conflict',
    message: 'The Raft group $group still works: its leader $leader responds at $address.',
    hint: 'Nothing was changed. A new group would stop that one permanently. If this server only lacks data, move its directory away, and start it as a new server. For a separate group, restore a backup with other addresses.',
  },
  RAFT_SURVIVOR_BEHIND: {
    kind: 'conflict',
    message:
      '$id still runs at $address, and has newer data: entries up to $lastIndex. This server has them up to $ownIndex.',
    hint: 'Nothing was changed. Stop all remaining servers, and recover from the one with the highest term and entry.',
  },
  RAFT_OLD_GROUP_UNCHECKED: {
    kind: 'denied',
    message: 'Cannot check whether the Raft group $group still works: $problem.',
    hint: 'Nothing was changed. Give the key that the servers use, or stop that server.',
  },
  RAFT_RESTORE_INTERRUPTED: {
    kind: 'failure',
    message: 'A restore was interrupted, so this server does not have the data of the backup.',
    hint: 'Call restoreRaft again. To start without the backup instead, delete $draft.',
  },

  RAFT_NOT_STARTED: { kind: 'usage', message: '$id has not been started.', hint: 'Try again when it has started.' },
});

const notKeptCode = 'ANSWER_NOT_KEPT';

/**
 * Creates the placeholder for a response that the server no longer has. For example, after a restart, a state machine
 * that keeps its state on disk skips the commands that it has already applied, so their responses are unknown.
 * `answerLost` recognizes this error by its code.
 */
export function resultNotKept(): Error {
  return Object.assign(new Error('the server no longer has it, and apply may have refused the command'), {
    code: notKeptCode,
  });
}

/** Creates the error for a command that reached the state machine, but whose response cannot be delivered. */
export function answerLost(cause: unknown): GrpError {
  if (isRecord(cause) && cause['code'] === notKeptCode) {
    return new GrpError({
      code: 'RAFT_ANSWER_LOST',
      kind: 'failure',
      message:
        'The command was applied or refused earlier, but the server no longer knows which, or with what response.',
      hint: 'Read the state to find out. Do not repeat the command before that.',
      cause,
    });
  }
  return raftError('RAFT_ANSWER_LOST', { context: { reason: causeText(cause) }, cause });
}

/** Says why a result was refused, if the response had no room for the error of the codec. */
export function changedByJson(): GrpError {
  return new GrpError({
    code: 'VALUE_NOT_JSON',
    kind: 'usage',
    message: 'It has a value that JSON would change, such as a Map, a Set, NaN, a typed array or a function.',
    hint: 'Return plain objects, lists, texts and numbers, or nothing.',
  });
}

/** Creates the error for a read that no leader has confirmed in time. */
export function readTimedOut(): GrpError {
  return new GrpError({
    code: 'RAFT_NO_LEADER',
    kind: 'no-quorum',
    traits: sharedTraits.RAFT_NO_LEADER,
    message: 'The read got no response.',
    hint: 'Nothing was changed. Read again when this server runs and reaches a majority.',
  });
}

/**
 * Whether the server stopped because of the application's code: its state machine is too old, or a migration failed. A
 * restart alone does not help then, and the error's own hint says what to do.
 */
export function needsOtherCode(cause: unknown): cause is GrpError {
  return cause instanceof GrpError && (cause.code === 'RAFT_VERSION_NEWER' || cause.code === 'RAFT_MIGRATION_FAILED');
}

/** Creates the error for a call to a server that has stopped. */
export function stopped(id: string, reason: string, cause?: unknown): GrpError {
  const hint = needsOtherCode(cause) ? cause.hint : undefined;
  return raftError('RAFT_STOPPED', { context: { id, reason }, cause, hint });
}

/**
 * The reasons for refusing a membership change, each with a description and a remedy. Programs see the key as the
 * `reason` in the error's context and compare it, so keys must not change.
 */
const changeRefusals = {
  'change-pending': ['an earlier change is not committed yet', 'Try again in a moment.'],
  'disk-full': ['the disk of the leader is full', 'Free some space there, or transfer the leadership.'],
  'no-change': ['the group has these servers already', 'There is nothing to do.'],
  'not-caught-up': [
    'the new voter does not respond, or has not caught up with the log',
    'Check that it runs at the address that the group has for it, and try again when it is ready.',
  ],
  'unknown-server': ['the group has no such server', 'The status of the group lists its servers.'],
  'no-voter-left': ['the group would have no voter', 'Promote another server first.'],
  'never-votes': ['its node was told never to vote', 'Start that node without --never-vote first.'],
  // A learner that an operator has added or demoted is "pinned": the leader does not promote it automatically.
  'too-many-pins': [`the group has ${pinnedMax} pinned learners`, 'Promote or remove one of them first.'],
} as const;

/** Creates the error for a membership change that the leader refuses. */
export function changeRefused(reason: keyof typeof changeRefusals): GrpError {
  const [problem, todo] = changeRefusals[reason];
  return raftError('RAFT_CHANGE_REFUSED', { context: { reason, problem }, hint: `Nothing was changed. ${todo}` });
}

/**
 * Creates the error for a membership change that would leave the group without a running majority.
 * @param missing the nodes of the voters that are not running
 */
export function majorityLost(missing: readonly string[]): GrpError {
  const names = missing.join(', ');
  const context = { reason: 'no-majority', problem: `writes would stop, because they would need ${names}` };
  const hint = `Nothing was changed. First start or remove the voters that do not run: ${names}.`;
  return raftError('RAFT_CHANGE_REFUSED', { context, hint });
}

/** The reasons for which a session refuses a command, each with its text for the error message. */
const sessionProblems: ReadonlyMap<string, string> = new Map([
  ['session-expired', 'the session has ended'],
  ['acknowledged', 'the client has already acknowledged its response'],
  ['window-exceeded', 'too many earlier commands of the session are not acknowledged'],
]);

/**
 * Creates the error for a command that its session refuses. A newer server may send a reason that is not in
 * `sessionProblems`, which is then shown as it is.
 */
export function sessionRefused(reason: string, context: LogFields = {}): GrpError {
  const problem = sessionProblems.get(reason) ?? reason;
  return raftError('RAFT_SESSION_REFUSED', { context: { ...context, reason, problem } });
}
