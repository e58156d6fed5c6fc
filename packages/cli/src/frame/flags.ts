import { defined } from '@grp/core';
import type { Field } from '@grp/host/api';
import type { Interfaces } from '@oclif/core';
import { Args, Flags } from './oclif.ts';
import {
  parseDirectory,
  parsePath,
  envName,
  parseDuration,
  parseName,
  parseShare,
  parseTags,
  parseWhole,
} from './values.ts';

const global = { helpGroup: 'GLOBAL' } as const;

/** Gives each flag its variable in the environment. */
export function withVariables<Taken extends Interfaces.FlagInput>(flags: Taken): Taken {
  const named = Object.entries(flags).map(([name, flag]) => [name, { ...flag, env: envName(name) }]);
  return Object.fromEntries(named) as Taken;
}

/** The flags of all commands. */
export const globalFlags = withVariables({
  json: Flags.boolean({ ...global, description: 'print JSON: one document, or one per line for streams' }),
  node: text('the node to ask: a host, host:port, a URL, or a local node (n3); several with commas', 'HOST', global),
  dir: verbatim('directory of the local cluster: state, logs, data (default: .grp)', 'DIR', global),
  config: verbatim('YAML or JSON file with values for flags; flags and GRP_* variables override it', 'FILE', global),
  timeout: duration('how long to wait before giving up (500ms, 5s, 2m)', global),
  'token-file': verbatim('file with the bearer token of the HTTP API', 'FILE', global),
  'tls-ca': verbatim('CA certificate to trust for https, in PEM', 'FILE', global),
  'tls-cert': verbatim('client certificate for nodes that require mTLS, in PEM', 'FILE', global),
  'tls-key': verbatim('its private key, in PEM (mode 600)', 'FILE', global),
  'no-color': Flags.boolean({ ...global, description: 'no colours' }),
});

interface Extra {
  readonly helpGroup?: string;
  /** Other names of the flag on the command line. */
  readonly aliases?: string[];
}

/** A flag in milliseconds, written as `500ms`, `5s`, `2m`. */
export function duration(description: string, extra: Extra = {}) {
  const parse = async (text: string): Promise<number> => parseDuration(text);
  return Flags.custom<number>({ ...extra, description, helpValue: 'TIME', parse })();
}

/** A flag from 0 to 1, written as `2%` or `0.02`. */
export function share(description: string) {
  return Flags.custom<number>({ description, helpValue: 'SHARE', parse: async (text) => parseShare(text) })();
}

/** A flag that takes a whole number in bounds. */
export function whole(description: string, min: number, max: number, char?: 'n') {
  const parse = async (text: string): Promise<number> => parseWhole(text, min, max);
  return Flags.custom<number>({ description, helpValue: 'N', ...defined({ char }), parse })();
}

/** A flag that takes one of some words. */
export function choice<const Word extends string>(description: string, options: readonly Word[]) {
  return Flags.option({ description, options })();
}

/** A flag with a name or an address. Spaces around it are removed. */
export function text(description: string, helpValue: string, extra: Extra = {}) {
  return Flags.string({ ...extra, description, helpValue, parse: async (value) => parseName(value) });
}

/** A flag with a path or a text, which is used as typed. */
export function verbatim(description: string, helpValue: string, extra: Extra = {}) {
  const parse = async (value: string): Promise<string> => (helpValue === 'DIR' ? parseDirectory(value) : value);
  return Flags.string({ ...extra, description, helpValue, parse });
}

/** A flag that may be given several times, or once with commas. */
export function list(description: string, helpValue: string) {
  return Flags.string({ description, helpValue, multiple: true, multipleNonGreedy: true, delimiter: ',' });
}

/** A flag without a value. */
export function toggle(description: string) {
  return Flags.boolean({ description });
}

/** Arguments are never read from stdin. In a script, this could wait forever or read the input of another command. */
export function argument(description: string) {
  return Args.string({ description, required: true, ignoreStdin: true });
}

/** Like `argument`, for a path to which the command adds names. */
export function pathArgument(description: string) {
  return Args.string({ description, required: true, ignoreStdin: true, parse: async (path) => parsePath(path) });
}

/** Like `argument`, but optional. */
export function optionalArgument(description: string) {
  return Args.string({ description, ignoreStdin: true });
}

/** A flag that only stays for released scripts. It works, but help and reference leave it out. */
export function deprecated<Flag extends object>(flag: Flag): Flag {
  return { ...flag, hidden: true };
}

/** Marks flags that say how to reach a cluster. They mean the same in each command, so they always take shared values. */
export function connectionFlags<Taken extends Interfaces.FlagInput>(flags: Taken): Taken {
  const marked = Object.entries(flags).map(([name, flag]) => [name, { ...flag, isConnection: true }]);
  return Object.fromEntries(marked) as Taken;
}

/** Whether `connectionFlags` has marked this flag. */
export function isConnectionFlag(flag: object | undefined): boolean {
  return flag !== undefined && 'isConnection' in flag;
}

/** Gives flags a heading in the help. */
export function inGroup<Taken extends Interfaces.FlagInput>(helpGroup: string, flags: Taken): Taken {
  return Object.fromEntries(Object.entries(flags).map(([name, flag]) => [name, { ...flag, helpGroup }])) as Taken;
}

/** The flag for a field of a request or a role. */
export function flagOf({ schema, help, shown, char }: Field<unknown>) {
  const { type, minimum = 0, maximum = Number.MAX_SAFE_INTEGER } = schema;
  if (type === 'boolean') return toggle(help);
  if (type === 'integer') return whole(help, minimum, maximum, char);
  if (type !== 'string') return list(help, shown);
  // A field has no other way to say that its spaces count.
  return ['FILE', 'DIR', 'TEXT', 'PREFIX'].includes(shown) ? verbatim(help, shown) : text(help, shown);
}

/** The value of a field, from that of its flag or argument. */
export function parseValue({ schema, shown }: Field<unknown>, value: unknown): unknown {
  if (value === undefined) return undefined;
  if (schema.type === 'object') return parseTags(value as readonly string[], shown);
  return schema.type === 'array' ? [value].flat() : value;
}
