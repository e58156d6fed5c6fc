// The Protocol Buffers messages of the chat's log: its entries (`Command`), their outcomes, and the records of a
// snapshot. They are stored on disk and exchanged between servers, so never change or reuse a field number.
//
// The format has three versions. Version 2 added private rooms and invitations. Version 4 added the deletion of rooms
// and "retention", which removes ("forgets") messages after a given age (see retention.ts). There is no version 3.
//
// Fields that recur:
// - `tokenHash` is the SHA-256 of a session token. In a command, it identifies the account that is acting.
// - `room` in a command is the name that the client used, such as `general` or `@bob`. In outcomes and snapshots it is
//   the state's name, which for a conversation consists of the two account indexes: `@3:17`.
// - An account's index is the log index of its registration. A `sequence` is a message's number in its room, from 1.
// - `invitation` in a command is the SHA-256 of an invitation's token.
// - Points in time are Unix times in milliseconds.
//
// `decodeCommand` and `decodeOutcome` first try the faster codec in hot-codec.ts, which handles only sent messages.
import {
  blob,
  bool,
  create,
  decodeShape,
  message,
  nested,
  oneof,
  optional,
  text,
  uint,
  uint64,
} from '@grp/core/internal';
import type { ValueOf } from '@grp/core/wire';
import { invariant } from '@grp/core';
import { ByteRange, keyOf, utf8 } from './fields.ts';
import { decodeSend, decodeSent, type LoggedSend } from './hot-codec.ts';
import type { Outcome, OutcomeError } from './model.ts';

/** A bigint, because a client can send any 64-bit number here, and all servers must interpret it in the same way. */
const sequence = uint64(3);
const tokenHash = blob(1);
const room = text(2);

export type Command = ValueOf<typeof Command>;
/** One log entry, which makes one change to the state. */
export const Command = message({
  /**
   * 16 bytes. If the state remembers a successful command with this id, the command is a retry: it is not executed
   * again, and gets the original outcome.
   */
  requestId: blob(1),
  /** The clock of the server that proposed the command. The state takes its time from this field. */
  atMs: uint(2),
  change: oneof({
    /** `passwordHash` includes its salt and parameters. The password itself never reaches the log. */
    register: nested(3, message({ name: text(1), passwordHash: text(2) })),
    login: nested(
      4,
      message({
        name: text(1),
        tokenHash: blob(2),
        expiresAtMs: uint(3),
        /**
         * This index and `passwordIndex` identify the account and the password that the server checked. The login fails
         * if either has changed by the time the command is applied.
         */
        accountIndex: uint(4),
        passwordIndex: uint(5),
      }),
    ),
    logout: nested(5, message({ tokenHash })),
    /**
     * Sets a new password and ends the account's other sessions, unless the password is no longer the one that was set
     * at `passwordIndex`. A special hash closes the account (see deleted-accounts.ts).
     */
    changePassword: nested(6, message({ tokenHash, passwordHash: text(2), passwordIndex: uint(3) })),
    /** Removes an account entirely, which frees its name. It occurs only in stored logs. */
    deleteAccount: nested(7, message({ tokenHash })),
    /**
     * `incarnation` identifies the room that the client means, among all rooms that ever had this name. The leader
     * checks it when a follower forwards the command. The state ignores it.
     */
    send: nested(8, message({ tokenHash, room, text: text(3), incarnation: optional(text(4)) })),
    deleteMessage: nested(9, message({ tokenHash, room, sequence })),
    markRead: nested(10, message({ tokenHash, room, sequence })),
    /** With `invitation`, the account joins the invitation's room, and `room` is ignored. */
    join: nested(11, message({ tokenHash, room, invitation: optional(blob(3)) })),
    leave: nested(12, message({ tokenHash, room })),
    createRoom: nested(13, message({ tokenHash, room })),
    setMember: nested(14, message({ tokenHash, room, name: text(3), isRemoved: bool(4) })),
    invite: nested(15, message({ tokenHash, room, invitation: blob(3), expiresAtMs: uint(4) })),
    uninvite: nested(16, message({ tokenHash, invitation: blob(2) })),
    deleteRoom: nested(17, message({ tokenHash, room })),
    /**
     * Deletes a room on behalf of an operator or a server. With `ifAbandoned`, the room is deleted only if it is
     * private and has neither members nor valid invitations.
     */
    purgeRoom: nested(18, message({ room: text(1), ifAbandoned: bool(2) })),
    /**
     * Sets the age after which messages are forgotten, in all rooms and conversations if `room` is empty. An `ageMs` of
     * 0 removes the retention. If no retention is set yet, the retention clock starts at `startMs`, or at the state's
     * time if that is earlier.
     */
    setRetention: nested(19, message({ room: text(1), ageMs: uint(2), startMs: uint(3) })),
    /** Advances the retention clock, and forgets a batch of expired messages. */
    upkeep: nested(
      20,
      message({
        /** The real time since the last periodic upkeep. The retention clock advances by at most ten times this. */
        elapsedMs: uint(1),
        /** Sessions that would expire after this time are shortened to it. 0 leaves all sessions unchanged. */
        sessionsEndMs: uint(2),
        /** If true, also forgets the deleted messages at the start of each room, to free their space. */
        dropsDeleted: bool(3),
      }),
    ),
  }),
});

export type OutcomeRecord = ValueOf<typeof OutcomeRecord>;
/** The result of applying a command. */
export const OutcomeRecord = message({
  /** Empty on success. */
  error: text(1),
  /** The log index at which the command took effect. */
  index: uint(2),
  /** The sequence of the new message. It is set only for `send`. */
  sequence: uint(3),
  room: text(4),
  atMs: uint(5),
});

export type SnapshotRecord = ValueOf<typeof SnapshotRecord>;
/** One record of a snapshot. snapshot.ts describes their order. */
export const SnapshotRecord = message({
  record: oneof({
    /** New messages get sequences above `sequenceFloor`. It and the fields named `skipped` need version 7. */
    head: nested(
      1,
      message({ version: uint(1), appliedIndex: uint(2), atMs: uint(3), sequenceFloor: optional(uint(4)) }),
    ),
    account: nested(
      2,
      message({ name: text(1), passwordHash: text(2), index: uint(3), passwordIndex: uint(4), createdAtMs: uint(5) }),
    ),
    session: nested(3, message({ tokenHash: blob(1), name: text(2), accountIndex: uint(3), expiresAtMs: uint(4) })),
    room: nested(4, message({ name: text(1), lastSequence: uint(2), createdAtMs: uint(3), invitedOnly: bool(4) })),
    message: nested(
      5,
      message({
        room: text(1),
        sequence: uint(2),
        index: uint(3),
        id: blob(4),
        from: text(5),
        /** Empty for a deleted message, which keeps its sequence and its id. */
        text: text(6),
        atMs: uint(7),
        deleted: bool(8),
        /** How many sequences directly before this one belong to no message. */
        skipped: optional(uint(9)),
      }),
    ),
    /** `read` is the highest sequence that the member has read. */
    membership: nested(6, message({ room: text(1), name: text(2), read: uint(3) })),
    /** The outcome of a recent successful request, kept to answer retries. A message has its request's id itself. */
    request: nested(7, message({ requestId: blob(1), outcome: nested(2, OutcomeRecord) })),
    /** `hash` is the SHA-256 of the token, and `from` is the index of the account that created the invitation. */
    invitation: nested(8, message({ hash: blob(1), room: text(2), from: uint(3), expiresAtMs: uint(4) })),
    /** `count` rooms with this name were deleted. A new room with the name continues after `lastSequence`. */
    deletedRoom: nested(
      9,
      message({ name: text(1), lastSequence: uint(2), count: uint(3), skipped: optional(uint(4)) }),
    ),
    /** The room's messages up to and including this sequence are forgotten. `skipped` of the sequences had none. */
    forgotten: nested(10, message({ room: text(1), sequence: uint(2), skipped: optional(uint(3)) })),
    retention: nested(11, message({ room: text(1), ageMs: uint(2) })),
    /** The reading of the retention clock, against which the age of messages is measured. */
    retentionTime: nested(12, message({ atMs: uint(1) })),
    /** For retention, messages from this log index on are treated as if they were sent no earlier than this time. */
    retentionFloor: nested(13, message({ index: uint(1), atMs: uint(2) })),
  }),
});

/** Converts an outcome to the form in which snapshots store it. `outcomeOf` converts it back. */
export function outcomeRecord(outcome: Outcome): OutcomeRecord {
  if (!outcome.ok) return create(OutcomeRecord, { error: outcome.error });
  const { index, atMs, sequence = 0, room = '' } = outcome;
  return create(OutcomeRecord, { index, atMs, sequence, room });
}

export function outcomeOf({ error, index, atMs, sequence, room }: OutcomeRecord): Outcome {
  if (error !== '') return { ok: false, error: error as OutcomeError };
  return { ok: true, index, atMs, ...(sequence > 0 && { sequence }), ...(room !== '' && { room }) };
}

/** Decodes the output of `encodeOutcome`. Throws if the bytes are invalid, which is a bug: this cluster wrote them. */
export function decodeOutcome(bytes: Uint8Array): Outcome {
  const sent = decodeSent(bytes);
  if (sent !== undefined) return sent;
  const record = decodeShape(OutcomeRecord, bytes);
  invariant(record !== undefined, 'an outcome of this cluster is valid');
  return outcomeOf(record);
}

/**
 * A `send` in the form that the fast codec produces: the token hash is a string (see `keyOf`), and the text is bytes.
 */
type SendChange = {
  readonly case: 'send';
  readonly value: Pick<LoggedSend, 'tokenHash' | 'room' | 'text'> & { readonly incarnation?: string | undefined };
};
/** The change in a log entry. */
export type Change = Exclude<Command['change'], { case: 'send' }> | SendChange;
/** A change that is made on behalf of an account, and therefore needs a valid session. */
export type AccountChange = Exclude<
  Change,
  { case: 'register' | 'login' | 'logout' | 'purgeRoom' | 'setRetention' | 'upkeep' | undefined }
>;
export type ChangeOf<Case extends NonNullable<Change['case']>> = Extract<Change, { case: Case }>['value'];

/**
 * Decodes a log entry for the state to apply. A `send` has the same form whichever codec has decoded it. Returns
 * undefined if the bytes are invalid.
 */
export function decodeCommand(
  bytes: Uint8Array,
): { readonly requestId: string; readonly atMs: number; readonly change: Change } | undefined {
  const send = decodeSend(bytes);
  if (send !== undefined) return { requestId: send.requestId, atMs: send.atMs, change: { case: 'send', value: send } };
  const command = decodeShape(Command, bytes);
  if (command === undefined) return undefined;
  const { atMs, change } = command;
  const requestId = keyOf(new ByteRange(command.requestId));
  if (change.case !== 'send') return { requestId, atMs, change };
  const { tokenHash, room, text, incarnation } = change.value;
  const value = { tokenHash: keyOf(new ByteRange(tokenHash)), room, text: utf8(text), incarnation };
  return { requestId, atMs, change: { case: 'send', value } };
}
