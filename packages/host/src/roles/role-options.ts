// What a definition says about options and settings, and the checks that follow from it. The function of a role, its
// opener, `createNode` and the config file all use these.
import { defineConfig, defined, GrpError, isRecord, type ConfigTable } from '@grp/core';
import { checkOptions, edgeError, is, nearestName, warn, type Check } from '@grp/core/edge';
import type { Field, Fields } from '../api/fields.ts';
import { nodeError } from '../errors.ts';

/** A result of `defineConfig`, or a function that imports one, so that the definition loads fast. */
export type SettingsSource = { readonly table: ConfigTable } | (() => Promise<{ readonly table: ConfigTable }>);

/** The options of a role. In a config file, they are the section with its name. */
export interface DeclaredOptions {
  /** Lower-case letters, digits and `-`. By convention, its routes are below `/v1/NAME/`. */
  readonly name: string;
  /** The options that the command line offers, by name. A flag has the name of its option, or `typedAs`. */
  readonly flags?: Fields;
  /** The options whose values are tables of settings. The host checks their names and ranges. */
  readonly settings?: Readonly<Record<string, SettingsSource>>;
  /**
   * All further options, each with its check, which also replaces that of a flag. If this is given, a wrong value is
   * refused, and any other name gives a warning.
   */
  readonly options?: Readonly<Record<string, Check>>;
  /** Further names of options, each with the option that it means. */
  readonly aliases?: Readonly<Record<string, string>>;
}

type Given = Readonly<Record<string, unknown>>;
type Checks = Readonly<Record<string, Check>>;

/** A table of settings, before its names are known. */
export const isSettings: Check = is.recordOf(is.anything);

function mapped<From, To>(record: Readonly<Record<string, From>>, map: (value: From) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(record).map(([name, value]) => [name, map(value)]));
}

function checkOfField(field: Field<unknown> | undefined): Check {
  if (field?.schema === undefined) return is.anything; // the command line reports this
  const { type, enum: words, minimum: min, maximum: max } = field.schema;
  const { minLength = 0, maxLength = Infinity, minItems, maxItems } = field.schema as Readonly<Record<string, number>>;
  if (words !== undefined) return is.oneOf(...words);
  if (type === 'boolean') return is.flag;
  if (type === 'integer') return is.whole(defined({ min, max }));
  if (type === 'number') return is.number(defined({ min, max }));
  if (type === 'array') return is.listOf(is.name, defined({ min: minItems, max: maxItems }));
  if (type === 'object') return is.recordOf(is.string);
  return is.such(
    `a string of ${minLength} to ${maxLength} characters`,
    (value) => typeof value === 'string' && value.length >= minLength && value.length <= maxLength,
  );
}

/** A check for each option of a role, and for each of their further names. */
export function checksOf({ flags = {}, settings = {}, options, aliases = {} }: DeclaredOptions): Checks {
  const own = { ...mapped(flags, checkOfField), ...mapped(settings, () => isSettings), ...options };
  return { ...mapped(aliases, (option) => ({ ...(own[option] ?? is.anything), isRequired: false })), ...own };
}

const secretOfHost = /^(?:keys?|keyring|key_?file|token|token_?file|tls.*)$/i;

/**
 * Checks the options that a program gives to a role.
 * @returns them under their main names, with copies of lists and tables
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN, NODE_OPTION_INVALID
 */
export function checkRoleOptions(definition: DeclaredOptions, given: Given | undefined): Given {
  const call = `The role ${definition.name}`;
  const checks = checksOf(definition);
  const options = isRecord(given) ? withMainNames(definition, given) : given;
  if (definition.options === undefined) return warnOfMistakes(call, options ?? {}, checks);
  for (const [name, value] of Object.entries(options ?? {})) {
    if (value !== undefined && !Object.hasOwn(checks, name) && secretOfHost.test(name)) {
      throw edgeError('OPTION_UNKNOWN', { context: { call, name, advice: 'Give keys, tokens and TLS to the host.' } });
    }
  }
  return mapped(checkOptions(call, options, checks), copied);
}

/** A role without the list `options` may have more options than flags, and may accept more values than they do. */
function warnOfMistakes(call: string, given: Given, checks: Checks): Given {
  const known = Object.keys(checks);
  const others = Object.keys(given).filter((name) => nearestName(name, known) === undefined);
  try {
    const all = { ...Object.fromEntries(others.map((name) => [name, is.anything])), ...checks };
    checkOptions(call, given, all, { isKept: true });
  } catch (cause) {
    warn(cause as GrpError);
  }
  return given;
}

function withMainNames({ aliases = {} }: DeclaredOptions, given: Given): Given {
  let options = given;
  for (const [alias, main] of Object.entries(aliases)) {
    const { [alias]: value, ...rest } = options;
    if (alias === main || value === undefined) continue;
    if (rest[main] !== undefined && rest[main] !== value) {
      const context = { option: alias, problem: `it is another name of ${main}, so give only one of them` };
      throw nodeError('NODE_OPTION_INVALID', { context });
    }
    options = { ...rest, [main]: value };
  }
  return options;
}

/** A copy of a list or of a plain object. Other values stay as they are. */
export function copied(value: unknown): unknown {
  if (Array.isArray(value)) return [...(value as unknown[])];
  return isRecord(value) && Object.getPrototypeOf(value) === Object.prototype ? { ...value } : value;
}

/** The tables of settings of a role, by option. */
export async function loadTables({ settings = {} }: DeclaredOptions): Promise<ReadonlyMap<string, ConfigTable>> {
  return new Map(
    await Promise.all(Object.entries(settings).map(async ([name, one]) => [name, await loadTable(one)] as const)),
  );
}

async function loadTable(source: SettingsSource): Promise<ConfigTable> {
  return (typeof source === 'function' ? await source() : source).table;
}

/**
 * Checks the name and the range of each given setting. Rules about several settings can depend on a preset, so the
 * role checks them when it opens.
 * @throws GrpError CONFIG_INVALID
 */
export async function checkSettings(definition: DeclaredOptions, options: Given): Promise<void> {
  for (const [option, source] of Object.entries(definition.settings ?? {})) {
    const given = options[option];
    if (!isRecord(given) || Object.keys(given).length === 0) continue;
    const table = await loadTable(source);
    try {
      defineConfig(table).resolve(given as {});
    } catch (cause) {
      const strays = Object.keys(given).filter((name) => !Object.hasOwn(table, name));
      const home = [...(await loadTables(definition))].find(([, other]) => strays.some((name) => name in other));
      const hint = home && `${strays.find((name) => name in home[1])} belongs under ${definition.name}.${home[0]}.`;
      throw invalidSetting(`${definition.name}.${option}: ${(cause as Error).message}`, hint, cause);
    }
  }
}

/**
 * The options for the settings in a section of a config file. Those of the option `config` stand directly in the
 * section; each other table stands under its name.
 * @throws GrpError CONFIG_INVALID
 */
export async function optionsOfSection(definition: DeclaredOptions, section: Given): Promise<Given> {
  const { name: role, flags = {}, settings = {} } = definition;
  const options: Record<string, Given> = {};
  for (const [name, value] of Object.entries(section)) {
    const [option, values] = isRecord(value) ? [name, value] : ['config', { [name]: value }];
    if (!Object.hasOwn(settings, option) || (!isRecord(value) && Object.hasOwn(settings, name))) {
      const known = [...Object.keys(flags), ...Object.keys(settings).map((table) => `the table ${table}`)];
      const hint = known.length === 0 ? 'This role has no options.' : `The section has ${known.join(', ')}.`;
      throw invalidSetting(`${role}.${name} is not a setting`, hint);
    }
    options[option] = { ...options[option], ...values };
  }
  await checkSettings(definition, options);
  return options;
}

function invalidSetting(message: string, hint: string | undefined, cause?: unknown): GrpError {
  const { hint: usual, context } = cause instanceof GrpError ? cause : { hint: undefined, context: {} };
  return new GrpError({ code: 'CONFIG_INVALID', kind: 'usage', message, hint: hint ?? usual, context, cause });
}
