// Encodes the responses of etcd's API.
//
// Every response starts with a header that names the cluster, the member, the revision and the Raft term. In protobuf,
// two encoded messages in a row form one message with the fields of both. A response can therefore be assembled from
// parts that are encoded separately: the header, the body, and the events of a watch. `Responses` caches the header and
// `EventCodec` caches the events, so that a change with many watchers is encoded only once.
import type { Clock, Millis } from '@grp/core';
import { create, encodeShape } from '@grp/core/internal';
import { ByteWriter, type Shape } from '@grp/core/wire';
import { Event } from '../messages.ts';
import { eventOf } from '../service.ts';
import type { Version } from '../store.ts';
import { bytesTag, varintTag } from '../tags.ts';

/** A response without its header. */
export interface Response {
  /** The store's revision, for the header. */
  readonly revision: number;
  readonly body: Uint8Array;
}

/** The protobuf tag of `header`, which is the same in every response. */
const headerTag = bytesTag(1);
/** The fields of `ResponseHeader`. */
const headerTags = {
  clusterId: varintTag(1),
  memberId: varintTag(2),
  revision: varintTag(3),
  raftTerm: varintTag(4),
} as const;
const noBody: Uint8Array = new Uint8Array(0);
/** How long the Raft term is cached. Fetching it costs more than the rest of a header, and clients only print it. */
const termCacheMs: Millis = 100;

/** Encodes the body of a response. Fields that `values` omits stay empty. */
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

/** Derives the id of a member or cluster from its name with FNV-1a, because etcd's ids are nonzero 64-bit numbers. */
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

/** Adds headers to responses. */
export class Responses {
  /** The encoded ids of the cluster and the member, which are the same in every header. */
  readonly #ids: Uint8Array;
  readonly #options: ResponsesOptions;
  #term = 0;
  #nextCheckAt: Millis = -Infinity;
  /** The most recent header. All watchers of a change, and all reads between two changes, can reuse it. */
  #lastHeader = { revision: -1, term: -1, bytes: noBody };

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

  /** Returns the parts of the encoded response: the header, and then the body unless it is empty. */
  encode({ revision, body }: Response): readonly Uint8Array[] {
    const now = this.#options.clock.now();
    if (now >= this.#nextCheckAt) {
      this.#nextCheckAt = now + termCacheMs;
      this.#term = this.#options.term();
    }
    if (revision !== this.#lastHeader.revision || this.#term !== this.#lastHeader.term) {
      this.#lastHeader = this.#encodeHeader(revision);
    }
    return body.length === 0 ? [this.#lastHeader.bytes] : [this.#lastHeader.bytes, body];
  }

  #encodeHeader(revision: number) {
    const writer = new ByteWriter(64).u8(headerTag);
    writer.nested(() =>
      writer.raw(this.#ids).u8(headerTags.revision).varint(revision).u8(headerTags.raftTerm).varint(this.#term),
    );
    return { revision, term: this.#term, bytes: writer.finish() };
  }
}

/** The protobuf tag of `WatchResponse.events`. */
const eventsTag = bytesTag(11);
/**
 * The cache of encoded events is cleared when it exceeds this size. Without a limit, it would hold a second copy of
 * every watched value in the store's history, outside the store's memory budget.
 */
const eventsBytesMax = 8_388_608;
/** The estimated memory that a cached event takes in addition to its bytes. */
const eventOverheadBytes = 250;

/**
 * Encodes changes as `events` of a watch response, and caches the result for other watches. There are two caches,
 * because a watch may or may not ask for the previous entry with each change.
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

    this.#bytes += whole.length + eventOverheadBytes;
    if (this.#bytes > eventsBytesMax) {
      this.#plain = new WeakMap();
      this.#withPrevious = new WeakMap();
      this.#bytes = 0;
    }
    return whole;
  }
}
