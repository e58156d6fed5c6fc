// The JSON documents of the HTTP API (`POST /v1/kv/<name>`), for both its servers and its clients. See PROTOCOL.md.
//
// A server passes each request to `answerKvRequest`. A client builds a command with `commandDocument`, and reads the
// response with `parseAtRevision`. `WatchLine` describes the lines of a watch response.
//
// The documents are the messages of kv.proto in the JSON form of Protocol Buffers: bytes are base64, 64-bit integers
// are strings, and fields with default values are omitted. `jsonOf` and `messageOfJson` convert to and from that form.
// They are driven by a message's `Shape`, which describes its fields at run time. Most responses also have the store's
// `revision`, a counter that increases with each command that changes a key.
import type { GrpErrorInit, Millis } from '@grp/core';
import { create } from '@grp/core/internal';
import type { Shape, Field } from '@grp/core/wire';
import type { AtRevision, ExecuteOptions, KvBackend } from '../backend.ts';
import { commandsOfBatch, type CommandRequest } from '../codec.ts';
import { kvError } from '../errors.ts';
import * as kv from '../messages.ts';
import { isTooOld } from '../positioned-log.ts';
import { itemsOfCommand, sizeOfJsonTxn, type TxnSize } from '../txn-size.ts';

/** A backend that may be a server, which knows the limits of a transaction (see `KvService.checkTxnSize`). */
export interface ServingBackend extends KvBackend {
  checkTxnSize?(size: TxnSize, options: ExecuteOptions): Promise<void> | undefined;
}

/** The kinds of command that a client may send. Only the leader proposes `leaseExpiry`. */
type CommandKind = Exclude<CommandRequest['case'], undefined | 'leaseExpiry'>;

/** For each kind of command: the last segment of its route, and its request and response messages. */
export const commands: Readonly<
  Record<CommandKind, readonly [name: string, request: Shape<object>, response: Shape<object>]>
> = {
  put: ['put', kv.PutRequest, kv.PutResponse],
  deleteRange: ['delete', kv.DeleteRangeRequest, kv.DeleteRangeResponse],
  txn: ['txn', kv.TxnRequest, kv.TxnResponse],
  compact: ['compact', kv.CompactionRequest, kv.CompactionResponse],
  leaseGrant: ['lease-grant', kv.LeaseGrantRequest, kv.LeaseGrantResponse],
  leaseRevoke: ['lease-revoke', kv.LeaseRevokeRequest, kv.LeaseRevokeResponse],
  leaseKeepAlive: ['lease-keep-alive', kv.LeaseKeepAliveRequest, kv.LeaseKeepAliveResponse],
};
const otherRoutes = ['batch', 'range', 'lease-time-to-live', 'leases'] as const;
export const requestIdBytes = 16;
/** The interval between heartbeats on a watch stream. A client that misses several moves to another server. */
export const signOfLifeMs = 1_500;
/** The maximum number of watches in one request. */
export const streamWatchesMax = 20_000;
/** The most objects and lists in the JSON of a request. Real operations are too long for this many to fit into 2 MB. */
export const jsonObjectsMax = 250_000;
/** A server that has had no leader for this long ends the calls that need one, so that their clients fail over. */
export const leaderlessMs = 3_000;

/** The request names that `answerKvRequest` serves. Each is the last segment of a route `/v1/kv/<name>`. */
export const kvRequestNames: readonly string[] = [...Object.values(commands).map(([name]) => name), ...otherRoutes];

/**
 * Executes a request of the HTTP API on `backend`, and returns the JSON response.
 *
 * The response includes the backend's `position`, a committed log index, if it has one. A client sends that position
 * with later writes, and the server passes it in `options.position`. If the store may have forgotten request ids since
 * then, it refuses the write, and the response contains only `isTooOld: true` and a newer `position`.
 * @throws GrpError KV_REQUEST_INVALID, or the error with which the store refuses the request
 */
export async function answerKvRequest(
  backend: ServingBackend,
  request: { readonly name: string; readonly body: JsonObject },
  options: ExecuteOptions,
): Promise<object> {
  const response = await responseTo(backend, request, options).catch((cause: unknown) => {
    if (!isTooOld(cause)) throw cause;
    return { isTooOld: true };
  });
  const { position } = backend;
  return position === undefined ? response : { ...response, position };
}

/** Dispatches a request by its name, and returns the JSON response without the `position`. */
async function responseTo(
  backend: ServingBackend,
  { name, body }: { readonly name: string; readonly body: JsonObject },
  options: ExecuteOptions,
): Promise<object> {
  const { requestId, ...rest } = body;
  if (name === 'batch' && backend.batch !== undefined) {
    // Parsing the text as the key of a range request validates and decodes its base64.
    const { key: commands } = parseMessage(kv.RangeRequest, { key: rest['commands'] });
    checkBatch(commands);
    return { answers: Buffer.from(await backend.batch(commands, options)).toString('base64') };
  }
  if (name === 'range') {
    const { revision, value } = await backend.range(parseMessage(kv.RangeRequest, rest), options);
    return { revision, ...jsonOf(kv.RangeResponse, value) };
  }
  if (name === 'lease-time-to-live') {
    const { revision, value } = await backend.timeToLive(parseMessage(kv.LeaseTimeToLiveRequest, rest), options);
    return { revision, ...jsonOf(kv.LeaseTimeToLiveResponse, value) };
  }
  if (name === 'leases') return { leases: (await backend.leases(options)).map(String) };

  // Every other request is a single command.
  const [kind, request, response] = commandNamed(name);
  const checking = kind === 'txn' ? backend.checkTxnSize?.(sizeOfJsonTxn(rest), options) : undefined;
  if (checking !== undefined) await checking;
  const command = { case: kind, value: parseMessage(request, rest) } as unknown as CommandRequest;
  const { revision, value } = await backend.execute(command, { ...options, requestId: parseId(requestId) });
  return { revision, ...jsonOf(response, value as object) };
}

/**
 * Applies the limit on objects to an encoded batch, which every server would have to decode from the log.
 * @throws GrpError KV_REQUEST_INVALID
 */
export function checkBatch(batch: Uint8Array): void {
  // Each item takes at least two bytes, so most batches need not be counted.
  if (batch.length <= 2 * jsonObjectsMax) return;
  checkItems((commandsOfBatch(batch) ?? []).reduce((sum, command) => sum + itemsOfCommand(command), 0));
}

/**
 * Applies the limit on objects to the number of comparisons and operations in an encoded request. An empty comparison
 * takes two bytes, but almost a hundred times as many once it is decoded.
 * @throws GrpError KV_REQUEST_INVALID
 */
export function checkItems(items: number): void {
  if (items > jsonObjectsMax) throw invalid(`it has more than ${jsonObjectsMax} comparisons and operations`);
}

/**
 * Returns the kind of command that a route executes, and its messages.
 * @throws GrpError KV_REQUEST_INVALID
 */
export function commandNamed(name: string): readonly [kind: string, request: Shape<object>, response: Shape<object>] {
  const entry = Object.entries(commands).find(([, [route]]) => route === name);
  if (entry === undefined) throw invalid(`there is no request ${name}`);
  const [kind, [, request, response]] = entry;
  return [kind, request, response];
}

/** Returns the JSON body with which a client sends a command. */
export function commandDocument(request: CommandRequest, requestId: Uint8Array): object {
  const [, shape] = commands[request.case as CommandKind];
  return { ...jsonOf(shape, request.value as object), requestId: Buffer.from(requestId).toString('base64') };
}

/** Parses a JSON response. The server adds `revision`, `schema` and `position` to the fields of the message. */
export function parseAtRevision<Value extends object>(shape: Shape<Value>, document: object): AtRevision<Value> {
  const { revision = 0, ...rest } = document as JsonObject;
  return { revision: Number(revision), value: parseMessage(shape, rest, /* ignoresUnknown */ true) };
}

/**
 * A line of the response to `/v1/kv/watch`. The request has a single watch or a list of watches, which are identified
 * by their index in the list.
 */
export interface WatchLine {
  /** All changes up to this revision have been reported. */
  readonly revision?: number | undefined;
  /** The changes, as `Event` messages. Empty if the line only reports a revision. */
  readonly events?: readonly object[];
  /** In the first line: the revision of the server's replica. */
  readonly newest?: number | undefined;
  /** In the first line: the watches that the server could not start. */
  readonly refused?: readonly WatchRefusal[];
  /** The watches that `events` or `ended` applies to. */
  readonly watches?: number[];
  /** True if `watches` have ended because their next changes have been compacted. */
  readonly ended?: boolean;
  /** In a line with empty `events`: the watches that have not caught up with `revision` yet. */
  readonly behind?: readonly number[];
  /** In a heartbeat for a single watch: the time until the next heartbeat. */
  readonly signOfLifeMs?: Millis;
}

/** A group of watches that could not be started, all with the same error. */
export interface WatchRefusal {
  readonly watches: number[];
  readonly error: GrpErrorInit;
}

/**
 * Converts JSON to a message.
 * @param ignoresUnknown whether to skip unknown fields. Clients do, because a newer server may send more fields.
 * @throws GrpError KV_REQUEST_INVALID
 */
export function parseMessage<Value extends object>(shape: Shape<Value>, json: object, ignoresUnknown = false): Value {
  try {
    return messageOfJson(shape, json as JsonObject, ignoresUnknown);
  } catch (cause) {
    throw invalid(cause instanceof Error ? cause.message.slice(0, 300) : 'its JSON is not understood');
  }
}

/** Decodes a request id. `RangeRequest.key` is used only to parse the base64. */
function parseId(text: unknown): Uint8Array<ArrayBuffer> | undefined {
  if (text === undefined) return undefined;
  const { key } = parseMessage(kv.RangeRequest, { key: text });
  if (key.length !== requestIdBytes) throw invalid(`requestId must be ${requestIdBytes} bytes in base64`);
  return new Uint8Array(key);
}

/** Creates the error KV_REQUEST_INVALID. */
export function invalid(problem: string) {
  return kvError('KV_REQUEST_INVALID', { context: { problem } });
}

/** A parsed JSON object. */
export interface JsonObject {
  [name: string]: unknown;
}

type Fields = NonNullable<Shape<unknown>['fields']>;

/** Converts a message to JSON. A `oneof` (a field with `cases`) appears under the name of the case that is set. */
export function jsonOf<Value extends object>({ fields = {} }: Shape<Value>, message: Value): JsonObject {
  const json: JsonObject = {};
  for (const [name, field] of Object.entries(fields)) {
    const content = (message as JsonObject)[name];
    if (field.cases !== undefined) {
      const { case: kind, value } = content as { readonly case: string | undefined; readonly value: unknown };
      const caseField = kind === undefined ? undefined : field.cases[kind];
      if (caseField !== undefined) json[kind as string] = jsonOfContent(caseField, value);
    } else if (field.repeated) {
      const items = content as readonly unknown[];
      if (items.length > 0) json[name] = items.map((item) => jsonOfContent(field, item));
    } else if (!field.isEmpty(content)) json[name] = jsonOfContent(field, content);
  }
  return json;
}

function jsonOfContent({ shape }: Field<unknown>, content: unknown): unknown {
  if (shape !== undefined) return jsonOf(shape as Shape<object>, content as object);
  if (ArrayBuffer.isView(content)) return Buffer.from(content as Uint8Array).toString('base64');
  return typeof content === 'bigint' ? String(content) : content;
}

/** Like `parseMessage`, but throws a plain Error whose message tells the user what is wrong with the JSON. */
export function messageOfJson<Value extends object>(
  shape: Shape<Value>,
  json: JsonObject,
  ignoresUnknown: boolean,
): Value {
  const { fields = {} } = shape;
  const values: JsonObject = {};
  for (const [jsonName, content] of Object.entries(json)) {
    const [name, field, kind] = findField(fields, jsonName) ?? [];
    if (name === undefined || field === undefined) {
      if (ignoresUnknown) continue;
      throw new Error(`there is no field ${jsonName}`);
    }
    if (content === null) continue;
    const read = (item: unknown): unknown => contentOfJson(field, jsonName, item, ignoresUnknown);
    if (field.repeated && !Array.isArray(content)) throw new Error(`${jsonName} must be a list`);
    const value = field.repeated ? (content as readonly unknown[]).map(read) : read(content);
    values[name] = kind === undefined ? value : { case: kind, value };
  }
  return create(shape, values as Partial<Value>);
}

/**
 * Finds a field by its name in camel case (`rangeEnd`) or as in the .proto file (`range_end`). Returns the name of the
 * property in the message, the field and, for a member of a `oneof`, its case.
 */
function findField(fields: Fields, jsonName: string): readonly [string, Field<unknown>, kind?: string] | undefined {
  const name = jsonName.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
  for (const [property, field] of Object.entries(fields)) {
    const { cases } = field;
    if (cases === undefined && property === name) return [property, field];
    if (cases !== undefined && Object.hasOwn(cases, name)) return [property, cases[name] as Field<unknown>, name];
  }
  return undefined;
}

/** Converts one JSON value. The type of a scalar field is inferred from its default value, `field.empty`. */
function contentOfJson(field: Field<unknown>, name: string, json: unknown, ignoresUnknown: boolean): unknown {
  const { shape, empty } = field;
  if (shape !== undefined) {
    if (typeof json !== 'object' || json === null) throw new Error(`${name} must be an object`);
    return messageOfJson(shape as Shape<object>, json as JsonObject, ignoresUnknown);
  }
  if (ArrayBuffer.isView(empty)) {
    if (typeof json === 'string' && /^[\w+/-]*={0,2}$/.test(json)) return new Uint8Array(Buffer.from(json, 'base64'));
    throw new Error(`${name} must be base64`);
  }
  if (typeof empty === 'bigint' || typeof empty === 'number') {
    if (!/^-?\d{1,20}$/.test(String(json))) throw new Error(`${name} must be a whole number`);
    if (typeof json === 'number' && !Number.isSafeInteger(json)) {
      throw new Error(`${name} is too long for a number; send it as text`);
    }
    // Accept the range of both signed and unsigned 64-bit integers.
    if (BigInt(json as string) >= 2n ** 64n || BigInt(json as string) < -(2n ** 63n)) {
      throw new Error(`${name} must have at most 64 bits`);
    }
    return typeof empty === 'bigint' ? BigInt(json as string) : Number(json);
  }
  if (typeof json !== typeof empty) throw new Error(`${name} must be a ${typeof empty}`);
  return json;
}
