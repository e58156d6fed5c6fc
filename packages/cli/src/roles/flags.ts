// Turns the options of roles into flags of `node start` and `cluster up`, and the parsed flags back into options.
//
// A role is a service that a node runs, such as `kv`. Its definition declares a `Field` for each option that can be a
// flag, with a help text and a schema for the value. This works alike for grp's built-in roles and for custom roles,
// which users write themselves and which the code calls "own" roles. The fields of a custom role are also checked for
// mistakes, and for names that clash with other flags.
import { isRecord } from '@grp/core/internal';
import { type Field, roleFlags, type RoleFlags } from '@grp/node/api';
import type { Interfaces } from '@oclif/core';
import type { SectionFlags } from '../frame/config-file.ts';
import { cliError } from '../frame/errors.ts';
import { choice, flagOf, inGroup, parseValue, withVariables } from '../frame/flags.ts';
import type { OwnRole } from './load.ts';
import { builtInRoles } from './names.ts';

/** A role's fields, by the name of the option. */
type RoleFields = Readonly<Record<string, Field<unknown> | undefined>>;
/** The parsed flags of a command. */
type FlagValues = Readonly<Record<string, unknown>>;

type WithFlags = Pick<RoleFlags, 'name'> & { readonly flags?: RoleFields };

/**
 * The flags of built-in roles that commands refer to by name, for example in their traits. They are listed by hand,
 * because the type of `roleFlags` does not preserve the names.
 */
type RoleFlagName =
  | 'tag'
  | 'group'
  | 'delivery'
  | 'quorum'
  | 'chat-invited-only'
  | 'chat-open-registration'
  | 'kv-clock-revisions'
  | `dfs-${'replicas' | 'voters' | 'reads'}`
  | 's3'
  | 's3-domain'
  | 'web'
  | 'web-files'
  | 'web-behind-proxy'
  | 'web-proxy';

/** Returns the flags of all built-in roles, except those in `without`. */
export function builtInRoleFlags<Without extends RoleFlagName = never>(
  without: readonly Without[] = [],
): Record<Exclude<RoleFlagName, Without>, Interfaces.Flag<unknown>> {
  // The web page is enabled with `--web` instead of `--role`, so its heading in the help does not call it a role.
  const tables = roleFlags.map(({ name, flags }) => flagsOfRole(name === 'web' ? 'web page' : `role ${name}`, flags));
  const all = tables.flatMap((table) => Object.entries(table));
  const kept = all.filter(([name]) => !without.includes(name as Without));
  return Object.fromEntries(kept) as Record<RoleFlagName, Interfaces.Flag<unknown>>;
}

/**
 * Returns the sections that a config file can have: one for the host and one for each role. For each section, it maps
 * the names of options to the names of their flags.
 */
export function sectionFlags(own: readonly OwnRole[]): SectionFlags {
  const others = own.map(({ factory }) => factory.definition);
  // A custom role gets no section if a custom flag of the same name takes key-value pairs. For example,
  // `labels: { a: b }` is then the value of `--labels`, not the section of the role `labels`.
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
 * Returns the flags of custom roles, after checking that they are well-formed and that their names are free.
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

/**
 * Checks the values of a custom role's flags against the length and count limits of their fields. Built-in roles don't
 * need this, because they validate their options themselves.
 * @throws GrpError CLI_FLAG_VALUE
 */
export function checkOwnFlags({ factory }: OwnRole, values: FlagValues): void {
  const { flags: fields = {} } = factory.definition;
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

/** Returns the name of an option's flag: `maxCount` becomes `max-count`, unless the field sets `typedAs`. */
function flagName(option: string, { typedAs }: { readonly typedAs?: unknown }): string {
  return typeof typedAs === 'string' ? typedAs : option.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** Returns the fields that have a flag, which are those with a help text, each with its option and flag name. */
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

/** Converts parsed flags to a role's options. Flags without a value are omitted, so that the role's defaults apply. */
export function optionsOfFlags({ flags: fields = {} }: WithFlags, values: FlagValues): Record<string, unknown> {
  const given = typedFields(fields).filter(({ name }) => Object.hasOwn(values, name) && values[name] !== undefined);
  return Object.fromEntries(given.map(({ option, name, field }) => [option, parseValue(field, values[name])]));
}
