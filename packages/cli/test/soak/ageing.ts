// Nothing grows with time: a node and a program hold every kind of handle that lives long, on a fast clock. They share one
// process, and so one clock. Prints one JSON document; exit code 8: memory, descriptors or timers have grown, or a handle no
// longer works. The soak `memory` is its counterpart: clusters under load, in real time.
//
//   npm run soak -- ageing [--turns 10000] [--snapshots DIR]
//
// A turn is 500 ms. `--snapshots` writes the heap at the first and the last sample, to compare in Chrome's developer tools.
// That changes the heap, so the verdict of such a run does not count.
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { getHeapSpaceStatistics, setFlagsFromString, writeHeapSnapshot } from 'node:v8';
import { collectGarbage } from '@grp/testkit/garbage';
import { advance, installClock, slowly, timerCount } from './ageing/fast-clock.ts';
import { jobMs, openHandles, turnMs } from './ageing/handles.ts';

const { values } = parseArgs({
  options: { turns: { type: 'string', default: '10000' }, snapshots: { type: 'string' } },
});
const turns = Number(values.turns);
const sampleCount = 20;
/** Until this sample, caches fill and functions are compiled. */
const firstSample = 8;
const turnsPerUse = 50;
/**
 * A `Promise.race` on a pending promise leaves about 300 bytes. The compiler's data and the cache of addresses still grow a
 * little. Descriptors and timers vary with the open connections.
 */
const growthMax = { bytesPerTurn: 200, descriptors: 16, timers: 8 };

type Sample = Readonly<Record<'bytes' | 'descriptors' | 'timers', number>>;

async function measure(): Promise<Sample> {
  await collectGarbage();
  const data = getHeapSpaceStatistics().filter((space) => !/code|trusted/.test(space.space_name));
  const bytes = data.reduce((sum, space) => sum + space.space_used_size, process.memoryUsage().arrayBuffers);
  return { bytes, descriptors: readdirSync('/dev/fd').length, timers: timerCount() };
}

/** The smaller of two measurements, because a server holds some buffers only for a while. */
async function takeSample(): Promise<Sample> {
  const first = await measure();
  await advance(15_000);
  const second = await measure();
  return first.bytes < second.bytes ? first : second;
}

/** Compares the halves of the samples by their least values, because logs grow and shrink. */
function growthOf(samples: readonly Sample[]): typeof growthMax {
  const half = samples.length / 2;
  const of = (figure: keyof Sample): number => {
    const all = samples.map((one) => one[figure]);
    return Math.min(...all.slice(half)) - Math.min(...all.slice(0, half));
  };
  const bytesPerTurn = Math.round(of('bytes') / ((half * turns) / sampleCount));
  return { bytesPerTurn, descriptors: of('descriptors'), timers: of('timers') };
}

// V8 would free the functions of the start after a while, which would hide a leak.
setFlagsFromString('--no-flush-bytecode');
installClock();
const dir = mkdtempSync(join(tmpdir(), 'grp-ageing-'));
process.on('exit', () => rmSync(dir, { recursive: true, force: true }));

const reports = new Map<string, number>();
const held = await slowly(
  openHandles(dir, (handle) => {
    reports.set(handle, 0);
    return () => void reports.set(handle, (reports.get(handle) ?? 0) + 1);
  }),
);

const samples: Sample[] = [];
let pending = 0;
for (let at = 0; at < sampleCount; at++) {
  for (let turn = 0; turn < turns / sampleCount; turn += turnsPerUse) {
    pending++;
    void Promise.all(held.map(async ({ use }) => use?.())).then(() => pending--);
    await advance(turnsPerUse * turnMs);
  }

  samples.push(await takeSample());
  process.stderr.write(`${(100 * (at + 1)) / sampleCount} % ${JSON.stringify(samples.at(-1))}\n`);
  if (values.snapshots !== undefined && [firstSample, sampleCount - 1].includes(at)) {
    writeHeapSnapshot(join(values.snapshots, `${at}.heapsnapshot`));
  }
}

// A handle that has ended does not grow either.
const before = new Map(reports);
await slowly(Promise.all(held.map(({ wake }) => wake())));
await advance(10_000);

const growth = growthOf(samples.slice(firstSample));
const figures = Object.keys(growth) as (keyof typeof growth)[];
const problems = [
  ...figures.filter((one) => !(growth[one] <= growthMax[one])).map((one) => `${one} is above ${growthMax[one]}`),
  ...[...reports].filter(([handle, count]) => count === before.get(handle)).map(([handle]) => `${handle} is silent`),
  ...(pending > 0 ? [`${pending} calls have not ended`] : []),
  ...((reports.get('job') ?? 0) * jobMs < turns * turnMs ? ['the job has missed runs'] : []),
];
const { user, system } = process.cpuUsage();
const cpuSeconds = Math.round((user + system) / 1e6);
console.log(JSON.stringify({ turns, cpuSeconds, growth, reports: Object.fromEntries(reports), problems }, null, 2));
process.exit(problems.length === 0 ? 0 : 8);
