import type { World } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import { valueState, type DeliveryLevel, type GroupHandle } from '../src/index.ts';
import { addressOf, groupWorld } from './support/world.ts';

const names = ['a', 'b', 'c', 'd', 'e'];
const crashed = ['a', 'b', 'c'];

/** Five members. The application of each one is the list of all messages. */
class ListWorld {
  readonly world: World<GroupHandle>;
  readonly lists = new Map<string, string[]>();
  /** Each acknowledged message, and the member that acknowledged it. */
  readonly acknowledged = new Map<string, string>();
  #written = 0;

  constructor(seed: number, delivery: DeliveryLevel) {
    const options = (name: string) => {
      const list: string[] = [];
      this.lists.set(name, list);
      const restore = (all: readonly string[]): void => void list.splice(0, list.length, ...all);
      return { delivery, hasUniqueNames: true, state: valueState<string[]>({ capture: () => list, restore }) };
    };
    this.world = groupWorld(names, options, seed);
  }

  async start(starting: readonly string[]): Promise<void> {
    const addresses = names.map((name) => addressOf(this.world, name));
    for (const name of starting) {
      const list = this.lists.get(name);
      this.world.node(name).on('message', ({ payload }) => void list?.push(new TextDecoder().decode(payload)));
      void this.world.node(name).join(addresses, { expect: 1, timeoutMs: 3_600_000 });
    }
    const isWhole = (): boolean =>
      this.world.everyNode(({ status, view }) => status === 'joined' && view?.members.length === names.length);
    await this.world.runUntil(isWhole, { withinMs: 30_000 });
  }

  async write(forMs: number): Promise<void> {
    for (let ms = 0; ms < forMs; ms += 50) {
      for (const name of names) {
        if (this.world.state(name) !== 'running') continue;
        const message = `${name} ${++this.#written}`;
        const sent = this.world.node(name).multicast(new TextEncoder().encode(message));
        sent.then(
          () => this.acknowledged.set(message, name),
          () => {},
        );
      }
      await this.world.run(50);
    }
  }
}

/** The leader is cut off for a moment. Then it crashes with two other members, and all three are restarted. */
async function membersWhoseMessagesAreLost(seed: number, delivery: DeliveryLevel): Promise<readonly string[]> {
  const group = new ListWorld(seed, delivery);
  const { world } = group;
  await group.start(names);
  await group.write(500);
  world.network.partition(['a'], ['b', 'c', 'd', 'e']);
  await group.write(300);
  for (const name of crashed) world.crash(name, 'host');
  world.network.heal();
  await group.write(4_000);
  for (const name of crashed) world.restart(name);
  await group.start(crashed);
  await world.run(500); // the member that joined last still sends its pending messages
  for (const list of group.lists.values()) expect(list).toEqual(group.lists.get('d'));
  const kept = new Set(group.lists.get('d'));
  const lost = [...group.acknowledged].filter(([message]) => !kept.has(message));
  return [...new Set(lost.map(([, name]) => name))];
}

describe('after a majority has crashed and was restarted', () => {
  test.each(['agreed', 'safe'] as const)('the group has all that was acknowledged, with %s', async (delivery) => {
    for (let seed = 1; seed <= 3; seed++) expect(await membersWhoseMessagesAreLost(seed, delivery)).toEqual([]);
  });
});
