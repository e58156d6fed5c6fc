// The parts of TLS 1.3 (RFC 8446) that a dialer needs, written from the RFC and from PROTOCOL.md without `node:tls`.
// A test can so choose the dialer's messages, and knows its private key.
import { createCipheriv, createDecipheriv, createHash, createHmac, hkdfSync } from 'node:crypto';

const none = Buffer.alloc(0);
/** Stands for the result of the key exchange if there is none (section 7.1). */
export const noExchange = Buffer.alloc(32);

const hex = (text: string): Buffer => Buffer.from(text, 'hex');
const hash = (...parts: Uint8Array[]): Buffer => createHash('sha256').update(Buffer.concat(parts)).digest();
const hmac = (key: Uint8Array, bytes: Uint8Array): Buffer => createHmac('sha256', key).update(bytes).digest();

/** Bytes after their length. */
function sized(lengthBytes: number, ...parts: Uint8Array[]): Buffer {
  const head = Buffer.alloc(lengthBytes);
  head.writeUIntBE(Buffer.concat(parts).length, 0, lengthBytes);
  return Buffer.concat([head, ...parts]);
}

function expand(secret: Uint8Array, label: string, context: Uint8Array, length = 32): Buffer {
  const info = [Buffer.of(0, length), sized(1, Buffer.from(`tls13 ${label}`)), sized(1, context), Buffer.of(1)];
  return hmac(secret, Buffer.concat(info)).subarray(0, length);
}

function earlySecret(clusterKey: Uint8Array): Buffer {
  return hmac(Buffer.alloc(32), Buffer.from(hkdfSync('sha256', clusterKey, none, 'grp stream 2 key', 32)));
}

/** The dialer's first bytes. Without `publicKey`, they ask for a session without a key exchange (`psk_ke`). */
export function firstBytes(clusterKey: Uint8Array, publicKey: Uint8Array | undefined): Buffer {
  const identity = Buffer.from(hkdfSync('sha256', clusterKey, none, 'grp stream 2 identity', 16)).toString('hex');
  const extension = (type: string, ...parts: Uint8Array[]): Buffer => Buffer.concat([hex(type), sized(2, ...parts)]);
  const extensions = sized(
    2,
    extension('002b', hex('020304')), // TLS 1.3
    extension('000a', hex('0002001d')), // X25519
    extension('000d', hex('00020403')), // signatures
    extension('0033', publicKey === undefined ? sized(2) : sized(2, hex('001d'), sized(2, publicKey))),
    extension('002d', hex(publicKey === undefined ? '0100' : '0101')),
    extension('0029', sized(2, sized(2, Buffer.from(identity)), Buffer.alloc(4)), sized(2, sized(1, Buffer.alloc(32)))),
  );
  const body = sized(3, hex('0303'), Buffer.alloc(32, 5), hex('00000213010100'), extensions);
  const hello = Buffer.concat([hex('01'), body]);
  const binderKey = expand(expand(earlySecret(clusterKey), 'ext binder', hash()), 'finished', none);
  hello.set(hmac(binderKey, hash(hello.subarray(0, -35))), hello.length - 32);
  return Buffer.concat([Buffer.from('GRPS\u0002'), hex('160301'), sized(2, hello)]);
}

/** The TLS records at the start of these bytes, with their heads, and without ChangeCipherSpec. */
export function tlsRecords(bytes: Buffer): Buffer[] {
  const records: Buffer[] = [];
  for (let at = 0; bytes[at + 1] === 3; at += 5 + bytes.readUInt16BE(at + 3)) {
    if (bytes[at] !== 20) records.push(bytes.subarray(at, at + 5 + bytes.readUInt16BE(at + 3)));
  }
  return records;
}

/** The X25519 key in a ClientHello or ServerHello. */
export function publicKeyIn(hello: Buffer): Buffer {
  const at = hello.indexOf(hex('001d0020'));
  return at < 0 ? none : hello.subarray(at + 4, at + 36);
}

function cipherParts(secret: Uint8Array, number: number): ['aes-128-gcm', Buffer, Buffer] {
  const nonce = expand(secret, 'iv', none, 12);
  nonce.writeUInt8(nonce.readUInt8(11) ^ number, 11);
  return ['aes-128-gcm', expand(secret, 'key', none, 16), nonce];
}

/** The content of a record, and then its type. */
function open(secret: Uint8Array, record: Buffer, number: number): Buffer {
  const opener = createDecipheriv(...cipherParts(secret, number));
  opener.setAAD(record.subarray(0, 5)).setAuthTag(record.subarray(-16));
  return Buffer.concat([opener.update(record.subarray(5, -16)), opener.final()]);
}

interface Recording {
  readonly sent: Buffer;
  readonly received: Buffer;
}

/**
 * Calculates the dialer's Finished record and the acceptor's keys from the recorded bytes of both sides.
 * @throws Error if the secrets do not decrypt the acceptor's handshake
 */
export function finish({ sent, received }: Recording, clusterKey: Uint8Array, exchanged: Uint8Array) {
  const [clientHello = none] = tlsRecords(sent.subarray(5));
  const [serverHello = none, ...encrypted] = tlsRecords(received);
  const hellos = [clientHello.subarray(5), serverHello.subarray(5)];
  const handshakeSecret = hmac(expand(earlySecret(clusterKey), 'derived', hash()), exchanged);
  const acceptorSecret = expand(handshakeSecret, 's hs traffic', hash(...hellos));
  const messages = encrypted.map((record, number) => open(acceptorSecret, record, number).subarray(0, -1));
  const transcript = hash(...hellos, ...messages);

  const dialerSecret = expand(handshakeSecret, 'c hs traffic', hash(...hellos));
  const content = Buffer.concat([hex('14000020'), hmac(expand(dialerSecret, 'finished', none), transcript), hex('16')]);
  const head = hex('1703030035');
  const sealer = createCipheriv(...cipherParts(dialerSecret, 0)).setAAD(head);
  const finished = Buffer.concat([head, sealer.update(content), sealer.final(), sealer.getAuthTag()]);

  const masterSecret = hmac(expand(handshakeSecret, 'derived', hash()), Buffer.alloc(32));
  const acceptorTraffic = expand(masterSecret, 's ap traffic', transcript);
  /** The contents of the acceptor's records after its handshake, without session tickets. */
  const decrypt = (bytes: Buffer): string[] =>
    tlsRecords(bytes)
      .map((record, number) => open(acceptorTraffic, record, number))
      .flatMap((inner) => (inner.at(-1) === 23 ? String(inner.subarray(0, -1)) : []));
  return { finished, decrypt };
}
