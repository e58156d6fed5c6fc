import { describe, expect, test } from 'vitest';
import {
  groupProblems,
  History,
  judgeProgress,
  lockProblems,
  registerProblems,
  watchProblems,
} from './soak/histories/judge.ts';

type Step = readonly [f: 'read' | 'write', value: string | null, call: number, end: number | null];

const history = (...steps: Step[]) =>
  steps.map(([f, value, call, end], index) => {
    const common = {
      process: `p${index}`,
      f,
      key: 'k',
      call,
      return: end,
      type: end === null ? 'info' : 'ok',
    } as const;
    return { ...common, value: f === 'write' ? value : null, out: f === 'read' ? value : null };
  });
const count = (...steps: Step[]): number => registerProblems(history(...steps)).length;

test('a read may return a value that was current at a moment between its begin and its end', () => {
  expect(count(['read', null, 0, 1], ['write', 'a', 2, 10], ['read', null, 3, 5], ['read', 'a', 4, 6])).toBe(0);
  expect(count(['write', 'a', 0, 1], ['write', 'b', 2, 9], ['read', 'b', 3, 4], ['read', 'a', 3, 5])).toBe(0);
  expect(count(['write', 'a', 0, 1], ['write', 'b', 2, null], ['read', 'a', 50, 51], ['read', 'b', 60, 61])).toBe(0);
});

test('outdated reads are found, "not found" included', () => {
  expect(count(['write', 'a', 0, 1], ['write', 'b', 2, 3], ['read', 'a', 4, 5])).toBe(1);
  expect(count(['write', 'a', 0, 1], ['read', null, 2, 3])).toBe(1);
  expect(count(['write', 'a', 0, 1], ['write', 'b', 2, null], ['read', 'b', 4, 5], ['read', 'a', 6, 7])).toBe(1);
  expect(count(['write', 'a', 0, 9], ['write', 'b', 0, 9], ['read', 'a', 10, 11], ['read', 'b', 12, 13])).toBe(1);
});

test('a value that nobody had written yet is found', () => {
  expect(count(['read', 'a', 0, 1], ['write', 'a', 2, 3])).toBe(1);
  expect(count(['read', 'x', 0, 1])).toBe(1);
});

test('a lock with two holders, or with a smaller token, is found', () => {
  const hold = (at: number, client: string, token: number) => ({ at, client, token });
  expect(lockProblems([hold(1, 'a', 5), hold(2, 'a', 5), hold(3, 'b', 8)])).toEqual([]);
  expect(lockProblems([hold(1, 'a', 5), hold(2, 'b', 8), hold(3, 'a', 5)])).toHaveLength(1);
  expect(lockProblems([hold(1, 'a', 5), hold(2, 'b', 5)])).toHaveLength(1);
});

test('another order at one member, and a lost message, are found', () => {
  const message = (node: string, payload: string, sequence: number, view = 1) => ({ node, payload, sequence, view });
  const acknowledged = [message('', 'x', 1)];
  const delivered = [message('a', 'x', 1), message('a', 'y', 2), message('b', 'x', 1)];
  expect(groupProblems({ acknowledged, delivered })).toEqual([]);
  expect(groupProblems({ acknowledged: [], delivered: [...delivered, message('b', 'z', 2)] })).toHaveLength(1);
  expect(groupProblems({ acknowledged, delivered: [...delivered, message('b', 'z', 1, 2)] })).toHaveLength(1);
});

test('a message comes twice only to a node that was left out of the view which dropped it', () => {
  const message = (node: string, payload: string, sequence: number, view: number) => ({
    node,
    payload,
    sequence,
    view,
  });
  const problems = (...delivered: ReturnType<typeof message>[]) => groupProblems({ acknowledged: [], delivered });
  const twice = [message('a', 'x', 1, 1), message('a', 'x', 3, 3)];
  expect(problems(...twice, message('b', 'y', 1, 2))).toEqual([]);
  expect(problems(...twice, message('b', 'y', 2, 2))).toHaveLength(1);
  expect(problems(...twice, message('a', 'y', 1, 2))).toHaveLength(1);
});

test('a watch that leaves out a change or repeats one is noticed, and one that was cut off is not', () => {
  const all = ['1 key0 a', '2 key1 b', '3 key0 c'];
  const besides = (reported: readonly string[]) =>
    watchProblems(
      new Map([
        ['c1', all],
        ['c2', reported],
      ]),
    );
  expect(besides(all.slice(0, 2))).toEqual([]);
  expect(besides(['1 key0 a', '3 key0 c'])).toEqual([expect.stringContaining('"3 key0 c" as change 1')]);
  expect(besides(['1 key0 a', '1 key0 a'])).toHaveLength(1);
});

describe('an acknowledged message', () => {
  const place = (payload: string, sequence: number, view: number) => ({ node: 'a', payload, sequence, view });
  const first = place('first', 1, 1);
  const problems = (...delivered: ReturnType<typeof place>[]) => groupProblems({ acknowledged: [first], delivered });

  test('is there if one node delivered it, and the next view continues after it', () => {
    expect(problems(first, place('second', 2, 2))).toEqual([]);
  });

  test('is lost if a later view, or another message of the same view, uses its number', () => {
    expect(problems(first, place('other', 1, 2))).toEqual(['the acknowledged message first is lost']);
    expect(problems(place('other', 1, 1))).toEqual(['the acknowledged message first is lost']);
  });

  test('may have its number in a new group', () => {
    const history = new History();
    history.messages.group.acknowledged.push(first);
    history.groupEnded();
    history.messages.group.delivered.push(place('other', 1, 1));
    expect(history.problems()).toEqual([]);
  });
});

describe('progress through the healthy nodes', () => {
  const pauses = [{ role: 'dfs', url: 'http://n1', ms: 10_001 }];
  const advice = { text: 'Nobody reaches port 7952 of n3.', commands: ['grp raft transfer --group dfs'] };

  test('a pause of ten seconds needs no finding', () => {
    const short = [{ role: 'dfs', url: 'http://n1', ms: 10_000 }];
    expect(judgeProgress({ pauses: short, saidInPause: [] }, 'n3')).toEqual({ problems: [] });
  });

  test('a longer one is excused by a finding with the host and a command', () => {
    expect(judgeProgress({ pauses, saidInPause: [advice] }, 'n3')).toEqual({ problems: [], advice });
  });

  test.each([
    ['no finding', [], 'n3'],
    ['another host', [advice], 'n2'],
    ['no command', [{ ...advice, commands: [] }], 'n3'],
    ['a command that only looks', [{ ...advice, commands: ['grp doctor --node n3'] }], 'n3'],
    ['a fault that must stop no node', [advice], undefined],
  ])('it is a problem with %s', (_, saidInPause, host) => {
    expect(judgeProgress({ pauses, saidInPause }, host).problems).toEqual([expect.stringContaining('10001 ms')]);
  });
});
