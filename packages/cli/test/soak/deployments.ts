// Deploys real nodes as a platform does, while clients write: each new node has a new name, new ports and an empty disk.
// No command about votes is used. Prints one JSON document for each kind of cluster; exit code 8: a promise is broken.
//
//   npm run soak -- deployments [--roles kv,chat,dfs] [--rounds 20] [--megabytes 2048] [--port 28000]
import { createHash, randomBytes, randomInt } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ChatClient } from '@grp/chat';
import { connectKv } from '@grp/kv';
import { until } from '@grp/testkit/until';
import { Cluster, httpOf, type Host } from './support/platform.ts';

const { values } = parseArgs({
  options: {
    roles: { type: 'string', default: 'kv,chat,dfs' },
    rounds: { type: 'string', default: '20' },
    megabytes: { type: 'string', default: '2048' },
    port: { type: 'string', default: '28000' },
  },
});
const pauseMsMax = 2_000;
const jobPeriodMs = 2_000;

const anyOf = <Item>(items: readonly Item[]): Item => items[randomInt(items.length)] as Item;

/** What a platform does. With `hasCrash`, a node that stays is killed in the middle. */
const deployments: Readonly<Record<string, (cluster: Cluster, hasCrash: boolean) => Promise<unknown>>> = {
  async rolling(cluster, hasCrash) {
    const names = cluster.hosts.map(({ name }) => name);
    const crashAt = hasCrash ? anyOf(names) : undefined;
    for (const name of names) {
      await cluster.add();
      const old = cluster.hosts.find((host) => host.name === name) as Host;
      const victim = anyOf(cluster.hosts.filter((host) => host !== old));
      await Promise.all([cluster.remove(old), name === crashAt && cluster.crash(victim)]);
    }
  },
  async 'all at once'(cluster, hasCrash) {
    const old = [...cluster.hosts];
    const added = await Promise.all(old.map(() => cluster.add()));
    await Promise.all([...old.map((host) => cluster.remove(host)), hasCrash && cluster.crash(anyOf(added))]);
  },
  async 'to five and back'(cluster, hasCrash) {
    await Promise.all([cluster.add(), cluster.add()]);
    const [first, second, third] = cluster.hosts as [Host, Host, Host];
    await Promise.all([cluster.remove(first), cluster.remove(second), hasCrash && cluster.crash(third)]);
  },
};

/** A client of one role. */
interface Client {
  /** Rejects if the write is not acknowledged. */
  write(number: number): Promise<void>;
  /** How many of these writes, and of the data from the start, are missing. */
  lostOf(numbers: readonly number[]): Promise<number>;
}

async function put(url: string, body: Uint8Array | string, timeoutMs: number): Promise<void> {
  const response = await fetch(url, { method: 'PUT', body, signal: AbortSignal.timeout(timeoutMs) });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`${url}: ${response.status}`);
}

const digestOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

const clients: Readonly<Record<string, (cluster: Cluster) => Promise<Client>>> = {
  async kv(cluster) {
    const connect = () => connectKv({ servers: [httpOf(anyOf(cluster.hosts))] });
    return {
      async write(number) {
        await using kv = connect();
        await kv.put(`w/${number}`, '', { timeoutMs: 1_000 });
      },
      async lostOf(numbers) {
        await using kv = connect();
        const keys = new Set((await kv.list({ prefix: 'w/' })).map(({ key }) => key));
        return numbers.filter((number) => !keys.has(`w/${number}`)).length;
      },
    };
  },
  // This client knows only the first server, and must follow the others by itself.
  async chat(cluster) {
    const client = new ChatClient({ servers: [`127.0.0.1:${anyOf(cluster.hosts).port + 5}`] });
    await client.register('ann', 'the password of ann');
    await client.login('ann', 'the password of ann');
    return {
      write: async (number) => void (await client.send('general', `${number}`)),
      async lostOf(numbers) {
        const texts = new Set((await client.history('general')).map(({ text }) => text));
        client.close();
        return numbers.filter((number) => !texts.has(`${number}`)).length;
      },
    };
  },
  async dfs(cluster) {
    const urlOf = (name: string): string => `${httpOf(anyOf(cluster.hosts))}/v1/dfs/files/${name}`;
    const small = (number: number): Buffer => Buffer.alloc(20_000, `${number} `);
    const digests = new Map<string, string>();
    for (let megabytes = 0; megabytes < Number(values.megabytes); megabytes += 32) {
      const content = randomBytes(32 * 1_048_576);
      await put(urlOf(`large/${megabytes}`), content, 120_000);
      digests.set(`large/${megabytes}`, digestOf(content));
    }
    return {
      write: (number) => put(urlOf(`small/${number}`), small(number), 1_500),
      async lostOf(numbers) {
        for (const number of numbers) digests.set(`small/${number}`, digestOf(small(number)));
        let lost = 0;
        for (const [name, digest] of digests) if (digestOf(await (await fetch(urlOf(name))).bytes()) !== digest) lost++;
        return lost;
      },
    };
  },
};

/** The number of the run that the latest process of a node has started and not ended, or none. */
function unfinishedRun(log: string): number[] {
  const sinceStart = readFileSync(log, 'utf8').split('node.listening').at(-1) ?? '';
  const last = [...sinceStart.matchAll(/job\.(started|ended|attempt-ended) job=tick run=(\d+)/g)].at(-1);
  return last?.[1] === 'started' ? [Number(last[2])] : [];
}

/** Runs that were due and did not take place, and runs that took place twice although no kill has cut them off. */
function judgeJobs(file: string, untilMs: number, killedRuns: readonly number[]) {
  const times = readFileSync(file, 'utf8').trimEnd().split('\n').map(Date.parse);
  const [first = 0] = times;
  const due = Array.from({ length: Math.floor((untilMs - first) / jobPeriodMs) }, (_, at) => first + at * jobPeriodMs);
  const done = new Set(times);
  const repeats = times.filter((at, index) => times.indexOf(at) < index);
  for (const run of killedRuns) {
    const index = repeats.indexOf(first + (run - 1) * jobPeriodMs);
    if (index >= 0) repeats.splice(index, 1);
  }
  const missed = due.filter((at) => !done.has(at)).length;
  return { runs: done.size, killed: killedRuns.length, missed, doubled: repeats.length };
}

async function deploy(role: string): Promise<boolean> {
  const killedRuns: number[] = [];
  const cluster = new Cluster({
    role,
    onKilled: (log) => killedRuns.push(...unfinishedRun(log)),
    port: Number(values.port),
    // Without time to finish, a run that is cut off by SIGTERM is repeated on another node.
    flags: (dir) => (role === 'kv' ? ['--jobs', join(dir, 'jobs.json'), '--shutdown-wait', '5s'] : []),
  });
  const runs = join(cluster.dir, 'runs');
  const job = { cron: 'every 2 seconds', missed: 'all', command: `echo $GRP_JOB_AT >> ${runs}` };
  writeFileSync(join(cluster.dir, 'jobs.json'), JSON.stringify({ tick: job }));
  await cluster.add();
  // One file server cannot store the majority of three copies.
  if (role === 'dfs') await Promise.all([cluster.add(), cluster.add()]);
  const client = await (clients[role] as (typeof clients)[string])(cluster);
  const acknowledged: number[] = [];
  const longestPauseMs: Record<string, number> = {};
  let phase = 'one to three';
  const ended = new AbortController();
  const writing = (async () => {
    for (let number = 0, lastAt = performance.now(); !ended.signal.aborted; number++) {
      const isDone = await client.write(number).then(
        () => true,
        () => false,
      );
      if (isDone) {
        acknowledged.push(number);
        longestPauseMs[phase] = Math.max(longestPauseMs[phase] ?? 0, Math.round(performance.now() - lastAt));
        lastAt = performance.now();
      }
      await sleep(50);
    }
  })();
  while (cluster.hosts.length < 3) await cluster.add();
  const plan = Object.keys(deployments).flatMap((name) => {
    const count = name === 'rolling' ? Number(values.rounds) : 2;
    return Array.from({ length: count }, (_, round) => ({ name, hasCrash: round % 4 === 1 }));
  });
  for (const { name, hasCrash } of plan) {
    phase = hasCrash ? `${name}, with a crash` : name;
    process.stderr.write(`${role}: ${phase}\n`);
    await deployments[name]?.(cluster, hasCrash);
    const count = acknowledged.length;
    await until(() => acknowledged.length > count + 5, 'writes go on');
  }
  // Three hosts tolerate one failure, however they came to be three.
  phase = 'at the end, with a crash';
  await cluster.end(anyOf(cluster.hosts), 'SIGKILL');
  const endedAt = Date.now();
  await sleep(role === 'kv' ? 20_000 : 5_000); // until the run of a killed node has been taken over
  ended.abort();
  await writing;
  const lost = await client.lostOf(acknowledged);
  const jobs = role === 'kv' ? judgeJobs(runs, endedAt, killedRuns) : undefined;
  for (const host of cluster.hosts) await cluster.end(host, 'SIGTERM');
  const pauses = Object.entries(longestPauseMs).flatMap(([name, ms]) => (name.endsWith('crash') ? [] : ms));
  const isKept = lost + (jobs?.missed ?? 0) + (jobs?.doubled ?? 0) === 0 && Math.max(...pauses) <= pauseMsMax;
  const result = { role, nodes: cluster.startCount, acknowledged: acknowledged.length, lost, jobs, longestPauseMs };
  console.log(JSON.stringify({ ...result, isKept, ...(!isKept && { logs: cluster.dir }) }, undefined, 2));
  if (isKept) rmSync(cluster.dir, { recursive: true });
  return isKept;
}

for (const role of values.roles.split(',')) if (!(await deploy(role))) process.exitCode = 8;
