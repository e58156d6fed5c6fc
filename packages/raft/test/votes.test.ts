// The rules by which the leader gives the votes to the hosts.
import { describe, expect, test } from 'vitest';
import { isForgotten, voteSteps, type ServerHealth } from '../src/managed/group/votes.ts';

const running: ServerHealth = { absentMs: undefined, isCaughtUp: true, isLeaving: false, isReplaced: false };
const states: Readonly<Record<string, Partial<ServerHealth>>> = {
  behind: { isCaughtUp: false },
  full: { isFull: true },
  differs: { isAside: true },
  leaving: { isLeaving: true },
  left: { isLeaving: true, absentMs: 0 },
  replaced: { isReplaced: true, absentMs: 0 },
};

/** `a b:leaving c:5 | d`: three voters, of which c has been missing for 5 s, and a learner. */
function situation(text: string, { min = 3, max = 7, isFirst = false } = {}) {
  const healths = new Map<string, ServerHealth>();
  const [voters = [], learners = []] = text.split('|').map((side) =>
    (side.match(/\S+/g) ?? []).map((word) => {
      const [id = '', state] = word.split(':');
      healths.set(id, { ...running, ...(state && (states[state] ?? { absentMs: Number(state) * 1_000 })) });
      return id;
    }),
  );
  const configuration = { voters, learners, outgoing: [], addresses: {} };
  return { configuration, isFirst, bounds: { min, max }, healthOf: (id: string) => healths.get(id) as ServerHealth };
}

describe('the leader', () => {
  test.each<[claim: string, servers: string, steps: string, options?: Parameters<typeof situation>[1]]>([
    ['keeps three voters for four hosts', 'a b c | d', ''],
    ['gives no vote to a learner whose state differs', 'a b c:5 | d:differs', ''],
    ['keeps one voter for two hosts', 'a | b', ''],
    ['grows from one voter to three', 'a | b c', '+b +c'],
    ['grows to five voters', 'a b c | d e', '+d +e'],
    ['grows to at most seven voters', 'a b c d e | f g h i', '+f +g'],
    ['keeps the number that an operator has set', 'a b c | d e', '', { min: 3, max: 3 }],
    ['keeps an even number that an operator has made', 'a b c d |', ''],
    ['makes the first voters odd', 'a b c d |', '-d', { isFirst: true }],
    ['keeps as many first voters as were expected', 'a b c d |', '', { isFirst: true, min: 4 }],
    ['gives no vote to a learner that is behind', 'a b c | d e:behind', ''],
    ['gives no vote to a learner that stops', 'a b c:9 | d:leaving', ''],
    ['waits for a voter that is away for a moment', 'a b c:2.9 | d', ''],
    ['replaces a voter after three seconds', 'a b c:3 | d', '-c +d'],
    ['gives no vote to a learner with a full disk', 'a b c:9 | d:full', ''],
    ['replaces a voter with a full disk', 'a:full b c | d', '-a +d'],
    ['keeps no full disk when it shrinks', 'a:full b c d e:leaving |', '-a -e'],
    ['replaces a voter before it grows', 'a b c:3 | d e', '-c +d'],
    ['replaces a voter whose node has a new disk at once', 'a b c:replaced | c2', '-c +c2'],
    ['replaces a voter that stops at once', 'a b c:leaving | d', '-c +d'],
    ['replaces the only voter when it stops', 'a:leaving | b', '-a +b'],
    ['replaces three voters that stop together', 'a:leaving b:leaving c:leaving d e | f', '-a -b -c +f'],
    ['replaces a lost voter before one that stops', 'a b:leaving c:30 | d', '-c +d'],
    ['does not wait for a missing voter if another one stops', 'a b:leaving c:1 | d e', '-b -c +d +e'],
    ['shrinks at once when one of five stops', 'a b c d e:leaving |', '-d -e'],
    ['does not shrink in the first 30 s after a crash', 'a b c d:29 e:29 |', ''],
    ['shrinks 30 s after a crash', 'a b c d:30 e:30 |', '-d -e'],
    ['never shrinks below three voters', 'a b:left c:leaving |', ''],
    ['never shrinks below the expected number', 'a b c d e:leaving |', '', { min: 5 }],
    ['chooses no voters of which most are missing', 'a b:1 c:1 d:1 e:30 |', ''],
  ])('%s', (_claim, servers, steps, options) => {
    const found = voteSteps(situation(servers, options)).map(
      ({ type, id }) => `${type === 'promote' ? '+' : '-'}${id}`,
    );
    expect(found.join(' ')).toBe(steps);
  });

  test('forgets a learner ten minutes after a crash, and at once after a proper stop', () => {
    const forgets = (health: Partial<ServerHealth>): boolean => isForgotten({ ...running, ...health });
    expect([forgets({ absentMs: 599_999 }), forgets({ absentMs: 600_000 })]).toEqual([false, true]);
    expect([forgets({ isLeaving: true }), forgets({ isLeaving: true, absentMs: 0 })]).toEqual([false, true]);
  });
});
