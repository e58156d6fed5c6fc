// Starts the server of a node. With an empty directory, it becomes a first voter, or a new server that waits to be added.
import type { Clock, Logger, Millis, Random } from '@grp/core';
import {
  answerAsMember,
  Founding,
  type FoundingAnswer,
  type FoundingMemory,
  type FoundingPeer,
  type FoundingQuestion,
} from '../managed/founding.ts';
import type { ManagedServer } from './managed-server.ts';
import { newcomer, type Identity, type ServerFolder } from './server-folder.ts';

/** The file with a node's promise to take part in a founding. With it, a crash does not lead to a second group. */
export interface PromiseFile {
  /** `exists`: the node has looked for the group before. @throws GrpError if the file is corrupt */
  read(): Promise<{ readonly exists: boolean; readonly memory: FoundingMemory | undefined }>;
  /** Resolves when the data is synced. */
  write(memory: FoundingMemory | undefined): Promise<void>;
}

/** What a founder gets from its node. */
export interface FounderPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly server: ManagedServer;
  readonly folder: ServerFolder;
  readonly promises: PromiseFile;
  /** The names and Raft addresses of the nodes that the membership knows. */
  readonly nodes: () => Iterable<readonly [name: string, address: string]>;
  /** Rejects if there is no valid response. */
  readonly ask: (to: string, question: FoundingQuestion, timeoutMs: Millis) => Promise<FoundingAnswer>;
  /** `poll` reads the cluster file and looks up the seeds. `lookedUp` also waits for a slow name server. */
  readonly contacts: { poll(): Promise<void>; lookedUp(): Promise<void> };
  /** The directory names no server. */
  readonly onEmpty?: () => void;
  /** Decides the identity for an empty directory. If it returns undefined, the options decide. */
  readonly begin?: () => Promise<Identity | undefined> | undefined;
  /** The founding has failed after `start` has resolved. */
  readonly onFatal: (cause: unknown) => void;
}

/** How a node was told to find its group. */
export interface FounderOptions {
  readonly self: FoundingPeer;
  /** The servers of the cluster file. */
  readonly cluster: readonly { readonly id: string; readonly peer: string }[];
  readonly hasSeeds: boolean;
  readonly expect?: number | undefined;
  /** With false, the node creates no group. */
  readonly bootstrap?: boolean | undefined;
  readonly neverVote?: boolean | undefined;
}

const responseTimeoutMs: Millis = 1_000;

/**
 * The identity of a server with an empty directory that does not found a group with others. The servers of the cluster file
 * are the first voters. Without this file, a node without seeds creates a group alone, and a node with seeds joins one.
 */
export function firstIdentity({ self, cluster, hasSeeds, bootstrap }: FounderOptions, folder: ServerFolder): Identity {
  const { name, address } = self;
  if (bootstrap === false) return newcomer(name, folder.system);
  if (cluster.some(({ id }) => id === name)) {
    const addresses = Object.fromEntries(cluster.map(({ id, peer }) => [id, peer]));
    return { id: name, bootstrap: { voters: cluster.map(({ id }) => id), addresses } };
  }
  if (hasSeeds) return newcomer(name, folder.system);
  return { id: name, bootstrap: { voters: [name], addresses: { [name]: address } } };
}

/** Starts one server of a node. With `expect` and without a cluster file, it creates the group with other nodes. */
export class Founder {
  readonly #ports: FounderPorts;
  readonly #options: FounderOptions;
  /** The promise that is on disk. */
  #memory: FoundingMemory | undefined;
  #founding: Founding | undefined;
  /** The directory was read, and names no server. */
  #isEmpty = false;
  #isStopped = false;

  constructor(ports: FounderPorts, options: FounderOptions) {
    this.#ports = ports;
    this.#options = options;
  }

  /** What the founding waits for. It is undefined if this node takes part in none. */
  get waitsFor(): string | undefined {
    return this.#founding && `the Raft group is not founded yet: ${this.#founding.waitsFor}`;
  }

  /**
   * Opens the server that the directory names, or begins a new one. With the result `founding`, the group must first be
   * found or created with other nodes, which continues in the background.
   * @throws GrpError as `resume` and `begin` of the server
   */
  async start(): Promise<'resumed' | 'begun' | 'founding' | 'stopped'> {
    const { server, folder, promises, contacts, onEmpty, begin, onFatal } = this.#ports;
    const { cluster, expect, bootstrap, neverVote } = this.#options;
    const isNeeded = expect !== undefined && cluster.length === 0 && bootstrap !== false && neverVote !== true;
    const { exists: hasLooked, memory } = await promises.read();
    this.#memory = memory;

    // A server that was started without `expect` by mistake looks for the group at the next start with it.
    if (isNeeded && !hasLooked) await folder.forgetUnused();
    await contacts.poll();
    if (await server.resume()) return 'resumed';

    this.#isEmpty = true;
    onEmpty?.();
    const isFounding = isNeeded || memory !== undefined;
    // Only a server that waits to be added needs no late seed: the others may create a group.
    if (isFounding || cluster.length > 0) await contacts.lookedUp();
    const given = await begin?.();
    if (this.#isStopped) return 'stopped';
    if (given !== undefined || !isFounding) {
      await server.begin(given ?? firstIdentity(this.#options, folder));
      return 'begun';
    }

    server.manager.look();
    this.#found()
      .then((identity) => server.begin(identity, { isAgreed: true }))
      .catch((cause: unknown) => {
        if (!this.#isStopped) onFatal(cause);
      });
    return 'founding';
  }

  /**
   * Responds to another node that looks for the group. Returns undefined if this node has none and founds none.
   *
   * Invariant: a node says that it has no group only after it has read its directory. Example: three nodes need a minute
   * to load their state, and three new ones start beside them. Otherwise, the new ones would found an empty group.
   */
  async respond(request: FoundingQuestion): Promise<FoundingAnswer | undefined> {
    const { server } = this.#ports;
    const status = server.status();
    if (status === undefined && this.#founding !== undefined) return this.#founding.answer(request);
    // The final id is known before the log is open. A new server that has chosen one is evidence that the group exists.
    const knowsGroup = server.manager.finalId !== undefined || (status?.configuration.voters.length ?? 0) > 0;
    if (knowsGroup) return answerAsMember(request, this.#memory);
    const isLoading = server.current === undefined && !this.#isEmpty;
    return isLoading ? { kind: 'pending' } : undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.#founding?.stop();
  }

  /** Returns the identity of this node in the group: one of the first voters, or a new server that waits to be added. */
  async #found(): Promise<Identity> {
    const { clock, random, logger, server, folder, ask } = this.#ports;
    const { self, expect = 1 } = this.#options;
    const { group } = server;
    this.#founding = new Founding(
      {
        clock,
        peers: () => this.#peers(),
        save: (memory) => this.#save(memory),
        ask: (to, question) => ask(to.address, question, responseTimeoutMs).catch(() => undefined),
      },
      { self, expect, random: random.fork(`founding-${group}`), memory: this.#memory },
    );
    this.#founding.start();

    const result = await this.#founding.result;
    if (result.type === 'found-group') {
      logger.log('info', 'raft.group-found', { group, through: result.through });
      await this.#save(undefined);
      return newcomer(self.name, folder.system);
    }
    const { members, founder: by } = result.round;
    const voters = members.map((member) => member.name);
    logger.log('info', 'raft.founded', { group, by, voters: voters.join(' ') });
    const addresses = Object.fromEntries(members.map((member) => [member.name, member.address]));
    return { id: self.name, bootstrap: { voters, addresses } };
  }

  #peers(): readonly FoundingPeer[] {
    const { server, nodes } = this.#ports;
    // A seed may have the group although it does not run the membership.
    const seeds = server.manager
      .invitedPeers()
      .filter(({ view }) => view?.phase === 'member' || view?.phase === 'starting');
    const members = seeds.map(({ node, peer }) => [node, peer] as const);
    return Array.from(new Map<string, string>([...members, ...nodes()]), ([name, address]) => ({ name, address }));
  }

  async #save(memory: FoundingMemory | undefined): Promise<void> {
    await this.#ports.promises.write(memory);
    this.#memory = memory;
  }
}
