// Keeps Raft messages away from peers whose release is too old for the group's format level, the number that says which
// features the log may contain (rules.ts). Such a peer would skip entries that it does not understand, and its state
// would silently diverge. `GroupLevel` routes every outgoing Raft message through this gate.
//
// The gate tells each peer the level and asks for the newest level that the peer can read. It does so on every new
// connection, because the peer may have restarted with a different release, and again when the level rises. A
// connection is in one of three states (`passage` in rules.ts):
// - Hold: the peer has not responded for the current level. Messages are queued until the request ends.
// - Send: the peer can read the level. Messages pass.
// - Refuse: the peer cannot read the level. Messages are dropped, and the gate asks again every `refusedMs`.
import type { Cancel, Clock, Millis } from '@grp/core';
import type { Message } from '../../protocol/messages.ts';
import type { ServerId } from '../../protocol/types.ts';
import { passage } from './rules.ts';

/** The most messages that are held for one peer. Further messages are dropped, and Raft retransmits them. */
export const heldMax = 64;
/** The timeout of the first request to a peer. It doubles with each retry, up to `timeoutMaxMs`. */
const timeoutMinMs: Millis = 1_000;
const timeoutMaxMs: Millis = 4_000;
/** The pause before a request that got no response is repeated. */
const retryMs: Millis = 100;
/**
 * The pause before a refused peer is asked again. A refusal is not final, because a busy node that closes the request
 * looks just like a server that knows no levels.
 */
const refusedMs: Millis = 2_000;

interface GatePorts {
  /** The format level of this server. */
  readonly level: () => number;
  /**
   * Tells a peer the level. Resolves to the newest level that the peer can read, or to undefined if it does not
   * respond. Never rejects.
   */
  readonly ask: (peer: ServerId, level: number, timeoutMs: Millis) => Promise<number | undefined>;
  readonly send: (to: ServerId, message: Message) => void;
  /** Reports a peer that cannot read the level. Called at most once for each connection. */
  readonly onRefused: (peer: ServerId, reads: number) => void;
  readonly clock: Clock;
}

/** An open connection to a peer. */
interface Connection {
  /** The newest level that the peer last said it can read, and the level that it was told in that request. */
  response: { readonly reads: number; readonly sentLevel: number } | undefined;
  /** A request is in flight, or is waiting to be retried. */
  isAsking: boolean;
  /** How many responses have named too low a level. */
  refusals: number;
  cancelRetry: Cancel;
  readonly held: Message[];
}

/**
 * Keeps servers of older releases out of a group. A peer receives this server's messages only over the connection that
 * this server has opened to it, so it is enough to check each outgoing connection.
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
    void this.#ask(peer, connection, timeoutMinMs);
  }

  /**
   * Tells all peers about a new level right away. Otherwise the first messages of the next election would be held for a
   * round trip.
   */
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

  /** Whether the peer is known to be unable to read the level. The caller must drop the messages from such a peer. */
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
    // Ignore the response if the connection has been closed or replaced in the meantime.
    if (this.#connections.get(peer) !== connection) return;
    const held = connection.held.splice(0);
    if (reads !== undefined) connection.response = { reads, sentLevel };
    if (reads !== undefined && reads >= sentLevel) {
      connection.isAsking = false;
      for (const message of held) this.send(peer, message);
      return;
    }
    // Report only the second refusal. A node that is starting closes its first connections, and so briefly looks like a
    // server that knows no levels.
    if (reads !== undefined && ++connection.refusals === 2) onRefused(peer, reads);
    const again = (): void => void this.#ask(peer, connection, Math.min(2 * timeoutMs, timeoutMaxMs));
    connection.cancelRetry = clock.wakeAt(clock.now() + (reads === undefined ? retryMs : refusedMs), again);
  }
}
