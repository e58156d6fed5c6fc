// Applies the changes of a keyring to the streams that are already open. A stream proves its key only once, in the
// handshake, so without this it would outlive the removal of that key.
import type { Cancel, Keyring } from '@grp/core';
import { equalBytes } from '@grp/core/internal';
import type { SealedStream } from './stream.ts';

/** Remembers the key of each stream of one port. It listens to the keyring only while it has streams. */
export class KeyWatch {
  readonly #keyring: Keyring;
  readonly #keys = new Map<SealedStream, Uint8Array>();
  #cancel: Cancel | undefined;

  constructor(keyring: Keyring) {
    this.#keyring = keyring;
  }

  /** Records the key that the stream's handshake uses. */
  add(stream: SealedStream, key: Uint8Array): void {
    this.#keys.set(stream, key);
    this.#cancel ??= this.#keyring.onChange(() => this.#onChange());
  }

  delete(stream: SealedStream): void {
    this.#keys.delete(stream);
    if (this.#keys.size > 0) return;
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #onChange(): void {
    const held = this.#keyring.keys();
    for (const [stream, key] of Array.from(this.#keys)) {
      const position = held.findIndex((one) => equalBytes(one, key));
      if (position === -1) stream.fail('reset');
      else if (position > 0) stream.reportOldKey();
    }
  }
}
