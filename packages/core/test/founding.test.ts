import { describe, expect, test } from 'vitest';
import { decideFounding, foundingPatienceMs, foundingQuietMs, type FoundingSituation } from '../src/founding.ts';

const alone: FoundingSituation = {
  self: 'b',
  candidates: [],
  expect: 1,
  unanswered: 0,
  searchingSince: 100,
  now: 100,
};

describe('who founds a group', () => {
  test('a node that knows nobody founds at once', () => {
    expect(decideFounding(alone)).toEqual({ action: 'found' });
  });

  test('of several candidates the one with the lowest name founds after the quiet time, and the others follow it', () => {
    const candidates = [
      { name: 'c', since: 300 },
      { name: 'a', since: 400 },
      { name: 'b', since: 100 },
    ];
    const early = { ...alone, candidates, now: 400 + foundingQuietMs - 1 };
    const due = { ...early, now: 400 + foundingQuietMs };
    expect(decideFounding(early)).toMatchObject({ action: 'wait', until: 400 + foundingQuietMs });
    expect(decideFounding(due)).toEqual({ action: 'follow', name: 'a' });
    expect(decideFounding({ ...due, self: 'c' })).toEqual({ action: 'follow', name: 'a' });
    expect(decideFounding({ ...due, self: 'a' })).toEqual({ action: 'found' });
  });

  test('a node waits for seeds and remembered peers that do not respond, but not for ever', () => {
    const waiting = { ...alone, unanswered: 2 };
    expect(decideFounding(waiting)).toEqual({
      action: 'wait',
      reason: '2 known nodes have not responded yet',
      until: 100 + foundingPatienceMs,
    });
    expect(decideFounding({ ...waiting, now: 100 + foundingPatienceMs })).toEqual({ action: 'found' });
  });

  test('with expect nobody founds before so many nodes are there, however long it takes', () => {
    const two = { ...alone, expect: 3, candidates: [{ name: 'a', since: 100 }], now: 1e9 };
    expect(decideFounding(two)).toEqual({ action: 'wait', reason: '2 of 3 nodes are there', until: undefined });
    const withItself = { ...two, candidates: [...two.candidates, { name: 'b', since: 100 }] };
    expect(decideFounding(withItself)).toMatchObject({ action: 'wait', until: undefined });
    const three = { ...two, candidates: [...two.candidates, { name: 'c', since: 1e9 }], unanswered: 2 };
    expect(decideFounding(three)).toMatchObject({ action: 'wait', until: 1e9 + foundingQuietMs });
    expect(decideFounding({ ...three, now: 1e9 + foundingQuietMs })).toEqual({ action: 'follow', name: 'a' });
  });
});
