import { GrpError, type Address, type Random } from '@grp/core';
import { expect, test } from 'vitest';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { Joiner, type JoinerOptions } from '../src/driver/joiner.ts';
import { FakeSwim, member } from '@grp/testkit/fake-swim';

// Always the longest pause, so that the times below are exact but for one part in 2³².
const longest: Random = { nextU32: () => 0xff_ff_ff_ff, fork: () => longest };
const unreachable = new GrpError({ code: 'SWIM_JOIN_FAILED', kind: 'unreachable', message: 'Nobody.' });

type Extra = Partial<Pick<JoinerOptions, 'resolve' | 'expect' | 'wasMember' | 'aliases'>>;

function setUp(seeds: readonly string[], remembered: readonly string[] = [], extra: Extra = {}) {
  const [clock, swim, logger] = [new ManualClock(), new FakeSwim(), recordingLogger()];
  const heard = { joined: 0, fatal: [] as GrpError[] };
  const joiner = new Joiner({
    swim,
    seeds,
    remembered,
    clock,
    random: longest,
    logger,
    logPrefix: 'node',
    config: { joinTimeoutMs: 5_000, joinRetryMinMs: 250, joinRetryMaxMs: 10_000 },
    onJoined: () => heard.joined++,
    onFatal: (error) => void heard.fatal.push(error),
    ...extra,
  });
  return { clock, swim, logger, heard, joiner, attempts: () => swim.calls.length };
}

test('without seeds it is ready at once and asks nobody', async () => {
  const { joiner, heard, attempts } = setUp([]);
  expect(joiner.ready).toBe(false);
  await joiner.start();
  expect([joiner.ready, heard.joined, attempts()]).toEqual([true, 1, 0]);
});

test('a seed that responds makes it ready', async () => {
  const { joiner, swim, heard, logger } = setUp(['a:1', 'b:2']);
  await joiner.start();
  expect([joiner.ready, heard.joined]).toEqual([true, 1]);
  expect(swim.calls).toEqual([['join', ['a:1', 'b:2'], 5_000]]);
  expect(logger.events()).toEqual(['node.joined']);
});

test('it tries again with growing pauses until a seed responds', async () => {
  const { joiner, swim, clock, heard, attempts } = setUp(['a:1']);
  swim.onJoin = () => Promise.reject(unreachable);
  await joiner.start(); // resolves although the attempt failed
  expect([joiner.ready, attempts()]).toEqual([false, 1]);
  const times: number[] = [];
  for (let at = 0; at < 40_000; at += 250) {
    const before = attempts();
    await clock.advance(250);
    if (attempts() > before) times.push(clock.now());
  }
  expect(times).toEqual([250, 750, 1_750, 3_750, 7_750, 15_750, 25_750, 35_750]);
  swim.onJoin = () => Promise.resolve({ contacted: [], failed: [] });
  await clock.advance(10_000);
  // What is left is the check whether it is alone.
  expect([joiner.ready, heard.joined, clock.pendingCount]).toEqual([true, 1, 1]);
  joiner.stop();
  await settle();
  expect(clock.pendingCount).toBe(0);
});

test('once joined it asks the seeds again only while nobody else is alive', async () => {
  const { joiner, swim, clock, logger, attempts } = setUp(['a:1']);
  swim.others = [member('cid')];
  await joiner.start();
  await clock.advance(60_000);
  expect(attempts()).toBe(1);
  swim.others = [member('cid', { status: 'left' })];
  swim.onJoin = () => Promise.reject(unreachable);
  await clock.advance(20_000);
  expect(attempts()).toBe(3);
  swim.onJoin = () => Promise.resolve({ contacted: ['a:1' as Address], failed: [] });
  await clock.advance(10_000);
  expect(logger.events()).toEqual(['node.joined', 'node.rejoined']);
  joiner.stop();
});

test('a name that is taken ends the node instead of being tried again', async () => {
  const { joiner, swim, clock, heard } = setUp(['a:1']);
  const taken = new GrpError({ code: 'SWIM_NAME_TAKEN', kind: 'conflict', message: 'Taken.' });
  swim.onJoin = () => Promise.reject(taken);
  await joiner.start();
  expect([heard.fatal, clock.pendingCount, joiner.ready]).toEqual([[taken], 0, false]);
});

test('stop ends an attempt under way and the ones after it, without a word', async () => {
  const { joiner, swim, clock, heard, logger } = setUp(['a:1']);
  swim.onJoin = (_seeds, options) =>
    new Promise((_, reject) => options?.signal?.addEventListener('abort', () => reject(unreachable)));
  const starting = joiner.start();
  joiner.stop();
  await starting;
  expect([clock.pendingCount, heard.joined, logger.events()]).toEqual([0, 0, []]);
});

test('stop during a pause takes the timer back', async () => {
  const { joiner, swim, clock, attempts } = setUp(['a:1']);
  swim.onJoin = () => Promise.reject(unreachable);
  await joiner.start();
  await settle();
  expect(clock.pendingCount).toBe(1);
  joiner.stop();
  await settle();
  expect([clock.pendingCount, attempts()]).toEqual([0, 1]);
});

test('remembered peers help the seeds', async () => {
  const { joiner, swim } = setUp(['a:1'], ['b:2']);
  await joiner.start();
  expect(swim.calls).toEqual([['join', ['a:1', 'b:2'], 5_000]]);
});

test('remembered peers alone keep nobody waiting, and are forgotten once somebody is there', async () => {
  const { joiner, swim, clock, attempts, logger } = setUp([], ['b:2']);
  swim.onJoin = () => Promise.reject(unreachable);
  await joiner.start();
  expect(joiner.ready).toBe(true);
  await clock.advance(300);
  expect(attempts()).toBe(2);
  expect(logger.lines.map(({ level }) => level)).toEqual(['info', 'info']);
  swim.others = [member('cid')];
  await clock.advance(60_000);
  expect([attempts(), clock.pendingCount]).toEqual([2, 0]);
});

test('a join by hand makes the node ready and ends the retries', async () => {
  const { joiner, swim, clock, heard, attempts } = setUp(['a:1']);
  swim.onJoin = () => Promise.reject(unreachable);
  swim.others = [member('cid')];
  await joiner.start();
  joiner.noteJoined();
  joiner.noteJoined();
  await clock.advance(60_000);
  expect([joiner.ready, heard.joined, attempts()]).toEqual([true, 1, 1]);
});

const asWritten = async (seeds: readonly string[]) => ({ addresses: seeds as Address[] });

test('a node whose seeds name itself, too, is ready alone after five seconds, and continues asking the others', async () => {
  const seeds = ['127.0.0.1:7946', 'b:2'];
  const { joiner, swim, clock, heard, attempts, logger } = setUp(seeds, [], { resolve: asWritten });
  swim.onJoin = () => Promise.reject(unreachable);
  await joiner.start();
  await clock.advance(4_900);
  expect([joiner.ready, heard.joined]).toEqual([false, 0]);
  await clock.advance(5_000);
  expect([joiner.ready, heard.joined]).toEqual([true, 1]);
  const before = attempts();
  await clock.advance(30_000);
  expect(attempts() - before).toBeGreaterThan(4);
  expect(logger.events()).toContain('node.first');
  joiner.stop();
});

test('a node that joins in another way during an attempt does not call itself the first one', async () => {
  const { joiner, swim, clock, heard, logger } = setUp(['127.0.0.1:7946', 'b:2'], [], { resolve: asWritten });
  swim.onJoin = () => {
    if (clock.now() >= 5_000) joiner.noteJoined();
    return Promise.reject(unreachable);
  };
  await joiner.start();
  await clock.advance(10_000);
  expect([joiner.ready, heard.joined]).toEqual([true, 1]);
  expect(logger.events()).not.toContain('node.first');
  joiner.stop();
});

test('start makes one attempt, however often it is called', async () => {
  const { joiner, attempts } = setUp(['a:1']);
  await joiner.start();
  await joiner.start();
  expect(attempts()).toBe(1);
  joiner.stop();
});

test.each([
  ['its seeds name only others', ['b:2'], 1],
  ['more nodes are expected', ['127.0.0.1:7946', 'b:2'], 2],
])('a node is never ready alone when %s', async (_, seeds, expected) => {
  const { joiner, swim, clock } = setUp(seeds, [], { resolve: asWritten, expect: expected });
  swim.onJoin = () => Promise.reject(unreachable);
  await joiner.start();
  await clock.advance(60_000);
  expect(joiner.ready).toBe(false);
  joiner.stop();
});

test('a seed that is not in the list is asked every five seconds, also when other members are alive', async () => {
  const { joiner, swim, clock } = setUp(['a:1', 'b:2'], [], { resolve: asWritten });
  swim.others = [member('ada', { address: 'a:1' as Address })];
  await joiner.start();
  await clock.advance(5_000);
  expect(swim.calls.at(-1)).toEqual(['join', ['b:2'], 5_000]);
  swim.others = [...swim.others, member('bob', { address: 'b:2' as Address })];
  const before = swim.calls.length;
  await clock.advance(20_000);
  expect(swim.calls.length).toBe(before);
  joiner.stop();
});

test.each([true, false])(
  'being found counts as joined only for a node that has been a member: %s',
  async (wasMember) => {
    const { joiner, swim, clock, heard } = setUp(['a:1'], [], { resolve: asWritten, wasMember });
    swim.onJoin = () => Promise.reject(unreachable);
    await joiner.start();
    await clock.advance(20_000);
    expect(joiner.ready).toBe(false);

    swim.others = [member('cid')];
    joiner.noteMembers();
    expect([joiner.ready, heard.joined]).toEqual([wasMember, Number(wasMember)]);

    swim.calls.length = 0;
    await clock.advance(20_000);
    expect(swim.calls).toContainEqual(['join', ['a:1'], 5_000]);
    joiner.stop();
  },
);

test.each([
  ['leaves the warning for an absent seed to its owner', unreachable, 'info'],
  ['warns once of another failure', new Error('no buffer space'), 'warn'],
])('a joiner %s', async (_, failure, level) => {
  const { joiner, swim, clock, logger } = setUp(['a:1']);
  swim.onJoin = () => Promise.reject(failure);
  await joiner.start();
  await clock.advance(2_000);
  expect(logger.lines.map(({ level }) => level)).toEqual([level, 'info', 'info', 'info']);
  joiner.stop();
});

test('twenty missing seeds are contacted in turn, eight at a time', async () => {
  const seeds = Array.from({ length: 20 }, (_, index) => `a:${index + 1}`);
  const { joiner, swim, clock } = setUp(seeds, [], { resolve: asWritten });
  await joiner.start();
  swim.onJoin = () => Promise.reject(unreachable);
  await clock.advance(15_000);
  expect(swim.calls.slice(1).flatMap((call) => (call as unknown[])[1])).toEqual([...seeds, ...seeds.slice(0, 4)]);
  joiner.stop();
});

test('a seed that is listed with another address is contacted again only after a member has ended', async () => {
  const aliases = new Map();
  const { joiner, swim, clock, attempts } = setUp(['a:1'], [], { resolve: asWritten, aliases });
  swim.onJoin = () => Promise.resolve({ contacted: ['a:1' as Address], failed: [] });
  swim.others = [member('bob'), member('cid')];
  await joiner.start();
  await clock.advance(60_000);
  expect(attempts()).toBe(2);
  expect([...aliases.keys()]).toEqual(['a:1']);

  swim.others = [member('bob', { status: 'left' }), member('cid')];
  await clock.advance(60_000);
  expect(attempts()).toBe(3);
  joiner.stop();
});
