// The gRPC statuses of etcd's errors, and the mapping from grp's errors to them.
//
// etcd's clients recognize an error by comparing its text, so a text that etcd also has must match it exactly.
import { GrpError } from '@grp/core';
import { StatusError, status, type GrpcStatus } from '@grp/grpc';

const emptyKey = invalidArgument('etcdserver: key is not provided');
const tooLarge = invalidArgument('etcdserver: request is too large');
const tooManyOps = invalidArgument('etcdserver: too many operations in txn request');
const keyNotFound = invalidArgument('etcdserver: key not found');
const valueGiven = invalidArgument('etcdserver: value is provided');
const leaseGiven = invalidArgument('etcdserver: lease is provided');
const tooManyRequests = { code: status.RESOURCE_EXHAUSTED, details: 'etcdserver: too many requests' };
const timedOut = { code: status.UNAVAILABLE, details: 'etcdserver: request timed out' };

/** The statuses that `EtcdServer` returns directly, without an error from the store. */
export const etcdErrors = {
  tooManyRequests,
  tooLarge,
  emptyKey,
  keyNotFound,
  valueGiven,
  leaseGiven,
  invalidSortOption: invalidArgument('etcdserver: invalid sort option'),
  notLeader: { code: status.FAILED_PRECONDITION, details: 'etcdserver: not leader' },
  badTransferee: { code: status.FAILED_PRECONDITION, details: 'etcdserver: bad leader transferee' },
  transferTimedOut: {
    code: status.UNAVAILABLE,
    details: 'etcdserver: request timed out, leader transfer took too long',
  },
  authNotEnabled: { code: status.FAILED_PRECONDITION, details: 'etcdserver: authentication is not enabled' },
  authFailed: invalidArgument('etcdserver: authentication failed, invalid user ID or password'),
  userEmpty: invalidArgument('etcdserver: user name is empty'),
  invalidToken: { code: status.UNAUTHENTICATED, details: 'etcdserver: invalid auth token' },
  permissionDenied: { code: status.PERMISSION_DENIED, details: 'etcdserver: permission denied' },
  noLeader: { code: status.UNAVAILABLE, details: 'etcdserver: no leader' },
  /**
   * A text that etcd does not have, on purpose. etcd's Go client gives up a watch when it gets `noLeader`, but resumes
   * the watch on the next server after any other text.
   */
  noLeaderHere: { code: status.UNAVAILABLE, details: 'etcdserver: this server has no leader, so ask another one' },
  canceled: { code: status.CANCELLED, details: 'etcdserver: request canceled' },
  compacted: { code: status.OUT_OF_RANGE, details: 'etcdserver: mvcc: required revision has been compacted' },
  missingLeaderKey: { code: status.UNKNOWN, details: '"leader" field must be provided' },
  sessionExpired: { code: status.UNKNOWN, details: 'mutex: session is expired' },
  electionNoLeader: { code: status.UNKNOWN, details: 'election: no leader' },
  electionNotLeader: { code: status.UNKNOWN, details: 'election: not leader' },
} as const satisfies Readonly<Record<string, GrpcStatus>>;

/** etcd's status for each `GrpError` code that has an equivalent. */
const byCode: Readonly<Record<string, GrpcStatus>> = {
  KV_VALUE_TOO_LARGE: tooLarge,
  KV_REQUEST_TOO_LARGE: tooLarge,
  KV_TXN_TOO_LONG: tooManyOps,
  KV_TXN_TOO_DEEP: tooManyOps,
  KV_KEY_TWICE: invalidArgument('etcdserver: duplicate key given in txn request'),
  KV_VALUE_GIVEN: valueGiven,
  KV_LEASE_GIVEN: leaseGiven,
  KV_KEY_NOT_FOUND: keyNotFound,
  KV_COMPACTED: etcdErrors.compacted,
  KV_REVISION_FUTURE: {
    code: status.OUT_OF_RANGE,
    details: 'etcdserver: mvcc: required revision is a future revision',
  },
  KV_FULL: { code: status.RESOURCE_EXHAUSTED, details: 'etcdserver: mvcc: database space exceeded' },
  KV_LEASE_NOT_FOUND: { code: status.NOT_FOUND, details: 'etcdserver: requested lease not found' },
  KV_LEASE_EXISTS: { code: status.FAILED_PRECONDITION, details: 'etcdserver: lease already exists' },
  KV_LEASE_TTL_INVALID: { code: status.OUT_OF_RANGE, details: 'etcdserver: too large lease TTL' },
  KV_LEASES_FULL: tooManyRequests,
  KV_WATCHERS_FULL: tooManyRequests,
  KV_OVERLOADED: tooManyRequests,
  KV_UNAVAILABLE: timedOut,
  KV_CLOSED: { code: status.UNAVAILABLE, details: 'etcdserver: server stopped' },
  RAFT_OVERLOADED: tooManyRequests,
};

/** Converts an error to the status that etcd would return. A `GrpError` without an equivalent keeps its own message. */
export function etcdStatusOf(cause: unknown): GrpcStatus {
  if (cause instanceof StatusError) return cause.status;
  if (!(cause instanceof GrpError)) {
    const isAbort = (cause as Partial<Error> | null | undefined)?.name === 'AbortError';
    return isAbort ? etcdErrors.canceled : { code: status.INTERNAL, details: 'the server failed; its log says why' };
  }
  const { code, context, kind, message } = cause;
  if (code === 'KV_KEY_INVALID') return Number(context['bytes']) === 0 ? emptyKey : tooLarge;
  const known = byCode[code];
  if (known !== undefined) return known;
  if (kind === 'usage') return invalidArgument(message);
  return { code: kind === 'failure' ? status.INTERNAL : status.UNAVAILABLE, details: message };
}

function invalidArgument(details: string): GrpcStatus {
  return { code: status.INVALID_ARGUMENT, details };
}
