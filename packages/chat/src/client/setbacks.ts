// Decides what a gRPC error means for the chat client. It is a `Setback` if another server or a later attempt may
// succeed, and otherwise a final `GrpError`. A setback's `outcome` says what became of the request:
// - `unreached`: the server did not get it.
// - `refused`: the server responded with an error. After some errors, such as RAFT_OUTCOME_UNKNOWN, a write may still
//   take effect. Its request id makes the retry safe.
// - `unknown`: the server may have executed it.
import { GrpError, type ErrorKind } from '@grp/core';
import { certificateProblem, otherStoreProblem, type Setback } from '@grp/core/internal';
import { status, type ServiceError } from '@grpc/grpc-js';
import { knownError, specialHint } from '../errors.ts';
import { trailers } from '../server/status.ts';

/** Whether the error carries one of our error codes. If not, it comes from gRPC itself or from a proxy. */
export function isFromServer(error: ServiceError): boolean {
  return trailerOf(error, trailers.code) !== undefined;
}

/** Converts a gRPC error: into a setback if another server may succeed, otherwise into an error for the caller. */
export function setbackOrError(error: ServiceError, server: string): Setback | GrpError {
  const code = trailerOf(error, trailers.code);
  const problem = `${server}: ${error.details.replaceAll(/\s+/g, ' ').trim()}`;
  const retryAfterMs = trailerOf(error, trailers.retryAfterMs);
  if (code === undefined && isLostConnection(error)) {
    const certificate = certificateProblem(problem);
    if (certificate !== undefined) return { type: 'setback', outcome: 'unreached', problem, certificate };
    // Any other failure of OpenSSL, such as a server without TLS, would recur too.
    const isLasting = problem.includes('SSL routines');
    return { type: 'setback', outcome: 'unknown', problem, isLasting };
  }
  if (code === 'CHAT_OTHER_STORE') return { type: 'setback', outcome: 'unreached', problem: otherStoreProblem(server) };
  if (error.code === status.UNIMPLEMENTED) {
    return { type: 'setback', outcome: 'refused', problem: `${server} does not know this request` };
  }
  if (retryable.includes(error.code)) {
    const noQuorum = noQuorumCodes.includes(code ?? '');
    return { type: 'setback', outcome: 'refused', problem, leader: trailerOf(error, trailers.leader), noQuorum };
  }
  if (code === 'CHAT_BUSY' || retryAfterMs !== undefined) {
    // Pause as long as the server asks, up to 10 s, or for 1 s if it gives no usable number.
    const pauseMs = Math.min(Number(retryAfterMs ?? 1_000) || 1_000, 10_000);
    return { type: 'setback', outcome: 'refused', problem, retryAfterMs: pauseMs };
  }

  // The error is final. gRPC does not carry its kind and hint, so look them up by its code.
  const known = knownError(code ?? '');
  return new GrpError({
    code: code ?? 'CHAT_INTERNAL',
    kind: known?.kind ?? kindOfStatus[error.code] ?? 'failure',
    message: error.details,
    hint: specialHint(code ?? '', error.details) ?? known?.hint,
  });
}

/** Whether other requests to this server would fail too, because it did not respond or has named a leader. */
export function affectsAllRequests({ outcome, leader }: Setback): boolean {
  return outcome !== 'refused' || leader !== undefined;
}

export function trailerOf(error: ServiceError, trailer: string): string | undefined {
  const [value] = error.metadata?.get(trailer) ?? [];
  return value === undefined ? undefined : String(value);
}

const retryable = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.CANCELLED, status.ABORTED, status.UNKNOWN];

/**
 * Whether an error without one of our codes means that the connection or the stream was lost. A server may reset
 * either, for example when it ends many requests after a pause.
 */
function isLostConnection({ code, details }: ServiceError): boolean {
  return retryable.includes(code) || /^(?:Received RST_STREAM|Bandwidth exhausted)/.test(details);
}

/** The error codes of a server that is running but cannot reach a majority. */
const noQuorumCodes = ['RAFT_NO_LEADER', 'CHAT_RECOVERING'];

/** The error kinds for codes that this client does not know. */
const kindOfStatus: Readonly<Partial<Record<status, ErrorKind>>> = {
  [status.INVALID_ARGUMENT]: 'usage',
  [status.NOT_FOUND]: 'not-found',
  [status.PERMISSION_DENIED]: 'denied',
  [status.UNAUTHENTICATED]: 'denied',
  [status.ALREADY_EXISTS]: 'conflict',
};
