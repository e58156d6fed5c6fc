// Whole servers on the simulator's disks and network: one of three continues alone, and the other two come back.
import { createWorld, type World } from '@grp/sim';
import { openLog, type Log } from '@grp/storage';
import { describe, expect, test } from 'vitest';
import { createRaft, encodeMapCommand, MapStateMachine, RaftNetwork, type Raft } from '../src/index.ts';
import { SessionedStateMachine } from '../src/protocol.ts';
import { beginFromSnapshot, goOnAlone, type Survival, indexAfterLoss } from '../src/server/offline.ts';

interface App {
  readonly raft: Raft;
  readonly map: MapStateMachine;
}

/** What is done to a server's log before it starts. */
type Before = (log: Log) => Promise<void>;

const port = 7_950;
const small = { segmentBytes: 65_536, firstSegmentBytes: 65_536, entryBytesMax: 4_096, batchBytesMax: 16_384 };
const put = (key: string): Uint8Array => encodeMapCommand({ type: 'put', key, value: key });

class Cluster {
  readonly names = ['n1', 'n2', 'n3', 'n4'];
  readonly voters = ['n1', 'n2', 'n3'];
  readonly before = new Map<string, Before>();
  /** Of servers that are not in the group `raft`. */
  readonly groups = new Map<string, string>();
  readonly world: World<App>;

  constructor(seed: number) {
    const { names, voters } = this;
    const world: World<App> = createWorld<App>({
      seed,
      nodes: names,
      start: async ({ clock, logger, random, disk, name, streams }) => {
        await this.#prepare(name, () => openLog({ disk, clock, logger, config: small }));
        const log = await openLog({ disk, clock, logger, config: small });
        const map = new MapStateMachine();
        const addresses = Object.fromEntries(voters.map((voter) => [voter, world.address(voter, port)]));
        const network = new RaftNetwork({ streams: streams(port), clock, logger });
        const group = this.groups.get(name) ?? 'raft';
        const bootstrap = voters.includes(name) && group === 'raft' ? { voters, addresses } : undefined;
        const raft = createRaft(
          { log, network, clock, random, logger },
          { id: name, group, stateMachine: map, ...(bootstrap && { bootstrap }) },
        );
        await raft.start();
        return { raft, map };
      },
    });
    this.world = world;
  }

  async #prepare(name: string, open: () => Promise<Log>): Promise<void> {
    const before = this.before.get(name);
    if (before === undefined) return;
    this.before.delete(name);
    const log = await open();
    await before(log);
    await log.close();
  }

  /** The leader among these servers. */
  async leaderOf(names: readonly string[]): Promise<App> {
    const { world } = this;
    const leading = (): App | undefined =>
      names
        .filter((name) => world.state(name) === 'running')
        .flatMap((name) => {
          try {
            const app = world.node(name);
            return app.raft.status().role === 'leader' ? [app] : [];
          } catch {
            return []; // still starting
          }
        })
        .toSorted((a, b) => b.raft.status().term - a.raft.status().term)[0];
    await world.runUntil(() => leading() !== undefined, { withinMs: 20_000, what: 'an election' });
    return leading() as App;
  }

  async write(names: readonly string[], keys: readonly string[]): Promise<void> {
    for (const key of keys) {
      const { raft } = await this.leaderOf(names);
      await this.settle(raft.propose(put(key)));
    }
  }

  async settle<Value>(promise: Promise<Value>): Promise<Value> {
    let isOver = false;
    const over = (): void => void (isOver = true);
    promise.then(over, over);
    await this.world.runUntil(() => isOver, { withinMs: 20_000, everyMs: 1 });
    return promise;
  }

  keysOf(name: string): readonly string[] {
    const { map } = this.world.node(name);
    return ['before-1', 'before-2', 'new-1', 'new-2', 'new-3', 'old-1', 'old-2'].filter(
      (key) => map.get(key) !== undefined,
    );
  }
}

/** n1 continues alone while the others are away; then those come back and write, too. */
async function survive(
  seed: number,
  lineage: string,
): Promise<{ readonly cluster: Cluster; readonly survival: Survival }> {
  const cluster = new Cluster(seed);
  const { world, before, groups } = cluster;
  await cluster.write(['n1', 'n2', 'n3'], ['before-1', 'before-2']);
  await world.run(500);
  for (const name of ['n1', 'n2', 'n3']) world.crash(name, 'host');
  let survival: Survival | undefined;
  before.set('n1', async (log) => {
    survival = await goOnAlone(log, { id: 'n1', stateMachine: new MapStateMachine() });
  });
  groups.set('n1', `raft${lineage}`);
  world.restart('n1');
  await cluster.write(['n1'], ['new-1', 'new-2']);
  world.restart('n2');
  world.restart('n3');
  await cluster.write(['n2', 'n3'], ['old-1', 'old-2']);
  await cluster.write(['n1'], ['new-3']);
  await world.run(3_000);
  return { cluster, survival: survival as Survival };
}

/** Which keys are in the wrong group: none may be. */
function mixed(cluster: Cluster): readonly string[] {
  const wrong = (name: string, foreign: string, own: readonly string[]): readonly string[] => {
    const keys = cluster.keysOf(name);
    const missing = own.filter((key) => !keys.includes(key)).map((key) => `${name} lacks ${key}`);
    return [...keys.filter((key) => key.startsWith(foreign)).map((key) => `${name} has ${key}`), ...missing];
  };
  const common = ['before-1', 'before-2'];
  return [
    ...wrong('n1', 'old', [...common, 'new-1', 'new-2', 'new-3']),
    ...wrong('n2', 'new', common),
    ...wrong('n3', 'new', common),
  ];
}

describe('a survivor that continues alone', () => {
  test('keeps what it has, accepts writes, and shares nothing with the servers of the old group', async () => {
    for (let seed = 1; seed <= 8; seed++) {
      const { cluster, survival } = await survive(seed, '+0a1b2c3d');
      expect(mixed(cluster), `seed ${seed}`).toEqual([]);
      expect(survival.last.index).toBeGreaterThan(2);
      expect(cluster.world.node('n1').raft.status().configuration.voters).toEqual(['n1']);
    }
  });

  test('needs a new name on the wire: with the old one, the two groups do not both elect a leader', async () => {
    const noElection = { code: 'SIM_TIMEOUT', message: expect.stringContaining('an election') };
    await expect(survive(1, '')).rejects.toMatchObject(noElection);
  });

  test('takes in new servers, which get everything', async () => {
    const { cluster } = await survive(1, '+0a1b2c3d');
    const { world, groups } = cluster;
    world.crash('n4', 'host');
    groups.set('n4', 'raft+0a1b2c3d');
    world.restart('n4');
    const { raft } = await cluster.leaderOf(['n1']);
    await cluster.settle(raft.change([{ type: 'add-learner', id: 'n4', address: world.address('n4', port) }]));
    await world.run(2_000);
    await cluster.settle(raft.change([{ type: 'promote', id: 'n4' }]));
    await world.run(1_000);
    expect(cluster.keysOf('n4')).toEqual(cluster.keysOf('n1'));
  });

  test('gives its state machine everything first, which then has the last word', async () => {
    const cluster = new Cluster(1);
    const { world, before, groups } = cluster;
    await cluster.write(['n1', 'n2', 'n3'], ['before-1', 'before-2']);
    await world.run(500);
    for (const name of ['n1', 'n2', 'n3']) world.crash(name, 'host');
    const map = new MapStateMachine();
    const prepare = async () => (map.get('before-2') === undefined ? [] : [put('new-3')]);
    before.set('n1', async (log) => void (await goOnAlone(log, { id: 'n1', stateMachine: map, prepare })));
    groups.set('n1', 'raft+0a1b2c3d');
    world.restart('n1');
    await cluster.leaderOf(['n1']);
    await world.run(500);
    expect(cluster.keysOf('n1')).toEqual(['before-1', 'before-2', 'new-3']);
  });

  test('changes nothing if it is called off', async () => {
    const cluster = new Cluster(1);
    const { world, before } = cluster;
    await cluster.write(['n1', 'n2', 'n3'], ['before-1', 'before-2']);
    await world.run(500);
    world.crash('n1', 'host');
    let found: Survival | undefined;
    before.set('n1', async (log) => {
      const prepare = async (survival: Survival): Promise<never> => {
        found = survival;
        throw new Error('called off');
      };
      await goOnAlone(log, { id: 'n1', stateMachine: new MapStateMachine(), prepare }).catch(() => {});
    });
    world.restart('n1');
    await cluster.write(['n1', 'n2', 'n3'], ['new-1']);
    await world.run(1_000);
    expect(found?.last.index).toBeGreaterThan(2);
    expect(cluster.keysOf('n1')).toEqual(['before-1', 'before-2', 'new-1']);
  });

  test('refuses an empty log', async () => {
    const cluster = new Cluster(1);
    const { world, before } = cluster;
    world.crash('n4', 'host');
    let code = '';
    before.set('n4', async (log) => {
      await goOnAlone(log, { id: 'n4', stateMachine: new MapStateMachine() }).catch((cause: { code: string }) => {
        ({ code } = cause);
      });
    });
    world.restart('n4');
    await world.runUntil(() => code !== '', { withinMs: 5_000 });
    expect(code).toBe('RAFT_LOG_EMPTY');
  });
});

describe('a group that begins from a snapshot', () => {
  test('has its state, and continues after it', async () => {
    const cluster = new Cluster(1);
    const { world, before, groups } = cluster;
    const held = new SessionedStateMachine(new MapStateMachine());
    for (const [at, key] of ['before-1', 'before-2'].entries()) {
      held.apply({
        index: at + 1,
        term: 1,
        payload: { type: 'command', session: 0, sequence: 0, acknowledged: 0, command: put(key) },
      });
    }
    const content = [...(held.snapshot() as Iterable<Uint8Array>)].map((piece) => piece.slice());
    world.crash('n4', 'host');
    before.set('n4', (log) => beginFromSnapshot(log, { id: 'n4', position: { index: 41, term: 7 }, content }));
    groups.set('n4', 'raft+0a1b2c3d');
    world.restart('n4');
    await cluster.write(['n4'], ['new-1']);
    expect(cluster.keysOf('n4')).toEqual(['before-1', 'before-2', 'new-1']);
    const { lastIndex, term } = world.node('n4').raft.status();
    expect([lastIndex > 41, term > 7]).toEqual([true, true]);
  });

  test('is refused where a log is', async () => {
    const cluster = new Cluster(1);
    const { world, before } = cluster;
    await cluster.write(['n1', 'n2', 'n3'], ['before-1']);
    world.crash('n1', 'host');
    let code = '';
    before.set('n1', async (log) => {
      const beginning = { id: 'n1', position: { index: 41, term: 7 }, content: [] };
      await beginFromSnapshot(log, beginning).catch((cause: { code: string }) => {
        ({ code } = cause);
      });
    });
    world.restart('n1');
    await world.runUntil(() => code !== '', { withinMs: 5_000 });
    expect(code).toBe('RAFT_LOG_TAKEN');
  });
});

describe('the index after a loss', () => {
  const now = Date.UTC(2030, 0);

  test('passes all that an earlier restore can have counted, also for a backup of a restored group', () => {
    for (const last of [7, indexAfterLoss(7, now - 1_000) + 7]) {
      expect(indexAfterLoss(last, now + 1_000)).toBeGreaterThan(indexAfterLoss(last, now) + 200_000);
    }
  });

  test.each([0, now - 3_600_000, Date.UTC(2300, 0)])('rises, and keeps 15 digits, if the clock says %i', (wallMs) => {
    const last = indexAfterLoss(7, now);
    const [first, second] = [indexAfterLoss(last, wallMs), indexAfterLoss(last, wallMs + 1_000)];
    expect(Math.min(first, second)).toBeGreaterThanOrEqual(last + 1e9);
    expect(Math.abs(second - first)).toBeGreaterThan(200_000);
    expect(String(second)).toHaveLength(15);
  });
});
