// Reads the config file that `--config` or `GRP_CONFIG` names. A top-level key is either the name of a flag, or the
// name of a role with a "section" of settings for that role. The section `host` has the settings of the node itself.
//
// `FlagResolver` (flag-resolver.ts) uses this file in two steps. `readConfigFile` only parses the YAML or JSON. Then
// `parseSettings` checks the keys, and separates flags from sections. The steps are separate because the file may name
// custom roles, which have to be loaded before their flags and sections are known.
import type { GrpError } from '@grp/core';
import { isRecord, nearestName } from '@grp/core/internal';
import { cliError, clusterFileHint } from './errors.ts';
import { globalFlags } from './flags.ts';
import { readTextFile } from './input.ts';
import { expandPath } from './paths.ts';
import { envName, type FileValues, givenFlags, readSwitch } from './values.ts';
import { readSettings } from './yaml.ts';

/** The maximum length of a config file, in characters. */
const sizeMax = 1_048_576;

/**
 * The settings in a role's section, which may have one level of nested tables. Their names are not checked here, but
 * against the role's definition.
 */
export type Section = Readonly<Record<string, number | boolean | Readonly<Record<string, number | boolean>>>>;

/**
 * For each section, maps the role's options that have a flag to the name of that flag. Such an option can be written
 * either at the top level under the flag's name, or in the section under the option's name.
 */
export type SectionFlags = ReadonlyMap<string, Readonly<Record<string, string>>>;

interface ConfigFile {
  /** Values for flags, as on the command line. */
  readonly flags: FileValues;
  /** The sections by role name. `node start` and `cluster up` pass them to their nodes. */
  readonly sections: Readonly<Record<string, Section>>;
}

/** The content of a config file, before its keys are checked. */
export interface ConfigTable {
  readonly file: string;
  /**
   * True if `GRP_CONFIG` names the file, as opposed to `--config`. All commands then read the same file, so some of its
   * values may be meant for other commands.
   */
  readonly isShared: boolean;
  readonly table: Readonly<Record<string, unknown>>;
}

/**
 * Reads the YAML or JSON file that `--config` names, or else `GRP_CONFIG`. Returns undefined if neither names a file.
 * @throws GrpError CLI_CONFIG_UNREADABLE, TEXT_ENCODING, CLI_CONFIG_INVALID, CLI_VALUE
 */
export async function readConfigFile(
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<ConfigTable | undefined> {
  const position = argv.findIndex((token) => token === '--config' || token.startsWith('--config='));
  // `givenFlags` stops at `--`. A `--config` after that is an argument, and not meant for grp.
  const token = givenFlags(argv, globalFlags).has('config') ? argv[position] : undefined;
  const named = token === '--config' ? argv[position + 1] : token?.slice('--config='.length);
  const file = named ?? expandPath(environment[envName('config')] ?? '', envName('config'));
  if (file === '') return undefined;
  const text = await readTextFile(file, 4 * sizeMax).catch((cause: GrpError) => {
    if (cause.code !== 'CLI_FILE_UNREADABLE') throw cause;
    throw cliError('CLI_CONFIG_UNREADABLE', { context: { file, reason: String(cause.context['reason']) }, cause });
  });
  if (text.length > sizeMax) throw invalid(file, `it is larger than ${sizeMax} bytes`);
  return { file, isShared: named === undefined, table: await readSettings(text, (problem) => invalid(file, problem)) };
}

function invalid(file: string, problems: string): Error {
  return cliError('CLI_CONFIG_INVALID', { context: { file, problems } });
}

/**
 * Throws if the user has passed a cluster file (`cluster_config.json`, which lists the servers) as a config file.
 * @param flags the names of the command's flags, which determine the hint
 * @throws GrpError CLI_CONFIG_INVALID
 */
export function refuseClusterFile({ file, table }: ConfigTable, flags: readonly string[]): void {
  if (!isRecord(table['servers'])) return;
  const context = { file, problems: 'it is a cluster file' };
  throw cliError('CLI_CONFIG_INVALID', { context, hint: clusterFileHint(flags) });
}

/**
 * Checks the keys of a config file, and splits it into values for flags and sections for roles. Values for flags stay
 * strings, exactly as written, so `label: 1.10` does not become 1.1.
 * @param known the names of all flags of all commands
 * @throws GrpError CLI_CONFIG_INVALID, which lists all problems of the file
 */
export function parseSettings({ file, table }: ConfigTable, known: readonly string[], roles: SectionFlags): ConfigFile {
  const flags: Record<string, string | boolean | readonly string[]> = {};
  const sections: Record<string, Section> = {};
  const problems: string[] = [];
  const setFlag = (flag: string, key: string, value: unknown): void => {
    const read = readValue(value);
    if (Object.hasOwn(flags, flag)) problems.push(`${flag} is given twice, once in the section of its role`);
    else if (read !== undefined) flags[flag] = read;
    else if (value === null) problems.push(`${key} has no value`);
    else problems.push(`${key} must be text, a number, true or false, a list, or key: value pairs`);
  };
  for (const [key, value] of Object.entries(table)) {
    const flagNames = roles.get(key);
    if (flagNames !== undefined && value === null) continue; // an empty section
    if (flagNames !== undefined && isRecord(value)) {
      const settings = Object.entries(value).filter(([option]) => !Object.hasOwn(flagNames, option));
      for (const [option, flag] of Object.entries(flagNames)) {
        if (Object.hasOwn(value, option)) setFlag(flag, `${key}.${option}`, value[option]);
      }
      if (settings.length > 0) sections[key] = parseSection(key, settings, problems) as Section;
    } else if (key !== 'config' && known.includes(key)) {
      setFlag(key, key, value);
    } else if (flagNames === undefined) {
      const near = nearestName(key, [...known, ...roles.keys()]);
      problems.push(`${key} is not a setting${near === undefined ? '' : `; did you mean ${near}?`}`);
    } else problems.push(`${key} must be a table of options and settings`);
  }
  if (problems.length > 0) throw invalid(file, problems.join('; '));
  return { flags, sections };
}

/**
 * Converts a YAML value to the value of a flag: a string or a list of strings. A table such as `{ rack: a }` becomes
 * `['rack=a']`. Returns undefined for anything else.
 */
function readValue(value: unknown): string | readonly string[] | undefined {
  if (typeof value === 'string') return value;
  if (Array.isArray(value)) return value.every((one) => typeof one === 'string') ? value : undefined;
  if (!isRecord(value)) return undefined;
  const pairs = Object.entries(value);
  return pairs.every(([, one]) => typeof one === 'string')
    ? pairs.map(([key, one]) => `${key}=${one as string}`)
    : undefined;
}

/**
 * Converts the values of a section from strings to numbers and booleans, and adds any invalid ones to `problems`.
 * @param path the section's name, such as `host`, or `host.raft` for a nested table. Tables cannot be nested deeper.
 */
function parseSection(path: string, entries: readonly (readonly [string, unknown])[], problems: string[]): object {
  const parseValue = (key: string, value: unknown): unknown => {
    if (isRecord(value) && !path.includes('.')) return parseSection(`${path}.${key}`, Object.entries(value), problems);
    const text = typeof value === 'string' ? value.trim() : '';
    const number = text === '' ? Number.NaN : Number(text);
    const read = Number.isFinite(number) ? number : readSwitch(text);
    if (read === undefined) problems.push(`${path}.${key} must be a number, true or false, or is not a setting`);
    return read;
  };
  return Object.fromEntries(entries.map(([key, value]) => [key, parseValue(key, value)]));
}
