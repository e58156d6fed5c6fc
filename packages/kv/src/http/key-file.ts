// The option `keyFile` of the HTTP client. A client with the cluster key trusts the certificates that nodes derive from
// that key, and proves with a certificate of its own that it has the key.
//
// During a rotation, the file has several keys, and a node may have only some of them. So when a node's certificate is
// not trusted, the file is read again and each key is tried.
import type { KeyHolderTls } from '@grp/certificates';
import { causeText, certificateProblem } from '@grp/core/internal';
import { kvError } from '../errors.ts';

export class KeyFile {
  readonly #file: string;
  /** The TLS options for each key in the file, as of the last time that it could be read. */
  #holders: readonly KeyHolderTls[] | undefined;
  /** The read that is in progress. Concurrent requests share it, so that they can share connections too. */
  #reading: Promise<readonly KeyHolderTls[]> | undefined;
  /** The TLS options that each server has accepted last. */
  readonly #accepted = new Map<string, KeyHolderTls>();

  constructor(file: string) {
    this.#file = file;
  }

  /** Calls `send` with the TLS options of a key that `server` has. A request is not sent if its handshake fails. */
  async use<Response>(server: string, send: (tls: KeyHolderTls) => Promise<Response>): Promise<Response> {
    const accepted = this.#accepted.get(server);
    let refusal: unknown;
    for await (const holder of this.#candidates(accepted)) {
      try {
        const response = await send(holder);
        this.#accepted.set(server, holder);
        return response;
      } catch (cause) {
        if (certificateProblem(causeText(cause)) !== 'untrusted') throw cause;
        refusal = cause;
      }
    }
    throw new Error('its certificate does not come from a key in keyFile', { cause: refusal });
  }

  async *#candidates(accepted: KeyHolderTls | undefined): AsyncGenerator<KeyHolderTls> {
    if (accepted !== undefined) yield accepted;
    this.#reading ??= this.#read().finally(() => (this.#reading = undefined));
    yield* (await this.#reading).filter((holder) => holder !== accepted);
  }

  /** @throws GrpError KV_OPTION_INVALID if the file has never been usable */
  async #read(): Promise<readonly KeyHolderTls[]> {
    // Imported lazily, so that clients without a key do not load it.
    const { readKeyHolders } = await import('@grp/certificates/internal');
    // The path is not shown, because it may be a key that was given by mistake.
    const unusable = (problem: string): Error =>
      kvError('KV_OPTION_INVALID', { context: { option: 'keyFile', problem } });
    try {
      const holders = await readKeyHolders(this.#file, unusable);
      // Node.js pools connections by their certificate, so keep the options of a key that is still there.
      this.#holders = holders.map((one) => this.#holders?.find((old) => old.servername === one.servername) ?? one);
    } catch (cause) {
      // The file may be in the middle of being replaced, so go on with the old keys.
      if (this.#holders === undefined) throw cause;
    }
    return this.#holders;
  }
}
