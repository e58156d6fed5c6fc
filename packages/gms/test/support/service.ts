import type { Address } from '@grp/core';
import { defined, sleep } from '@grp/core/internal';
import { createLinks, type Links } from '@grp/link';
import { createWorld, type Host, type World } from '@grp/sim';
import {
  createGroup,
  createHeartbeatDetector,
  type GroupOptions,
  type JoinOptions,
  type LocalGroup,
  type SeedResolver,
} from '../../src/index.ts';

const port = 7_947;

/** A member like that of `openGroup`. */
export type Instance = LocalGroup & {
  readonly links: Links;
  /** The codes that `onError` got, and `excluded` for each such event. */
  readonly problems: string[];
};

export interface ServiceOptions {
  readonly member?: (name: string) => GroupOptions;
  readonly hasStreams?: boolean;
  readonly isDeferred?: boolean;
}

/** Members with default settings. A seed can be the name of a host, or several joined by `+`. */
export class Service {
  readonly world: World<Instance>;
  /** What all members have given to their links. */
  sentBytes = 0;

  constructor(names: readonly string[], options: ServiceOptions = {}) {
    this.world = createWorld({
      seed: 1,
      nodes: names,
      network: { delay: 2 },
      start: (host) => this.#open(host, options),
    });
  }

  get problems(): string[] {
    const running = this.world.names.filter((name) => this.world.state(name) === 'running');
    return running.flatMap((name) => this.world.node(name).problems.map((problem) => `${name} ${problem}`));
  }

  /** The first one creates the group, and the others join in their order. */
  async form(names: readonly string[] = this.world.names, options?: JoinOptions): Promise<void> {
    for (const name of names) await this.result(this.world.node(name).join(names.slice(0, 1), options));
    await this.world.run(1_500);
  }

  /** Lets time pass until the promise settles. */
  async result<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    void promise.catch(() => {}).finally(() => (isSettled = true));
    await this.world.runUntil(() => isSettled, { withinMs: 120_000, everyMs: 10 });
    return promise;
  }

  /** Gives this host a line of so many bytes a second to each other one. */
  slow(name: string, bandwidth: number): void {
    for (const pair of [{ from: name }, { to: name }]) {
      this.world.network.set({ bandwidth, queueBytesMax: Math.max(4_000, bandwidth / 5) }, pair);
    }
  }

  #open(host: Host, { member, hasStreams = false, isDeferred = true }: ServiceOptions): Instance {
    const { name, incarnation, clock, random, logger } = host;
    const id = `${name}#${incarnation}`;
    const defer = isDeferred ? (run: () => void): void => void clock.wakeAt(clock.now(), run) : undefined;
    const streams = hasStreams ? host.streams(port) : undefined;
    const links = createLinks({ transport: host.transport(port), clock, random, ...defined({ streams, defer }) });
    const detector = createHeartbeatDetector({ links, id, clock });
    const send = (to: Address, bytes: Uint8Array): boolean => {
      this.sentBytes += bytes.length;
      return links.send(to, bytes);
    };
    const resolve: SeedResolver = async (seeds) => {
      if (seeds.includes('slow')) await sleep(clock, 3_000);
      const names = seeds.flatMap((seed) => seed.split('+'));
      const known = names.filter((one) => this.world.names.includes(one));
      const failures = names.filter((one) => !known.includes(one)).map((seed) => ({ seed, message: 'unknown' }));
      return { addresses: known.map((one) => this.world.address(one, port)), failures };
    };

    const problems: string[] = [];
    const ports = {
      links: { ...detector.links, send },
      detector,
      clock,
      random,
      logger,
      resolve,
      isAddressNew: incarnation === 1,
      ...defined({ defer }),
    };
    const group = createGroup(ports, { name, id, onError: ({ code }) => void problems.push(code), ...member?.(name) });
    group.on('excluded', () => problems.push('excluded'));
    void group.closed.then(() => detector.close());
    return Object.assign(group, { links, problems });
  }
}
