// Decides how a command connects to a node's HTTP API, and how it proves who it is. A "way" is one such choice.
//
// A command cannot know beforehand which way a node accepts. `GRP_KEY_FILE` may be set although the node has no key or
// an older version, and during a rotation the node has only some of the keys in the file. So `Access.send` tries the
// ways in this order, and remembers the one that works:
// 1. TLS as a key holder, once for each key.
// 2. TLS with the files in `--tls-ca`, `--tls-cert` and `--tls-key`, and with the token.
// 3. A plain connection with the token, if the node has shown that it does not use TLS. A command that was given any
//    credentials does this only on loopback or with `--insecure`, because an attacker can make every handshake fail.
// Moving on is safe, because a request is not sent before its handshake has succeeded.
//
// A command without credentials starts with the plain connection. If a node on this host refuses that, the command looks
// for the node's key file (keys.ts), and starts again.
import type { KeyHolderTls } from '@grp/certificates';
import { GrpError, type HostPort } from '@grp/core';
import { isLoopback, requireEncryption } from '@grp/core/internal';
import type { TokenFile } from '@grp/core/internal/text';
import { openTokenFile } from '../frame/input.ts';
import { parsePlace, reworded, tlsFailure } from './failure.ts';
import { acceptsTls, noTls, readTls, tlsProblemOf, type TlsFiles, type TlsMaterial } from './tls.ts';

/** The command-line flags that give access to a node. */
export interface AccessFlags extends TlsFiles {
  readonly 'key-file'?: string | undefined;
  readonly 'token-file'?: string | undefined;
  readonly insecure?: boolean | undefined;
}

/** One way to reach a node. */
export interface Way {
  /** The node's URL, with `https:` if this way uses TLS. */
  readonly url: string;
  /** Undefined for a plain connection. */
  readonly tls?: TlsMaterial | undefined;
  /** True if `tls` proves that the client has the cluster key. */
  readonly isKeyHolder?: boolean;
  /** Supplies the token, if one is to be sent. */
  readonly tokenFile?: TokenFile | undefined;
}

/** Sends a request in one way. It must reject with the node's error if the response has the status 401. */
type Attempt<Result> = (way: Way) => Promise<Result>;

/** How long a node has to name its key file, if the request has no timeout of its own. */
const keyFileTimeoutMs = 30_000;
/** The same for a command that can go on without the file, and doesn't know whether the node is up. */
const optionalKeyFileTimeoutMs = 5_000;

/** The credentials of a command, which all of its clients share. */
export class Access {
  readonly #flags: AccessFlags;
  #files: Promise<readonly [TokenFile | undefined, TlsMaterial]> | undefined;
  /** The key files that nodes on this host have named. */
  readonly #foundKeyFiles = new Set<string>();
  /** Why the file in `--key-file` could not be used, when it was last read. */
  #keyFileError: GrpError | undefined;
  /** The way that worked last, by URL. */
  readonly #ways = new Map<string, Way>();

  constructor(flags: AccessFlags) {
    this.#flags = flags;
  }

  /** Whether a flag gives the command a key, a CA or a certificate. */
  get hasTls(): boolean {
    return this.#flags['key-file'] !== undefined || this.#hasTlsFiles;
  }

  get #hasUsableKey(): boolean {
    return this.#flags['key-file'] !== undefined && this.#keyFileError === undefined;
  }

  get #hasTlsFiles(): boolean {
    return (this.#flags['tls-ca'] ?? this.#flags['tls-cert']) !== undefined;
  }

  /** Returns the same credentials without the token, for a server that may not be a node. */
  withoutToken(): Access {
    return new Access({ ...this.#flags, 'token-file': undefined });
  }

  /**
   * Reads the token file and the TLS files, unless they have been read already.
   * @throws GrpError CLI_FILE_UNREADABLE, CLI_KEY_FILE_OPEN, CLI_TLS_FILE, CLI_TLS_PAIR
   */
  readFiles(): Promise<readonly [TokenFile | undefined, TlsMaterial]> {
    this.#files ??= Promise.all([openTokenFile(this.#flags['token-file']), readTls(this.#flags)]);
    return this.#files;
  }

  /**
   * Returns the TLS options for each key that the command has. The files are read each time, so that a long command
   * follows a rotation. An unusable file is reported only when a node turns out to need it: a config file that is
   * shared with a node may name a key file that only the node's user can read.
   */
  async keyHolders(): Promise<readonly KeyHolderTls[]> {
    const given = this.#flags['key-file'];
    const files = [...(given === undefined ? [] : [given]), ...this.#foundKeyFiles];
    if (files.length === 0) return [];

    const { readKeyHolders } = await import('./keys.ts');
    let givenError: GrpError | undefined;
    const read = (file: string): Promise<readonly KeyHolderTls[]> =>
      readKeyHolders(file).catch((cause: unknown) => {
        if (!(cause instanceof GrpError)) throw cause;
        if (file === given) givenError = cause;
        return [];
      });
    const holders = await Promise.all(files.map(read));
    this.#keyFileError = givenError;
    return holders.flat();
  }

  /** Returns the TLS options of the first key that the server at this port has, if any. No data is sent. */
  async keyHolderAt(place: HostPort): Promise<KeyHolderTls | undefined> {
    for (const holder of await this.keyHolders()) if (await acceptsTls(place, holder)) return holder;
    return undefined;
  }

  /** Returns the usable file that `--key-file` names, or else the one that the node at `url` names, if there is one. */
  async keyFile(url: string): Promise<string | undefined> {
    await this.keyHolders();
    if (this.#hasUsableKey) return this.#flags['key-file'];
    return (await import('./keys.ts')).findKeyFile(url, optionalKeyFileTimeoutMs).catch(() => undefined);
  }

  /** Whether the next request to `url` would be the first, and would go without any credentials. */
  startsWithoutCredentials(url: string): boolean {
    return !this.#ways.has(url) && !this.hasTls && this.#flags['token-file'] === undefined;
  }

  /** Refuses to send a secret to `url` over a plain connection, unless that is allowed. @throws GrpError */
  requireEncryption(url: string, secret: 'token' | 'request', hint?: string): void {
    requireEncryption({ address: new URL(url).host, secret, insecure: this.#flags.insecure, hint });
  }

  /** Returns the way in which the last request has reached the node at `url`. */
  wayTo(url: string): Way | undefined {
    return this.#ways.get(url);
  }

  /** Makes the next request to `url` try the ways from the beginning. */
  forgetWayTo(url: string): void {
    this.#ways.delete(url);
  }

  /** Whether `send` may have to call its `attempt` more than once for this node. */
  mayNeedSeveralAttempts(url: string): boolean {
    if (this.#ways.has(url)) return false;
    return this.hasTls || this.#foundKeyFiles.size > 0 || this.#mayFindKeyFile;
  }

  /**
   * Calls `attempt` with one way after another, until the node at `url` accepts one.
   * @throws the error of the last attempt, or a GrpError that says which credentials are missing
   */
  async send<Result>(url: string, attempt: Attempt<Result>, timeoutMs = keyFileTimeoutMs): Promise<Result> {
    const known = this.#ways.get(url);
    try {
      if (known !== undefined) return await attempt(known);
    } catch (cause) {
      // The node's keys may have changed, or it may have been upgraded.
      if (!isTurnedAway(cause)) throw cause;
      this.#ways.delete(url);
    }

    try {
      return await this.#tryWays(url, attempt);
    } catch (cause) {
      if (!isTurnedAway(cause)) throw cause;
      const found = this.#mayFindKeyFile ? await (await import('./keys.ts')).findKeyFile(url, timeoutMs) : undefined;
      if (found === undefined) throw this.#explain(url, cause as Error);
      this.#foundKeyFiles.add(found);
      return this.#tryWays(url, attempt);
    }
  }

  /** Whether to ask the node for its key file. A user who names a key or a token means the rights that it gives. */
  get #mayFindKeyFile(): boolean {
    return !this.#hasUsableKey && this.#flags['token-file'] === undefined;
  }

  async #tryWays<Result>(url: string, attempt: Attempt<Result>): Promise<Result> {
    const [tokenFile, tls] = await this.readFiles();
    const keyHolders = await this.keyHolders();
    const tryWay = async (way: Way): Promise<Result> => {
      const result = await attempt(way);
      this.#ways.set(url, way);
      return result;
    };

    const secureUrl = url.replace(/^http:/, 'https:');
    const hasCredentials = this.hasTls || keyHolders.length > 0 || tokenFile !== undefined;
    const isExposed = !isLoopback(parsePlace(url).host) && this.#flags.insecure !== true;
    const mayBePlain = url !== secureUrl && !(hasCredentials && isExposed);
    const secureWays: Way[] = keyHolders.map((holder) => ({ url: secureUrl, tls: holder, isKeyHolder: true }));
    if (!mayBePlain || this.#hasTlsFiles) secureWays.push({ url: secureUrl, tls, tokenFile });

    for (const way of secureWays) {
      try {
        return await tryWay(way);
      } catch (cause) {
        const problem = tlsProblemOf(cause);
        if (problem === noTls && mayBePlain) break;
        if (problem === undefined || problem === noTls || way === secureWays.at(-1)) throw cause;
      }
    }
    return tryWay({ url, tokenFile });
  }

  /** Returns the error for a node that has accepted none of the ways. */
  #explain(url: string, cause: Error): Error {
    const { 'key-file': keyFile, 'token-file': tokenFile } = this.#flags;
    const problem = tlsProblemOf(cause);
    if (problem === noTls && url.startsWith('http:')) {
      const hint =
        'A node offers TLS if it is up to date and has a cluster key. On a network that you trust, pass --insecure.';
      if (tokenFile !== undefined) this.requireEncryption(url, 'token', hint);
      return tlsFailure(url, { reason: noTls.reason, hint }, cause);
    }
    if (this.#keyFileError !== undefined && tokenFile === undefined) return this.#keyFileError;

    if (problem?.isUnknownServer === true && this.#hasUsableKey && !this.#hasTlsFiles) {
      const hint =
        "Give --key-file a copy of the node's key file. If the node has only --tls-cert, pass --tls-ca FILE.";
      return tlsFailure(url, { reason: `its certificate does not come from a key in ${keyFile}`, hint }, cause);
    }
    if (!(cause instanceof GrpError)) return problem === undefined ? cause : tlsFailure(url, problem, cause);
    if (cause.code !== 'NODE_TOKEN_REFUSED') return cause;
    if (tokenFile === undefined) {
      const hint = 'This node accepts only tokens, and not the cluster key. Pass --token-file FILE.';
      return this.#hasUsableKey ? reworded(cause, { hint }) : cause;
    }
    // The node's own message is the same for a missing token and a wrong one.
    const hint = "Give --token-file a file with one of the node's tokens.";
    return reworded(cause, { message: `The node refuses the token in ${tokenFile}.`, hint });
  }
}

/** Whether a request has failed because of the way in which it was sent. The node has then not executed it. */
function isTurnedAway(cause: unknown): boolean {
  const isRefused = cause instanceof GrpError && (cause.context['status'] === 401 || cause.code === 'NODE_TLS_NEEDED');
  return isRefused || tlsProblemOf(cause) !== undefined;
}
