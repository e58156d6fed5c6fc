// Whole servers on the simulator's disks, whose files are corrupt while they are stopped and while they run.
import { isDeepStrictEqual } from 'node:util';
import type { Disk, GrpError } from '@grp/core';
import { openLog } from '@grp/storage';
import { describe, expect, test } from 'vitest';
import { encodeMapCommand, MapStateMachine } from '../src/index.ts';
import { goOnAlone, type Survival } from '../src/server/offline.ts';
import { fileCheckIntervalMs, scrubIntervalMs } from '../src/server/scrubber.ts';
import { Cluster, keys, port, small, type Files, type Server } from './support/disk-cluster.ts';

/** Each file with a flipped bit in each region, zeros from each region to its end, cut short, and removed. */
function* damaged(files: Files, regionBytes: number): Generator<{ what: string; file: string; files: Files }> {
  for (const [file, bytes] of files) {
    const used = bytes.findLastIndex((byte) => byte !== 0) + 1;
    const others = [...files].filter(([name]) => name !== file);
    const withBytes = (what: string, other: Uint8Array) => ({ what, file, files: new Map([...others, [file, other]]) });
    for (let at = 3; at < used; at += at < 130 ? 40 : regionBytes) {
      yield withBytes(`${file}: byte ${at}`, bytes.with(at, (bytes[at] as number) ^ 4));
    }
    for (let at = 0; at < used; at += at === 0 ? 64 : 2 * regionBytes) {
      yield withBytes(`${file}: zeros from ${at}`, bytes.slice().fill(0, at));
    }
    for (const size of [0, used >> 1]) yield withBytes(`${file}: cut to ${size}`, bytes.slice(0, size));
    yield { what: `${file}: removed`, file, files: new Map(others) };
  }
}

const refusalOf = (starting: Promise<unknown>): Promise<GrpError | undefined> =>
  starting.then(
    () => undefined,
    (cause: GrpError) => cause,
  );

describe('a server that runs alone', () => {
  test('has all its data after any damage, or names the file and changes nothing', async () => {
    const original = await new Cluster(['a']).fill();
    await original.world.run(1_100); // the state file learns where the log ends
    const whole = original.files('a');
    expect([...whole.keys()].filter((file) => file.endsWith('.seg')).length).toBeGreaterThan(3);
    const outcomes = new Set<string>();
    const wrong: string[] = [];
    for (const { what, file, files } of damaged(whole, 617)) {
      const cluster = new Cluster(['a']);
      await cluster.put('a', files);
      const refusal = await refusalOf(cluster.start('a'));
      outcomes.add(refusal?.code ?? 'whole');
      if (refusal === undefined) {
        await cluster.leader();
        await cluster.world.run(100);
        if (cluster.missing('a').length > 0) wrong.push(`${what}: keys are missing`);
        continue;
      }
      const named = files.has(file) ? file : file.replace(/[\d-]+\.snapshot/, '*.snapshot');
      if (!refusal.message.includes(named)) wrong.push(`${what}: ${refusal.message}`);
      if (!isDeepStrictEqual(cluster.files('a'), files)) wrong.push(`${what}: the directory has changed`);
    }
    expect(wrong).toEqual([]);
    expect([...outcomes].toSorted()).toEqual(['RAFT_DATA_LOST', 'whole']);
  });

  test('needs nobody after a power cut in the middle of a write', async () => {
    for (let seed = 1; seed <= 12; seed++) {
      const cluster = new Cluster(['a'], { seed });
      const acknowledged: string[] = [];
      for (let round = 0; round < 6; round++) {
        const { raft, map } = await cluster.start('a');
        await cluster.write(['first']);
        expect(
          acknowledged.filter((key) => map.get(key) === undefined),
          `seed ${seed}`,
        ).toEqual([]);
        for (const key of keys.slice(0, 20).map((name) => `${name}-${round}`)) {
          raft.propose(encodeMapCommand({ type: 'put', key, value: 'v'.repeat(600) })).then(
            () => acknowledged.push(key),
            () => {},
          );
        }
        await cluster.world.run(1 + ((seed * 7 + round * 5) % 30));
        cluster.cut('a');
      }
    }
  });

  test('reports a last write that it drops because it looks torn', async () => {
    const cluster = await new Cluster(['a']).fill();
    await cluster.write(['torn']);
    cluster.cut('a');
    const file = cluster.rot('a', 'torn', '.seg');
    const { raft, map } = await cluster.start('a');
    await cluster.write(['new']);
    expect([cluster.missing('a'), map.get('torn')]).toEqual([[], undefined]);
    expect(raft.status().damage).toContain(`incomplete end in ${file}`);
    cluster.cut('a');
    expect((await cluster.start('a')).raft.status().damage).toBeUndefined();
  });

  test('does not lead with a loss even if its program has opened the log', async () => {
    const cluster = await new Cluster(['a']).fill();
    cluster.cut('a');
    cluster.rot('a', 'key-120', '.seg');
    const { raft } = await cluster.start('a', { isGuarded: false });
    await cluster.world.run(10_000);
    expect(raft.status()).toMatchObject({ role: 'follower', isRecovering: true });
  });

  test.each(['a corrupt entry', 'a removed newest file'])(
    'continues after %s only when a person agrees',
    async (kind) => {
      const cluster = await new Cluster(['a']).fill();
      const { lastIndex } = (await cluster.leader()).status();
      cluster.cut('a');
      const newest = [...cluster.files('a')].find(([, bytes]) => Buffer.from(bytes).includes('key-159'))?.[0] as string;
      const file = kind === 'a corrupt entry' ? cluster.rot('a', 'key-120', '.seg') : newest;
      if (file === newest) await cluster.settle(cluster.world.host('a').disk.remove(file));
      const recover = async (disk: Disk, prepare: (found: Survival) => Promise<[]>): Promise<Survival> => {
        await using log = await openLog({ disk, clock: cluster.world.host('a').clock, config: small });
        return await goOnAlone(log, { id: 'a', stateMachine: new MapStateMachine(), prepare });
      };
      const calledOff = recover(cluster.world.host('a').disk, () => Promise.reject(new Error('called off')));
      await expect(cluster.settle(calledOff)).rejects.toThrow('called off');
      await expect(cluster.start('a')).rejects.toMatchObject({ code: 'RAFT_DATA_LOST' });
      const { loss } = await cluster.settle(recover(cluster.world.host('a').disk, async () => []));
      cluster.cut('a');
      await cluster.start('a');
      await cluster.write(['new']);
      // The first entry is that of the election.
      expect(cluster.missing('a')).toEqual(keys.slice((loss?.from ?? 0) - 2));
      expect(loss).toMatchObject(file === newest ? { isEndLost: true } : { from: 22, to: lastIndex, files: [file] });
      expect((await cluster.leader()).status().firstIndex).toBeGreaterThan(loss?.to ?? Infinity);
    },
  );
});

describe('of three servers', () => {
  test('one that compacts its log after a start, before its first write, keeps the entries after its snapshot', async () => {
    const cluster = await new Cluster(['a', 'b', 'c'], { config: { trailingEntries: 0 } }).fill();
    for (const id of ['a', 'b', 'c']) cluster.cut(id);
    const { raft } = await cluster.start('a');
    await cluster.world.run(50);
    const { firstIndex, lastIndex } = raft.status();
    raft.snapshot();
    await cluster.world.run(200);
    expect(raft.status().firstIndex).toBeGreaterThan(firstIndex);
    await cluster.start('b');
    await cluster.write(['new']);
    await cluster.world.run(200);
    expect(raft.status().durableIndex).toBeGreaterThan(lastIndex);
    expect(cluster.missing('a')).toEqual([]);
  });

  test('one gets all its data back after any damage', async () => {
    const original = await new Cluster(['a', 'b', 'c']).fill();
    for (const { what, files } of damaged(original.files('a'), 4_001)) {
      const cluster = new Cluster(['a', 'b', 'c']);
      for (const id of ['a', 'b', 'c']) {
        await cluster.put(id, id === 'a' ? files : original.files(id));
        await cluster.start(id);
      }
      await cluster.world.runUntil(() => cluster.missing('a').length === 0, { withinMs: 20_000, what });
      expect(cluster.missing('a')).toEqual([]);
    }
  });

  test('one that loses power before it has fetched its corrupt entries again gives no vote to a short log', async () => {
    const cluster = await new Cluster(['a', 'b', 'c'], { config: { appendBytesMax: 1, inflightMax: 1 } }).fill();
    const { world } = cluster;
    const late = keys.map((key) => `late-${key}`);
    const restart = async (id: string): Promise<Server> => {
      cluster.cut(id);
      return cluster.start(id);
    };
    // Only a and b have the late writes.
    cluster.cut('c');
    await cluster.write(late);
    cluster.cut('a');
    for (const key of late.slice(1, -1)) cluster.rot('a', key, '.seg');
    const { raft } = await cluster.start('a');
    const shown = raft.status().durableIndex;
    await restart('b');
    await cluster.start('c');
    await world.runUntil(() => raft.status().durableIndex > shown, { withinMs: 60_000, everyMs: 1 });
    cluster.cut('b');
    expect(raft.status().isRecovering).toBe(true);
    const again = await restart('a');
    await world.run(10_000);
    expect(again.raft.status()).toMatchObject({ isRecovering: true, leader: undefined });
    await cluster.start('b');
    await world.run(10_000);
    expect(late.filter((key) => again.map.get(key) === undefined)).toEqual([]);
    expect((await restart('a')).raft.status().isRecovering).toBe(false);
  });

  test('each one stores more entries at once than fit into a segment', async () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    for (const id of ['a', 'b']) await cluster.start(id);
    const raft = await cluster.leader();
    const value = 'v'.repeat(800);
    await cluster.settle(Promise.all(keys.map((key) => raft.propose(encodeMapCommand({ type: 'put', key, value })))));
    const late = await cluster.start('c');
    await cluster.world.run(5_000);
    expect([cluster.missing('c'), late.raft.status().durableIndex]).toEqual([[], raft.status().lastIndex]);
  });

  test('none leads if all have lost the same committed entry', async () => {
    const cluster = await new Cluster(['a', 'b', 'c']).fill();
    for (const id of ['a', 'b', 'c']) cluster.cut(id);
    for (const id of ['a', 'b', 'c']) {
      cluster.rot(id, 'key-120', '.seg');
      await cluster.start(id);
    }
    await cluster.world.run(10_000);
    expect([...cluster.servers.values()].map(({ raft }) => raft.status().leader)).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });

  test('the first one does not take itself for alone if the damage is before the entries that add the others', async () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    for (const id of ['a', 'b', 'c']) await cluster.start(id, { voters: ['a'] });
    await cluster.write(keys.slice(0, 30));
    const raft = await cluster.leader();
    for (const id of ['b', 'c']) {
      await cluster.settle(raft.change([{ type: 'add-learner', id, address: cluster.world.address(id, port) }]));
      await cluster.world.run(500);
      await cluster.settle(raft.change([{ type: 'promote', id }]));
    }
    await cluster.write(keys.slice(30));
    cluster.cut('a');
    cluster.rot('a', 'key-105', '.seg');
    await cluster.start('a', { voters: ['a'] });
    await cluster.world.run(5_000);
    expect(cluster.missing('a')).toEqual([]);
  });
});

describe('a running server', () => {
  const calm = { heartbeatMs: 5_000, electionTimeoutMs: 20_000, quorumTimeoutMs: 40_000 };

  test.each([
    ['.seg', 'key-120'],
    ['.snapshot', 'key-101'],
  ])('finds and repairs damage in a %s file that nobody reads', async (ending, key) => {
    const cluster = await new Cluster(['a'], { config: calm }).fill();
    const raft = await cluster.leader();
    // No entry follows this snapshot, so the next one has the same index.
    if (ending === '.snapshot') raft.snapshot();
    await cluster.world.run(1_000);
    const file = cluster.rot('a', key, ending);
    await cluster.world.run(scrubIntervalMs + 10_000);
    expect(raft.status().damage).toContain(file);
    cluster.cut('a');
    await cluster.start('a');
    await cluster.write(['new']);
    expect(cluster.missing('a')).toEqual([]);
    expect([...cluster.files('a').keys()].filter((name) => name.endsWith('.snapshot'))).toHaveLength(1);
    expect(
      Buffer.from([...cluster.files('a')].find(([name]) => name.endsWith('.snapshot'))?.[1] ?? []).includes(key),
    ).toBe(true);
  });

  test('writes each file again that somebody removes or cuts short, and all of them at once', async () => {
    const names = [...(await new Cluster(['a'], { config: calm }).fill()).files('a').keys()];
    for (const [how, files] of [
      ...names.flatMap((file) => [['remove', [file]] as const, ['cut', [file]] as const]),
      ['remove', names] as const,
    ]) {
      const cluster = await new Cluster(['a'], { config: calm }).fill();
      const { disk } = cluster.world.host('a');
      const hasData = [...cluster.files('a')].some(
        ([file, bytes]) => files.includes(file) && (file.endsWith('state') || Buffer.from(bytes).includes('key-1')),
      );
      for (const file of files) await cluster.settle(how === 'cut' ? disk.truncate(file, 70) : disk.remove(file));
      await cluster.world.run(2 * fileCheckIntervalMs);
      const { damage } = (await cluster.leader()).status();
      expect(hasData && damage === undefined, `${how} ${files.join(' ')} is not reported`).toBe(false);
      await cluster.write(keys.map((key) => `late-${key}`));
      cluster.cut('a');
      const { map } = await cluster.start('a');
      await cluster.write(['new']);
      expect([cluster.missing('a'), map.get('late-key-159')], `${how} ${files.join(' ')}`).toEqual([
        [],
        expect.anything(),
      ]);
    }
  });

  test('that cannot store the snapshot of its leader reports this once, and continues when it can', async () => {
    const cluster = new Cluster(['a', 'b'], { config: { trailingEntries: 0 } });
    for (const id of ['a', 'b']) await cluster.start(id, { voters: ['a'] });
    await cluster.write(keys);
    const raft = await cluster.leader();
    raft.snapshot();
    await cluster.world.run(200);
    const { snapshots } = (cluster.servers.get('b') as Server).log;
    const create = snapshots.create.bind(snapshots);
    snapshots.create = (label) => {
      cluster.world.disk('b').setFaults({ full: true });
      return create(label);
    };
    await cluster.settle(raft.change([{ type: 'add-learner', id: 'b', address: cluster.world.address('b', port) }]));
    await cluster.world.run(2_000);
    expect(cluster.errors).toMatchObject([{ code: 'RAFT_SNAPSHOT_FAILED', cause: { code: 'DISK_FULL' } }]);
    snapshots.create = create;
    cluster.world.disk('b').setFaults({});
    await cluster.world.run(2_000);
    expect(cluster.missing('b')).toEqual([]);
  });

  test('that leads repairs an entry which a new server needs', async () => {
    const cluster = new Cluster(['a', 'b']);
    for (const id of ['a', 'b']) await cluster.start(id, { voters: ['a'] });
    await cluster.write(keys);
    const file = cluster.rot('a', 'key-105', '.seg');
    const raft = await cluster.leader();
    await cluster.settle(raft.change([{ type: 'add-learner', id: 'b', address: cluster.world.address('b', port) }]));
    await cluster.world.run(3_000);
    expect([cluster.missing('b'), raft.status().damage]).toEqual([[], expect.stringContaining(file)]);
  });
});
