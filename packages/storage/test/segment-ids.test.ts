// A recycled segment is renamed from `ID.seg` to `ID.spare`, which would replace a spare file with the same id.
import { expect, test } from 'vitest';
import { done, durable, entries, oneHost, open } from './world.ts';

test('no segment gets the id of a spare file, however often the log is reopened', async () => {
  const world = oneHost();
  for (let run = 0; run < 4; run++) {
    const log = await open(world);
    await durable(world, log, log.append(entries(2 * run + 1, 2 * run + 2)));
    await world.run(1_000);
    await done(world, log.close());
    const files = await done(world, world.host('a').disk.list('log/'));
    const ids = files.flatMap((file) => /(\d+)\.(?:seg|spare)$/.exec(file)?.[1] ?? []);
    // There are at least the active segment, the prepared one, and two files for restarts.
    expect(ids.length).toBeGreaterThanOrEqual(4);
    expect(ids).toEqual([...new Set(ids)]);
  }
});
