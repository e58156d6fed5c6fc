// What the responses and the errors of etcd mean. etcd tells its errors apart only by their texts.
import { GrpError, type Setback } from '@grp/core';
import { decodeShape, message, nested, type Shape } from '@grp/core/wire';
import { status, type ClientDuplexStream, type ServiceError } from '@grpc/grpc-js';
import { kvError, type KvErrorCode } from '../errors.ts';
import { ResponseHeader } from '../messages.ts';

/** A call of gRPC with messages in both directions. */
export type Stream = ClientDuplexStream<Uint8Array, Buffer>;

/** The errors of this package that mean the same as those of etcd, by a part of etcd's text. */
const codes: readonly (readonly [text: RegExp, code: KvErrorCode])[] = [
  [/key is not provided/, 'KV_KEY_INVALID'],
  [/request is too large|message larger than max/, 'KV_REQUEST_TOO_LARGE'],
  [/^The response would have more than/, 'KV_ANSWER_TOO_LARGE'],
  [/too many operations/, 'KV_TXN_TOO_LONG'],
  [/duplicate key/, 'KV_KEY_TWICE'],
  [/value is provided/, 'KV_VALUE_GIVEN'],
  [/lease is provided/, 'KV_LEASE_GIVEN'],
  [/key not found/, 'KV_KEY_NOT_FOUND'],
  [/has been compacted/, 'KV_COMPACTED'],
  [/future revision/, 'KV_REVISION_FUTURE'],
  [/database space exceeded/, 'KV_FULL'],
  [/lease not found/, 'KV_LEASE_NOT_FOUND'],
  [/lease already exists/, 'KV_LEASE_EXISTS'],
  [/too large lease TTL/, 'KV_LEASE_TTL_INVALID'],
  [/permission denied|authentication failed|user name is empty|invalid auth token/, 'KV_DENIED'],
];
const fullHint = 'Compact and defragment it, and then run: etcdctl alarm disarm';
/** etcd says these before it proposes a request. */
const notBegun = /^etcdserver: (?:no leader|too many requests|rpc not supported for learner)/;
export const tokenOutdated = /invalid auth token|revision of auth store is old|user name is empty/;

const Headed = message({ header: nested(1, ResponseHeader) });

/** The header of a response. */
export function decodeHeader(response: Uint8Array) {
  return decodeResponse(Headed, response).header;
}

/** @throws GrpError KV_UNAVAILABLE */
export function decodeResponse<Value>(shape: Shape<Value>, response: Uint8Array): Value {
  const value = decodeShape(shape, response);
  if (value === undefined) throw kvError('KV_UNAVAILABLE', { context: { problem: 'the response is not one of etcd' } });
  return value;
}

/** Converts the text with which etcd refuses a request. */
export function refusalOf(details: string): GrpError {
  const [, code = 'KV_REQUEST_INVALID'] = codes.find(([text]) => text.test(details)) ?? [];
  const { kind, hint } = kvError(code, code === 'KV_FULL' ? { hint: fullHint } : {});
  return new GrpError({
    code,
    kind,
    hint,
    message: `etcd refuses the request: ${details.replace('etcdserver: ', '')}.`,
  });
}

/** Whether etcd has refused a request to this user. Some versions from 3.5.28 on report their status only to the role root. */
export function isDenial(cause: unknown): boolean {
  return cause instanceof GrpError && cause.code === 'KV_DENIED';
}

/** @throws GrpError what no other server would do better */
export function classifyFailure(server: string, cause: unknown, isSent: boolean): Setback {
  const { code, message: text = '', details = text } = (cause ?? {}) as Partial<ServiceError>;
  const reason = code === status.CANCELLED ? 'the server does not respond' : details.replace('etcdserver: ', '');
  const problem = `${reason} (${server})`;
  if (notBegun.test(details)) {
    return { type: 'setback', outcome: 'unreached', problem, noQuorum: /no leader/.test(details) };
  }
  const isRefusal = code === status.INVALID_ARGUMENT || codes.some(([known]) => known.test(details));
  if (isRefusal) throw refusalOf(details);
  return {
    type: 'setback',
    outcome: isSent ? 'unknown' : 'unreached',
    problem,
    isLasting: /certificate/i.test(details),
  };
}
