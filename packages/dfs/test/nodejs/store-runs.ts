// Several runs of one blob store on a simulated disk: work, a fault, the next start, and a check of what must be there.
import type { Random } from '@grp/core';
import { below, chance, pick } from '@grp/core/internal';
import { createWorld, type DiskFaults, type SeedOutcome } from '@grp/sim';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import { scrub } from '../../src/nodejs/store/scrub.ts';
import { openSimulated, withDurableWrites } from './simulated-folder.ts';
import { isIntact, store } from './store-support.ts';

const sizes = [0, 1, 300, 300, 3_000, 4_096, 4_097, 20_000, 65_536, 65_537, 150_000];
const runs = 6;
const faults: readonly DiskFaults[] = [
  {},
  {},
  { full: true },
  { slowMs: 20 },
  { writeError: 0.02 },
  { syncError: 0.05 },
];

/** What the user of a store knows of one blob. `unsure`: the store has not responded, so it may be there or not. */
interface Known {
  readonly bytes: number;
  state: 'stored' | 'removed' | 'unsure';
}

/** @param scenario `plain`: no removed blob is stored again, and the system never has `writeDurably` */
export async function storeRuns(seed: number, scenario?: string): Promise<SeedOutcome> {
  const writesAgain = scenario !== 'plain';
  const isDurable = writesAgain && seed % 2 === 0;
  // On the small disk, space is soon short, so current segments are rewritten, too.
  const capacityBytes = (writesAgain && seed % 3 === 0 ? 1.5 : 64) * 1_048_576;
  const world = createWorld<BlobStore>({ seed, disk: { capacityBytes } });
  const { random } = world;
  const known = new Map<string, Known>();
  const violations: { readonly checker: string; readonly message: string }[] = [];
  const counts: Record<string, number> = {};
  const count = (what: string, times = 1): void => void (counts[what] = (counts[what] ?? 0) + times);
  const violate = (message: string): void => void violations.push({ checker: 'store', message });

  async function judge(opened: BlobStore, run: number): Promise<void> {
    for (const [blob, one] of known) {
      const isGood = opened.has(blob) && (await isIntact(opened, blob, one.bytes).catch(() => false));
      if (opened.has(blob) && !isGood) {
        // A later write may have reached the disk before this one. The store tells its readers, and the master replaces it.
        if (one.state === 'unsure') await opened.remove(blob);
        else violate(`run ${run}: ${blob} of ${one.bytes} is corrupt`);
      }
      const isHere = opened.has(blob);
      if (one.state === 'stored' && !isHere) violate(`run ${run}: ${blob} of ${one.bytes} is gone`);
      if (one.state === 'removed' && isHere) violate(`run ${run}: ${blob} of ${one.bytes} is back`);
      if (one.state === 'unsure') one.state = isHere ? 'stored' : 'removed';
    }
    for (const { blob } of opened.list(100_000)) if (!known.has(blob)) violate(`run ${run}: nobody stored ${blob}`);
    const { damaged } = await scrub(opened, { onDamaged: () => {}, bytesPerSecond: 1e12 });
    if (damaged > 0) violate(`run ${run}: the scrub found ${damaged} corrupt blobs`);
  }

  for (let run = 1; run <= runs && violations.length === 0; run++) {
    if (run === 1) world.addNode('n', (host) => openSimulated(host, isDurable ? withDurableWrites : undefined));
    else world.restart('n');
    await world.runUntil(() => world.everyNode(() => true), { what: 'the start of the store' });
    const opened = world.node('n');
    let isJudged = false;
    judge(opened, run).then(
      () => (isJudged = true),
      (cause: unknown) => violate(String(cause)),
    );
    await world.runUntil(() => isJudged || violations.length > 0, { what: 'reading all blobs' });
    const fault = pick(random, faults) ?? {};
    world.disk('n').setFaults(fault);
    for (let worker = 0; worker < 1 + below(random, 5); worker++) void work(opened, random.fork(`${run} ${worker}`));
    await world.run(20 + below(random, 300));
    const kind = chance(random, 0.6) ? 'host' : 'process';
    count(kind);
    count('compactions', opened.status().compactions);
    world.crash('n', kind);
    world.disk('n').setFaults({});
  }

  async function work(opened: BlobStore, own: Random): Promise<void> {
    const mine: string[] = [];
    const removed: string[] = [];
    const { clock } = world.host('n');
    for (;;) {
      await new Promise<void>((resolve) => clock.wakeAt(clock.now() + below(own, 5), resolve));
      const victim = chance(own, 0.4) ? pick(own, mine) : undefined;
      const again = writesAgain && victim === undefined && chance(own, 0.5) ? removed.pop() : undefined;
      const blob =
        victim ?? again ?? Array.from({ length: 4 }, () => own.nextU32().toString(16).padStart(8, '0')).join('');
      const one = known.get(blob) ?? { bytes: pick(own, sizes) as number, state: 'unsure' };
      known.set(blob, one);
      one.state = 'unsure';
      try {
        if (victim === undefined) await store(opened, one.bytes, { blob, isBuffered: false });
        else await opened.remove(blob);
        one.state = victim === undefined ? 'stored' : 'removed';
        if (victim === undefined) mine.push(blob);
        else mine.splice(mine.indexOf(blob), 1);
        if (victim !== undefined) removed.push(blob);
        count(again === undefined ? one.state : 'stored again');
      } catch (cause) {
        const { code } = cause as { readonly code?: string };
        count(code ?? String(cause));
        if (code !== 'DFS_DISK_FULL') return;
      }
    }
  }
  return { traceHash: world.traceHash(), violations, counts };
}
