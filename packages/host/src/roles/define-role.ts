// `defineRole`, which validates the definition of a role and turns it into a factory. A role is one service that a node
// can run, such as swim or kv. role.ts describes the types.
import type { GrpError } from '@grp/core';
import { isRecord, checkOptions, is, type OptionChecks } from '@grp/core/internal';
import { nodeError } from '../errors.ts';
import type { RolePort } from '../network/ports.ts';
import { checkRoleOptions } from './role-options.ts';
import type { RoleDefinition, RoleFactory } from './role.ts';

export const roleNamePattern = /^[a-z][a-z0-9-]{1,31}$/;
/** A role cannot have one of these names, because the status and the HTTP API use them for the host itself. */
const reserved: readonly string[] = ['node', 'disk', 'cluster', 'events'];

/**
 * Defines a role, which is a service that a host can run. Returns a factory: call it with the role's options, and put
 * the result into the `roles` of `createHost`.
 * @throws GrpError NODE_ROLE_INVALID, ARGUMENT_INVALID
 * @example
 * const hello = defineRole({
 *   name: 'hello',
 *   summary: 'Greets',
 *   open: ({ name }) => ({ service: `Hello from ${name}` }),
 * });
 * const host = await createHost({ roles: [hello()] });
 * console.log(host.service(hello));
 */
export function defineRole<Options extends object = {}, Service = undefined>(
  definition: RoleDefinition<Options, Service>,
): RoleFactory<Options, Service> {
  const problem = problemIn(definition ?? {});
  if (problem !== undefined) {
    throw nodeError('NODE_ROLE_INVALID', {
      context: { role: typeof definition?.name === 'string' ? definition.name : 'without a name', problem },
    });
  }
  checkOptions<RoleDefinition>('defineRole', definition, definitionChecks, { isKept: true });
  const make = (options?: Readonly<Record<string, unknown>>) => ({
    definition,
    options: checkRoleOptions(definition, options),
  });
  return Object.assign(make, { definition }) as RoleFactory<Options, Service>;
}

const portChecks: OptionChecks<RolePort> = {
  offset: is.anything,
  protectedBy: is.oneOf('key', 'tls'),
  isOpenedByRole: is.boolean,
  isForClients: is.boolean,
  isInClusterFile: is.boolean,
  answersStatus: is.boolean,
  connects: is.boolean,
  streams: is.options({ maxStreams: is.whole(), maxStreamsPerPeer: is.whole() }),
};

const isTable = is.such('a result of defineConfig', (value) => isRecord(value) && isRecord(value['table']));

/** The fields with `is.anything` are checked by `problemIn` instead. */
const definitionChecks: OptionChecks<RoleDefinition> = {
  name: is.anything,
  summary: is.anything,
  open: is.anything,
  module: is.string,
  flags: is.recordOf(is.anything),
  settings: is.recordOf(is.either(isTable, is.function)),
  options: is.recordOf(is.objectWith('holds')),
  aliases: is.recordOf(is.name),
  port: is.options(portChecks),
  replicated: is.either(is.boolean, is.objectWith('offline')),
  needs: is.listOf(is.function),
  provides: is.oneOf('membership', 'api'),
  isFrontEnd: is.boolean,
  check: is.function,
};

/** Returns what is wrong with the essential fields of a definition, or undefined if they are valid. */
function problemIn({ name, summary, port, open }: Partial<RoleDefinition>): string | undefined {
  if (typeof name !== 'string' || !roleNamePattern.test(name)) {
    return 'its name needs 2 to 32 lower-case letters, digits or "-", and must begin with a letter';
  }
  if (reserved.includes(name)) return 'the host uses this name itself';
  if (typeof summary !== 'string') return 'it has no summary';
  if (typeof open !== 'function') return 'it has no function open';
  if (port !== undefined && !(Number.isInteger(port?.offset) && port.offset >= 0)) {
    return 'the offset of its port must be a whole number from 0';
  }
  return undefined;
}

/** Whether a value, such as the default export of a file, is a result of `defineRole`. */
export function isRoleFactory(value: unknown): value is RoleFactory<Readonly<Record<string, unknown>>> {
  return typeof value === 'function' && typeof (value as Partial<RoleFactory>).definition?.open === 'function';
}

/** Creates the error NODE_OPTION_INVALID, for example to throw from the `check` of a role. */
export function invalidOption(option: string, problem: string): GrpError {
  return nodeError('NODE_OPTION_INVALID', { context: { option, problem } });
}
