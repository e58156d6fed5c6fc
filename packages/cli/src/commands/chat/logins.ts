import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { defined, GrpError, isRecord, sanitizeText } from '@grp/core';
import { makeFolder, userStateDir, writeAtomically } from '../../client/cluster-state.ts';
import { dirOf } from '../../frame/base.ts';
import { readSecret } from '../../frame/input.ts';

/** An account that is logged in from this directory. */
export interface Login {
  readonly name: string;
  readonly token: string;
  /** The servers that the login has named. Later commands use them if they name none. */
  readonly servers?: readonly string[] | undefined;
  /** The servers that the chat has named last. Later commands also use these. */
  readonly learnt?: readonly string[] | undefined;
}

/** The last login, which is used without `--as`. */
const lastFile = 'chat-login.json';
const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,31}$/;

/** Each account has its own file, so that several people can use one directory. */
function fileOf(dir: string, name: string): string {
  return join(dir, `chat-login-${name.toLowerCase()}.json`);
}

/**
 * The login of an account in a directory, or the last login there. Undefined: nobody is logged in.
 * @throws GrpError CHAT_NOT_LOGGED_IN if this account is not logged in, CLI_KEY_FILE_OPEN if others may read the file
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

/** The user's own logins, for commands in directories that have none. */
function userDir(): string {
  return join(userStateDir(), 'chat');
}

/** Where a command looks for logins, in this order. */
function placesOf(dir: string): readonly string[] {
  try {
    return [dir, userDir()];
  } catch {
    return [dir]; // a user without a home directory
  }
}

/** A login, with the directory that has it. */
export interface FoundLogin extends Login {
  readonly dir: string;
}

/** Like `readLogin`, with the user's own logins as the fallback. */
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

/** The accounts that `--as` can name. After a logout, none of them takes over by itself, because it may be another person's. */
export async function loggedInNames(dir: string): Promise<readonly string[]> {
  const files = await Promise.all(placesOf(dir).map((place) => readdir(place).catch(() => [])));
  const names = files.flat().flatMap((file) => /^chat-login-(.+)\.json$/.exec(file)?.[1] ?? []);
  return [...new Set(names.filter((name) => namePattern.test(name)))].toSorted();
}

/**
 * Keeps a login in `--dir`. Without that flag, in `./.grp` and as the user's own. One of the two is enough, because
 * either directory may be read-only.
 * @param servers those that have accepted the login
 */
export async function keepLogins(dir: string | undefined, login: Login, servers: readonly string[]): Promise<void> {
  if (dir !== undefined) return keepLogin(dir, login);
  // Elsewhere, the local cluster does not report its addresses.
  const own = async (): Promise<void> => keepLogin(userDir(), { ...login, servers: login.servers ?? servers });
  const [here, there] = await Promise.allSettled([keepLogin(dirOf({ dir }), login), own()]);
  if (here.status === 'rejected' && there.status === 'rejected') throw here.reason;
}

/** Deletes a session that has ended, wherever it is kept. */
export async function forgetLogins(dir: string, login: Login | undefined): Promise<void> {
  if (login === undefined) return;
  for (const place of placesOf(dir)) {
    const kept = await readLogin(place, login.name).catch(() => undefined);
    if (kept?.token === login.token) await forgetLogin(place, login);
  }
}

export async function keepLogin(dir: string, login: Login): Promise<void> {
  await makeFolder(dir, { isPlain: true });
  if (namePattern.test(login.name)) await writeAtomically(fileOf(dir, login.name), login, 0o600);
  await writeAtomically(join(dir, lastFile), login, 0o600);
}

/** Stores the servers that the chat has named, unless the login has ended or was replaced meanwhile. */
export async function keepLearnt(dir: string, { name, token }: Login, learnt: readonly string[]): Promise<void> {
  for (const file of [...(namePattern.test(name) ? [fileOf(dir, name)] : []), join(dir, lastFile)]) {
    const kept = await readLoginFile(file);
    if (kept?.token === token && String(kept.learnt?.toSorted()) !== String(learnt.toSorted())) {
      await writeAtomically(file, { ...kept, learnt }, 0o600);
    }
  }
}

/** Deletes one login. Those of other accounts stay. */
export async function forgetLogin(dir: string, { name }: Pick<Login, 'name'>): Promise<void> {
  if (namePattern.test(name)) await rm(fileOf(dir, name), { force: true });
  if (isSame(await readLoginFile(join(dir, lastFile)), name)) await rm(join(dir, lastFile), { force: true });
}

function isSame(login: Login | undefined, name: string): boolean {
  return login?.name.toLowerCase() === name.toLowerCase();
}

async function readLoginFile(file: string): Promise<Login | undefined> {
  let text: string;
  try {
    text = await readSecret(file);
  } catch (cause) {
    if ((cause as { readonly code?: unknown }).code === 'CLI_FILE_UNREADABLE') return undefined;
    throw cause;
  }
  const value: unknown = JSON.parse(text);
  if (!isRecord(value) || typeof value['name'] !== 'string' || typeof value['token'] !== 'string') return undefined;
  const [servers, learnt] = [value['servers'], value['learnt']].map((all) =>
    Array.isArray(all) ? all.map(String) : undefined,
  );
  return { name: value['name'], token: value['token'], ...defined({ servers, learnt }) };
}
