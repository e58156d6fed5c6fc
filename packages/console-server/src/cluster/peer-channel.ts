// The peer channel lets one node read the status of another over the TCP port of a role (one of the services swim, raft
// or gms). That port is open to the cluster anyway, whereas the HTTP API often listens only on loopback. See
// docs/adr/0017-nodes-judge-the-cluster.md.
//
// Each request uses a stream of its own:
//
//   client -> server   {"node":"n2","label":"","path":"/v1/cluster/self","proof":"…"} and a newline
//   server -> client   an HTTP status and a newline, followed by the body that the HTTP route would send
//
// `node` and `label` name the intended receiver and its cluster. `proof` is an HMAC of the request and the time, which
// shows that the sender knows the token (the secret of the HTTP API) without revealing it.
//
// The server then ends the stream, except for `/v1/cluster/self/events`, where it keeps sending server-sent events.
// Only the routes under `/v1/cluster/self` are available, and they are all read-only.
//
// With a cluster key (a secret that all nodes share), the stream is encrypted, and knowing the key is sufficient
// permission, so no proof is sent. For clusters without a key, see `refusalOf`.
import type {
  Address,
  ByteStream,
  Cancel,
  Clock,
  Keyring,
  StreamEnd,
  StreamHandlers,
  Streams,
  TokenCheck,
} from '@grp/core';
import { isLoopback, parseAddress, parseRecord } from '@grp/core/internal';
import type { EventHub, Subscription } from '@grp/host/api';
import { sealStreams } from '@grp/transport-udp';
import { isProvenPeer, provePeer } from './peers.ts';

/**
 * The outcome of a request to another node. `reach` is one of:
 * - `ok`: the node has sent the "document", which is a JSON object such as its status.
 * - `silent`: the request timed out, or the host is unreachable.
 * - `refused`: the connection was refused, or a different node now has the address.
 * - `denied`: the node has rejected our proof, or keeps this document to itself.
 * - `unseen`: something accepts connections, but does not answer. The node may run no console, or have a different
 *   cluster key.
 * - `failed`: any other error.
 */
export type PeerResponse =
  | { readonly reach: 'ok'; readonly document: Readonly<Record<string, unknown>> }
  | {
      readonly reach: 'silent' | 'refused' | 'denied' | 'unseen' | 'failed';
      readonly reason: string;
      /** The status, if the node responded with something other than a document. */
      readonly status?: number;
      /** True if the node has refused our cluster key, and so has another one. */
      readonly hasOtherKey?: true;
    };

/** The callbacks for the event stream of one node. */
export interface PeerStream {
  readonly opened: () => void;
  /** Called with the JSON text of each event. */
  readonly event: (json: string) => void;
  /** Called once when the stream ends or cannot be opened, unless the caller has cancelled it. */
  readonly closed: () => void;
}

interface ChannelParts {
  /** The ports on which this node accepts requests. It sends its own requests through the first of them. */
  readonly ports: readonly Streams[];
  /** The cluster keys. Undefined if the cluster has none. */
  readonly keyring: Keyring | undefined;
  readonly clock: Clock;
  readonly name: () => string;
  /** The cluster's label. It tells a cluster from a copy of it, which can have the same node names and keys. */
  readonly label?: string | undefined;
  /** Returns the token with which this node makes its proofs, or undefined if it has none. */
  readonly token: () => string | undefined;
  /** Returns all tokens that grant the right to read from this node. */
  readonly readers: () => readonly string[];
  /** Whether the HTTP API admits only clients with a certificate. */
  readonly needsCertificate?: boolean;
  /** Reports when a token is removed or loses a right. */
  readonly tokens: Pick<TokenCheck, 'onWithdrawn'>;
  /** Performs a GET on this node's own HTTP API, within the process. */
  readonly get: (path: string) => Promise<{ readonly statusCode: number; readonly body: string }>;
  /** This node's own events. */
  readonly hub: EventHub;
}

interface ServerParts extends ChannelParts {
  /** Whether the request comes from this machine, to a node that the cluster knows by a loopback address. */
  readonly isLocal: boolean;
}

/** Another node, and the address of one of its roles. */
interface Peer {
  readonly name: string;
  readonly address: Address;
}

/** The client side of the peer channel. */
export interface PeerChannel {
  /** Requests a path from a node. Never rejects: the response's `reach` is `ok`, or else names the kind of failure. */
  ask(peer: Peer, path: string, timeoutMs: number): Promise<PeerResponse>;
  /** Receives the events of a node until its stream ends or is cancelled. */
  listen(peer: Peer, stream: PeerStream): Cancel;
}

const eventsPath = '/v1/cluster/self/events';
const allowedPaths = /^\/v1\/cluster\/self(?:\/(?:history|recording|events))?(?:\?[\w=&]*)?$/;
/** The paths of logs and recordings, which can contain data that clients have sent. */
const confidential = /\/recording|kind=log/;
/**
 * Requests are padded to this length, which is enough for a node with a cluster key to see that they are not a valid
 * handshake. That node then rejects an unencrypted request immediately, instead of waiting for more bytes.
 */
const requestBytesMin = 64;
const requestBytesMax = 2_048;
/** The server aborts a stream that is still open after this long, unless it is an event stream. */
const exchangeMs = 10_000;
/** The status of a request that was meant for a different node or cluster. */
export const misdirected = 421;
const responseBytesMax = 2 * 1_048_576;
/** A lost connection request is soon repeated, but a node that has accepted one may be slow with its handshake. */
const dialLimits = { timeoutMs: 2_000, handshakeMs: 15_000 };
/** How often the server of an event stream sends a keep-alive ping. The hub's own pings can be set to be far rarer. */
const pingMs = 15_000;
/** An event stream that is idle for this long is closed, because the node or the connection has failed. */
const silentMs = 60_000;
const lineMax = 262_144;

/** Parses a complete response. Text without a status line is treated like a connection that was reset. */
function parseResponse(text: string): PeerResponse {
  const [, status, body = ''] = /^(\d{3})\n(.*)$/s.exec(text) ?? [];
  return status === undefined ? failureOf('reset') : decodeResponse(Number(status), body);
}

/** Interprets the status and the body of a response. */
export function decodeResponse(status: number, text: string): PeerResponse {
  if (status === 401 || status === 403) return { reach: 'denied', reason: 'it wants another token', status };
  if (status === misdirected) return { reach: 'refused', reason: 'another node has its address', status };
  const document = status === 200 ? parseRecord(text) : undefined;
  return document === undefined
    ? { reach: 'failed', reason: `it responded with status ${status}`, status }
    : { reach: 'ok', document };
}

/**
 * Returns a parser for server-sent events, which takes the stream's text in arbitrary pieces. The parser returns false
 * if an unfinished line exceeds `lineMax`, and the caller must then close the stream.
 */
function eventReader(onEvent: (json: string) => void): (piece: string) => boolean {
  let rest = '';
  return (piece) => {
    const lines = (rest + piece).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > lineMax) return false;
    for (const line of lines) if (line.startsWith('data: ')) onEvent(line.slice('data: '.length));
    return true;
  };
}

/**
 * Serves the requests of other nodes until the ports close, and returns the client for this node's own requests.
 * Returns undefined if this node has no suitable port.
 */
export function openPeerChannel(parts: ChannelParts): PeerChannel | undefined {
  const { keyring, clock, token, label = '' } = parts;
  const refusing = new Set<Address>();
  const ports = parts.ports.map((port) =>
    keyring ? sealStreams({ streams: notingKeyRefusals(port, refusing), keyring, clock }) : port,
  );
  for (const port of ports) port.onAccept((stream) => serveRequest(stream, port.self, parts));
  const [dialPort] = ports;
  if (dialPort === undefined) return undefined;

  /** The peers with a stream that has timed out before it opened. Another handshake would only add to their load. */
  const late = new Set<string>();
  const dial = ({ name: node, address }: Peer, path: string, handlers: StreamHandlers): ByteStream => {
    // With a cluster key, the handshake authenticates this node. Without one, prove that we know the token, if any.
    const secret = keyring === undefined ? token() : undefined;
    const proof = secret && provePeer(secret, { method: 'GET', path, node }, clock.wallMs());
    const stream = dialPort.dial(address, handlers, dialLimits);
    stream.write(Buffer.from(`${JSON.stringify({ node, label, path, proof }).padEnd(requestBytesMin)}\n`));
    return stream;
  };

  return {
    ask: (peer, path, timeoutMs) =>
      new Promise((resolve) => {
        if (late.has(peer.address)) return resolve(failureOf('timeout'));
        const pieces: Uint8Array[] = [];
        let size = 0;
        let phase: 'opening' | 'late' | 'open' | 'closed' = 'opening';
        const giveUp = (response: PeerResponse): void => {
          resolve(response);
          stream.abort();
        };
        const timeOut = (): void => {
          if (phase !== 'opening') return giveUp(failureOf('timeout'));
          phase = 'late';
          late.add(peer.address);
          resolve(failureOf('timeout'));
        };
        // If this process was busy, the timer may fire although the response has already arrived. `setImmediate` lets
        // the event loop read it first.
        const cancel = clock.wakeAt(clock.now() + timeoutMs, () => setImmediate(timeOut));
        const stream = dial(peer, path, {
          onOpen() {
            if (phase === 'late') stream.abort();
            else phase = 'open';
          },
          onData(bytes) {
            size += bytes.length;
            if (size > responseBytesMax) giveUp({ reach: 'failed', reason: 'too long a response' });
            else pieces.push(bytes);
          },
          onEnd() {
            resolve(parseResponse(Buffer.concat(pieces).toString()));
            stream.end();
          },
          onClose(reason) {
            cancel();
            if (phase === 'late') late.delete(peer.address);
            phase = 'closed';
            resolve(refusing.has(peer.address) ? otherKey : failureOf(reason));
          },
        });
      }),
    listen: (peer, to) => followEvents((handlers) => dial(peer, eventsPath, handlers), clock, to),
  };
}

/** Opens a node's event stream with `dial`, and passes its events on until it ends or is cancelled. */
function followEvents(
  dial: (handlers: StreamHandlers) => ByteStream,
  clock: Clock,
  { opened, event, closed }: PeerStream,
): Cancel {
  const decoder = new TextDecoder();
  const read = eventReader(event);
  // The first four characters of the response, which must be `200\n`. They may arrive in several pieces.
  let head = '';
  let isCancelled = false;
  // A healthy node sends keep-alive pings, so a stream that is idle for `silentMs` has failed.
  const armIdleTimer = (): Cancel => clock.wakeAt(clock.now() + silentMs, () => stream.abort());
  let cancelIdleTimer = armIdleTimer();
  const stream = dial({
    onData(bytes) {
      cancelIdleTimer();
      cancelIdleTimer = armIdleTimer();
      const text = decoder.decode(bytes, { stream: true });
      const wasOpen = head === '200\n';
      head = (head + text.slice(0, 4)).slice(0, 4);
      if (!wasOpen && head === '200\n') opened();
      // Abort on any other status, or if `read` finds a line too long. `read` itself ignores the status line.
      if (!'200\n'.startsWith(head) || !read(text)) stream.abort();
    },
    onEnd: () => stream.end(),
    onClose() {
      cancelIdleTimer();
      if (!isCancelled) closed();
    },
  });
  return () => {
    isCancelled = true;
    stream.abort();
  };
}

const otherKey: PeerResponse = { reach: 'unseen', reason: 'it has another cluster key', hasOtherKey: true };
/** The first byte of a TLS alert (RFC 8446, section 5.1). */
const tlsAlert = 21;

/**
 * Wraps the unencrypted side of a port, and keeps in `refusing` the addresses whose latest response to our handshake
 * began with a TLS alert. A node sends that if it has a cluster key, but not ours.
 */
function notingKeyRefusals(port: Streams, refusing: Set<Address>): Streams {
  return {
    self: port.self,
    onAccept: (accept) => port.onAccept(accept),
    close: () => port.close(),
    dial(to, handlers, options) {
      let isFirst = true;
      const onData = (bytes: Uint8Array): void => {
        if (isFirst && bytes[0] === tlsAlert) refusing.add(to);
        isFirst = false;
        handlers.onData?.(bytes);
      };
      refusing.delete(to);
      return port.dial(to, { ...handlers, onData }, options);
    },
  };
}

/** Explains why a stream ended without a response. */
function failureOf(end: StreamEnd): PeerResponse {
  if (end === 'refused') return { reach: 'refused', reason: 'its process has ended' };
  if (end === 'timeout' || end === 'unreachable') return { reach: 'silent', reason: 'no response in time' };
  return { reach: 'unseen', reason: 'it runs no console, or only one of the two nodes has a cluster key' };
}

/** Serves an incoming stream: reads one request, and responds with a document or with this node's events. */
function serveRequest(stream: ByteStream, self: Address, given: ChannelParts): StreamHandlers {
  const isLocal = [self, stream.peer].every((address) => isLoopback(parseAddress(address).host));
  const parts: ServerParts = { ...given, isLocal };
  const { clock, hub, get } = parts;
  const cancelDeadline = clock.wakeAt(clock.now() + exchangeMs, () => stream.abort());
  let received = Buffer.alloc(0);
  let hasRequest = false;
  let events: Subscription | undefined;
  let stopWatchingTokens = (): void => {};
  const write = (text: string): boolean => stream.write(Buffer.from(text));
  let cancelPing: Cancel | undefined;
  const schedulePing = (): void => {
    cancelPing = clock.wakeAt(clock.now() + pingMs, () => {
      write(':\n\n');
      schedulePing();
    });
  };
  const finish = (status: number, body = ''): void => {
    write(`${status}\n${body}`);
    stream.end();
  };

  const respond = (request: Readonly<Record<string, unknown>> = {}): void => {
    const { path } = request;
    if (typeof path !== 'string' || !allowedPaths.test(path)) return finish(404);
    const refusal = refusalOf(path, request, parts);
    if (refusal !== undefined) return finish(refusal);
    if (path !== eventsPath) {
      return void get(path).then(
        ({ statusCode, body }) => finish(statusCode, body),
        () => finish(503), // the node is stopping
      );
    }

    // Subscribe to all kinds of events. The hub refuses if it has too many subscribers or is closed.
    events = hub.subscribe({ write, end: () => stream.end(), destroy: () => stream.abort() }, undefined);
    if (events === undefined) return finish(429);
    cancelDeadline();
    // An event stream can outlive the token that authorized it, so check the request again when a token is revoked.
    stopWatchingTokens = parts.tokens.onWithdrawn(() => {
      if (refusalOf(path, request, parts) !== undefined) stream.abort();
    });
    write('200\n');
    schedulePing();
  };

  return {
    onData(bytes) {
      received = Buffer.concat([received, bytes]);
      // Abort if more data follows the request, if the request is too long, or if it does not start like a JSON object.
      // The last case includes the handshake of a node that has a cluster key when this node has none.
      if (hasRequest || received.length > requestBytesMax || !'{'.startsWith(received.toString('latin1', 0, 1))) {
        return stream.abort();
      }
      hasRequest = received.includes('\n');
      if (hasRequest) respond(parseRecord(received));
    },
    onEnd: () => (events === undefined ? undefined : stream.abort()),
    onDrain: () => events?.drained(),
    onClose() {
      cancelDeadline();
      cancelPing?.();
      stopWatchingTokens();
      events?.cancel();
    },
  };
}

/**
 * Returns the HTTP status with which to refuse a request, or undefined to allow it. A request that is meant for another
 * node or cluster is `misdirected`. Otherwise:
 * - With a cluster key, everything is allowed, because the handshake has authenticated the sender.
 * - With a token but no key, the request must prove that its sender knows a token that may read.
 * - With neither, anyone who can reach the port could join the cluster anyway, so the status is open. Logs and
 *   recordings go only to a local sender, and only if it could read them over the HTTP API too.
 */
function refusalOf(
  path: string,
  { node, label, proof }: Readonly<Record<string, unknown>>,
  { keyring, name, label: own = '', token, readers, clock, isLocal, needsCertificate = false }: ServerParts,
): number | undefined {
  if (node !== name() || label !== own) return misdirected;
  if (keyring !== undefined) return undefined;
  if (token() === undefined) return confidential.test(path) && (!isLocal || needsCertificate) ? 403 : undefined;
  const request = { method: 'GET', path, node: name() };
  const isProven = (known: string) => typeof proof === 'string' && isProvenPeer(proof, known, request, clock.wallMs());
  return readers().some(isProven) ? undefined : 401;
}
