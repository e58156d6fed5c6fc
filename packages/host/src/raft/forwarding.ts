import { GrpError, silentLogger, type Address, type Clock, type Random, type Streams } from '@grp/core';
import { RaftClient } from '@grp/raft/portable';
import { withoutTracing, withPosition } from '@grp/raft/internal';
import type { HostedGroup } from './hosted-group.ts';
import { ownStoreOf } from './own-store.ts';
import { overloaded, underOneLeader, type Proposing } from './replicated-log.ts';

interface ForwardingParts {
  /** It must serve clients. */
  readonly group: HostedGroup;
  /** The streams of the raft port, encrypted if the cluster has a key. */
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random: Random;
}

/** Time for one attempt if the leader changes. The service then repeats the command itself. */
const attemptMs = 2_000;

/** Sends the commands of a follower to its leader. They have no session, so they need ids of their own. */
export class Forwarding {
  readonly #parts: ForwardingParts;
  #known: { readonly client: RaftClient; readonly group: string; readonly servers: string } | undefined;

  constructor(parts: ForwardingParts) {
    this.#parts = parts;
  }

  /** Resolves with the leader's response. Undefined: this server does not know the others yet. */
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

  #client(): RaftClient | undefined {
    const { group, streams, clock, random } = this.#parts;
    // A fork has no address of a server whose copy has not started.
    const others = group.servers().filter(({ node, peer }) => node !== group.nodeName && peer !== '');
    if (others.length === 0) return undefined;
    const servers = others.map(({ peer }) => peer as Address);
    const key = servers.toSorted().join(' ');
    const known = this.#known;
    if (known?.group === group.wireName && known.servers === key) return known.client;
    // Pending commands of the old client end as unknown and are sent again.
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
