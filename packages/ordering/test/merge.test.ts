import { describe, expect, test } from 'vitest';
import { orderingConfig } from '../src/index.ts';
import { recordInstalled } from '../src/merge.ts';
import { MemberState } from '../src/state.ts';
import { Hand, member, of, type Choose } from './support/hand.ts';

const isMergingCut: Choose = ({ message }) => message.type === 'prepare' && message.otherViews !== undefined;
const freshIn = ({ fresh }: Hand, view: number): string[] => fresh.filter((one) => one[1] === `${view}`).toSorted();

describe.each([
  ['FIFO order', 'fifo', ''],
  ['ISIS', 'total', ''],
  ['a sequencer', 'total', 'abcd'],
] as const)('with %s', (_, order, able) => {
  /** `c` talks in view 2. `a` and `b` continue in `view`. */
  function split(view = 3): Hand {
    const hand = new Hand(order, 'abcd', {}, able);
    hand.found('abc');
    hand.found('c', 2);
    hand.send('c', 'milk?');
    hand.found('ab', view);
    return hand;
  }

  test.each(['abcd', 'cabd', 'dabc'])('both sides of a split report a gap once, in the view %s', (names) => {
    const hand = split();
    hand.send('b', 'under way');
    hand.found(names, 4);
    hand.found(names, 5);
    expect([freshIn(hand, 4), freshIn(hand, 5)]).toEqual([['a4 merged', 'b4 merged', 'c4', 'd4'], []]);
    expect([hand.delivered['a'], hand.delivered['b']]).toEqual([['under way'], ['under way']]);
  });

  test('a member that was excluded after the split still reveals it', () => {
    const hand = split();
    hand.view(3, 'ab', 'c');
    hand.found('abc', 4);
    expect(freshIn(hand, 4)).toEqual(['a4 merged', 'b4 merged', 'c4']);
  });

  test('the gap is reported although the leader crashes before the install', () => {
    const hand = split();
    hand.view(4, 'abc');
    hand.flow((packet) => !of('ready')(packet));
    hand.crash('a');
    hand.found('bc', 5);
    expect(freshIn(hand, 4)).toEqual(['b4 merged', 'c4']);
  });

  test.each([2, 7])('a member that has lost the cut %i times still reports its gap', (losses) => {
    const hand = split();
    hand.view(4, 'abc');
    for (let count = 0; count < losses; count++) {
      hand.flow((packet) => !isMergingCut(packet));
      hand.lose();
      hand.wait(200);
    }
    hand.flow();
    expect([freshIn(hand, 4), hand.installed['b']]).toEqual([
      ['a4 merged', 'b4 merged', 'c4'],
      [1, 3, 4],
    ]);
  });

  test('two views with one number are not mixed', () => {
    const hand = split(2);
    hand.found('abc', 4);
    expect([freshIn(hand, 4), hand.delivered['a']]).toEqual([['a4', 'b4', 'c4'], []]);
  });

  test('a view counts as missed although this side has used its number, too', () => {
    const hand = split(2);
    hand.found('ab', 3);
    hand.found('abc', 4);
    expect(freshIn(hand, 4)).toEqual(['a4 merged', 'b4 merged', 'c4']);
  });

  test.each([
    ['abdc', 'abd'],
    ['abdc', 'abdc'],
    ['cabd', 'abd'],
    ['cabd', 'abdc'],
  ])('a member that was only away causes no gap at the others: view %s, exclusion known to %s', (names, reported) => {
    const hand = new Hand(order, 'abcd', {}, able);
    hand.found('abc');
    hand.view(2, 'abc');
    hand.flow((packet) => !of('install', '>c')(packet));
    hand.lose();
    hand.view(3, 'abd', reported);
    hand.flow();
    hand.found(names, 4);
    expect(freshIn(hand, 4)).toEqual(['c4']);
  });
});

test('a member remembers the views of the last 1,024 members', () => {
  const state = new MemberState(member('a'), 'fifo', orderingConfig.resolve({}), false);
  for (let number = 1; number <= 1_024; number++) {
    recordInstalled(state, { number, members: [member('a'), member(`m${number}`)] });
  }
  expect(['a', 'm1', 'm2'].map((name) => state.sharedViews.has(member(name).id))).toEqual([true, false, true]);
});
