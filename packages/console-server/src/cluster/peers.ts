import { createHmac, timingSafeEqual } from 'node:crypto';
import type { Agent, ClientRequest, IncomingMessage } from 'node:http';
import {
  defined,
  formatAddress,
  parseAddress,
  parseRecord,
  tryParseAddress,
  type Address,
  type Cancel,
} from '@grp/core';
import { checkValue, is, secret } from '@grp/core/edge';
import type { ClusterMember } from '@grp/host';
import { httpModule, portOfRole, readWhole } from '@grp/host/api';
import { httpOffset, raftPort, type Peer } from '@grp/host/internal';
import type { HostedGroup, ServerAddresses } from '@grp/host/raft';

/** Another node, and the expected address of its HTTP API. */
export interface PeerAddress {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  /** The address of the role by which this node knows it. */
  readonly address: Address;
}

/** The HTTP address of a member: the port from its tag, otherwise base port + 7. */
export function peerOfMember({ name, address, tags }: Pick<ClusterMember, 'name' | 'address' | 'tags'>): PeerAddress {
  const { host, port } = parseAddress(address);
  return { name, host, port: portOfRole(tags['ports'], 'http') ?? port + httpOffset, address };
}

/** The same for a server of a Raft group, for nodes without swim: the port that it has reported, or else the usual one. */
export function peerOfServer({
  node,
  peer,
  http,
}: Pick<ServerAddresses, 'node' | 'peer' | 'http'>): PeerAddress | undefined {
  const own = tryParseAddress(peer);
  const port = tryParseAddress(http ?? '')?.port;
  if (own === undefined) return undefined;
  return {
    name: node,
    host: own.host,
    port: port ?? own.port - raftPort.offset + httpOffset,
    address: peer as Address,
  };
}

/** The other servers of a group, by the names of their nodes. */
export function peersOfGroup(group: HostedGroup): readonly PeerAddress[] {
  return group.servers().flatMap((server) => {
    return server.id === group.raft.status().id ? [] : (peerOfServer(server) ?? []);
  });
}

/** The same for a node that a role knows at its port with this offset. */
export function peerOfRole({ name, address }: Peer, offset: number): PeerAddress {
  const { host, port } = parseAddress(address);
  return { name, host, port: port - offset + httpOffset, address };
}

/** The URL of an address; undefined if the port is invalid. */
export function urlOf({ host, port }: Omit<PeerAddress, 'address'>, scheme: 'http' | 'https'): string | undefined {
  return port > 0 && port <= 65_535 ? `${scheme}://${formatAddress(host, port)}` : undefined;
}

/** One request from one node to another. */
export interface PeerRequest {
  readonly method: string;
  /** With the query. */
  readonly path: string;
  /** The name of the receiving node. Other nodes refuse the proof. */
  readonly node: string;
}

const scheme = 'grp-peer';
/**
 * How long a proof is valid. Somebody who reads it on the network can repeat the request for this time, but also sees
 * the response anyway.
 */
const validMs = 300_000;

/**
 * The header `authorization` for a request to another node of the cluster. It proves that this node has the common
 * token without sending it, because a member can announce any address.
 * @param theirMs the time of the receiving node's clock
 */
export function provePeer(token: string, request: PeerRequest, theirMs: number): string {
  checkValue('provePeer', 'token', token, secret(is.string));
  checkValue('provePeer', 'request', request, is.recordOf(is.anything));
  checkValue('provePeer', 'theirMs', theirMs, is.number());
  const time = String(Math.round(theirMs));
  return `${scheme} ${time}.${digest(token, request, time).toString('base64url')}`;
}

/** Whether the header proves that its sender has the token. */
export function isProvenPeer(
  header: string | undefined,
  token: string | undefined,
  request: PeerRequest,
  nowMs: number,
): boolean {
  const [, time, proof] = /^grp-peer (\d{1,16})\.([\w-]{43})$/.exec(header ?? '') ?? [];
  if (token === undefined || time === undefined || proof === undefined) return false;
  if (Math.abs(Number(time) - nowMs) > validMs) return false;
  return timingSafeEqual(Buffer.from(proof, 'base64url'), digest(token, request, time));
}

function digest(token: string, { method, path, node }: PeerRequest, time: string): Buffer {
  // As JSON, so that different parts never give the same text.
  return createHmac('sha256', token)
    .update(JSON.stringify([scheme, method, path, node, time]))
    .digest();
}

/** The response of another node. */
export type PeerResponse =
  | { readonly reach: 'ok'; readonly document: Readonly<Record<string, unknown>> }
  /**
   * `silent`: no response in time. `refused`: the connection was refused. `denied`: it has another token. `unseen`:
   * its process runs, but reports nothing.
   */
  | {
      readonly reach: 'silent' | 'refused' | 'denied' | 'unseen' | 'failed';
      readonly reason: string;
      /** The HTTP status of a response that was no document. */
      readonly status?: number;
    };

/** The node that was asked no longer runs at this address. */
export const otherNode: PeerResponse = { reach: 'refused', reason: 'another node has its address' };

export interface AskOptions {
  readonly url: string;
  /** The token that both nodes have, and how to prove it. Undefined if there is no token. */
  readonly credentials: Credentials | undefined;
  readonly timeoutMs: number;
}

export interface Credentials {
  readonly token: string;
  /** Whether the token itself can be sent to this node. Otherwise, only a proof for the node with this name is sent. */
  readonly sendsToken: boolean;
  readonly node: string;
}

/** Sends a request to one node. Never rejects. */
export type AskPeer = (path: string, options: AskOptions) => Promise<PeerResponse>;

export const responseBytesMax = 2 * 1_048_576;
/** A proof is valid if the clocks differ by less than this. */
const clockMsMax = 60_000;

/** The CA that this node trusts, and its own certificate for nodes that require one. */
export interface PeerTls {
  readonly ca?: Buffer;
  readonly cert?: Buffer;
  readonly key?: Buffer;
}

/** Sends requests over HTTP. Connections stay open until `close`. */
export function peerClient(tls: PeerTls): { readonly ask: AskPeer; readonly close: () => void } {
  const kept = { keepAlive: true, maxSockets: 2, timeout: 5_000 } as const;
  const plain = new (httpModule('http:').Agent)(kept);
  const sealed = new (httpModule('https:').Agent)({ ...kept, ...tls });
  return {
    ask: (path, options) => askInTime(path, options, options.url.startsWith('https:') ? sealed : plain),
    close() {
      plain.destroy();
      sealed.destroy();
    },
  };
}

/**
 * A proof contains a time. If the other node refuses it because the clocks differ, a new proof with the other node's
 * time is sent.
 */
async function askInTime(path: string, options: AskOptions, agent: Agent): Promise<PeerResponse> {
  const startedAt = performance.now();
  const { theirMs, ...response } = await ask(path, options, agent, Date.now());
  const isClock = theirMs !== undefined && Math.abs(theirMs - Date.now()) > clockMsMax;
  if (response.reach !== 'denied' || !isClock || options.credentials?.sendsToken !== false) return response;
  const timeoutMs = Math.max(1, options.timeoutMs - (performance.now() - startedAt));
  const { theirMs: _, ...second } = await ask(path, { ...options, timeoutMs }, agent, theirMs);
  return second;
}

/** The header with which this node authenticates itself. */
function authorization(credentials: Credentials | undefined, path: string, theirMs: number): string | undefined {
  if (credentials === undefined) return undefined;
  const { token, sendsToken, node } = credentials;
  return sendsToken ? `Bearer ${token}` : provePeer(token, { method: 'GET', path, node }, theirMs);
}

/** The time of the other node, in whole seconds; undefined if the response does not contain it. */
function parseClock({ headers }: IncomingMessage): number | undefined {
  const date = Date.parse(headers.date ?? '');
  return Number.isNaN(date) ? undefined : date;
}

type TimedResponse = PeerResponse & { readonly theirMs?: number | undefined };

async function ask(
  path: string,
  { url, credentials, timeoutMs }: AskOptions,
  agent: Agent,
  theirMs: number,
): Promise<TimedResponse> {
  const shown = authorization(credentials, path, theirMs);
  const headers = { accept: 'application/json', ...defined({ authorization: shown }) };
  const late = new AbortController();
  // A busy process must first read a response that has already arrived.
  const timer = setTimeout(() => setImmediate(() => late.abort()), timeoutMs);
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const asked = httpModule(url).request(new URL(path, url), { headers, agent, signal: late.signal }, resolve);
      asked.on('error', reject);
      asked.end();
    });
    const body = await readWhole(response, responseBytesMax);
    if (body === undefined) return { reach: 'failed', reason: 'too long a response' };
    return { ...decodeResponse(response.statusCode ?? 0, body.toString('utf8')), theirMs: parseClock(response) };
  } catch (cause) {
    return failure(cause as Error, late.signal.aborted);
  } finally {
    clearTimeout(timer);
  }
}

export function decodeResponse(status: number, text: string): PeerResponse {
  if (status === 401 || status === 403) return { reach: 'denied', reason: 'it wants another token' };
  if (status === 421) return otherNode;
  const document = status === 200 ? parseRecord(text) : undefined;
  return document === undefined
    ? { reach: 'failed', reason: `it responded with status ${status}`, status }
    : { reach: 'ok', document };
}

function failure(cause: Error, isLate: boolean): PeerResponse {
  if (isLate) return { reach: 'silent', reason: 'no response in time' };
  const { code } = cause as NodeJS.ErrnoException;
  if (code === 'ECONNREFUSED' || code === 'ECONNRESET' || code === 'EPIPE') {
    return { reach: 'refused', reason: 'its port is closed' };
  }
  return { reach: 'failed', reason: code ?? cause.message };
}

export interface PeerStream {
  readonly opened: () => void;
  /** The JSON text of one event. */
  readonly event: (json: string) => void;
  /** Called once at the end, but not after a cancel. */
  readonly closed: () => void;
}

/** Receives the events of one node until its stream ends or is cancelled. Never throws. */
export type ListenToPeer = (
  target: { readonly url: string; readonly credentials: Credentials | undefined },
  stream: PeerStream,
) => Cancel;

// Nodes send a comment every few seconds. If there is nothing for this time, the node or the connection has failed.
export const silentMs = 60_000;
const lineMax = 262_144;

/** Returns a function that takes the pieces of an event stream. It returns false if a line is too long. */
export function eventReader(onEvent: (json: string) => void): (piece: string) => boolean {
  let rest = '';
  return (piece) => {
    const lines = (rest + piece).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > lineMax) return false;
    for (const line of lines) if (line.startsWith('data: ')) onEvent(line.slice('data: '.length));
    return true;
  };
}

/** Receives events over HTTP, and connects with these certificates. */
export function peerListener(tls: PeerTls): ListenToPeer {
  return ({ url, credentials }, stream) => {
    // Nodes accept a proof only for the routes below `/v1/cluster/self`.
    const path = credentials?.sendsToken === false ? '/v1/cluster/self/events' : '/v1/events';
    let isOver = false;
    let asked: ClientRequest | undefined;
    const end = (): void => {
      if (isOver) return;
      isOver = true;
      asked?.destroy();
      stream.closed();
    };
    const read = (response: IncomingMessage): void => {
      stream.opened();
      const take = eventReader((json) => (isOver ? undefined : stream.event(json)));
      response.setEncoding('utf8');
      response.on('data', (piece: string) => take(piece) || end());
      response.on('close', end);
      response.on('error', end);
    };
    const open = (theirMs: number, isFirst: boolean): void => {
      const shown = authorization(credentials, path, theirMs);
      const headers = { accept: 'text/event-stream', ...defined({ authorization: shown }) };
      asked = httpModule(url).request(new URL(path, url), { headers, agent: false, timeout: silentMs, ...tls });
      asked.on('response', (response) => {
        if (response.statusCode === 200) return read(response);
        const date = parseClock(response);
        if (!isFirst || credentials?.sendsToken !== false || date === undefined) return end();
        response.resume();
        open(date, false); // again with the other node's time, because the clocks may differ
      });
      asked.on('timeout', end);
      asked.on('error', end);
      asked.end();
    };
    open(Date.now(), true);
    return () => {
      isOver = true;
      asked?.destroy();
    };
  };
}
