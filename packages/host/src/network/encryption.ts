import type { Streams } from '@grp/core';
import { sealStreams } from '@grp/transport-udp';
import type { HostContext } from '../options/options.ts';

/**
 * If the cluster has a key, wraps `streams` so that they are encrypted and accept only peers with that key. Otherwise,
 * returns them unchanged.
 */
export function encrypted(
  { options: { keyring }, clock, logger }: Pick<HostContext, 'options' | 'clock' | 'logger'>,
  streams: Streams,
): Streams {
  return keyring === undefined ? streams : sealStreams({ streams, keyring, clock, logger });
}
