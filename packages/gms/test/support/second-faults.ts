// A second fault hits a group while it recovers from the first one. No member is spared.
import type { Random } from '@grp/core';
import { below, chance, pick, sample } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { Lists, type ListProcess } from './lists.ts';

export const recoveries = ['join', 'transfer', 'exclusion'] as const;
type Recovery = (typeof recoveries)[number];

/** The hints of these codes say "Nothing was sent". */
const unsentCodes = new Set(['GMS_NOT_JOINED', 'GMS_NO_QUORUM', 'GMS_TOO_FEW']);

interface Sent {
  readonly item: string;
  readonly sender: ListProcess;
  /** The sender's exclusions when it learned the outcome. */
  exclusions?: number;
  outcome?: string;
}

interface Run {
  readonly lists: Lists;
  readonly random: Random;
  readonly expect: number;
  /** The member that joins or is excluded. */
  readonly subject: string;
  readonly others: readonly string[];
  readonly cancel: AbortController;
  readonly sent: Sent[];
  readonly violations: string[];
  /** The processes that have had the first message. */
  readonly holders: Set<ListProcess>;
  /** When a group without the first message was first seen. */
  rivalSince?: number;
}

/** Returns the violations. The same arguments give the same run. */
export async function secondFaultRun(recovery: Recovery, seed: number): Promise<readonly string[]> {
  const run = createRun(seed);
  const { lists, random, others } = run;
  const { world } = lists;
  const isNew = recovery === 'join' || (recovery === 'transfer' && chance(random, 0.5));
  const first = isNew ? others : world.names;
  for (const name of first) start(run, name);
  await lists.untilWhole(first);
  void lists.send(others[0] as string, 'milk');
  await world.run(11_000);
  world.network.set({ loss: chance(random, 0.3) ? 0.05 : 0 });

  await beginRecovery(run, recovery, isNew);
  const kind = pick(random, [...anyTime, ...(isNew ? ofNewMembers : [])]) as keyof typeof faults;
  try {
    await faults[kind](run);
    await pass(run, below(random, 8_000));
    await judge(run);
  } catch (cause) {
    run.violations.push(String(cause));
  }
  return run.violations.map((violation) => `${recovery} ${seed}, ${kind}: ${violation}`);
}

function createRun(seed: number): Run {
  const random = seededRandom(seed);
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, 2 + below(random, 4));
  const delivery = chance(random, 0.5) ? 'safe' : 'agreed';
  const quorum = chance(random, 0.3) ? 'none' : 'majority';
  const subject = pick(random, names) as string;
  return {
    lists: new Lists(names, () => ({ delivery, quorum, hasUniqueNames: true }), seed),
    random,
    expect: names.length > 2 && chance(random, 0.5) ? Math.floor(names.length / 2) + 1 : 1,
    subject,
    others: names.filter((name) => name !== subject),
    cancel: new AbortController(),
    sent: [],
    violations: [],
    holders: new Set(),
  };
}

function start({ lists, random, expect, violations }: Run, name: string, signal?: AbortSignal): void {
  const { names } = lists.world;
  const seeds = chance(random, 0.2) ? [...names, 'slow'] : names;
  void lists.join(name, seeds, { expect, nodes: names.length, ...(signal && { signal }) });

  const process = lists.process(name);
  let reportedCount: number | undefined;
  lists.world.node(name).on('view', () => (reportedCount = process.exclusions));
  process.onRestore = () => {
    if (process.exclusions === reportedCount) violations.push(`The state of ${name} was replaced without an event.`);
  };
}

async function beginRecovery(run: Run, recovery: Recovery, isNew: boolean): Promise<void> {
  const { lists, random, subject, others } = run;
  if (isNew) start(run, subject, run.cancel.signal);
  else {
    lists.world.network.partition([subject], others);
    await pass(run, 1_500 + below(random, 3_000));
    lists.world.network.heal();
  }

  const { captures } = lists;
  if (recovery === 'transfer') await pass(run, 5_000, () => lists.captures > captures);
  if (recovery === 'exclusion') await pass(run, below(random, 5_000), () => lists.process(subject).exclusions > 0);
  await pass(run, below(random, recovery === 'transfer' ? 500 : 100));
}

/** Lets time pass while the members send. */
async function pass(run: Run, ms: number, isDone?: () => boolean): Promise<void> {
  const { lists, random } = run;
  const { world } = lists;
  const stepMs = isDone === undefined ? 100 : 10;
  for (const endsAt = world.now + ms; world.now < endsAt;) {
    if (isDone?.()) return;
    for (const name of running(run)) {
      const sender = lists.process(name);
      if (sender.items.includes('milk')) run.holders.add(sender);
      else if (world.node(name).view !== undefined) run.rivalSince ??= world.now;
      if (!chance(random, stepMs / 500)) continue;

      const sent: Sent = { item: `${name}${run.sent.length}`, sender };
      run.sent.push(sent);
      void lists
        .send(name, sent.item)
        .then((outcome) => Object.assign(sent, { outcome, exclusions: sender.exclusions }));
    }
    await world.run(Math.min(stepMs, endsAt - world.now));
  }
}

function running({ lists: { world } }: Run): string[] {
  return world.names.filter((name) => world.state(name) === 'running');
}

function victims({ lists, random, others }: Run): readonly string[] {
  const { names } = lists.world;
  return chance(random, 0.5) ? others : sample(random, names, 1 + below(random, names.length));
}

function restartAll(run: Run): void {
  const { world } = run.lists;
  for (const name of world.names) if (world.state(name) === 'crashed') start(run, name);
}

const anyTime = ['crash', 'crash', 'restartApart', 'partition', 'pause', 'leave'] as const;
const ofNewMembers = ['cancel', 'refuse'] as const;

const faults = {
  crash(run: Run): void {
    for (const name of victims(run)) run.lists.world.crash(name, chance(run.random, 0.5) ? 'host' : 'process');
  },
  restartApart(run: Run): void {
    faults.crash(run);
    run.lists.world.network.partition([run.subject], run.others);
    restartAll(run);
  },
  partition(run: Run): void {
    run.lists.world.network.partition(victims(run));
  },
  pause(run: Run): void {
    for (const name of victims(run)) run.lists.world.pause(name);
  },
  async leave(run: Run): Promise<void> {
    const { lists, subject, others } = run;
    const { world } = lists;
    const isSeen = others.every((name) => world.node(name).view?.members.some((member) => member.name === subject));
    for (const name of others) void world.node(name).leave();
    await pass(run, 5_100);
    for (const name of others) world.crash(name);

    const isReported = others.some((name) => lists.process(name).errors.includes('GMS_TRANSFER_UNFINISHED'));
    if (isSeen && !isReported && !lists.process(subject).items.includes('milk')) {
      run.violations.push('The last member with the state has left, and has reported nothing.');
    }
  },
  async cancel(run: Run): Promise<void> {
    run.cancel.abort();
    await checkOthersContinue(run);
  },
  async refuse(run: Run): Promise<void> {
    run.lists.process(run.subject).onRestore = () => Promise.reject(new Error('unknown format'));
    await checkOthersContinue(run);
  },
};

async function checkOthersContinue(run: Run): Promise<void> {
  await pass(run, 6_000);
  await run.lists.untilWhole(running(run));
}

/** Ends the faults, and checks the result. */
async function judge(run: Run): Promise<void> {
  const { lists, violations } = run;
  const { world } = lists;
  // A group that has worked for 10 s may win. After an outage, the links need up to 5 s of these to find each other.
  const mayLose = world.now - (run.rivalSince ?? Infinity) > 5_000;
  world.network.heal();
  world.network.set({ loss: 0 });
  for (const name of world.names) if (world.state(name) === 'paused') world.resume(name);
  restartAll(run);
  await pass(run, 5_000);
  await lists.untilWhole();
  await world.run(2_000);
  await lists.untilWhole();

  const processes = world.names.map((name) => lists.process(name));
  const { items } = lists.process(run.subject);
  if (processes.some((process) => process.items.join() !== items.join())) violations.push('The states differ.');
  if (new Set(items).size < items.length) violations.push('The state has a message twice.');
  if (!items.includes('milk') && !mayLose && processes.some((process) => run.holders.has(process))) {
    violations.push('The state is lost, although a member that had it still runs.');
  }

  const refused = run.sent.find(({ item, outcome = '' }) => unsentCodes.has(outcome) && lists.delivered.has(item));
  if (refused !== undefined) violations.push(`${refused.item} was delivered after ${refused.outcome}.`);
  for (const { item, sender, outcome, exclusions } of run.sent) {
    if (!processes.includes(sender)) continue;
    if (outcome === undefined) violations.push(`The multicast of ${item} never ends.`);
    if (outcome === 'delivered' && !items.includes(item) && sender.exclusions === exclusions) {
      violations.push(`${item} is lost, and its sender was not told.`);
    }
  }
}
