// The old handshake (version 1) and its records. It exists only for nodes and client programs of releases that do not
// know TLS, and the option `oldHandshake: 'refuse'` switches it off. It has no forward secrecy: the keys of a stream
// follow from the cluster key and from salts that everybody on the network can see. Do not use it for anything new.
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createSecretKey,
  hkdfSync,
  randomBytes,
  timingSafeEqual,
  type DecipherGCM,
  type KeyObject,
} from 'node:crypto';
import { freeMemory, type ByteStream } from '@grp/core';
import { markOf, noBytes, type Refusal, type Session, type SessionEvents } from './session.ts';

/** Each side encrypts with its own key, so that bytes cannot be sent back to their sender. */
type Side = 'dialer' | 'acceptor';

/** The keys of one side of a stream. */
interface StreamKeys {
  readonly seals: Uint8Array;
  readonly opens: Uint8Array;
}

export const oldMark = markOf(1);

/** Each side chooses a new salt for each stream. */
const saltBytes = 16;
const proofBytes = 32;
const keyBytes = 32;
/** The first bytes of each side: the mark, a salt, and the proof that it has a key. */
const helloBytes = oldMark.length + saltBytes + proofBytes;
/**
 * A dialer that knows TLS begins its salt with these bytes. They mean nothing to an old acceptor, but one that knows TLS
 * refuses the stream, as in RFC 7507. The proof covers the salt. So nobody can make two new programs use this handshake.
 */
const knowsTls = Buffer.from('TLS3');

/** Starts the session of an outgoing connection, after the peer has closed one with TLS without a response. */
export function dialOld(connection: ByteStream, events: SessionEvents, key: Uint8Array): Session {
  const salt = Buffer.concat([knowsTls, randomBytes(saltBytes - knowsTls.length)]);
  connection.write(helloOf(key, 'dialer', salt));
  return oldSession(connection, events, noBytes, (hello) =>
    proves(hello, key, 'acceptor', salt) ? keysOf(key, 'dialer', [salt, saltOf(hello)]) : 'no-key',
  );
}

/** Starts the session of an incoming connection, whose mark was read. */
export function acceptOld(
  connection: ByteStream,
  events: SessionEvents,
  keys: readonly Uint8Array[],
  isAllowed: boolean,
): Session {
  return oldSession(connection, events, oldMark, (hello) => {
    const key = keys.find((one) => proves(hello, one, 'dialer', noBytes));
    const theirs = saltOf(hello);
    if (key === undefined) return 'no-key';
    if (knowsTls.equals(theirs.subarray(0, knowsTls.length))) return 'downgrade';
    if (!isAllowed) return 'old-handshake';
    const salt = randomBytes(saltBytes);
    connection.write(helloOf(key, 'acceptor', salt, theirs));
    return keysOf(key, 'acceptor', [theirs, salt]);
  });
}

/** Collects the peer's hello, of which `start` has already arrived, and then sends and receives records. */
function oldSession(
  connection: ByteStream,
  events: SessionEvents,
  start: Uint8Array,
  judge: (hello: Uint8Array) => StreamKeys | Refusal,
): Session {
  let hello = start;
  let sealing: Sequence | undefined;
  let opening: OpeningRecords | undefined;
  const takeHello = (bytes: Uint8Array): void => {
    hello = Buffer.concat([hello, bytes]);
    if (hello.length < helloBytes) return;
    const keys = judge(hello);
    if (typeof keys === 'string') return events.failed(keys);
    sealing = sequenceOf(keys.seals);
    opening = new OpeningRecords(keys.opens);
    events.opened();
  };
  return {
    kind: 'old',
    onData(bytes) {
      const wanted = helloBytes - hello.length;
      if (wanted > 0) takeHello(bytes.subarray(0, wanted));
      if (opening === undefined) return;
      const contents = opening.open(bytes.subarray(wanted));
      if (contents === undefined) return events.failed('altered');
      freeMemory(bytes); // the decrypted bytes are a copy
      for (const content of contents) events.data(content);
    },
    onEnd: () => (opening?.isBetweenRecords === true ? events.ended() : events.failed(undefined)),
    onDrain: () => events.drained(),
    give: (bytes, onFree) => sendSealed(connection, sealing as Sequence, bytes, onFree),
    end: () => connection.end(),
    close() {},
  };
}

/** Creates the hello of one side. `asked` is the salt of the other side, if it is a response. */
export function helloOf(key: Uint8Array, side: Side, salt: Uint8Array, asked: Uint8Array = noBytes): Buffer {
  return Buffer.concat([oldMark, salt, proofOf(key, side, asked, salt)]);
}

function saltOf(hello: Uint8Array): Uint8Array {
  return hello.subarray(oldMark.length, oldMark.length + saltBytes);
}

/** The acceptor's proof contains the dialer's salt, so that a recorded response cannot be replayed. */
function proofOf(key: Uint8Array, side: Side, asked: Uint8Array, salt: Uint8Array): Buffer {
  return createHmac('sha256', key).update(`grp stream 1 ${side}`).update(asked).update(salt).digest();
}

/** Whether these bytes are a hello whose sender has the key. */
export function proves(hello: Uint8Array, key: Uint8Array, side: Side, asked: Uint8Array): boolean {
  return timingSafeEqual(hello, helloOf(key, side, saltOf(hello), asked));
}

/** Calculates the keys of one side of a stream. `salts` starts with the dialer's one. */
export function keysOf(key: Uint8Array, side: Side, salts: readonly Uint8Array[]): StreamKeys {
  const salt = Buffer.concat(salts);
  const keyOf = (from: Side): Uint8Array =>
    new Uint8Array(hkdfSync('sha256', key, salt, `grp stream 1 from ${from}`, keyBytes));
  return { seals: keyOf(side), opens: keyOf(side === 'dialer' ? 'acceptor' : 'dialer') };
}

// A record is its length (four bytes, little-endian, protected by the tag), the ciphertext, and a tag of 16 bytes.
const headBytes = 4;
const tagBytes = 16;
const nonceBytes = 12;
/** Longest record. It stays in memory until its tag is checked. */
const recordBytesMax = 262_144;
/** Shorter pieces are copied, which is cheaper than another call. */
const smallBytesMax = 16_384;
const cipher = 'aes-256-gcm';

/** One key and a counting nonce, so that records cannot be repeated, removed or reordered. */
interface Sequence {
  readonly key: KeyObject;
  count: number;
}

export function sequenceOf(key: Uint8Array): Sequence {
  return { key: createSecretKey(key), count: 0 };
}

function nextNonce(sequence: Sequence): Buffer {
  const nonce = Buffer.alloc(nonceBytes);
  nonce.writeBigUInt64LE(BigInt(sequence.count++), nonceBytes - BigUint64Array.BYTES_PER_ELEMENT);
  return nonce;
}

/**
 * Encrypts the next bytes of a stream. False: the stream accepts no more for now. `onFree` is called when all bytes were
 * sent.
 */
export function sendSealed(to: ByteStream, sequence: Sequence, bytes: Uint8Array, onFree: () => void): boolean {
  if (bytes.length === 0) {
    queueMicrotask(onFree);
    return true;
  }
  if (bytes.length <= smallBytesMax) return giveTo(to, Buffer.concat(seal(sequence, bytes)), onFree);
  let before = noBytes; // the tag of each record is sent together with the next head
  for (let at = 0; at < bytes.length; at += recordBytesMax) {
    const [head, body, tag] = seal(sequence, bytes.subarray(at, at + recordBytesMax));
    giveTo(to, Buffer.concat([before, head]));
    giveTo(to, body);
    before = tag;
  }
  return giveTo(to, before, onFree);
}

function seal(sequence: Sequence, content: Uint8Array): [head: Buffer, body: Buffer, tag: Buffer] {
  const sealer = createCipheriv(cipher, sequence.key, nextNonce(sequence));
  const head = Buffer.allocUnsafe(headBytes);
  head.writeUInt32LE(content.length);
  sealer.setAAD(head);
  const body = sealer.update(content);
  sealer.final(); // GCM holds nothing back
  return [head, body, sealer.getAuthTag()];
}

/** Sends bytes that nobody changes afterwards, without a copy if the connection can. */
function giveTo(connection: ByteStream, bytes: Uint8Array, onFree: () => void = () => {}): boolean {
  if (connection.give !== undefined) return connection.give(bytes, onFree);
  const hasRoom = connection.write(bytes);
  onFree();
  return hasRoom;
}

/** Decrypts the incoming bytes of one stream, in pieces of any size. */
export class OpeningRecords {
  readonly #sequence: Sequence;
  /** The received part of a head or tag. */
  readonly #fixed = Buffer.alloc(tagBytes);
  #fixedFilled = 0;
  #opener: DecipherGCM | undefined;
  #left = 0;
  #opened: Uint8Array[] = [];

  constructor(key: Uint8Array) {
    this.#sequence = sequenceOf(key);
  }

  get isBetweenRecords(): boolean {
    return this.#opener === undefined && this.#fixedFilled === 0;
  }

  /** Returns the content of complete records; undefined: the bytes are invalid. */
  open(chunk: Uint8Array): Uint8Array[] | undefined {
    const whole: Uint8Array[] = [];
    for (let rest = chunk; rest.length > 0;) {
      if (this.#opener !== undefined && this.#left > 0) {
        const part = rest.subarray(0, this.#left);
        this.#opened.push(this.#opener.update(part));
        this.#left -= part.length;
        rest = rest.subarray(part.length);
        continue;
      }
      const wanted = this.#opener === undefined ? headBytes : tagBytes;
      const part = rest.subarray(0, wanted - this.#fixedFilled);
      this.#fixed.set(part, this.#fixedFilled);
      this.#fixedFilled += part.length;
      rest = rest.subarray(part.length);
      if (this.#fixedFilled < wanted) break;
      this.#fixedFilled = 0;
      if (this.#opener === undefined ? !this.#begin() : !this.#finish(this.#opener, whole)) return undefined;
    }
    return whole;
  }

  #begin(): boolean {
    const head = Buffer.from(this.#fixed.subarray(0, headBytes));
    this.#left = head.readUInt32LE();
    if (this.#left > recordBytesMax) return false;
    this.#opener = createDecipheriv(cipher, this.#sequence.key, nextNonce(this.#sequence));
    this.#opener.setAAD(head);
    return true;
  }

  #finish(opener: DecipherGCM, whole: Uint8Array[]): boolean {
    this.#opener = undefined;
    const opened = this.#opened;
    this.#opened = [];
    try {
      opener.setAuthTag(Buffer.from(this.#fixed));
      opener.final();
    } catch {
      return false;
    }
    whole.push(...opened);
    return true;
  }
}
