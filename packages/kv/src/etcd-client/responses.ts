// Decodes etcd's responses, and translates its errors into those of this package. Many of etcd's errors share a gRPC
// status code, so they have to be recognized by their text.
import { GrpError } from '@grp/core';
import { certificateProblem, type Setback, decodeShape, message, nested } from '@grp/core/internal';
import type { Shape } from '@grp/core/wire';
import { status, type ClientDuplexStream, type ServiceError } from '@grpc/grpc-js';
import { kvError, type KvErrorCode } from '../errors.ts';
import { ResponseHeader } from '../messages.ts';

/** A bidirectional gRPC stream of encoded messages. */
export type Stream = ClientDuplexStream<Uint8Array, Buffer>;

/** Maps etcd's error texts to the equivalent error codes of this package. */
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
/** etcd returns these errors before it proposes a request to its log, so even a write can safely be retried. */
const notProposed = /^etcdserver: (?:no leader|too many requests|rpc not supported for learner)/;
/** Matches the errors that a new login may fix. */
export const tokenOutdated = /invalid auth token|revision of auth store is old|user name is empty/;

const HeaderOnly = message({ header: nested(1, ResponseHeader) });

/** Decodes only the header, which is field 1 of every etcd response. */
export function decodeHeader(response: Uint8Array) {
  return decodeResponse(HeaderOnly, response).header;
}

/** @throws GrpError KV_UNAVAILABLE if the response cannot be decoded */
export function decodeResponse<Value>(shape: Shape<Value>, response: Uint8Array): Value {
  const value = decodeShape(shape, response);
  if (value === undefined) throw kvError('KV_UNAVAILABLE', { context: { problem: 'the response is not one of etcd' } });
  return value;
}

/** Converts the text of an etcd error to a GrpError. An unknown text becomes KV_REQUEST_INVALID. */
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

/**
 * Whether etcd has denied this user access. Even a status request can be denied: some versions from 3.5.28 on answer it
 * only for the role root.
 */
export function isDenial(cause: unknown): boolean {
  return cause instanceof GrpError && cause.code === 'KV_DENIED';
}

/**
 * Converts a failed attempt to a `Setback`, which tells the failover logic whether the request may have taken effect.
 * @param isSent whether the request was handed to gRPC before the failure
 * @throws GrpError if etcd has refused the request itself, so that trying another server would not help
 */
export function classifyFailure(server: string, cause: unknown, isSent: boolean): Setback {
  const { code, message: text = '', details = text } = (cause ?? {}) as Partial<ServiceError>;
  const reason = code === status.CANCELLED ? 'the server does not respond' : details.replace('etcdserver: ', '');
  const problem = `${reason} (${server})`;
  if (notProposed.test(details)) {
    return { type: 'setback', outcome: 'unreached', problem, noQuorum: /no leader/.test(details) };
  }
  const isRefusal = code === status.INVALID_ARGUMENT || codes.some(([known]) => known.test(details));
  if (isRefusal) throw refusalOf(details);
  const certificate = certificateProblem(details);
  return {
    type: 'setback',
    outcome: isSent && certificate === undefined ? 'unknown' : 'unreached',
    problem,
    certificate,
  };
}
