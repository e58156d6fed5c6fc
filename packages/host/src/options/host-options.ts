// Checks the names and types of the options that a program passes for a node. resolve-options.ts later checks what the
// values mean, and reads the files that they name.
//
// `createHost` uses `checkHostOptions`. An "opener", which is a function such as `openKv` that creates a host with one
// main role, takes the options of the host and of the role in a single object, and uses `splitOptions`.
import {
  isRecord,
  checkOptions,
  is,
  keyCheck,
  nearestName,
  openChecks,
  required,
  secret,
  type OptionChecks,
  type OptionRules,
} from '@grp/core/internal';
import type { Check } from '@grp/core';
import { faultConfig, networkConfig } from '@grp/transport-udp';
import { hostConfig } from '../config.ts';
import type { HostOptions } from '../host.ts';
import type { CommonOptions } from './options.ts';
import { checksOf, copied, isSettings, loadTables, type DeclaredOptions } from '../roles/role-options.ts';

/** The settings of the host itself. In a config file, they are the section `host`. */
export const hostSettings = {
  name: 'host',
  settings: {
    config: hostConfig,
    network: networkConfig,
    raft: async () => (await import('@grp/raft/internal')).raftConfig,
    raftLog: async () => (await import('@grp/storage')).logConfig,
    faults: faultConfig,
  },
} as const satisfies DeclaredOptions;

/**
 * Checks the path of a file. `null` passes here, and is refused later by the function that reads the file. It must not
 * be treated as an absent option, or a missing secret would silently switch off the protection.
 */
const file = is.such('a path', (value) => value === null || typeof value === 'string' || value instanceof URL);

/**
 * The check for each option. Options with `is.anything` are checked where they are used, with a more specific error.
 */
export const commonChecks: OptionChecks<CommonOptions> = {
  ...openChecks,
  name: is.string,
  bind: is.string,
  advertise: is.string,
  join: is.anything,
  expect: is.anything,
  http: is.string,
  dataDir: is.string,
  keys: secret(is.listOf(keyCheck)),
  keyring: secret(is.objectWith('seal', 'open', 'keys', 'onChange')),
  keyFile: secret(file),
  insecure: is.boolean,
  label: is.string,
  preset: is.oneOf('local', 'lan', 'wan'),
  tlsNames: is.listOf(is.string),
  tlsCert: secret(file),
  tlsKey: secret(file),
  tlsClientCa: secret(file),
  tlsTrust: secret(file),
  startCommand: is.string,
  tokenFile: secret(file),
  loss: is.anything,
  delayMs: is.anything,
  duplicate: is.anything,
  seed: is.either(is.number(), is.name),
  allow: is.listOf(is.string),
  allowClients: is.listOf(is.string),
  clusterConfig: file,
  bootstrap: is.boolean,
  priority: is.numeric(is.number({ min: -Infinity, max: Infinity })),
  neverVote: is.boolean,
  record: is.string,
  config: isSettings,
  network: isSettings,
  raft: isSettings,
  raftLog: isSettings,
  faults: isSettings,
};

/** Maps option names that people often guess to the real ones, so that the message can suggest them. */
export const commonRules: OptionRules = {
  meant: {
    seeds: 'join',
    peers: 'join',
    folder: 'dataDir',
    port: 'bind',
    id: 'name',
    tlsCa: 'tlsClientCa (for clients) and tlsTrust (for other nodes)',
  },
};

/** Checks the timeout of an opener. A numeric string is accepted, because it may come from an environment variable. */
export const isWaitMs: Check = is.numeric(is.timeout);

/** Checks only that the roles are a list. `arrangeRoles` checks its elements. */
export const isRoleList: Check = is.listOf(is.anything);

/**
 * Checks the options of `createHost`, and returns the known ones. Lists and plain objects among them are copied.
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN
 */
export function checkHostOptions(given: HostOptions): HostOptions {
  const options = checkOptions('createHost', given, { ...commonChecks, roles: required(isRoleList) }, commonRules);
  return withNumber(picked(options, [...Object.keys(commonChecks), 'roles']), 'priority') as unknown as HostOptions;
}

/** Converts the option `name` to a number if it is a string, as values from environment variables are. */
function withNumber(options: Readonly<Record<string, unknown>>, name: string): Readonly<Record<string, unknown>> {
  return typeof options[name] === 'string' ? { ...options, [name]: Number(options[name]) } : options;
}

/** Returns those of the named options that are defined. Lists and plain objects are copied, one level deep. */
export function picked(options: object, names: readonly string[]): Readonly<Record<string, unknown>> {
  const values = options as Readonly<Record<string, unknown>>;
  return Object.fromEntries(
    names.flatMap((name) => (values[name] === undefined ? [] : [[name, copied(values[name])]])),
  );
}

/** The options of an opener, divided between the host and the role. */
interface SplitOptions<Options> {
  /** All options, including those that only the opener itself uses. */
  readonly all: Options;
  readonly host: CommonOptions;
  readonly role: Readonly<Record<string, unknown>>;
}

/**
 * Checks the options of an opener, and divides them between the host and the role. The option `config` may contain
 * settings of both, so it is divided too.
 * @param call the name of the opener, for error messages
 * @param own the checks for the options that only the opener itself uses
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
  // A misspelt setting goes to the side that has the most similar name, so that its error can suggest that name.
  const isOfRole = (name: string): boolean => Object.hasOwn(table, nearestName(name, names) ?? name);
  const settings = Object.entries(all['config']);
  return {
    all: all as Options,
    host: { ...host, config: Object.fromEntries(settings.filter(([name]) => !isOfRole(name))) },
    role: { ...role, config: Object.fromEntries(settings.filter(([name]) => isOfRole(name))) },
  };
}
