import type { Cancel, Clock, Millis } from '@grp/core';
import type { Message } from '../../protocol/messages.ts';
import type { ServerId } from '../../protocol/types.ts';
import { passage } from './rules.ts';

/** Messages that wait for the response of one peer. More are dropped, and raft sends them again. */
export const heldMax = 64;
const timeoutMinMs: Millis = 1_000;
const timeoutMaxMs: Millis = 4_000;
const retryMs: Millis = 100;
/**
 * A peer that was refused is asked again after this time, because a busy node can look like one of the oldest release.
 */
const refusedMs: Millis = 2_000;

interface GatePorts {
  /** The format level of this server. */
  readonly level: () => number;
  /** Tells a peer the level, and returns the newest one that it reads. Undefined: no response. Never rejects. */
  readonly ask: (peer: ServerId, level: number, timeoutMs: Millis) => Promise<number | undefined>;
  readonly send: (to: ServerId, message: Message) => void;
  /** Called once for each connection to a peer that cannot read the level. */
  readonly onRefused: (peer: ServerId, reads: number) => void;
  readonly clock: Clock;
}

/** An open connection to a peer. */
interface Connection {
  response: { readonly reads: number; readonly sentLevel: number } | undefined;
  /** A request is on its way, or waits to be repeated. */
  isAsking: boolean;
  refusals: number;
  cancelRetry: Cancel;
  readonly held: Message[];
}

/**
 * Keeps servers of older releases out of a group. All that a peer learns from this server goes over this server's own
 * connection to it, so the gate asks once for each connection.
 */
export class LevelGate {
  readonly #ports: GatePorts;
  readonly #connections = new Map<ServerId, Connection>();

  constructor(ports: GatePorts) {
    this.#ports = ports;
  }

  connected(peer: ServerId): void {
    this.disconnected(peer);
    const connection: Connection = {
      response: undefined,
      isAsking: false,
      refusals: 0,
      cancelRetry: () => {},
      held: [],
    };
    this.#connections.set(peer, connection);
    if (this.#ports.level() > 1) void this.#ask(peer, connection, timeoutMinMs);
  }

  /** Tells all peers a new level at once. Otherwise, the first messages of an election would wait for that. */
  announce(): void {
    for (const [peer, connection] of this.#connections) {
      if (!connection.isAsking) void this.#ask(peer, connection, timeoutMinMs);
    }
  }

  disconnected(peer: ServerId): void {
    this.#connections.get(peer)?.cancelRetry();
    this.#connections.delete(peer);
  }

  send(to: ServerId, message: Message): void {
    const connection = this.#connections.get(to);
    const verdict = passage(this.#ports.level(), connection?.response);
    if (verdict === 'send') return this.#ports.send(to, message);
    if (verdict === 'refuse' || connection === undefined) return;
    if (connection.held.length < heldMax) connection.held.push(message);
    if (!connection.isAsking) void this.#ask(to, connection, timeoutMinMs);
  }

  /** Whether the peer is known to have a release that cannot read the level. Its messages must be dropped. */
  isRefused(peer: ServerId): boolean {
    return passage(this.#ports.level(), this.#connections.get(peer)?.response) === 'refuse';
  }

  close(): void {
    for (const peer of this.#connections.keys()) this.disconnected(peer);
  }

  async #ask(peer: ServerId, connection: Connection, timeoutMs: Millis): Promise<void> {
    const { level, ask, onRefused, clock } = this.#ports;
    const sentLevel = level();
    connection.isAsking = true;
    const reads = await ask(peer, sentLevel, timeoutMs);
    if (this.#connections.get(peer) !== connection) return;
    const held = connection.held.splice(0);
    if (reads !== undefined) connection.response = { reads, sentLevel };
    if (reads !== undefined && reads >= sentLevel) {
      connection.isAsking = false;
      for (const message of held) this.send(peer, message);
      return;
    }
    // A node that is starting closes its first connections, as the oldest release closes all requests.
    if (reads !== undefined && ++connection.refusals === 2) onRefused(peer, reads);
    const again = (): void => void this.#ask(peer, connection, Math.min(2 * timeoutMs, timeoutMaxMs));
    connection.cancelRetry = clock.wakeAt(clock.now() + (reads === undefined ? retryMs : refusedMs), again);
  }
}
