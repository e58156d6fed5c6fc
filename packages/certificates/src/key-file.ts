// The proof with which a node tells a command on its host where its key file is. This file doesn't load the encoder
// for certificates.
import { createHmac, hkdfSync } from 'node:crypto';

/** What a node asserts when it names its key file. */
export interface KeyFileClaim {
  /** The absolute path of the file. */
  readonly keyFile: string;
  /** A random text that the command has chosen, so that an old proof is of no use. */
  readonly challenge: string;
  /** The IP address of the node's end of the connection. */
  readonly address: string;
  /** The port of the node's end of the connection. */
  readonly port: number;
}

/**
 * Proves that the program at an address already has the key in the file that it names. Any user of a host can listen on
 * a free port, and could otherwise make a command use the key of another cluster. The proof covers the address, so that
 * such a program cannot pass on the response of a real node.
 */
export function proveKeyFile(key: Uint8Array, { keyFile, challenge, address, port }: KeyFileClaim): string {
  // A socket that accepts both IP families reports an IPv4 address in its mapped form.
  const claim = JSON.stringify([keyFile, challenge, address.replace(/^::ffff:/, ''), port]);
  const proofKey = Buffer.from(hkdfSync('sha256', key, '', 'grp key file proof 1', 32));
  return createHmac('sha256', proofKey).update(claim).digest('hex');
}
