// Translates the options of `createNode` into those of `createHost`.
//
// `createNode` takes the names of roles and one flat set of options, while a host takes role objects that carry their
// own options. `hostOptions` validates the input, works out which roles are needed, builds each with its share of the
// options (`resolveOptions`), and adds the front ends: the HTTP API, the console and, if requested, the chat's web
// page.
import { chat } from '@grp/chat-server';
import { webConsole } from '@grp/console-server';
import { defined, checkOptions, guardedLogger, is, required, warn } from '@grp/core/internal';
import type { Check } from '@grp/core';
import { dfs, dfsServerConfig } from '@grp/dfs-server';
import { gms, gmsServerConfig } from '@grp/gms-server';
import { hostConfig, type HostOptions, type Role } from '@grp/host';
import { invalidOption, nodeError } from '@grp/host/api';
import {
  arrangeRoles,
  checksOf,
  commonChecks,
  commonRules,
  isReplicated,
  isRoleList,
  picked,
} from '@grp/host/internal';
import { httpApi } from '@grp/http-server';
import { kv } from '@grp/kv-server';
import { raftMap } from '@grp/raft-server';
import { swim } from '@grp/swim-server';
import { tracker } from '@grp/tracker-server';
import { webPage, type WebPageOptions } from '@grp/web-server';
import { nodeConfig, settingsOf } from './config.ts';
import type { NodeOptions, RoleName } from './options.ts';

/** The factories of the built-in roles, in the order in which the roles are opened. */
export const builtIn: Readonly<Record<BuiltInName, (() => Role) & Pick<Role, 'definition'>>> = {
  swim,
  gms,
  tracker,
  raft: raftMap,
  chat,
  dfs,
  kv,
};

type BuiltInName = Exclude<RoleName, 'messenger'>;

const available = Object.keys(builtIn) as BuiltInName[];

type Options = Readonly<Record<string, unknown>>;
type Factory = ((options: never) => Role) & Pick<Role, 'definition'>;

/** The built-in roles that take options from `createNode`. */
const configurable: readonly Factory[] = [swim, gms, tracker, chat, dfs, kv, webPage];

/** The definitions of the configurable roles, which declare their options and settings. */
export const roleDefinitions: readonly Role['definition'][] = configurable.map(({ definition }) => definition);

/** Picks the checks with the given names, and makes them optional. */
const optional = (checks: Readonly<Record<string, Check>>, names = Object.keys(checks)): Record<string, Check> =>
  Object.fromEntries(names.map((name) => [name, { ...(checks[name] ?? is.anything), isRequired: false }]));

/**
 * The checks for the options that `createNode` and the openers share. Each alias that a role declares, such as
 * `dfsReplicas`, becomes a top-level option.
 */
export const nodeChecks: Readonly<Record<string, Check>> = {
  ...commonChecks,
  ...Object.assign({}, ...roleDefinitions.map((one) => optional(checksOf(one), Object.keys(one.aliases ?? {})))),
  extraRoles: isRoleList,
  roleOptions: is.options(
    Object.fromEntries(roleDefinitions.map((one) => [one.name, is.options(optional(checksOf(one)))])),
  ),
  console: is.string,
};

/**
 * Returns the options for a host with the requested roles, the HTTP API and the console.
 * @throws GrpError that names the invalid option
 */
export function hostOptions(options: NodeOptions): HostOptions {
  const checks = { ...nodeChecks, roles: required(is.listOf(is.string)) };
  const given = checkOptions<NodeOptions>('createNode', options, checks as never, commonRules);
  const { extraRoles = [], clusterConfig, expect, config = {} } = given;
  // This call only validates the settings. The host and the roles each resolve their own part later.
  nodeConfig.resolve(config);
  const makeRole = (name: BuiltInName): Role =>
    (builtIn[name] as Factory)(resolveOptions(builtIn[name], given) as never);
  const wanted = [...checkRoles(given.roles).map(makeRole), ...extraRoles];
  // `arrangeRoles` adds the roles that the wanted ones need. Keep only the names, so that built-in roles that were
  // added this way are also built with the user's options.
  const names = new Set(arrangeRoles(wanted).map(({ definition }) => definition.name));
  // Without a cluster file, servers that create a Raft group together need swim to find each other.
  if (expect !== undefined && clusterConfig === undefined && wanted.some(isReplicated)) names.add('swim');
  if (resolveOptions(gms, given)['quorum'] !== undefined && !names.has('gms')) {
    throw invalidOption('quorum', 'only the role gms uses it');
  }
  if (resolveOptions(dfs, given)['s3'] !== undefined && !names.has('dfs')) {
    throw invalidOption('s3', 'only a node with the role dfs has files');
  }
  // If an extra role has the name of a built-in role, use it instead of building that role.
  for (const { definition } of extraRoles) names.delete(definition.name);
  const roles = [...available.filter((name) => names.has(name)).map(makeRole), ...frontEnds(given)];
  reportUnused(given, roles);
  return {
    ...picked(given, Object.keys(commonChecks)),
    config: settingsOf(config, hostConfig),
    // The extra roles go between the built-in roles and the front ends.
    roles: roles.toSpliced(
      roles.findIndex(({ definition }) => definition.isFrontEnd === true),
      0,
      ...extraRoles,
    ),
  };
}

/**
 * Collects the options of one role from three places: its entry in `roleOptions`, its top-level aliases, and (for gms
 * and dfs) its part of `config`. A setting in `roleOptions` overrides the same setting in `config`.
 */
export function resolveOptions({ definition }: Pick<Role, 'definition'>, given: Omit<NodeOptions, 'roles'>): Options {
  const { name, aliases = {} } = definition;
  const options = defined((given.roleOptions as Readonly<Record<string, Options>> | undefined)?.[name] ?? {});
  for (const [alias, value] of Object.entries(picked(given, Object.keys(aliases)))) {
    const main = aliases[alias] as string;
    if (main in options) {
      throw invalidOption(alias, `it is a short name of roleOptions.${name}.${main}, so give only one`);
    }
    options[main] = value;
  }
  const table = { [gms.definition.name]: gmsServerConfig, [dfs.definition.name]: dfsServerConfig }[name];
  const shared = table === undefined ? {} : settingsOf(given.config ?? {}, table);
  return Object.keys(shared).length === 0
    ? options
    : { ...options, config: { ...shared, ...(options['config'] as {}) } };
}

function frontEnds(given: NodeOptions): readonly Role[] {
  const { console: page } = given;
  const { replicas } = resolveOptions(dfs, given) as { readonly replicas?: number };
  const always = [httpApi(), webConsole({ page, dfsReplicas: replicas })];
  const web = resolveOptions(webPage, given) as Partial<WebPageOptions>;
  return web.address === undefined ? always : [...always, webPage({ page: page ?? '', ...web, address: web.address })];
}

/**
 * Warns about options for roles that this node does not run. They are not an error, because nodes with different roles
 * may share one set of options. `replicas` is exempt, because the console uses it on every node.
 */
function reportUnused(given: NodeOptions, roles: readonly Role[]): void {
  for (const role of configurable) {
    if (roles.some(({ definition }) => definition === role.definition)) continue;
    const unused = Object.entries(resolveOptions(role, given))
      .filter(([option, value]) => option !== 'replicas' && value !== false)
      .map(([option]) => option);
    if (unused.length === 0) continue;
    const { name } = role.definition;
    const advice = `The node does not run the role ${name}.`;
    if (given.logger === undefined) {
      warn(
        nodeError('NODE_OPTION_INVALID', { context: { option: unused.join(', '), problem: 'it is ignored' } }),
        advice,
      );
    } else {
      guardedLogger(given.logger).log('warn', 'node.options-unused', {
        role: name,
        options: unused.join(','),
        hint: advice,
      });
    }
  }
}

/**
 * Validates the names of roles, and returns them without duplicates in the order of `builtIn`.
 * @throws GrpError NODE_ROLE_UNKNOWN, NODE_ROLE_UNAVAILABLE
 */
export function checkRoles(names: readonly string[]): readonly BuiltInName[] {
  for (const role of names) {
    if (Object.hasOwn(builtIn, role)) continue;
    const context = { role: role.slice(0, 80), available: available.join(', ') };
    if (role === 'messenger') throw nodeError('NODE_ROLE_UNAVAILABLE', { context });
    const level = /^gms[1-4]/.exec(role)?.[0];
    if (level === undefined) throw nodeError('NODE_ROLE_UNKNOWN', { context });
    const hint = `To run this textbook protocol on real processes: grp gms workers --level ${level}. The role gms has the complete protocol.`;
    throw nodeError('NODE_ROLE_UNKNOWN', { context, hint });
  }
  return available.filter((name) => names.includes(name));
}
