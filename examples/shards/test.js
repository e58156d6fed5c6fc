// Runs several instances in one process, on a store in memory and under fake timers, and makes them fail.
// Each seed gives one sequence of faults. To repeat a single seed, run `node test.js SEED`.
import assert from 'node:assert/strict';
import { mock } from 'node:test';
import { memoryKv } from '@grp/kv/testing';
import { ownShards } from './shards.js';

const count = 16;
const ttlMs = 5_000;
const quiet = { log() {} };

// The fake timers of node:test leave `performance` alone, by which the store tells the time.
mock.timers.enable({ apis: ['setTimeout', 'Date'] });
performance.now = () => Date.now();

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Moves the time in small steps, and lets promises settle between them. */
async function advance(ms) {
  for (let passed = 0; passed < ms; passed += 50) {
    mock.timers.tick(50);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** Returns a function that gives whole numbers below `max`, the same ones for the same seed. */
function seeded(seed) {
  let state = seed * 7_919;
  return (max) => (state = (state * 48_271) % 2_147_483_647) % max;
}

/** The instances of a service, whose work notes each broken rule in `problems`. */
class Service {
  store = memoryKv();
  problems = [];
  refusedWrites = 0;
  /** The latest work on each shard. */
  #runs = new Map();
  #instances = [];
  #random;

  constructor(seed) {
    this.#random = seeded(seed);
    void this.#checkWrites();
  }

  start(member, work = this.#work) {
    const instance = { member, kv: this.store.connect({ logger: quiet }), stop: new AbortController() };
    const options = { count, member, ttlMs, signal: instance.stop.signal };
    const running = ownShards(instance.kv, 'shards', options, (given) => work(given, instance));
    instance.done = running.catch((error) => this.problems.push(error));
    this.#instances.push(instance);
    return instance;
  }

  /** The member that works on each shard now. */
  owners() {
    const runs = Array.from({ length: count }, (_, shard) => this.#runs.get(shard));
    return runs.map((run) => (run?.signal.aborted === false ? run.instance.member : undefined));
  }

  heal() {
    for (const { kv } of this.#instances) kv.heal();
  }

  /** Stops all instances, which must leave no key and no lease behind. */
  async close() {
    for (const { stop } of this.#instances) stop.abort();
    await advance(5_000);
    await Promise.all(this.#instances.map(({ done }) => done));
    assert.deepEqual([await this.store.list({ prefix: 'shards/' }), await this.store.leases()], [[], []]);
    await this.store.close();
  }

  #work = async ({ shard, signal, token, condition, lost }, instance) => {
    const before = this.#runs.get(shard);
    if (before?.signal.aborted === false) this.problems.push(`shard ${shard} has two owners`);
    // Nobody can wait for an owner that has lost its lease. The condition stops its writes instead.
    if (before?.isWorking && !before.lost.aborted) this.problems.push(`shard ${shard} was not handed over`);
    if (token <= before?.token) this.problems.push(`the token of shard ${shard} did not grow`);
    const run = { instance, signal, token, lost, isWorking: true };
    this.#runs.set(shard, run);

    // These writes ignore `lost`, like those of a process that was paused, so that only the condition protects them.
    const write = async () => {
      const step = { put: `data/${shard}`, value: String(token) };
      const result = await instance.kv.txn({ if: [condition], do: [step] }).catch(() => undefined);
      if (result?.succeeded === false) this.refusedWrites++;
    };
    while (!signal.aborted) {
      void write();
      await sleep(1_500);
    }
    await sleep(this.#random(800));
    await write();
    run.isWorking = false;
  };

  async #checkWrites() {
    for await (const { changes } of this.store.watch({ prefix: 'data/' }, { previous: true })) {
      for (const { key, entry, previous } of changes) {
        if (Number(entry.value) < Number(previous?.value)) this.problems.push(`a former owner wrote ${key}`);
      }
    }
  }
}

async function newMemberMovesOnlyItsOwnShards() {
  const service = new Service(1);
  for (const member of ['ann', 'bob']) service.start(member);
  await advance(5_000);
  const before = service.owners();
  const eve = service.start('eve');
  await advance(3_000);
  assert.deepEqual(new Set(service.owners()), new Set(['ann', 'bob', 'eve']));
  assert.ok(service.owners().every((member, shard) => member === 'eve' || member === before[shard]));
  assert.equal((await service.store.leases()).length, 3);

  // A member that stops hands over before its lease could expire.
  eve.stop.abort();
  await advance(3_000);
  assert.deepEqual(service.owners(), before);
  await service.close();
  assert.deepEqual([service.problems, service.refusedWrites], [[], 0]);
}

/** During a restart, two processes can have the same name, and then both claim the same shards. */
async function namesakesDoNotShareAShard() {
  const service = new Service(1);
  const [first, second] = [service.start('ann'), service.start('ann')];
  // The second sees that the shards are free, but its claims arrive only after the first has taken them.
  const { txn } = second.kv;
  second.kv.txn = (...given) => sleep(500).then(() => txn.apply(second.kv, given));
  await advance(3_000);
  first.stop.abort();
  await advance(4_000);
  assert.deepEqual(new Set(service.owners()), new Set(['ann']));
  await service.close();
  assert.deepEqual(service.problems, []);
}

async function failingWorkGivesUpItsShards(bug) {
  const service = new Service(1);
  service.start('ann', () => Promise.reject(bug));
  service.start('bob');
  await advance(3_000);
  assert.deepEqual(new Set(service.owners()), new Set(['bob']));
  await service.close();
  assert.deepEqual(service.problems, [bug]);
}

/** Work may end by throwing when its signal aborts, as `fetch` does. That is an ordinary hand-over. */
async function abortedWorkIsNotAFailure() {
  const service = new Service(1);
  const started = [];
  service.start('ann', ({ shard, signal }) => {
    started.push(shard);
    return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  });
  await advance(1_000);
  service.start('bob');
  await advance(3_000);
  assert.ok(service.owners().includes('bob'));
  await service.close();
  assert.deepEqual([service.problems, started.length], [[], count]);
}

async function survivesFaults(seed) {
  const service = new Service(seed);
  const random = seeded(seed);
  const instances = ['ann', 'bob', 'eve', 'max'].map((member) => service.start(member));
  const faults = [
    (at) => instances[at].kv.cut(),
    (at) => instances[at].kv.cut('responses'),
    (at) => {
      instances[at].kv.crash();
      instances[at] = service.start(instances[at].member);
    },
    (at, step) => {
      instances[at].stop.abort();
      instances[at] = service.start(`deployed-${step}`);
    },
    () => service.heal(),
    () => service.heal(),
  ];
  for (let step = 0; step < 25; step++) {
    await advance(random(5_000));
    faults[random(faults.length)](random(instances.length), step);
  }

  service.heal();
  await advance(20_000);
  assert.deepEqual(service.problems, [], `seed ${seed}: ${service.problems.join(', ')}`);
  const isOwned = (owner) => instances.some(({ member }) => member === owner);
  assert.ok(service.owners().every(isOwned), `seed ${seed}: a shard has no owner`);
  assert.equal((await service.store.leases()).length, instances.length, `seed ${seed}: each instance has one lease`);
  await service.close();
  return service.refusedWrites;
}

await newMemberMovesOnlyItsOwnShards();
await namesakesDoNotShareAShard();
await failingWorkGivesUpItsShards(new Error('a bug'));
await failingWorkGivesUpItsShards(new DOMException('The work has cancelled one of its own calls.', 'AbortError'));
await abortedWorkIsNotAFailure();
const seeds = process.argv[2] ? [Number(process.argv[2])] : Array.from({ length: 20 }, (_, index) => index + 1);
let refusedWrites = 0;
for (const seed of seeds) refusedWrites += await survivesFaults(seed);
assert.ok(seeds.length === 1 || refusedWrites > 0, 'the faults cause late writes');
console.log(`no shard had two owners in ${seeds.length} runs, and ${refusedWrites} late writes were refused`);
