// Stores the sessions that `grp chat login` creates, so that later chat commands need no password.
//
// A directory holds one file for each account that is logged in, `chat-login-NAME.json`, which `--as NAME` selects. It
// also holds a copy of the most recent login, `chat-login.json`, which is used without `--as`. The files contain
// session tokens, so only their owner may read them.
//
// Commands look in two directories: first in `--dir` (by default `./.grp`), and then in the user's state directory,
// which makes a login work from any working directory. `readLogin`, `keepLogin` and `forgetLogin` act on one directory,
// while `findLogin`, `keepLogins` and `forgetLogins` cover both.
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { GrpError, sanitizeText } from '@grp/core';
import { defined, isStoreName, parseRecord } from '@grp/core/internal';
import { makeFolder, userStateDir, writeJsonFile } from '../../client/cluster-state.ts';
import { dirOf } from '../../frame/base.ts';
import { readSecret } from '../../frame/input.ts';

/** The saved session of one account. This is the content of a login file. */
export interface Login {
  readonly name: string;
  readonly token: string;
  /**
   * The servers at which the user logged in. Later commands fall back on them. After a login at the local cluster, only
   * the copy in the per-user directory has this field (see `keepLogins`).
   */
  readonly servers?: readonly string[] | undefined;
  /** The servers that the chat itself reported most recently. They are used in addition to `servers`. */
  readonly learnt?: readonly string[] | undefined;
  /** The id of the chat's store, which tells it from a copy that accepts the same session. Older logins lack it. */
  readonly storeId?: string | undefined;
  /** The fingerprints of the cluster's authorities, as the chat reported them most recently. Absent without a key. */
  readonly fingerprints?: readonly string[] | undefined;
}

/** The file with the most recent login, which is used without `--as`. */
const lastFile = 'chat-login.json';
/** A valid account name. Other names are never put into a file name, because they could lead out of the directory. */
const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,31}$/;

/** Each account has its own file, so that several people can use one directory. */
function fileOf(dir: string, name: string): string {
  return join(dir, `chat-login-${name.toLowerCase()}.json`);
}

/**
 * Reads the login of the account `name` from one directory. Without `name`, returns the most recent login there, or
 * undefined if there is none.
 * @throws GrpError CHAT_NOT_LOGGED_IN if `name` is not logged in, CLI_KEY_FILE_OPEN if other users may read the file
 */
export async function readLogin(dir: string, name?: string): Promise<Login | undefined> {
  const last = await readLoginFile(join(dir, lastFile));
  if (name === undefined || isSame(last, name)) return last;
  const own = namePattern.test(name) ? await readLoginFile(fileOf(dir, name)) : undefined;
  if (own !== undefined) return own;
  throw notLoggedIn(name, dir);
}

function notLoggedIn(name: string, dir: string): GrpError {
  return new GrpError({
    code: 'CHAT_NOT_LOGGED_IN',
    kind: 'denied',
    message: `${sanitizeText(name)} is not logged in from ${dir}.`,
    hint: 'Log in first: grp chat login NAME. Several accounts can be logged in at once.',
  });
}

/** The per-user directory of logins, which is the fallback if the command's directory has none. */
function userDir(): string {
  return join(userStateDir(), 'chat');
}

/** Returns the directories to search for logins, in order. */
function placesOf(dir: string): readonly string[] {
  try {
    return [dir, userDir()];
  } catch {
    return [dir]; // the user has no home directory
  }
}

/** A login, and the directory in which it was found. */
export interface FoundLogin extends Login {
  readonly dir: string;
}

/** Like `readLogin`, but falls back on the per-user directory. */
export async function findLogin(dir: string, name?: string): Promise<FoundLogin | undefined> {
  for (const place of placesOf(dir)) {
    const login = await readLogin(place, name).catch((cause: GrpError) => {
      if (cause.code !== 'CHAT_NOT_LOGGED_IN') throw cause;
    });
    if (login !== undefined) return { ...login, dir: place };
  }
  if (name === undefined) return undefined;
  throw notLoggedIn(name, dir);
}

/**
 * Returns the accounts that `--as` can select. After a logout, none of them becomes the default automatically, because
 * it may belong to a different person.
 */
export async function loggedInNames(dir: string): Promise<readonly string[]> {
  const files = await Promise.all(placesOf(dir).map((place) => readdir(place).catch(() => [])));
  const names = files.flat().flatMap((file) => /^chat-login-(.+)\.json$/.exec(file)?.[1] ?? []);
  return [...new Set(names.filter((name) => namePattern.test(name)))].toSorted();
}

/**
 * Saves a login in `dir`, the value of `--dir`. Without that flag, saves it both in `./.grp` and in the per-user
 * directory, and fails only if both writes fail, because either directory may be read-only.
 * @param servers the addresses that the command used to log in
 */
export async function keepLogins(dir: string | undefined, login: Login, servers: readonly string[]): Promise<void> {
  if (dir !== undefined) return keepLogin(dir, login);
  // The per-user copy always needs addresses, because a command in another directory cannot find the local cluster.
  const own = async (): Promise<void> => keepLogin(userDir(), { ...login, servers: login.servers ?? servers });
  const [here, there] = await Promise.allSettled([keepLogin(dirOf({ dir }), login), own()]);
  if (here.status === 'rejected' && there.status === 'rejected') throw here.reason;
}

/** Deletes an ended session from both directories. A different session of the same account is left alone. */
export async function forgetLogins(dir: string, login: Login | undefined): Promise<void> {
  if (login === undefined) return;
  for (const place of placesOf(dir)) {
    const kept = await readLogin(place, login.name).catch(() => undefined);
    if (kept?.token === login.token) await forgetLogin(place, login);
  }
}

/** Saves a login in one directory, and makes it the default there. */
export async function keepLogin(dir: string, login: Login): Promise<void> {
  await makeFolder(dir, { isPlain: true });
  if (namePattern.test(login.name)) await writeJsonFile(fileOf(dir, login.name), login, 0o600);
  await writeJsonFile(join(dir, lastFile), login, 0o600);
}

/** What a chat reports about itself. A missing field leaves the saved value as it is. */
export type Learnt = Pick<Login, 'learnt' | 'storeId' | 'fingerprints'>;

/** Updates both copies of a login, so that it follows a rotation of the cluster key in every working directory. */
export async function keepLearntInAll(dir: string, login: Login, reported: Learnt): Promise<void> {
  // The command has already succeeded, so a failed write only leaves that copy with its old values.
  await Promise.allSettled(placesOf(dir).map((place) => keepLearnt(place, login, reported)));
}

/** Updates a login with what the chat has reported, unless the login has since been deleted or replaced. */
export async function keepLearnt(dir: string, { name, token }: Login, reported: Learnt): Promise<void> {
  const summary = ({ learnt, storeId, fingerprints }: Learnt): string =>
    JSON.stringify([learnt?.toSorted(), storeId, fingerprints]);
  for (const file of [...(namePattern.test(name) ? [fileOf(dir, name)] : []), join(dir, lastFile)]) {
    const kept = await readLoginFile(file);
    if (kept?.token !== token) continue;
    const updated = { ...kept, ...defined(reported) };
    if (summary(updated) !== summary(kept)) await writeJsonFile(file, updated, 0o600);
  }
}

/** Deletes one account's login from one directory, including the default login if that belongs to this account. */
export async function forgetLogin(dir: string, { name }: Pick<Login, 'name'>): Promise<void> {
  if (namePattern.test(name)) await rm(fileOf(dir, name), { force: true });
  if (isSame(await readLoginFile(join(dir, lastFile)), name)) await rm(join(dir, lastFile), { force: true });
}

function isSame(login: Login | undefined, name: string): boolean {
  return login?.name.toLowerCase() === name.toLowerCase();
}

/**
 * Returns undefined if the file cannot be read or holds no login, as when a power cut has left it empty. Throws if other
 * users may read the file.
 */
async function readLoginFile(file: string): Promise<Login | undefined> {
  let text: string;
  try {
    text = await readSecret(file);
  } catch (cause) {
    const { code } = cause as { readonly code?: unknown };
    if (code === 'CLI_FILE_UNREADABLE' || code === 'TEXT_ENCODING') return undefined;
    throw cause;
  }
  const value = parseRecord(text);
  if (typeof value?.['name'] !== 'string' || typeof value['token'] !== 'string') return undefined;
  const [servers, learnt, fingerprints] = [value['servers'], value['learnt'], value['fingerprints']].map((all) =>
    Array.isArray(all) ? all.map(String) : undefined,
  );
  const storeId = typeof value['storeId'] === 'string' && isStoreName(value['storeId']) ? value['storeId'] : undefined;
  return { name: value['name'], token: value['token'], ...defined({ servers, learnt, storeId, fingerprints }) };
}
