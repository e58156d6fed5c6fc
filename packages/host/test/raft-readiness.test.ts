import type { RaftStatus } from '@grp/raft';
import { notReadyBy, roleNews, type GroupAdvice, type GroupConflict } from '@grp/raft/internal';
import { expect, test } from 'vitest';
import { notReady, type Readiness } from '../src/raft/group-readiness.ts';
import { conflictReason, withCommand } from '../src/raft/group-reports.ts';

const voters = ['a', 'b', 'c'];

function reason(status: Partial<RaftStatus>, isRemoved = false, silent = ''): string | undefined {
  const configuration = { voters, outgoing: [], learners: ['d'], addresses: {} };
  const whole = { id: 'a', leader: 'b', isCaughtUp: true, isRecovering: false, configuration, ...status } as RaftStatus;
  const known = voters.map((id) => ({ id, node: id, isSilent: id === silent }));
  const found = notReadyBy('chat', whole, isRemoved, known);
  return found && withCommand(found, { group: 'chat', id: whole.id, address: 'h:7950', dataDir: '/data' }).reason;
}

test('a voter or a learner is ready when it has a leader and has caught up', () => {
  expect(reason({})).toBeUndefined();
  expect(reason({ id: 'd' })).toBeUndefined();
  expect(reason({ isCaughtUp: false })).toMatch(/not caught up/);
  expect(reason({ leader: undefined })).toMatch(/no leader: a majority of a, b, c must run/);
  expect(reason({ isRecovering: true })).toMatch(/lost entries/);
});

test('in a group that corrupt logs have stopped, each server says what is missing', () => {
  const stopped = { leader: undefined, isRecovering: true };
  expect(reason({ ...stopped, loss: { missingIndex: 7, silentVoters: ['c'] } })).toMatch(/no leader: it waits for c$/);
  expect(reason({ ...stopped, loss: { missingIndex: 7, silentVoters: [] } })).toMatch(/a good copy of entry 7$/);
  expect(reason({ leader: undefined, recoveringVoters: ['b', 'c'] })).toMatch(/no leader: the log is corrupt on b, c/);
});

test('after a torn write, both running voters name the silent one', () => {
  expect(reason({ leader: undefined, isRecovering: true }, false, 'c')).toMatch(/all voters; start c$/);
  expect(reason({ leader: undefined, recoveringVoters: ['b'] }, false, 'c')).toMatch(/is torn, .*; start c$/);
});

test.each([
  ['new', /no running node has its log; .* grp node set-aside --data-dir \/data --group chat$/],
  ['member', /it waits for the leader of the Raft group chat to add it$/],
])('an empty server beside one in the phase %s gets advice that can work', (phase, advice) => {
  const invitedPeers = () => [{ view: { phase, groupId: { value: '1', state: 'final' } } }];
  const manager = { finalId: '1', invitedPeers };
  const server = { group: 'chat', isEmpty: true, manager, status: () => ({}), notReady: () => ({ code: 'not-added' }) };
  const parts = { options: { given: { expect: 3 } }, dataDir: { folder: '/data' } };
  expect(notReady({ parts, server } as unknown as Readiness)?.reason).toMatch(advice);
});

test('a server that is no member is not ready, and says what to do', () => {
  expect(reason({ id: 'e' })).toBe(
    'it waits to be added to the Raft group chat; if its leader does not add it, run this on another server: grp raft add e --address h:7950 --group chat',
  );
  expect(reason({}, true)).toMatch(
    /removed from the Raft group chat; .*: grp raft add a --address h:7950 --group chat$/,
  );
});

test('that nobody leads is news once; the next news says how often it was repeated', () => {
  const repeatedBefore = roleNews();
  const reported = (role: 'follower' | 'pre-candidate' | 'leader', term: number, leader?: string) =>
    repeatedBefore({ role, term, leader });
  expect(reported('follower', 1, 'b')).toBe(0);
  expect(reported('pre-candidate', 1)).toBe(0);
  for (let term = 2; term < 200; term++) expect(reported('follower', term)).toBeUndefined();
  expect(reported('follower', 200, 'b')).toBe(198);
  expect(reported('follower', 201, 'b')).toBe(0);
});

test.each<[cause: GroupConflict['cause'], action: GroupAdvice['action'], end: string]>([
  ['copy', 'set-aside', "grp node set-aside --data-dir '/my data' --group dfs-meta"],
  ['superseded', 'set-aside', "grp node set-aside --data-dir '/my data' --group dfs-meta --keep-files"],
  ['other-label', 'fork', "grp raft fork --data-dir '/my data' --label staging"],
  ['other-group', 'wait', 'wait: this group continues if that of b stays without a leader'],
])('the reason for the conflict %s has the advice %s as data and as a sentence', (cause, action, end) => {
  const advice = { action, node: 'a' };
  const place = { group: 'dfs-meta', dataDir: '/my data', label: 'staging', hasFiles: true };
  const found = conflictReason({ cause, other: 'b', isFinal: true, advice }, place);
  expect([found.advice, found.reason.slice(-end.length)]).toEqual([advice, end]);
});

test.each(['superseded', 'other-group'] as const)(
  'a replaced server (%s) names the way back, and its writes',
  (cause) => {
    const place = { group: 'kv', dataDir: '/data', label: '', hasFiles: false };
    const conflict = { cause, other: 'b', advice: { action: 'set-aside', node: 'a' } } as const;
    const reported = (isFinal: boolean): string => conflictReason({ ...conflict, isFinal }, place).reason;
    expect(reported(true)).toMatch(
      /if b and its group are gone permanently, .*"grp raft recover --data-dir \/data --group kv"/,
    );
    expect(reported(false)).not.toContain('recover');
    for (const isFinal of [true, false]) {
      expect(reported(isFinal)).toContain('may hold writes that the other side lacks');
    }
  },
);
