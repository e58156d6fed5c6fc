// What the comparison of replicas adds to the CPU time of a write, for a program's state machine and for the key-value store:
//
//   npm run bench -- replica-check [--seconds 30] [--keys 50000] [--control]
//
// Three servers run in this process. The same group writes in short turns with and without the digests of its outcomes, so
// that noise hits both sides alike. The requests between the servers and the digest of the whole state come by the clock, not
// with a write, so each is measured alone and spread over the writes of its period. With --control, both sides are without
// digests, which shows the noise. Exit code 8: the cost may be above 5 %.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { openRaft } from '@grp/raft';
import { ReplicaConsistency } from '@grp/raft/internal';
import { PeerRequests } from '@grp/raft/protocol';
import { markdownTable, median } from '@grp/testkit/bench/turns';
import { freePorts } from '@grp/testkit/free-ports';
import { openKv } from '../src/open-kv.ts';

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '30' },
    keys: { type: 'string', default: '50000' },
    control: { type: 'boolean', default: false },
  },
});
const [keyCount, writers, turnWrites] = [Number(values.keys), 64, 512];
/** The pause between two comparisons of the whole state, at least. */
const stateSeconds = 600;
/** Fewer would give no interval. */
const roundsMin = 20;
const ids = ['a', 'b', 'c'];
const value = 'x'.repeat(100);
const cpuUs = (): number => Object.values(process.cpuUsage()).reduce((sum, part) => sum + part);

/** Whether the entries after `after` get a digest. A follower that is behind must decide as the leader has. */
let turns: { readonly after: number; readonly isOn: boolean }[] = [];
let overseers: ReplicaConsistency[] = [];
let newestIndex = 0;
ReplicaConsistency.prototype.watch = function (this: ReplicaConsistency, machine) {
  const plain = this.level.watch(machine);
  const checked = this.check.watch(plain);
  overseers.push(this);
  let at = 0;
  return {
    ...checked,
    apply(command, index) {
      newestIndex = Math.max(newestIndex, index);
      while (index > (turns[at + 1]?.after ?? Infinity)) at++;
      return (turns[at]?.isOn === true ? checked : plain).apply(command, index);
    },
  };
};

/** The requests about outcomes so far, and a function that repeats the last one. */
const requests = { count: 0, repeat: async (): Promise<unknown> => undefined };
const ask = Object.getOwnPropertyDescriptor(PeerRequests.prototype, 'ask')?.value as PeerRequests['ask'];
PeerRequests.prototype.ask = function (this: PeerRequests, ...given) {
  if (Buffer.from(given[1]).includes('"outcomes"')) {
    requests.count++;
    requests.repeat = () => ask.apply(this, given);
  }
  return ask.apply(this, given);
};

interface Group {
  /** Writes at the leader. */
  write(key: string): Promise<unknown>;
  close(): Promise<unknown>;
}

async function programGroup(folder: string): Promise<Group> {
  const servers = Object.fromEntries((await freePorts(3)).map((port, at) => [ids[at], `127.0.0.1:${port}`]));
  const open = (id: string) => {
    const items = new Map<string, { readonly text: string; readonly count: number }>();
    const apply = ({ key, text }: { readonly key: string; readonly text: string }) => {
      const count = (items.get(key)?.count ?? 0) + 1;
      items.set(key, { text, count });
      return { key, count };
    };
    const stateMachine = { version: 1, apply, snapshot: () => items, restore() {} };
    const config = { snapshotEntries: 10_000_000 };
    return openRaft({ id, servers, dataDir: join(folder, id), stateMachine, config, timeoutMs: 60_000 });
  };
  const opened = await Promise.all(ids.map(open));
  return {
    write: async (key) => opened.at(-1)?.propose({ key, text: value }),
    close: () => Promise.all(opened.map((server) => server.close())),
  };
}

async function kvGroup(folder: string): Promise<Group> {
  const seeds = (await freePorts(3, 20)).map((port) => `127.0.0.1:${port}`);
  const open = (name: string, at: number) =>
    openKv({ name, bind: seeds[at], join: seeds, expect: 3, dataDir: join(folder, name) });
  const opened = await Promise.all(ids.map(open));
  return {
    write: async (key) => opened.at(-1)?.put(key, value),
    close: () => Promise.all(opened.map((store) => store.close())),
  };
}

let written = 0;
/** Returns the CPU time of all three servers. */
async function writeTurn(group: Group, isOn: boolean, count = turnWrites, atOnce = writers): Promise<number> {
  turns.push({ after: newestIndex, isOn });
  const [before, until] = [cpuUs(), written + count];
  const write = async (): Promise<void> => {
    while (written < until) await group.write(`key-${written++ % keyCount}`);
  };
  await Promise.all(Array.from({ length: atOnce }, write));
  return cpuUs() - before;
}

async function measureCpu(count: number, work: () => Promise<unknown>): Promise<number> {
  const before = cpuUs();
  for (let done = 0; done < count; done++) await work();
  return (cpuUs() - before) / count;
}

/** The median, and the interval that has the true median with 95 %, whatever the distribution is. */
function withInterval(samples: readonly number[]): readonly [least: number, middle: number, most: number] {
  const sorted = samples.toSorted((a, b) => a - b);
  const rank = Math.max(0, Math.floor(sorted.length / 2 - 0.98 * Math.sqrt(sorted.length)) - 1);
  return [sorted[rank] ?? 0, median(sorted), sorted.at(-1 - rank) ?? 0];
}

const percent = (share: number): string => `${(100 * share).toFixed(2)} %`;

async function measure(what: string, open: (folder: string) => Promise<Group>): Promise<readonly string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'grp-bench-'));
  [overseers, turns, newestIndex, written] = [[], [{ after: 0, isOn: true }], 0, 0];
  const group = await open(folder);
  await writeTurn(group, true, keyCount, 4 * writers);
  await sleep(2_500); // by now, the last server leads
  for (let round = 0; round < 10; round++) await writeTurn(group, round % 2 === 0);

  // In the order A B B A, a steady drift cancels. Which side is A changes, too.
  const [shares, turnsUs]: [number[], number[]] = [[], []];
  const before = { at: performance.now(), us: cpuUs(), requests: requests.count };
  while (shares.length < roundsMin || performance.now() - before.at < 1_000 * Number(values.seconds)) {
    const us = { with: 0, without: 0 };
    for (const isOuter of [true, false, false, true]) {
      const side = isOuter === (shares.length % 2 === 0) ? 'with' : 'without';
      us[side] += await writeTurn(group, side === 'with' && !values.control);
    }
    shares.push(us.with / us.without - 1);
    turnsUs.push(us.without / 2);
  }
  const seconds = (performance.now() - before.at) / 1_000;
  const usPerSecond = (cpuUs() - before.us) / seconds;
  const requestsPerSecond = (requests.count - before.requests) / seconds;

  await writeTurn(group, true);
  const requestsShare = (requestsPerSecond * (await measureCpu(300, requests.repeat))) / usPerSecond;
  const stateUs = await measureCpu(2, async () => {
    if ((await overseers[0]?.check.verify())?.isEqual !== true) throw new Error('the replicas were not found equal');
  });
  const stateShare = stateUs / stateSeconds / usPerSecond;
  await group.close();
  rmSync(folder, { recursive: true });

  const [least, middle, most] = withInterval(shares);
  const rest = requestsShare + stateShare;
  if (most + rest > 0.05) process.exitCode = 8;
  return [
    what,
    `${(median(turnsUs) / turnWrites).toFixed(1)} µs`,
    `${2 * shares.length}`,
    percent(middle),
    `${percent(requestsShare)} (${((requestsShare * usPerSecond) / 1_000).toFixed(1)} ms/s)`,
    `${percent(stateShare)} (${(stateUs / 1_000).toFixed(0)} ms)`,
    `${percent(middle + rest)} (${percent(least + rest)} to ${percent(most + rest)})`,
  ];
}

const rows = [await measure('openRaft', programGroup), await measure('kv put', kvGroup)];
const titles = ['What', 'CPU of a write', 'Pairs', 'Outcomes', 'Questions', 'Whole state', 'Sum (95 % interval)'];
console.log(markdownTable(titles, rows));
