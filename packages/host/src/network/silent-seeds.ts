// Names the seeds and ports that do not respond, and why. All roles share this, whichever protocol they join with.
import { formatAddress, parseAddress, sleep, type Address, type StreamEnd, type Streams } from '@grp/core';
import { seedBindHint } from '@grp/core/internal';
import { addressOfRole, defaultPort, type Membership } from '../roles/membership.ts';
import type { Networks } from './networks.ts';
import type { HostContext } from '../options/options.ts';

/** A port at which this node joins others, and its distance from the base port. */
interface JoinPort {
  readonly offset: number;
  readonly streams: Streams;
}

/** A usual join ends before the first check. */
const firstCheckMs = 1_000;
const checkMs = 5_000;
const dialMs = 1_000;
/** The list goes into the status and the log. */
const seedsMax = 8;

const problems: Partial<Record<StreamEnd, string>> = {
  refused: 'connection refused',
  unreachable: 'no route to the host',
  timeout: 'no response; check the address and the firewall',
};
const listens = 'it accepts connections, but may have another key, another label or other roles';

type SeedContext = Pick<HostContext, 'options' | 'parts' | 'clock' | 'logger'>;

/** Checks the seeds of a node that has not joined yet, and logs each new finding. */
export class SeedWatch {
  readonly #context: SeedContext;
  readonly #ports: readonly JoinPort[];
  readonly #isAlone: () => boolean;
  readonly #over = new AbortController();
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

  /** Each seed with its problem. Undefined: the node has joined, or has no seeds. Empty before the first check. */
  silent(): readonly string[] | undefined {
    return this.#over.signal.aborted || !this.#isAlone() ? undefined : this.#silent;
  }

  /** Resolves when the node has joined, or after `stop`. */
  async run(): Promise<void> {
    const { clock, logger } = this.#context;
    const { signal } = this.#over;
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
    this.#over.abort();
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

  /** Empty: the seed is this node. */
  async #dial(seed: Address): Promise<readonly string[]> {
    const { host, port } = parseAddress(seed);
    const targets = this.#ports.flatMap(({ offset, streams }) =>
      port + offset > 65_535 ? [] : { streams, to: formatAddress(host, port + offset) },
    );
    if (targets.some(({ streams, to }) => to === streams.self)) return [];
    const found = await Promise.all(targets.map(({ streams, to }) => problemAt(streams, to)));
    return [`${seed} (${found.includes(listens) ? listens : (found[0] ?? 'the port is too high')})`];
  }
}

function problemAt(streams: Streams, to: Address): Promise<string> {
  return new Promise((resolve) => {
    const onOpen = (): void => {
      resolve(listens);
      stream.abort();
    };
    const onClose = (end: StreamEnd): void => resolve(problems[end] ?? 'no connection');
    const stream = streams.dial(to, { onOpen, onClose }, { timeoutMs: dialMs });
  });
}

/** The members that are asked in one check. */
const membersMax = 8;

/**
 * While a node is not ready, tries the ports of other members that its roles need. The membership has its own port, so
 * it does not notice that a firewall closes one of the others.
 */
export class PortWatch {
  readonly #context: SeedContext;
  readonly #ports: readonly { readonly role: string; readonly streams: Streams }[];
  readonly #over = new AbortController();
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
    const { signal } = this.#over;
    while (!signal.aborted) {
      await sleep(this.#context.clock, checkMs, signal);
      this.#closed = signal.aborted || isReady() ? [] : await this.#check(membership);
    }
  }

  stop(): void {
    this.#over.abort();
  }

  async #check(membership: Membership): Promise<readonly string[]> {
    const others = membership.members().filter(({ id, status }) => id !== membership.self.id && status === 'alive');
    const tries = others.slice(0, membersMax).flatMap((member) =>
      this.#ports.map(async ({ role, streams }) => {
        const to = addressOfRole(member, role);
        const problem = to === undefined ? listens : await problemAt(streams, to);
        return problem === listens ? [] : `${role} of ${member.name} at ${to} (${problem})`;
      }),
    );
    return (await Promise.all(tries)).flat().slice(0, 3);
  }
}
