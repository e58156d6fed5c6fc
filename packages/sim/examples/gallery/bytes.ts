// Classic mistakes with disks and streams. Each scenario runs with its mistake, or with `isFixed` without it.
import type { Disk } from '@grp/core';
import { chaos, createWorld, type SeedOutcome, type Violation } from '@grp/sim';

/** A write is acknowledged while it is only in the page cache. */
export function acknowledgedBeforeFsync(seed: number, isFixed: boolean): Promise<SeedOutcome> {
  return runCounter(seed, async (disk, bytes, acknowledge) => {
    await disk.write('next', 0, bytes);
    if (!isFixed) acknowledge();
    await disk.sync('next');
    await disk.rename('next', 'count');
    await disk.syncDirectory('');
    acknowledge();
  });
}

/** The file is synced, but its new name is not. */
export function directoryNotSynced(seed: number, isFixed: boolean): Promise<SeedOutcome> {
  return runCounter(seed, async (disk, bytes, acknowledge) => {
    await disk.write('next', 0, bytes);
    await disk.sync('next');
    await disk.rename('next', 'count');
    if (isFixed) await disk.syncDirectory('');
    acknowledge();
  });
}

/** The file gets its name before its content is on disk. After a power cut it is empty, and the node never starts again. */
export function renamedBeforeFsync(seed: number, isFixed: boolean): Promise<SeedOutcome> {
  return runCounter(seed, async (disk, bytes, acknowledge) => {
    await disk.write('next', 0, bytes);
    if (isFixed) await disk.sync('next');
    await disk.rename('next', 'count');
    await disk.syncDirectory('');
    await disk.sync('count');
    acknowledge();
  });
}

type Save = (disk: Disk, bytes: Uint8Array, acknowledge: () => void) => Promise<void>;

/** A node counts to 5 on its disk, while its power fails now and then. */
async function runCounter(seed: number, save: Save): Promise<SeedOutcome> {
  const violations: Violation[] = [];
  let acknowledged = 0;
  const acknowledge = (count: number): void => void (acknowledged = count);
  const world = createWorld({
    seed,
    nodes: ['a'],
    async start({ disk, exit }) {
      const exists = (await disk.list('')).includes('count');
      const [stored = 0] = exists ? await disk.read('count', 0, 1) : [];
      if (exists && stored === 0) exit('the file is corrupt');
      else if (stored < acknowledged) violations.push({ checker: 'durability', message: `${acknowledged} is lost.` });
      for (let count = stored + 1; count <= 5; count++) {
        await save(disk, Uint8Array.of(count), () => acknowledge(count));
      }
      return { isDone: true };
    },
  });
  chaos(world, { kinds: ['host-crash'], everyMs: 15, lastsMs: 5, downMax: 1 });
  await world.run(50);
  world.calm();
  await world.runUntil(() => world.everyNode(({ isDone }) => isDone), { withinMs: 1_000, what: 'the node is back' });
  return { traceHash: world.traceHash(), violations };
}

/** The receiver takes each chunk of a stream for one message. */
export function noFraming(seed: number, isFixed: boolean): SeedOutcome {
  const sent = ['set x 1', 'set y 2', 'get x'];
  const received: string[] = [];
  const world = createWorld({ seed, nodes: ['client', 'server'], start: ({ streams }) => streams(1) });
  world.node('server').onAccept(() => {
    let rest = '';
    return {
      onData(bytes) {
        const text = String.fromCodePoint(...bytes);
        if (!isFixed) {
          received.push(text.trim());
          return;
        }
        const lines = (rest + text).split('\n');
        rest = lines.pop() ?? '';
        received.push(...lines);
      },
    };
  });

  chaos(world, { kinds: ['delay'] });
  const stream = world.node('client').dial(world.address('server', 1), {});
  for (const line of sent) stream.write(new TextEncoder().encode(`${line}\n`));
  world.runFor(10_000);
  const violations = received.join() === sent.join() ? [] : [{ checker: 'framing', message: received.join(' | ') }];
  return { traceHash: world.traceHash(), violations };
}
