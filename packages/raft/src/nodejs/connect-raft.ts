import { defined, jsonCodec, systemClock, type Address, type OpenOptions } from '@grp/core';
import { checkOptions, is, type OptionChecks } from '@grp/core/edge';
import { dialStreams, resolveSeeds } from '@grp/transport-udp';
import { clientChecks, RaftClient, type RaftClientOptions } from '../client/client.ts';
import { dialer } from '../network/dial.ts';
import { PeerRequests } from '../network/peer-requests.ts';
import { keyChecks, protection, type KeyOptions } from './keys.ts';

/** The port of addresses without one. */
const defaultPort = 7_950;

/** Looks up the host names in addresses. */
export async function resolve(address: string): Promise<readonly Address[]> {
  return (await resolveSeeds([address], { defaultPort })).addresses;
}

/** Lets a stopped server ask the running ones while `use` runs. */
export async function dialRequests<Value>(
  call: string,
  keys: KeyOptions,
  use: (requests: PeerRequests) => Promise<Value>,
): Promise<Value> {
  const [streams, clock] = [protection(call, keys)(dialStreams()), systemClock()];
  return use(new PeerRequests({ dial: dialer({ streams, clock }, resolve), clock })).finally(() => streams.close());
}

/** The options of a client. */
export interface ConnectRaftOptions extends RaftClientOptions, KeyOptions, Pick<OpenOptions, 'signal'> {}

const connectChecks: OptionChecks<ConnectRaftOptions> = { ...clientChecks, ...keyChecks, signal: is.signal };

/**
 * Creates a client with its own connections. It connects at the first request; `close` ends all connections.
 * @throws GrpError ADDRESS_INVALID, RAFT_SERVERS_MISSING, KEY_SIZE
 * @example
 * const client = connectRaft<{ add: number }, number>({ servers: ['127.0.0.1:7950'] });
 * console.log(await client.propose({ add: 1 }));
 * await client.close();
 */
export function connectRaft<Command = unknown, Answer = unknown, Query = Command, Result = Answer>(
  options: ConnectRaftOptions,
): RaftClient<Command, Answer, Query, Result> {
  const { signal, keys, key, oldHandshake, ...own } = checkOptions('connectRaft', options, connectChecks);
  signal?.throwIfAborted();
  const streams = protection('connectRaft', defined({ keys, key, oldHandshake }))(dialStreams());
  // Released programs get bytes with `codec: undefined`.
  return new RaftClient({ streams, clock: systemClock(), resolve, ownsStreams: true }, { codec: jsonCodec, ...own });
}
