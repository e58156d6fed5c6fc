import type { Address, Clock, GrpError } from '@grp/core';
import { sleep } from '@grp/core/internal';
import type { World } from '@grp/sim';
import { valueState, type GroupHandle, type GroupOptions, type JoinOptions } from '../../src/index.ts';
import { addressOf, groupWorld } from './world.ts';

/** One start of a program that keeps the list of all messages. */
export interface ListProcess {
  items: string[];
  /** How often it got the event `excluded`. */
  exclusions: number;
  /** The codes that `onError` got. */
  readonly errors: string[];
  /** Runs inside `restore`, before the list is replaced. */
  onRestore?: (items: readonly string[]) => unknown;
}

/** A transfer takes 20 round trips, so that a fault can hit it. */
const padding = 'x'.repeat(20_000);
const config = { stateChunkBytes: 1_024, stateWindowBytes: 1_024 };

/** The lookup of the seed `slow` takes 3 s, and finds nothing. */
const resolverOf = (clock: Clock) => async (seeds: readonly string[]) => {
  if (seeds.includes('slow')) await sleep(clock, 3_000);
  return { addresses: seeds.filter((seed) => seed !== 'slow') as Address[], failures: [] };
};

/** Members whose state is the list of all messages. */
export class Lists {
  readonly world: World<GroupHandle>;
  /** Every message that any member has delivered. */
  readonly delivered = new Set<string>();
  captures = 0;
  readonly #processes = new Map<string, ListProcess>();

  constructor(names: readonly string[], optionsOf: (name: string) => GroupOptions = () => ({}), seed = 1) {
    const options = (name: string): GroupOptions => ({ ...this.#open(name), ...optionsOf(name) });
    this.world = groupWorld(names, options, seed, undefined, [], resolverOf);
    this.world.network.set({ delay: 10 });
  }

  process(name: string): ListProcess {
    return this.#processes.get(name) as ListProcess;
  }

  /** Starts the process if it is down. If its join fails, it ends at once, and this resolves with the error. */
  async join(name: string, seeds: readonly string[], options: JoinOptions = {}): Promise<GrpError | undefined> {
    const { world } = this;
    if (world.state(name) === 'crashed') world.restart(name);
    const group = world.node(name);
    const process = this.process(name);
    group.on('excluded', () => process.exclusions++);
    group.on('message', ({ payload }) => {
      const item = new TextDecoder().decode(payload);
      process.items.push(item);
      this.delivered.add(item);
    });

    const addresses = seeds.map((seed) => (seed === 'slow' ? seed : addressOf(world, seed)));
    try {
      await group.join(addresses, { timeoutMs: 3_600_000, ...options });
      return undefined;
    } catch (cause) {
      if (this.process(name) === process) world.crash(name);
      return cause as GrpError;
    }
  }

  /** These members form a group that is no longer new, and deliver `milk`. */
  async form(names: readonly string[], options: JoinOptions = {}): Promise<void> {
    const seeds = options.expect === undefined ? names.slice(0, 1) : this.world.names;
    for (const name of names) void this.join(name, seeds, options);
    await this.untilWhole(names);
    void this.send(names[0] as string, 'milk');
    await this.world.run(11_000);
  }

  /** Resolves with `delivered`, or with the code of the error. */
  send(name: string, item: string): Promise<string> {
    const sent = this.world.node(name).multicast(new TextEncoder().encode(item));
    return sent.then(
      () => 'delivered',
      (cause: unknown) => (cause as GrpError).code,
    );
  }

  isWhole(names: readonly string[] = this.world.names): boolean {
    if (names.some((name) => this.world.state(name) !== 'running')) return false;
    const groups = names.map((name) => this.world.node(name));
    const positions = groups.map(
      ({ foundingId, view, delivered }) => `${foundingId} ${view?.id} ${delivered.orderHash}`,
    );
    const areIn = groups.every(({ status, view }) => status === 'joined' && view?.members.length === names.length);
    return areIn && new Set(positions).size === 1;
  }

  async untilWhole(names: readonly string[] = this.world.names): Promise<void> {
    for (const endsAt = this.world.now + 90_000; !this.isWhole(names); await this.world.run(100)) {
      if (this.world.now > endsAt) throw new Error(`The members form no group: ${this.#statuses()}`);
    }
  }

  #statuses(): string {
    const describe = (name: string): string => {
      const { status, foundingId, view, trouble } = this.world.node(name);
      return `${name} is ${status} in ${foundingId}/${view?.id} of ${view?.members.length} (${trouble})`;
    };
    const running = this.world.names.filter((name) => this.world.state(name) === 'running');
    return running.map(describe).join('; ');
  }

  #open(name: string): GroupOptions {
    const process: ListProcess = { items: [], exclusions: 0, errors: [] };
    this.#processes.set(name, process);
    const state = valueState<{ items: string[]; padding: string }>({
      capture: () => {
        this.captures++;
        return { items: process.items, padding };
      },
      async restore({ items }) {
        await process.onRestore?.(items);
        process.items = items;
      },
    });
    return { state, config, onError: ({ code }) => void process.errors.push(code) };
  }
}
