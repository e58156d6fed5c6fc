// Single rules of the repair without a leader, on the machine of one server.
import { describe, expect, test } from 'vitest';
import type { Restored } from '../src/protocol.ts';
import { addSpan, provenHistory, type History, type TermSpan } from '../src/protocol/history.ts';
import { bare, Script } from './support/script.ts';
import { preset } from './support/table-disk.ts';

/** `1?3` is a log whose entry 1 has term 1, and entry 3 term 3. */
function history(terms: string): History {
  const spans: TermSpan[] = [];
  for (const [at, term] of terms.split('').entries()) {
    if (term !== '?') addSpan(spans, { term: Number(term), from: at + 1, to: at + 1 });
  }
  return spans;
}

const lastOf = (terms: string) => ({ index: terms.length, term: Number(terms.at(-1)) });

/** The server b with this usable log. `stored`: its whole corrupt log. */
function server(usable: string, stored?: string, more: Partial<Restored['damage']> = {}): Script {
  const logs = { b: { terms: usable.split('').map(Number), term: 9 } };
  const script = new Script({ voters: ['a', 'b', 'c'], logs, config: bare });
  script.areReadsFailing = true;
  if (stored === undefined) return script;

  const found = { committed: 0, held: lastOf(stored), isEndKnown: true, history: history(stored) };
  script.restart('b', { log: true, hardState: false, ...found, ...more });
  return script;
}

/** Another server sends its entries from an index on. Returns where the log of b ends then. */
function offer(script: Script, from: string, terms: string, first: number, isEndKnown = false): number {
  const entries = terms
    .split('')
    .map((term, at) => preset(at + 1, Number(term)))
    .slice(first - 1);
  const report = { held: lastOf(terms), isEndKnown, histories: [history(terms), []] } as const;
  script.receive('b', from, { type: 'repair-response', term: 9, ...report, entries });
  return script.status('b').lastIndex;
}

test.each([
  ['1??334', ['113'], '113334'],
  ['1??334', ['122'], '1??334'],
  ['1??334', ['111'], '1??334'],
  ['?????4', ['112', '??23', '???344'], '112344'],
])('the log %s is, by the logs %j, proven to be %s', (log, others, proven) => {
  expect(provenHistory(lastOf(log), [log, ...others].map(history))).toEqual(history(proven));
});

describe('a server without a leader', () => {
  test('takes a copy of a corrupt entry only if it is proven to be the same entry', () => {
    const script = server('1', '1?3');
    expect(offer(script, 'a', '12', 2)).toBe(1);
    expect(offer(script, 'c', '113', 2)).toBe(3);
  });

  test('takes entries only as far as they are those of its own log', () => {
    expect(offer(server('1', '1133'), 'a', '1111', 2)).toBe(2);
  });

  test('gives up entries only for a log that could be elected', () => {
    expect(offer(server('1222'), 'a', '13', 2, true)).toBe(2);
    const script = server('1222');
    expect(offer(script, 'a', '13', 2)).toBe(4);
    expect(offer(script, 'c', '13', 2)).toBe(2);
  });

  test('commits no replaced entry when the leader of its term returns', () => {
    const config = { ...bare, preVote: true, electionTimeoutMs: 1_000 };
    const script = new Script({ voters: ['a', 'b', 'c'], logs: { b: { terms: [1, 2, 2], term: 9 } }, config });
    const heartbeat = { type: 'append-request', term: 9, entries: [], round: 1, rank: 0 } as const;
    script.receive('b', 'a', { ...heartbeat, previous: lastOf('122'), commit: 1 });
    script.pass(5_000, ['b']);
    expect(offer(script, 'c', '13', 2, true)).toBe(2);

    script.receive('b', 'a', { ...heartbeat, previous: lastOf('1'), commit: 4 });
    expect(script.status('b').commitIndex).toBe(1);
  });

  test('puts no entry of another log in the place of one that it has lost', () => {
    expect(offer(server('1', '1', { held: { index: 4, term: 3 } }), 'a', '12', 2)).toBe(1);
  });

  test('keeps the entries that follow its lost snapshot', () => {
    expect(offer(server('', '??111', { gapAfter: 0 }), 'a', '11', 1)).toBe(0);
  });

  test('takes no further entries until the last ones are on disk', () => {
    const script = server('1');
    script.stick('b');
    expect([offer(script, 'a', '11', 2), offer(script, 'a', '111', 3)]).toEqual([2, 2]);
    script.unstick('b');
    expect(script.flying.at(-1)).toMatchObject({ to: 'a', message: { wanted: { index: 3, term: 1 } } });
  });

  test('reads for one request of each server at a time', () => {
    const script = server('11');
    const message = { type: 'repair-request', term: 9, lacksEntries: false, wanted: lastOf('1') } as const;
    script.input('b', ...['a', 'a', 'c'].map((from) => ({ type: 'receive', from, message }) as const));
    expect(script.readCount).toBe(2);
  });
});

test('of two voters, a corrupt one gives no vote to a log from before their configuration', () => {
  const configuration = { index: 3, configuration: { voters: ['a', 'b'], outgoing: [], learners: [], addresses: {} } };
  const votes = ['11', '111'].map((log) => {
    const script = server('1', '1?111', { configuration });
    script.receive('b', 'a', {
      type: 'vote-request',
      term: 10,
      isPreVote: false,
      isTransfer: true,
      priority: 0,
      last: lastOf(log),
    });
    return script.status('b').vote;
  });
  expect(votes).toEqual([undefined, 'a']);
});

test('a corrupt follower acknowledges no entry before it knows where its recovery ends', () => {
  const script = server('11', '11');
  const request = { type: 'append-request', term: 9, previous: lastOf('11'), commit: 0, round: 1, rank: 0 } as const;
  const responses = () => script.flying.flatMap(({ message }) => (message.type === 'append-response' ? message : []));
  script.receive('b', 'a', { ...request, entries: [preset(3, 9)] });
  expect(responses().at(-1)?.match).toBe(0);

  const life = responses().at(-1)?.recoveringLife ?? 0;
  script.receive('b', 'a', { ...request, entries: [], recovery: { life, through: 3 } });
  expect(responses().at(-1)?.match).toBe(3);
  expect(responses().at(-1)?.recoveringLife).toBeUndefined();
});

test('a leader counts what a follower has acknowledged during its recovery, when that ends', () => {
  const script = server('11');
  script.elect('b');
  script.receive('b', 'a', { type: 'vote-response', term: 10, isPreVote: false, isGranted: true });
  script.receive('b', 'a', { type: 'recovery-request', term: 10, life: 7 });
  const response = { type: 'append-response', term: 10, match: 3, round: 0, isLowOnSpace: false, priority: 0 } as const;
  script.receive('b', 'a', { ...response, recoveringLife: 7 });
  expect(script.status('b').commitIndex).toBe(0);

  script.receive('b', 'a', response);
  expect(script.status('b').commitIndex).toBe(3);
});

// Seeds 244 and 437 of the corruption runs.
test.each([
  ['11', true, 'candidate'],
  ['11', false, 'follower'],
  ['111', true, 'follower'],
])(
  'a server has lost its entry 3; if another one has held %s (certain: %s), it becomes a %s',
  (log, isEndKnown, role) => {
    const script = server('11', '1111');
    offer(script, 'a', '11', 9, true);
    offer(script, 'c', log, 9, isEndKnown);
    script.elect('b');
    expect(script.status('b').role).toBe(role);
  },
);
