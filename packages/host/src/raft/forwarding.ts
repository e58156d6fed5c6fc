// Lets a follower accept commands, by forwarding them to the leader of its Raft group. The roles kv and chat use this,
// so that their clients can send a write to any server. The follower acts as an ordinary Raft client of the others.
import { GrpError, silentLogger, type Address, type Clock, type Random, type Streams } from '@grp/core';
import { RaftClient } from '@grp/raft/portable';
import { withoutTracing, withPosition } from '@grp/raft/internal';
import type { HostedGroup } from './hosted-group.ts';
import { ownStoreOf } from './own-store.ts';
import { overloaded, underOneLeader, type Proposing } from './replicated-log.ts';

interface ForwardingParts {
  /** The group must have been opened with `servesClients`. */
  readonly group: HostedGroup;
  /** The streams of the raft port, encrypted if the cluster has a key. */
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * An attempt continues beyond this time only while the leader stays the same (see `underOneLeader`). If it is given up,
 * the role retries the command itself.
 */
const attemptMs = 2_000;

/**
 * Forwards commands to the leader. They are sent without a client session, so Raft does not detect duplicates. A
 * command that may be retried needs a request id of its own.
 */
export class Forwarding {
  readonly #parts: ForwardingParts;
  /** The current client, with the group name and the server addresses that it was created for. */
  #known: { readonly client: RaftClient; readonly group: string; readonly servers: string } | undefined;

  constructor(parts: ForwardingParts) {
    this.#parts = parts;
  }

  /**
   * Resolves with the leader's response. Returns undefined, and sends nothing, if no other server's address is known.
   */
  propose(command: Uint8Array, options: Proposing): Promise<Uint8Array> | undefined {
    const client = this.#client();
    if (client === undefined) return undefined;
    return underOneLeader(this.#parts, attemptMs, options, (wait) =>
      client.propose(command, withPosition({ ...wait, session: 'none' }, options.position)),
    ).catch((cause: unknown) => {
      throw cause instanceof GrpError && cause.code === 'RAFT_OVERLOADED' ? overloaded(cause) : cause;
    });
  }

  close(): void {
    void this.#known?.client.close();
    this.#known = undefined;
  }

  /** Returns the cached client, or creates a new one if the group or the addresses of its servers have changed. */
  #client(): RaftClient | undefined {
    const { group, streams, clock, random } = this.#parts;
    // In a group made by `grp raft fork`, a server has no address until its copy has been started.
    const others = group.servers().filter(({ node, peer }) => node !== group.nodeName && peer !== '');
    if (others.length === 0) return undefined;
    const servers = others.map(({ peer }) => peer as Address);
    const key = servers.toSorted().join(' ');
    const known = this.#known;
    if (known?.group === group.wireName && known.servers === key) return known.client;
    // The old client's pending commands fail with an unknown outcome, and their callers retry them.
    void known?.client.close();
    const leader = (): string | undefined => group.servers().find((server) => server.leader)?.peer || undefined;
    const client = new RaftClient(
      { streams, clock, random, leader, ownStore: ownStoreOf(group.server).expected },
      { servers, group: group.wireName, label: group.label, logger: silentLogger },
    );
    this.#known = { client: withoutTracing(client), group: group.wireName, servers: key };
    return client;
  }
}
