// The option `keyFile` of the HTTP client. A client with the cluster key trusts the certificates that nodes derive from
// that key, and proves with a certificate of its own that it has the key.
//
// During a rotation, the file has several keys, and a node may have only some of them. So when a node's certificate is
// not trusted, the file is read again and each key is tried.
import { readFileSync, statSync } from 'node:fs';
import type { KeyHolderTls } from '@grp/certificates';
import { problemOf, systemErrorCode } from '@grp/core/internal';
import { decodeText } from '@grp/core/internal/text';
import { kvError } from '../errors.ts';

/** The codes with which a handshake fails if the server's certificate is from another authority. */
const untrusted = /SELF_SIGNED|^UNABLE_TO_(?:VERIFY|GET)/;

export class KeyFile {
  readonly #file: string;
  #text: string;
  /** The TLS options for each key in `#text`, once they have been derived. */
  #holders: Promise<readonly KeyHolderTls[]> | undefined;
  /** The TLS options that each server has accepted last. */
  readonly #accepted = new Map<string, KeyHolderTls>();

  /** @throws GrpError KV_OPTION_INVALID */
  constructor(file: string) {
    this.#file = file;
    this.#text = read(file);
  }

  /** Calls `send` with the TLS options of a key that `server` has. A request is not sent if its handshake fails. */
  async use<Response>(server: string, send: (tls: KeyHolderTls) => Promise<Response>): Promise<Response> {
    const accepted = this.#accepted.get(server);
    for await (const holder of this.#candidates(accepted)) {
      try {
        const response = await send(holder);
        this.#accepted.set(server, holder);
        return response;
      } catch (cause) {
        if (!untrusted.test(systemErrorCode(cause) ?? '')) throw cause;
      }
    }
    throw new Error('its certificate does not come from a key in keyFile');
  }

  async *#candidates(accepted: KeyHolderTls | undefined): AsyncGenerator<KeyHolderTls> {
    if (accepted !== undefined) yield accepted;
    await this.#reread();
    this.#holders ??= derive(this.#text);
    yield* (await this.#holders).filter((holder) => holder !== accepted);
  }

  async #reread(): Promise<void> {
    try {
      // A pipe delivers its content once, and a second read would block.
      const text = statSync(this.#file).isFile() ? read(this.#file) : this.#text;
      if (text === this.#text) return;
      const holders = await derive(text);
      this.#text = text;
      this.#holders = Promise.resolve(holders);
    } catch {
      // Keep the old keys. The file may be in the middle of being replaced.
    }
  }
}

function read(file: string): string {
  try {
    const isPrivate = process.platform === 'win32' || (statSync(file).mode & 0o077) === 0;
    if (isPrivate) return decodeText(readFileSync(file), 'keyFile');
  } catch (cause) {
    // The path is not shown, because it may be a key that was given by mistake.
    throw invalid(`the file cannot be read: ${problemOf(cause)}`);
  }
  throw invalid('other users of this machine have access to the file. Give it the mode 600');
}

/** Imports @grp/certificates lazily, so that clients without a key do not load it. */
async function derive(text: string): Promise<readonly KeyHolderTls[]> {
  const { keyHolderTls } = await import('@grp/certificates');
  const { parseKeys } = await import('@grp/certificates/internal');
  const keys = parseKeys(text, (line) => invalid(`line ${line} of the file is not a key, such as "grp keygen" makes`));
  return Promise.all(keys.map((key) => keyHolderTls(key)));
}

function invalid(problem: string): Error {
  return kvError('KV_OPTION_INVALID', { context: { option: 'keyFile', problem } });
}
