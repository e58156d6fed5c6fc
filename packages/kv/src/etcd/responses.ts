import type { Clock, Millis } from '@grp/core';
import { ByteWriter, create, encodeShape, type Shape } from '@grp/core/wire';
import { Event } from '../messages.ts';
import { eventOf } from '../service.ts';
import type { Version } from '../store.ts';
import { bytesTag, varintTag } from '../tags.ts';

/** A response without its header. */
export interface Response {
  /** The newest revision when it was made. */
  readonly revision: number;
  readonly body: Uint8Array;
}

/** `header` of every response. */
const headerTag = bytesTag(1);
/** The fields of `ResponseHeader`. */
const headerTags = {
  clusterId: varintTag(1),
  memberId: varintTag(2),
  revision: varintTag(3),
  raftTerm: varintTag(4),
} as const;
const noBody: Uint8Array = new Uint8Array(0);
/** Clients only print the term. Asking for it costs more than the rest of a header. */
const termMs: Millis = 100;

export function responseOf<Value extends object>(
  revision: number,
  shape: Shape<Value>,
  values: Partial<Value>,
): Response {
  return { revision, body: encodeShape(shape, create(shape, values)) };
}

/** A response that has only a header. */
export function emptyResponse(revision: number): Response {
  return { revision, body: noBody };
}

/** Ids in etcd's API are numbers of 64 bits, and never 0. FNV-1a spreads names over them. */
export function idOf(name: string): bigint {
  let hash = 0xcbf2_9ce4_8422_2325n;
  for (const byte of new TextEncoder().encode(name)) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100_0000_01b3n);
  }
  return hash === 0n ? 1n : hash;
}

export interface ResponsesOptions {
  readonly cluster: bigint;
  readonly member: bigint;
  readonly clock: Clock;
  readonly term: () => number;
}

/**
 * Writes responses with their header. Two encoded messages in a row are one message with the fields of both, so that nothing
 * is encoded twice.
 */
export class Responses {
  readonly #ids: Uint8Array;
  readonly #options: ResponsesOptions;
  #term = 0;
  #nextCheckAt: Millis = -Infinity;
  /** All watchers of a change, and all reads between two changes, get the same. */
  #headerOf = { revision: -1, term: -1, bytes: noBody };

  constructor(options: ResponsesOptions) {
    const { cluster, member } = options;
    this.#options = options;
    this.#ids = new ByteWriter(32)
      .u8(headerTags.clusterId)
      .varint64(cluster)
      .u8(headerTags.memberId)
      .varint64(member)
      .finish();
  }

  /** The header, then the body. */
  encode({ revision, body }: Response): readonly Uint8Array[] {
    const now = this.#options.clock.now();
    if (now >= this.#nextCheckAt) {
      this.#nextCheckAt = now + termMs;
      this.#term = this.#options.term();
    }
    if (revision !== this.#headerOf.revision || this.#term !== this.#headerOf.term) {
      this.#headerOf = this.#header(revision);
    }
    return body.length === 0 ? [this.#headerOf.bytes] : [this.#headerOf.bytes, body];
  }

  #header(revision: number) {
    const writer = new ByteWriter(64).u8(headerTag);
    writer.nested(() =>
      writer.raw(this.#ids).u8(headerTags.revision).varint(revision).u8(headerTags.raftTerm).varint(this.#term),
    );
    return { revision, term: this.#term, bytes: writer.finish() };
  }
}

/** `events` of `WatchResponse`. */
const eventsTag = bytesTag(11);
/** Memory for encoded events. Without a limit, each watched value would stay twice, outside the store's budget. */
const eventsBytesMax = 8_388_608;
/** The memory of an encoded event besides its bytes. */
const eventBytes = 250;

/**
 * Encodes changes as `events` of a watch response. If several watches need the same fields of a change, it is encoded
 * once.
 */
export class EventCodec {
  #plain = new WeakMap<Version, Uint8Array>();
  #withPrevious = new WeakMap<Version, Uint8Array>();
  #bytes = 0;

  encode(change: Version, withPrevious: boolean): Uint8Array {
    const known = withPrevious ? this.#withPrevious : this.#plain;
    const encoded = known.get(change);
    if (encoded !== undefined) return encoded;
    const event = encodeShape(Event, eventOf(change, withPrevious));
    const whole = new ByteWriter(16 + event.length).u8(eventsTag).bytes(event).finish();
    known.set(change, whole);

    this.#bytes += whole.length + eventBytes;
    if (this.#bytes > eventsBytesMax) {
      this.#plain = new WeakMap();
      this.#withPrevious = new WeakMap();
      this.#bytes = 0;
    }
    return whole;
  }
}
