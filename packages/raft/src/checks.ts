// The size limits, option types and argument checks that Raft servers and clients share.
import type { Millis, Check } from '@grp/core';
import { is, required, waitChecks } from '@grp/core/internal';
import { raftError } from './errors.ts';
import { frameBytesMax } from './network/frames.ts';

/** Limits how long a call waits for its result. */
export interface WaitOptions {
  /** The call fails after this long (default 5 s). */
  readonly timeoutMs?: Millis;
  readonly signal?: AbortSignal;
}

/** The default of `timeoutMs`. */
export const responseTimeoutMs: Millis = 5_000;
/** The maximum size of a command. Longer commands would delay heartbeats. */
export const commandBytesMax = 1_000_000;
/** The maximum size of a client's query or of a response. It leaves room in the frame for the header fields. */
export const messageBytesMax = frameBytesMax - 32;

/** @throws GrpError RAFT_COMMAND_TOO_LONG */
export function checkLength({ length }: Uint8Array, bytesMax: number): void {
  if (length > bytesMax) throw raftError('RAFT_COMMAND_TOO_LONG', { context: { bytes: length, bytesMax } });
}

/** Checks an address or the name of a server or group. Peers reject names of more than 300 characters. */
export const nameCheck: Check = is.such(
  'a string of 1 to 300 characters',
  (value) => typeof value === 'string' && value.length > 0 && value.length <= 300,
);

export const sessionCheck: Check = is.options({
  id: required(is.whole()),
  sequence: required(is.whole()),
  acknowledged: required(is.whole()),
});

export const codecCheck: Check = is.objectWith('encode', 'decode');
export const clockCheck: Check = is.objectWith('now', 'wakeAt');
export const randomCheck: Check = is.objectWith('nextU32', 'fork');

/** Checks for the options that `createRaft` and `openRaft` share. */
export const serverChecks = {
  group: nameCheck,
  priority: is.whole({ min: -(2 ** 51), max: 2 ** 51 }),
  preset: is.oneOf('lan', 'wan'),
  config: is.recordOf(is.anything),
} as const;

export const stepsCheck: Check = is.listOf(
  is.options({
    type: required(is.oneOf('add-learner', 'add-voter', 'promote', 'demote', 'remove')),
    id: required(nameCheck),
    address: nameCheck,
  }),
  { max: 64 },
);

export const clientProposeChecks = { ...waitChecks, session: is.either(is.oneOf('none'), sessionCheck) } as const;
export const clientReadChecks = { ...waitChecks, isStale: is.boolean } as const;

/** Options for a leadership transfer. */
export interface TransferOptions extends WaitOptions {
  /**
   * With true (the default), the new leader stays until the next election or transfer, unless another server has a
   * higher `priority`. With false, the usual tie-break applies as well: among servers of equal priority, the one with
   * the highest id takes over once it is up to date. Use false for a temporary transfer, such as before a restart.
   */
  readonly isLasting?: boolean | undefined;
}

export const transferChecks = { ...waitChecks, isLasting: is.boolean } as const;

/** @throws GrpError RAFT_COMMAND_NOT_BYTES */
export function commandBytes(value: unknown): Uint8Array {
  if (is.bytes.holds(value)) return value as Uint8Array;
  throw raftError('RAFT_COMMAND_NOT_BYTES', { context: { type: typeof value } });
}
