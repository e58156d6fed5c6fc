// The error codes of the tracker and its client, and the conversion of errors to and from the wire format.
//
// In a message, `$name` is replaced with the value of `name` in the error's context. The tracker sends the whole error
// with its texts, so a client can also report codes that it doesn't know. Messages say "channel" where the code says
// "group".
//
// Terms in the messages: a client registers with `hello`, under a name (its "nick"), and gets a "session", which it
// continues with `resume` after a reconnect. Each protocol message is one "line" of JSON. The "journal" is the file in
// which the tracker stores its state. A "key" is a channel's password in TRACKER_GROUP_KEY, and otherwise a signing key
// of a member or the tracker.
import { defineErrors, GrpError, sanitizeText, type ErrorKind, type LogFields } from '@grp/core';
import { causeText, exitCodes } from '@grp/core/internal';

const table = {
  TRACKER_ADDRESS_FOREIGN: {
    kind: 'denied',
    message: 'The address $address is not the address of this connection.',
    hint: 'Use a private address or the one in `observed`.',
  },
  TRACKER_ADMIN_ONLY: {
    kind: 'denied',
    message: 'Only administrators can use $command.',
    hint: 'Send `admin` with the token that the tracker was started with.',
  },
  TRACKER_ANSWER_INVALID: {
    kind: 'failure',
    message: "The client does not understand the tracker's response to $command.",
    hint: 'Tracker and client may have different versions.',
  },
  TRACKER_BANNED: { kind: 'denied', message: 'You are banned from $group.', hint: 'Ask one of its moderators.' },
  TRACKER_BUSY: { kind: 'failure', message: 'The tracker has too many $what.', hint: 'Try again later.' },
  TRACKER_CLIENT_BUSY: {
    kind: 'failure',
    message: 'Too many requests are waiting in this client.',
    hint: 'Wait for some responses.',
  },
  TRACKER_CLIENT_STOPPED: { kind: 'failure', message: 'The tracker client has been stopped.' },
  TRACKER_COMMAND_INVALID: {
    kind: 'usage',
    message: 'The field $field of $command is missing or wrong.',
    hint: 'PROTOCOL.md lists the fields of every command with their bounds.',
  },
  TRACKER_COMMAND_UNKNOWN: {
    kind: 'usage',
    message: 'The tracker does not know this command.',
    hint: 'It may be older than the client.',
  },
  TRACKER_DISK: {
    kind: 'failure',
    message: 'The journal cannot be written: $problem.',
    hint: 'The tracker has stopped. Repair the disk and start it again.',
  },
  TRACKER_FAULT: {
    kind: 'failure',
    message: '$what has stopped: $reason.',
    hint: 'The property cause has the error. Remove its reason, and open it again.',
  },
  TRACKER_GROUP_FULL: { kind: 'conflict', message: '$group is full.', hint: 'Its owner can raise the limit.' },
  TRACKER_GROUP_INVALID: {
    kind: 'usage',
    message: 'This channel name is not valid.',
    hint: 'Use 1 to 32 letters and digits of one script. After the first one, . _ and - are allowed, too.',
  },
  TRACKER_GROUP_KEY: { kind: 'denied', message: 'Wrong key for $group.', hint: 'Ask a member for it.' },
  TRACKER_GROUP_TAKEN: {
    kind: 'conflict',
    message: 'There is already a channel $group, or one with a similar name.',
    hint: 'Join it.',
  },
  TRACKER_GROUP_UNKNOWN: {
    kind: 'not-found',
    message: 'There is no channel $group.',
    hint: 'Create it, or check the name.',
  },
  TRACKER_HELLO_TIMEOUT: {
    kind: 'unreachable',
    message: 'The connection sent no hello in time.',
    hint: 'Send `hello` or `resume` right after the greeting.',
  },
  TRACKER_INVITE_ONLY: {
    kind: 'denied',
    message: '$group is invite-only.',
    hint: 'Ask to be invited. An invitation or a nick on the allow list belongs to the first identity key that uses it. With a new key, ask for uninvite and then invite, or to be taken off the list and put back. A program keeps its key with dataDir.',
  },
  TRACKER_JOURNAL_CORRUPT: {
    kind: 'failure',
    message:
      'The journal is corrupt at byte $offset, before records that were safely written. Its file is journal.jsonl.',
    hint: 'Restore the data directory from a copy, or start with an empty one.',
  },
  TRACKER_KEY_DAMAGED: {
    kind: 'failure',
    message: 'The file tracker.key in the data directory is corrupt or missing, or does not fit tracker.pub.',
    hint: 'Put back a copy of both. If tracker.key is right, delete tracker.pub. For a new key, which clients must accept again, delete both.',
  },
  TRACKER_JOURNAL_NEWER: {
    kind: 'failure',
    message: 'The journal was written by a newer version ($format).',
    hint: 'Use the version that wrote it.',
  },
  TRACKER_KEY_CHANGED: {
    kind: 'denied',
    message: 'This is another tracker: its key is $found.',
    hint: 'If somebody has installed it again on purpose, give its new key to the client.',
  },
  TRACKER_LIMIT: {
    kind: 'conflict',
    message: 'You have reached the limit of $max $what.',
    hint: 'Leave or delete one first.',
  },
  TRACKER_LINE_INVALID: {
    kind: 'usage',
    message: 'This line is not a JSON object in UTF-8.',
    hint: 'Send one object per line.',
  },
  TRACKER_LINE_TIMEOUT: {
    kind: 'unreachable',
    message: 'A line was not finished in time.',
    hint: 'Send complete lines.',
  },
  TRACKER_LINE_TOO_LONG: { kind: 'usage', message: 'A line has at most $max bytes.', hint: 'Send several lines.' },
  TRACKER_LOST: {
    kind: 'unreachable',
    message: 'The tracker at $address cannot be reached. It may have carried out the request.',
    hint: 'Members can still talk to each other. The client connects again by itself.',
  },
  TRACKER_MEMBER_UNKNOWN: { kind: 'not-found', message: 'Nobody in $group has this name.', hint: 'List its members.' },
  TRACKER_METRICS_INVALID: {
    kind: 'usage',
    message: 'The report has an impossible $field.',
    hint: 'Counts are whole numbers from 0 to 2^53 − 1; NaN, infinities and negatives are refused.',
  },
  TRACKER_NICK_INVALID: {
    kind: 'usage',
    message: 'This nick is not valid.',
    hint: 'Use 1 to 32 letters and digits of one script. After the first one, . _ and - are allowed, too.',
  },
  TRACKER_NICK_OWNED: {
    kind: 'conflict',
    message: 'The nick $nick is reserved.',
    hint: 'To use it, send the token or the key with which it was reserved.',
  },
  TRACKER_NICK_TAKEN: {
    kind: 'conflict',
    message: 'Somebody already has the nick $nick, or one that looks the same.',
    hint: 'Choose another nick. After a crash, yours is free again within a minute, or immediately if the client has the same secret key. To keep that key across restarts, open the client with the option dataDir.',
  },
  TRACKER_NOT_ALLOWED: {
    kind: 'denied',
    message: 'Your role in $group does not allow this.',
    hint: 'Ask its owner or a moderator.',
  },
  TRACKER_NOT_MEMBER: { kind: 'conflict', message: 'You are not in $group.', hint: 'Join it first.' },
  TRACKER_NOT_REGISTERED: { kind: 'denied', message: 'Send a hello first.', hint: 'Send `hello` or `resume`.' },
  TRACKER_OWNER_TOKEN: { kind: 'denied', message: 'This is not the owner token of $group.' },
  TRACKER_PROOF_INVALID: {
    kind: 'denied',
    message: 'The signature is invalid ($problem).',
    hint: 'Sign exactly what PROTOCOL.md says, with the key that was registered.',
  },
  TRACKER_RATE: {
    kind: 'failure',
    message: 'Too many $what; try again in $retryAfterMs ms.',
    hint: 'Wait, then send fewer requests at a time.',
  },
  TRACKER_RECLAIMED: {
    kind: 'conflict',
    message: 'Another client has taken the nick with its key or token.',
    hint: 'Use a separate key for each client.',
  },
  TRACKER_REGISTERED: { kind: 'conflict', message: 'This connection has already sent a hello.' },
  TRACKER_SEED_FILE: {
    kind: 'failure',
    message: 'The key of this member cannot be kept in $file: $problem.',
    hint: 'Repair the file, or choose another directory. If you delete the file, the member gets a new key and loses its roles.',
  },
  TRACKER_SEED_INVALID: {
    kind: 'usage',
    message: 'The secret key of a member has $bytes bytes instead of 32.',
    hint: 'Create it with randomBytes(32), and store it.',
  },
  TRACKER_SESSION_UNKNOWN: {
    kind: 'not-found',
    message: 'This session has ended.',
    hint: 'Send `hello` again and join the channels again.',
  },
  TRACKER_STOPPED: { kind: 'failure', message: 'The tracker has been stopped.' },
  TRACKER_TIMEOUT: {
    kind: 'unreachable',
    message: 'The tracker at $address did not respond to $command within $timeoutMs ms.',
    hint: 'It may have carried out the command.',
  },
  TRACKER_VERSION: {
    kind: 'usage',
    message: 'This tracker uses version $version of the protocol.',
    hint: 'Use a client and a tracker of the same major version.',
  },
} as const;

/** The error codes of the tracker and its client. The same codes are used on the wire. */
export type TrackerErrorCode = keyof typeof table;

const makeError = defineErrors<TrackerErrorCode>(table);

/** Creates the error with this code. `context` supplies the values for the `$name` placeholders in its message. */
export function trackerError(code: TrackerErrorCode, context: LogFields = {}, cause?: unknown): GrpError {
  return makeError(code, { context, cause });
}

/** Creates the error that `onError` receives when a tracker or client stops because of a failure. */
export function faultError(what: string, cause: Error): GrpError {
  return cause instanceof GrpError ? cause : trackerError('TRACKER_FAULT', { what, reason: causeText(cause) }, cause);
}

/**
 * Creates the error for a client that could not get its first session in time. It has the code `TRACKER_LOST`, but the
 * usual text would mislead, because no request is in doubt and the client does not keep trying.
 * @param ending why the last connection closed, if one did
 */
export function unreachedError(address: string, timeoutMs: number, ending: string | undefined): GrpError {
  const why = ending === undefined ? '' : ` (connection: ${ending})`;
  return new GrpError({
    code: 'TRACKER_LOST',
    kind: 'unreachable',
    message: `No tracker has responded at ${address} within ${timeoutMs} ms${why}.`,
    hint: 'Check the address, and that both sides use TLS or neither. "grp node start --role tracker" runs a tracker, by default on port 7949. For clients on other hosts, it needs --bind 0.0.0.0.',
    context: { address, timeoutMs },
  });
}

/**
 * Creates the error for a `relay` whose receiver is unknown or not connected. It has its own text because `relay` takes
 * an id, whereas other commands take a nick.
 */
export function receiverError(group: string, id: string): GrpError {
  return new GrpError({
    code: 'TRACKER_MEMBER_UNKNOWN',
    kind: 'not-found',
    message: `No connected member of ${group} has the id ${id}.`,
    hint: "Pass the member's id from view.members, not its nick. If the id is right, the member has left or has lost its connection to the tracker.",
    context: { group, id },
  });
}

/** An error as the tracker sends it in a response. */
export interface WireError {
  readonly code: string;
  readonly message: string;
  readonly hint?: string;
  readonly kind?: string;
  readonly retryAfterMs?: number;
}

export function toWire(error: GrpError): WireError {
  const { retryAfterMs } = error.context;
  return { ...error.toJSON(), kind: error.kind, ...(typeof retryAfterMs === 'number' && { retryAfterMs }) };
}

/**
 * Converts an error that the tracker has sent. The tracker is not trusted, so the texts are made safe to print, a
 * malformed code becomes `TRACKER_FAILED`, and an unknown kind becomes `failure`.
 */
export function fromWire({ code, message, hint, kind, retryAfterMs }: WireError): GrpError {
  const isKind = (text: string | undefined): text is ErrorKind => text !== undefined && Object.hasOwn(exitCodes, text);
  return new GrpError({
    code: /^TRACKER_[A-Z_]{1,40}$/.test(code) ? code : 'TRACKER_FAILED',
    message: sanitizeText(message, { lengthMax: 400 }),
    kind: isKind(kind) ? kind : 'failure',
    ...(hint !== undefined && { hint: sanitizeText(hint, { lengthMax: 400 }) }),
    ...(retryAfterMs !== undefined && { context: { retryAfterMs } }),
  });
}
