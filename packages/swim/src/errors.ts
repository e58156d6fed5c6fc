import { defineErrors } from '@grp/core';

export const swimError = defineErrors({
  SWIM_NAME_INVALID: {
    kind: 'usage',
    message: 'The member name $name is invalid.',
    hint: 'Use 1 to 63 of A-Z, a-z, 0-9, dots and hyphens.',
  },
  SWIM_NAME_TAKEN: {
    kind: 'conflict',
    message: 'A running member at $address already has the name $name.',
    hint: 'Give this node another name, or stop the other one first.',
  },
  SWIM_JOIN_FAILED: {
    kind: 'unreachable',
    message: 'None of the seeds responded: $seeds.',
    hint: 'Check that they are running, that UDP and TCP packets reach them, and that all nodes have the same key and label. A seed that is bound to a loopback address cannot be reached from other hosts.',
  },
  SWIM_STOPPED: { kind: 'failure', message: 'This member has stopped.', hint: 'Create a new one.' },
  SWIM_NOT_STARTED: { kind: 'usage', message: 'This member has not been started.', hint: 'Call start() first.' },
  SWIM_TAGS_TOO_LONG: {
    kind: 'usage',
    message: 'The encoded tags have $bytes bytes; the limit is $max.',
    hint: 'Use fewer or shorter tags.',
  },
  SWIM_EVENT_TOO_LONG: { kind: 'usage', message: 'The encoded event has $bytes bytes; the limit is $max.' },
  SWIM_QUERY_TOO_LONG: { kind: 'usage', message: 'The encoded query has $bytes bytes; the limit is $max.' },
  SWIM_FILTER_INVALID: {
    kind: 'usage',
    message: 'No grp member can read the query $name: $problem.',
    hint: 'Use regular expressions in RE2 syntax, which has no lookahead or backreferences, of up to 256 characters.',
  },
  SWIM_RESPONSE_TOO_LONG: {
    kind: 'usage',
    message: 'The encoded response to the query $name has $bytes bytes; the limit is $max.',
    hint: 'It was not sent. Respond with fewer bytes.',
  },
  SWIM_TIMEOUT: {
    kind: 'unreachable',
    message: 'Not all members responded within $timeoutMs ms.',
    hint: 'Some of them may have made the change. List the keys to see which.',
  },
  SWIM_KEY_CHANGE_FAILED: {
    kind: 'failure',
    message: 'Not all members have confirmed the step "$action" of the key rotation ($details).',
    hint: 'Repeat this step until it succeeds. If you go on to the next step, members can be locked out.',
  },
  SWIM_BUG: {
    kind: 'violated',
    message: 'This member has stopped because of a bug in grp: $reason.',
  },
  SWIM_NO_KEYRING: {
    kind: 'usage',
    message: 'This member has no keyring, so there are no keys to manage.',
    hint: 'To encrypt the traffic, give every member `keys`, or every node a key file.',
  },
  SWIM_BUSY: { kind: 'failure', message: 'Too many $what are waiting.', hint: 'Wait for some of them to end.' },
});
