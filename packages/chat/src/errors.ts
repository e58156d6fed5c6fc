// The error codes of the chat, with their messages and hints. Both servers and clients use this file.
//
// A server sends an error's code and message over gRPC, but not its kind or hint. The client looks those up here, with
// `knownError` and `specialHint`. The state machine does not throw these errors. It returns short strings such as
// `name-taken`, which the server translates with `outcomeCodes`.
//
// In the texts, a placeholder such as `$problem` is filled in from the `context` that is passed to `chatError`.
import { defineErrors, type ErrorText } from '@grp/core';

const texts = {
  // Accounts and sessions.
  CHAT_NAME_INVALID: {
    kind: 'usage',
    message: 'The account name is invalid: $problem.',
    hint: 'Use 1 to 32 of a-z, A-Z, 0-9, dots, dashes and underscores, beginning with a letter or digit.',
  },
  CHAT_NAME_TAKEN: {
    kind: 'conflict',
    message: 'This name is already in use.',
    hint: 'Choose another name. Nobody can use the name of a deleted account.',
  },
  CHAT_LOGIN_REFUSED: {
    kind: 'denied',
    message: 'The name or the password is wrong.',
    hint: 'Check both. After ten mistakes you have to wait for a minute.',
  },
  CHAT_TOO_MANY_GUESSES: {
    kind: 'denied',
    message: 'Too many wrong passwords: wait $seconds s.',
    hint: 'Then log in with the right password.',
  },
  CHAT_TOO_MANY_ACCOUNTS: {
    kind: 'denied',
    message: 'Too many accounts were registered from this address: wait $seconds s.',
    hint: 'Register from another host, or wait.',
  },
  CHAT_NOT_LOGGED_IN: { kind: 'denied', message: 'The session is unknown or has ended.', hint: 'Log in again.' },
  CHAT_PASSWORD_SIZE: {
    kind: 'usage',
    message: 'The password is too $size: it must have $min to $max bytes.',
    hint: 'Choose another one. A few words are easy to remember.',
  },
  CHAT_PASSWORD_CHANGED: { kind: 'denied', message: 'The password has just been changed.', hint: 'Log in again.' },

  // Rooms, messages and invitations.
  CHAT_ROOM_INVALID: {
    kind: 'usage',
    message: 'The room name is invalid.',
    hint: 'Write general (1 to 64 of a-z, 0-9, dots, dashes and underscores), or @bob for a conversation.',
  },
  CHAT_ROOM_DENIED: {
    kind: 'denied',
    message: 'You are not in this room.',
    hint: 'Join it first. If it is a private room, ask its owner to invite you.',
  },
  CHAT_ROOM_UNKNOWN: {
    kind: 'not-found',
    message: 'There is no such room.',
    hint: 'List the rooms, and check the name.',
  },
  CHAT_ROOM_NOT_YOURS: {
    kind: 'denied',
    message: 'Only the owner can delete a room.',
    hint: 'Ask the member who has been there longest, or the operator.',
  },
  CHAT_FILE_DENIED: {
    kind: 'denied',
    message: 'This file was stored before the room existed, so only its author can use it.',
    hint: 'Choose another name, or ask the author to send it again.',
  },
  CHAT_USER_UNKNOWN: {
    kind: 'not-found',
    message: 'There is no such user.',
    hint: 'List the accounts, and check the name.',
  },
  CHAT_TEXT_EMPTY: { kind: 'usage', message: 'A message needs a text.', hint: 'Send at least one character.' },
  CHAT_TEXT_TOO_LONG: {
    kind: 'usage',
    message: 'A message has at most $max bytes.',
    hint: 'Send it in parts, or put it into a file. The limit is the setting chat.limits.textBytesMax.',
  },
  CHAT_MESSAGE_UNKNOWN: {
    kind: 'not-found',
    message: 'There is no such message.',
    hint: 'The history of the room shows the numbers of its messages.',
  },
  CHAT_MESSAGE_NOT_YOURS: {
    kind: 'denied',
    message: 'Only the sender can delete a message.',
    hint: 'Log in with the account that sent it.',
  },
  CHAT_KEY_FILE: {
    kind: 'usage',
    message: 'The key file $file cannot be used: $problem.',
    hint: "Give the client a copy of the cluster's key file that only its owner can read (mode 600).",
  },
  CHAT_INVITATION_NEEDED: {
    kind: 'denied',
    message: 'This chat creates accounts only by invitation.',
    hint: 'Ask a member for a link. Open it, or run: grp chat register NAME --invitation LINK. The operator can run "grp chat create-account NAME", or make the chat public by starting its servers with --chat-open-registration.',
  },
  CHAT_INVITATION_ENDED: {
    kind: 'not-found',
    message: 'This invitation has ended or was taken back.',
    hint: 'Ask for a new one.',
  },

  // The servers, and the requests and connections to them.
  CHAT_FULL: {
    kind: 'failure',
    message: 'The chat accepts no more data: $problem. Nothing was lost.',
    hint: 'Delete messages or rooms, forget old messages with "grp chat retention --days N", or raise that limit: chat.limits.stateBytesMax on all servers, or the memory of that server.',
  },
  CHAT_REQUEST_INVALID: {
    kind: 'usage',
    message: 'The request is invalid: $problem.',
    hint: 'Use a client of the same version as the server.',
  },
  CHAT_BUSY: { kind: 'failure', message: 'The server is busy.', hint: 'Try again in $retryAfterMs ms.' },
  CHAT_PORT_UNUSABLE: {
    kind: 'conflict',
    message: 'The chat cannot listen on $address: $problem.',
    hint: 'Another program may use this port: choose another one.',
  },
  CHAT_RECOVERING: { kind: 'no-quorum', message: 'This server is still starting.', hint: 'Try another server.' },
  CHAT_OTHER_STORE: {
    kind: 'no-quorum',
    message: 'This server does not belong to the chat that the request names.',
    hint: 'Ask a server of that chat. After a restore or a recovery, ListServers has the new id.',
  },
  CHAT_UNREACHABLE: {
    kind: 'unreachable',
    message: 'No server could carry out the request within $timeoutMs ms. The last error: $problem.',
    hint: 'Check the addresses of the servers; a majority of the servers must run. A node serves the chat at its base port + 5, by default 7951. For clients on other hosts, it needs --bind 0.0.0.0.',
  },
  CHAT_NO_QUORUM: {
    kind: 'no-quorum',
    message: 'The servers could not reach a majority within $timeoutMs ms. The last error: $problem',
    hint: 'A majority of the servers must be running and connected. The request may or may not have been carried out.',
  },
  CHAT_HASH_UNKNOWN: {
    kind: 'failure',
    message: 'This account has a password hash that this server cannot check.',
    hint: 'This server supports only argon2id with m=19456,t=2,p=1. Set a new password.',
  },
} as const satisfies Readonly<Record<string, ErrorText>>;

/** Creates an error of `@grp/chat`. Codes are stable. The kind determines the exit code and the default gRPC status. */
export const chatError = defineErrors(texts);

/** Looks up the kind and the hint for a code that a server has sent. Returns undefined if the code is unknown. */
export function knownError(code: string): ErrorText | undefined {
  return Object.hasOwn(texts, code) ? (texts as Readonly<Record<string, ErrorText>>)[code] : undefined;
}

const roomDenied = { code: 'CHAT_ROOM_DENIED', kind: 'denied' } as const;

/** Errors that share the code of a more general error, but have a more precise message and hint. */
export const specialErrors = {
  roomDeleted: {
    code: 'CHAT_ROOM_UNKNOWN',
    kind: 'not-found',
    message: 'This room was deleted.',
    hint: 'To use its name again, create a private room, or join it to create a public one.',
  },
  roomMissing: {
    code: 'CHAT_ROOM_UNKNOWN',
    kind: 'not-found',
    message: 'There is no such room, so the message was not sent.',
    hint: 'Check the name. For a new room, create a private one first, or join it to create a public one.',
  },
  notOwner: {
    ...roomDenied,
    message: 'Only the owner of a private room can invite, add and remove people.',
    hint: 'Ask the member who has been there longest.',
  },
  notPrivate: {
    ...roomDenied,
    message: 'People can be added and removed only in a private room.',
    hint: 'Everybody can join and leave a public room.',
  },
  linkNotYours: {
    ...roomDenied,
    message: 'Somebody else has created this invitation.',
    hint: 'Ask that person to take it back, or the owner if the room is private.',
  },
} as const;

/**
 * Returns a more precise hint than the code's default, or undefined if there is none. There is one for each of the
 * `specialErrors`, and for a CHAT_FULL that is caused by the number of accounts or rooms, where deleting messages would
 * not help. gRPC does not carry hints, so the case is recognized by the error's text.
 */
export function specialHint(code: string, text: string): string | undefined {
  if (code !== 'CHAT_FULL') return Object.values(specialErrors).find(({ message }) => message === text)?.hint;
  if (text.includes('accountsMax')) {
    return 'Raise chat.limits.accountsMax on all servers. A closed account keeps its name, and so it still counts.';
  }
  return text.includes('roomsMax') ? 'Delete rooms, or raise chat.limits.roomsMax on all servers.' : undefined;
}

/** Maps each refusal of the state machine to the error code that clients see. */
export const outcomeCodes = {
  'name-invalid': 'CHAT_NAME_INVALID',
  'name-taken': 'CHAT_NAME_TAKEN',
  'not-logged-in': 'CHAT_NOT_LOGGED_IN',
  'password-changed': 'CHAT_PASSWORD_CHANGED',
  'room-invalid': 'CHAT_ROOM_INVALID',
  'room-denied': 'CHAT_ROOM_DENIED',
  'room-unknown': 'CHAT_ROOM_UNKNOWN',
  'room-not-yours': 'CHAT_ROOM_NOT_YOURS',
  'user-unknown': 'CHAT_USER_UNKNOWN',
  'text-empty': 'CHAT_TEXT_EMPTY',
  'text-too-long': 'CHAT_TEXT_TOO_LONG',
  'message-unknown': 'CHAT_MESSAGE_UNKNOWN',
  'message-not-yours': 'CHAT_MESSAGE_NOT_YOURS',
  'invitation-ended': 'CHAT_INVITATION_ENDED',
  full: 'CHAT_FULL',
  malformed: 'CHAT_REQUEST_INVALID',
} as const;
