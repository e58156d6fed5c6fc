// A caller of Raft's port that speaks for a server, with or without the cluster key.
import { Keyring, systemRandom, type Address } from '@grp/core';
import { frameOf } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { nodeAead, openNetwork, sealStreams } from '@grp/transport-udp';

interface Greeting {
  readonly group: string;
  readonly from: string;
  readonly to: string;
  readonly key: Uint8Array | undefined;
}

/** Whether the server accepts the stream, which it shows with a keep-alive. */
export async function greetRaft(address: string, { group, from, to, key }: Greeting): Promise<boolean> {
  const network = await openNetwork({ bind: '127.0.0.1:0' });
  const keyring = key && new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [key] });
  const streams = keyring === undefined ? network.streams : sealStreams({ streams: network.streams, keyring });
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const refused = (): void => resolve(false);
  const stream = streams.dial(address as Address, { onData: () => resolve(true), onEnd: refused, onClose: refused });
  // The hello of all releases: 'grpr', its version, and here no address.
  const hello = new ByteWriter(64).varint(0x67_72_70_72).varint(1).text(group).text(from).text(to).text('');
  stream.write(frameOf(hello.finish()));

  const isAccepted = await promise;
  stream.abort();
  await network.close();
  return isAccepted;
}
