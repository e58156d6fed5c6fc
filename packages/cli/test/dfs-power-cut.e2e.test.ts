// All processes are killed at once, at any moment. Every file that was confirmed must still be there.
import { randomBytes, randomInt } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { killNode, restartNode, killClusterNow } from '../src/commands/cluster/control.ts';
import { nodeFiles } from '../src/client/cluster-state.ts';
import { getBytes, putBytes, untilRepaired } from '../src/commands/dfs/files.ts';
import { openClients } from './support/files.ts';
import { runGrp } from './support/process.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-dfs-power-cut-'));
const nodes = ['n1', 'n2', 'n3'];
const rounds = 3;

beforeAll(async () => {
  const args = ['-n', '3', '--role', 'dfs', '--base-port', '0', '--detach', '--dir', dir];
  const up = await runGrp('cluster', 'up', ...args);
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
}, 120_000);
afterAll(() => {
  killClusterNow(dir);
  rmSync(dir, { recursive: true, force: true });
});

async function killAll(): Promise<void> {
  await Promise.all(nodes.map((id) => killNode(dir, id)));
}

async function restartAll(): Promise<void> {
  await Promise.all(nodes.map((id) => restartNode(dir, id, { empty: false, timeoutMs: 60_000 })));
}

/** The names of files that are missing or different. */
async function changed(files: ReadonlyMap<string, Buffer>): Promise<readonly string[]> {
  const clients = await openClients(dir);
  const found: string[] = [];
  for (const [name, content] of files) {
    const got = await getBytes(clients, name).catch((cause: unknown) => String(cause));
    if (typeof got === 'string') found.push(`${name}: ${got}`);
    else if (!got.content.equals(content)) found.push(`${name}: other content`);
  }
  return found;
}

/** Puts files of all sizes one after another until `signal` aborts, and notes the confirmed ones. */
async function putMany(prefix: string, confirmed: Map<string, Buffer>, signal: AbortSignal): Promise<void> {
  const clients = await openClients(dir);
  for (let number = 0; !signal.aborted; number++) {
    const content = randomBytes(randomInt(2) === 0 ? randomInt(16_384) : randomInt(1_000_000));
    const name = `${prefix}/${number}`;
    const put = await putBytes(clients, name, content, { signal }).catch(() => undefined);
    if (put !== undefined) confirmed.set(name, content);
  }
}

// The log of the metadata has them before the servers have stored their copies.
test('small files outlive the end of all nodes right after their puts', async () => {
  const clients = await openClients(dir);
  const files = new Map(Array.from({ length: 30 }, (_, number) => [`f${number}`, randomBytes(4_096)]));
  await Promise.all([...files].map(([name, content]) => putBytes(clients, name, content)));
  await killAll();
  await restartAll();
  expect(await changed(files)).toEqual([]);
  await untilRepaired(await openClients(dir), { timeoutMs: 60_000 });
}, 240_000);

test('files outlive the end of all nodes at any moment of puts, again and again', async () => {
  const confirmed = new Map<string, Buffer>();
  for (let round = 0; round < rounds; round++) {
    const end = new AbortController();
    const before = confirmed.size;
    const puts = [0, 1, 2].map((writer) => putMany(`${round}/${writer}`, confirmed, end.signal));
    // On a busy machine, the first put can take longer than all of the rest.
    await expect.poll(() => confirmed.size).toBeGreaterThan(before);
    await sleep(randomInt(1_500));
    await killAll();
    end.abort();
    await Promise.all(puts);
    await restartAll();
    expect(await changed(confirmed), `after end ${round + 1} of all nodes`).toEqual([]);
  }
  await untilRepaired(await openClients(dir), { timeoutMs: 60_000 });
}, 600_000);

// The log still counts the lost copies when the third server starts.
test('files outlive the end of all nodes with the loss of two disks', async () => {
  const files = new Map(Array.from({ length: 5 }, (_, number) => [`big${number}`, randomBytes(300_000)]));
  const clients = await openClients(dir);
  for (const [name, content] of files) await putBytes(clients, name, content);
  await untilRepaired(clients, { timeoutMs: 60_000 });
  await killAll();
  for (const id of ['n2', 'n3']) rmSync(join(nodeFiles(dir, id).data, 'dfs'), { recursive: true });
  await restartAll();
  expect(await changed(files)).toEqual([]);
  await untilRepaired(await openClients(dir), { timeoutMs: 60_000 });
}, 240_000);
