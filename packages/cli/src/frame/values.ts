// Turns what the user has written into values. The file has two parts:
// - Functions such as `completeArgv` prepare the command line before oclif, the CLI framework, parses it. They add the
//   flags that are set by `GRP_*` variables or the config file, so that all values go through the same parser. A
//   "switch" is a boolean flag.
// - The `parse…` functions convert single values, such as durations and addresses.
import { isIPv6 } from 'node:net';
import type { Interfaces } from '@oclif/core';
import { formatAddress } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import { beforeSeparator } from './argv.ts';
import { cliError, valueError } from './errors.ts';
import { expandPath, isPathFlag } from './paths.ts';

/**
 * The definitions of flags, by name. `char` is the short form, `allowNo` permits `--no-NAME`, `helpValue` is the
 * placeholder in the help (such as `FILE`), and `options` lists the allowed values.
 */
type FlagTable = Readonly<
  Record<
    string,
    Pick<Interfaces.Flag<unknown>, 'aliases' | 'char' | 'type'> & {
      readonly multiple?: boolean;
      readonly allowNo?: boolean;
      readonly helpValue?: unknown;
      readonly options?: readonly string[];
    }
  >
>;
/** Values by flag name, from a config file. */
export type FileValues = Readonly<Record<string, string | boolean | readonly string[]>>;

/** Returns a flag's environment variable. For example, `base-port` has `GRP_BASE_PORT`. */
export function envName(flag: string): string {
  return `GRP_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** Reads a boolean from a variable or a config file. Returns undefined if the text means neither yes nor no. */
export function readSwitch(text: string): boolean | undefined {
  const word = text.trim().toLowerCase();
  if (['1', 'true', 'yes', 'on', 'y'].includes(word)) return true;
  return ['0', 'false', 'no', 'off', 'n'].includes(word) ? false : undefined;
}

/** Whether an environment variable switches something on. */
export function isOn(value: string | undefined): boolean {
  return readSwitch(value ?? '') === true;
}

/** Whether the user has asked for JSON output. This works even if the command line cannot be parsed. */
export function wantsJson(argv: readonly string[], environment: NodeJS.ProcessEnv): boolean {
  return beforeSeparator(argv).includes('--json') || isOn(environment[envName('json')]);
}

/** Returns the names of the flags on the command line, with aliases and short forms resolved. */
export function givenFlags(argv: readonly string[], flags: FlagTable): ReadonlySet<string> {
  const given = new Set<string>();
  for (const token of argv) {
    if (token === '--') break;
    const long = /^--(?:no-)?([^=]+)/.exec(token);
    if (long === null) {
      const short = /^-([A-Za-z])/.exec(token)?.[1];
      for (const [name, flag] of Object.entries(flags)) if (flag.char === short && short !== undefined) given.add(name);
      continue;
    }
    // `no-` can be part of a flag's name, as in `--no-color`, or negate a flag, as in `--no-leave`.
    const whole = token.slice(2).split('=')[0] as string;
    const [aliased] = Object.entries(flags).find(([, { aliases }]) => aliases?.includes(whole)) ?? [];
    given.add(aliased ?? (Object.hasOwn(flags, whole) ? whole : (long[1] as string)));
  }
  return given;
}

/**
 * Returns the command line, with flags added for the values in the environment and the config file. A typed flag takes
 * precedence over its `GRP_*` variable, and the variable over the file. An empty variable is treated as unset.
 *
 * No shell has processed the added values, so paths go through `expandPath`.
 * @throws GrpError CLI_FLAG_VALUE if the value of a switch is neither true nor false, and the errors of `expandPath`
 */
export function completeArgv(
  argv: readonly string[],
  flags: FlagTable,
  environment: NodeJS.ProcessEnv,
  file: FileValues,
): readonly string[] {
  const given = givenFlags(argv, flags);
  const added: string[] = [];
  for (const [name, flag] of Object.entries(flags)) {
    if (given.has(name)) continue;
    const variable = environment[envName(name)] ?? '';
    const isFromFile = variable === '';
    const value = isFromFile ? file[name] : variable;
    if (value === undefined) continue;

    if (flag.type === 'boolean') {
      const isYes = readSwitch(String(value));
      if (isYes === undefined) {
        // Don't show the value. A variable such as `GRP_SECRET` may have been set for another purpose.
        const context = { flag: name, what: 'its value is neither true nor false.' };
        throw cliError('CLI_FLAG_VALUE', { context, hint: 'Write true, yes, on or 1, or else false, no, off or 0.' });
      }
      if (isYes) added.push(`--${name}`);
      else if (flag.allowNo === true) added.push(`--no-${name}`);
      continue;
    }

    const source = isFromFile ? `${name} in the config file` : envName(name);
    for (const text of [value].flat().map(String)) {
      added.push(`--${name}=${isPathFlag(name, flag) ? expandPath(text, source) : text}`);
    }
  }
  return [...added, ...argv];
}

/** Makes flags with a fixed set of values case-insensitive: `--log-level INFO` becomes `--log-level info`. */
export function normalizeChoices(argv: readonly string[], flags: FlagTable): readonly string[] {
  const choiceOf = (name: string, text: string): string => {
    const { options = [] } = flags[name] ?? {};
    return options.includes(text) ? text : (options.find((word) => word.toLowerCase() === text.toLowerCase()) ?? text);
  };
  const words = beforeSeparator(argv).map((word, index) => {
    const [, name, value] = /^--([^=]+)=(.*)$/s.exec(word) ?? [];
    if (name !== undefined && value !== undefined) return `--${name}=${choiceOf(name, value)}`;
    const previous = argv[index - 1] ?? '';
    return previous.startsWith('--') ? choiceOf(previous.slice(2), word) : word;
  });
  return [...words, ...argv.slice(words.length)];
}

/** Matches a flag in which an editor, a chat or a web page has replaced `-` with a Unicode dash or minus sign. */
const typographicFlag = /^[-‐-―−﹘﹣－]*[‐-―−﹘﹣－][-‐-―−﹘﹣－]*([a-z][a-z-]*)(?:=|$)/;

/**
 * Rejects a known flag that is written with typographic dashes, because the parser would take it for an argument.
 * @throws GrpError CLI_UNKNOWN_FLAG
 */
export function refuseTypographicFlags(argv: readonly string[], known: Readonly<Record<string, unknown>>): void {
  for (const token of argv) {
    if (token === '--') return;
    const name = typographicFlag.exec(token)?.[1];
    if (name === undefined || !Object.hasOwn(known, name)) continue;
    const hint = `Its dashes come from a document or a web page. Type --${name}, or put -- before a text that is meant so.`;
    throw cliError('CLI_UNKNOWN_FLAG', { context: { flags: token }, hint });
  }
}

const unitsMs: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const durationPart = /(\d+(?:\.\d+)?)(ms|s|m|h|d)/g;

/**
 * Converts a duration such as `500ms`, `5s`, `1.5m`, `1h30m` or `1d` to milliseconds. Only `0` needs no unit.
 * @throws GrpError CLI_VALUE
 */
export function parseDuration(text: string): number {
  const word = text.trim();
  if (word === '0') return 0;
  const parts = [...word.matchAll(durationPart)];
  const isDuration = parts.length > 0 && word.replaceAll(durationPart, '') === '';
  const ms = parts.reduce((sum, [, amount, unit = '']) => sum + Number(amount) * (unitsMs[unit] as number), 0);
  // 2³¹ − 1 ms is the longest delay that a timer supports.
  if (!isDuration || ms > 2_147_483_647) {
    throw valueError(
      `"${text}" is not a duration.`,
      'Write a number and a unit, at most 24 days: 500ms, 5s, 2m, 1h30m, 1d.',
    );
  }
  return Math.round(ms);
}

/** Parses a fraction from 0 to 1, written as `2%` or `0.02`. @throws GrpError CLI_VALUE */
export function parseShare(text: string): number {
  const match = /^(\d+(?:\.\d+)?)(%?)$/.exec(text.trim());
  const share = match === null ? Number.NaN : Number(match[1]) / (match[2] === '%' ? 100 : 1);
  if (!(share >= 0 && share <= 1)) throw valueError(`"${text}" is not a share.`, 'Write 2% or 0.02; from 0% to 100%.');
  return share;
}

/** Parses a whole number from `min` to `max`, inclusive. @throws GrpError CLI_VALUE */
export function parseWhole(text: string, min: number, max: number): number {
  const value = /^\d{1,16}$/.test(text.trim()) ? Number(text) : Number.NaN;
  if (!(value >= min && value <= max)) throw valueError(`"${text}" is not a whole number from ${min} to ${max}.`);
  return value;
}

/**
 * Removes invisible characters around a name or an address: all kinds of spaces, and byte-order marks.
 * @throws GrpError CLI_VALUE for a control character within it
 */
export function parseName(text: string): string {
  const name = text.replaceAll(/^[\s\u200B\u2060]+|[\s\u200B\u2060]+$/g, '');
  const control = /\p{Cc}/u.exec(name)?.[0];
  if (control === undefined) return name;
  const code = control.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0');
  throw valueError(`${JSON.stringify(name)} has a control character (U+${code}).`);
}

/**
 * Converts texts such as `rack=a` and `zone=b` to a record. If a key is repeated, its last value wins.
 * @param form how the error message describes the expected form
 * @throws GrpError CLI_VALUE
 */
export function parseTags(texts: readonly string[], form = 'KEY=VALUE'): Record<string, string> {
  const tags: Record<string, string> = Object.create(null) as Record<string, string>;
  for (const text of texts) {
    const equals = text.indexOf('=');
    const name = parseName(text.slice(0, Math.max(0, equals)));
    if (name === '') throw valueError(`"${text}" does not have the form ${form}.`);
    tags[name] = parseName(text.slice(equals + 1));
  }
  return { ...tags };
}

/**
 * Parses the sides of a network partition: `n1,n2/n3` becomes two groups of node ids.
 * @throws GrpError CLI_VALUE if there are fewer than two groups, or an id is empty or appears twice
 */
export function parseGroups(text: string): readonly (readonly string[])[] {
  const groups = text.split('/').map((group) => group.split(',').map((id) => id.trim()));
  const ids = groups.flat();
  const wrong = groups.length < 2 || ids.includes('') || new Set(ids).size < ids.length;
  if (wrong) {
    throw valueError(
      `"${text}" does not divide the nodes.`,
      'Separate the sides by / and nodes by commas, each node once: n1,n2/n3,n4,n5',
    );
  }
  return groups;
}

/** The first port of a node with default settings. */
export const defaultBasePort = 7_946;
/** The port of each service, relative to the node's first port. `gms` is group multicast. */
export const portOffsets = { gms: 1, tracker: 3, raft: 4, chat: 5, http: 7 } as const;

/** Returns `host:port`, using the service's default port if the address has none. @throws GrpError ADDRESS_INVALID */
export function withDefaultPort(text: string, service: keyof typeof portOffsets): string {
  const { host, port } = parseAddress(isIPv6(text) ? `[${text}]` : text, defaultBasePort + portOffsets[service]);
  return formatAddress(host, port);
}

/**
 * Converts a URL, `host:port` or a host to the URL of a node's HTTP API.
 * @throws GrpError CLI_VALUE
 */
export function parseNodeUrl(text: string): string {
  const withScheme = /^https?:\/\//.test(text) ? text : `http://${withDefaultPort(text, 'http')}`;
  try {
    const url = new URL(withScheme);
    if (url.pathname !== '/' || url.search !== '' || url.username !== '' || url.hash !== '') throw new Error('path');
    return url.origin;
  } catch {
    throw valueError(
      `"${text}" is not the URL of a node.`,
      'Write a host, host:port, a URL without a path, or the id of a local node: n3',
    );
  }
}
