// Validates the options and commands that an application passes to a tracker or a client. Commands are checked against
// the same shapes as on the wire (wire/messages.ts), so an invalid command fails before it is sent.
import type { Check } from '@grp/core';
import { checkOptions, checkValue, is, openChecks, secret } from '@grp/core/internal';
import { trackerError } from './errors.ts';
import { isWrong, readShape, type Shape } from './wire/fields.ts';
import { commandShapes, type Command, type CommandName } from './wire/messages.ts';

export const cryptoCheck: Check = is.objectWith('signer', 'verify', 'digest');

/** The options that trackers and clients have in common. */
export const commonChecks = {
  clock: is.objectWith('now', 'wallMs', 'wakeAt'),
  random: is.objectWith('nextU32', 'fork'),
  logger: openChecks.logger,
  onError: openChecks.onError,
};

/** Only checks that `config` is an object. The tables in config.ts check the names and values of the settings. */
export const configCheck: Check = is.recordOf(is.anything);

/** Errors must not show the values of these fields. */
const secretFields: ReadonlySet<string> = new Set(['key', 'token', 'ownerToken', 'nickToken']);

/**
 * Returns a copy of `given`, which may have the fields of the command `name` and the extra options that `more`
 * describes. The values of the extra options are checked here. Those of the command's fields are left to
 * `buildCommand`.
 * @throws GrpError OPTION_UNKNOWN
 */
export function fieldsOf(
  call: string,
  name: CommandName,
  given: object | undefined,
  more: Readonly<Record<string, Check>> = {},
): Record<string, unknown> {
  const shape: Shape = commandShapes[name];
  const checks = { ...more };
  for (const field in shape) checks[field] = secretFields.has(field) ? secret(is.anything) : is.anything;
  // People tend to call a group's key `password`, so point them to the right name.
  const meant = 'key' in shape ? { password: 'key' } : {};
  return { ...checkOptions<object>(call, given, checks, { meant }) };
}

/**
 * Validates `fields` and builds a command from a copy of them. An invalid field gives the same error code as it would
 * at the tracker.
 * @param call the name of the public method for error messages, such as `client.request`
 * @throws GrpError TRACKER_COMMAND_UNKNOWN, TRACKER_COMMAND_INVALID, TRACKER_METRICS_INVALID, OPTION_UNKNOWN
 */
export function buildCommand(call: string, name: CommandName, fields: object | undefined): Command {
  if (typeof name !== 'string' || !Object.hasOwn(commandShapes, name)) throw trackerError('TRACKER_COMMAND_UNKNOWN');
  const shape: Shape = commandShapes[name];
  if (fields !== undefined && fields !== null) checkValue(call, 'the fields', fields, is.recordOf(is.anything));
  const given = fieldsOf(`${call} (${name})`, name, fields);
  const body = readShape(shape, given);
  const code = name === 'report' ? 'TRACKER_METRICS_INVALID' : 'TRACKER_COMMAND_INVALID';
  if (isWrong(body)) throw trackerError(code, { command: name, field: body.wrong });
  return { do: name, ...body } as Command;
}
