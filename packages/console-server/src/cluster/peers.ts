// What the console knows about other nodes ("peers"), and how it proves itself to them.
//
// - Addresses: the port on which a peer answers requests (peer-channel.ts), and where its HTTP API is expected. A node's
//   ports normally lie at fixed offsets from its base port, so the HTTP port can be derived from any other port if the
//   peer has not announced it.
// - Proofs: the "token" is the secret that protects the HTTP API. A member can announce any address, so sending it the
//   token could hand the token to an attacker. A node sends a "proof" instead, which is an HMAC of the request and the
//   time, keyed with the token.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { formatAddress, type Address } from '@grp/core';
import { parseAddress, tryParseAddress, checkValue, is, secret } from '@grp/core/internal';
import type { ClusterMember } from '@grp/host';
import { portOfRole } from '@grp/host/api';
import { httpOffset, raftPort, type Peer } from '@grp/host/internal';
import type { HostedGroup, ServerAddresses } from '@grp/host/internal/raft';

/** Another node, and the expected address of its HTTP API. */
export interface PeerAddress {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  /** The address under which this node knows the peer, such as its SWIM or Raft address. The peer channel uses it. */
  readonly address: Address;
}

/** Returns the address of a SWIM member. Its HTTP port is the one in its tag `ports`, or else the default one. */
export function peerOfMember({ name, address, tags }: Pick<ClusterMember, 'name' | 'address' | 'tags'>): PeerAddress {
  const { host, port } = parseAddress(address);
  return { name, host, port: portOfRole(tags['ports'], 'http') ?? port + httpOffset, address };
}

/**
 * Returns the address of a Raft server's node, which is needed if SWIM does not list the node. Its HTTP port is the one
 * that it has reported, or else the default one. Returns undefined if the server's address is invalid.
 */
export function peerOfServer({
  node,
  peer,
  http,
}: Pick<ServerAddresses, 'node' | 'peer' | 'http'>): PeerAddress | undefined {
  const raftAddress = tryParseAddress(peer);
  const port = tryParseAddress(http ?? '')?.port;
  if (raftAddress === undefined) return undefined;
  return {
    name: node,
    host: raftAddress.host,
    port: port ?? raftAddress.port - raftPort.offset + httpOffset,
    address: peer as Address,
  };
}

/** Returns the addresses of the nodes that run the other servers of a Raft group. */
export function peersOfGroup(group: HostedGroup): readonly PeerAddress[] {
  return group.servers().flatMap((server) => {
    return server.id === group.raft.status().id ? [] : (peerOfServer(server) ?? []);
  });
}

/**
 * Returns the address of a node that is known only by the port of one of its roles (the services that it runs).
 * `offset` is that port's distance from the base port. For example, Raft has the offset 4 and HTTP has 7, so the Raft
 * port 7950 implies the HTTP port 7953.
 */
export function peerOfRole({ name, address }: Peer, offset: number): PeerAddress {
  const { host, port } = parseAddress(address);
  return { name, host, port: port - offset + httpOffset, address };
}

/** Returns the URL of a peer's HTTP API, or undefined if the port is out of range. */
export function urlOf({ host, port }: Omit<PeerAddress, 'address'>, scheme: 'http' | 'https'): string | undefined {
  return port > 0 && port <= 65_535 ? `${scheme}://${formatAddress(host, port)}` : undefined;
}

/** The request for which a proof is valid. See {@link provePeer}. */
export interface PeerRequest {
  readonly method: string;
  /** The path, including the query string. */
  readonly path: string;
  /** The name of the receiving node. Other nodes refuse the proof. */
  readonly node: string;
}

/** The authentication scheme of a proof. The whole header is `grp-peer TIME.HMAC`. */
const scheme = 'grp-peer';
/**
 * How far the time in a proof may be from the receiver's clock. An eavesdropper can replay the request for this long,
 * but can read the original response anyway.
 */
const validMs = 300_000;

/**
 * Returns an `authorization` header for a request to a node of the cluster. The header proves that the sender knows the
 * token without revealing it, so it is safe to send to an address that a member has announced. It is valid only for
 * this request, and for five minutes. Only some of the console's read-only routes accept it.
 * @param theirMs the current time by the receiving node's clock, in Unix ms
 */
export function provePeer(token: string, request: PeerRequest, theirMs: number): string {
  checkValue('provePeer', 'token', token, secret(is.string));
  checkValue('provePeer', 'request', request, is.recordOf(is.anything));
  checkValue('provePeer', 'theirMs', theirMs, is.number());
  const time = String(Math.round(theirMs));
  return `${scheme} ${time}.${digest(token, request, time).toString('base64url')}`;
}

/** Whether `header` is an unexpired proof for this request, made with `token`. */
export function isProvenPeer(
  header: string | undefined,
  token: string | undefined,
  request: PeerRequest,
  nowMs: number,
): boolean {
  // 43 characters of base64url are the 32 bytes of the HMAC. `timingSafeEqual` would throw for any other length.
  const [, time, proof] = /^grp-peer (\d{1,16})\.([\w-]{43})$/.exec(header ?? '') ?? [];
  if (token === undefined || time === undefined || proof === undefined) return false;
  if (Math.abs(Number(time) - nowMs) > validMs) return false;
  return timingSafeEqual(Buffer.from(proof, 'base64url'), digest(token, request, time));
}

function digest(token: string, { method, path, node }: PeerRequest, time: string): Buffer {
  // Encode the parts as JSON, so that two different requests never give the same input.
  return createHmac('sha256', token)
    .update(JSON.stringify([scheme, method, path, node, time]))
    .digest();
}
