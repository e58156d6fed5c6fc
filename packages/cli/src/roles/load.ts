// Finds and imports custom roles, which users write themselves and which the code calls "own" roles. `--role` names
// such a role by its file, as in `--role ./my-role.js`, or by its package, which is resolved from the current
// directory. The module's default export must be the role's factory.
//
// The imports go through the module hook in role-hooks.ts, which gives the role the CLI's copy of `@grp/host`.
import { existsSync, statSync } from 'node:fs';
import module from 'node:module';
import { isAbsolute, resolve as resolvePath, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { GrpError } from '@grp/core';
import { causeText, systemErrorCode } from '@grp/core/internal';
import type { RoleFactory } from '@grp/host';
import { hooksUrl } from '../entry.ts';
import { cliError } from '../frame/errors.ts';
import { packageIn, resolve } from '../role-hooks.ts';
import { isBuiltInRole } from './names.ts';
import { parsePath } from '../frame/paths.ts';

/** The default export of a role's module. */
type AnyRoleFactory = RoleFactory<Readonly<Record<string, unknown>>>;

/** A custom role that has been imported. */
export interface OwnRole {
  /** The value of `--role`. */
  readonly given: string;
  /** The URL of the role's module. */
  readonly url: string;
  readonly factory: AnyRoleFactory;
}

const plainWord = /^[\w-]+$/;
const scriptEnding = /\.[cm]?[jt]s$/;

/**
 * Imports the roles that these values of `--role` name. A plain word that is not an installed package is skipped,
 * because it is probably a misspelt built-in role, which the node will report.
 * @throws GrpError CLI_ROLE_NOT_FOUND, CLI_ROLE_BROKEN, CLI_ROLE_MISSING, CLI_ROLE_CLASH
 */
export async function loadOwnRoles(values: readonly string[]): Promise<readonly OwnRole[]> {
  const roles: OwnRole[] = [];
  for (const given of values) {
    const url = isFile(given) ? pathToFileURL(parsePath(given)).href : findPackage(given);
    if (url === undefined && plainWord.test(given)) continue;
    if (url === undefined) throw notFound(given, `no package has this name in ${process.cwd()}`);
    const role = { given, url, factory: await importRole(url, given) };
    checkName(role, roles);
    roles.push(role);
  }
  return roles;
}

function isFile(given: string): boolean {
  if (given.startsWith('.') || isAbsolute(given)) return true;
  // A value such as `roles/queue.js` could be either. It means a package only if there is such a package and no such
  // file.
  return scriptEnding.test(given) && (existsSync(given) || findPackage(given) === undefined);
}

/** Returns the URL of a package's module, or undefined if it cannot be found from the current directory. */
function findPackage(name: string): string | undefined {
  installHooks();
  try {
    const url = import.meta.resolve(packageIn(pathToFileURL(resolvePath() + sep).href, name));
    return url.startsWith('file:') ? url : undefined; // excludes built-in modules, such as `node:dns`
  } catch (cause) {
    if (systemErrorCode(cause) === 'ERR_MODULE_NOT_FOUND') return undefined;
    throw notFound(name, causeText(cause));
  }
}

/**
 * Imports a role's module, and returns its factory.
 * @param given what error messages call the role
 * @throws GrpError CLI_ROLE_NOT_FOUND, CLI_ROLE_BROKEN, CLI_ROLE_MISSING
 */
export async function importRole(url: string, given: string): Promise<AnyRoleFactory> {
  const file = fileURLToPath(url);
  if (!existsSync(file)) throw notFound(given, `there is no file ${file}`);
  if (statSync(file).isDirectory()) throw notFound(given, `${file} is a directory`);
  installHooks();
  const { isRoleFactory } = await import('@grp/host/internal');
  const exported = (await import(url).catch((cause: unknown) => {
    throw brokenRole(given, cause);
  })) as Readonly<Record<string, unknown>>;
  if (isRoleFactory(exported['default'])) return exported['default'];
  const named = Object.keys(exported).find((name) => isRoleFactory(exported[name]));
  const hint = named === undefined ? undefined : `Add: export default ${named};`;
  throw cliError('CLI_ROLE_MISSING', { context: { role: given }, hint });
}

function checkName({ given, factory }: OwnRole, others: readonly OwnRole[]): void {
  const { name } = factory.definition;
  const owner = isBuiltInRole(name)
    ? 'a role of grp'
    : others.find((one) => one.factory.definition.name === name)?.given;
  if (owner === undefined) return;
  throw cliError('CLI_ROLE_CLASH', { context: { role: given, what: `the name ${name}`, owner } });
}

function notFound(role: string, problem: string): GrpError {
  return cliError('CLI_ROLE_NOT_FOUND', { context: { role, problem } });
}

function brokenRole(role: string, cause: unknown): GrpError {
  const text =
    cause instanceof Error && !(cause instanceof GrpError) ? `${cause.name}: ${cause.message}` : causeText(cause);
  const hint = cause instanceof GrpError ? cause.hint : undefined;
  return cliError('CLI_ROLE_BROKEN', { context: { role, problem: text.replace(/\.$/, '') }, hint, cause });
}

let hasHooks = false;

function installHooks(): void {
  if (hasHooks) return;
  hasHooks = true;
  const { registerHooks } = module as { registerHooks?: (hooks: { resolve: typeof resolve }) => unknown };
  // Before Node.js 22.15, hooks run in a separate thread, which has to load them from the built file.
  if (registerHooks === undefined) module.register(hooksUrl());
  else registerHooks({ resolve });
}
