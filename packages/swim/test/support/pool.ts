import type { Logger } from '@grp/core';
import { createWorld, type World } from '@grp/sim';
import { createSwim, type JoinOptions, type OpenedSwim, type SwimOptions } from '../../src/index.ts';

const port = 7_946;

/** Members in virtual time, used through their public calls. The hosts `web-1` and `web-2` both run a member `web`. */
export class Pool {
  readonly world: World<OpenedSwim>;
  readonly warnings: unknown[] = [];

  constructor(seed = 1, options: SwimOptions = {}) {
    this.world = createWorld<OpenedSwim>({
      seed,
      start: ({ name, transport, streams, clock, random }) => {
        const logger: Logger = { log: (level, _, fields) => void (level === 'warn' && this.warnings.push(fields)) };
        const ports = { transport: transport(port), streams: streams(port), clock, random, logger };
        const swim = createSwim(ports, { name: name.split('-')[0], ...options });
        swim.start();
        return swim;
      },
    });
  }

  /** Resolves with the result or the error. */
  join(name: string, seeds: readonly string[], how?: JoinOptions): Promise<unknown> {
    const addresses = seeds.map((seed) => this.world.address(seed, port));
    return this.world
      .node(name)
      .join(addresses, how)
      .catch((cause: unknown) => cause);
  }

  /** Starts or restarts members one after the other. */
  async start(names: Iterable<string>, seeds: readonly string[] = ['a'], how?: JoinOptions): Promise<this> {
    for (const name of names) {
      if (this.world.names.includes(name)) this.world.restart(name);
      else this.world.addNode(name);
      void this.join(name, seeds, how);
      await this.world.run(130);
    }
    return this;
  }

  async leave(name: string): Promise<void> {
    let hasLeft = false;
    void this.world
      .node(name)
      .leave()
      .then(() => (hasLeft = true));
    await this.world.runUntil(() => hasLeft);
    this.world.crash(name);
  }

  status(observer: string, name: string): string | undefined {
    return this.world
      .node(observer)
      .members()
      .find((member) => member.name === name)?.status;
  }

  /** The events about a member from now on, without suspicions. */
  watch(observer: string, name: string): readonly string[] {
    const types: string[] = [];
    this.world.node(observer).on((event) => {
      if ('member' in event && event.member.name === name && event.type !== 'suspect') types.push(event.type);
    });
    return types;
  }

  /** Whether these members list each other's current starts as alive. */
  isWhole(names: readonly string[]): boolean {
    const members = names.map((name) => this.world.node(name));
    return members.every((one) => {
      const alive = one.members().filter(({ status }) => status === 'alive');
      return members.every(({ self }) => alive.some(({ id }) => id === self.id));
    });
  }
}
