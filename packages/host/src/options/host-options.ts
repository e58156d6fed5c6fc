// The checks of the options of a host, for `createHost` and for the functions that create a host with some roles.
import { isRecord } from '@grp/core';
import {
  checkOptions,
  is,
  nearestName,
  openChecks,
  required,
  secret,
  type Check,
  type OptionChecks,
  type OptionRules,
} from '@grp/core/edge';
import { faultConfig, networkConfig } from '@grp/transport-udp';
import { hostConfig } from '../config.ts';
import type { HostOptions } from '../host.ts';
import type { CommonOptions } from './options.ts';
import { checksOf, copied, isSettings, loadTables, type DeclaredOptions } from '../roles/role-options.ts';
import { parseKey } from './secrets.ts';

/** The settings of the host itself. In a config file, they are the section `host`. */
export const hostSettings = {
  name: 'host',
  settings: {
    config: hostConfig,
    network: networkConfig,
    raft: async () => (await import('@grp/raft/portable')).raftConfig,
    raftLog: async () => (await import('@grp/storage')).logConfig,
    faults: faultConfig,
  },
} as const satisfies DeclaredOptions;

/** `null` reaches the function that reads the file, which refuses it: a missing secret must not count as none. */
const file = is.such('a path', (value) => value === null || typeof value === 'string' || value instanceof URL);
/** A key file reads a string of 24 or 32 characters as other bytes than `keyBytes` does, so it is refused. */
const key = is.either(
  is.bytes,
  is.such(
    'the base64 of 32 bytes',
    (value) => typeof value === 'string' && ![24, 32].includes(value.length) && parseKey(value.trim()) !== undefined,
  ),
);

/** `is.anything`: the code that uses the option checks it, and has an error of its own. */
export const commonChecks: OptionChecks<CommonOptions> = {
  ...openChecks,
  name: is.string,
  bind: is.string,
  advertise: is.string,
  join: is.anything,
  expect: is.anything,
  http: is.string,
  dataDir: is.string,
  keys: secret(is.listOf(key)),
  keyring: secret(is.objectWith('seal', 'open', 'keys')),
  keyFile: secret(file),
  oldHandshake: is.anything,
  label: is.string,
  preset: is.oneOf('local', 'lan', 'wan'),
  tlsCert: secret(file),
  tlsKey: secret(file),
  tlsClientCa: secret(file),
  tlsTrust: secret(file),
  tlsCa: secret(file),
  startCommand: is.string,
  tokenFile: secret(file),
  loss: is.anything,
  delayMs: is.anything,
  duplicate: is.anything,
  seed: is.either(is.number(), is.name),
  allow: is.listOf(is.string),
  allowClients: is.listOf(is.string),
  clusterConfig: file,
  bootstrap: is.flag,
  raftPlaintext: is.oneOf('auto', 'accept', 'refuse'),
  priority: is.numeric(is.number({ min: -Infinity, max: Infinity })),
  neverVote: is.boolean,
  record: is.string,
  config: isSettings,
  network: isSettings,
  raft: isSettings,
  raftLog: isSettings,
  faults: isSettings,
};

/** What people try, with the option that they mean. */
export const commonRules: OptionRules = {
  meant: { seeds: 'join', peers: 'join', folder: 'dataDir', port: 'bind', id: 'name' },
};

/** How long an opener waits. It may be a text from the environment. */
export const isWaitMs: Check = is.numeric(is.timeout);

/** `arrangeRoles` checks each of them. */
export const isRoleList: Check = is.listOf(is.anything);

/** @returns the options, with copies of lists and tables @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN */
export function checkHostOptions(given: HostOptions): HostOptions {
  const options = checkOptions('createHost', given, { ...commonChecks, roles: required(isRoleList) }, commonRules);
  return withNumber(picked(options, [...Object.keys(commonChecks), 'roles']), 'priority') as unknown as HostOptions;
}

/** A number from the environment is a text. */
function withNumber(options: Readonly<Record<string, unknown>>, name: string): Readonly<Record<string, unknown>> {
  return typeof options[name] === 'string' ? { ...options, [name]: Number(options[name]) } : options;
}

/** The given options with these names, with copies of lists and tables. */
export function picked(options: object, names: readonly string[]): Readonly<Record<string, unknown>> {
  const values = options as Readonly<Record<string, unknown>>;
  return Object.fromEntries(
    names.flatMap((name) => (values[name] === undefined ? [] : [[name, copied(values[name])]])),
  );
}

/** The options of an opener such as `openKv`, by who gets them. */
interface SplitOptions<Options> {
  /** All of them, checked. */
  readonly all: Options;
  readonly host: CommonOptions;
  readonly role: Readonly<Record<string, unknown>>;
}

/**
 * Checks the options of a function that creates a host with one main role. It takes those of the host, those of the
 * role, and its `own`. Its `config` has the settings of both.
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN
 */
export async function splitOptions<Options extends object>(
  call: string,
  given: Options,
  definition: DeclaredOptions,
  own: Readonly<Record<string, Check>>,
): Promise<SplitOptions<Options>> {
  const ofRole = checksOf(definition);
  const checks = { ...commonChecks, ...ofRole, ...own };
  const all = withNumber(
    picked(checkOptions(call, given, checks as never, commonRules), Object.keys(checks)),
    'timeoutMs',
  );
  const host = picked(all, Object.keys(commonChecks));
  const role = picked(all, Object.keys(ofRole));
  if (!isRecord(all['config'])) return { all: all as Options, host, role };
  const table = (await loadTables(definition)).get('config') ?? {};
  const names = Object.keys({ ...hostConfig.table, ...table });
  // A misspelt name goes to the table that can suggest the right one.
  const isOfRole = (name: string): boolean => Object.hasOwn(table, nearestName(name, names) ?? name);
  const settings = Object.entries(all['config']);
  return {
    all: all as Options,
    host: { ...host, config: Object.fromEntries(settings.filter(([name]) => !isOfRole(name))) },
    role: { ...role, config: Object.fromEntries(settings.filter(([name]) => isOfRole(name))) },
  };
}
