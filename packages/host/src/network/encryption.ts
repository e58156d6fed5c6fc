import type { Streams } from '@grp/core';
import { sealStreams } from '@grp/transport-udp';
import type { HostContext } from '../options/options.ts';

/** The same streams, encrypted if the cluster has a key. Then only nodes with this key can use them. */
export function encrypted(
  { options: { keyring, handshakes }, clock, logger }: Pick<HostContext, 'options' | 'clock' | 'logger'>,
  streams: Streams,
): Streams {
  return keyring === undefined ? streams : sealStreams({ streams, keyring, clock, logger, ...handshakes });
}
