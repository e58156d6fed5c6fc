// While a leader has a lease, its state machine is read without a request. So no other server may lead at that time.
import { expect, test } from 'vitest';
import { Script, type Flying } from './support/script.ts';

const three = ['n1', 'n2', 'n3'];

function ledByN3(): Script {
  const script = new Script({ voters: three });
  script.elect('n3');
  script.deliver();
  script.live(100);
  return script;
}

const withN3 = ({ from, to }: Flying): boolean => from === 'n3' || to === 'n3';

/** Cuts off n3 until another server leads. Returns whether n3 then still has its lease. */
function isLeasedBesideAnother(script: Script): boolean {
  for (let ms = 0; ms < 1_000 && script.leader() === 'n3'; ms++) script.live(1, withN3);
  expect(script.leader()).not.toBe('n3');
  return script.isLeased('n3');
}

test('the state machine may be read without a request on a leader, until its lease ends or it hands over', () => {
  const script = ledByN3();
  expect(three.filter((id) => script.isLeased(id))).toEqual(['n3']);
  for (let ms = 0; ms < 200; ms++) script.pass(1, ['n3']); // it hears nobody
  expect(script.isLeased('n3')).toBe(false);
  script.live(100);
  expect(script.isLeased('n3')).toBe(true);
  script.ask('n3', (ticket) => ({ type: 'transfer', ticket, to: 'n1' }));
  expect(script.isLeased('n3')).toBe(false);
});

test('a lease is a tenth shorter than the time for which the others wait, because clocks differ', () => {
  const heldMs = [0, 5, 10, 15, 20, 25].map((laterMs) => {
    const script = ledByN3();
    script.live(laterMs); // the last round began up to 30 ms ago
    const startedAt = script.now;
    while (script.isLeased('n3') && script.now < startedAt + 1_000) script.pass(1, ['n3']); // no response arrives any more
    return script.now - startedAt;
  });
  expect(Math.max(...heldMs)).toBeLessThanOrEqual(162);
  expect(Math.max(...heldMs)).toBeGreaterThan(120);
});

test('a lease begins with the heartbeat, not with its response', () => {
  const script = ledByN3();
  script.pass(30);
  script.deliver(({ to }) => to !== 'n3');
  script.pass(150);
  script.deliver(({ to }) => to === 'n3');
  script.lose();
  expect(script.isLeased('n3')).toBe(true);
  expect(isLeasedBesideAnother(script)).toBe(false);
});

test('a server does not vote while it hears a leader, although it granted a pre-vote before', () => {
  const script = ledByN3();
  while (script.status('n2').role !== 'candidate') {
    script.pass(1);
    script.lose(withN3);
    script.deliver(({ message }) => message.type !== 'vote-request' || message.isPreVote);
  }
  // The vote request is late. Meanwhile, n1 hears the leader again, which renews its lease.
  script.pass(60, ['n3']);
  script.among('n1', 'n3');
  expect(script.isLeased('n3')).toBe(true);
  script.among('n1', 'n2');
  expect(script.status('n2').role).toBe('candidate');
});

test('a server grants a pre-vote only if it hears no leader, and its own log is not longer', () => {
  const script = ledByN3();
  const { term } = script.status('n1');
  const grants = (index: number): boolean => {
    const request = { type: 'vote-request', isPreVote: true, isTransfer: false, priority: 0 } as const;
    script.receive('n1', 'n2', { ...request, term: term + 1, last: { index, term } });
    const response = script.flying.at(-1)?.message;
    script.lose();
    return response?.type === 'vote-response' && response.isGranted;
  };
  expect(grants(1)).toBe(false);
  script.pass(200, []); // nobody hears anything
  expect([grants(0), grants(1)]).toEqual([false, true]);
});

test('a server that has restarted does not vote before a lease that depends on it has ended', () => {
  const script = ledByN3();
  const isRequest = ({ message }: Flying): boolean => message.type === 'vote-request';
  while (!script.flying.some(isRequest)) {
    script.deliver(({ from, to }) => from !== 'n2' && to !== 'n2'); // n2 does not hear the leader
    script.lose();
    script.pass(1);
  }
  expect(script.isLeased('n3')).toBe(true);
  script.restart('n1');
  expect(isLeasedBesideAnother(script)).toBe(false);
});

test('there is no lease until the state machine has everything that is committed', () => {
  const script = ledByN3();
  script.areAppliesHeld = true;
  script.propose('n3');
  script.live(10);
  expect(script.status('n3')).toMatchObject({ commitIndex: 2, appliedIndex: 1 });
  expect(script.isLeased('n3')).toBe(false);
});

test('a new leader has no lease until it knows what the leader before it committed', () => {
  const script = ledByN3();
  script.propose('n3');
  script.deliver(({ from, to }) => from === 'n3' && to === 'n2');
  script.deliver(({ to }) => to === 'n3');
  const { commitIndex } = script.status('n3');
  script.crash('n3');
  script.lose();
  script.elect('n2');
  script.deliver(({ message }) => message.type === 'vote-request' || message.type === 'vote-response');
  for (const id of ['n1', 'n2']) script.stick(id); // heartbeats get a response, but entries are not stored yet
  script.pass(30, ['n2']);
  script.among('n1', 'n2');
  expect(script.status('n2')).toMatchObject({ role: 'leader', commitIndex: commitIndex - 1 });
  expect(script.isLeased('n2')).toBe(false);
});

test('a server that may have lost its vote does not renew the lease', () => {
  const script = ledByN3();
  script.crash('n2');
  script.restart('n1', { log: false, hardState: true });
  script.live(200);
  expect(script.status('n3').role).toBe('leader');
  expect(script.isLeased('n3')).toBe(false);
});

test('a server that may have lost its vote does not renew the lease by its responses to a snapshot either', () => {
  const config = { snapshotEntries: 5, trailingEntries: 0, chunkBytes: 1 };
  const script = new Script({ voters: three, config });
  script.elect('n3');
  script.live(100);
  script.crash('n1');
  script.live(1_100); // a follower that is silent for long does not hold the log back
  for (let count = 0; count < 6; count++) script.propose('n3');
  script.live(100);
  script.crash('n2');
  script.areChunksHeld = true;
  script.start('n1', { log: true, hardState: true });
  script.live(200);
  const snapshot = script.status('n3').snapshotIndex;
  script.input('n1', { type: 'chunk-saved', id: `n3-${snapshot}`, isSaved: true });
  expect(script.flying).toMatchObject([{ to: 'n3', message: { type: 'snapshot-response' } }]);
  script.deliver();
  expect(script.status('n3').role).toBe('leader');
  expect(script.isLeased('n3')).toBe(false);
});

test('a read waits until the state machine has everything that was committed before it', () => {
  const script = ledByN3();
  script.areAppliesHeld = true;
  script.propose('n3');
  script.live(100);
  const index = script.status('n3').commitIndex;
  script.ask('n3', (ticket) => ({ type: 'read', ticket, mode: 'read-index' }));
  script.live(100);
  expect(script.take('n3', 'read-ready')).toEqual([]);
  script.input('n3', { type: 'applied', index });
  expect(script.take('n3', 'read-ready')).toHaveLength(1);
});

test('a leader does not step down for a server that does not hear it', () => {
  const script = ledByN3();
  script.live(300);
  const { term } = script.status('n3');
  const request = { type: 'vote-request', isPreVote: false, isTransfer: false, priority: 0 } as const;
  script.receive('n3', 'n1', { ...request, term: term + 1, last: { index: 99, term } });
  expect(script.status('n3')).toMatchObject({ role: 'leader', term });
});

test('a request to take over counts only in the term of the leader that sent it', () => {
  const script = ledByN3();
  const { term } = script.status('n3');
  script.receive('n1', 'n2', { type: 'timeout-now', term: term - 1 });
  expect(script.status('n1')).toMatchObject({ role: 'follower', term });
});

test('a read is refused if its leader steps down or does not respond', () => {
  const script = ledByN3();
  const read = (ticket: number) => ({ type: 'read', ticket, mode: 'read-index' }) as const;
  script.ask('n1', read);
  script.live(1_000, ({ message }) => message.type === 'read-index-request');
  expect(script.take('n1', 'refused')).toMatchObject([{ reason: 'not-leader' }]);
  script.ask('n3', read);
  script.live(1_000, withN3);
  expect(script.take('n3', 'refused')).toMatchObject([{ reason: 'not-leader' }]);
});

test('a read on a follower is served once, and not while a snapshot replaces the data', () => {
  const script = ledByN3();
  const { term } = script.status('n3');
  const ticket = script.ask('n1', (number) => ({ type: 'read', ticket: number, mode: 'read-index' }));
  const configuration = { voters: three, outgoing: [], learners: [], addresses: {} };
  const snapshot = { id: 's', index: 9, term, configuration, sizeBytes: 4 };
  const bytes = new Uint8Array(4);
  script.receive('n1', 'n3', { type: 'snapshot-request', term, snapshot, offset: 0, bytes, round: 99 });
  const response = { type: 'read-index-response', term, ticket, index: 1 } as const;
  script.receive('n1', 'n3', response);
  expect(script.take('n1', 'read-ready')).toEqual([]);
  script.install('n1');
  expect(script.take('n1', 'read-ready')).toHaveLength(1);
  script.receive('n1', 'n3', response);
  expect(script.take('n1', 'read-ready')).toEqual([]);
});

test('reads on a follower succeed if the responses of its leader take longer than quorumTimeoutMs', () => {
  const script = ledByN3();
  const { term } = script.status('n3');
  const slowRead = (): number => {
    const ticket = script.ask('n1', (number) => ({ type: 'read', ticket: number, mode: 'read-index' }));
    script.live(1_500, ({ message }) => message.type === 'read-index-request');
    script.receive('n1', 'n3', { type: 'read-index-response', term, ticket, index: 1 });
    return script.take('n1', 'read-ready').length;
  };
  expect([slowRead(), slowRead(), slowRead()]).toEqual([0, 1, 1]);
});
