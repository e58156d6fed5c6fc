// How the HTTP client (transport.ts) logs in at a node: with the cluster key, with a fixed token, with the token in a
// file, or not at all.
import type { SecureContextOptions } from 'node:tls';
import type { GrpError } from '@grp/core';
import { caCheck, causeText, problemOf, requireEncryption } from '@grp/core/internal';
import { TokenFile } from '@grp/core/internal/text';
import { kvError } from '../errors.ts';
import { KeyFile } from './key-file.ts';

/** False for plain HTTP, true for HTTPS, or the certificates to use for HTTPS. */
export type Tls = boolean | Pick<SecureContextOptions, 'ca' | 'cert' | 'key'>;

/** `HttpTransportOptions` documents these options. */
interface LoginOptions {
  readonly keyFile?: string | undefined;
  readonly token?: string | undefined;
  readonly tokenFile?: string | undefined;
  readonly tls?: Tls | undefined;
  readonly insecure?: boolean | undefined;
}

/** The characters that Node.js accepts in a header value. */
const headerValue = /^[\t\x20-\x7e\x80-\xff]*$/;

export class Credentials {
  readonly #keyFile: KeyFile | undefined;
  readonly #tokenFile: TokenFile | undefined;
  readonly #fixedToken: string | undefined;
  readonly #tls: Tls;
  readonly #insecure: boolean | undefined;

  /** @throws GrpError KV_OPTION_INVALID */
  constructor(options: LoginOptions) {
    this.#keyFile = openKeyFile(options);
    this.#tokenFile = openTokenFile(options);
    // A token that was read from a file often ends with a line break.
    this.#fixedToken = options.token?.toString().trimEnd();
    this.#tls = options.tls ?? false;
    const ca = typeof this.#tls === 'object' ? this.#tls.ca : undefined;
    if (ca !== undefined && !caCheck.holds(ca)) throw invalidOption('tls', `its ca must be ${caCheck.wanted}`);
    this.#insecure = options.insecure;
  }

  /** Calls `send` with the TLS options for this server. With a key file, it may try several keys in turn. */
  withTls<Response>(server: string, send: (tls: Tls) => Promise<Response>): Promise<Response> {
    return this.#keyFile === undefined ? send(this.#tls) : this.#keyFile.use(server, send);
  }

  /** Returns the token, if there is one. Throws if it is malformed, or may not be sent to this server. */
  tokenFor(server: string): string | undefined {
    const token = this.#tokenFile?.token ?? this.#fixedToken;
    if (token === undefined) return undefined;
    if (!headerValue.test(token)) {
      const problem =
        'it has several lines, or a character that HTTP does not allow. For a file of tokens, use tokenFile';
      throw invalidOption('token', problem);
    }
    if (this.#tls === false) refusePlainToken(server, this.#insecure);
    return token;
  }

  /** Call this when a node has rejected a token. Returns true if the token file now has a different one. */
  renewToken(rejected: string | undefined): boolean {
    return this.#tokenFile?.renew(rejected) === true;
  }
}

/**
 * Throws if the token would travel to another host unencrypted. The server may be one that the client has learnt, so
 * this throws a plain `Error`, after which the client goes on with its other servers.
 */
function refusePlainToken(address: string, insecure: boolean | undefined): void {
  try {
    requireEncryption({ address, secret: 'token', insecure });
  } catch (cause) {
    throw new Error(causeText(cause), { cause });
  }
}

function openKeyFile({ keyFile, token, tokenFile, tls }: LoginOptions): KeyFile | undefined {
  if (keyFile === undefined) return undefined;
  if (token === undefined && tokenFile === undefined && (tls ?? true) === true) return new KeyFile(keyFile);
  throw invalidOption('keyFile', 'it gives the client TLS and all rights, so leave out token, tokenFile and tls');
}

function openTokenFile({ token, tokenFile }: LoginOptions): TokenFile | undefined {
  if (tokenFile === undefined) return undefined;
  if (token !== undefined) throw invalidOption('tokenFile', 'give only one of token and tokenFile');
  try {
    return new TokenFile(tokenFile);
  } catch (cause) {
    // The path is not shown, because it may be a token that was given by mistake.
    throw invalidOption('tokenFile', `the file cannot be read: ${problemOf(cause)}`);
  }
}

function invalidOption(option: keyof LoginOptions, problem: string): GrpError {
  return kvError('KV_OPTION_INVALID', { context: { option, problem } });
}
