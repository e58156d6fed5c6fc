// What the paper says and draws.
import { expect, test } from 'vitest';
import { figure8 } from './support/scenarios.ts';
import { bare, Script } from './support/script.ts';
import { preset } from './support/table-disk.ts';

test('figure 7: whatever the followers have, the leader of term 8 makes their logs equal to its own', () => {
  const logs = {
    leader: { terms: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6], term: 7 },
    a: { terms: [1, 1, 1, 4, 4, 5, 5, 6, 6], term: 7 },
    b: { terms: [1, 1, 1, 4], term: 7 },
    c: { terms: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6], term: 7 },
    d: { terms: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7], term: 7 },
    e: { terms: [1, 1, 1, 4, 4, 4, 4], term: 7 },
    f: { terms: [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3], term: 7 },
  };
  const script = new Script({ voters: Object.keys(logs), logs, config: bare });
  script.elect('leader');
  script.deliver();
  expect(script.status('leader')).toMatchObject({ role: 'leader', term: 8, commitIndex: 11 });
  for (const id of Object.keys(logs)) expect(script.terms(id)).toEqual([1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 8]);
  expect(script.violations()).toEqual([]);
});

test('figure 7: c and d do not vote for a shorter log, the others do', () => {
  const logs = {
    leader: { terms: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6], term: 7 },
    c: { terms: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6], term: 7 },
    d: { terms: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7], term: 7 },
  };
  const script = new Script({ voters: Object.keys(logs), logs, config: bare });
  script.elect('leader');
  script.deliver();
  expect(script.status('leader').role).toBe('candidate');
});

test('figure 8: an entry of an earlier term on a majority is not committed by counting', () => {
  expect(figure8()).toEqual([]);
});

test('§5.3: a follower far behind is found in few steps, a term at a time', () => {
  const terms = Array.from({ length: 400 }, (_, index) => 1 + Math.floor(index / 100));
  const logs = {
    a: { terms, term: 9 },
    b: { terms: terms.slice(0, 50).concat(Array.from({ length: 300 }, () => 1)), term: 9 },
  };
  const script = new Script({ voters: ['a', 'b', 'c'], logs, config: bare });
  script.elect('a');
  script.lose(({ to }) => to === 'c');
  const count = script.among('a', 'b');
  expect(script.terms('b')).toEqual([...terms, 10]);
  expect(count).toBeLessThan(12);
});

test('§5.4.2: the no-op of a new leader commits what its predecessors left', () => {
  const logs = { a: { terms: [1, 2, 2], term: 2 }, b: { terms: [1, 2], term: 2 }, c: { terms: [1], term: 2 } };
  const script = new Script({ voters: ['a', 'b', 'c'], logs, config: bare });
  script.elect('a');
  script.deliver();
  expect(script.status('a').commitIndex).toBe(4);
});

test('§5.2: one vote per term, also after a restart', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.elect('b');
  script.among('a', 'b');
  script.crash('b');
  script.restart('a');
  script.elect('c');
  script.among('a', 'c');
  expect(script.status('a')).toMatchObject({ term: 1, vote: 'b' });
  expect(script.status('c').role).toBe('candidate');
  expect(script.violations()).toEqual([]);
});

test('§5.2: one vote per term, also if the term was on disk before the vote', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.receive('a', 'c', { type: 'vote-response', term: 1, isPreVote: false, isGranted: false });
  expect(script.status('a')).toMatchObject({ term: 1, vote: undefined });
  script.elect('b');
  script.deliver(({ to, message }) => to !== 'c' && message.type !== 'append-request'); // a has none of b's entries
  expect(script.status('b')).toMatchObject({ role: 'leader', term: 1 });
  script.restart('a');
  script.lose();
  script.elect('c');
  script.among('a', 'c');
  expect(script.status('c')).toMatchObject({ role: 'candidate', term: 1 });
});

test('figure 2: a follower commits only entries that it has compared with those of this leader', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], logs: { b: { terms: [1, 1, 1] } }, config: bare });
  const heartbeat = { type: 'append-request', entries: [], round: 1, rank: 0 } as const;
  script.receive('b', 'a', { ...heartbeat, term: 1, previous: { index: 3, term: 1 }, commit: 0 });
  // The new leader has another third entry, which b gets later.
  script.receive('b', 'c', { ...heartbeat, term: 2, previous: { index: 2, term: 1 }, commit: 3 });
  expect(script.status('b').commitIndex).toBe(2);
});

test('§5.2: a candidate does not count votes of an earlier term', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.elect('a');
  script.elect('a');
  script.receive('a', 'b', { type: 'vote-response', term: 1, isPreVote: false, isGranted: true });
  expect(script.status('a')).toMatchObject({ role: 'candidate', term: 2 });
});

test('§5.2: a candidate does not count a response to its pre-vote, which is no vote', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.elect('a');
  script.receive('a', 'b', { type: 'vote-response', term: 1, isPreVote: true, isGranted: true });
  expect(script.status('a')).toMatchObject({ role: 'candidate', term: 1 });
});

test('figure 2: a candidate asks for votes only when its term and its own vote are on disk', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.stick('a');
  script.elect('a');
  expect(script.flying).toEqual([]);
  script.unstick('a');
  expect(script.flying.map(({ to, message }) => [to, message.type])).toEqual([
    ['b', 'vote-request'],
    ['c', 'vote-request'],
  ]);
});

test('a learner does not stand for election, even if it is asked to', () => {
  const script = new Script({ voters: ['a', 'b'], learners: ['l'], config: bare });
  script.elect('l');
  expect(script.status('l')).toMatchObject({ role: 'follower', term: 0 });
  expect(script.flying).toEqual([]);
});

test('§5.2: a server that may have forgotten its vote does not vote again in that term', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.elect('a');
  script.deliver(({ to }) => to === 'b');
  script.lose();
  script.crash('b');
  script.forgetVote('b');
  script.start('b', { log: false, hardState: true });
  script.deliver(); // the others say which terms they know
  script.elect('c');
  script.among('b', 'c');
  expect(script.status('c')).toMatchObject({ role: 'candidate', term: 1 });
});

test('figure 2: a server does not vote for a candidate of an earlier term', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], logs: { a: { terms: [1], term: 3 } }, config: bare });
  const request = { type: 'vote-request', isPreVote: false, isTransfer: true, priority: 0 } as const;
  script.receive('a', 'b', { ...request, term: 2, last: { index: 9, term: 1 } });
  expect(script.status('a')).toMatchObject({ term: 3, vote: undefined });
  script.receive('a', 'b', { ...request, term: 3, last: { index: 9, term: 1 } });
  expect(script.status('a')).toMatchObject({ term: 3, vote: 'b' });
});

test('figure 2: a follower responds to a new leader only when the new term is on disk', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  const previous = { index: 0, term: 0 };
  script.stick('b');
  script.receive('b', 'a', { type: 'append-request', term: 1, previous, entries: [], commit: 0, round: 1, rank: 0 });
  expect(script.flying).toEqual([]);
  script.unstick('b');
  expect(script.flying).toMatchObject([{ to: 'a', message: { type: 'append-response', term: 1 } }]);
});

test('figure 2: a server that leads again forgets what followers acknowledged when it led before', () => {
  const script = new Script({ voters: ['a', 'b', 'c', 'd', 'e'], config: bare });
  script.elect('a');
  script.deliver();
  for (let count = 0; count < 3; count++) script.propose('a');
  script.among('a', 'b');
  script.lose();
  script.elect('c'); // its first entry replaces the three of a and b
  script.deliver();
  expect(script.terms('b')).toEqual([1, 2]);
  script.elect('a');
  script.deliver(({ message }) => message.type === 'vote-request' || message.type === 'vote-response');
  script.among('a', 'd');
  expect(script.status('a')).toMatchObject({ role: 'leader', lastIndex: 3 });
  expect(script.status('a').commitIndex).toBeLessThan(3);
});

test('a server without space for entries does not stand for election', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.input('a', { type: 'space', isLow: true });
  script.elect('a');
  expect(script.status('a').role).toBe('follower');
});

test('a server that has lost entries does not stand for election', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.elect('a');
  script.deliver();
  script.crash('b');
  script.rot('b', 1);
  script.start('b', { log: true, hardState: false });
  script.elect('b');
  expect(script.status('b').role).toBe('follower');
});

/** b may have lost entries that it had acknowledged, and has restarted. Returns the number of this start. */
function restartDamaged(script: Script, hardState = false): number {
  script.restart('b', { log: true, hardState });
  const [life] = script.flying.flatMap(({ message }) => (message.type === 'recovery-request' ? [message.life] : []));
  script.lose();
  return life ?? 0;
}

test('a server that has lost entries leads only if all others have said since that their logs are no better', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], logs: { b: { terms: [1] } }, config: bare });
  const life = restartDamaged(script);
  const standsAfter = (from: string, index: number, of = life): boolean => {
    const last = { index, term: 1 };
    script.receive('b', from, { type: 'recovery-response', term: 1, life: of, last, isLeader: false });
    script.elect('b');
    return script.status('b').role === 'candidate';
  };
  expect(standsAfter('a', 2)).toBe(false);
  expect(standsAfter('c', 1)).toBe(false); // a has one entry more
  expect(standsAfter('a', 1, life + 1)).toBe(false); // the response to an earlier start
  expect(standsAfter('a', 1)).toBe(true);
});

test('a server that has lost entries is complete when it has all that the leader had when it heard of this', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], logs: { b: { terms: [1] } }, config: bare });
  const recovery = { life: restartDamaged(script), through: 3 };
  const isCompleteWith = (...indices: number[]): boolean => {
    const entries = indices.map((index) => preset(index, 1));
    const request = { type: 'append-request', term: 1, previous: { index: 1, term: 1 }, entries } as const;
    script.receive('b', 'a', { ...request, commit: 0, round: 1, rank: 0, recovery });
    return !script.status('b').isRecovering;
  };
  expect(isCompleteWith(2)).toBe(false);
  expect(isCompleteWith(2, 3)).toBe(true);
});

test('§5.2: a server that may have forgotten its vote does not vote in the latest term that the others know', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], logs: { b: { terms: [1] } }, config: bare });
  const life = restartDamaged(script, true);
  const last = { index: 1, term: 1 };
  for (const from of ['a', 'c']) {
    script.receive('b', from, { type: 'recovery-response', term: 5, life, last, isLeader: false });
  }
  script.receive('b', 'c', { type: 'vote-request', term: 5, isPreVote: false, isTransfer: true, priority: 0, last });
  expect(script.status('b')).toMatchObject({ term: 5, vote: 'b' });
});

test('§6: a joint change ends only after its configuration is committed', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], learners: ['d'], config: bare });
  script.elect('a');
  script.deliver();
  script.propose('a');
  const steps = [{ type: 'promote', id: 'd' } as const, { type: 'remove', id: 'b' } as const];
  script.ask('a', (ticket) => ({ type: 'change', ticket, steps }));
  script.deliver(
    ({ to, message }) => to === 'c' && message.type === 'append-request' && message.entries.at(-1)?.index === 2,
  );
  script.deliver(({ to }) => to === 'a');
  expect(script.status('a')).toMatchObject({ commitIndex: 2, lastIndex: 3 });
  expect(script.status('a').configuration.outgoing).toEqual(['a', 'b', 'c']);
});

test('a server that lacks many entries does not become a voter', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], learners: ['d'], config: { ...bare, caughtUpEntries: 2 } });
  script.elect('a');
  script.deliver();
  for (let count = 0; count < 3; count++) script.propose('a');
  script.ask('a', (ticket) => ({ type: 'change', ticket, steps: [{ type: 'promote', id: 'd' }] }));
  expect(script.take('a', 'refused')).toMatchObject([{ reason: 'not-caught-up' }]);
});

test('a follower that has lost entries counts for no commit until it has recovered', () => {
  const script = new Script({ voters: ['a', 'b', 'c'], config: bare });
  script.elect('a');
  script.deliver();
  script.propose('a');
  script.lose();
  const { term, lastIndex: match, commitIndex: before } = script.status('a');
  const commitAfter = (recovering: { readonly recoveringLife?: number }): number => {
    const response = { type: 'append-response', term, match, round: 0, priority: 0, isLowOnSpace: false } as const;
    script.receive('a', 'b', { ...response, ...recovering });
    script.propose('a'); // the leader counts again when its disk has an entry
    return script.status('a').commitIndex;
  };
  expect(before).toBe(match - 1);
  expect(commitAfter({ recoveringLife: 7 })).toBe(before); // the leader learns of the loss
  expect(commitAfter({ recoveringLife: 7 })).toBe(before); // b has the entry, but may not vote yet
  expect(commitAfter({})).toBe(match);
});

test('the status lists votes only while the server stands for election', () => {
  const script = new Script({ voters: ['a', 'b', 'c', 'd', 'e'], config: bare });
  script.elect('a');
  script.among('a', 'b');
  expect(script.status('a')).toMatchObject({ role: 'candidate', votes: ['b'] });
  script.lose(({ from }) => from === 'a');
  script.elect('c');
  script.deliver();
  expect(script.status('a')).toMatchObject({ role: 'follower', leader: 'c', votes: [] });
  expect(script.status('c')).toMatchObject({ role: 'leader', votes: [] });
});
