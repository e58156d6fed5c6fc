// Tells the operator why a node cannot reach its cluster. The protocols of the roles just keep retrying, so this file
// opens TCP connections of its own, to tell a refused connection from a missing route or a timeout.
//
// - `SeedWatch` probes the seeds until the node has joined, whichever protocol its roles join with.
// - `PortWatch` probes the ports of other members while the node is not ready.
//
// The findings appear in the node's status. They are only diagnostics, and do not affect the join.
import { formatAddress, type Address, type StreamEnd, type Streams } from '@grp/core';
import { parseAddress, sleep, seedBindHint } from '@grp/core/internal';
import { addressOfRole, defaultPort, type Membership } from '../roles/membership.ts';
import type { Networks } from './networks.ts';
import type { HostContext } from '../options/options.ts';

/** A port through which nodes join each other: its offset from the base port, and the streams to dial it with. */
interface JoinPort {
  readonly offset: number;
  readonly streams: Streams;
}

/** The delay before the first check of the seeds. A normal join has finished by then. */
const firstCheckMs = 1_000;
const checkMs = 5_000;
const dialMs = 1_000;
/** At most this many seeds are probed and reported, because the list goes into the status and the log. */
const seedsMax = 8;

const problems: Partial<Record<StreamEnd, string>> = {
  refused: 'connection refused',
  unreachable: 'no route to the host',
  timeout: 'no response; check the address and the firewall',
};
const acceptsConnections = 'it accepts connections, but may have another key, another label or other roles';

type SeedContext = Pick<HostContext, 'options' | 'parts' | 'clock' | 'logger'>;

/** Checks the seeds of a node that has not joined yet, and logs each new finding. */
export class SeedWatch {
  readonly #context: SeedContext;
  readonly #ports: readonly JoinPort[];
  readonly #isAlone: () => boolean;
  readonly #stopping = new AbortController();
  #silent: readonly string[] = [];

  constructor(context: SeedContext, networks: Networks, isAlone: () => boolean) {
    this.#context = context;
    this.#ports = [...context.options.ports].flatMap(([role, { offset, answersStatus }]) => {
      const streams = answersStatus === true ? networks.of(role)?.streams : undefined;
      return streams === undefined ? [] : { offset, streams };
    });
    this.#isAlone = isAlone;
    if (context.options.seeds.length === 0 || this.#ports.length === 0) this.stop();
  }

  /**
   * Returns a description of each seed and its problem. The list is empty before the first check. Returns undefined if
   * the node has joined or has no seeds to check, or after `stop`.
   */
  silent(): readonly string[] | undefined {
    return this.#stopping.signal.aborted || !this.#isAlone() ? undefined : this.#silent;
  }

  /** Resolves when the node has joined, or after `stop`. */
  async run(): Promise<void> {
    const { clock, logger } = this.#context;
    const { signal } = this.#stopping;
    await sleep(clock, firstCheckMs, signal);
    while (this.silent() !== undefined) {
      const found = await this.#check();
      const seeds = found.join(', ');
      if (this.silent() !== undefined && seeds !== this.#silent.join(', ')) {
        const hint = `${seedBindHint(found)} Check --join, and run: grp doctor --peer HOST`.trimStart();
        logger.log('warn', 'node.seeds-silent', { seeds, hint });
      }
      this.#silent = found;
      await sleep(clock, checkMs, signal);
    }
    this.stop();
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #check(): Promise<readonly string[]> {
    const { options, parts } = this.#context;
    const resolved = await parts.resolveSeeds(options.seeds, { defaultPort }).catch(() => undefined);
    if (resolved === undefined) return this.#silent;
    const dialed = await Promise.all(resolved.addresses.slice(0, seedsMax).map((seed) => this.#dial(seed)));
    const unknown = resolved.failures.map(
      ({ seed }) => `${seed} (${/^\d+$/.test(seed) ? 'a port needs its host' : 'the name has no address'})`,
    );
    return [...unknown, ...dialed.flat()].slice(0, seedsMax);
  }

  /** Probes all join ports of a seed, and returns one line about it. Returns no line if the seed is this node. */
  async #dial(seed: Address): Promise<readonly string[]> {
    const { host, port } = parseAddress(seed);
    const targets = this.#ports.flatMap(({ offset, streams }) =>
      port + offset > 65_535 ? [] : { streams, to: formatAddress(host, port + offset) },
    );
    if (targets.some(({ streams, to }) => to === streams.self)) return [];
    const found = await Promise.all(targets.map(({ streams, to }) => problemAt(streams, to)));
    return [
      `${seed} (${found.includes(acceptsConnections) ? acceptsConnections : (found[0] ?? 'the port is too high')})`,
    ];
  }
}

/** Opens a connection and closes it again. Resolves with the reason why it failed, or with `acceptsConnections`. */
function problemAt(streams: Streams, to: Address): Promise<string> {
  return new Promise((resolve) => {
    const onOpen = (): void => {
      resolve(acceptsConnections);
      stream.abort();
    };
    const onClose = (end: StreamEnd): void => resolve(problems[end] ?? 'no connection');
    const stream = streams.dial(to, { onOpen, onClose }, { timeoutMs: dialMs });
  });
}

/** The maximum number of members that one check probes. */
const membersMax = 8;

/**
 * While a node is not ready, probes the ports that its roles need on other members. The membership protocol has a port
 * of its own, so a member can look alive although a firewall blocks its other ports, such as Raft's.
 */
export class PortWatch {
  readonly #context: SeedContext;
  readonly #ports: readonly { readonly role: string; readonly streams: Streams }[];
  readonly #stopping = new AbortController();
  #closed: readonly string[] = [];

  constructor(context: SeedContext, networks: Networks) {
    this.#context = context;
    this.#ports = [...context.options.ports].flatMap(([role, { protectedBy }]) => {
      const streams = protectedBy === 'key' ? networks.of(role)?.streams : undefined;
      return streams === undefined ? [] : { role, streams };
    });
  }

  /** The first few ports that failed in the last check, each with its problem. */
  closed(): readonly string[] {
    return this.#closed;
  }

  /** Resolves after `stop`. */
  async run(membership: Membership, isReady: () => boolean): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      await sleep(this.#context.clock, checkMs, signal);
      this.#closed = signal.aborted || isReady() ? [] : await this.#check(membership);
    }
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #check(membership: Membership): Promise<readonly string[]> {
    const others = membership.members().filter(({ id, status }) => id !== membership.self.id && status === 'alive');
    const tries = others.slice(0, membersMax).flatMap((member) =>
      this.#ports.map(async ({ role, streams }) => {
        const to = addressOfRole(member, role);
        const problem = to === undefined ? acceptsConnections : await problemAt(streams, to);
        return problem === acceptsConnections ? [] : `${role} of ${member.name} at ${to} (${problem})`;
      }),
    );
    return (await Promise.all(tries)).flat().slice(0, 3);
  }
}
