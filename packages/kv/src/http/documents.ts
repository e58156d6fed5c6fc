import type { GrpErrorInit, Millis } from '@grp/core';
import { type Shape, create, type Field } from '@grp/core/wire';
import type { Carried, ExecuteOptions, KvBackend } from '../backend.ts';
import type { CommandRequest } from '../codec.ts';
import { kvError } from '../errors.ts';
import * as kv from '../messages.ts';
import { isTooOld } from '../positioned-log.ts';

// Requests and responses as JSON: that of Protocol Buffers, with bytes in base64 and 64-bit numbers as texts.

type Case = Exclude<CommandRequest['case'], undefined | 'leaseExpiry'>;

/** The requests that change something: the last part of their route, and the messages. */
const commands: Readonly<Record<Case, readonly [name: string, request: Shape<object>, response: Shape<object>]>> = {
  put: ['put', kv.PutRequest, kv.PutResponse],
  deleteRange: ['delete', kv.DeleteRangeRequest, kv.DeleteRangeResponse],
  txn: ['txn', kv.TxnRequest, kv.TxnResponse],
  compact: ['compact', kv.CompactionRequest, kv.CompactionResponse],
  leaseGrant: ['lease-grant', kv.LeaseGrantRequest, kv.LeaseGrantResponse],
  leaseRevoke: ['lease-revoke', kv.LeaseRevokeRequest, kv.LeaseRevokeResponse],
  leaseKeepAlive: ['lease-keep-alive', kv.LeaseKeepAliveRequest, kv.LeaseKeepAliveResponse],
};
const others = ['batch', 'range', 'lease-time-to-live', 'leases'] as const;
const requestIdBytes = 16;
/** How often a watch says that its server works. Clients that hear nothing for several times this long ask another one. */
export const signOfLifeMs = 1_500;
/** For servers of earlier versions, which do not say it. */
export const signOfLifeMsBefore = 5_000;
/** Most watches in one request. */
export const streamWatchesMax = 20_000;
/** Calls that rely on a leader end when there was none for so long, so that their clients ask another server. */
export const leaderlessMs = 3_000;

/** The last parts of the routes that `answerKvRequest` serves. */
export const kvRequestNames: readonly string[] = [...Object.values(commands).map(([name]) => name), ...others];

/**
 * Executes a request that came as JSON, and gives the response as JSON, with the backend's `position`. If the `position` in
 * the options is too old, the response has only a newer one, and `isTooOld`.
 * @throws GrpError KV_REQUEST_INVALID, and as the store refuses it
 */
export async function answerKvRequest(
  backend: KvBackend,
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

async function responseTo(
  backend: KvBackend,
  { name, body }: { readonly name: string; readonly body: JsonObject },
  options: ExecuteOptions,
): Promise<object> {
  const { requestId, ...rest } = body;
  if (name === 'batch' && backend.batch !== undefined) {
    const { key: commands } = parseMessage(kv.RangeRequest, { key: rest['commands'] });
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
  const found = Object.entries(commands).find(([, [known]]) => known === name);
  if (found === undefined) throw invalid(`there is no request ${name}`);
  const [kind, [, request, response]] = found;
  const command = { case: kind, value: parseMessage(request, rest) } as unknown as CommandRequest;
  const { revision, value } = await backend.execute(command, { ...options, requestId: parseId(requestId) });
  return { revision, ...jsonOf(response, value as object) };
}

/** The JSON of a command, and its route. */
export function commandDocument(request: CommandRequest, requestId: Uint8Array): readonly [name: string, body: object] {
  const [name, shape] = commands[request.case as Case];
  return [name, { ...jsonOf(shape, request.value as object), requestId: Buffer.from(requestId).toString('base64') }];
}

/** The response to a command, from its JSON. */
export function parseResult<Request extends CommandRequest>(request: Request, document: object): Carried<Request> {
  const [, , response] = commands[request.case as Case];
  const { schema: _, revision, ...rest } = document as JsonObject;
  return { revision: Number(revision), value: parseMessage(response, rest, true) } as unknown as Carried<Request>;
}

/** A line of the response to `/v1/kv/watch`. Watches are named by their position in the request. */
export interface WatchLine {
  /** All changes up to this revision were reported. */
  readonly revision?: number | undefined;
  readonly events?: readonly object[];
  /** In the first line: the revision of the server's replica. Earlier versions do not send it. */
  readonly newest?: number | undefined;
  /** In the first line: the watches that have not begun. */
  readonly refused?: readonly WatchRefusal[];
  /** The watches that have these events, or that have `ended`. */
  readonly watches?: number[];
  /** The history no longer has their next changes. */
  readonly ended?: boolean;
  /** In a line without events: the watches for which `revision` does not hold. */
  readonly behind?: readonly number[];
  /** The server works, and says so again after this time. */
  readonly signOfLifeMs?: Millis;
}

/** Watches that cannot begin for the same reason. */
export interface WatchRefusal {
  readonly watches: number[];
  readonly error: GrpErrorInit;
}

/** @throws GrpError KV_REQUEST_INVALID */
export function parseMessage<Value extends object>(shape: Shape<Value>, json: object, ignoresUnknown = false): Value {
  try {
    return messageOfJson(shape, json as JsonObject, ignoresUnknown);
  } catch (cause) {
    throw invalid(cause instanceof Error ? cause.message.slice(0, 300) : 'its JSON is not understood');
  }
}

export function revisionOf(document: object): number {
  return Number((document as { readonly revision?: unknown }).revision ?? 0);
}

function parseId(text: unknown): Uint8Array<ArrayBuffer> | undefined {
  if (text === undefined) return undefined;
  const { key } = parseMessage(kv.RangeRequest, { key: text });
  if (key.length !== requestIdBytes) throw invalid(`requestId must be ${requestIdBytes} bytes in base64`);
  return new Uint8Array(key);
}

export function invalid(problem: string) {
  return kvError('KV_REQUEST_INVALID', { context: { problem } });
}

// Messages as the JSON of Protocol Buffers: bytes in base64, 64-bit numbers as texts, and nothing for empty values.
/** What `JSON.parse` gives for text in braces. */
export interface JsonObject {
  [name: string]: unknown;
}

type Fields = NonNullable<Shape<unknown>['fields']>;

export function jsonOf<Value extends object>({ fields = {} }: Shape<Value>, message: Value): JsonObject {
  const json: JsonObject = {};
  for (const [name, field] of Object.entries(fields)) {
    const content = (message as JsonObject)[name];
    if (field.cases !== undefined) {
      const { case: kind, value } = content as { readonly case: string | undefined; readonly value: unknown };
      const one = kind === undefined ? undefined : field.cases[kind];
      if (one !== undefined) json[kind as string] = jsonOfContent(one, value);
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

/** @throws Error what is wrong with the JSON, for people */
export function messageOfJson<Value extends object>(
  shape: Shape<Value>,
  json: JsonObject,
  ignoresUnknown: boolean,
): Value {
  const { fields = {} } = shape;
  const values: JsonObject = {};
  for (const [written, content] of Object.entries(json)) {
    const [name, field, kind] = placeOf(fields, written) ?? [];
    if (name === undefined || field === undefined) {
      if (ignoresUnknown) continue;
      throw new Error(`there is no field ${written}`);
    }
    if (content === null) continue;
    const read = (item: unknown): unknown => contentOfJson(field, written, item, ignoresUnknown);
    if (field.repeated && !Array.isArray(content)) throw new Error(`${written} must be a list`);
    const value = field.repeated ? (content as readonly unknown[]).map(read) : read(content);
    values[name] = kind === undefined ? value : { case: kind, value };
  }
  return create(shape, values as Partial<Value>);
}

/** A field by its name, which may also be written as the schema has it: `range_end`. */
function placeOf(fields: Fields, written: string): readonly [string, Field<unknown>, kind?: string] | undefined {
  const name = written.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
  for (const [own, field] of Object.entries(fields)) {
    const { cases } = field;
    if (cases === undefined && own === name) return [own, field];
    if (cases !== undefined && Object.hasOwn(cases, name)) return [own, cases[name] as Field<unknown>, name];
  }
  return undefined;
}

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
    if (BigInt(json as string) >= 2n ** 64n || BigInt(json as string) < -(2n ** 63n)) {
      throw new Error(`${name} must have at most 64 bits`);
    }
    return typeof empty === 'bigint' ? BigInt(json as string) : Number(json);
  }
  if (typeof json !== typeof empty) throw new Error(`${name} must be a ${typeof empty}`);
  return json;
}
