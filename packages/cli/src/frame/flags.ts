// The global flags, and the functions with which commands declare their own flags and arguments.
//
// These functions wrap those of oclif, the CLI framework, so that each kind of value (a duration, a name, a path) is
// parsed the same way and looks the same in the help of every command. The parsers themselves are in values.ts and
// paths.ts. A `helpValue` is the placeholder that the help shows after a flag, as in `--dir DIR`.
import { defined, shellWord } from '@grp/core/internal';
import type { Field } from '@grp/host/api';
import { Args, Flags, type Interfaces } from '@oclif/core';
import { parseDirectory, parsePath } from './paths.ts';
import { envName, parseDuration, parseName, parseShare, parseTags, parseWhole } from './values.ts';

const global = { helpGroup: 'GLOBAL' } as const;

/** Links each flag to its environment variable, such as `--base-port` to `GRP_BASE_PORT`. */
export function withVariables<Taken extends Interfaces.FlagInput>(flags: Taken): Taken {
  const named = Object.entries(flags).map(([name, flag]) => [name, { ...flag, env: envName(name) }]);
  return Object.fromEntries(named) as Taken;
}

/** The flags that every command accepts. */
export const globalFlags = withVariables({
  json: Flags.boolean({
    ...global,
    description: 'print JSON: one document, or one per line if the output is a stream',
  }),
  node: text(
    'node to connect to: a host, host:port, URL, or node of the local cluster (n3); separate several with commas',
    'HOST',
    global,
  ),
  dir: verbatim('directory for the state, logs and data of the local cluster (default: .grp)', 'DIR', global),
  config: verbatim('YAML or JSON file with values for flags; flags and GRP_* variables override it', 'FILE', global),
  timeout: duration('how long to wait before giving up, such as 500ms, 5s or 2m', global),
  'key-file': verbatim(
    "file with the cluster key (mode 600), which gives all rights; not needed on a node's host if you can read its key file",
    'FILE',
    global,
  ),
  'token-file': verbatim('file with a token for the HTTP API, instead of the cluster key', 'FILE', global),
  'tls-ca': verbatim(
    'CA certificate to trust, in PEM, such as the output of "grp node ca"; not needed with --key-file',
    'FILE',
    global,
  ),
  'tls-cert': verbatim('client certificate for nodes that require mTLS, in PEM', 'FILE', global),
  'tls-key': verbatim('private key of --tls-cert, in PEM (mode 600)', 'FILE', global),
  insecure: Flags.boolean({
    ...global,
    description: 'allow unencrypted connections to other hosts, even for a token or password; for trusted networks',
  }),
  'no-color': Flags.boolean({ ...global, description: 'print without colours' }),
});

/** The global flags that give access to a node. */
export const accessFlags = ['key-file', 'token-file', 'tls-ca', 'tls-cert', 'tls-key', 'insecure'] as const;

/** Formats a flag for a shell. Returns no words if the flag is unset or false. */
export function flagWords(name: string, value: unknown): readonly string[] {
  if (value === undefined || value === false) return [];
  return [value === true ? `--${name}` : `--${name} ${shellWord([value].flat().map(String).join(','))}`];
}

/** Formats the `accessFlags`, so that a suggested command gets the same access as the current one. */
export function accessWords(flags: { readonly [Name in (typeof accessFlags)[number]]?: unknown }): readonly string[] {
  return accessFlags.flatMap((name) => flagWords(name, flags[name]));
}

interface Extra {
  readonly helpGroup?: string;
  /** Other names of the flag on the command line. */
  readonly aliases?: string[];
  /** Leaves the flag out of the help and the reference. */
  readonly hidden?: boolean;
}

/** A flag that takes a duration such as `500ms`, `5s` or `2m`. Its parsed value is in milliseconds. */
export function duration(description: string, extra: Extra = {}) {
  const parse = async (text: string): Promise<number> => parseDuration(text);
  return Flags.custom<number>({ ...extra, description, helpValue: 'TIME', parse })();
}

/** A flag that takes a fraction from 0 to 1, written as `2%` or `0.02`. */
export function share(description: string) {
  return Flags.custom<number>({ description, helpValue: 'SHARE', parse: async (text) => parseShare(text) })();
}

/** A flag that takes a whole number from `min` to `max`. `char` gives it the short form `-n`. */
export function whole(description: string, min: number, max: number, char?: 'n') {
  const parse = async (text: string): Promise<number> => parseWhole(text, min, max);
  return Flags.custom<number>({ description, helpValue: 'N', ...defined({ char }), parse })();
}

/** A flag that takes one of the words in `options`. */
export function choice<const Word extends string>(description: string, options: readonly Word[], extra: Extra = {}) {
  return Flags.option({ ...extra, description, options })();
}

/** A flag that takes a name or an address. Surrounding whitespace is removed, and control characters are rejected. */
export function text(description: string, helpValue: string, extra: Extra = {}) {
  return Flags.string({ ...extra, description, helpValue, parse: async (value) => parseName(value) });
}

/**
 * A flag that takes a path or free text, which is not trimmed. If `helpValue` is `DIR`, `parseDirectory` resolves any
 * `..` that follows a symbolic link.
 */
export function verbatim(description: string, helpValue: string, extra: Extra = {}) {
  const parse = async (value: string): Promise<string> => (helpValue === 'DIR' ? parseDirectory(value) : value);
  return Flags.string({ ...extra, description, helpValue, parse });
}

/** A flag that takes a list. It can be repeated, and each value can have several items separated by commas. */
export function list(description: string, helpValue: string) {
  return Flags.string({ description, helpValue, multiple: true, multipleNonGreedy: true, delimiter: ',' });
}

/** A flag without a value. */
export function toggle(description: string) {
  return Flags.boolean({ description });
}

/**
 * A required argument. oclif would read a missing argument from stdin, but that is turned off: in a script, it could
 * block forever or consume the input of another command.
 */
export function argument(description: string) {
  return Args.string({ description, required: true, ignoreStdin: true });
}

/**
 * Like `argument`, for a directory to which the command appends file names. `parsePath` resolves any `..` that follows
 * a symbolic link, because `path.join` would otherwise lead to the wrong directory.
 */
export function pathArgument(description: string) {
  return Args.string({ description, required: true, ignoreStdin: true, parse: async (path) => parsePath(path) });
}

/** Like `argument`, but optional. */
export function optionalArgument(description: string) {
  return Args.string({ description, ignoreStdin: true });
}

/**
 * Marks flags that say how to reach a cluster. They mean the same in every command, so they always take values from
 * `GRP_*` variables and from the file in `GRP_CONFIG`. For other flags, a command has to opt in (see shared-flags.ts).
 */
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

/** Creates the flag for a field, which is a parameter of an HTTP route or an option of a role. */
export function flagOf({ schema, help, shown, char }: Field<unknown>) {
  const { type, minimum = 0, maximum = Number.MAX_SAFE_INTEGER } = schema;
  if (type === 'boolean') return toggle(help);
  if (type === 'integer') return whole(help, minimum, maximum, char);
  if (type !== 'string') return list(help, shown);
  // A field cannot declare that whitespace in its value is significant, so infer that from its placeholder.
  return ['FILE', 'DIR', 'TEXT', 'PREFIX'].includes(shown) ? verbatim(help, shown) : text(help, shown);
}

/**
 * Converts the parsed value of a flag or argument to the type of its field. For example, a list of `KEY=VALUE` strings
 * becomes an object.
 */
export function parseValue({ schema, shown }: Field<unknown>, value: unknown): unknown {
  if (value === undefined) return undefined;
  if (schema.type === 'object') return parseTags(value as readonly string[], shown);
  return schema.type === 'array' ? [value].flat() : value;
}
