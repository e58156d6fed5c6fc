// Opens a member of a group on the sockets of Node.js.
import { systemClock } from '@grp/core';
import { guardedLogger, is, nextTurn, tryParseAddress } from '@grp/core/internal';
import { openLinks, type OpenLinksOptions } from '@grp/link/node';
import { resolveSeeds } from '@grp/transport-udp';
import { checkOpenOptions, keyOptionChecks } from '@grp/transport-udp/internal';
import { memberChecks, newMemberId } from '../driver/checks.ts';
import { groupOf } from '../group.ts';
import { createHeartbeatDetector, heartbeatConfig, type HeartbeatConfig } from '../heartbeat.ts';
import type { GroupOptions, LocalGroup, TypedGroupOptions } from '../api.ts';

/** The port for seeds that do not name one. It is the default port of a node with the role `gms`. */
const defaultPort = 7_947;

/** Options of `openGroup`. `bind` is required, and so is a key if other hosts can reach that address. */
export interface OpenGroupOptions extends Omit<OpenLinksOptions, 'config' | 'streams'>, GroupOptions {
  /** Settings of the failure detector (`heartbeatConfig`), such as `suspectMs`. Use the same values on all members. */
  readonly heartbeat?: Partial<HeartbeatConfig> | undefined;
}

/** Options of `openGroup` for a group with a `codec`, whose messages are values instead of bytes. */
export interface OpenTypedGroupOptions extends OpenGroupOptions, TypedGroupOptions {}

/**
 * Opens a socket and creates a group member on it, which uses heartbeats to detect failures. The member sends nothing
 * until you call `join()`. `leave()` and `close()` release the socket, so that the process can exit.
 * @throws GrpError the errors of `openLinks` and `createGroup`
 * @example
 * const group = await openGroup<{ item: string }>({ name: 'ann', bind: '127.0.0.1:0', codec: jsonCodec });
 * group.on('message', ({ payload }) => console.log(payload));
 * await group.join(['127.0.0.1:7947']);
 * await group.multicast({ item: 'milk' });
 * await group.leave();
 */
export async function openGroup(options: OpenGroupOptions): Promise<LocalGroup>;
/** Opens a group member whose messages are values, which `options.codec` converts to and from bytes. */
export async function openGroup<Message>(options: OpenTypedGroupOptions): Promise<LocalGroup<Message>>;
export async function openGroup(options: OpenGroupOptions & Partial<OpenTypedGroupOptions>): Promise<LocalGroup> {
  const checks = {
    ...memberChecks,
    heartbeat: is.recordOf(is.anything),
    ...keyOptionChecks,
    insecure: is.boolean,
  };
  const { heartbeat, ...checked } = checkOpenOptions('openGroup', options, checks);
  const timings = heartbeatConfig.resolve(heartbeat); // may throw, so do it before opening the socket
  const { name, group, label, delivery, quorum, state, hasUniqueNames, config, codec, id: givenId, ...given } = checked;
  const { clock = systemClock(), onError } = given;
  const own = await openLinks({ ...given, streams: true, config: { announcesAddress: true } });
  const id = givenId ?? newMemberId(name ?? own.self, own.self, clock);
  const detector = createHeartbeatDetector({ links: own, id, clock, config: timings });
  const resolve = (seeds: readonly string[]) => resolveSeeds(seeds, { defaultPort });
  const logger = given.logger && guardedLogger(given.logger);
  const isAddressNew = tryParseAddress(given.bind)?.port === 0;
  const ports = {
    links: detector.links,
    detector,
    clock,
    defer: nextTurn,
    resolve,
    isAddressNew,
    ...(logger && { logger }),
  };
  const release = async (): Promise<void> => {
    detector.close();
    await own.close();
  };
  try {
    const who = { name, id, group, label, delivery, quorum, state, hasUniqueNames, config, onError };
    return groupOf(ports, codec === undefined ? who : { ...who, codec }, release);
  } catch (cause) {
    await release();
    throw cause;
  }
}
