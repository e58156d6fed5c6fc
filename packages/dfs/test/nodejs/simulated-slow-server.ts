// One of three real file servers is slow, in one or both directions. A client must be served as if that server were dead.
import { chance, pick, sleep } from '@grp/core/internal';
import { inStore, type Scene } from './simulated-store.ts';

const servers = ['n1', 'n2', 'n3'];
/** Each is more than the slow line carries. */
const loads = [
  { bytes: 12_000, everyMs: 60 }, // it comes with the lookup
  { bytes: 40_000, everyMs: 100 },
  { bytes: 200_000, everyMs: 400 },
  { bytes: 600_000, everyMs: 800 },
  { bytes: 2_000_000, everyMs: 2_000 },
] as const;
/** Longer than a client remembers a slow server. */
const durationMs = 50_000;
const withinMs = 3_000;

/** It is a violation if fewer than 95 % of the calls succeed in time. */
export async function slowServerRun(seed: number) {
  const load = loads[seed % loads.length] ?? loads[0];
  let onTime: readonly boolean[] = [];
  await inStore(async (scene) => void (onTime = await work(scene, load)), undefined, servers, seed);

  const latePercent = (100 * onTime.filter((is) => !is).length) / onTime.length;
  const message = `Beside one slow server, ${Math.ceil(latePercent)} % of the calls took over ${withinMs} ms, or failed.`;
  return { violations: latePercent <= 5 ? [] : [{ checker: 'progress', message }], figures: { latePercent } };
}

/** Puts and gets at a fixed rate. Returns for each whether it has succeeded in time. */
async function work(
  { world, open, clock, service }: Scene,
  { bytes, everyMs }: (typeof loads)[number],
): Promise<boolean[]> {
  const random = world.random.fork('load');
  const slow = pick(random, servers) as string;
  const client = open({ replicas: 3, ...(chance(random, 0.3) && { near: slow }) });
  for (const { id: node, incarnation } of (await client.servers()).servers) {
    await service.answer({ kind: 'heartbeat', node, incarnation, freeBytes: 1e12 });
  }
  const content = Buffer.alloc(bytes, 'x');
  await client.put('read', content);
  await sleep(clock, 1_000);

  const direction = pick(random, ['outgoing', 'incoming', 'both']);
  const bandwidth = pick(random, [31_250, 125_000]) as number;
  if (direction !== 'incoming') world.network.set({ bandwidth }, { from: slow });
  if (direction !== 'outgoing') world.network.set({ bandwidth }, { to: slow });

  const call = async (): Promise<boolean> => {
    const dueAt = clock.now() + withinMs;
    if (chance(random, 0.25)) await client.put('written', content);
    else if (!content.equals(await client.read('read'))) return false;
    return clock.now() <= dueAt;
  };
  const calls: Promise<boolean>[] = [];
  for (; calls.length < durationMs / everyMs; await sleep(clock, everyMs)) calls.push(call().catch(() => false));
  return Promise.all(calls);
}
