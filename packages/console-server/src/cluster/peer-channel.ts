// A node reads the status of another one over the TCP port of a role. With a cluster key, the stream is encrypted, and
// the key is the permission. The request is one line of JSON. The response is a line with an HTTP status, then what
// the route of the HTTP API would send. Only the routes below /v1/cluster/self can be asked, and they change nothing.
import {
  parseRecord,
  type Address,
  type ByteStream,
  type Cancel,
  type Clock,
  type Keyring,
  type StreamEnd,
  type StreamHandlers,
  type Streams,
} from '@grp/core';
import type { TokenCheck } from '@grp/core/edge';
import type { EventHub, Subscription } from '@grp/host/api';
import { sealStreams, type SealStreamsOptions } from '@grp/transport-udp';
import {
  responseBytesMax,
  decodeResponse,
  eventReader,
  isProvenPeer,
  provePeer,
  silentMs,
  type PeerResponse,
  type PeerStream,
} from './peers.ts';

interface ChannelParts {
  /** The ports on which this node responds. It asks others from the first one. */
  readonly ports: readonly Streams[];
  readonly keyring: Keyring | undefined;
  readonly handshakes?: Pick<SealStreamsOptions, 'oldHandshake' | 'meter'>;
  readonly clock: Clock;
  readonly name: () => string;
  /** The label of the cluster. A copy of a cluster can have the same node names and keys. */
  readonly label?: string | undefined;
  readonly token: () => string | undefined;
  /** The tokens with which others may read. */
  readonly readers: () => readonly string[];
  readonly tokens: Pick<TokenCheck, 'onWithdrawn'>;
  /** Responds to a GET of this node's HTTP API. */
  readonly get: (path: string) => Promise<{ readonly statusCode: number; readonly body: string }>;
  readonly hub: EventHub;
}

/** Another node, and the address of one of its roles. */
interface Peer {
  readonly name: string;
  readonly address: Address;
}

/** Asks other nodes over the ports of their roles. */
export interface PeerChannel {
  /** Never rejects. */
  ask(peer: Peer, path: string, timeoutMs: number): Promise<PeerResponse>;
  /** Receives the events of a node until its stream ends or is cancelled. */
  listen(peer: Peer, stream: PeerStream): Cancel;
}

const eventsPath = '/v1/cluster/self/events';
const readable = /^\/v1\/cluster\/self(?:\/(?:history|recording|events))?(?:\?[\w=&]*)?$/;
/** Logs and recordings can contain what clients have sent. */
const confidential = /\/recording|kind=log/;
/** A request is at least as long as the hello of an encrypted stream, so that a node with a key refuses it at once. */
const requestBytesMin = 64;
const requestBytesMax = 2_048;
/** The time for a request and its response. */
const exchangeMs = 10_000;

function parseResponse(text: string): PeerResponse {
  const [, status, body = ''] = /^(\d{3})\n(.*)$/s.exec(text) ?? [];
  return status === undefined ? failureOf('reset') : decodeResponse(Number(status), body);
}

/** Responds to the requests of other nodes until the ports close. Undefined: this node has no port for them. */
export function openPeerChannel(parts: ChannelParts): PeerChannel | undefined {
  const { keyring, handshakes, clock, token, label = '' } = parts;
  const encrypt = (streams: Streams) => (keyring ? sealStreams({ streams, keyring, clock, ...handshakes }) : streams);
  const ports = parts.ports.map(encrypt);
  for (const port of ports) port.onAccept((stream) => serveRequest(stream, parts));
  const [own] = ports;
  if (own === undefined) return undefined;

  const dial = ({ name: node, address }: Peer, path: string, handlers: StreamHandlers): ByteStream => {
    const known = keyring === undefined ? token() : undefined;
    const proof = known && provePeer(known, { method: 'GET', path, node }, clock.wallMs());
    const stream = own.dial(address, handlers);
    stream.write(Buffer.from(`${JSON.stringify({ node, label, path, proof }).padEnd(requestBytesMin)}\n`));
    return stream;
  };

  return {
    ask: (peer, path, timeoutMs) =>
      new Promise((resolve) => {
        const pieces: Uint8Array[] = [];
        let size = 0;
        const giveUp = (response: PeerResponse): void => {
          resolve(response);
          stream.abort();
        };
        // A busy process must first read a response that has already arrived.
        const cancel = clock.wakeAt(clock.now() + timeoutMs, () => setImmediate(giveUp, failureOf('timeout')));
        const stream = dial(peer, path, {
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
            resolve(failureOf(reason));
          },
        });
      }),
    listen(peer, { opened, event, closed }) {
      const decoder = new TextDecoder();
      const read = eventReader(event);
      let head = '';
      let isCancelled = false;
      const watch = (): Cancel => clock.wakeAt(clock.now() + silentMs, () => stream.abort());
      let cancelWatch = watch();
      const stream = dial(peer, eventsPath, {
        onData(bytes) {
          cancelWatch();
          cancelWatch = watch();
          const text = decoder.decode(bytes, { stream: true });
          const wasOpen = head === '200\n';
          head = (head + text.slice(0, 4)).slice(0, 4);
          if (!wasOpen && head === '200\n') opened();
          if (!'200\n'.startsWith(head) || !read(text)) stream.abort();
        },
        onEnd: () => stream.end(),
        onClose() {
          cancelWatch();
          if (!isCancelled) closed();
        },
      });
      return () => {
        isCancelled = true;
        stream.abort();
      };
    },
  };
}

function failureOf(end: StreamEnd): PeerResponse {
  if (end === 'refused') return { reach: 'refused', reason: 'its process has ended' };
  if (end === 'timeout' || end === 'unreachable') return { reach: 'silent', reason: 'no response in time' };
  return { reach: 'unseen', reason: 'it has an older release, or another cluster key' };
}

function serveRequest(stream: ByteStream, parts: ChannelParts): StreamHandlers {
  const { clock, hub, get } = parts;
  const cancelLimit = clock.wakeAt(clock.now() + exchangeMs, () => stream.abort());
  let asked = Buffer.alloc(0);
  let isAsked = false;
  let events: Subscription | undefined;
  let cancelCheck = (): void => {};
  const write = (text: string): boolean => stream.write(Buffer.from(text));
  const finish = (status: number, body = ''): void => {
    write(`${status}\n${body}`);
    stream.end();
  };
  const respond = (request: Readonly<Record<string, unknown>> = {}): void => {
    const { path } = request;
    if (typeof path !== 'string' || !readable.test(path)) return finish(404);
    const refusal = refusalOf(path, request, parts);
    if (refusal !== undefined) return finish(refusal);
    if (path !== eventsPath) {
      return void get(path).then(
        ({ statusCode, body }) => finish(statusCode, body),
        () => finish(503), // the node is stopping
      );
    }
    events = hub.subscribe({ write, end: () => stream.end(), destroy: () => stream.abort() }, undefined);
    if (events === undefined) return finish(429);
    cancelLimit();
    cancelCheck = parts.tokens.onWithdrawn(() => {
      if (refusalOf(path, request, parts) !== undefined) stream.abort();
    });
    write('200\n');
  };
  return {
    onData(bytes) {
      asked = Buffer.concat([asked, bytes]);
      if (isAsked || asked.length > requestBytesMax || !'{'.startsWith(asked.toString('latin1', 0, 1))) {
        return stream.abort();
      }
      isAsked = asked.includes('\n');
      if (isAsked) respond(parseRecord(asked));
    },
    onEnd: () => (events === undefined ? undefined : stream.abort()),
    onDrain: () => events?.drained(),
    onClose() {
      cancelLimit();
      cancelCheck();
      events?.cancel();
    },
  };
}

/**
 * The status with which a request is refused. Without a cluster key, anybody who reaches the port could also join the
 * cluster. Then a token of the node still protects all responses, and without one only confidential ones are refused.
 */
function refusalOf(
  path: string,
  { node, label, proof }: Readonly<Record<string, unknown>>,
  { keyring, name, label: own = '', token, readers, clock }: ChannelParts,
): number | undefined {
  // Nodes before 0.3.0 name no label.
  if (node !== name() || (label ?? own) !== own) return 421;
  if (keyring !== undefined) return undefined;
  if (token() === undefined) return confidential.test(path) ? 403 : undefined;
  const request = { method: 'GET', path, node: name() };
  const isProven = (known: string) => typeof proof === 'string' && isProvenPeer(proof, known, request, clock.wallMs());
  return readers().some(isProven) ? undefined : 401;
}
