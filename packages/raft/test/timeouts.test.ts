// Who is late itself doubts nobody: connections that stand, wake-ups that come late, leaders that stood still.
import { seededRandom } from '@grp/sim/internal';
import { expect, test } from 'vitest';
import { Script } from './support/script.ts';

const three = ['n1', 'n2', 'n3'];

/** Led by n3, and everybody knows of the connections between them. */
function connected(): Script {
  const script = new Script({ voters: three });
  script.live(1_000);
  for (const id of three) for (const peer of three) if (peer !== id) script.input(id, { type: 'connected', peer });
  script.live(100);
  expect(script.leader()).toBe('n3');
  return script;
}

/** Until somebody else stands for election. */
function msUntilDoubt(script: Script, cut: () => boolean = () => false): number {
  const from = script.now;
  while (script.status('n1').role === 'follower' && script.status('n2').role === 'follower') script.live(1, cut);
  return script.now - from;
}

test('a leader that dies closes its connections, and is doubted as soon as votes may be had', () => {
  const script = connected();
  script.crash('n3');
  for (const id of ['n1', 'n2']) script.input(id, { type: 'disconnected', peer: 'n3' });
  const ms = msUntilDoubt(script);
  expect(ms).toBeGreaterThan(140);
  expect(ms).toBeLessThan(220);
});

test('a leader that is silent while its connections stand is given time, and no more than that', () => {
  const script = connected();
  const ms = msUntilDoubt(script, () => true);
  expect(ms).toBeGreaterThan(810);
  expect(ms).toBeLessThan(930);
});

/** The heartbeats to n1 in the next 1.2 s. The leader must keep its lease meanwhile. */
function heartbeats(script: Script): number {
  const rounds = new Set<number>();
  const isLeased: boolean[] = [];
  script.live(1_200, ({ to, message }) => {
    if (to === 'n1' && message.type === 'append-request') rounds.add(message.round);
    isLeased.push(script.isLeased('n3'));
    return false;
  });
  expect(isLeased).not.toContain(false);
  return rounds.size;
}

test('a leader that nobody uses sends half as many heartbeats, if all connections stand', () => {
  const script = connected();
  expect(heartbeats(script)).toBe(20);
  script.live(5_000);
  expect(heartbeats(script)).toBe(10);
  script.propose('n3');
  script.live(120);
  expect(heartbeats(script)).toBe(20);
  script.live(5_000);
  script.input('n3', { type: 'disconnected', peer: 'n2' });
  script.live(120);
  expect(heartbeats(script)).toBe(20);
});

test('the connection to another follower says nothing of the leader; one that comes back counts again', () => {
  const script = connected();
  script.input('n1', { type: 'disconnected', peer: 'n2' });
  script.input('n2', { type: 'disconnected', peer: 'n1' });
  expect(msUntilDoubt(script, () => true)).toBeGreaterThan(330);
  const again = connected();
  for (const id of ['n1', 'n2']) {
    again.input(id, { type: 'disconnected', peer: 'n3' });
    again.input(id, { type: 'connected', peer: 'n3' });
  }
  again.live(100);
  expect(msUntilDoubt(again, () => true)).toBeGreaterThan(330);
});

test('a follower that stood still reads what waited for it before it doubts, and does not put that off for ever', () => {
  const script = connected();
  // n1 and n2 stand still, and nothing reaches them; n3 is dead.
  script.crash('n3');
  script.now += 2_000;
  script.lose();
  for (const id of ['n1', 'n2']) script.input(id, { type: 'wake' });
  for (const id of ['n1', 'n2']) expect(script.status(id).role).toBe('follower');
  expect(msUntilDoubt(script)).toBeLessThanOrEqual(181);
  // Always late by ten milliseconds: after a while it stands all the same.
  const late = connected();
  late.crash('n3');
  let steps = 0;
  for (; late.status('n2').role === 'follower' && steps < 1_000; steps++) {
    late.now += 45;
    late.input('n2', { type: 'wake' });
  }
  expect(steps * 45).toBeLessThan(1_700);
});

test('a leader that stood still listens before it gives up, and gives up when nobody responds then', () => {
  const script = connected();
  script.lose();
  script.now += 950; // longer than it may be without a quorum
  script.input('n3', { type: 'wake' });
  expect(script.status('n3').role).toBe('leader');
  const from = script.now;
  while (script.status('n3').role === 'leader') script.live(1, () => true);
  expect(script.now - from).toBeLessThan(1_000);
});

/** The leader is silent for so long, again and again, while its connections stand; how many terms that costs. */
function termsOfSilences(script: Script, silences: number, ms: number): number {
  const before = script.status('n1').term;
  for (let silence = 0; silence < silences; silence++) {
    const late = script.leader();
    script.live(ms, ({ from, to }) => from === late || to === late);
    script.live(1_000);
  }
  return script.status('n1').term - before;
}

test('leaders that are often late are borne after a few elections', () => {
  const script = connected();
  termsOfSilences(script, 12, 1_000);
  expect(termsOfSilences(script, 12, 1_000)).toBe(0);
  expect(script.violations()).toEqual([]);
  // A leader whose process dies is replaced as fast as ever.
  const leader = script.leader() as string;
  script.crash(leader);
  const [one = '', other = ''] = three.filter((id) => id !== leader);
  for (const id of [one, other]) script.input(id, { type: 'disconnected', peer: leader });
  script.live(300);
  expect([one, other]).toContain(script.leader());
});

test('after calm minutes a silent leader is doubted as early as before', () => {
  const script = connected();
  termsOfSilences(script, 6, 1_000);
  script.live(400_000);
  expect(termsOfSilences(script, 1, 1_000)).toBeGreaterThan(0);
});

test('a disk that is slow again and again does not make its server hand over each time', () => {
  const script = connected();
  const handovers = (): number => {
    let count = 0;
    for (let write = 0; write < 8; write++) {
      const leader = script.leader() as string;
      script.stick(leader);
      script.propose(leader);
      script.live(900);
      script.unstick(leader);
      script.live(1_000);
      if (script.leader() !== leader) count++;
    }
    return count;
  };
  expect(handovers()).toBeGreaterThan(0);
  expect(handovers()).toBe(0);
});

test.each([3, 5, 7])('%i servers that read their messages only every 700 ms elect a leader, and keep it', (count) => {
  const voters = Array.from({ length: count }, (_, index) => `n${index + 1}`);
  const script = new Script({ voters, random: seededRandom(1) });
  for (const id of voters) for (const peer of voters) if (peer !== id) script.input(id, { type: 'connected', peer });
  const leaders = Array.from({ length: 130 }, () => {
    for (let ms = 0; ms < 700; ms += 5) script.pass(5);
    const sent = new Set(script.flying);
    script.deliver((flying) => sent.has(flying));
    return voters.find((id) => script.status(id).role === 'leader');
  });
  expect(leaders.slice(0, 30).some(Boolean)).toBe(true);
  expect(leaders.slice(-30).filter(Boolean).length).toBeGreaterThan(20);
});
