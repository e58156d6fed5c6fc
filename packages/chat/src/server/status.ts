import { GrpError, type ErrorKind } from '@grp/core';
import { mayRetry } from '@grp/core/edge';
import { status, type GrpcStatus } from '@grp/grpc';

/** Trailers with more information than the status. */
export const trailers = {
  code: 'grp-code',
  leader: 'grp-leader',
  retryAfterMs: 'grp-retry-after-ms',
  /** Also the metadata of a request, with the id that the client expects. */
  store: 'grp-store',
} as const;

const statusOfKind: Readonly<Record<ErrorKind, number>> = {
  failure: status.INTERNAL,
  usage: status.INVALID_ARGUMENT,
  'not-found': status.NOT_FOUND,
  denied: status.PERMISSION_DENIED,
  unreachable: status.DEADLINE_EXCEEDED,
  conflict: status.ALREADY_EXISTS,
  'no-quorum': status.UNAVAILABLE,
  violated: status.INTERNAL,
};

/** Codes with a more exact gRPC status than that of their kind. */
const statusOfCode: Readonly<Record<string, number>> = {
  CHAT_LOGIN_REFUSED: status.UNAUTHENTICATED,
  CHAT_NOT_LOGGED_IN: status.UNAUTHENTICATED,
  CHAT_PASSWORD_CHANGED: status.UNAUTHENTICATED,
  CHAT_BUSY: status.RESOURCE_EXHAUSTED,
  // Without a retry time. Otherwise, a client would try again automatically, and the user would not learn the reason.
  CHAT_TOO_MANY_GUESSES: status.RESOURCE_EXHAUSTED,
  CHAT_TOO_MANY_ACCOUNTS: status.RESOURCE_EXHAUSTED,
  CHAT_FULL: status.RESOURCE_EXHAUSTED,
  RAFT_OVERLOADED: status.RESOURCE_EXHAUSTED,
};

function statusOf(error: GrpError): number {
  const usual = mayRetry(error, { canFailOver: true }) ? status.UNAVAILABLE : statusOfKind[error.kind];
  return statusOfCode[error.code] ?? usual;
}

/**
 * Converts an error for gRPC: the status, the code, and where or when to try again. Other errors are not sent to
 * clients.
 */
export function grpcError(cause: unknown, leader: string | undefined, storeName = ''): GrpcStatus {
  const known = cause instanceof GrpError ? cause : undefined;
  const code = known === undefined ? status.INTERNAL : statusOf(known);
  const more: Record<string, string> = { [trailers.code]: known?.code ?? 'CHAT_INTERNAL' };
  if (code === status.UNAVAILABLE && leader !== undefined) more[trailers.leader] = leader;
  // A client must know the store before it follows to the leader.
  if (code === status.UNAVAILABLE && storeName !== '') more[trailers.store] = storeName;
  const retryAfterMs = known?.context['retryAfterMs'];
  if (retryAfterMs !== undefined) more[trailers.retryAfterMs] = String(retryAfterMs);
  return { code, details: known?.message ?? 'The server failed to respond; its log says why.', trailers: more };
}

/** The metadata of a request with the address of a `ChatVisitor`, a space, and its proof. */
export const visitorHeader = 'grp-visitor';
