// Holds each system at full load: three processes with default settings send as fast as backpressure allows. Nobody may be
// excluded, no call may fail, each process must keep making progress, and its memory must level off.
//
//   npm run soak -- full-load [--seconds 60] [SYSTEM…]
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { freePorts } from '@grp/testkit/free-ports';
import { keptBytes } from '@grp/testkit/garbage';
import { ChatClient } from '../../../packages/chat/src/index.ts';
import { DfsClient } from '../../../packages/dfs/src/nodejs/index.ts';
import { openGroup } from '../../../packages/gms/src/nodejs/open.ts';
import { connectKv } from '../../../packages/kv/src/index.ts';
import { createNode } from '../../../packages/node/src/index.ts';
import { openOrdering, type OpenOrderingOptions } from '../../../packages/ordering/src/nodejs/open.ts';
import { openRaft } from '../../../packages/raft/src/nodejs/open-raft.ts';

/** The place of a process among the three. */
interface Member {
  readonly system: string;
  readonly port: number;
  readonly ports: readonly number[];
  readonly dataDir: string;
}

interface Sample {
  /** The calls that have succeeded, or the own messages that were accepted. */
  readonly done: number;
  readonly bytes: number;
  readonly problems: readonly string[];
}

/** Opens a member, and returns the function that begins its load. */
type Open = (member: Member) => Promise<() => void>;

const sampleCount = 12;
/**
 * These systems run so many times as long, so that the first half has a whole cycle of their memory. The history of keys
 * grows for 100,000 changes, and a snapshot then keeps old values for as many more (ADR 29).
 */
const timeFactors: Readonly<Record<string, number>> = { kv: 3 };
const text = 'x'.repeat(1_000);
const local = (port: number): string => `127.0.0.1:${port}`;

// The state of a child process.
let done = 0;
const problems = new Set<string>();
const onError = (cause: unknown): void => void problems.add(String(cause));

/** Keeps so many calls under way. */
function callInLoops(count: number, call: (loop: number, turn: number) => Promise<unknown>): void {
  const repeat = async (loop: number): Promise<void> => {
    for (let turn = 0; ; turn++) await call(loop, turn).then(() => done++, onError);
  };
  for (let loop = 0; loop < count; loop++) void repeat(loop);
}

function inGroup(delivery: 'agreed' | 'safe'): Open {
  return async ({ port, ports }) => {
    const group = await openGroup({ bind: local(port), delivery, onError });
    await group.join(ports.map(local), { expect: 3 });
    while (group.view?.members.length !== 3) await sleep(50);

    const message = Buffer.from(text);
    const send = (): void => {
      while (group.post(message)) done++;
    };
    return () => {
      for (const event of ['view', 'excluded'] as const) group.on(event, () => onError(`the event ${event}`));
      group.on('message', () => {});
      group.on('unblocked', send);
      send();
    };
  };
}

function inOrder(options: Pick<OpenOrderingOptions, 'order' | 'sequencer'>): Open {
  return async ({ port, ports }) => {
    const member = await openOrdering({ ...options, bind: local(port), members: ports.map(local), onError });
    const send = (): void => {
      while (member.send(text)) done++;
    };
    for (const event of ['excluded', 'gap', 'failed'] as const) member.on(event, () => onError(`the event ${event}`));
    member.on('message', () => {});
    member.on('settled', send);
    return send;
  };
}

/** Returns the addresses for the clients of the role. */
async function startNode({ port, ports, dataDir }: Member, role: 'kv' | 'chat' | 'dfs'): Promise<string[]> {
  const cluster = { bind: local(port), http: local(port + 7), join: ports.map(local), expect: 3 };
  const node = await createNode({ ...cluster, roles: ['swim', role], dataDir, onError });
  await node.start();
  await node.ready();
  node.swim?.on(({ type }) => type === 'down' && onError('a member was declared down'));
  return ports.map((one) => local(one + { chat: 5, dfs: 6, kv: 7 }[role]));
}

const systems: Readonly<Record<string, Open>> = {
  'gms-agreed': inGroup('agreed'),
  'gms-safe': inGroup('safe'),
  fifo: inOrder({ order: 'fifo' }),
  causal: inOrder({ order: 'causal' }),
  total: inOrder({ order: 'total' }),
  sequencer: inOrder({ order: 'total', sequencer: true }),

  async raft({ port, ports, dataDir }) {
    let sum = 0;
    const stateMachine = {
      apply: (command: string) => (sum += command.length),
      snapshot: () => sum,
      restore: (saved: number) => void (sum = saved),
    };
    const servers = Object.fromEntries(ports.map((one) => [`n${one}`, local(one)]));
    const server = await openRaft({ id: `n${port}`, servers, dataDir, stateMachine, onError });
    await server.ready();
    return () => callInLoops(256, () => server.propose(text));
  },

  async kv(member) {
    const kv = connectKv({ servers: await startNode(member, 'kv'), onError });
    return () => callInLoops(256, (loop, turn) => (turn % 16 === 15 ? kv.get(`${loop}`) : kv.put(`${loop}`, text)));
  },

  async chat(member) {
    const chat = new ChatClient({ servers: await startNode(member, 'chat') });
    const [name, password] = [`n${member.port}`, 'a long password'];
    await chat.register(name, password);
    await chat.login(name, password);
    // Each room is deleted after 100 messages, so that the data stays bounded.
    const call = (room: string, step: number): Promise<unknown> => {
      if (step === 0) return chat.createRoom(room);
      return step <= 100 ? chat.send(room, text) : chat.deleteRoom(room);
    };
    return () => callInLoops(32, (loop, turn) => call(`${name}-${loop}`, turn % 102));
  },

  async dfs(member) {
    const files = new DfsClient({ servers: await startNode(member, 'dfs'), onError });
    const contents = [1_000, 100_000, 2_000_000].map((bytes) => Buffer.alloc(bytes, 1));
    return () =>
      callInLoops(12, (loop, turn) => {
        const name = `${member.port}/${loop}`;
        return turn % 2 === 0 ? files.put(name, contents[loop % 3] as Buffer) : files.read(name);
      });
  },
};

async function runMember(member: Member): Promise<void> {
  process.once('disconnect', () => process.exit());
  const begin = await (systems[member.system] as Open)(member);
  process.send?.('ready');
  await once(process, 'message');

  const sample = async (): Promise<Sample> => ({ bytes: await keptBytes(), done, problems: [...problems] });
  process.on('message', () => void sample().then((one) => process.send?.(one)));
  begin();
}

async function nextMessage(child: ChildProcess): Promise<Sample> {
  const [message] = (await once(child, 'message', { signal: AbortSignal.timeout(60_000) })) as [Sample];
  return message;
}

function memoryText(samples: readonly Sample[]): string {
  return `${samples.map(({ bytes }) => Math.round(bytes / 1e6)).join(' ')} MB`;
}

/** Queues and caches swing, so the least memory of the last quarter is compared with the most of the first half. */
function problemsOf(samples: readonly Sample[]): readonly string[] {
  const bytes = samples.map((one) => one.bytes);
  const grows = Math.min(...bytes.slice(-sampleCount / 4)) > 1.1 * Math.max(...bytes.slice(0, sampleCount / 2)) + 4e6;
  const stalls = samples.some((one, at) => one.done === (samples[at - 1]?.done ?? 0));
  return [
    ...(samples.at(-1)?.problems ?? []),
    ...(grows ? [`its memory grows: ${memoryText(samples)}`] : []),
    ...(stalls ? [`it stalls: ${samples.map((one) => one.done).join(', ')}`] : []),
  ];
}

async function judge(system: string, seconds: number): Promise<void> {
  const [ports, folder] = [await freePorts(3, 10), mkdtempSync(join(tmpdir(), 'grp-load-'))];
  const children = ports.map((port) =>
    fork(import.meta.filename, ['--member', JSON.stringify({ system, port, ports, dataDir: join(folder, `${port}`) })]),
  );
  const ended = Promise.all(children.map((child) => once(child, 'exit')));
  const watch = async (child: ChildProcess): Promise<Sample[]> => {
    const samples: Sample[] = [];
    child.send('begin');
    while (samples.length < sampleCount) {
      await sleep((1_000 * seconds * (timeFactors[system] ?? 1)) / sampleCount);
      child.send('sample');
      samples.push(await nextMessage(child));
    }
    return samples;
  };

  try {
    await Promise.all(children.map(nextMessage));
    const all = await Promise.all(children.map(watch));
    const found = all.flatMap((samples, at) => problemsOf(samples).map((problem) => `  member ${at}: ${problem}\n`));
    const figures = all.map((samples) => `${samples.at(-1)?.done} calls, ${memoryText(samples)}`);
    process.stdout.write(`${found.length > 0 ? 'FAILED' : 'ok'} ${system}: ${figures.join('; ')}\n${found.join('')}`);
    if (found.length > 0) process.exitCode = 1;
  } finally {
    for (const child of children) child.kill('SIGKILL');
    await ended;
    rmSync(folder, { recursive: true, force: true });
  }
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seconds: { type: 'string', default: '60' }, member: { type: 'string' } },
});
const names = Object.keys(systems);
if (positionals.some((name) => !names.includes(name))) throw new Error(`The systems are: ${names.join(', ')}`);

if (values.member !== undefined) await runMember(JSON.parse(values.member) as Member);
else for (const system of positionals.length > 0 ? positionals : names) await judge(system, Number(values.seconds));
