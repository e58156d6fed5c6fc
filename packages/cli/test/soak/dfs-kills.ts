// A file store of five nodes under load: random nodes are killed and come back empty, then bits are flipped in the files of one node.
// Every read must be right, the history of each file linearizable, and all copies must exist again in time. Prints one JSON document;
// exit code 8: a promise is broken.
//
//   npm run soak -- dfs-kills [--kills 6] [--files 500] [--flips 10000]     files of 1 MiB
import { createHash, randomBytes, randomInt } from 'node:crypto';
import {
  closeSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { StatDocument } from '@grp/node/api';
import type { Operation } from '@grp/sim';
import { withQuery, type NodeClient } from '../../src/client/http-client.ts';
import { bringDown } from '../../src/commands/cluster/control.ts';
import { readState } from '../../src/client/cluster-state.ts';
import { getBytes, putBytes, fetchRepair, untilRepaired } from '../../src/commands/dfs/files.ts';
import { bringUp, killNode, restartNode } from '../../src/index.ts';
import { openClients } from '../support/files.ts';
import { registerProblems } from './histories/judge.ts';

const { values } = parseArgs({
  options: {
    kills: { type: 'string', default: '6' },
    files: { type: 'string', default: '500' },
    flips: { type: 'string', default: '10000' },
  },
});
const mebibyte = 1_048_576;
const repairMsMax = 30_000;
const ids = ['n1', 'n2', 'n3', 'n4', 'n5'];
const dir = mkdtempSync(join(tmpdir(), 'grp-dfs-kills-'));
const template = { roles: ['swim', 'dfs'] } as const;
await bringUp({ dir, count: ids.length, basePort: 0, template, logFormat: 'json', timeoutMs: 120_000 });
const all = await openClients(dir);
/** Files that never change → their SHA-256. */
const digests = new Map<string, string>();
const operations: Operation[] = [];
const problems: string[] = [];
const figures: Record<string, number | readonly number[]> = {};
try {
  await putFiles(Number(values.files));
  await killUnderLoad(Number(values.kills));
  await flipBits(Number(values.flips));
  figures['peakMiB'] = ((await readState(dir))?.nodes ?? []).map(({ pid }) => peakMiB(pid));
} catch (cause) {
  problems.push(String(cause));
} finally {
  await bringDown({ dir, timeoutMs: 10_000 });
}
console.log(JSON.stringify({ ...figures, problems: problems.slice(0, 20), problemCount: problems.length }));
if (problems.length === 0) rmSync(dir, { recursive: true, force: true });
else console.error(`Logs and data: ${dir}`);
process.exitCode = problems.length === 0 ? 0 : 8;

async function putFiles(count: number): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    for (let index = next++; index < count; index = next++) {
      const bytes = randomBytes(mebibyte);
      await putBytes(clientsFrom(index), `kept/${index}`, bytes);
      digests.set(`kept/${index}`, digestOf(bytes));
    }
  };
  await Promise.all(Array.from({ length: 8 }, worker));
}

async function killUnderLoad(kills: number): Promise<void> {
  const stop = new AbortController();
  const clients = ['write', 'read', 'write', 'read', 'write', 'read'].map((f, index) => use(f, index, stop.signal));
  const repairsMs: number[] = [];
  for (let kill = 1; kill <= kills; kill++) {
    const victim = ids[randomInt(ids.length)] as string;
    const killedAt = performance.now();
    await killNode(dir, victim);
    await sleep(randomInt(1_500));
    await restartNode(dir, victim, { empty: true, timeoutMs: 60_000 });
    await untilWhole();
    repairsMs.push(Math.round(performance.now() - killedAt));
    console.error(`kill ${kill} (${victim}): all copies exist again after ${repairsMs.at(-1)} ms`);
  }
  stop.abort();
  await Promise.all(clients);
  if (Math.max(...repairsMs) > repairMsMax) problems.push(`a repair took ${Math.max(...repairsMs)} ms`);
  problems.push(...registerProblems(operations), ...(await wrongFiles()));
  Object.assign(figures, { operations: operations.length, repairsMs });
}

/** Reads or writes the same few files as the other clients. */
async function use(f: string, index: number, signal: AbortSignal): Promise<void> {
  for (let number = 0; !signal.aborted; number++) {
    await sleep(randomInt(100));
    const clients = clientsFrom(index + number);
    const key = `shared/${randomInt(12)}`;
    const bytes = randomBytes(randomInt(10) === 0 ? 2_000_000 : randomInt(1, 60_000));
    const value = f === 'write' ? digestOf(bytes) : null;
    const begun = { process: `c${index}:${number}`, f, key, value, call: performance.now(), return: null, out: null };
    try {
      const out = f === 'write' ? void (await putBytes(clients, key, bytes)) : (await getBytes(clients, key)).sha256;
      operations.push({ ...begun, type: 'ok', out: out ?? null, return: performance.now() });
    } catch (cause) {
      const isMissing = (cause as { readonly code?: string }).code === 'DFS_NOT_FOUND';
      operations.push({ ...begun, type: isMissing ? 'ok' : 'info', return: isMissing ? performance.now() : null });
      if (f === 'read' && !isMissing) problems.push(`read of ${key}: ${String(cause)}`);
    }
  }
}

async function flipBits(count: number): Promise<void> {
  const root = join(dir, 'nodes', ids[randomInt(ids.length)] as string, 'data/dfs');
  let files: readonly string[] = [];
  for (let flip = 0; flip < count; flip++) {
    // Files come and go while the node works.
    if (flip % 100 === 0) files = listLargeFiles(root);
    const path = files[randomInt(files.length)] as string;
    if (isLarge(path)) flipBit(path);
  }
  const before = (await fetchRepair(all)).copiesDone;
  problems.push(...(await wrongFiles()));
  const askedAt = performance.now();
  for (const client of all) await client.post('/v1/dfs/repair', {});
  let unfit = await unfitFiles();
  for (; unfit > 0 && performance.now() - askedAt < 180_000; unfit = await unfitFiles()) await sleep(100);
  const { copiesDone } = await fetchRepair(all);
  const copies = copiesDone < before ? copiesDone : copiesDone - before; // a new leader counts from zero
  if (unfit > 0) problems.push(`${unfit} files have less than three good copies`);
  if (count > 0 && copies === 0) problems.push('no corrupt copy was replaced');
  Object.assign(figures, { flips: count, copies, mendedMs: Math.round(performance.now() - askedAt) });
}

/** The files that are read with other bytes than were written. */
async function wrongFiles(): Promise<readonly string[]> {
  const wrong: string[] = [];
  for (const [index, [name, sha256]] of [...digests].entries()) {
    const found = await getBytes(clientsFrom(index), name).then(({ content }) => digestOf(content), String);
    if (found !== sha256) wrong.push(`${name}: ${found}`);
  }
  return wrong;
}

/** Counts the files without three good copies. Each holder reads its copy for this. */
async function unfitFiles(): Promise<number> {
  let count = 0;
  for (const [index, name] of [...digests.keys()].entries()) {
    const client = clientsFrom(index)[0] as NodeClient;
    const { replicas } = await client.get<StatDocument>(withQuery('/v1/dfs/stat', { name, verify: 'true' }));
    if (replicas.filter(({ state }) => state === 'live').length < 3) count++;
  }
  return count;
}

function listLargeFiles(folder: string): readonly string[] {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return names.map((name) => join(folder, name)).filter(isLarge);
}

function isLarge(path: string): boolean {
  const found = statSync(path, { throwIfNoEntry: false });
  return found?.isFile() === true && found.size >= mebibyte;
}

function flipBit(path: string): void {
  const descriptor = openSync(path, 'r+');
  const at = randomInt(statSync(path).size);
  const byte = Buffer.alloc(1);
  readSync(descriptor, byte, 0, 1, at);
  byte[0] = (byte[0] as number) ^ (1 << randomInt(8));
  writeSync(descriptor, byte, 0, 1, at);
  closeSync(descriptor);
}

async function untilWhole(): Promise<void> {
  await untilRepaired(all, { timeoutMs: 180_000, also: ({ servers }) => servers.every(({ up }) => up) });
}

/** Another node is asked first each time, so that a kill meets some of the clients. */
function clientsFrom(turn: number): readonly NodeClient[] {
  const at = turn % all.length;
  return [...all.slice(at), ...all.slice(0, at)];
}

function digestOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex');
}

/** The most memory that a process has used since its start. */
function peakMiB(pid: number): number {
  const kibibytes = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
  return Math.round(Number(kibibytes) / 1_024);
}
