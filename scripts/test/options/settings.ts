// Shows where the values of a table of settings arrive. Every machine gets its settings from `resolve` of its table.
import { expect, onTestFinished, vi } from 'vitest';
import type { ConfigDefinition, ConfigTable } from '../../../packages/core/src/index.ts';

export type Table = ConfigDefinition<ConfigTable>;
export type Values = Readonly<Record<string, number | boolean>>;

/** A valid value for each setting. None is the default, and none is so far from it that a node would not run. */
export function unusualValues(given: { readonly table: object }): Values {
  const definition = given as Table;
  const { table, defaults } = definition;
  // The value next to the default would hold level 1, at which the log takes no limits.
  const values: Record<string, number | boolean> = 'formatLevelMax' in table ? { formatLevelMax: 6 } : {};
  const isValid = (change: Values): boolean => {
    try {
      return definition.resolve({ ...values, ...change } as never) !== undefined;
    } catch {
      return false;
    }
  };
  // A rule may allow one change only after another.
  for (const name of [...Object.keys(table), ...Object.keys(table)]) {
    if (name in values) continue;
    const usual = (defaults as Values)[name];
    const tried =
      typeof usual === 'number' ? [1 / 1_024, -1 / 1_024, 1, -1, usual].map((step) => usual + step) : [!usual];
    const value = tried.find((one) => one !== usual && isValid({ [name]: one }));
    if (value !== undefined) values[name] = value;
  }
  expect(Object.keys(table).filter((name) => !(name in values))).toEqual([]);
  return values;
}

/** These only check the settings, or pass them on. */
const forwarders =
  /\/(?:node\/src\/roles|open-raft|tracker\/src\/nodejs\/open|(?:agreed|first)-limits|limited-state)\.ts/;

/** One call of `resolve`. */
export interface Arrival {
  readonly file: string;
  /** The object that the machine keeps. */
  readonly config: Values;
}

/** Collects the settings of the machines that are built from now on. */
export function arrivalsAt(table: Table): readonly Arrival[] {
  const arrivals: Arrival[] = [];
  const resolve = table.resolve.bind(table);
  const spy = vi.spyOn(table, 'resolve').mockImplementation((given) => {
    const config = resolve(given) as Values;
    const files = new Error('Who calls?').stack?.match(/packages\/[\w-]+\/src\/[\w/.-]+\.ts/g) ?? [];
    const [file = ''] = files;
    if (!forwarders.test(`/${file}`)) arrivals.push({ file, config });
    return config as never;
  });
  onTestFinished(() => spy.mockRestore());
  return arrivals;
}

/** A line for each setting that a machine has with another value, or one that says that there is no machine. */
export function ignored(arrivals: readonly Arrival[], values: Values): readonly string[] {
  if (arrivals.length === 0) return ['no machine has got the table'];
  return arrivals.flatMap(({ file, config }) =>
    Object.keys(values)
      .filter((name) => config[name] !== values[name])
      .map((name) => `${name} in ${file}`),
  );
}
