// Reads a token file for a client, which needs only one token. access.ts has the format of the file.
import { decodeText } from '../decoding.ts';
import { tokenLines } from './access.ts';

// `node:fs` is loaded on demand instead of imported, so that a browser can load this file.
const fs = () => globalThis.process.getBuiltinModule('node:fs');

/** Holds the token that a client sends, which is the first one in its file. Validating it is left to the node. */
export class TokenFile {
  readonly #file: string;
  token: string;

  /**
   * @param text the content of the file, if the caller has already read it
   * @throws Error if the file cannot be read
   */
  constructor(file: string, text = readText(file)) {
    this.#file = file;
    this.token = firstToken(text);
  }

  /**
   * Reads the file again after a node has refused the token `refused`, in case the token was rotated. Returns true if
   * `token` now differs from the refused one, so that the request is worth retrying.
   */
  renew(refused: string | undefined): boolean {
    try {
      // Only a regular file is read again. A pipe delivers its content once, and a second read would block.
      if (fs().statSync(this.#file).isFile()) this.token = firstToken(readText(this.#file)) || this.token;
    } catch {
      // Keep the old token. If that is the refused one, the caller reports the refusal.
    }
    return this.token !== refused;
  }
}

function readText(file: string): string {
  return decodeText(fs().readFileSync(file), file);
}

function firstToken(text: string): string {
  return tokenLines(text)[0]?.secret ?? '';
}
