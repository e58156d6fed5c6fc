import { Keyring, loggerOf, systemRandom } from '@grp/core';
import { nodeAead, openNetwork, resolveSeeds, type NetworkOptions } from '@grp/transport-udp';
import type { OpenedSwim } from '../api.ts';
import { SwimNode } from '../create-swim.ts';
import type { SwimOptions } from '../config.ts';

/** The port of memberlist, for seeds without one. */
const defaultPort = 7_946;

/** The options of a member. Only `bind` is required. */
export interface OpenSwimOptions extends NetworkOptions, SwimOptions {
  /** Keys of 16, 24 or 32 bytes that encrypt all messages. All members need a common key. The first one encrypts. */
  readonly keys?: readonly Uint8Array[] | undefined;
}

/**
 * Opens sockets and starts one member of a swim cluster. `leave()`, `close()` and `stop()` release the sockets, and the
 * process can end.
 * @throws GrpError as `openNetwork` and `createSwim`, KEY_SIZE
 * @example
 * const swim = await openSwim({ name: 'ann', bind: '127.0.0.1:0' });
 * swim.on((event) => console.log(event.type));
 * await swim.join(['127.0.0.1:7946']);
 * await swim.leave();
 */
export async function openSwim(options: OpenSwimOptions): Promise<OpenedSwim> {
  const { name, tags, label, preset, config, keys, ...given } = options;
  const random = systemRandom();
  const keyring = keys && new Keyring({ aead: nodeAead(), random, keys });
  const network = await openNetwork(given);
  const { clock } = given;
  try {
    const ports = { ...network, random, keyring, ...(clock && { clock }), logger: loggerOf(given.logger) };
    const resolve = (seeds: readonly string[]) => resolveSeeds(seeds, { defaultPort });
    const who = { name, tags, label, preset, config };
    const swim = new SwimNode({ ...ports, resolve }, who, () => network.close());
    swim.start();
    return swim;
  } catch (cause) {
    await network.close();
    throw cause;
  }
}
