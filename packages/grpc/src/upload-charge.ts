// Tracks what one large request has been charged through the server's option `uploads`.
import { smallRequestBytes } from '@grp/core/internal';

/** See `GrpcServerOptions.uploads`. */
export interface Uploads {
  charge(bytes: number, path: string): void;
  refund(bytes: number): void;
}

export class UploadCharge {
  readonly #uploads: Uploads | undefined;
  readonly #path: string;
  #chargedBytes = 0;

  constructor(uploads: Uploads | undefined, path: string) {
    this.#uploads = uploads;
    this.#path = path;
  }

  /** Raises the charge to `bytes`, unless the request is still small. @throws the error of `Uploads.charge` */
  growTo(bytes: number): void {
    if (bytes <= smallRequestBytes) return;
    this.#uploads?.charge(bytes - this.#chargedBytes, this.#path);
    this.#chargedBytes = bytes;
  }

  refund(): void {
    if (this.#chargedBytes > 0) this.#uploads?.refund(this.#chargedBytes);
    this.#chargedBytes = 0;
  }
}
