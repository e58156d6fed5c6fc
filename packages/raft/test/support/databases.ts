// Simulated servers whose state is in a database, which survives a crash, and loses its newest transactions with the power.
import { jsonCodec, type GrpError } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { OperationHistory, type Host } from '@grp/sim';
import { checkLinearizability, type SequentialModel } from '@grp/sim/checkers';
import { RaftClient } from '../../src/index.ts';
import { Deployment, names, type Code } from './deployment.ts';

interface Content {
  readonly index: number;
  /** Each migration multiplies the counters by 10. */
  readonly counters: Readonly<Record<string, number>>;
}

/** A database of counters, with its transactions since the last fsync. */
export class Database {
  transactions: Content[] = [{ index: 0, counters: {} }];
  restores = 0;
  /** The indexes that `apply` has got. */
  readonly applied: number[] = [];
  /** What the next `apply` throws. */
  failure: Error | undefined;
  readonly #syncs: boolean;

  /** @param syncs each transaction ends with an fsync */
  constructor(syncs = true) {
    this.#syncs = syncs;
  }

  get content(): Content {
    return this.transactions.at(-1) as Content;
  }

  commit(content: Content, syncs = this.#syncs): void {
    if (syncs) this.transactions = [content];
    else this.transactions.push(content);
  }

  /** Returns to one of the transactions since the last fsync. */
  losePower(draw: (count: number) => number): void {
    this.commit(this.transactions[draw(this.transactions.length)] as Content, true);
  }
}

/** A command is the name of a counter; `refused` is none. */
export function machineOn(database: Database, { clock }: Pick<Host, 'clock'>, version = 1): ReturnType<Code> {
  return {
    version,
    isDatabase: true,
    appliedIndex: () => database.content.index,
    isFatal: (error) => error === database.failure,
    apply(name: string, index, inForce) {
      if (database.failure !== undefined) throw database.failure;
      if (name === 'refused') throw new Error('there is no such counter');
      const [{ counters }, unit] = [database.content, 10 ** (inForce - 1)];
      const count = (counters[name] ?? 0) + unit;
      database.applied.push(index);
      database.commit({ index, counters: { ...counters, [name]: count } });
      return count / unit;
    },
    migrate(_version, index) {
      const counters = Object.entries(database.content.counters).map(([name, count]) => [name, count * 10]);
      database.commit({ index: index as number, counters: Object.fromEntries(counters) });
    },
    query: (name: string, inForce) => (database.content.counters[name] ?? 0) / 10 ** (inForce - 1),
    snapshot: () => [database.content.index, ...Object.entries(database.content.counters)].values(),
    // The index comes first, so a half state looks like a whole one.
    async restore(parts: AsyncIterable<number | [string, number]>) {
      database.restores++;
      for await (const part of parts) {
        const { index, counters } = database.content;
        if (typeof part === 'number') database.commit({ index: part, counters: {} });
        else database.commit({ index, counters: { ...counters, [part[0]]: part[1] } });
        await sleep(clock, 40);
      }
      database.commit(database.content, true);
    },
  };
}

/** Three servers, each with a database. */
export function withDatabases(
  seed: number,
  { syncs = true, version = 1 } = {},
): { group: Deployment; world: Deployment['world']; of: (name: string) => Database } {
  const databases = new Map(names.map((name) => [name, new Database(syncs)]));
  const of = (name: string): Database => databases.get(name) as Database;
  const group = new Deployment(seed, (host) => machineOn(of(host.name), host, version));
  return { group, world: group.world, of };
}

/** An `add` whose response is lost has been applied, with any result. */
const counterModel: SequentialModel<number, number> = {
  initial: 0,
  step(count, { f, out }) {
    const after = f === 'add' ? count + 1 : count;
    return out === null || out === after ? after : undefined;
  },
  keyOf: String,
};

/**
 * Cuts the power of one server or of all, also during restores and migrations, while clients count and read. Even seeds
 * have databases that fsync each transaction. Returns what went wrong, and how often the rare cases occurred.
 */
export async function powerFailures(seed: number, steps = 40) {
  const { group, world, of } = withDatabases(seed, { syncs: seed % 2 === 0, version: 3 });
  const draw = (count: number): number => world.random.nextU32() % count;
  const history = new OperationHistory<number>(() => world.host('client').clock.now());
  const counts = { halfRestores: 0, starts: 0 };
  const violations: string[] = [];
  const clients = { isRunning: true };

  async function work(number: number): Promise<void> {
    const { clock, random, streams } = world.host('client');
    const options = { servers: names.map((name) => world.address(name, 7_950)), codec: jsonCodec, timeoutMs: 60_000 };
    const client = new RaftClient<string, number>({ streams: streams(8_000 + number), clock, random }, options);
    while (clients.isRunning) {
      const [f, key] = [draw(3) === 0 ? 'read' : 'add', `k${draw(3)}`];
      const operation = history.begin({ process: `client ${number}`, f, key });
      await (f === 'add' ? client.propose(key) : client.read(key)).then(
        (count) => operation.ok(count),
        ({ code }: GrpError) => (code === 'RAFT_ANSWER_LOST' ? operation.ok() : operation.info()),
      );
      if (draw(5) === 0) await client.propose('refused').catch(() => {});
      await sleep(clock, draw(100));
    }
  }

  function crash(name: string): void {
    const fault = world.node(name).fault as Error | undefined;
    if (fault !== undefined) violations.push(`${name} has stopped: ${fault.message}`);
    const kind = draw(4) === 0 ? 'process' : 'host';
    counts.halfRestores += Number(group.isUnfinished(name));
    world.crash(name, kind);
    if (kind === 'host') of(name).losePower(draw);
  }

  await world.run(2_000);
  const working = Promise.all([0, 1, 2].map(work));
  for (let step = 0; step < steps; step++) {
    const restoring = names.filter((name) => group.isUnfinished(name));
    const victims = restoring.length > 0 ? restoring : draw(3) === 0 ? names : [names[draw(3)] as string];
    for (const name of victims) crash(name);
    await world.run(draw(4) === 0 ? draw(1_500) : draw(50));
    for (const name of victims) world.restart(name);
    counts.starts += victims.length;
    await world.run(draw(120));
    if (step > steps / 3) {
      world
        .node('b')
        .overseer.versions.raise(3)
        .catch(() => {});
    }
    if (draw(3) > 0) await world.run(draw(1_200));
  }
  clients.isRunning = false;
  await group.outcome(working);
  await world.run(5_000);
  await group.outcome(world.node('b').overseer.versions.raise(3));

  for (const key of ['k0', 'k1', 'k2']) {
    const operation = history.begin({ process: 'last', f: 'read', key });
    operation.ok((await group.outcome(group.client.read(key))) as number);
  }
  const verified = (await group.outcome(world.node('b').overseer.check.verify())) as { isEqual?: boolean };
  const states = names.map((name) => JSON.stringify([of(name).content, world.node(name).overseer.versions.current]));
  const judged = checkLinearizability(history.all(), counterModel);
  violations.push(
    ...(verified.isEqual === true && new Set(states).size === 1 ? [] : [`not equal: ${states.join(' | ')}`]),
    ...judged.violations.map(({ message }) => message),
    ...judged.undecided.map((key) => `the history of ${key} is undecided`),
    ...group.errors.filter(({ code }) => code === 'RAFT_REPLICAS_DIFFER').map(({ message }) => message),
  );
  const restores = names.reduce((sum, name) => sum + of(name).restores, 0);
  return { violations, counts: { ...counts, restores, operations: history.all().length } };
}
