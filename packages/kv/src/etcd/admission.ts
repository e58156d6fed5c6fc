// Authorization for etcd's API: decides whether the token sent with a call allows that call. server.ts asks before it
// serves a call, and again for all open calls when a token is withdrawn.
//
// The tokens are those of the node, and each has one of the rights `metrics`, `read`, `write` and `all`.
import { hash, timingSafeEqual } from 'node:crypto';
import type { ClientListener, TokenCheck, TokenRefusal, TokenRight } from '@grp/core';
import { StatusError, type GrpcStatus } from '@grp/grpc';
import { etcdErrors } from './errors.ts';

/** An incoming call, made over gRPC or through the JSON gateway. */
export interface Asking {
  readonly path: string;
  readonly metadata: ReadonlyMap<string, string>;
  /** The client's IP address. */
  readonly peer: string;
  /** Whether the client has proved that it has the cluster key, which gives it all rights. */
  readonly isKeyHolder: boolean;
}

/** Checks tokens and records refused calls. This is the node's listener, or the result of `gateOf`. */
export type Gate = Pick<ClientListener<never>, 'tokens' | 'refused'> & {
  /** True if the node needs credentials, but has no tokens with which a client could log in. */
  readonly isOnlyForKeyHolders?: boolean;
};

const memberList = '/etcdserverpb.Cluster/MemberList';

/**
 * The right that each method requires. A method that is not listed requires `all`. Null means that the method needs no
 * token, as in etcd 3.5.17.
 */
const rights = new Map<string, TokenRight | null>([
  ['/etcdserverpb.Auth/Authenticate', null],
  ['/etcdserverpb.Auth/AuthStatus', null],
  // Patroni lists the members before it logs in.
  [memberList, null],
  ['/grpc.health.v1.Health/Check', null],
  ['/grpc.health.v1.Health/List', null],
  ['/grpc.health.v1.Health/Watch', null],
  ['/etcdserverpb.Maintenance/Status', 'metrics'],
  ['/etcdserverpb.Maintenance/Alarm', 'metrics'],
  ['/etcdserverpb.Maintenance/HashKV', 'read'],
  ['/etcdserverpb.KV/Range', 'read'],
  ['/etcdserverpb.Watch/Watch', 'read'],
  ['/etcdserverpb.Lease/LeaseTimeToLive', 'read'],
  ['/etcdserverpb.Lease/LeaseLeases', 'read'],
  ['/v3electionpb.Election/Leader', 'read'],
  ['/v3electionpb.Election/Observe', 'read'],
  ['/etcdserverpb.KV/Put', 'write'],
  ['/etcdserverpb.KV/DeleteRange', 'write'],
  ['/etcdserverpb.KV/Txn', 'write'],
  ['/etcdserverpb.KV/Compact', 'write'],
  ['/etcdserverpb.Lease/LeaseGrant', 'write'],
  ['/etcdserverpb.Lease/LeaseRevoke', 'write'],
  ['/etcdserverpb.Lease/LeaseKeepAlive', 'write'],
  ['/v3lockpb.Lock/Lock', 'write'],
  ['/v3lockpb.Lock/Unlock', 'write'],
  ['/v3electionpb.Election/Campaign', 'write'],
  ['/v3electionpb.Election/Proclaim', 'write'],
  ['/v3electionpb.Election/Resign', 'write'],
]);

/** The status that the client gets for each kind of refusal. */
const statuses: Readonly<Record<TokenRefusal, GrpcStatus>> = {
  'no-token': etcdErrors.userEmpty,
  'wrong-token': etcdErrors.invalidToken,
  right: etcdErrors.permissionDenied,
};

/** Whether a method needs no token. */
export function isOpen(gate: Gate, path: string): boolean {
  return rightOf(gate, path) === null;
}

function rightOf({ isOnlyForKeyHolders = false }: Gate, path: string): TokenRight | null | undefined {
  // Without tokens, no client is about to log in.
  return path === memberList && isOnlyForKeyHolders ? 'metrics' : rights.get(path);
}

/** Returns undefined if the call is allowed. Otherwise, records the refusal and returns the error for the client. */
export function refusalOf(gate: Gate, call: Asking): StatusError | undefined {
  const { tokens, refused } = gate;
  if (!tokens.isNeeded || call.isKeyHolder) return undefined;
  const { path, metadata } = call;
  const right = rightOf(gate, path);
  // Clients send the token that `Authenticate` returned, in either of these two headers.
  const sent = metadata.get('token') ?? metadata.get('authorization')?.replace(/^Bearer +/i, '');
  const refusal = right === null ? undefined : tokens.refusalOf(sent, right ?? 'all');
  if (refusal === undefined) return undefined;
  refused(call.peer, refusal, refusal === 'right' ? `${path} with the token ${tokens.nameOf(sent)}` : path);
  return new StatusError(statuses[refusal]);
}

/**
 * Creates the gate for a server that runs without a node. It knows a single token, which has all rights.
 * @param token called for each check. If it returns undefined, no token is needed.
 */
export function gateOf(token: () => string | undefined): Gate {
  const tokens: TokenCheck = {
    get isNeeded() {
      return token() !== undefined;
    },
    refusalOf(sent) {
      const expected = token();
      if (expected === undefined) return undefined;
      if (sent === undefined) return 'no-token';
      // Compare digests, which have the same length, so that the time taken reveals nothing about the expected token.
      return timingSafeEqual(digest(sent), digest(expected)) ? undefined : 'wrong-token';
    },
    nameOf: () => undefined,
    onWithdrawn: () => () => {},
  };
  return { tokens, refused: () => {} };
}

function digest(text: string): Buffer {
  return hash('sha256', text, 'buffer');
}
