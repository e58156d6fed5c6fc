// Converts the server's errors to gRPC statuses, and names the metadata that the chat adds to gRPC calls.
import { GrpError, type ErrorKind } from '@grp/core';
import { mayRetry } from '@grp/core/internal';
import { status, type GrpcStatus } from '@grp/grpc';

/** The names of the trailers that accompany an error: its grp code, and where or when the client should retry. */
export const trailers = {
  code: 'grp-code',
  leader: 'grp-leader',
  retryAfterMs: 'grp-retry-after-ms',
  /** Identifies the chat that this server belongs to. Clients use the same key in a request, for the id they expect. */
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

/** The error codes that have a more specific gRPC status than their kind does. */
const statusOfCode: Readonly<Record<string, number>> = {
  CHAT_LOGIN_REFUSED: status.UNAUTHENTICATED,
  CHAT_NOT_LOGGED_IN: status.UNAUTHENTICATED,
  CHAT_PASSWORD_CHANGED: status.UNAUTHENTICATED,
  CHAT_BUSY: status.RESOURCE_EXHAUSTED,
  // The next two errors have no `retryAfterMs`. With one, the client would retry without showing the user the reason.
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
 * Converts an error to a gRPC status with trailers. Anything other than a `GrpError` becomes CHAT_INTERNAL, and its
 * message is not revealed to the client.
 */
export function grpcError(cause: unknown, leader: string | undefined, storeName = ''): GrpcStatus {
  const known = cause instanceof GrpError ? cause : undefined;
  const code = known === undefined ? status.INTERNAL : statusOf(known);
  const more: Record<string, string> = { [trailers.code]: known?.code ?? 'CHAT_INTERNAL' };
  if (code === status.UNAVAILABLE && leader !== undefined) more[trailers.leader] = leader;
  // Before a client follows a redirect, it must know which chat to expect at the leader's address.
  if (code === status.UNAVAILABLE && storeName !== '') more[trailers.store] = storeName;
  const retryAfterMs = known?.context['retryAfterMs'];
  if (retryAfterMs !== undefined) more[trailers.retryAfterMs] = String(retryAfterMs);
  return { code, details: known?.message ?? 'The server failed to respond; its log says why.', trailers: more };
}

/**
 * The request header in which a front end, such as the web page, names the person it acts for (a `ChatVisitor`). The
 * value is the person's IP address, a space, and the front end's proof.
 */
export const visitorHeader = 'grp-visitor';
