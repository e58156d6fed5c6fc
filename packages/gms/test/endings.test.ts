// Ends a member in each way, at each step of a join and of a view change. Its process stops as soon as its call returns.
import { endings, phases, sizes, stepMs, ways, type Ending } from '@grp/testkit/endings';
import { describe, expect, test } from 'vitest';
import { valueState } from '../src/index.ts';
import { Service } from './support/service.ts';

/** A join takes 14 steps, with the handshake of the links and the transfer of the state. */
const lastStep = 16;

const leaveOptions = { leave: {}, 'short timeout': { timeoutMs: 1 }, abort: { signal: AbortSignal.abort() } };

/** Members whose state is the sum of all messages. */
function openSums(names: readonly string[]) {
  const sums = new Map(names.map((name) => [name, 0]));
  const stateOf = (name: string) =>
    valueState({ capture: () => sums.get(name) ?? 0, restore: (sum) => sums.set(name, sum) });
  const service = new Service(names, { member: (name) => ({ state: stateOf(name) }) });
  service.world.network.set({ delay: stepMs });
  for (const name of names) {
    service.world.node(name).on('message', ({ payload }) => sums.set(name, (sums.get(name) ?? 0) + (payload[0] ?? 0)));
  }
  return { service, sums };
}

/** What has gone wrong for the members that stay. */
async function harmOf({ way, phase, size, who, step }: Ending): Promise<string[]> {
  const names = ['a', 'b', 'c'].slice(0, size);
  const joiner = phase === 'join' || way === 'cancelled join' ? names.at(-1) : undefined;
  const all = phase === 'view change' ? [...names, 'leaver'] : names;
  const founders = all.filter((name) => name !== joiner);
  const { service, sums } = openSums(all);
  const { world } = service;
  await service.form(founders);
  await service.result(world.node('a').multicast(Uint8Array.of(7)));
  await world.run(100);

  const name = names[who] as string;
  const ender = world.node(name);
  const cancel = new AbortController();
  const stop = (one: string) => () => world.state(one) === 'running' && world.crash(one, 'host');
  if (phase === 'view change') void world.node('leaver').leave().then(stop('leaver'));
  if (joiner !== undefined) world.node(joiner).join(founders, { signal: cancel.signal }).catch(stop(joiner));
  await world.run(step * stepMs + 1);

  if (way === 'cancelled join') cancel.abort();
  else if (way === 'close') void ender.close().then(stop(name));
  else void ender.leave(leaveOptions[way]).then(stop(name));
  await world.run(way === 'close' ? 6_500 : 3_000);

  const others = names.filter((one) => one !== name);
  // The only member can end before the joiner is in its view, or crash before the joiner has the state.
  const isAlone = founders.length === 1 && name === 'a' && (way === 'close' || ender.view?.id === 1);
  if (isAlone && sums.get('b') === 0) return [];
  // `close` counts as a crash. If it takes the majority, the others continue after `down`.
  const blocked = others.find((one) => world.node(one).trouble?.includes('needs a majority'));
  if (way === 'close' && blocked !== undefined) {
    world.node(blocked).down([name, 'leaver']);
    await world.run(3_000);
  }

  for (const one of others) {
    world
      .node(one)
      .multicast(Uint8Array.of(1))
      .catch(() => {});
  }
  await world.run(200);
  const harmed = others.filter((one) => sums.get(one) !== 7 + others.length);
  const problems = [
    ...harmed.map((one) => `${one}: ${world.node(one).trouble}`),
    ...service.problems,
    ...ender.problems,
  ];
  return problems.map((problem) => `${name} ends at step ${step}: ${problem}`);
}

describe.each(sizes)('in a group of %i', (size) => {
  describe.each(phases)('during a %s', (phase) => {
    test.each(ways)('the others continue with their state after a member ends by %s', async (way) => {
      const rows = endings(lastStep).filter((row) => row.size === size && row.phase === phase && row.way === way);
      const harm: string[] = [];
      for (const row of rows) harm.push(...(await harmOf(row)));
      expect(harm).toEqual([]);
    });
  });
});
