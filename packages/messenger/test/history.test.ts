// What a member remembers of the messages that have left its history, and which ones of a replay it shows.
import { describe, expect, test } from 'vitest';
import { forget } from '../src/duplicates.ts';
import { Past } from '../src/group.ts';
import { endFetch } from '../src/history.ts';

test('a member remembers the messages that have left its history for the last 1,024 senders', () => {
  const past = new Past(0);
  const senders = [...Array.from({ length: 1_024 }, (_, id) => id), 0, 1_024];
  for (const [sequence, id] of senders.entries()) {
    past.history.push({ fromId: `id${id}`, order: 'fifo', sequence, wallMs: 0 } as never);
  }
  forget(past, senders.length);
  expect(past.forgotten.size).toBe(1_024);
  expect(['id0', 'id1', 'id2'].map((id) => past.forgotten.get(id as never)?.last.sequence)).toEqual([
    1_024,
    undefined,
    2,
  ]);
});

test('a time in the future is forgotten when the numbers of its sender begin again', () => {
  const past = new Past(0);
  past.history.push({ fromId: 'eve', order: 'fifo', sequence: 7, wallMs: 9_000 } as never);
  past.history.push({ fromId: 'eve', order: 'fifo', sequence: 1, wallMs: 1_000 } as never);
  forget(past, 2);
  expect([...past.forgotten.values()]).toMatchObject([{ last: { sequence: 1 }, latestMs: 1_000 }]);
});

type Line = readonly [text: string, view: number, sequence: number, wallMs: number];

function messageOf([text, view, sequence, wallMs]: Line) {
  return { fromId: 'eve', order: 'total', text, view, sequence, wallMs } as never;
}

/** The texts that a member shows of a replay, after it has forgotten these lines of the same sender. */
function shownOf(forgotten: readonly Line[], replayed: readonly Line[]): string {
  const past = new Past(0);
  past.history.push(...forgotten.map(messageOf));
  forget(past, forgotten.length);
  const shown: string[] = [];
  const emit = ({ text }: { text: string }) => shown.push(text);
  const shared = { config: { historyMax: 50 }, isIgnored: () => false, emit };
  endFetch({ past, shared, held: [], historyRequests: [] } as never, replayed.map(messageOf));
  return shown.join(' ');
}

describe('in total order, a replay', () => {
  const a: Line = ['a', 1, 7, 100];
  const b: Line = ['b', 1, 8, 200];

  test('repeats no line to which the other side has given a later number', () => {
    expect(shownOf([a, b], [['a', 1, 54, 100]])).toBe('');
    expect(shownOf([a], [['a', 1, 54, 100]])).toBe('');
  });

  test('repeats no line that its sender has submitted again in a later view', () => {
    const replayed: Line[] = [
      ['a', 2, 9, 100],
      ['b', 2, 10, 200],
      ['c', 2, 11, 300],
    ];
    expect(shownOf([a, b], replayed)).toBe('c');
  });

  test('has the rest of a burst with one time, also if the text is the same', () => {
    expect(shownOf([a], [a, ['a', 1, 8, 100], ['c', 1, 9, 100]])).toBe('a c');
    expect(shownOf([a], [['c', 1, 90, 100]])).toBe('c');
  });

  test('has the lines of a later view after the clock has gone back', () => {
    expect(shownOf([a, b], [['c', 2, 9, 50]])).toBe('c');
  });

  test('has new lines after numbers and views have begun again', () => {
    expect(shownOf([a, b], [['c', 1, 1, 300]])).toBe('c');
  });
});
