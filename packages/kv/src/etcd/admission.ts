// Which token may make which call of etcd's API.
import { hash, timingSafeEqual } from 'node:crypto';
import type { ClientListener, TokenCheck, TokenRefusal, TokenRight } from '@grp/core/edge';
import { StatusError, type GrpcStatus } from '@grp/grpc';
import { etcdErrors } from './errors.ts';

/** A call in gRPC or as JSON. */
export interface Asking {
  readonly path: string;
  readonly metadata: ReadonlyMap<string, string>;
  /** The client's IP address. */
  readonly peer: string;
}

/** What checks tokens, and records refusals. */
export type Gate = Pick<ClientListener<never>, 'tokens' | 'refused'>;

/** The methods that need less than the right `all`. Null: no token, as in etcd 3.5.17. */
const rights = new Map<string, TokenRight | null>([
  ['/etcdserverpb.Auth/Authenticate', null],
  ['/etcdserverpb.Auth/AuthStatus', null],
  // Patroni lists the members before it logs in.
  ['/etcdserverpb.Cluster/MemberList', null],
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
]);

const statuses: Readonly<Record<TokenRefusal, GrpcStatus>> = {
  'no-token': etcdErrors.userEmpty,
  'wrong-token': etcdErrors.invalidToken,
  right: etcdErrors.permissionDenied,
};

/** Whether a method needs no token. */
export function isOpen(path: string): boolean {
  return rights.get(path) === null;
}

/** Records the refusal of a call and returns its error. Undefined: its token is enough now. */
export function refusalOf({ tokens, refused }: Gate, call: Asking): StatusError | undefined {
  if (!tokens.isNeeded) return undefined;
  const { path, metadata } = call;
  const right = rights.get(path);
  // Clients send what `Authenticate` has given them.
  const sent = metadata.get('token') ?? metadata.get('authorization')?.replace(/^Bearer +/i, '');
  const refusal = right === null ? undefined : tokens.refusalOf(sent, right ?? 'all');
  if (refusal === undefined) return undefined;
  refused(call.peer, refusal, refusal === 'right' ? `${path} with the token ${tokens.nameOf(sent)}` : path);
  return new StatusError(statuses[refusal]);
}

/** The gate of a server without a node: one token with all rights. @param token is asked for each call */
export function gateOf(token: () => string | undefined): Gate {
  const tokens: TokenCheck = {
    get isNeeded() {
      return token() !== undefined;
    },
    refusalOf(sent) {
      const expected = token();
      if (expected === undefined) return undefined;
      if (sent === undefined) return 'no-token';
      // Digests have the same length, so that the time of the comparison does not depend on the sent text.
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
