// The master when some data is already lost, corrupt or misplaced, or has no room.
import { describe, expect, test, vi } from 'vitest';
import { departureOf, holdersOf, inZones, Master, retire } from './master-support.ts';
import { blobId, joinOf, sha256 } from './support.ts';

function putMany(master: Master, count: number, nodes: string[], how: { replicas: number; bytes?: number }): string[] {
  const first = 1_000 + master.log.meta.state.blobs.size;
  // The table of blobs is slow if all ids begin alike.
  const blobs = Array.from({ length: count }, (_, at) =>
    (Math.imul(first + at, 0x9e37_79b1) >>> 0).toString(16).padStart(8, '0').repeat(4),
  );
  for (const blob of blobs) master.log.put(blob, 0, nodes, { ...how, blob });
  master.give({ type: 'applied' });
  return blobs;
}

function reportRot(master: Master, server: number): void {
  master.rot(1, server);
  master.ask({ kind: 'rot-report', node: `n${server}`, incarnation: server, blob: blobId(1) });
}

describe('a version is repaired beside many others', () => {
  test('that are lost', () => {
    const master = new Master(4);
    putMany(master, 300, ['n4'], { replicas: 1 });
    master.put(1, 1, 2, 4);
    master.up(1, 2, 3);
    master.serve(3_500);
    expect([holdersOf(master), master.machine.status().lost]).toEqual([['n1', 'n2', 'n3'], 300]);
  });

  test('whose last replica is corrupt on the same server', () => {
    const master = new Master(2);
    const blobs = putMany(master, 1_000, ['n1'], { replicas: 1 });
    master.log.put('f', 1, ['n1'], { replicas: 1 });
    master.beat(1, { corrupt: { blobs } });
    master.log.do({ kind: 'set-replicas', replicas: 2, blobs: [...blobs, blobId(1)] });
    master.give({ type: 'applied' });
    master.wait(2_500);
    expect(master.of('copy')).toMatchObject([{ order: { blob: blobId(1) } }]);
  });

  test('that fit on no server', () => {
    const master = new Master(3);
    master.beat(3, { freeBytes: 500 });
    putMany(master, 1_100, ['n1', 'n2'], { replicas: 3, bytes: 501 });
    master.put(1, 1, 2);
    master.serve(2_500);
    expect([holdersOf(master), master.machine.status().blocked]).toEqual([['n1', 'n2', 'n3'], 1_100]);
  });

  test('whose only holder hangs', () => {
    const master = new Master(5);
    master.log.do({ kind: 'set-replicas', replicas: 2, blobs: putMany(master, 300, ['n5'], { replicas: 1 }) });
    master.put(1, 1, 2);
    master.serve(1_500, 'n5');
    expect(holdersOf(master)).toHaveLength(3);
  });

  test('that are missing on their only holder, of which the master remembers 10,000', () => {
    const master = new Master(4);
    const blobs = putMany(master, 12_001, ['n4'], { replicas: 1 });
    master.put(1, 1, 2, 4);
    expect(reportNothing(master)).toMatchObject({ kind: 'unwanted' });
    master.beat(4, { corrupt: { blobs: blobs.slice(-5) } });
    master.wait(2_500);
    expect(master.of('copy')).toMatchObject([{ order: { blob: blobId(1), to: { id: 'n3' } } }]);
    expect(master.machine.status().lost).toBe(10_000);
  });
});

function reportNothing(master: Master) {
  return master.ask({
    kind: 'hold-report',
    node: 'n4',
    incarnation: 4,
    asOf: master.log.meta.state.position,
    blobs: [],
  });
}

test('a server repeats a report that lacks more than 12,000 replicas', () => {
  const master = new Master(4);
  putMany(master, 12_001, ['n3', 'n4'], { replicas: 2 });
  expect(reportNothing(master)).toMatchObject({ code: 'DFS_BUSY' });
});

function allCorrupt(): Master {
  const master = new Master(3);
  master.log.put('ledger', 1, ['n1', 'n2'], { replicas: 2 });
  master.rot(1, 2);
  reportRot(master, 1);
  master.serve(3_000);
  return master;
}

describe('a version whose replicas are all corrupt', () => {
  const lost = { idle: false, lost: 1, corrupt: 1, unrepairable: { blobs: [blobId(1)] } };

  test('keeps them, counts as lost, and is not read again and again', () => {
    const master = allCorrupt();
    reportRot(master, 1);
    master.serve(10_000);
    expect([master.of('propose'), master.of('verify').length]).toEqual([[], 2]);
    expect(master.machine.status()).toMatchObject(lost);
  });

  test('is known to a new master with the first heartbeats', () => {
    const master = allCorrupt();
    master.give({ type: 'lead', leading: false }, { type: 'lead', leading: true });
    for (const server of [1, 2]) master.beat(server, { corrupt: { blobs: [blobId(1)] } });
    expect(master.machine.status()).toMatchObject(lost);
  });

  test('is named to a server that retires, and does not keep it from a restart', () => {
    const master = allCorrupt();
    master.put(2, 1, 2, 3);
    expect(departureOf(master, 'n1', 'stop')).toMatchObject({ versions: 0 });
    retire(master, 'n1');
    expect(departureOf(master, 'n1', 'retire')).toMatchObject({ corrupt: 1 });
  });

  test.each(['written again', 'readable again'])('heals when one is %s, also after a late heartbeat', (how) => {
    const master = allCorrupt();
    const [blob, server] = [blobId(1), { node: 'n1', incarnation: 1 }];
    master.corrupt.delete(`${blob} n1`);
    if (how === 'written again') master.give({ type: 'stored', items: [{ blob, ack: { ...server, epoch: 4 } }] });
    else master.ask({ kind: 'hold-report', ...server, asOf: 4, blobs: [{ blob, epoch: 3, bytes: 100, sha256 }] });
    master.serve(500);
    master.beat(1, { corrupt: { blobs: [blob] } });
    expect([holdersOf(master), master.machine.status().idle]).toEqual([['n1', 'n3'], true]);
  });
});

test('the status examines healthy groups again only when a server has changed', () => {
  const master = inZones('aaa');
  master.put(1, 1, 2, 3);
  const examined = vi.spyOn(master.log.meta.state.blobs, 'blobsOf');
  expect([master.machine.status().idle, examined.mock.calls]).toEqual([true, []]);

  master.log.do({ ...joinOf('n4'), zone: 'b' } as never);
  master.up(1, 2, 3, 4);
  master.beat(4);
  expect(master.machine.status()).toMatchObject({ idle: false, misplaced: 1 });
});

test('a server may not stop if the other replica is corrupt', () => {
  const master = new Master(2);
  master.log.put('f', 1, ['n1', 'n2'], { replicas: 2 });
  master.beat(2, { corrupt: { blobs: [blobId(1)] } });
  expect(departureOf(master, 'n1', 'stop')).toMatchObject({ lastCopies: 1 });
});

test('a corrupt replica is replaced once on its own server if there is no other', () => {
  const master = new Master(3);
  master.put(1, 1, 2, 3);
  reportRot(master, 1);
  master.serve(3_000);
  expect([holdersOf(master), master.of('delete').length, master.corrupt.size]).toEqual([['n2', 'n3', 'n1'], 1, 0]);
});

describe('a version in too few zones', () => {
  test('moves after the missing replicas of others are made', () => {
    const master = inZones('aaab');
    master.put(1, 1, 2, 3);
    master.put(2, 1, 4);
    master.wait(1_500);
    expect(master.of('copy')).toMatchObject([{ order: { blob: blobId(2) } }]);
    expect(master.machine.status()).toMatchObject({ idle: false, misplaced: 1 });
    master.serve(500);
    expect([holdersOf(master), master.machine.status().idle]).toEqual([['n2', 'n3', 'n4'], true]);
  });

  test('keeps the replica of a server that returns from the other zone', () => {
    const master = inZones('aaab');
    master.put(1, 1, 2, 3);
    const blobs = [{ blob: blobId(1), epoch: 4, bytes: 100, sha256 }];
    master.ask({ kind: 'hold-report', node: 'n4', incarnation: 4, asOf: 4, blobs });
    master.serve(1_500);
    expect([holdersOf(master), master.of('copy')]).toEqual([['n2', 'n3', 'n4'], []]);
  });
});

describe('the balancer', () => {
  /** Returns the free space of each server, when nothing moves any more. */
  function balance(master: Master, capacities: readonly number[]): number[] {
    const free = (): number[] =>
      capacities.map((bytes, at) => bytes - (master.log.meta.state.servers.get(`n${at + 1}`)?.heldBytes ?? 0));
    const copies = Array.from({ length: 40 }, () => {
      for (const [at, freeBytes] of free().entries()) master.beat(at + 1, { freeBytes });
      master.serve(100);
      return master.of('copy').length;
    });
    expect(copies.at(-1)).toBe(copies.at(-15));
    return free();
  }

  test('moves replicas from full servers to a new one', () => {
    const master = new Master(4, { rebalanceIntervalMs: 100 });
    putMany(master, 40, ['n1', 'n2', 'n3'], { replicas: 3 });
    expect(Math.min(...balance(master, [4_000, 4_000, 4_000, 1e6]))).toBeGreaterThanOrEqual(700);
  });

  test('lets full servers take turns, although none of them reports more space yet', () => {
    const master = new Master(4, { rebalanceIntervalMs: 100 });
    putMany(master, 30, ['n1', 'n2', 'n3'], { replicas: 3 });
    for (const [at, freeBytes] of [0, 50, 100].entries()) master.beat(at + 1, { freeBytes });
    master.serve(10_000);

    const held = ['n1', 'n2', 'n3'].map((id) => master.log.meta.state.servers.get(id)?.heldBytes ?? 0);
    expect(Math.max(...held)).toBeLessThanOrEqual(2_500);
  });

  test('lets full servers take turns if the copies are too slow to relieve any of them between two heartbeats', () => {
    const master = new Master(4, { rebalanceIntervalMs: 100, repairBytesPerSecond: 1_000, repairBurstBytes: 100 });
    putMany(master, 60, ['n1', 'n2', 'n3'], { replicas: 3 });
    for (let beat = 0; beat < 30; beat++) {
      for (const [at, freeBytes] of [0, 100, 200].entries()) master.beat(at + 1, { freeBytes });
      master.serve(100);
    }

    const held = ['n1', 'n2', 'n3'].map((id) => master.log.meta.state.servers.get(id)?.heldBytes ?? 0);
    expect(Math.max(...held)).toBeLessThanOrEqual(5_500);
  });

  test('relieves a small full server although it holds the least, and does not fill it again', () => {
    const master = new Master(2, { rebalanceIntervalMs: 100 });
    putMany(master, 40, ['n1'], { replicas: 1 });
    putMany(master, 100, ['n2'], { replicas: 1 });
    // 5 % are 200 bytes. A heartbeat that comes before the drops causes a second round.
    expect(balance(master, [4_000, 1e6])[0]).toBeOneOf([200, 400]);
  });

  test('relieves the full server although the copy ends too late to prove the new replica intact', () => {
    const master = new Master(4, { rebalanceIntervalMs: 100 });
    putMany(master, 10, ['n2'], { replicas: 1 });
    master.log.put('f', 1, ['n1', 'n2', 'n3']);
    master.beat(1, { freeBytes: 0 });
    master.wait(30_000);
    master.copiedFirst(1);
    expect(holdersOf(master)).toEqual(['n1', 'n2', 'n3', 'n4']);
    master.verified('intact');
    expect(holdersOf(master)).toEqual(['n2', 'n3', 'n4']);
  });

  test('takes nothing from the only server of a zone, and still balances the others', () => {
    const master = inZones('aab', { rebalanceIntervalMs: 100 });
    putMany(master, 20, ['n1', 'n3'], { replicas: 2 });
    expect(balance(master, [9_000, 9_000, 2_000])).toEqual([8_000, 8_000, 0]);
  });
});

test('the balancer passes over thousands of files that are not worth a move', () => {
  const master = new Master(2, { rebalanceIntervalMs: 1_000 });
  for (let blob = 1; blob <= 2_540; blob++) {
    master.log.put(`f${blob}`, blob, ['n1'], { replicas: 1, bytes: blob > 2_500 ? 100 : 0 });
  }
  master.serve(10_000);
  expect([...master.log.meta.state.servers.values()].map(({ heldBytes }) => heldBytes)).toEqual([2_100, 1_900]);
});

test('a failed copy of 100 GB does not pause the repair of other files', () => {
  const master = new Master(4);
  master.log.put('huge', 1, ['n1', 'n2'], { bytes: 1e11 });
  master.put(2, 1, 2);
  master.wait(2_000);
  expect(master.of('copy')).toHaveLength(1);

  master.give({ type: 'not-copied', copy: master.of('copy')[0]?.order.copy ?? 0, problem: 'target-unreachable' });
  master.wait(100);
  expect(master.of('copy').map(({ order }) => order.blob)).toContain(blobId(2));
});

test('a large file whose copies always fail does not starve the others', () => {
  const master = new Master(3);
  master.log.put('huge', 1, ['n1', 'n2'], { bytes: 1e11 });
  master.put(2, 1, 2);
  for (let step = 0; step < 50 && master.of('copy').every(({ order }) => order.blob === blobId(1)); step++) {
    master.give({ type: 'not-copied', copy: master.of('copy').at(-1)?.order.copy ?? 0, problem: 'target-full' });
    master.wait(100);
  }
  expect(master.of('copy').map(({ order }) => order.blob)).toContain(blobId(2));
});
