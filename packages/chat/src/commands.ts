// Log entries in the form in which the state applies them.
import { decodeShape } from '@grp/core/wire';
import { ByteRange, keyOf, utf8 } from './fields.ts';
import { decodeSend, type LoggedSend } from './hot-codec.ts';
import { Command } from './log-messages.ts';

type SendChange = { readonly case: 'send'; readonly value: Pick<LoggedSend, 'tokenHash' | 'room' | 'text'> };
/** The change in a log entry. */
export type Change = Exclude<Command['change'], { case: 'send' }> | SendChange;
/** A change that needs a session. */
export type AccountChange = Exclude<
  Change,
  { case: 'register' | 'login' | 'logout' | 'purgeRoom' | 'setRetention' | 'upkeep' | undefined }
>;
export type ChangeOf<Case extends NonNullable<Change['case']>> = Extract<Change, { case: Case }>['value'];

/** Undefined: the bytes are invalid. */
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
  const { tokenHash, room, text } = change.value;
  const value = { tokenHash: keyOf(new ByteRange(tokenHash)), room, text: utf8(text) };
  return { requestId, atMs, change: { case: 'send', value } };
}
