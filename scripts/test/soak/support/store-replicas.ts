// The key-value store, the chat and the file store in simulated clusters, with crashes, partitions and snapshots. Their
// replicas must never be found different.
import * as fc from 'fast-check';
import { checkedChat } from '../../../../packages/chat-server/src/state.ts';
import { ChatMachine } from '../../../../packages/chat/src/index.ts';
import { change, names as people } from '../../../../packages/chat/test/random-changes.ts';
import { encode, requestId, tokenOf, type ChangeInit } from '../../../../packages/chat/test/support.ts';
import { sleep } from '../../../../packages/core/src/deadlines.ts';
import { checkedMeta, limitedMeta } from '../../../../packages/dfs-server/src/state.ts';
import { DfsMeta } from '../../../../packages/dfs/src/index.ts';
import { encodeCommands } from '../../../../packages/dfs/src/meta/commands.ts';
import { commandOf, step } from '../../../../packages/dfs/test/random-commands.ts';
import { joinOf } from '../../../../packages/dfs/test/support.ts';
import { checkedStore } from '../../../../packages/kv-server/src/state.ts';
import { encodeCommand } from '../../../../packages/kv/src/codec.ts';
import { KvMachine } from '../../../../packages/kv/src/kv-machine.ts';
import { command } from '../../../../packages/kv/test/random-commands.ts';
import type { StateMachine } from '../../../../packages/raft/src/index.ts';
import { Deployment, names, type StoreCode } from '../../../../packages/raft/test/support/deployment.ts';

/** One copy of a store. */
interface Copy {
  readonly machine: Pick<StateMachine, 'apply' | 'snapshot' | 'restore'>;
  readonly checked: ReturnType<typeof checkedStore>;
  /** The command with this number, for the present state of this copy. */
  command(number: number, index: number): Uint8Array;
}

/** Returns the function that makes the copies of one seed. With an even seed, the store gets full. */
type Store = (seed: number) => () => Copy;

const commandCount = 80;
/** These prepare the others, so each waits for the one before it. */
const firstCount = 6;

function sampled<Value>(arbitrary: fc.Arbitrary<Value>, seed: number): (number: number) => Value {
  const values = fc.sample(arbitrary, { seed, numRuns: commandCount });
  return (number) => values[number] as Value;
}

const stores: Readonly<Record<string, Store>> = {
  kv(seed) {
    const requestAt = sampled(command, seed);
    return () => {
      const limits = { historyBytesMax: 1_024, requestsMax: 16, ...(seed % 2 === 0 && { stateBytesMax: 1_024 }) };
      const machine = new KvMachine(limits);
      const id = (number: number) => Uint8Array.of(number);
      return { machine, checked: checkedStore(machine), command: (at) => encodeCommand(requestAt(at), id(at)) };
    };
  },
  chat(seed) {
    const changeAt = sampled(change, seed);
    return () => {
      const machine = new ChatMachine({ requestsMax: 16, ...(seed % 2 === 0 && { stateBytesMax: 6_000 }) });
      const arrival = (number: number): ChangeInit => {
        const name = people[number % people.length] as string;
        if (number < people.length) return { case: 'register', value: { name, passwordHash: name } };
        const index = machine.view.account(name)?.index ?? 0;
        const session = { tokenHash: tokenOf(name), expiresAtMs: 1_000_000 };
        return { case: 'login', value: { name, ...session, accountIndex: index, passwordIndex: index } };
      };
      const commandAt = (at: number) =>
        encode(requestId(at + 1), 1_000 + at, at < firstCount ? arrival(at) : changeAt(at));
      return { machine, checked: checkedChat(machine), command: commandAt };
    };
  },
  dfs(seed) {
    const stepAt = sampled(step, seed);
    return () => {
      const meta = new DfsMeta({ requestsMax: 16, keepVersions: 2, ...(seed % 2 === 0 && { filesMax: 2 }) });
      const commandAt = (at: number, index: number) =>
        encodeCommands([at < 4 ? joinOf(`n${at + 1}`) : commandOf({ meta, index }, stepAt(at))]);
      return { machine: limitedMeta(meta).machine, checked: checkedMeta(meta), command: commandAt };
    };
  },
};

const counts = { commands: 0, restores: 0, comparisons: 0 };

/** Returns what went wrong. @param skipped the server a does not apply commands from this entry on */
async function run(store: Store, seed: number, skipped = Infinity): Promise<readonly string[]> {
  const make = store(seed);
  const copies = new Map<string, Copy>();
  const code: StoreCode = ({ name, clock }) => {
    const copy = make();
    const { machine, checked } = copy;
    copies.set(name, copy);
    const stateMachine: StateMachine = {
      inPieces: true,
      apply: (bytes, index) => machine.apply(name === 'a' && index >= skipped ? new Uint8Array(0) : bytes, index),
      snapshot: () => machine.snapshot(),
      restore(piece, position) {
        if (position.isLast) counts.restores++;
        machine.restore(piece, position);
      },
    };
    // As with a large state, later commands are applied meanwhile.
    async function* digests(): AsyncGenerator<number> {
      for await (const digest of checked.digests()) {
        yield digest;
        await sleep(clock, 20);
      }
    }
    return { stateMachine, checked: { ...checked, digests } };
  };
  const group = new Deployment(seed, code);
  const { world } = group;
  const draw = (count: number): number => world.random.nextU32() % count;
  const appliedOn = (name: string): number => {
    try {
      return world.node(name).raft?.status().appliedIndex ?? 0;
    } catch {
      return 0; // it is starting
    }
  };
  const propose = async (number: number): Promise<void> => {
    const [newest = ''] = names.toSorted((one, other) => appliedOn(other) - appliedOn(one));
    await group.bytesClient.propose((copies.get(newest) as Copy).command(number, appliedOn(newest) + 1), {
      session: 'none',
    });
    counts.commands++;
  };
  const verify = async (name: string) => {
    const found = await world.node(name).overseer.check.verify({ timeoutMs: 10_000 });
    if (Object.values(found.digests).filter((digest) => digest !== null).length > 1) counts.comparisons++;
    return found;
  };
  for (let number = 0; number < commandCount; number++) {
    if (number < firstCount) {
      await group.outcome(propose(number));
      continue;
    }
    const [name, action] = [names[draw(3)] as string, draw(40)];
    if (action < 2) group.deploy(name);
    else if (action === 2) world.network.partition([name]);
    else if (action < 6) world.network.heal();
    else if (action < 9) verify(name).catch(() => {});
    propose(number).catch(() => {});
    await world.run(draw(120));
  }
  world.network.heal();
  await world.run(1_500);
  // A server that gets a snapshot from after the comparison's entry has no digest.
  const hasAll = (): boolean => names.every((name) => appliedOn(name) > 0 && appliedOn(name) === appliedOn('b'));
  await world.runUntil(hasAll, { withinMs: 2_000, everyMs: 50, what: 'all servers caught up' });
  const last = await group.outcome(verify('b'));
  await world.run(1_000);
  const faults = group.each(({ fault }) => fault).filter((fault) => fault !== undefined);
  const isEqual = (last as { readonly isEqual?: boolean }).isEqual === true;
  return [...group.errors, ...faults, ...(isEqual ? [] : [`not found equal: ${JSON.stringify(last)}`])].map(String);
}

let hasFoundPlanted: Promise<void> | undefined;

/** Runs one seed of each store. Before the first one, it checks that a server that skips commands is found. */
export async function compareReplicas(seed: number) {
  await (hasFoundPlanted ??= findPlanted());
  Object.assign(counts, { commands: 0, restores: 0, comparisons: 0 });
  const violations: string[] = [];
  for (const [name, store] of Object.entries(stores)) {
    violations.push(...(await run(store, seed)).map((problem) => `${name}: ${problem}`));
  }
  return { violations, counts: { ...counts } };
}

async function findPlanted(): Promise<void> {
  for (const [name, store] of Object.entries(stores)) {
    const planted = await run(store, 1, 10);
    if (!planted.some((problem) => problem.includes('disagrees with a'))) {
      throw new Error(`${name}: a server that skips commands was not found: ${planted.join()}`);
    }
  }
}
