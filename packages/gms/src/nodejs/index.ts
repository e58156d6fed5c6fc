/**
 * Opens a member of a group on the sockets of Node.js.
 *
 * {@link openGroup} returns a {@link LocalGroup}, with which you join, multicast and listen.
 *
 * @module
 */
import { systemClock } from '@grp/core';
import { guardedLogger, is, nextTurn, secret } from '@grp/core/edge';
import { openLinks, type OpenLinksOptions } from '@grp/link/node';
import { resolveSeeds } from '@grp/transport-udp';
import { checkOpenOptions, keysCheck } from '@grp/transport-udp/internal';
import { memberChecks, newMemberId } from '../driver/checks.ts';
import { groupOf } from '../group.ts';
import { createHeartbeatDetector, heartbeatConfig, type HeartbeatConfig } from '../heartbeat.ts';
import type { GroupOptions, LocalGroup, TypedGroupOptions } from '../api.ts';

export type { LocalGroup, OpenedGroup } from '../api.ts';

/** The port of the role `gms`, for seeds without one. */
const defaultPort = 7_947;

/** Options of `openGroup`. All except `bind` have a default. */
export interface OpenGroupOptions extends Omit<OpenLinksOptions, 'config' | 'streams'>, GroupOptions {
  /** Settings of the failure detector (`heartbeatConfig`), such as `suspectMs`. Give all members the same. */
  readonly heartbeat?: Partial<HeartbeatConfig> | undefined;
}

/** The same, for a group whose messages are values. */
export interface OpenTypedGroupOptions extends OpenGroupOptions, TypedGroupOptions {}

/**
 * Opens a socket and creates a member of a group on it, with a failure detector by heartbeats. Nothing is sent before
 * `join()`. `leave()` and `close()` release the socket, and the process can end.
 * @throws GrpError as `openLinks` and `createGroup`
 * @example
 * const group = await openGroup<{ item: string }>({ name: 'ann', bind: '127.0.0.1:0', codec: jsonCodec });
 * group.on('message', ({ payload }) => console.log(payload));
 * await group.join(['127.0.0.1:7947']);
 * await group.multicast({ item: 'milk' });
 * await group.leave();
 */
export async function openGroup(options: OpenGroupOptions): Promise<LocalGroup>;
/** With a codec, messages are values. */
export async function openGroup<Message>(options: OpenTypedGroupOptions): Promise<LocalGroup<Message>>;
export async function openGroup(options: OpenGroupOptions & Partial<OpenTypedGroupOptions>): Promise<LocalGroup> {
  const checks = {
    ...memberChecks,
    heartbeat: is.recordOf(is.anything),
    keys: keysCheck,
    oldHandshake: secret(is.anything),
  };
  const { heartbeat, ...checked } = checkOpenOptions('openGroup', options, checks);
  const timings = heartbeatConfig.resolve(heartbeat); // before a socket is open
  const { name, group, label, delivery, quorum, state, hasUniqueNames, config, codec, id: givenId, ...given } = checked;
  const { clock = systemClock(), onError } = given;
  const own = await openLinks({ ...given, streams: true, config: { announcesAddress: true } });
  const id = givenId ?? newMemberId(name ?? own.self, own.self, clock);
  const detector = createHeartbeatDetector({ links: own, id, clock, config: timings });
  const resolve = (seeds: readonly string[]) => resolveSeeds(seeds, { defaultPort });
  const logger = given.logger && guardedLogger(given.logger);
  const ports = { links: detector.links, detector, clock, defer: nextTurn, resolve, ...(logger && { logger }) };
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
