// Declares and validates the tunable settings of a package, such as timeouts and size limits.
//
// A package describes each setting with `setting`, `fractional` or `flag`, and passes the table to `defineConfig`. The
// result's `resolve` merges a user's values with the defaults and rejects invalid values. The manual's page "Settings"
// is generated from the same tables.
import { checkValue, is, nearestName } from './edge/checks.ts';
import { GrpError } from './errors.ts';

/** A numeric setting. `min` and `max` are inclusive. */
export interface NumberSetting {
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** `ms`, `bytes`, `count`, … */
  readonly unit: string;
  /** Explains the setting and its default. The build copies this text from the setting's doc comment. */
  readonly reason: string;
  /** Fractions are allowed (default: whole numbers only). */
  readonly fraction?: boolean;
}

export interface BooleanSetting {
  readonly default: boolean;
  readonly reason: string;
}

export type Setting = NumberSetting | BooleanSetting;
/** Settings by name. */
export type ConfigTable = Readonly<Record<string, Setting>>;
/** The values of a table of settings. */
export type ConfigOf<Table extends ConfigTable> = {
  readonly [Name in keyof Table]: Table[Name] extends NumberSetting ? number : boolean;
};
/** A constraint between several settings: the sentence to report if it is violated, and the function that tests it. */
export type ConfigRule<Table extends ConfigTable> = readonly [
  sentence: string,
  holds: (config: ConfigOf<Table>) => boolean,
];

/**
 * Defines a setting: the default, its unit and its bounds. Explain it in a comment, which editors show to users.
 * @example
 * const probeTimeoutMs = setting(300, 'ms', [5, 30_000]);
 */
export function setting(
  value: number,
  unit: string,
  [min, max]: readonly [min: number, max: number],
  { reason = '' }: Partial<Pick<NumberSetting, 'reason'>> = {},
): NumberSetting {
  return { default: value, min, max, unit, reason };
}

/** Like `setting`, for a number that need not be whole. */
export function fractional(...row: Parameters<typeof setting>): NumberSetting & { readonly fraction: true } {
  return { ...setting(...row), fraction: true };
}

/** Like `setting`, for a choice between true and false. */
export function flag<const Value extends boolean>(value: Value): { readonly default: Value; readonly reason: string } {
  return { default: value, reason: '' };
}

/** A table of settings with defaults and checks. `defineConfig` creates it. */
export interface ConfigDefinition<Table extends ConfigTable> {
  readonly table: Table;
  readonly defaults: ConfigOf<Table>;
  /**
   * Validates the given settings, and fills in the defaults for the others.
   * @throws GrpError CONFIG_INVALID, which lists all the problems found
   */
  resolve(given?: Partial<ConfigOf<Table>>): ConfigOf<Table>;
}

/**
 * Defines a package's settings from a table that describes each setting, and rules that constrain their combinations.
 */
export function defineConfig<const Table extends ConfigTable>(
  table: Table,
  rules: readonly ConfigRule<Table>[] = [],
): ConfigDefinition<Table> {
  const defaults = Object.fromEntries(
    Object.entries(table).map(([name, setting]) => [name, setting.default]),
  ) as ConfigOf<Table>;

  function resolve(given: Partial<ConfigOf<Table>> = {}): ConfigOf<Table> {
    checkValue('config', 'the settings', given, is.recordOf(is.anything));
    const config: Record<string, unknown> = { ...defaults };
    const problems: string[] = [];
    for (const [name, value] of Object.entries(given)) {
      if (value === undefined) continue;
      const setting = Object.hasOwn(table, name) ? table[name] : undefined;
      const problem = setting === undefined ? unknownSetting(name, Object.keys(table)) : check(name, setting, value);
      if (problem === undefined) config[name] = value;
      else problems.push(problem);
    }
    const resolved = config as ConfigOf<Table>;
    // Skip the rules if a value is invalid, because they would only report follow-up problems.
    if (problems.length === 0) {
      for (const [sentence, holds] of rules) if (!holds(resolved)) problems.push(sentence);
    }
    if (problems.length > 0) {
      throw new GrpError({
        code: 'CONFIG_INVALID',
        kind: 'usage',
        message: problems.join('; '),
        hint: 'Every problem is named above; the page "Settings" of the manual has units and ranges.',
        context: { problemCount: problems.length },
      });
    }
    return resolved;
  }

  return { table, defaults, resolve };
}

/** Returns what is wrong with the value, or undefined if it is valid. */
function check(name: string, setting: Setting, value: unknown): string | undefined {
  if (typeof setting.default === 'boolean') {
    return typeof value === 'boolean' ? undefined : `${name} must be true or false, not ${shown(value)}`;
  }
  const { min, max, unit, fraction = false } = setting;
  if (typeof value !== 'number' || Number.isNaN(value)) {
    return `${name} must be a number of ${unit}, not ${shown(value)}`;
  }
  if (!fraction && !Number.isInteger(value)) return `${name} must be a whole number of ${unit}, not ${value}`;
  if (value < min || value > max) return `${name} must be ${min} to ${max} ${unit}, not ${value}`;
  return undefined;
}

function unknownSetting(name: string, known: readonly string[]): string {
  const near =
    nearestName(name, known) ?? known.find((other) => other.toLowerCase().startsWith(name.toLowerCase().slice(0, 5)));
  return `${name} is not a setting${near === undefined ? '' : `; did you mean ${near}?`}`;
}

function shown(value: unknown): string {
  return typeof value === 'string' ? JSON.stringify(value.slice(0, 40)) : typeof value;
}
