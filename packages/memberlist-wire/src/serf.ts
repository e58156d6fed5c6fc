// Encodes and decodes the data that Serf adds on top of memberlist, HashiCorp's implementation of SWIM. Serf provides
// "user events", which are broadcast to the cluster, and "queries", which are broadcasts to which nodes can respond.
// memberlist treats all of Serf's data as opaque bytes:
//
// - Tags, the key-value pairs that describe a member, travel in the member's metadata.
// - Network coordinates travel in the payload of acks.
// - Serf's own messages travel in user messages, in the user state of a push-pull exchange, and in the payloads of
//   queries and their responses. Like memberlist's messages, each is a type byte followed by a MessagePack map.
// - Filters, which select the nodes that a query is for, travel inside the query.
//
// A "user message" is memberlist's message for application data. In a "push-pull exchange", two nodes send each other
// their member lists over TCP, followed by application data, the "user state". An "agent" is a node that runs
// HashiCorp's Serf. See "Serf" in PROTOCOL.md for the format.
//
// In the tables below, an entry such as `LTime: ['time', time]` gives the key on the wire, our property, and its codec.
import type { Address } from '@grp/core';
import { checkValue, is } from '@grp/core/internal';
import { checkBytes, typeCheck } from './checks.ts';
import { parseWireAddress, type WireAddress } from './address.ts';
import { readAddress, u16, u32 } from './codec.ts';
import { malformed, type Malformed } from './malformed.ts';
import type { Endpoint } from './messages.ts';
import * as msgpack from './msgpack.ts';
import type { Codec, Writer } from './msgpack.ts';

/** A member as described in the response to the query `_serf_conflict`, which asks who holds a disputed name. */
export interface SerfMember {
  readonly name: string;
  readonly address: Address;
  readonly tags: Readonly<Record<string, string>>;
  readonly status: 'none' | 'alive' | 'leaving' | 'left' | 'failed';
  /**
   * Six bytes or none: the minimum, maximum and current version of the memberlist protocol, and then the same three for
   * Serf (the "delegate").
   */
  readonly versions: Uint8Array;
}

/** The user events that share one Lamport time. */
export interface SerfEvents {
  readonly time: number;
  readonly events: readonly { readonly name: string; readonly payload: Uint8Array }[];
}

/**
 * A Serf message. All times except `timeoutMs` are Lamport times, from 0 to 2⁵³−1. Unless noted otherwise, decoded
 * payloads are copies.
 *
 * A node has three Lamport clocks: one for joins and leaves, one for user events, and one for queries.
 */
export type SerfMessage =
  /** Announces that `node` is leaving. With `prune`, the others forget the node as soon as it has left. */
  | { readonly type: 'leave'; readonly time: number; readonly node: string; readonly prune: boolean }
  | { readonly type: 'join'; readonly time: number; readonly node: string }
  /** A node's Serf state, which lets the receiver catch up on gossip that it has missed. */
  | {
      readonly type: 'push-pull';
      /** The sender's clock for joins and leaves. `eventTime` and `queryTime` are its other two clocks. */
      readonly time: number;
      /** For each node name, the time of its latest join or leave message (which Serf calls an "intent"). */
      readonly statusTimes: ReadonlyMap<string, number>;
      /** The names of the members that have left, including failed members that were forced to leave. */
      readonly leftMembers: readonly string[];
      readonly eventTime: number;
      /** Recent user events. Agents send a buffer of 512 slots, most of them empty. Decoding omits empty slots. */
      readonly events: readonly SerfEvents[];
      readonly queryTime: number;
    }
  | {
      readonly type: 'user-event';
      readonly time: number;
      readonly name: string;
      readonly payload: Uint8Array;
      /** Whether a receiver may skip this event in favour of a later event with the same name. */
      readonly coalesce: boolean;
    }
  | {
      readonly type: 'query';
      readonly time: number;
      /** An unsigned 32-bit number that, together with `time`, identifies the query. */
      readonly id: number;
      /** The node that sent the query, and the address to which responses go. */
      readonly source: Endpoint;
      /** Encoded filters (see `decodeFilter`), all of which a node must match. They share memory with the input. */
      readonly filters: readonly Uint8Array[];
      /** A bit set. 1 asks receivers for an acknowledgement, and 2 tells them not to gossip the query further. */
      readonly flags: number;
      /** How many other nodes should relay a copy of each response, from 0 to 255. */
      readonly relayCount: number;
      /** How long the sender waits for responses. It is encoded in whole nanoseconds, at most 2⁵³−1. */
      readonly timeoutMs: number;
      readonly name: string;
      readonly payload: Uint8Array;
    }
  /** The response of the node named `from` to the query with this `time` and `id`. */
  | {
      readonly type: 'query-response';
      readonly time: number;
      readonly id: number;
      readonly from: string;
      /** A bit set. 1 marks the message as an acknowledgement rather than a response. */
      readonly flags: number;
      readonly payload: Uint8Array;
    }
  /** The response to `_serf_conflict`. `member` is undefined if the responding node does not know the name. */
  | { readonly type: 'conflict'; readonly member: SerfMember | undefined }
  /** The payload of a query that installs, activates or removes an encryption key. */
  | { readonly type: 'key-request'; readonly key: Uint8Array }
  | {
      readonly type: 'key-response';
      /** Whether the request has succeeded. If it has not, `message` says why. */
      readonly result: boolean;
      readonly message: string;
      /** The node's encryption keys, in base64. */
      readonly keys: readonly string[];
      /** The key with which the node encrypts, in base64. Agents before Serf 0.9 do not send it. */
      readonly primaryKey?: string | undefined;
    }
  /**
   * Asks the receiver to forward `body`, which is an encoded Serf message, to `to`. A decoded `body` shares memory with
   * the input.
   */
  | { readonly type: 'relay'; readonly to: Address; readonly toName: string; readonly body: Uint8Array };

/** The type byte of each message. */
const serfTypes = {
  leave: 0,
  join: 1,
  'push-pull': 2,
  'user-event': 3,
  query: 4,
  'query-response': 5,
  conflict: 6,
  'key-request': 7,
  'key-response': 8,
  relay: 9,
} as const satisfies Record<SerfMessage['type'], number>;

const checkType = typeCheck('encodeSerf', Object.keys(serfTypes));
const checkFilterType = typeCheck('encodeFilter', ['nodes', 'tag']);
const vectorCheck = is.such('an array of numbers', Array.isArray);

/** A status is encoded as its index in this list. */
const serfStatuses = ['none', 'alive', 'leaving', 'left', 'failed'] as const;

const nanosecondsPerMs = 1_000_000;

/** The most names in a decoded list. It equals the default limit for the nodes in a push-pull exchange. */
const namesMax = 1_048_576;

const names = msgpack.list(msgpack.text, namesMax);

/** The first byte of a member's metadata if that metadata holds Serf's tags. */
const tagMark = 0xff;

/**
 * Encodes tags as a member's metadata. The keys are sorted, so equal tags give equal bytes. The caller must check that
 * the result fits memberlist's limit of 512 bytes.
 */
export function encodeTags(tags: Readonly<Record<string, string>>): Uint8Array {
  checkValue('encodeTags', 'the tags', tags, is.recordOf(is.anything));
  return msgpack.written((writer) => {
    writer.u8(tagMark);
    writeTags(writer, tags);
  });
}

function writeTags(writer: Writer, tags: Readonly<Record<string, string>>): void {
  const names = Object.keys(tags).toSorted();
  writer.map(names.length);
  for (const name of names) {
    writer.text(name);
    writer.text(tags[name] ?? '');
  }
}

/**
 * Decodes the tags in a member's metadata. Returns no tags for empty metadata, and undefined for metadata that is not
 * in Serf's format, because a `Malformed` would look like a tag named `malformed`. The result has no prototype, so a
 * tag named `__proto__` is harmless.
 */
export function decodeTags(meta: Uint8Array): Record<string, string> | undefined {
  checkBytes('decodeTags', 'the argument', meta);
  if (meta.length === 0) return emptyTags();
  if (meta[0] !== tagMark) return undefined;
  const reader = new msgpack.Reader(meta, 1, meta.length);
  const tags = readTags(reader);
  reader.finish();
  return reader.problem === undefined ? tags : undefined;
}

function readTags(reader: msgpack.Reader): Record<string, string> {
  const tags = emptyTags();
  for (let left = reader.map(); left > 0; left--) {
    const name = reader.text();
    tags[name] = reader.text();
  }
  return tags;
}

function emptyTags(): Record<string, string> {
  return Object.create(null) as Record<string, string>;
}

/**
 * A network coordinate, from which round-trip times are estimated (Vivaldi with a height, Dabek et al. 2004). Distances
 * are in seconds.
 */
export interface Coordinate {
  /** The position. Agents use eight dimensions, and decoding rejects more than 64. */
  readonly vector: readonly number[];
  /** How uncertain the coordinate is. */
  readonly error: number;
  /** Added to each estimate, to correct for what the geometry cannot express. */
  readonly adjustment: number;
  /** The delay of the node's access link. */
  readonly height: number;
}

/** The first byte of an ack's payload if that payload holds a coordinate. */
const payloadVersion = 1;
const dimensionsMax = 64;
const coordinateMap = msgpack.struct<Coordinate>({
  Adjustment: ['adjustment', msgpack.float],
  Error: ['error', msgpack.float],
  Height: ['height', msgpack.float],
  Vec: ['vector', msgpack.list(msgpack.float, dimensionsMax)],
});

/** Encodes a coordinate as the payload of an ack, in the format that Serf agents use. */
export function encodeCoordinatePayload(coordinate: Coordinate): Uint8Array {
  checkValue('encodeCoordinatePayload', 'the vector', (coordinate as Coordinate | undefined)?.vector, vectorCheck);
  return msgpack.written((writer) => {
    writer.u8(payloadVersion);
    coordinateMap.write(writer, coordinate);
  });
}

/**
 * Decodes the coordinate in the payload of an ack. Returns undefined if the payload holds no valid coordinate. That
 * includes a number that is not finite, because a NaN would spread to every coordinate computed from it. The caller
 * must check the number of dimensions.
 */
export function decodeCoordinatePayload(payload: Uint8Array): Coordinate | undefined {
  checkBytes('decodeCoordinatePayload', 'the argument', payload);
  if (payload[0] !== payloadVersion) return undefined;
  const reader = new msgpack.Reader(payload, 1, payload.length);
  const coordinate = coordinateMap.read(reader);
  reader.finish();
  const { error, adjustment, height, vector } = coordinate;
  const isFinite = [error, adjustment, height, ...vector].every((number) => Number.isFinite(number));
  return reader.problem === undefined && isFinite ? coordinate : undefined;
}

type Of<Type extends SerfMessage['type']> = Extract<SerfMessage, { type: Type }>;
type Body<Type extends SerfMessage['type']> = Omit<Of<Type>, 'type'>;

const time = msgpack.uint(Number.MAX_SAFE_INTEGER);
const u8 = msgpack.uint(255);
/** Limits both the number of event slots in a push-pull message, and the number of events in all slots together. */
const eventsMax = 65_536;

const statusTimes: Codec<ReadonlyMap<string, number>> = {
  empty: new Map(),
  write(writer, times) {
    writer.map(times.size);
    for (const [node, at] of times) {
      writer.text(node);
      time.write(writer, at);
    }
  },
  read(reader) {
    const count = reader.map();
    if (count > namesMax) reader.fail('too-long');
    const times = new Map<string, number>();
    for (let index = 0; index < count && reader.problem === undefined; index++) {
      times.set(reader.text(), time.read(reader));
    }
    return times;
  },
};

type SerfEvent = SerfEvents['events'][number];
const event = msgpack.struct<SerfEvent>({ Name: ['name', msgpack.text], Payload: ['payload', msgpack.bytes] });
const slot = msgpack.struct<SerfEvents>({ Events: ['events', msgpack.list(event, eventsMax)], LTime: ['time', time] });
/** The recent user events in a push-pull message. Each slot holds the events of one Lamport time. */
const slots: Codec<readonly SerfEvents[]> = {
  ...msgpack.list(slot, eventsMax),
  read(reader) {
    const count = reader.array();
    let eventCount = 0;
    const usedSlots: SerfEvents[] = [];
    for (let index = 0; index < count && reader.problem === undefined; index++) {
      const decoded = slot.read(reader);
      eventCount += decoded.events.length;
      if (index >= eventsMax || eventCount > eventsMax) reader.fail('too-long');
      if (decoded.events.length > 0) usedSlots.push(decoded);
    }
    return usedSlots;
  },
};

/** The filters of a query. An empty list is written as nil. */
const filters: Codec<readonly Uint8Array[]> = {
  ...msgpack.list(msgpack.view, namesMax),
  write(writer, values) {
    if (values.length === 0) writer.nil();
    else msgpack.list(msgpack.view, namesMax).write(writer, values);
  },
};

/** A query as it is encoded. Despite its name, `timeoutMs` holds nanoseconds here. */
interface WireQuery extends Omit<Body<'query'>, 'source'>, WireAddress {
  readonly sourceName: string;
}

const query = msgpack.converted<Body<'query'>, WireQuery>(
  msgpack.struct<WireQuery>({
    Addr: ['ip', msgpack.view],
    Filters: ['filters', filters],
    Flags: ['flags', u32],
    ID: ['id', u32],
    LTime: ['time', time],
    Name: ['name', msgpack.text],
    Payload: ['payload', msgpack.bytes],
    Port: ['port', u16],
    RelayFactor: ['relayCount', u8],
    SourceNode: ['sourceName', msgpack.text],
    Timeout: ['timeoutMs', time],
  }),
  ({ source, timeoutMs, ...rest }) => ({
    ...rest,
    ...parseWireAddress(source.address),
    sourceName: source.name,
    timeoutMs: Math.round(timeoutMs * nanosecondsPerMs),
  }),
  ({ ip, port, sourceName, timeoutMs, ...rest }, reader) => ({
    ...rest,
    source: { address: readAddress(reader, { ip, port }), name: sourceName },
    timeoutMs: timeoutMs / nanosecondsPerMs,
  }),
);

interface WireMember extends Omit<SerfMember, 'address' | 'versions'>, WireAddress {
  readonly protocolMin: number;
  readonly protocolMax: number;
  readonly protocolCur: number;
  readonly delegateMin: number;
  readonly delegateMax: number;
  readonly delegateCur: number;
}

const member = msgpack.converted<SerfMember, WireMember>(
  msgpack.struct<WireMember>({
    Addr: ['ip', msgpack.view],
    DelegateCur: ['delegateCur', u8],
    DelegateMax: ['delegateMax', u8],
    DelegateMin: ['delegateMin', u8],
    Name: ['name', msgpack.text],
    Port: ['port', u16],
    ProtocolCur: ['protocolCur', u8],
    ProtocolMax: ['protocolMax', u8],
    ProtocolMin: ['protocolMin', u8],
    Status: ['status', msgpack.oneOf(serfStatuses, 255)],
    Tags: ['tags', { empty: {}, write: writeTags, read: readTags }],
  }),
  ({ name, address, tags, status: state, versions }) => {
    const [protocolMin = 0, protocolMax = 0, protocolCur = 0, delegateMin = 0, delegateMax = 0, delegateCur = 0] =
      versions;
    const protocol = { protocolMin, protocolMax, protocolCur, delegateMin, delegateMax, delegateCur };
    return { name, tags, status: state, ...parseWireAddress(address), ...protocol };
  },
  (wire, reader) => {
    const { name, tags, status: state, protocolMin, protocolMax, protocolCur } = wire;
    const delegate = [wire.delegateMin, wire.delegateMax, wire.delegateCur];
    const versions = Uint8Array.of(protocolMin, protocolMax, protocolCur, ...delegate);
    return { name, tags, status: state, address: readAddress(reader, wire), versions };
  },
);

/** The body is a member, or else nil or an empty map if the responding node does not know the name. */
const conflict: Codec<Body<'conflict'>> = {
  empty: { member: undefined },
  write: (writer, value) => (value.member === undefined ? writer.nil() : member.write(writer, value.member)),
  read: (reader) => (reader.isEmptyMap() ? { member: undefined } : { member: member.read(reader) }),
};

/** Go's `net.UDPAddr`. */
interface UdpAddress extends WireAddress {
  readonly zone: string;
}

interface WireRelay {
  readonly to: UdpAddress;
  readonly toName: string;
}

const relayHead = msgpack.struct<WireRelay>({
  DestAddr: [
    'to',
    msgpack.struct<UdpAddress>({ IP: ['ip', msgpack.view], Port: ['port', u16], Zone: ['zone', msgpack.text] }),
  ],
  DestName: ['toName', msgpack.text],
});

/** A relay message is a map that names the destination, followed directly by the message to forward. */
const relay: Codec<Body<'relay'>> = {
  empty: { to: '' as Address, toName: '', body: new Uint8Array(0) },
  write(writer, { to, toName, body }) {
    relayHead.write(writer, { to: { ...parseWireAddress(to), zone: '' }, toName });
    writer.raw(body);
  },
  read(reader) {
    const { to, toName } = relayHead.read(reader);
    return { to: readAddress(reader, to), toName, body: reader.rest() };
  },
};

const codecs: { readonly [Type in SerfMessage['type']]: Codec<Body<Type>> } = {
  leave: msgpack.struct<Body<'leave'>>({
    LTime: ['time', time],
    Node: ['node', msgpack.text],
    Prune: ['prune', msgpack.bool],
  }),
  join: msgpack.struct<Body<'join'>>({ LTime: ['time', time], Node: ['node', msgpack.text] }),
  'push-pull': msgpack.struct<Body<'push-pull'>>({
    EventLTime: ['eventTime', time],
    Events: ['events', slots],
    LTime: ['time', time],
    LeftMembers: ['leftMembers', names],
    QueryLTime: ['queryTime', time],
    StatusLTimes: ['statusTimes', statusTimes],
  }),
  'user-event': msgpack.struct<Body<'user-event'>>({
    CC: ['coalesce', msgpack.bool],
    LTime: ['time', time],
    Name: ['name', msgpack.text],
    Payload: ['payload', msgpack.bytes],
  }),
  query,
  'query-response': msgpack.struct<Body<'query-response'>>({
    Flags: ['flags', u32],
    From: ['from', msgpack.text],
    ID: ['id', u32],
    LTime: ['time', time],
    Payload: ['payload', msgpack.bytes],
  }),
  conflict,
  'key-request': msgpack.struct<Body<'key-request'>>({ Key: ['key', msgpack.bytes] }),
  'key-response': msgpack.struct<Body<'key-response'>>({
    Keys: ['keys', names],
    Message: ['message', msgpack.text],
    PrimaryKey: ['primaryKey', { ...msgpack.text, empty: undefined }],
    Result: ['result', msgpack.bool],
  }),
  relay,
};

const types = Object.keys(serfTypes) as readonly SerfMessage['type'][];

/**
 * Encodes a Serf message, for use as the body of a user message, the user state of a push-pull exchange, or the payload
 * of a query or its response.
 * @throws GrpError WIRE_ADDRESS, WIRE_NUMBER
 */
export function encodeSerf(message: SerfMessage): Uint8Array {
  checkType(message);
  return msgpack.written((writer) => {
    writer.u8(serfTypes[message.type]);
    (codecs[message.type] as Codec<SerfMessage>).write(writer, message);
  });
}

/**
 * Decodes a Serf message in the format of `encodeSerf`. Returns `Malformed` for invalid bytes instead of throwing. The
 * lengths of lists are limited, which bounds the memory that a hostile message can take.
 */
export function decodeSerf(body: Uint8Array): SerfMessage | Malformed {
  checkBytes('decodeSerf', 'the argument', body);
  if (body.length === 0) return malformed('empty');
  const type = types.find((one) => serfTypes[one] === body[0]);
  if (type === undefined) return malformed('unknown-type');
  const reader = new msgpack.Reader(body, 1, body.length);
  const message = { type, ...codecs[type].read(reader) } as SerfMessage;
  reader.finish();
  return reader.problem === undefined ? message : malformed(reader.problem);
}

/** Selects the nodes that a query is for: by name, or by matching a tag against a regular expression in Go's syntax. */
export type SerfFilter =
  | { readonly type: 'nodes'; readonly names: readonly string[] }
  | { readonly type: 'tag'; readonly tag: string; readonly expression: string };

// The first byte of an encoded filter.
const nodesType = 0;
const tagType = 1;
const tagFilter = msgpack.struct<Omit<Extract<SerfFilter, { type: 'tag' }>, 'type'>>({
  Expr: ['expression', msgpack.text],
  Tag: ['tag', msgpack.text],
});

/** Encodes one entry for the `filters` of a query. */
export function encodeFilter(filter: SerfFilter): Uint8Array {
  checkFilterType(filter);
  return msgpack.written((writer) => {
    writer.u8(filter.type === 'nodes' ? nodesType : tagType);
    if (filter.type === 'nodes') names.write(writer, filter.names);
    else tagFilter.write(writer, filter);
  });
}

/**
 * Decodes one entry of a query's `filters`, or returns `Malformed`. A filter's regular expression comes from a peer, so
 * limit the work that matching it can take.
 */
export function decodeFilter(bytes: Uint8Array): SerfFilter | Malformed {
  checkBytes('decodeFilter', 'the argument', bytes);
  if (bytes.length === 0) return malformed('empty');
  const [type] = bytes;
  if (type !== nodesType && type !== tagType) return malformed('unknown-type');
  const reader = new msgpack.Reader(bytes, 1, bytes.length);
  const filter: SerfFilter =
    type === nodesType ? { type: 'nodes', names: names.read(reader) } : { type: 'tag', ...tagFilter.read(reader) };
  reader.finish();
  return reader.problem === undefined ? filter : malformed(reader.problem);
}
