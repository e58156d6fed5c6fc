import { describe, expect, test } from 'vitest';
import type { Message } from '@grp/memberlist-wire';
import { accuse, alive, epochMs, Solo, type SoloOptions } from './support/solo.ts';

/** a knows b, c, d and e; b responds in 2 ms; refusals count after 24 ms, and the refused have 400 ms to refute. */
function five(options: SoloOptions = {}): Solo {
  const solo = new Solo(options).know('b', 'c', 'd', 'e');
  for (let probe = 0; probe < 8; probe++) {
    solo.probe('b');
    solo.now += 2;
    solo.datagram('b', ack(pinged(solo)));
    solo.take();
  }
  solo.now = 20_000;
  return solo;
}

const ack = (sequence: number): Message => ({ type: 'ack', sequence, payload: new Uint8Array(0) });

/** The sequence of the last ping to b. */
function pinged(solo: Solo): number {
  const pings = solo
    .sent()
    .filter(({ to }) => to === 'b')
    .flatMap(({ messages }) => messages)
    .filter((message): message is Extract<Message, { type: 'ping' }> => message.type === 'ping');
  return pings.at(-1)?.sequence ?? 0;
}

function refuse(solo: Solo): void {
  solo.give({ type: 'no-reply', ticket: solo.dialled().at(-1)?.ticket ?? 0, reason: 'refused' });
}

describe('a hint', () => {
  test('asks the member, three others and a stream at once, out of turn', () => {
    const solo = five();
    solo.hint('b');
    expect(solo.take().toSorted()).toEqual([
      '20000 dial b: ping b #9 within 1000',
      '20000 send b: ping b #9',
      '20000 send c: indirect-ping b #9',
      '20000 send d: indirect-ping b #9',
      '20000 send e: indirect-ping b #9',
    ]);
  });

  test('and a suspicion start no probe for five intervals after a pause, if the cluster is large', () => {
    const solo = new Solo({ config: { sweepMembersMax: 4 } }).know('b', 'c', 'd', 'e');
    const dialsFor = (name: string, suspect: string): number => {
      solo.take();
      solo.hint(name);
      solo.datagram('e', accuse('suspect', suspect, 10, 'e'));
      return solo.dialled().length;
    };
    expect(dialsFor('b', 'c')).toBe(2);
    solo.now += 3_000;
    expect(dialsFor('b', 'd')).toBe(0);
    solo.run(5_000);
    expect(dialsFor('e', 'd')).toBe(1);
  });

  test('about a member that responds is over with that', () => {
    const solo = five();
    solo.hint('b');
    solo.now += 2;
    solo.datagram('b', ack(pinged(solo)));
    solo.run(10_000);
    expect(solo.events()).toEqual([]);
    expect(solo.member('b').rttMs).toBe(2);
  });

  test('about a silent member is no verdict: it is suspected no sooner than by any probe', () => {
    const solo = five();
    solo.hint('b');
    const sequence = pinged(solo);
    for (const relay of ['c', 'd', 'e']) solo.datagram(relay, { type: 'nack', sequence });
    solo.give({ type: 'no-reply', ticket: solo.dialled()[0]?.ticket ?? 0, reason: 'timeout' });
    solo.run(99);
    expect(solo.events()).toEqual([]);
    solo.run(1); // 100 ms are the least that a response gets
    expect(solo.events()).toEqual(['suspect b@10']);
    solo.run(999);
    expect(solo.status('b')).toBe('suspect@10');
  });

  test('about a member whose host refuses leads to a suspicion 24 ms later; whatever responds until then clears it', () => {
    for (const responder of ['nobody', 'b', 'd']) {
      const solo = five();
      solo.hint('b');
      const sequence = pinged(solo);
      solo.now += 1;
      refuse(solo);
      solo.run(22);
      expect(solo.events()).toEqual([]);
      if (responder !== 'nobody') solo.datagram(responder, ack(sequence));
      solo.run(1);
      expect([responder, ...solo.events()]).toEqual(responder === 'nobody' ? ['nobody', 'suspect b@10'] : [responder]);
      expect(solo.machine.healthScore).toBe(0); // three relays that had no time to respond are no sign of bad health
    }
  });

  test('from a member that has just joined waits no longer: the refusal shows how long the way is', () => {
    const solo = new Solo({}).know('b', 'c', 'd', 'e');
    solo.hint('b');
    solo.now += 1;
    refuse(solo);
    solo.run(22);
    expect(solo.events()).toEqual([]);
    solo.run(1);
    expect(solo.events()).toEqual(['suspect b@10']);
  });

  test('about a member whose host refuses ends in its death after the shortest wait, when three others agree', () => {
    const solo = five();
    solo.hint('b');
    refuse(solo);
    solo.run(20);
    solo.datagram(
      'c',
      accuse('suspect', 'b', 10, 'c'),
      accuse('suspect', 'b', 10, 'd'),
      accuse('suspect', 'b', 10, 'e'),
    );
    solo.run(399);
    expect(solo.status('b')).toBe('suspect@10');
    solo.run(1);
    expect(solo.status('b')).toBe('down@10');
  });

  test('dials again when the stream was taken and cut off: so it is while a process is being killed', () => {
    const solo = five();
    const reset = (): void => {
      solo.give({ type: 'no-reply', ticket: solo.dialled().at(-1)?.ticket ?? 0, reason: 'reset' });
    };
    solo.hint('b');
    reset();
    expect(solo.dialled()).toHaveLength(2);
    refuse(solo);
    solo.run(24);
    expect(solo.events()).toEqual(['suspect b@10']);
    const busy = five();
    busy.hint('b');
    for (let count = 0; count < 10; count++) {
      busy.give({ type: 'no-reply', ticket: busy.dialled().at(-1)?.ticket ?? 0, reason: 'reset' });
    }
    expect(busy.dialled()).toHaveLength(3); // whoever takes and cuts off for ever says nothing
    busy.run(99);
    expect(busy.events()).toEqual([]);
  });

  test('while a probe is under way widens that one', () => {
    const solo = five();
    solo.probe('b');
    solo.take();
    solo.now += 10;
    solo.hint('b');
    expect(solo.take().toSorted()).toEqual([
      '20010 dial b: ping b #9 within 990',
      '20010 send c: indirect-ping b #9',
      '20010 send d: indirect-ping b #9',
      '20010 send e: indirect-ping b #9',
    ]);
  });

  test('is taken once in 250 ms; however many come in between are one more afterwards', () => {
    const solo = five({ config: { hintIntervalMs: 250 } });
    const pings = (): number => solo.sent().filter(({ messages }) => messages[0]?.type === 'ping').length;
    for (let count = 0; count < 100; count++) {
      solo.hint('b');
      solo.now += 1;
      solo.datagram('b', ack(pinged(solo)));
    }
    expect(pings()).toBe(1);
    solo.run(150);
    expect(pings()).toBe(2);
    solo.datagram('b', ack(pinged(solo)));
    solo.run(10_000);
    expect(pings()).toBe(2);
    solo.hint('b');
    solo.hint('c'); // each member by itself
    expect(pings()).toBe(4);
  });

  test('takes a name or an id, and ignores earlier runs, this node, unknown members and those that are gone', () => {
    const solo = five();
    solo.datagram('c', accuse('dead', 'd', 10, 'c'));
    solo.run(5_000);
    solo.take();
    for (const odd of ['', '#', 'a', 'z', 'd', `b#${epochMs - 1}`, 'b#', `b#${epochMs}#`]) solo.hint(odd);
    expect(solo.take()).toEqual([]);
    solo.hint(`b#${epochMs}`);
    expect(solo.dialled()).toHaveLength(1);
  });
});

describe('a confirmation', () => {
  test('dials at once; others are asked when the host refuses, before it counts', () => {
    const solo = five();
    solo.datagram('c', accuse('suspect', 'b', 10, 'c'));
    const ticket = solo.dialled().at(-1)?.ticket ?? 0;
    expect(solo.takeStory().filter((line) => line.includes('dial'))).toEqual(['20000 dial b: ping b #9 within 1000']);
    solo.now += 1;
    solo.give({ type: 'no-reply', ticket, reason: 'refused' });
    expect(solo.take().filter((line) => line.includes('indirect'))).toHaveLength(3);
    solo.run(23);
    const said = (): string[] => solo.take().filter((line) => line.includes('suspect b@10 by a'));
    expect(said()).toEqual([]);
    solo.run(1);
    expect(said().length).toBeGreaterThan(0);
  });
});

test.each([
  { others: 20, lateMs: 100, refuted: 'de', afterMs: 0, probes: 0 },
  { others: 20, lateMs: 100, refuted: 'de', afterMs: 16_000, probes: 1 },
  { others: 20, lateMs: 100, refuted: 'dd', afterMs: 0, probes: 1 },
  { others: 20, lateMs: 100, refuted: '', afterMs: 0, probes: 1 },
  { others: 20, lateMs: 300, refuted: 'd', afterMs: 6_000, probes: 0 },
  { others: 20, lateMs: 0, refuted: 'de', afterMs: 0, probes: 1 },
  { others: 20, down: 10, lateMs: 100, refuted: 'de', afterMs: 0, probes: 1 },
  { others: 10, lateMs: 100, refuted: 'de', afterMs: 0, probes: 1 },
])('a member of a large cluster is strained by a pause and a false alarm, or by late timers and two: %j', (given) => {
  const names = Array.from({ length: given.others }, (_, index) => String.fromCharCode(98 + index));
  const solo = new Solo({ config: { probeIntervalMs: 1_000, stallMs: 250, sweepMembersMax: 16 } }).know(...names);
  for (const name of names.slice(5, 5 + (given.down ?? 0))) solo.datagram('c', accuse('dead', name, 10, 'c'));
  solo.datagram('c', accuse('suspect', 'd', 10, 'c'));
  solo.stall((solo.machine.nextDeadline() ?? 0) - solo.now + given.lateMs);
  for (const name of given.refuted) {
    const { incarnation } = solo.member(name);
    solo.datagram('c', accuse('suspect', name, incarnation, 'c'), alive(name, { incarnation: incarnation + 1 }));
  }
  solo.run(given.afterMs);

  solo.take();
  solo.hint('b');
  expect(solo.dialled()).toHaveLength(given.probes);
});

test.each([
  { gapsMs: [0, 8_000, 8_000], probes: 1 },
  { gapsMs: [0, 1_000, 30_000, 8_000], probes: 0 },
  { gapsMs: [0, 1_000, 130_000, 8_000], probes: 1 },
])('rare false alarms strain a busy member only for a while after a burst: %j', ({ gapsMs, probes }) => {
  const names = Array.from({ length: 20 }, (_, index) => String.fromCharCode(98 + index));
  const solo = new Solo({ config: { probeIntervalMs: 1_000, stallMs: 250, sweepMembersMax: 16 } }).know(...names);
  for (const [index, gapMs] of gapsMs.entries()) {
    const name = names[index + 2] as string;
    solo.run(gapMs);
    solo.datagram('c', accuse('suspect', name, 10, 'c'));
    solo.stall((solo.machine.nextDeadline() ?? 0) - solo.now + 100);
    solo.datagram('c', alive(name, { incarnation: 11 }));
  }

  solo.take();
  solo.hint('b');
  expect(solo.dialled()).toHaveLength(probes);
});

test('a timer that is a little late probes the member of its own round', () => {
  function firstTarget(startMs: number, lateMs: number): string | undefined {
    const solo = new Solo({ config: { stallMs: 250 } }).know(...'bcdefghijk'.split(''));
    solo.run(startMs);
    solo.give({ type: 'start' });
    solo.take();
    solo.stall((solo.machine.nextDeadline() ?? 0) - solo.now + lateMs);
    return solo.sent().find(({ messages }) => messages[0]?.type === 'ping')?.to;
  }
  const starts = Array.from({ length: 10 }, (_, round) => round * 1_000);
  const punctual = starts.map((ms) => firstTarget(ms, 0));
  expect(punctual).not.toContain(undefined);
  expect(starts.map((ms) => firstTarget(ms, 240))).toEqual(punctual);
});
