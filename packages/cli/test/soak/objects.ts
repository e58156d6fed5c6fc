// A bucket with very many small objects on three real nodes: how fast clients store them, what each node needs for them, and how
// long lists take. Then nodes restart, the leader is killed during puts, and half of the objects is deleted. Prints one JSON
// document; exit code 8: an object is missing or wrong, or the space of deleted objects does not come back.
//
//   npm run soak -- objects [--objects 300000] [--step 100000] [--bytes 1000] [--connections 64] [--port 0]
import type { ChildProcess } from 'node:child_process';
import { lstatSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { startProcess, stopProcess } from '@grp/testkit/soak-processes';
import type { RaftStatusDocument, RepairDocument } from '@grp/node/api';
import { Connection, sentOf, type Sent } from '@grp/testkit/s3-connection';
import { NodeClient } from '../../src/client/http-client.ts';
import { freeBasePorts, portsPerNode } from '../../src/commands/cluster/up.ts';
import { nodeEntry } from '../../src/entry.ts';
import type { NodeSpec } from '../../src/commands/node/run.ts';

const { values } = parseArgs({
  options: {
    objects: { type: 'string', default: '300000' },
    step: { type: 'string', default: '100000' },
    bytes: { type: 'string', default: '1000' },
    connections: { type: 'string', default: '64' },
    /** The first port of the first node. 0: free ones. */
    port: { type: 'string', default: '0' },
  },
});
const [total, step, connections] = [Number(values.objects), Number(values.step), Number(values.connections)];
const pageMax = 1_000;
const megabyte = 1_048_576;
const content = sentOf(Buffer.alloc(Number(values.bytes), 'small object '));

interface Running {
  readonly id: string;
  readonly ports: { readonly base: number; readonly s3: number };
  readonly client: NodeClient;
  child: ChildProcess | undefined;
  /** The longest step since the last poll. */
  pauseMs: number;
}

const dir = mkdtempSync(join(tmpdir(), 'grp-objects-'));
const bases =
  values.port === '0'
    ? await freeBasePorts('127.0.0.1', 3)
    : [0, 1, 2].map((index) => Number(values.port) + index * portsPerNode);
const nodes = bases.map((base, index): Running => {
  const client = NodeClient.local(`http://127.0.0.1:${base + portsPerNode - 1}`, 600_000);
  return { id: `n${index + 1}`, ports: { base, s3: base + 3 }, client, child: undefined, pauseMs: 0 };
});
const key = { id: '', secret: '' };
const problems: string[] = [];
const figures: Record<string, unknown> = {};
/** Of the objects that must exist, the one with number 7 has bit 7. */
const isStored = new Uint8Array(2 * total);

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));
process.on('exit', () => nodes.forEach(({ child }) => child?.kill('SIGKILL')));
try {
  await Promise.all(nodes.map(start));
  await untilWhole();
  Object.assign(key, await nodes[0]?.client.post('/v1/dfs/key', { user: 'soak' }));
  await request(nodes[0] as Running, 'PUT', '/many');
  const steps: object[] = [];
  for (let from = 0; from < total; from += step) {
    const filled = await fill(from, Math.min(total, from + step));
    await untilWhole();
    steps.push(note({ objects: from + step, ...filled, ...(await poll()) }));
  }
  figures['steps'] = steps;
  await restarts();
  await killLeader();
  await snapshotDuringPuts();
  await deleteHalf();
} catch (cause) {
  problems.push(cause instanceof Error ? (cause.stack ?? cause.message) : String(cause));
} finally {
  await Promise.all(nodes.map((node) => stop(node)));
}
console.log(JSON.stringify({ ...figures, problems: problems.slice(0, 20) }, undefined, 2));
if (problems.length === 0) rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
else console.error(`Logs and data: ${dir}`);
process.exit(problems.length === 0 ? 0 : 8);

async function start(node: Running): Promise<void> {
  const { id, ports } = node;
  const folder = join(dir, id);
  mkdirSync(folder, { recursive: true });
  const at = (port: number): string => `127.0.0.1:${port}`;
  const join3 = bases.map(at);
  const options: NodeSpec['options'] = {
    name: id,
    roles: ['swim', 'dfs'],
    bind: at(ports.base),
    join: join3,
    expect: 3,
    http: at(ports.base + portsPerNode - 1),
    s3: at(ports.s3),
    dataDir: join(folder, 'data'),
  };
  const spec: NodeSpec = { options, logFormat: 'json', joinTimeoutMs: 0 };
  const files = ['options.json', 'exit.json'].map((name) => join(folder, name));
  writeFileSync(files[0] as string, JSON.stringify(spec));
  const watch = fileURLToPath(new URL('support/pauses.ts', import.meta.url));
  const command = [process.execPath, '--import', watch, ...nodeEntry(), ...files];
  const child = startProcess(command, { log: join(folder, 'log'), hasChannel: true });
  child.on('message', (pauseMs) => (node.pauseMs = Math.max(node.pauseMs, Number(pauseMs))));
  node.child = child;
  while (!(await node.client.ready().catch(() => false))) {
    if (child.exitCode !== null) throw new Error(`${id} has ended`);
    await sleep(50);
  }
  await sleep(600); // it has reported the steps before it was ready, which delay nobody
  node.pauseMs = 0;
}

async function stop(node: Running, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
  const { child } = node;
  node.child = undefined;
  await stopProcess(child, signal);
}

/** Returns the leader of the metadata, and one of the others. */
async function places(): Promise<{ readonly leader: Running; readonly follower: Running }> {
  for (;;) {
    for (const node of nodes) {
      const status = await node.client.get<RaftStatusDocument>('/v1/raft/status?group=dfs-meta').catch(() => undefined);
      const follower = nodes.find((one) => one !== node && one.child !== undefined);
      if (status?.role === 'leader' && follower !== undefined) return { leader: node, follower };
    }
    await sleep(50);
  }
}

/** Resolves when every object has three copies, and nothing is left to delete. Returns the time. */
async function untilWhole(): Promise<number> {
  const from = performance.now();
  for (;;) {
    const { leader } = await places();
    const repair = await leader.client.get<RepairDocument>('/v1/dfs/repair').catch(() => undefined);
    if (repair?.idle === true && repair.servers.filter(({ up }) => up).length === nodes.length) break;
    await sleep(100);
  }
  return Math.round(performance.now() - from);
}

/** 20 directories with 365 directories each, so that objects arrive in all places of the bucket. */
function keyOf(number: number): string {
  const [year, day] = [number % 20, Math.floor(number / 20) % 365];
  return `${2_000 + year}/${String(day).padStart(3, '0')}/${String(number).padStart(9, '0')}`;
}

function connectTo({ ports }: Running): Connection {
  return new Connection({ port: ports.s3, key });
}

/** One request on a connection of its own. @throws Error it is refused */
async function request(node: Running, method: string, url: string): Promise<string> {
  const connection = connectTo(node);
  try {
    const { status, body } = await connection.send(method, url);
    if (status >= 300) throw new Error(`${method} ${url}: ${status} ${body}`);
    return body;
  } finally {
    connection.close();
  }
}

/** Sends the requests of all clients at once. After an error, a client repeats its request at the next node, as SDKs do. */
async function useAll(next: () => readonly [method: string, url: string, sent?: Sent] | undefined) {
  let [errors, longestMs] = [0, 0];
  const client = async (index: number): Promise<void> => {
    let at = index;
    let connection = connectTo(nodes[at % nodes.length] as Running);
    for (let asked = next(); asked !== undefined; asked = next()) {
      const from = performance.now();
      while ((await connection.send(...asked).catch(() => undefined))?.status !== 200) {
        errors++;
        connection.close();
        await sleep(20);
        connection = connectTo(nodes[++at % nodes.length] as Running);
      }
      longestMs = Math.max(longestMs, performance.now() - from);
    }
    connection.close();
  };
  await Promise.all(Array.from({ length: connections }, (_, index) => client(index)));
  return { errors, longestMs: Math.round(longestMs) };
}

async function fill(from: number, to: number) {
  const [begun, cpuMs] = [performance.now(), cpuMsOfAll()];
  let next = from;
  const { errors, longestMs } = await useAll(() => {
    if (next >= to) return undefined;
    isStored[next] = 1;
    return ['PUT', `/many/${keyOf(next++)}`, content];
  });
  const putsPerSecond = Math.round(((to - from) * 1_000) / (performance.now() - begun));
  return { putsPerSecond, cpuMsPerPut: round((cpuMsOfAll() - cpuMs) / (to - from)), errors, longestPutMs: longestMs };
}

/** The CPU time of all nodes until now, from the 14th and 15th field of `stat`, in hundredths of a second. */
function cpuMsOfAll(): number {
  const ticks = nodes.map(({ child }) => {
    if (child === undefined) return 0;
    const fields = readFileSync(`/proc/${child.pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
    return Number(fields[11]) + Number(fields[12]);
  });
  return 10 * ticks.reduce((sum, one) => sum + one, 0);
}

/** What the nodes need now, and how long readers wait. */
async function poll() {
  const pauseMs = nodes.map((node) => Math.round(node.pauseMs));
  const { leader, follower } = await places();
  const middle = '2010%2F100';
  const last = '2019%2F330';
  const lists = {
    first: 'list-type=2',
    middle: `list-type=2&start-after=${middle}`,
    last: `list-type=2&start-after=${last}`,
    firstVersion: `marker=${middle}`,
    folders: 'list-type=2&delimiter=%2F',
    deepFolders: `list-type=2&delimiter=%2F&prefix=2010%2F`,
    versions: `versions=&key-marker=${middle}`,
  };
  const listMs: Record<string, number> = {};
  for (const [name, query] of Object.entries(lists)) listMs[name] = await timed(() => `/many?${query}`, 7);
  const figuresNow = {
    memoryMB: { leader: readMemory(leader), follower: readMemory(follower) },
    pauseMs,
    listMs,
    // Odd numbers are never deleted.
    getMs: await timed(() => `/many/${keyOf(1 + 2 * Math.floor((Math.random() * step) / 2))}`, 101),
    diskMB: Math.round(nodes.reduce((sum, { id }) => sum + sumBytes(join(dir, id)), 0) / megabyte / nodes.length),
  };
  for (const node of nodes) node.pauseMs = 0;
  return figuresNow;
}

/** The middle time of some requests to a follower. */
async function timed(urlOf: () => string, times: number): Promise<number> {
  const { follower } = await places();
  const connection = connectTo(follower);
  const all: number[] = [];
  for (let time = 0; time < times; time++) {
    const [url, from] = [urlOf(), performance.now()];
    const { status } = await connection.send('GET', url);
    all.push(performance.now() - from);
    if (status !== 200) problems.push(`GET ${url}: ${status}`);
  }
  connection.close();
  return round(all.toSorted((a, b) => a - b)[times >> 1] as number);
}

function readMemory({ child }: Running): number {
  const kibibytes = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${child?.pid}/status`, 'utf8'))?.[1];
  return Math.round(Number(kibibytes) / 1_024);
}

/** The space that a directory needs on the disk. */
function sumBytes(folder: string): number {
  const sizes = readdirSync(folder, { recursive: true, encoding: 'utf8' }).map(
    (name) => 512 * (lstatSync(join(folder, name), { throwIfNoEntry: false })?.blocks ?? 0),
  );
  return sizes.reduce((sum, one) => sum + one, 0);
}

async function restarts(): Promise<void> {
  const restart = async (some: readonly Running[]) => {
    const from = performance.now();
    await Promise.all(some.map((node) => stop(node)));
    const stoppedMs = Math.round(performance.now() - from);
    await Promise.all(some.map(start));
    const readyMs = Math.round(performance.now() - from) - stoppedMs;
    return { stoppedMs, readyMs, wholeMs: await untilWhole(), ...(await poll()) };
  };
  const { follower } = await places();
  figures['restartOfFollower'] = note(await restart([follower]));
  figures['restartOfAll'] = note(await restart(nodes));
}

async function killLeader(): Promise<void> {
  const { leader } = await places();
  const filling = fill(total, total + Math.floor(step / 5));
  await sleep(2_000);
  const pid = leader.child;
  leader.child = undefined;
  pid?.kill('SIGKILL');
  await sleep(2_000);
  const started = start(leader);
  const { putsPerSecond, errors, longestPutMs } = await filling;
  await started;
  figures['killOfLeader'] = note({
    putsPerSecond,
    errors,
    longestPutMs,
    wholeMs: await untilWhole(),
    ...(await poll()),
  });
}

async function snapshotDuringPuts(): Promise<void> {
  const filling = fill(total + Math.floor(step / 5), total + Math.floor(step / 2));
  const from = performance.now();
  await Promise.all(
    nodes.map(({ client }) => client.post('/v1/raft/snapshot', { group: 'dfs-meta', timeoutMs: 120_000 })),
  );
  const snapshotMs = Math.round(performance.now() - from);
  figures['snapshotDuringPuts'] = note({ snapshotMs, ...(await filling), ...(await poll()) });
}

async function deleteHalf(): Promise<void> {
  const numbers = Array.from(isStored.keys()).filter((number) => isStored[number] === 1 && number % 2 === 0);
  const contentBytes = (): number => nodes.reduce((sum, { id }) => sum + sumBytes(join(dir, id, 'data', 'dfs')), 0);
  const before = contentBytes();
  const from = performance.now();
  let next = 0;
  await useAll(() => {
    const some = numbers.slice(next, (next += pageMax));
    if (some.length === 0) return undefined;
    for (const number of some) isStored[number] = 0;
    const keys = some.map((number) => `<Object><Key>${keyOf(number)}</Key></Object>`);
    return ['POST', '/many?delete=', sentOf(Buffer.from(`<Delete><Quiet>true</Quiet>${keys.join('')}</Delete>`))];
  });
  const deletesPerSecond = Math.round((numbers.length * 1_000) / (performance.now() - from));
  const wholeMs = await untilWhole();
  const listed = await checkList();
  const shareNow = (): number => round(contentBytes() / before);
  // Segments are rewritten one after the other.
  for (let waits = 0; waits < 60 && shareNow() > 0.75; waits++) await sleep(1_000);
  const contentShare = shareNow();
  if (contentShare > 0.75) problems.push(`with half of the objects, ${contentShare} of the space is still used`);
  figures['deletionOfHalf'] = note({ deletesPerSecond, wholeMs, ...listed, contentShare, ...(await poll()) });
}

/** Reads the whole list in pages. It must have exactly the objects that exist. */
async function checkList() {
  const connection = connectTo((await places()).follower);
  const from = performance.now();
  let [listed, token] = [0, ''];
  const left = isStored.slice();
  do {
    const query = token === '' ? '' : `&continuation-token=${token}`;
    const { body } = await connection.send('GET', `/many?list-type=2${query}`);
    for (const [, name = ''] of body.matchAll(/<Key>([^<]*)</g)) {
      const number = Number(name.slice(-9));
      if (left[number] !== 1 || keyOf(number) !== name) problems.push(`the list has ${name}`);
      left[number] = 0;
      listed++;
    }
    token = /<NextContinuationToken>([^<]*)</.exec(body)?.[1] ?? '';
  } while (token !== '');
  connection.close();
  const missing = left.indexOf(1);
  if (missing !== -1) problems.push(`the list lacks ${keyOf(missing)}`);
  return { listed, wholeListMs: Math.round(performance.now() - from) };
}

function round(value: number): number {
  return Number(value.toPrecision(3));
}

function note<Figures extends object>(row: Figures): Figures {
  process.stderr.write(`${JSON.stringify(row)}\n`);
  return row;
}
