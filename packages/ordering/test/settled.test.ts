import { describe, expect, test } from 'vitest';
import { kinds, linkedGroup } from './support/world.ts';

const byte = Uint8Array.of(1);

/** The outcome of a promise so far. */
function watch(promise: Promise<void>): () => unknown {
  let outcome: unknown = 'waits';
  promise.then(
    () => (outcome = 'resolved'),
    (cause: unknown) => (outcome = cause),
  );
  return () => outcome;
}

describe.each(kinds)('with %s', (_, kind) => {
  test('later messages do not delay `settled`', async () => {
    const { world, member } = linkedGroup(kind, 'abc', { delay: 15 });
    member('b').send(byte);
    const outcome = watch(member('b').settled());
    for (let count = 0; count < 20; count++) {
      await world.run(20);
      member('b').send(byte);
    }
    expect(outcome()).toBe('resolved');
  });

  test('messages that were reported as unsettled neither delay nor fail a later `settled`', async () => {
    const { world, member, setView } = linkedGroup(kind, 'abc');
    world.network.partition(['c']);
    member('c').send(byte);
    setView('ab', 'abc');
    await world.run(1_000);
    const excluded = watch(member('c').settled());
    await world.run(1);
    expect(excluded()).toBe('resolved');

    world.network.heal();
    setView('abc');
    member('c').send(byte);
    const returned = watch(member('c').settled());
    await world.run(5_000);
    expect(returned()).toBe('resolved');
  });

  test.each([
    ['a', 'b'],
    ['b', 'a'],
  ])('a message of %s is settled if %s closes in its listener', async (sender, closer) => {
    const { world, member } = linkedGroup(kind, 'ab');
    member(closer).on('deliver', () => member(closer).close());
    member(sender).send(byte);
    const outcome = watch(member(sender).settled());
    await world.run(100);
    expect(outcome()).toBe('resolved');
  });

  test.each(['a', 'b', 'ab', 'abc'])('a message of d is settled if %s close as soon as they have it', (closers) => {
    const { world, member } = linkedGroup(kind, 'abcd', { delay: 10 });
    for (const name of closers) member(name).on('deliver', () => member(name).close());
    member('d').send(byte);
    world.runFor(300);
    expect(member('d').unsettled()).toEqual([]);
  });

  test('a message is settled if a member closes before it learns that the first one has', () => {
    const { world, member } = linkedGroup(kind, 'abc', { delay: 10 });
    const pair = [member('a'), member('b')];
    const closeBoth = (): void => {
      if (pair.every((one) => one.statistics().delivered === 1)) for (const one of pair) one.close();
    };
    for (const one of pair) one.on('deliver', closeBoth);
    member('c').send(byte);
    world.runFor(300);
    expect(member('c').unsettled()).toEqual([]);
  });

  test('a member that closes settles no message that a third one lacks', () => {
    const { world, member } = linkedGroup(kind, 'abc');
    world.network.partition(['c']);
    member('b').send(byte);
    world.runFor(100);
    member('a').close();
    world.runFor(100);
    expect(member('b').unsettled()).toHaveLength(1);
  });

  test('`waitingFor` names only the crashed member', () => {
    const { world, member } = linkedGroup(kind, 'abcd');
    expect(member('b').statistics().waitingFor).toEqual([]);
    world.crash('a');
    member('b').send(byte);
    world.runFor(3_000);
    expect(member('b').statistics().waitingFor).toEqual(['a']);
  });
});
