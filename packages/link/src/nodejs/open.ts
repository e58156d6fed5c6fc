import type { Address } from '@grp/core';
import { guardedLogger, is, nextTurn, reporterOf, secret, type Report } from '@grp/core/edge';
import { openNetwork, sealStreams, type NetworkOptions } from '@grp/transport-udp';
import {
  checkHandshake,
  checkOpenOptions,
  Endpoints,
  keyringOf,
  keysCheck,
  networkError,
  openDatagrams,
  runtimeWithoutTls,
} from '@grp/transport-udp/internal';
import type { LinkSettings } from '../config.ts';
import { LinkDriver, type OpenedLinks } from '../links.ts';
import { sealTransport } from '../sealed.ts';

/** Where links listen, and what protects them. All but `bind` has a default. */
export interface OpenLinksOptions extends NetworkOptions {
  /** Keys of 16, 24 or 32 bytes, or their base64, that encrypt every message; all peers need the same. The first one encrypts, all of them decrypt. */
  readonly keys?: readonly (Uint8Array | string)[] | undefined;
  readonly config?: Partial<LinkSettings> | undefined;
  /** Use TCP for peers that get many messages, on the same port. Default: false. */
  readonly streams?: boolean | undefined;
  /** `refuse` opens no streams with peers that do not know TLS (default `accept`). */
  readonly oldHandshake?: 'accept' | 'refuse' | undefined;
}

/**
 * Opens a UDP socket with links on it. `close()` releases the socket, and the process can end.
 * @throws GrpError as `openNetwork` and `createLinks`, and KEY_SIZE for keys of another length
 * @example
 * const links = await openLinks({ bind: '127.0.0.1:0' });
 * links.on('message', ({ from, message }) => links.send(from, message));
 * await links.close();
 */
export async function openLinks(options: OpenLinksOptions): Promise<OpenedLinks> {
  const checked = checkOpenOptions('openLinks', options, {
    keys: keysCheck,
    config: is.recordOf(is.anything),
    streams: is.flag,
    oldHandshake: secret(is.anything), // `checkHandshake` has its own error
  });
  const { keys, config, oldHandshake, streams: wantsStreams = false, ...given } = checked;
  const { onError } = given;
  checkHandshake(oldHandshake);
  const keyring = keyringOf(keys);
  // Streams only save CPU time, so a runtime that cannot encrypt them sends datagrams.
  const usesStreams = wantsStreams && (keyring === undefined || runtimeWithoutTls() === undefined);
  const { transport, streams } = await (usesStreams ? openNetwork : openDatagrams)({ connect: true, ...given });
  try {
    return new LinkDriver({
      transport: keyring === undefined ? transport : sealTransport({ transport, keyring }),
      ...(usesStreams && {
        streams: keyring === undefined ? streams : sealStreams({ streams, keyring, oldHandshake, onError }),
      }),
      onError,
      ...(given.clock && { clock: given.clock }),
      logger: guardedLogger(given.logger),
      ...(config && { config }),
      defer: nextTurn,
      onDial: addressCheck(transport.self, reporterOf({ onError })),
    });
  } catch (cause) {
    await Promise.all([transport.close(), streams.close()]);
    throw cause;
  }
}

/** Reports an address to which the socket cannot send, such as a host name. Its peer would only seem silent. */
function addressCheck(self: Address, report: Report): (to: Address) => void {
  const endpoints = new Endpoints();
  const family = endpoints.find(self)?.family;
  const hint = `Give an IPv${family} address and a port above 0. resolveAddress of @grp/transport-udp looks up a host name.`;
  let lastReported: Address | undefined;
  return (to) => {
    if (to === lastReported || endpoints.find(to)?.family === family) return;
    lastReported = to;
    const error = networkError('NETWORK_ADDRESS_UNUSABLE', { context: { self, to }, hint });
    queueMicrotask(() => report(error)); // `onError` may call the links
  };
}
