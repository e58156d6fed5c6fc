import { describe, expect, test } from 'vitest';
import { departureOf, holdersOf, inZones, Master, retire, type Of } from './master-support.ts';
import { blobId, joinOf, sha256 } from './support.ts';

describe('a server that is away', () => {
  test('is declared dead after the grace, not before, and not at all when it is back', () => {
    const master = new Master(4);
    master.up(1, 2, 3);
    master.wait(2_999);
    expect(master.of('propose')).toEqual([]);
    master.up(1, 2, 3, 4);
    master.wait(5_000);
    expect(master.of('propose')).toEqual([]);
    master.up(1, 2, 3);
    master.wait(3_000);
    expect(master.of('propose')).toMatchObject([{ command: { kind: 'down', node: 'n4', incarnation: 4 } }]);
  });

  test('does not hide the replicas that another server lacks', () => {
    const master = new Master(3);
    master.put(1, 1, 2);
    master.put(2, 1, 2, 3);
    master.put(3, 2, 3);
    master.up(2, 3);
    expect(master.machine.status().underReplicated).toBe(1);
  });

  test('has its replicas made elsewhere, those of blobs with the fewest holders first', () => {
    const master = new Master(5, { copiesMax: 1 });
    master.put(1, 1, 2, 3);
    master.put(2, 1, 2, 3);
    master.put(3, 1, 2);
    master.log.do({ kind: 'drop-holder', blob: blobId(2), node: 'n3', incarnation: 3, onlyExcess: false, asOf: 0 });
    master.log.do({ kind: 'down', node: 'n1', incarnation: 1 });
    master.give({ type: 'applied' });
    expect(master.of('copy')).toMatchObject([{ order: { blob: blobId(2), from: { id: 'n2' } } }]);
    master.copied(master.of('copy')[0] as Of<'copy'>);
    expect(master.of('copy')[1]).toMatchObject({ order: { blob: blobId(3), from: { id: 'n2' } } });
    for (let copy = 1; copy < 5; copy++) master.copied(master.of('copy')[copy] as Of<'copy'>);
    expect(master.log.meta.state.deficient.size).toBe(0);
    expect(master.machine.status()).toMatchObject({ idle: false, underReplicated: 0, copiesDone: 5 });
  });
});

/** 400 large blobs in zone a need a second replica, and zone b has one server. */
function raisedInZoneA(): Master {
  const master = inZones('aaab');
  for (let blob = 1; blob <= 400; blob++) {
    master.log.put(`f${blob}`, blob, [`n${1 + (blob % 2)}`], { replicas: 1, bytes: 1e5 });
  }
  master.log.do({ kind: 'set-replicas', replicas: 2, blobs: Array.from({ length: 400 }, (_, at) => blobId(at + 1)) });
  master.give({ type: 'applied' });
  return master;
}

describe('a copy', () => {
  test('of a new version waits for the replica that its writer is still sending', () => {
    const master = new Master(4);
    master.put(1, 1, 2);
    master.wait(999);
    expect(master.of('copy')).toEqual([]);
    master.wait(100);
    expect(master.of('copy')).toHaveLength(1);
  });

  test('of a small blob counts as a part of one, and the next begins before the log has responded', () => {
    const master = new Master(3, { copiesPerServerMax: 2, smallCopiesAsOne: 4 });
    master.log.put('large', 1, ['n1', 'n2'], { bytes: 65_537 });
    for (let blob = 2; blob < 20; blob++) master.put(blob, 1, 2);
    master.wait(1_100);
    expect(master.of('copy')).toHaveLength(5);
    master.isLogBusy = true;
    master.copied(master.of('copy')[0] as Of<'copy'>);
    expect(master.of('copy')).toHaveLength(9);
  });

  test('shares a command with up to 127 that finish with it, and counts once if the log is busy at first', () => {
    const master = new Master(3, { smallCopiesAsOne: 32 });
    for (let blob = 1; blob <= 130; blob++) master.put(blob, 1, 2);
    master.wait(1_100);
    master.isLogBusy = true;
    master.copied(...master.of('copy'));
    expect(master.of('propose').map(({ command }) => 'items' in command && command.items.length)).toEqual([128, 2]);
    expect(master.machine.status()).toMatchObject({ underReplicated: 130, copiesDone: 0 });

    master.isLogBusy = false;
    master.wait(1_000);
    expect([master.of('propose').length, master.of('copy').length]).toEqual([4, 130]);
    expect(master.machine.status()).toMatchObject({ idle: true, copiesDone: 130 });
  });

  test('waits for a busy server in a zone without a replica', () => {
    const master = raisedInZoneA();
    master.wait(1_100);
    for (let next = 0; next < master.of('copy').length; next++) master.copied(master.of('copy')[next] as Of<'copy'>);
    expect(master.of('copy').map(({ order }) => order.to.id)).toEqual(Array.from({ length: 400 }, () => 'n4'));
  });

  test.each(['fails', 'hangs'])('goes to a zone that has a replica if the server of the other zone %s', (how) => {
    const master = raisedInZoneA();
    for (let [next, round] = [0, 0]; round < 130; round++) {
      master.wait(100);
      for (const copy of master.of('copy').slice(next)) {
        next++;
        if (copy.order.to.id !== 'n4') master.copied(copy);
        else if (how === 'fails') {
          master.give({ type: 'not-copied', copy: copy.order.copy, problem: 'target-unreachable' });
        }
      }
    }
    // Only the attempts that n4 has at the moment are left.
    expect(master.machine.status().underReplicated).toBeLessThanOrEqual(8);
  });

  test('does not wait for others that no server could take', () => {
    const master = new Master(3);
    master.log.put('wide', 1, ['n1', 'n2', 'n3'], { replicas: 5 });
    master.give({ type: 'applied' });
    master.wait(2_000);
    master.put(2, 1, 2, 3);
    master.log.do({ kind: 'drop-holder', blob: blobId(2), node: 'n3', incarnation: 3, onlyExcess: false, asOf: 0 });
    master.give({ type: 'applied' });
    for (const { order } of master.of('delete')) master.give({ type: 'deleted', deletion: order.deletion });
    master.wait(200);
    expect(master.of('copy')).toMatchObject([{ order: { blob: blobId(2), to: { id: 'n3' } } }]);
  });

  test('does not wait for a blob that has got all copies that are possible, and wants more', () => {
    const master = new Master(2);
    for (const blob of [1, 2]) master.log.put(`f${blob}`, blob, ['n1'], { replicas: 1 });
    for (const blob of [1, 2]) {
      master.log.do({ kind: 'set-replicas', replicas: 3, blobs: [blobId(blob)] });
      master.give({ type: 'applied' });
      master.wait(2_500);
      expect(master.of('copy').at(-1)).toMatchObject({ order: { blob: blobId(blob), to: { id: 'n2' } } });
      master.copied(master.of('copy').at(-1) as Of<'copy'>);
    }
    expect(master.machine.status()).toMatchObject({ idle: true, copiesDone: 2 });
  });

  test('from a bad source is made from another, and then the bad replica goes', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    master.log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    master.up(1, 2, 4);
    const [first] = master.of('copy');
    master.give({ type: 'not-copied', copy: first?.order.copy ?? 0, problem: 'source-bad' });
    const bad = first?.order.from.id;
    expect(master.of('verify')).toMatchObject([{ order: { blob: blobId(1), sha256, at: { id: bad } } }]);
    master.verified('bad');
    master.wait(150);
    expect(master.of('propose')).toEqual([]);
    master.copied(master.of('copy').at(-1) as Of<'copy'>);
    expect(master.of('copy').at(-1)?.order.from.id).not.toBe(bad);
    expect(master.of('delete')).toMatchObject([{ order: { at: { id: bad }, items: [{ blob: blobId(1) }] } }]);
  });

  test('that takes long again and again is given more time, not made again and again; and counts when it is there', () => {
    const master = new Master(5);
    master.put(1, 1, 2, 3);
    master.log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    master.up(1, 2, 4, 5);
    master.wait(120_000);
    const orders = master.of('copy');
    expect(orders.length).toBeLessThanOrEqual(8); // 5 + 10 + 20 + 20 + … s, and pauses
    expect(new Set(orders.slice(0, 2).map(({ order }) => order.to.id)).size).toBe(2);
    master.copied(orders[0] as Of<'copy'>);
    expect(master.log.meta.state.deficient.size).toBe(0);
    for (const late of orders.slice(1)) master.copied(late);
    master.wait(10_000);
    expect(master.of('copy')).toHaveLength(orders.length);
    expect(master.log.meta.state.blobs.get(blobId(1))?.holders).toHaveLength(3);
  });

  test('that is there is not made once more because the log was busy: it is reported to the log until that responds', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    master.log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    master.up(1, 2, 4);
    master.isLogBusy = true;
    master.copied(master.of('copy')[0] as Of<'copy'>);
    master.wait(60_000);
    expect(master.of('propose').length).toBeGreaterThan(10);
    master.isLogBusy = false;
    master.wait(1_000);
    expect(master.log.meta.state.blobs.get(blobId(1))?.holders).toContain('n4');
    expect(master.of('copy')).toHaveLength(1);
  });

  test('that never gets a response is begun again after its time', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    master.log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    master.up(1, 2, 4);
    expect(master.of('copy')).toHaveLength(1);
    master.wait(6_500);
    expect(master.of('copy').length).toBeGreaterThan(1);
  });

  test('that fails for an unknown reason is made to another target', () => {
    const master = new Master(5);
    master.put(1, 1, 2, 3);
    master.log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    master.up(1, 2, 4, 5);
    const { copy } = (master.of('copy')[0] as Of<'copy'>).order;
    master.give({ type: 'not-copied', copy, problem: 'timeout' as never });
    master.wait(200);
    expect(
      master
        .of('copy')
        .map(({ order }) => order.to.id)
        .toSorted(),
    ).toEqual(['n4', 'n5']);
  });

  test('is not made of a version that was deleted while it waited, and the next one takes its turn', () => {
    const master = new Master(4, { copiesMax: 1 });
    for (const blob of [1, 2, 3]) master.put(blob, 1, 2, 3);
    master.log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    master.up(1, 2, 4);
    master.log.put('f2', 4, ['n1', 'n2'], { replicas: 2, keep: 1 });
    master.copied(master.of('copy')[0] as Of<'copy'>);
    expect(master.of('copy').map(({ order }) => order.blob)).toEqual([blobId(1), blobId(3)]);
  });

  test('is forgotten, together with its timeouts, when 1,024 later ones are late too', () => {
    const limits = { copiesMax: 100, copiesPerServerMax: 100, smallCopiesAsOne: 100 };
    const master = new Master(4, { ...limits, copyTimeoutMs: 100, retryMs: 20 });
    // A page has at most 1,000 blobs, so these need two groups.
    for (let blob = 1; blob <= 1_025; blob++) {
      master.log.put(`f${blob}`, blob, [`n${1 + (blob % 2)}`, 'n3'], { replicas: 2 });
    }
    master.log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    master.up(1, 2, 4);
    master.wait(110);
    const late = master.of('copy');
    expect(late).toHaveLength(1_025);
    master.copied(...late.slice(0, 2));
    const isRepaired = ({ order }: Of<'copy'>) => master.log.meta.state.blobs.get(order.blob)?.holders.length === 2;
    expect(late.slice(0, 2).map(isRepaired)).toEqual([false, true]);

    // The first blob's next copy times out after 100 ms again, whereas the others get 200 ms.
    master.wait(220);
    const copiesOf = (at: number) => master.of('copy').filter(({ order }) => order.blob === late[at]?.order.blob);
    expect([copiesOf(0).length, copiesOf(2).length]).toEqual([3, 2]);
  });

  test('beyond what is allowed at once, or a second, waits', () => {
    const master = new Master(5, { copiesMax: 3, repairBytesPerSecond: 1_000, repairBurstBytes: 150 });
    for (let blob = 1; blob <= 10; blob++) master.put(blob, 1, 2, 3);
    master.log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    master.up(1, 2, 4, 5);
    expect(master.of('copy')).toHaveLength(2); // 100 bytes each: the burst is used up
    master.wait(60);
    expect(master.of('copy')).toHaveLength(3);
    master.wait(1_000);
    expect(master.of('copy')).toHaveLength(3); // three are under way
  });
});

describe('reports', () => {
  test('count under the new names of all servers, while the log still counts the old ones', () => {
    const master = new Master(3);
    master.put(1, 1, 2, 3);
    master.give({ type: 'lead', leading: false }, { type: 'lead', leading: true });
    master.up(4, 5, 6);

    for (const number of [4, 5, 6]) {
      const node = `n${number}`;
      master.log.one(joinOf(node));
      master.beat(number);
      const incarnation = master.log.meta.state.position;
      const blobs = [{ blob: blobId(1), epoch: 3, bytes: 100, sha256 }];
      master.ask({ kind: 'hold-report', node, incarnation, asOf: incarnation, blobs });
      master.wait(100);
    }

    master.wait(5_000);
    expect(master.log.meta.state.blobs.get(blobId(1))?.holders).toEqual(['n4', 'n5', 'n6']);
    expect([...master.of('copy'), ...master.of('delete')]).toEqual([]);
  });

  const held = { epoch: 4, bytes: 100, sha256 };

  test('of an incarnation that is over tell the server to join again, but not by a master that is behind', () => {
    const master = new Master(4);
    const report = { kind: 'hold-report', node: 'n1', asOf: 4, blobs: [] } as const;
    expect(master.ask({ ...report, incarnation: 99 })).toEqual({ kind: 'not-leader' });
    master.log.do({ kind: 'down', node: 'n1', incarnation: 1 });
    expect(master.ask({ ...report, incarnation: 1 })).toEqual({ kind: 'expelled' });
    expect(master.ask({ kind: 'heartbeat', node: 'n1', incarnation: 1, freeBytes: 1 })).toEqual({ kind: 'expelled' });
    expect(master.ask({ kind: 'heartbeat', node: 'n2', incarnation: 2, freeBytes: 1 })).toEqual({
      kind: 'alive',
      epoch: 5,
    });
  });

  test('make each replica count, and a surplus one goes after the returned one is verified', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    master.ask({ kind: 'hold-report', node: 'n4', incarnation: 4, asOf: 5, blobs: [{ ...held, blob: blobId(1) }] });
    expect([holdersOf(master), master.of('delete')]).toEqual([['n1', 'n2', 'n3', 'n4'], []]);
    master.verified('intact');
    expect(holdersOf(master)).toEqual(['n2', 'n3', 'n4']);
  });

  test('of other content have it deleted only after a holder is verified', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    const blobs = [{ ...held, bytes: 99, blob: blobId(1) }];
    master.ask({ kind: 'hold-report', node: 'n4', incarnation: 4, asOf: 5, blobs });
    expect(master.of('propose')).toEqual([]);
    master.verified('intact');
    expect(master.of('delete')).toMatchObject([{ order: { at: { id: 'n4' } } }]);
  });

  test.each([
    ['until its last page', true],
    ['until it stops sending pages', false],
  ])('of a server that has just joined keep the repair from copying to it %s', (_, isComplete) => {
    const master = new Master(3);
    master.put(1, 1, 2);
    const report = { kind: 'hold-report', node: 'n3', incarnation: 3, asOf: 3, blobs: [] } as const;
    master.ask({ ...report, through: blobId(0) });
    master.wait(4_000);
    expect(master.of('copy')).toEqual([]);
    if (isComplete) master.ask({ ...report, after: blobId(0) });
    master.wait(isComplete ? 1_500 : 2_500);
    expect(master.of('copy')).toMatchObject([{ order: { blob: blobId(1), to: { id: 'n3' } } }]);
  });

  test('after a power failure have no copy deleted before the others have shown theirs', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    const blobs = [{ ...held, blob: blobId(1) }];
    master.give({ type: 'lead', leading: false }, { type: 'lead', leading: true });
    const report = { kind: 'hold-report', node: 'n4', incarnation: 4, asOf: 5, blobs } as const;
    for (const number of [1, 2, 4]) master.beat(number);
    master.ask(report);
    master.serve(500);
    expect(holdersOf(master)).toHaveLength(4);
    master.beat(3);
    master.serve(500);
    expect(holdersOf(master)).toHaveLength(3);
  });

  // Seeds 336 and 1305 of the simulator.
  test('of corrupt replicas do not displace the only good one', () => {
    const master = new Master(4);
    master.put(1, 1, 2);
    for (const number of [2, 3, 4]) master.rot(1, number);
    const blobs = [{ ...held, blob: blobId(1) }];
    for (const ticket of [3, 4]) {
      const request = { kind: 'hold-report', node: `n${ticket}`, incarnation: ticket, asOf: 5, blobs } as const;
      master.give({ type: 'request', ticket, request });
    }
    master.serve(3_000);
    expect(holdersOf(master)).toContain('n1');
    expect([holdersOf(master)?.length, master.corrupt.size]).toEqual([3, 0]);
  });

  test('get a response when the log knows the copies, so that the server can repeat them', () => {
    const master = new Master(4);
    master.put(1, 1, 2);
    const blobs = [{ ...held, blob: blobId(1) }];
    const report = { kind: 'hold-report', node: 'n3', incarnation: 3, asOf: 5, blobs } as const;
    master.isLogBusy = true;
    expect(master.ask(report)).toMatchObject({ kind: 'failed', code: 'DFS_META_NO_QUORUM' });
    const effects = master.machine.step([{ type: 'request', ticket: 7, request: report }], master.now);
    expect(effects.map(({ type }) => type)).toEqual(['propose']);
    master.give({ type: 'lead', leading: false });
    expect(master.of('reply').at(-1)).toEqual({ type: 'reply', ticket: 7, reply: { kind: 'not-leader' } });
  });

  test('that lack what the log has drop it, unless that came after the check', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    master.ask({ kind: 'hold-report', node: 'n1', incarnation: 1, asOf: 4, blobs: [] });
    expect(master.machine.status().idle).toBe(true);
    master.rot(1, 1);
    master.ask({ kind: 'hold-report', node: 'n1', incarnation: 1, asOf: 5, blobs: [] });
    master.serve(1_500);
    expect(holdersOf(master)).toEqual(['n2', 'n3', 'n4']);
  });

  test('of a blob of no version have it given up, after the time that a put may take', () => {
    const master = new Master(4, { orphanGraceMs: 10_000 });
    const report = { kind: 'hold-report', node: 'n1', incarnation: 1, asOf: 4 } as const;
    const blobs = [{ ...held, blob: blobId(9) }];
    expect(master.ask({ ...report, blobs })).toMatchObject({ kind: 'unwanted', blobs: [] });
    master.wait(10_000);
    master.ask({ ...report, blobs });
    expect(master.of('propose')).toMatchObject([{ command: { kind: 'tombstone', blob: blobId(9) } }]);
    expect(master.ask({ ...report, blobs })).toMatchObject({ kind: 'unwanted', blobs: [blobId(9)] });
  });
});

describe('a report of rot', () => {
  const report = { kind: 'rot-report', node: 'n1', incarnation: 1, blob: blobId(1) } as const;

  test('takes nothing away that its server finds intact, and what it finds bad goes even when the log is busy first', () => {
    const master = new Master(3);
    master.put(1, 1, 2, 3);
    expect([master.ask(report), master.ask(report)]).toEqual([{ kind: 'done' }, { kind: 'done' }]);
    expect(master.of('verify')).toMatchObject([{ order: { blob: blobId(1), sha256, at: { id: 'n1' } } }]);
    master.verified('intact');
    master.ask(report);
    master.verified('unknown');
    master.wait(10_000);
    expect([master.of('propose'), master.machine.status().rotReported]).toEqual([[], 2]);
    master.ask(report);
    master.isLogBusy = true;
    master.verified('bad');
    master.verified('intact');
    master.isLogBusy = false;
    master.wait(1_000);
    expect(master.log.meta.state.blobs.get(blobId(1))?.holders).toEqual(['n2', 'n3']);
    expect(master.of('delete')).toMatchObject([{ order: { at: { id: 'n1' }, items: [{ blob: blobId(1) }] } }]);
  });

  test('is counted in the status until it has been verified', () => {
    const master = new Master(3);
    master.put(1, 1, 2, 3);
    master.ask(report);
    expect(master.machine.status()).toMatchObject({ verifying: 1, underReplicated: 0 });
    master.verified('intact');
    expect(master.machine.status().verifying).toBeUndefined();
  });

  // Seed 5112 of the simulator.
  test('does not delete the copy that has replaced the bad replica, if a response of the log was lost', () => {
    const master = new Master(3);
    master.put(1, 1, 2, 3);
    master.ask(report);
    master.isLogBusy = true;
    master.verified('bad');
    master.verified('intact');
    master.isLogBusy = false;

    const { command } = master.of('propose')[0] as Of<'propose'>;
    master.log.do(command);
    const epoch = master.log.meta.state.position;
    master.log.do({ kind: 'deleted', node: 'n1', incarnation: 1, items: [{ blob: blobId(1), epoch }] });
    const ack = { node: 'n1', incarnation: 1, epoch: epoch + 1 };
    master.log.do({ kind: 'add-holders', items: [{ blob: blobId(1), ack }] });
    master.log.do(command);
    master.wait(1_000);
    expect(holdersOf(master)).toEqual(['n2', 'n3', 'n1']);
  });

  test('of a copy that does not count, or of a server that is away, costs nothing; too many at once are told to come back', () => {
    const master = new Master(4);
    for (let blob = 1; blob <= 65; blob++) master.put(blob, 1, 2, 3);
    expect(master.ask({ ...report, node: 'n4', incarnation: 4 })).toEqual({ kind: 'done' });
    expect(master.ask({ ...report, incarnation: 99 })).toEqual({ kind: 'done' });
    expect(master.of('verify')).toEqual([]);
    const responses = Array.from({ length: 65 }, (_, index) => master.ask({ ...report, blob: blobId(index + 1) }));
    expect(responses.filter((result) => result?.kind === 'done')).toHaveLength(64);
    expect(responses.at(-1)).toMatchObject({ kind: 'failed', code: 'DFS_BUSY' });
    master.up(2, 3, 4);
    expect(master.ask({ ...report, blob: blobId(65) })).toMatchObject({ code: 'DFS_BUSY' });
  });
});

function withSurplus(blobs = 1, settings = {}, bytes = 100): Master {
  const master = new Master(4, settings);
  master.log.put('large', 999, ['n1', 'n2', 'n3'], { bytes: 1e12 });
  for (let blob = 1; blob <= blobs; blob++) {
    master.log.put(`f${blob}`, blob, ['n1', 'n2', 'n3'], { bytes });
    const ack = { node: 'n4', incarnation: 4, epoch: 6 };
    master.log.do({ kind: 'add-holders', items: [{ blob: blobId(blob), ack }] });
  }
  master.give({ type: 'applied' });
  return master;
}

function lower(master: Master, replicas: number, blobs = [1]): void {
  master.log.do({ kind: 'set-replicas', replicas, blobs: blobs.map(blobId) });
  master.give({ type: 'applied' });
}

describe.each([
  {
    order: 'verification',
    begin: () => {
      const master = withSurplus(1, {}, 2 ** 26);
      return { master, finish: () => master.verified('intact') };
    },
  },
  {
    order: 'copy',
    begin: () => {
      const master = new Master(4);
      master.log.put('f', 1, ['n1', 'n2', 'n3'], { bytes: 2 ** 26 });
      master.give({ type: 'applied' });
      master.wait(2_500);
      master.ask({ kind: 'rot-report', node: 'n1', incarnation: 1, blob: blobId(1) });
      master.verified('bad');
      master.wait(50);
      return { master, finish: () => master.copiedFirst(1) };
    },
  },
])('a $order of 64 MiB', ({ begin }) => {
  test('allows a drop although it was slow', () => {
    const { master, finish } = begin();
    master.wait(15_000);
    finish();
    expect(holdersOf(master)).toEqual(['n2', 'n3', 'n4']);
    expect(master.of('propose').at(-1)).toMatchObject({ expiresAt: master.now + 5_000 });
  });

  // Seed 1924 of the simulator.
  test('allows no drop if its result has waited for a frozen master', () => {
    const { master, finish } = begin();
    master.now += 600_000;
    for (const server of [1, 2, 3, 4]) master.rot(1, server);
    finish();
    master.serve(5_000);
    expect([holdersOf(master), master.machine.status().lost]).toEqual([['n1', 'n2', 'n3', 'n4'], 1]);
  });
});

describe('a surplus replica', () => {
  const readersOf = (master: Master) => master.of('verify').map(({ order }) => order.at.id);

  test('goes from the server that holds the most, when another one is found intact', () => {
    const master = withSurplus();
    expect([master.of('propose'), master.machine.status().idle]).toEqual([[], false]);
    master.verified('intact');
    expect([holdersOf(master), master.machine.status().rotReported]).toEqual([['n2', 'n3', 'n4'], 0]);
  });

  // Seed 1924 of the simulator.
  test('stays if the other one is corrupt', () => {
    const master = withSurplus();
    master.verified('bad');
    master.wait(50);
    expect(holdersOf(master)).toHaveLength(4);
    master.verified('intact');
    master.wait(10_000);
    expect([holdersOf(master), readersOf(master)]).toEqual([
      ['n1', 'n2', 'n3'],
      ['n4', 'n3'],
    ]);
  });

  test('stays while no holder responds, and they are asked again after a pause', () => {
    const master = withSurplus();
    for (let holder = 0; holder < 4; holder++) {
      master.verified('unknown');
      master.wait(50);
    }
    master.wait(4_700);
    expect([readersOf(master), holdersOf(master)?.length]).toEqual([['n4', 'n3', 'n2', 'n1'], 4]);

    master.wait(200);
    master.verified('intact');
    expect(holdersOf(master)).toHaveLength(3);
  });

  test('goes from another server if only the fullest one responds', () => {
    const master = withSurplus();
    for (let holder = 0; holder < 3; holder++) {
      master.verified('unknown');
      master.wait(50);
    }
    master.verified('intact');
    expect(holdersOf(master)).toEqual(['n1', 'n3', 'n4']);
  });

  test('waits for a slow read, and then asks the next holder', () => {
    const master = withSurplus(1, {}, 2 ** 30);
    master.wait(1_000_000);
    expect(readersOf(master)).toEqual(['n4']);
    master.wait(100_000);
    expect(readersOf(master)).toEqual(['n4', 'n3']);
    master.verified('intact');
    expect(holdersOf(master)).toHaveLength(3);
  });

  test.each([
    { bytes: 100, atOnce: 48 },
    { bytes: 1e6, atOnce: 3 },
  ])('of $bytes bytes costs one read, and three servers do $atOnce at a time', ({ bytes, atOnce }) => {
    const master = withSurplus(300, { smallCopiesAsOne: 16 }, bytes);
    expect(master.of('verify')).toHaveLength(atOnce);
    for (let next = 0; next < master.of('verify').length; next++) {
      const { verification } = (master.of('verify')[next] as Of<'verify'>).order;
      master.give({ type: 'verified', verification, finding: 'intact' });
    }
    expect([master.of('verify').length, master.log.meta.state.excess.size]).toEqual([300, 0]);
  });

  test('goes with all other surplus ones after one read', () => {
    const master = withSurplus();
    master.log.do({ kind: 'set-replicas', replicas: 1, blobs: [blobId(1)] });
    master.verified('intact');
    expect([holdersOf(master), readersOf(master)]).toEqual([['n4'], ['n4']]);
  });

  test('stays if the intact one no longer counts', () => {
    const master = withSurplus();
    master.log.do({ kind: 'set-replicas', replicas: 1, blobs: [blobId(1)] });
    master.log.do({ kind: 'drop-holder', blob: blobId(1), node: 'n4', incarnation: 4, onlyExcess: false, asOf: 0 });
    master.verified('intact');
    expect(holdersOf(master)).toEqual(['n1', 'n2', 'n3']);
  });

  test.each(['n1', 'n2'])(
    'of a server that returns to a factor of 1 counts, so that corrupt %s loses its own',
    (corrupt) => {
      const master = new Master(2);
      master.log.put('f', 1, ['n1'], { replicas: 1 });
      master.log.put('large', 999, ['n2'], { replicas: 1, bytes: 1e6 });
      const blobs = [{ blob: blobId(1), epoch: 2, bytes: 100, sha256 }];
      master.ask({ kind: 'hold-report', node: 'n2', incarnation: 2, asOf: 2, blobs });
      expect(holdersOf(master)).toEqual(['n1', 'n2']);

      master.rot(1, Number(corrupt[1]));
      master.serve(500);
      expect(holdersOf(master)).toEqual([corrupt === 'n1' ? 'n2' : 'n1']);
    },
  );

  test('goes from the zone that has two, also if the intact one is there', () => {
    const master = inZones('aab');
    master.log.put('large', 999, ['n3'], { replicas: 1, bytes: 1e6 });
    master.put(1, 3, 1, 2);
    lower(master, 2);
    master.verified('intact');
    expect(holdersOf(master)).toEqual(['n3', ...readersOf(master)]);
  });

  test('goes without a wait for a holder whose last read has hung', () => {
    const master = new Master(2);
    for (const blob of [1, 2]) master.log.put(`f${blob}`, blob, ['n1', 'n2'], { replicas: 2, bytes: 1e6 });
    lower(master, 1, [1, 2]);
    master.wait(master.of('verify')[0]?.order.timeoutMs ?? 0);
    master.verified('intact');
    master.verified('intact');
    expect([readersOf(master), master.machine.status().overReplicated]).toEqual([['n2', 'n1', 'n1'], undefined]);
  });

  test('keeps its server from retiring until another one is found intact', () => {
    const master = new Master(3);
    master.log.put('f', 1, ['n1', 'n2'], { replicas: 2 });
    lower(master, 1);
    retire(master, 'n1', true);
    expect(master.machine.status().overReplicated).toBe(1);
    expect(departureOf(master, 'n1', 'retire')).toMatchObject({ versions: 1, lastCopies: 0 });
    master.verified('intact');
    expect(departureOf(master, 'n1', 'retire')).toMatchObject({ versions: 0 });
  });

  test('costs no read if it has just been copied from servers that retire', () => {
    const master = new Master(6);
    master.put(1, 1, 2, 3);
    for (const node of ['n1', 'n2', 'n3']) retire(master, node);
    master.wait(2_000);
    for (const copy of master.of('copy')) master.copied(copy);
    expect([holdersOf(master)?.toSorted(), master.of('verify')]).toEqual([['n4', 'n5', 'n6'], []]);
  });
});

test('a server that joins takes its share', () => {
  const master = new Master(4, { rebalanceIntervalMs: 100 });
  for (let blob = 1; blob <= 40; blob++) master.put(blob, 1, 2, 3);
  for (let round = 0; round < 60; round++) {
    master.wait(100);
    for (const copy of master.of('copy')) master.copied(copy);
    for (const { order } of master.of('delete')) master.give({ type: 'deleted', deletion: order.deletion });
  }
  const held = [...master.log.meta.state.servers.values()].map(({ heldBytes }) => heldBytes);
  expect(Math.max(...held) - Math.min(...held)).toBeLessThanOrEqual(400);
});

test('a master that is no longer one does nothing more', () => {
  const master = new Master(4);
  master.give({ type: 'lead', leading: false });
  master.up(1, 2);
  expect(master.machine.nextDeadline()).toBeUndefined();
  master.wait(60_000);
  expect(master.of('propose')).toEqual([]);
});

describe('a server that is to go', () => {
  test('is told which versions would lose their last copy or their majority, and for how long', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    master.put(2, 1, 2);
    master.put(3, 1, 4);
    master.log.do({ kind: 'down', node: 'n4', incarnation: 4 });
    const some = { versions: 2, lastCopies: 1, bytes: 200, waitMs: expect.any(Number) };
    expect(departureOf(master, 'n1', 'stop')).toMatchObject(some);
    expect(departureOf(master, 'n3', 'stop')).toMatchObject({ versions: 0 });
    // The log counts no copy of a server that is down, but its disk may have one.
    expect(departureOf(master, 'n4', 'stop')).toMatchObject({ versions: 0 });
    expect(departureOf(master, 'n4', 'discard-disk')).toMatchObject({ versions: 1 });
    expect(departureOf(master, 'n1', 'vanish')).toMatchObject({ code: 'DFS_REQUEST_INVALID' });
  });

  test('cannot rely on a server that is away, and gets no time if no repair can help', () => {
    const master = new Master(3);
    master.put(1, 1, 2, 3);
    master.up(1, 2);
    expect(departureOf(master, 'n1', 'stop')).toEqual(expect.not.objectContaining({ waitMs: expect.anything() }));
    expect(departureOf(master, 'n1', 'stop')).toMatchObject({ versions: 1, lastCopies: 0 });
    expect(departureOf(master, 'n1', 'retire')).toMatchObject({ serversMissing: 1 });
  });

  test('may lose its disk only after the log has confirmed the response', () => {
    const master = new Master(3);
    master.put(1, 1, 2, 3);
    master.isLogBusy = true;
    expect(departureOf(master, 'n1', 'stop')).toMatchObject({ versions: 0 });
    expect(departureOf(master, 'n1', 'discard-disk')).toMatchObject({ code: 'DFS_META_NO_QUORUM' });
  });
});

describe('a server that retires', () => {
  test('has its copies made elsewhere, and is the one that then deletes them', () => {
    const master = new Master(4);
    master.put(1, 1, 2, 3);
    expect(retire(master, 'n2')).toMatchObject({ retiring: { ids: ['n2'] } });
    master.wait(1_100);
    expect(departureOf(master, 'n2', 'retire')).toMatchObject({ versions: 1, bytes: 100, isClosed: false });
    expect(master.of('copy')).toMatchObject([{ order: { to: { id: 'n4' } } }]);
    master.copied(master.of('copy')[0] as Of<'copy'>);
    master.wait(100);
    expect(master.log.meta.state.blobs.get(blobId(1))?.holders).toEqual(['n1', 'n3', 'n4']);
    retire(master, 'n2', true);
    expect(departureOf(master, 'n2', 'retire')).toMatchObject({ versions: 0, isClosed: true });
    // After a restart, its copies do not count until it has reported them.
    master.log.do(joinOf('n2', 'next'));
    expect(departureOf(master, 'n2', 'retire')).toMatchObject({ isClosed: false });
  });

  test('gets no copy, and no other server relies on it', () => {
    const master = new Master(4);
    retire(master, 'n3');
    retire(master, 'n4');
    master.put(1, 1, 2);
    master.put(2, 1, 2, 3, 4);
    master.wait(5_000);
    expect([master.of('copy'), master.of('delete')]).toEqual([[], []]);
    expect(departureOf(master, 'n1', 'discard-disk')).toMatchObject({ versions: 2 });
  });
});

describe('a removed file', () => {
  const year = 365 * 86_400_000;
  const purged = (master: Master): readonly string[] =>
    master.of('propose').flatMap(({ command }) => (command.kind === 'purge' ? [command.name] : []));

  function remove(master: Master, blob: number, at: number): void {
    master.put(blob, 1, 2, 3);
    master.log.do({ kind: 'remove', name: `f${blob}`, requestId: `remove-${blob}`, at });
    master.give({ type: 'applied' });
  }

  test('that is not due does not keep the parts of a deleted object', () => {
    const master = new Master(3, { rebalanceIntervalMs: 1_000 });
    for (let blob = 1; blob <= 150; blob++) remove(master, blob, 1);
    const [nodes, prefix] = [['n1', 'n2', 'n3'], '/s3/part/p/'];
    master.log.put('b/film', 200, nodes, { parts: { prefix, bytes: 0 } });
    for (let part = 1; part <= 1_000; part++) master.log.put(`${prefix}${part}`, 200 + part, nodes);

    master.log.do({ kind: 'remove', name: 'b/film', requestId: 'erase', at: 1, erase: 0 });
    master.wait(2_000);
    expect(master.log.meta.state.blobs.size).toBe(150);
  });

  test('is purged together with 999 others within two seconds after its time', () => {
    const master = new Master(3, { removedKeepMs: 1_000, rebalanceIntervalMs: 1_000 });
    for (let blob = 1; blob <= 1_000; blob++) remove(master, blob, 1);
    master.wait(3_000);
    expect(master.log.meta.state.files.size).toBe(0);
  });

  test('is kept for its time and then purged, whatever the clock said at its removal', () => {
    const master = new Master(3, { removedKeepMs: 160_000, rebalanceIntervalMs: 1_000 });
    remove(master, 1, 1);
    remove(master, 2, 100 * year);
    master.wait(100_000);
    remove(master, 3, 1);
    master.give({ type: 'lead', leading: true });
    master.wait(59_000);
    expect(purged(master)).toEqual([]);
    master.wait(13_000);
    expect(purged(master)).toEqual(['f1', 'f2']);
    master.wait(100_000);
    expect(purged(master)).toEqual(['f1', 'f2', 'f3']);
  });

  test('is kept for its whole time after a restore, although its number is old', () => {
    const master = new Master(3, { removedKeepMs: 160_000, rebalanceIntervalMs: 1_000 });
    master.wait(200_000);
    master.log.one({ kind: 'remove', name: 'f1', requestId: 'r', at: 1, restoredVersion: 1 });
    master.wait(100_000);
    expect(purged(master)).toEqual([]);
    master.wait(100_000);
    expect(purged(master)).toEqual(['f1']);
  });

  test('does not wait again for a new leader', () => {
    const master = new Master(3, { removedKeepMs: 160_000, rebalanceIntervalMs: 1_000 });
    master.give({ type: 'lead', leading: false });
    master.now += 10_000;
    remove(master, 1, 1);
    master.now += 160_000;
    master.give({ type: 'lead', leading: true });
    expect(purged(master)).toEqual(['f1']);
  });
});
