import { Keyring, systemRandom, type Address } from '@grp/core';
import { createWorld, type Host, type World } from '@grp/sim';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { RaftNetwork } from '../../src/index.ts';
import type { Message } from '../../src/protocol.ts';
import { PayloadCodec } from '../../src/protocol/payload.ts';

export const port = 7_950;
export const message: Message = { type: 'timeout-now', term: 7 };
export const group = 'g';

export interface Server {
  readonly network: RaftNetwork;
  readonly peers: ReturnType<RaftNetwork['join']>;
  readonly received: string[];
  readonly heard: string[];
  readonly links: string[];
  readonly keyring: Keyring | undefined;
}

interface ServerOptions {
  readonly port?: number;
  readonly groupId?: Parameters<RaftNetwork['join']>[0]['groupId'];
  readonly receiving?: (from: string) => void;
  readonly peers?: Readonly<Record<string, string>>;
  readonly names?: Readonly<Record<string, Address>>;
  /** Seals, with the first of them. */
  readonly keys?: readonly Uint8Array[];
}

/** One end of the streams between servers, on a simulated host. */
export function server(host: Host, options: ServerOptions = {}): Server {
  const { port: own = port, peers = {}, names = {}, keys } = options;
  const { clock, logger, name: self } = host;
  const resolve = async (name: string): Promise<readonly Address[]> => [names[name]].filter((one) => one !== undefined);
  const bare = host.streams(own);
  const keyring = keys && new Keyring({ aead: nodeAead(), random: systemRandom(), keys });
  const sealed = keyring && sealStreams({ streams: bare, keyring, clock, logger });
  const network = new RaftNetwork({ streams: sealed ?? bare, clock, logger, resolve });
  const [received, heard, links]: [string[], string[], string[]] = [[], [], []];
  const joined = network.join({
    group,
    self,
    groupId: options.groupId,
    payloads: new PayloadCodec(),
    receive: (from) => received.push(from),
    receiving: options.receiving,
    connected: (peer) => links.push(`+${peer}`),
    disconnected: (peer) => links.push(`-${peer}`),
    heard: (peer, address) => heard.push(`${peer} ${address}`),
  });
  joined.configure({ voters: [], outgoing: [], learners: [], addresses: peers });
  return { network, peers: joined, received, heard, links, keyring };
}

export function hosts(...nodes: readonly string[]): World<undefined> {
  return createWorld<undefined>({ seed: 1, nodes, start: () => undefined, network: { delay: 1 } });
}
