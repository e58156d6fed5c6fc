// The errors of this package. `gmsError(code, { context })` creates one, and fills each `$name` in its message and hint
// from `context`.
import { defineErrors } from '@grp/core';

/** The general advice for a join that gets no response. protocol/status.ts also uses it in more specific hints. */
export const joinHint =
  'Check that one of these nodes is running and in the group, that it has the same key, and that UDP packets reach it. A seed that is bound to a loopback address cannot be reached from other hosts. Without the option expect, a group whose majority has crashed admits nobody until a survivor declares the crashed members dead.';

export const gmsError = defineErrors({
  GMS_PAYLOAD_TOO_LARGE: {
    kind: 'usage',
    message: 'The message has $bytes bytes; at most $max are allowed.',
    hint: 'Split it, or send only the place where the data is.',
  },
  GMS_NOT_JOINED: {
    kind: 'unreachable',
    message: 'This member is not in the multicast group ($status).',
    hint: 'Nothing was sent. Wait until it has joined. An excluded member rejoins by itself, so wait for its next "view" event. If that takes long, check that it can reach the leader of the group. If most members have crashed, declare them dead on one survivor, whose error GMS_NO_QUORUM says how.',
  },
  GMS_NO_QUORUM: {
    kind: 'no-quorum',
    message: 'This member cannot reach a majority of its multicast group.',
    hint: 'Nothing was sent. The group continues when a majority responds again.',
  },
  GMS_TOO_FEW: {
    kind: 'no-quorum',
    message: 'The multicast group has $members of the $needed members that it needs to accept messages.',
    hint: 'Nothing was sent. Start the other nodes, or create the group again with a smaller number.',
  },
  GMS_BUSY: {
    kind: 'unreachable',
    message: 'The queue of $what is full.',
    hint: 'Send more slowly: wait until some messages were delivered.',
  },
  GMS_TIMEOUT: {
    kind: 'unreachable',
    message: 'No response within $timeoutMs ms.',
    hint: 'The message may still be delivered.',
  },
  GMS_OUTCOME_UNKNOWN: {
    kind: 'unreachable',
    message: 'This member cannot know whether the message was delivered ($reason).',
    hint: 'If you send it again, it may be delivered twice.',
  },
  GMS_JOIN_TIMEOUT: {
    kind: 'unreachable',
    message: 'No member of the multicast group at $seeds $step within $timeoutMs ms.',
    hint: joinHint,
  },
  GMS_SEEDS_INVALID: {
    kind: 'usage',
    message: 'None of the seeds has an address: $problems.',
    hint: 'Give addresses of members as host:port.',
  },
  GMS_JOIN_REFUSED: {
    kind: 'conflict',
    message: 'The multicast group refused this member: $reason.',
    hint: 'All members need the same group name and the same delivery level.',
  },
  GMS_STATE_REFUSED: {
    kind: 'failure',
    message: 'The state of the multicast group could not be restored: $reason',
    hint: 'The group continues without this member. Its version may not understand the state of the others.',
  },
  GMS_STATE_NEEDS_CODEC: {
    kind: 'usage',
    message: 'No new member can get the state of this member, because it would not arrive unchanged. $reason',
    hint: 'Capture plain data with each object in one place, or give valueState a codec on all members. With the functions of node:v8, codec: { encode: serialize, decode: deserialize } keeps dates and shared objects, but not classes. A restart loses the state of this member, so save it first.',
  },
  GMS_TRANSFER_UNFINISHED: {
    kind: 'failure',
    message: 'This member has left before a new member had restored the state.',
    hint: 'If no other member has the state, it is lost. Wait until the new member has joined, or leave with a longer timeout.',
  },
  GMS_LEAVE_UNCONFIRMED: {
    kind: 'unreachable',
    message: 'This member has ended before the others confirmed its leave, so they may count it as crashed.',
    hint: 'If they are blocked now, start it again, or declare it dead on one of them.',
  },
  GMS_UNSENT: {
    kind: 'unreachable',
    message: 'This member has left, and the others may lack $count of its messages.',
    hint: 'Wait for a last multicast before you leave, or leave with a longer timeout.',
  },
  GMS_NOT_VERIFIED: {
    kind: 'failure',
    message: 'The states of the members were not compared: $problem.',
    hint: 'Nothing was changed. The members need the option state.',
  },
  GMS_READER_BUSY: {
    kind: 'failure',
    message:
      'A transfer or comparison of the state must wait, because a reader of messages() or events() has not caught up.',
    hint: 'The state must fit one position in the messages. End readers that you do not use, or use on("message") only.',
  },
  GMS_READER_DROPPED: {
    kind: 'usage',
    message: 'A reader of messages() or events() was ended, because nobody read it while the state was needed.',
    hint: 'Read it in a for await loop, or end it with its signal when you no longer need it.',
  },
  GMS_STATE_INCOMPLETE: {
    kind: 'failure',
    message: 'The state of this member may lack messages, because $reason.',
    hint: '$advice',
  },
  GMS_ADAPTER_GAP: {
    kind: 'failure',
    message: 'This Socket.IO server may have missed broadcasts and changes of rooms, because $reason.',
    hint: 'The transports of its clients were closed, so that they reconnect. If a server was only busy, raise heartbeat.suspectMs.',
  },
  GMS_ADAPTER_SERVER_LOST: {
    kind: 'unreachable',
    message: 'The Socket.IO server $member has gone from the group without a clean stop.',
    hint: 'It has crashed, is paused or is cut off. Until it returns, no broadcast passes between it and this server.',
  },
  GMS_ADAPTER_UNSENT: {
    kind: 'unreachable',
    message: 'The last $messages of this Socket.IO server may not have reached the other servers, because $reason.',
    hint: 'Close the Socket.IO server first, wait for that, and then leave the group. If it needs more time, raise leaveTimeoutMs.',
  },
  GMS_BUG: { kind: 'violated', message: 'This member has stopped because of a bug in grp: $reason.' },
  GMS_CLOSED: {
    kind: 'unreachable',
    message: 'This member has left or was closed.',
    hint: 'Use another member, or start a new one.',
  },
  GMS_EVENT_UNKNOWN: {
    kind: 'usage',
    message: 'A group has no event "$event".',
    hint: 'Use view, message, stable, blocked, unblocked, excluded or yielded.',
  },
  GMS_BATCH_FREED: {
    kind: 'usage',
    message: 'The memory of this batch of messages is free already.',
    hint: 'Read it while the listener of onBatch() runs, or leave out `isReadOnce`.',
  },
  GMS_READER_BEHIND: {
    kind: 'failure',
    message: 'A reader of messages() was $count messages behind, so it was ended.',
    hint: 'Read faster, raise bufferMax, or use on("message").',
  },
});
