// Outgoing connections to Raft servers over the sockets of Node.js: `connectRaft` for clients, and `dialRequests` for
// recovery commands that have to query running servers.
import { jsonCodec, systemClock, type Address, type OpenOptions, type StreamHandlers, type Streams } from '@grp/core';
import { checkOptions, is, type OptionChecks } from '@grp/core/internal';
import { resolveSeeds } from '@grp/transport-udp';
import { dialStreams } from '@grp/transport-udp/internal';
import { clientChecks, RaftClient, type RaftClientOptions } from '../client/client.ts';
import { dialer } from '../network/dial.ts';
import { PeerRequests } from '../network/peer-requests.ts';
import { clientProtection, keyChecks, checkedKeyring, encrypted, type KeyOptions } from './keys.ts';

/** The port to use if an address doesn't name one. */
const defaultPort = 7_950;

/** Resolves a `host:port` string to IP addresses. */
export async function resolve(address: string): Promise<readonly Address[]> {
  return (await resolveSeeds([address], { defaultPort })).addresses;
}

/**
 * Calls `use` with a `PeerRequests` that can query running servers, and closes its connections afterwards. This is for
 * code that works on a stopped server, and therefore has no network of its own.
 * @param call the name of the calling function, for error messages
 * @param use also gets the addresses that have refused the key so far
 */
export async function dialRequests<Value>(
  call: string,
  keys: KeyOptions,
  use: (requests: PeerRequests, refusingKey: ReadonlySet<string>) => Promise<Value>,
): Promise<Value> {
  // A server that refuses the key replies to the handshake, but the encrypted stream never opens. A TCP forwarder in
  // front of a stopped server accepts the connection too, but sends nothing.
  const [refusingKey, opened] = [new Set<string>(), new Set<string>()];
  const plain = withHandlers(dialStreams(), (to, handlers) => ({
    onData(bytes) {
      if (!opened.has(to)) refusingKey.add(to);
      handlers.onData?.(bytes);
    },
  }));
  const streams = withHandlers(encrypted(plain, checkedKeyring(call, keys)), (to, handlers) => ({
    onOpen() {
      opened.add(to);
      refusingKey.delete(to);
      handlers.onOpen?.();
    },
  }));
  const clock = systemClock();
  const requests = new PeerRequests({ dial: dialer({ streams, clock }, resolve), clock });
  return use(requests, refusingKey).finally(() => streams.close());
}

/** Wraps `streams`, and replaces some handlers of each outgoing stream by those that `replace` returns. */
function withHandlers(streams: Streams, replace: (to: Address, handlers: StreamHandlers) => StreamHandlers): Streams {
  return {
    self: streams.self,
    dial: (to, handlers, options) => streams.dial(to, { ...handlers, ...replace(to, handlers) }, options),
    onAccept: (accept) => streams.onAccept(accept),
    close: () => streams.close(),
  };
}

/** The options of `connectRaft`. */
export interface ConnectRaftOptions extends RaftClientOptions, KeyOptions, Pick<OpenOptions, 'signal'> {}

const connectChecks: OptionChecks<ConnectRaftOptions> = { ...clientChecks, ...keyChecks, signal: is.signal };

/**
 * Creates a client that has its own connections to the servers. It connects when it gets its first request. Call
 * `close` to close all its connections.
 * @throws GrpError ADDRESS_INVALID, RAFT_SERVERS_MISSING, KEY_SIZE, KEY_FILE_UNUSABLE
 * @example
 * const client = connectRaft<{ add: number }, number>({ servers: ['127.0.0.1:7950'] });
 * console.log(await client.propose({ add: 1 }));
 * await client.close();
 */
export function connectRaft<Command = unknown, Answer = unknown, Query = Command, Result = Answer>(
  options: ConnectRaftOptions,
): RaftClient<Command, Answer, Query, Result> {
  const checked = checkOptions('connectRaft', options, connectChecks, { meant: { key: 'keys' } });
  const { signal, keys: _keys, keyFile: _keyFile, codec = jsonCodec, ...own } = checked;
  signal?.throwIfAborted();
  const streams = clientProtection('connectRaft', checked)(dialStreams());
  return new RaftClient({ streams, clock: systemClock(), resolve, ownsStreams: true }, { ...own, codec });
}
