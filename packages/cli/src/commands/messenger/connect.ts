// Connects `grp messenger` to its "tracker", the server through which members find each other. For that, it reads the
// files that the flags name, asks for a nick if none is given, and loads the nick's identity key.
import { createInterface } from 'node:readline';
import { join } from 'node:path';
import { GrpError } from '@grp/core';
import { causeText, defined } from '@grp/core/internal';
import { type MessengerEvent, type OpenMessengerOptions, openMessenger, type OpenedMessenger } from '@grp/messenger';
import { readKeyFile } from '@grp/node/internal';
import { storedSeed } from '@grp/tracker/internal/node';
import { fingerprintsOf, withTrustReason, type TrustedTls } from '../chat/fingerprints.ts';
import { withDefaultPort } from '../../frame/values.ts';
import { userStateDir } from '../../client/cluster-state.ts';
import { loadSecret, readTextFile } from '../../frame/input.ts';
import { usageError } from '../../frame/errors.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { withWaitingNote } from '../../client/waiting.ts';
import { safe } from './screens.ts';

type MessengerFlags = {
  readonly tls: boolean;
  readonly tracker: string;
  readonly insecure?: boolean | undefined;
  readonly fingerprint?: readonly string[] | undefined;
} & Partial<Record<'bind' | 'advertise' | 'key-file' | 'group-key-file' | 'tls-ca', string | undefined>>;

interface Settings extends Omit<OpenMessengerOptions, 'nick' | 'tls'> {
  readonly tls: TrustedTls | undefined;
}

/**
 * Converts the flags to settings for the messenger, and reads the files that they name. `password` is for joining
 * groups (`--group-key-file`), whereas the setting `keys` encrypts messages (`--key-file`).
 * @throws GrpError CLI_FILE_UNREADABLE, CLI_KEY_FILE_OPEN, NODE_KEY_INVALID, NODE_FILE_PERMISSIONS
 */
export async function readSettings(
  flags: MessengerFlags,
): Promise<{ readonly settings: Settings; readonly password: string | undefined }> {
  const { bind, advertise, tracker } = flags;
  const keyFile = flags['key-file'];
  const groupKeyFile = flags['group-key-file'];
  const caFile = flags['tls-ca'];
  const keys = keyFile === undefined ? undefined : await readKeyFile(keyFile);
  const password = await loadSecret(groupKeyFile);
  const trust = defined({ fingerprints: fingerprintsOf(flags), ca: caFile && (await readTextFile(caFile)) });
  const tls = flags.tls || Object.keys(trust).length > 0 ? trust : undefined;
  const insecure = flags.insecure ?? false;
  return { settings: { tracker: withDefaultPort(tracker, 'tracker'), bind, advertise, keys, tls, insecure }, password };
}

interface ConnectOptions {
  readonly settings: Settings;
  /** If it is undefined, the user is asked. */
  readonly nick: string | undefined;
  /** The directory of the identity keys. */
  readonly dataDir: string | undefined;
  readonly reserve: boolean;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** A messenger that is connected to its tracker. */
export interface Connection {
  readonly opened: OpenedMessenger;
  /** Events that arrived while connecting, such as the message of the day. They are shown once there is a screen. */
  readonly early: readonly MessengerEvent[];
}

/**
 * Connects to the tracker. Without a nick, prompts for one until the tracker accepts it, and returns undefined if the
 * user gives up.
 */
export async function connect(grp: GrpCommand, options: ConnectOptions): Promise<Connection | undefined> {
  const early: MessengerEvent[] = [];
  if (options.nick !== undefined) return connectAs(grp, options.nick, options, early);
  for (let nick = await askName(options.signal); nick !== undefined; nick = await askName(options.signal)) {
    try {
      return await connectAs(grp, nick, options, early);
    } catch (cause) {
      if (!(cause instanceof GrpError) || !cause.code.startsWith('TRACKER_NICK_')) throw cause;
      grp.print(grp.colours.red(`${cause.message} ${cause.hint ?? ''}`));
    }
  }
  return undefined;
}

/** Opens a messenger with the identity of `nick`, and connects it to the tracker. Adds its first events to `early`. */
async function connectAs(
  grp: GrpCommand,
  nick: string,
  { settings, dataDir, reserve, timeoutMs, signal }: ConnectOptions,
  early: MessengerEvent[],
): Promise<Connection> {
  const identity = await loadIdentity(nick, dataDir, (warning) => process.stderr.write(`${warning}\n`));
  if (reserve && identity.seed === undefined) {
    throw usageError('--reserve needs a key that outlasts this run.', 'Give --data-dir.');
  }
  const opened = await openMessenger({ ...settings, ...identity, nick, reserve });
  const unsubscribe = opened.on((event) => (event.type === 'motd' || event.type === 'trouble') && early.push(event));
  const wait = { what: 'a tracker', servers: [settings.tracker], timeoutMs };
  try {
    await withWaitingNote(opened.messenger.start({ timeoutMs, signal }), wait, (note) => grp.say(note));
  } catch (cause) {
    await opened.close();
    // If the tracker is unreachable, probe its address so that the error can say why.
    throw await withTrustReason(cause, [settings.tracker], { protocol: 'tracker', tls: settings.tls, timeoutMs });
  }
  unsubscribe();
  return { opened, early };
}

/**
 * Loads or creates the secret key (`seed`) of a nick. The tracker ties roles to this key, so it is stored on disk and
 * reused. The option `yields` makes the tracker refuse this client while another client with the same nick and key is
 * connected, instead of letting it take the nick over.
 *
 * If `dataDir` is not given and the default directory is unusable, as in some containers, calls `warn` and returns no
 * key. The messenger then uses a new key for this run only.
 * @throws GrpError TRACKER_NICK_INVALID, TRACKER_SEED_FILE
 */
async function loadIdentity(
  nick: string,
  dataDir: string | undefined,
  warn: (text: string) => void,
): Promise<Pick<OpenMessengerOptions, 'seed' | 'yields'>> {
  if (dataDir !== undefined) return { seed: await storedSeed(dataDir, nick), yields: true };
  try {
    return { seed: await storedSeed(join(userStateDir(), 'messenger'), nick), yields: true };
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'TRACKER_NICK_INVALID') throw cause;
    warn(
      `* ${safe(causeText(cause)).replace(/\.$/, '')}. Your roles end with this run; to keep them, give --data-dir.`,
    );
    return {};
  }
}

/**
 * Prompts for a nick on the terminal. An empty answer selects the user's login name. Returns undefined on Ctrl-C or
 * Ctrl-D.
 */
function askName(signal: AbortSignal): Promise<string | undefined> {
  const loginName = process.env['USER'] ?? process.env['USERNAME'] ?? '';
  const editor = createInterface({ input: process.stdin, output: process.stdout, signal });
  return new Promise((resolve) => {
    editor.once('close', () => resolve(undefined));
    editor.question(loginName === '' ? 'Your name: ' : `Your name [${safe(loginName)}]: `, (response) => {
      resolve(response.trim() || loginName);
      editor.close();
    });
  });
}
