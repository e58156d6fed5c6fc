// What a durable append costs beside the bare disk, in one run: npm run bench -- wal [--seconds 2] [--json]
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { systemClock } from '@grp/core';
import { type LogEvent, openLog } from '../src/index.ts';
import { nodeDisk } from '../src/nodejs/index.ts';

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '2' },
    dir: { type: 'string', default: tmpdir() },
    json: { type: 'boolean', default: false },
  },
});
const secondsEach = Number(values.seconds);
const folder = fs.mkdtempSync(join(values.dir, 'grp-bench-wal-'));
const payload = new Uint8Array(256).fill(7);
const fileBytes = 33_554_432;

/** One write and one fsync of as many bytes, without any format, in a file that has its size. */
async function openBare() {
  const file = await fs.promises.open(join(folder, 'bare'), 'w+');
  await file.write(new Uint8Array(fileBytes));
  await file.sync();
  let at = 0;
  return async (count: number): Promise<void> => {
    const bytes = new Uint8Array(count * (40 + payload.length)).fill(7);
    if (at + bytes.length > fileBytes) at = 0;
    fs.writeSync(file.fd, bytes, 0, bytes.length, at);
    at += bytes.length;
    await file.datasync();
  };
}

async function openOurs() {
  const log = await openLog({ disk: nodeDisk(join(folder, 'log')), clock: systemClock() });
  const heard = (type: LogEvent['type']): Promise<void> =>
    new Promise((resolve) => {
      const cancel = log.on((event) => {
        if (event.type === 'failed') throw event.error;
        if (event.type !== type) return;
        cancel();
        resolve();
      });
    });
  return async (count: number): Promise<void> => {
    const first = log.entries.lastIndex + 1;
    const entries = Array.from({ length: count }, (_, index) => ({ index: first + index, term: 1, payload }));
    try {
      log.append(entries);
    } catch {
      // The next segment is not filled with zeros yet, because this program does nothing but append.
      await heard('room');
      log.append(entries);
    }
    await heard('durable');
  };
}

const ways = { 'bare disk': await openBare(), log: await openOurs() };
const rows = [];
for (const batch of [1, 16, 64, 256]) {
  for (const [name, write] of Object.entries(ways)) {
    const micros: number[] = [];
    for (const until = performance.now() + secondsEach * 1_000; performance.now() < until;) {
      const from = performance.now();
      await write(batch);
      micros.push((performance.now() - from) * 1_000);
    }
    const sorted = micros.toSorted((a, b) => a - b);
    const [p50Us, p99Us] = [0.5, 0.99].map((share) => Math.round(sorted[Math.floor(sorted.length * share)] ?? 0));
    rows.push({ name, batch, entriesPerSecond: Math.round((micros.length * batch) / secondsEach), p50Us, p99Us });
  }
}
fs.rmSync(folder, { recursive: true, force: true });
if (values.json) console.log(JSON.stringify({ schema: 'grp.bench.wal/1', payloadBytes: 256, secondsEach, rows }));
else console.table(rows);
process.exit();
