// Validates what an application passes to a member: the options of `createGroup`, `openGroup` and `join`, and the
// messages that it sends. This file also creates the default member id, which must obey the same length limit as a
// given id.
import type { Address, Clock, Codec, Check } from '@grp/core';
import {
  callNow,
  checkValue,
  is,
  openChecks,
  required,
  secret,
  waitChecks,
  type OptionChecks,
} from '@grp/core/internal';
import type { GroupPorts, JoinOptions, TypedGroupOptions } from '../api.ts';
import { gmsError } from '../errors.ts';
import type { GroupMachine } from '../protocol/machine.ts';
import { hashText } from '../multicast/order-hash.ts';

/** Checks an id or a name. `max` must not exceed 512, because other members drop messages with longer ids or names. */
function textCheck(max: number): Check {
  return is.such(
    `a string of 1 to ${max} characters`,
    (value) => is.name.holds(value) && (value as string).length <= max,
  );
}

export const idLengthMax = 510;

/**
 * Returns the default id of a member: its name, the current time, and a hash of its address. The hash distinguishes two
 * members that have the same name and start in the same millisecond.
 */
export function newMemberId(name: string, address: Address, clock: Clock): string {
  const suffix = `#${Math.round(clock.wallMs())}-${(hashText(address) >>> 0).toString(36)}`;
  return name.slice(0, idLengthMax - suffix.length) + suffix;
}

export const idCheck: Check = textCheck(idLengthMax);
export const codecCheck: Check = is.objectWith('encode', 'decode');
export const addressesCheck: Check = is.listOf(is.string);
export const clockCheck: Check = is.objectWith('now', 'wakeAt');

/** The options that `createGroup` and `openGroup` have in common. */
export const memberChecks: OptionChecks<Omit<TypedGroupOptions, 'onError'>> = {
  name: textCheck(496),
  id: idCheck,
  group: is.string,
  label: is.string,
  delivery: is.oneOf('agreed', 'safe'),
  quorum: is.oneOf('majority', 'none'),
  state: is.either(is.objectWith('capture', 'restore'), is.objectWith('capture', 'restoreChunk')),
  hasUniqueNames: is.boolean,
  config: is.recordOf(is.anything),
  codec: codecCheck,
};

/** The options of `createGroup`. It cannot encrypt, so it rejects `keys` rather than silently sending plain text. */
export const optionChecks: OptionChecks<TypedGroupOptions & { readonly keys?: never }> = {
  ...memberChecks,
  onError: openChecks.onError,
  keys: secret(is.such('left out (encrypt the links, or use openGroup)', () => false)),
};

export const portChecks: OptionChecks<GroupPorts> = {
  links: required(is.objectWith('send', 'onReceive', 'onReset', 'onTrouble', 'onWritable')),
  detector: required(is.objectWith('onSuspect', 'onTrust', 'hint')),
  clock: clockCheck,
  random: is.objectWith('fork'),
  logger: openChecks.logger,
  defer: is.function,
  resolve: is.function,
  isAddressNew: is.boolean,
};

const countCheck = is.numeric(is.whole());

export const joinChecks: OptionChecks<JoinOptions> = {
  ...waitChecks,
  expect: countCheck,
  nodes: countCheck,
  joinOnly: is.boolean,
  foundWith: addressesCheck,
};

const bytesCheck = { ...is.bytes, wanted: 'a Uint8Array or Buffer, because the group has no codec' };

/**
 * Returns the bytes of a message, which it encodes if the group has a codec.
 * @throws GrpError ARGUMENT_INVALID, and what the codec throws
 */
export function payloadOf(message: unknown, codec: Codec | undefined): Uint8Array {
  const payload = codec === undefined ? message : callNow('codec.encode', () => codec.encode(message));
  if (payload instanceof Uint8Array) return payload;
  if (codec === undefined) checkValue('group.multicast', 'the message', payload, bytesCheck);
  else checkValue('group.multicast', 'the result of codec.encode', payload, is.bytes);
  return payload as Uint8Array;
}

/**
 * Throws unless the member is in a group that accepts messages.
 * @param mayWait whether to accept the call while a newly created group still waits for its `expect` members
 * @throws GrpError GMS_NOT_JOINED, GMS_NO_QUORUM, GMS_TOO_FEW
 */
export function checkMembership(machine: GroupMachine, mayWait: boolean): void {
  const { status, shortage } = machine;
  if (status === 'joining' || status === 'excluded') throw gmsError('GMS_NOT_JOINED', { context: { status } });
  if (machine.isMinority) throw gmsError('GMS_NO_QUORUM', { hint: `Nothing was sent. ${machine.minorityAdvice}` });
  if (shortage === undefined || (mayWait && machine.isAwaitingFounders)) return;
  throw gmsError('GMS_TOO_FEW', { context: shortage });
}
