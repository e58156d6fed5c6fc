// The flags that roles bring to `node start` and `cluster up`, and the options that they give.
import { isRecord } from '@grp/core';
import { type Field, roleFlags, type RoleFlags } from '@grp/node/api';
import type { Interfaces } from '@oclif/core';
import type { SectionFlags } from '../frame/config-file.ts';
import { cliError } from '../frame/errors.ts';
import { choice, flagOf, inGroup, parseValue, withVariables } from '../frame/flags.ts';
import type { OwnRole } from './load.ts';
import { builtInRoles } from './names.ts';

/** By the name of the option. */
type RoleFields = Readonly<Record<string, Field<unknown> | undefined>>;
/** The parsed flags of a command. */
type FlagValues = Readonly<Record<string, unknown>>;

type WithFlags = Pick<RoleFlags, 'name'> & { readonly flags?: RoleFields };

/** The flags of grp's roles that traits can name. The types of the roles' tables do not have these names. */
type RoleFlagName =
  | 'tag'
  | 'group'
  | 'delivery'
  | 'quorum'
  | 'chat-invited-only'
  | 'kv-clock-revisions'
  | `dfs-${'replicas' | 'voters' | 'reads'}`
  | 's3'
  | 's3-domain'
  | 'web'
  | 'web-files'
  | 'web-behind-proxy';

/** The flags of grp's roles, without these. */
export function builtInRoleFlags<Without extends RoleFlagName = never>(
  without: readonly Without[] = [],
): Record<Exclude<RoleFlagName, Without>, Interfaces.Flag<unknown>> {
  // `--web` switches the web page on, not `--role`.
  const tables = roleFlags.map(({ name, flags }) => flagsOfRole(name === 'web' ? 'web page' : `role ${name}`, flags));
  const all = tables.flatMap((table) => Object.entries(table));
  const kept = all.filter(([name]) => !without.includes(name as Without));
  return Object.fromEntries(kept) as Record<RoleFlagName, Interfaces.Flag<unknown>>;
}

/** The sections that a config file can have. */
export function sectionFlags(own: readonly OwnRole[]): SectionFlags {
  const others = own.map(({ factory }) => factory.definition);
  // `labels: { a: b }` stays the value of a flag `--labels` that takes pairs.
  const hasPairs = (role: string): boolean =>
    others.some(({ flags = {} }) =>
      typedFields(flags).some(({ name, field }) => name === role && field.schema.type === 'object'),
    );
  const all: readonly WithFlags[] = [
    ...['host', ...builtInRoles].map((name) => ({ name })),
    ...roleFlags,
    ...others.filter(({ name }) => !hasPairs(name)),
  ];
  const namesOf = (flags: RoleFields) =>
    Object.fromEntries(typedFields(flags).map(({ option, name }) => [option, name]));
  return new Map(all.map(({ name, flags = {} }) => [name, namesOf(flags)]));
}

/**
 * The flags of other people's roles.
 * @param taken the names that grp uses itself
 * @throws GrpError CLI_ROLE_BROKEN, CLI_ROLE_CLASH
 */
export function ownRoleFlags(roles: readonly OwnRole[], taken: readonly string[]): Interfaces.FlagInput {
  const owners = new Map(taken.map((name) => [name, 'grp']));
  const all: Interfaces.FlagInput = {};
  for (const { given, factory } of roles) {
    const { name: role, flags: fields = {} } = factory.definition;
    for (const [option, field] of Object.entries(fields)) {
      const problem = problemOfField(option, field);
      if (problem !== undefined) {
        throw cliError('CLI_ROLE_BROKEN', { context: { role: given, problem }, hint: fieldHint });
      }
    }
    for (const { name } of typedFields(fields)) {
      const owner = owners.get(name);
      const hint = `Give the flag another name, such as typedAs: '${role}-${name}'.`;
      if (owner !== undefined) {
        throw cliError('CLI_ROLE_CLASH', { context: { role: given, what: `the flag --${name}`, owner }, hint });
      }
      owners.set(name, given);
    }
    Object.assign(all, withVariables(flagsOfRole(`role ${role}`, fields)));
  }
  return all;
}

/** @throws GrpError CLI_FLAG_VALUE */
export function checkOwnFlags({ factory }: OwnRole, values: FlagValues): void {
  const { flags: fields = {} } = factory.definition;
  // The roles of grp check their options themselves. For others, the limits of the field are all that there is.
  for (const { name, field } of typedFields(fields)) {
    const what = problemOfValue(field, values[name]);
    if (what !== undefined) throw cliError('CLI_FLAG_VALUE', { context: { flag: name, what } });
  }
}

const fieldHint = 'Make each flag with text, whole, toggle, choice, texts or pairs of @grp/host.';

function problemOfField(option: string, field: unknown): string | undefined {
  if (!isRecord(field) || !isRecord(field['schema']) || typeof field['help'] !== 'string') {
    return `flags.${option} is not a flag`;
  }
  const name = flagName(option, field);
  return /^[a-z][a-z\d-]*$/.test(name) ? undefined : `the name of its flag --${name} may only have a-z, 0-9 and "-"`;
}

function problemOfValue({ schema }: Field<unknown>, value: unknown): string | undefined {
  const { minLength = 0, maxLength = Infinity, minItems = 0 } = schema as Readonly<Record<string, number>>;
  const maxItems = Number(schema['maxItems'] ?? schema['maxProperties'] ?? Infinity);
  if (typeof value === 'string' && (value.length < minLength || value.length > maxLength)) {
    return `it takes ${minLength} to ${maxLength} characters, not ${value.length}.`;
  }
  if (Array.isArray(value) && (value.length < minItems || value.length > maxItems)) {
    return `it takes ${minItems} to ${maxItems} values, not ${value.length}.`;
  }
  return undefined;
}

/** The option `maxCount` has the flag `--max-count`, unless its field names another one. */
function flagName(option: string, { typedAs }: { readonly typedAs?: unknown }): string {
  return typeof typedAs === 'string' ? typedAs : option.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** A field without a help text has no flag. */
function typedFields(fields: RoleFields) {
  return Object.entries(fields).flatMap(([option, field]) =>
    field === undefined || field.help === '' ? [] : { option, name: flagName(option, field), field },
  );
}

function flagsOfRole(heading: string, fields: RoleFields): Interfaces.FlagInput {
  const flags = typedFields(fields).map(({ name, field }) => {
    const words = field.schema.enum;
    return [name, words === undefined ? flagOf(field) : choice(field.help, words)] as const;
  });
  return inGroup(heading, Object.fromEntries(flags));
}

/** Has only the options whose flags were given, so that the defaults of the role apply. */
export function optionsOfFlags({ flags: fields = {} }: WithFlags, values: FlagValues): Record<string, unknown> {
  const given = typedFields(fields).filter(({ name }) => Object.hasOwn(values, name) && values[name] !== undefined);
  return Object.fromEntries(given.map(({ option, name, field }) => [option, parseValue(field, values[name])]));
}
