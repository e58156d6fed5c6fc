import type { Address } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { checkBytes, typeCheck } from './checks.ts';
import { parseWireAddress, type WireAddress } from './address.ts';
import { readAddress, u16, u32 } from './codec.ts';
import { malformed, type Malformed } from './malformed.ts';
import type { Endpoint } from './messages.ts';
import * as msgpack from './msgpack.ts';
import type { Codec, Writer } from './msgpack.ts';

/** A member in the response to `_serf_conflict`. */
export interface SerfMember {
  readonly name: string;
  readonly address: Address;
  readonly tags: Readonly<Record<string, string>>;
  readonly status: 'none' | 'alive' | 'leaving' | 'left' | 'failed';
  /** Six bytes or none: the minimum, maximum and current version of the protocol, then of the delegate. */
  readonly versions: Uint8Array;
}

/** User events of one lamport time. */
export interface SerfEvents {
  readonly time: number;
  readonly events: readonly { readonly name: string; readonly payload: Uint8Array }[];
}

/**
 * The messages of Serf in user messages, user states and query payloads. Times are Lamport times, 0 … 2⁵³−1. Payloads
 * are copies, unless noted.
 */
export type SerfMessage =
  /** `prune`: forget the node as soon as it has left. */
  | { readonly type: 'leave'; readonly time: number; readonly node: string; readonly prune: boolean }
  | { readonly type: 'join'; readonly time: number; readonly node: string }
  | {
      readonly type: 'push-pull';
      readonly time: number;
      /** By node, the time of its last intent. */
      readonly statusTimes: ReadonlyMap<string, number>;
      readonly leftMembers: readonly string[];
      readonly eventTime: number;
      /** Recent events. Agents send 512 slots, of which most are nil. These are left out here. */
      readonly events: readonly SerfEvents[];
      readonly queryTime: number;
    }
  | {
      readonly type: 'user-event';
      readonly time: number;
      readonly name: string;
      readonly payload: Uint8Array;
      /** Of several events with this name, only the last one must be handled. */
      readonly coalesce: boolean;
    }
  | {
      readonly type: 'query';
      readonly time: number;
      /** 0 … 2³²−1. Identifies the query, together with `time`. */
      readonly id: number;
      /** The node that asks, and the address for responses. */
      readonly source: Endpoint;
      /** See `decodeFilter`. All filters must match. They share memory with the body. */
      readonly filters: readonly Uint8Array[];
      /** 1: acknowledge. 2: do not pass on. */
      readonly flags: number;
      /** 0 … 255. */
      readonly relayCount: number;
      /** Sent in whole nanoseconds, at most 2⁵³−1. */
      readonly timeoutMs: number;
      readonly name: string;
      readonly payload: Uint8Array;
    }
  | {
      readonly type: 'query-response';
      readonly time: number;
      readonly id: number;
      readonly from: string;
      /** 1: an acknowledgement, not a response. */
      readonly flags: number;
      readonly payload: Uint8Array;
    }
  /** `member` undefined: the responding node does not know the name. */
  | { readonly type: 'conflict'; readonly member: SerfMember | undefined }
  | { readonly type: 'key-request'; readonly key: Uint8Array }
  | {
      readonly type: 'key-response';
      readonly result: boolean;
      readonly message: string;
      /** Base64. */
      readonly keys: readonly string[];
      /** Base64. Agents before 0.9 do not send it. */
      readonly primaryKey?: string | undefined;
    }
  /**
   * Asks the receiver to forward `body`, a Serf message with its type byte, to `to`. It shares memory with the message.
   */
  | { readonly type: 'relay'; readonly to: Address; readonly toName: string; readonly body: Uint8Array };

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

/** In the order of their codes. */
const serfStatuses = ['none', 'alive', 'leaving', 'left', 'failed'] as const;

/** Messages have timeouts in nanoseconds. */
const nanosecondsPerMs = 1_000_000;

/** The most names in a list, which is also the most nodes in a push-pull exchange. */
const namesMax = 1_048_576;

const names = msgpack.list(msgpack.text, namesMax);

/** The byte before the map. Other data is not from Serf. */
const tagMark = 0xff;

/**
 * Encodes tags as the metadata of a member: a mark, then a map sorted by key. A member has room for 512 bytes, which
 * the caller must check.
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
 * Decodes the tags in the metadata of a member. Empty metadata has no tags. Other data is refused. The record has no
 * prototype, so a tag named `__proto__` is harmless. Never throws.
 */
export function decodeTags(meta: Uint8Array): Record<string, string> | Malformed {
  checkBytes('decodeTags', 'the argument', meta);
  if (meta.length === 0) return emptyTags();
  if (meta[0] !== tagMark) return malformed('unknown-type');
  const reader = new msgpack.Reader(meta, 1, meta.length);
  const tags = readTags(reader);
  reader.finish();
  return reader.problem === undefined ? tags : malformed(reader.problem);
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

/** A network coordinate (Vivaldi, Dabek et al. 2004, with a height): seconds. Agents use eight dimensions. */
export interface Coordinate {
  /** At most 64 numbers are read. */
  readonly vector: readonly number[];
  readonly error: number;
  readonly adjustment: number;
  readonly height: number;
}

const payloadVersion = 1;
const dimensionsMax = 64;
const body = msgpack.struct<Coordinate>({
  Adjustment: ['adjustment', msgpack.float],
  Error: ['error', msgpack.float],
  Height: ['height', msgpack.float],
  Vec: ['vector', msgpack.list(msgpack.float, dimensionsMax)],
});

/** Encodes a coordinate for acks, as Serf agents do: a version byte and a map. */
export function encodeCoordinatePayload(coordinate: Coordinate): Uint8Array {
  checkValue('encodeCoordinatePayload', 'the vector', (coordinate as Coordinate | undefined)?.vector, vectorCheck);
  return msgpack.written((writer) => {
    writer.u8(payloadVersion);
    body.write(writer, coordinate);
  });
}

/**
 * Decodes the coordinate in the payload of an ack. Undefined: there is none, or a number in it is not finite. A NaN
 * would make all coordinates invalid that are calculated from it. The caller checks the number of dimensions. Never
 * throws.
 */
export function decodeCoordinatePayload(payload: Uint8Array): Coordinate | undefined {
  checkBytes('decodeCoordinatePayload', 'the argument', payload);
  if (payload[0] !== payloadVersion) return undefined;
  const reader = new msgpack.Reader(payload, 1, payload.length);
  const coordinate = body.read(reader);
  reader.finish();
  const { error, adjustment, height, vector } = coordinate;
  const isFinite = [error, adjustment, height, ...vector].every((number) => Number.isFinite(number));
  return reader.problem === undefined && isFinite ? coordinate : undefined;
}

type Of<Type extends SerfMessage['type']> = Extract<SerfMessage, { type: Type }>;
type Body<Type extends SerfMessage['type']> = Omit<Of<Type>, 'type'>;

const time = msgpack.uint(Number.MAX_SAFE_INTEGER);
const u8 = msgpack.uint(255);
/** The most slots, and the most events in all slots together. Agents have 512 slots. */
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
const slots: Codec<readonly SerfEvents[]> = {
  ...msgpack.list(slot, eventsMax),
  read(reader) {
    const count = reader.array();
    let eventCount = 0;
    const found: SerfEvents[] = [];
    for (let index = 0; index < count && reader.problem === undefined; index++) {
      const one = slot.read(reader);
      eventCount += one.events.length;
      if (index >= eventsMax || eventCount > eventsMax) reader.fail('too-long');
      if (one.events.length > 0) found.push(one); // empty slots are left out
    }
    return found;
  },
};

/** An empty list is nil. */
const filters: Codec<readonly Uint8Array[]> = {
  ...msgpack.list(msgpack.view, namesMax),
  write(writer, values) {
    if (values.length === 0) writer.nil();
    else msgpack.list(msgpack.view, namesMax).write(writer, values);
  },
};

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

/** Nil or an empty map: the responding node does not know the name. */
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
 * Encodes a Serf message with its type byte, for the body of a user message, a user state, or the payload of a query.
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
 * Decodes a Serf message from a user message, a user state or the payload of a query. Never throws. Lists have limits,
 * so it needs at most a few times the memory of the body.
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

/** Selects the nodes for a query: by name, or by a regular expression for a tag (Go's syntax). */
export type SerfFilter =
  | { readonly type: 'nodes'; readonly names: readonly string[] }
  | { readonly type: 'tag'; readonly tag: string; readonly expression: string };

const nodesType = 0;
const tagType = 1;
const tagFilter = msgpack.struct<Omit<Extract<SerfFilter, { type: 'tag' }>, 'type'>>({
  Expr: ['expression', msgpack.text],
  Tag: ['tag', msgpack.text],
});

/** One filter of a query. */
export function encodeFilter(filter: SerfFilter): Uint8Array {
  checkFilterType(filter);
  return msgpack.written((writer) => {
    writer.u8(filter.type === 'nodes' ? nodesType : tagType);
    if (filter.type === 'nodes') names.write(writer, filter.names);
    else tagFilter.write(writer, filter);
  });
}

/** Never throws. The expression comes from a peer, so only run it with a limit. */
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
