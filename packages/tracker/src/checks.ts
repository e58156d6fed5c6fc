// Checks of what a program passes to a tracker or a client.
import { checkOptions, checkValue, is, openChecks, secret, type Check } from '@grp/core/edge';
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

/** The names and values of settings are checked by their table. */
export const configCheck: Check = is.recordOf(is.anything);

const secretFields: ReadonlySet<string> = new Set(['key', 'token', 'ownerToken', 'nickToken']);

/** A copy of the fields that a command has, and of the options in `more`. @throws GrpError OPTION_UNKNOWN */
export function fieldsOf(
  call: string,
  name: CommandName,
  given: object | undefined,
  more: Readonly<Record<string, Check>> = {},
): Record<string, unknown> {
  const shape: Shape = commandShapes[name];
  const checks = { ...more };
  for (const field in shape) checks[field] = secretFields.has(field) ? secret(is.anything) : is.anything;
  const meant = 'key' in shape ? { password: 'key' } : {};
  const fields = checkOptions<object>(call, given, checks, { meant });
  return Object.fromEntries(Object.entries(fields).filter(([field]) => Object.hasOwn(checks, field)));
}

/**
 * Makes a command from a copy of its fields. It refuses a wrong field with the same code as a tracker.
 * @param call the function as a program writes it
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
