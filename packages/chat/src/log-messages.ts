// The Protocol Buffers codecs for log entries (`Command`), their outcomes and snapshot records. They are written by
// hand, and must match `proto/grp/chat/v1/log.proto`, which explains the fields.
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
  type ValueOf,
} from '@grp/core/wire';
import { invariant } from '@grp/core';
import { ByteRange, keyOf, utf8 } from './fields.ts';
import { decodeSend, decodeSent, type LoggedSend } from './hot-codec.ts';
import type { Outcome, OutcomeError } from './model.ts';

/** A bigint, because a client can send any 64-bit number here, and all servers must interpret it in the same way. */
const sequence = uint64(3);
const tokenHash = blob(1);
const room = text(2);

export type Command = ValueOf<typeof Command>;
export const Command = message({
  requestId: blob(1),
  atMs: uint(2),
  change: oneof({
    register: nested(3, message({ name: text(1), passwordHash: text(2) })),
    login: nested(
      4,
      message({
        name: text(1),
        tokenHash: blob(2),
        expiresAtMs: uint(3),
        accountIndex: uint(4),
        passwordIndex: uint(5),
      }),
    ),
    logout: nested(5, message({ tokenHash })),
    changePassword: nested(6, message({ tokenHash, passwordHash: text(2), passwordIndex: uint(3) })),
    deleteAccount: nested(7, message({ tokenHash })),
    send: nested(8, message({ tokenHash, room, text: text(3), incarnation: optional(text(4)) })),
    deleteMessage: nested(9, message({ tokenHash, room, sequence })),
    markRead: nested(10, message({ tokenHash, room, sequence })),
    join: nested(11, message({ tokenHash, room, invitation: optional(blob(3)) })),
    leave: nested(12, message({ tokenHash, room })),
    createRoom: nested(13, message({ tokenHash, room })),
    setMember: nested(14, message({ tokenHash, room, name: text(3), isRemoved: bool(4) })),
    invite: nested(15, message({ tokenHash, room, invitation: blob(3), expiresAtMs: uint(4) })),
    uninvite: nested(16, message({ tokenHash, invitation: blob(2) })),
    deleteRoom: nested(17, message({ tokenHash, room })),
    purgeRoom: nested(18, message({ room: text(1), ifAbandoned: bool(2) })),
    setRetention: nested(19, message({ room: text(1), ageMs: uint(2), startMs: uint(3) })),
    upkeep: nested(20, message({ elapsedMs: uint(1), sessionsEndMs: uint(2), dropsDeleted: bool(3) })),
  }),
});

export type OutcomeRecord = ValueOf<typeof OutcomeRecord>;
export const OutcomeRecord = message({
  error: text(1),
  index: uint(2),
  sequence: uint(3),
  room: text(4),
  atMs: uint(5),
});

export type SnapshotRecord = ValueOf<typeof SnapshotRecord>;
export const SnapshotRecord = message({
  record: oneof({
    head: nested(1, message({ version: uint(1), appliedIndex: uint(2), atMs: uint(3) })),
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
        text: text(6),
        atMs: uint(7),
        deleted: bool(8),
      }),
    ),
    membership: nested(6, message({ room: text(1), name: text(2), read: uint(3) })),
    request: nested(7, message({ requestId: blob(1), outcome: nested(2, OutcomeRecord) })),
    invitation: nested(8, message({ hash: blob(1), room: text(2), from: uint(3), expiresAtMs: uint(4) })),
    deletedRoom: nested(9, message({ name: text(1), lastSequence: uint(2), count: uint(3) })),
    forgotten: nested(10, message({ room: text(1), sequence: uint(2) })),
    retention: nested(11, message({ room: text(1), ageMs: uint(2) })),
    retentionTime: nested(12, message({ atMs: uint(1) })),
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
