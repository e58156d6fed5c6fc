// Members come and go in virtual time, each at a new address, beside one that stays. A protocol describes its members, and
// `churn` checks that those who have left cost nothing.
import assert from 'node:assert/strict';
import { isLong } from './long.ts';

/** The part of a world of `@grp/sim` that is needed here. */
interface ChurnWorld {
  addNode(name: string): void;
  crash(name: string): void;
  run(ms: number): Promise<void>;
  runUntil(condition: () => boolean, options: { withinMs: number; everyMs: number; what: string }): Promise<number>;
  counts(): { readonly send: number };
}

/** The functions get the names of the guests of one wave. */
export interface Churn {
  /** Has the member that stays. Its `start` function starts the guests. */
  readonly world: ChurnWorld;
  /** Default: 3,000 in the long run, and otherwise 60. */
  readonly guests?: number;
  /** Guests at a time. Default 4. */
  readonly wave?: number;
  /** Adds the node of a guest, if the world's `start` does not fit. */
  readonly add?: (guest: string) => void;
  /** Begins the join, if the start does not. */
  join?(guests: readonly string[]): void;
  hasJoined(guests: readonly string[]): boolean;
  /** Sends messages: once with the guests, and once without any, just after their processes have ended. */
  talk(guests: readonly string[]): void;
  /** The messages of `talk` with these guests have arrived. */
  hasHeard(guests: readonly string[]): boolean;
  /** Ends a guest in order. Time passes until the result has settled, and then the process ends. */
  leave(guest: string): unknown;
  /** Tells the member that stays, if it does not notice departures itself. */
  remove?(guests: readonly string[]): void;
  haveLeft(guests: readonly string[]): boolean;
  /** The tables of the member that stays. They are checked after each wave. */
  tables(): Readonly<Record<string, { readonly size: number; readonly max: number }>>;
  /** The most datagrams in the second idle minute after the last wave. */
  readonly idleDatagramsMax: number;
  /** How much longer than the first wave the last one may need to join. Default 100 ms. */
  readonly joinSlackMs?: number;
}

const minuteMs = 60_000;

/** Rejects if a wave gets stuck, the last one joins more slowly, or a table or the idle traffic passes its limit. */
export async function churn(row: Churn): Promise<void> {
  const { world, guests = isLong ? 3_000 : 60, wave = 4, joinSlackMs = 100 } = row;

  const joinMs: number[] = [];
  for (let count = 0; count < guests; count += wave) {
    const names = Array.from({ length: wave }, (_, index) => `guest${count + index + 1}`);
    joinMs.push(await visit(row, names));
    for (const [table, { size, max }] of Object.entries(row.tables())) {
      assert.ok(size <= max, `After ${count + wave} guests, ${table} has the size ${size}; the limit is ${max}.`);
    }
  }

  const [firstMs = 0, lastMs = 0] = [joinMs[0], joinMs.at(-1)];
  assert.ok(lastMs <= firstMs + joinSlackMs, `The first guests joined in ${firstMs} ms, and the last in ${lastMs} ms.`);

  await world.run(minuteMs);
  const before = world.counts().send;
  await world.run(minuteMs);
  const idle = world.counts().send - before;
  assert.ok(
    idle <= row.idleDatagramsMax,
    `An idle minute has ${idle} datagrams; the limit is ${row.idleDatagramsMax}.`,
  );
}

/** One wave joins, talks and leaves. Resolves with the time that the join took. */
async function visit(row: Churn, guests: readonly string[]): Promise<number> {
  const { world, add = (name) => world.addNode(name) } = row;
  const until = (what: string, condition: () => boolean): Promise<number> =>
    world.runUntil(condition, { withinMs: minuteMs, everyMs: 10, what: `${guests.join(', ')} ${what}` });

  for (const name of guests) add(name);
  row.join?.(guests);
  const joinMs = await until('have joined', () => row.hasJoined(guests));

  row.talk(guests);
  await until('have heard all messages', () => row.hasHeard(guests));

  let isClosed = false;
  const closed = Promise.all(guests.map((name) => row.leave(name))).finally(() => (isClosed = true));
  await Promise.all([closed, until('have closed', () => isClosed)]);
  for (const name of guests) world.crash(name);

  await world.run(20);
  row.talk([]);
  row.remove?.(guests);
  await until('have left', () => row.haveLeft(guests));
  return joinMs;
}
