import { describe, expect, test } from 'vitest';
import type { Message, Raft, RaftNetwork } from '../src/index.ts';
import { GroupLevel } from '../src/managed/level/group-level.ts';
import { heldMax } from '../src/managed/level/gate.ts';
import { levelEntry, levelInEntry, levelReadBy, markFor, refusalToRise } from '../src/managed/level/rules.ts';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';

/** What the servers of each release report. */
const releases = { b3ef1ef1: {}, '508310f0': { commandVersion: 1 }, today: { commandVersion: 1, formatLevel: 3 } };
type Release = keyof typeof releases;
type Joining = Parameters<RaftNetwork['join']>[0];

describe('the rules', () => {
  test('tell the releases apart by their responses', () => {
    expect(Object.values(releases).map((facts) => levelReadBy(facts))).toEqual([1, 2, 3]);
    expect(levelReadBy({ commandVersion: 2, formatLevel: 5 })).toBe(5);
  });

  test('let a level rise only if every server has said that it reads it', () => {
    const [reads, old, silent] = [
      { id: 'b', reads: 3 },
      { id: 'c', reads: 1 },
      { id: 'd', reads: undefined },
    ];
    expect(refusalToRise('chat', 2, [])).toBeUndefined();
    expect(refusalToRise('chat', 3, [reads])).toBeUndefined();
    expect(refusalToRise('chat', 2, [reads, silent])).toEqual({
      problem: expect.stringMatching(/d does not respond.*"grp raft remove d --group chat"/),
      isFinal: false,
    });
    expect(refusalToRise('chat', 2, [old, silent])).toEqual({
      problem: expect.stringMatching(/c has an older release.*d does not respond/),
      isFinal: true,
    });
  });

  test('replace the mark by a snapshot only for the level that commit 508310f0 reads', () => {
    expect([markFor(1, 1), markFor(2, 1), markFor(2, 2), markFor(3, 2), markFor(3, 3)]).toEqual([1, 2, 1, 3, 3]);
  });
});

/** The server `a` with the peers `b` and `c`. `steps` is what it does, in order. */
function serverWith(peers: Record<string, Release | undefined>, { marked = 1, role = 'leader', ports = {} } = {}) {
  const clock = new ManualClock();
  const steps: string[] = [];
  const world = { marked, stateLevel: 1, index: 0, snapshotIndex: 0, isDiskFull: false };
  const raft = {
    status: () => {
      const configuration = { voters: ['a', 'b'], outgoing: [], learners: ['c'] };
      return { id: 'a', role, configuration, snapshotIndex: world.snapshotIndex };
    },
    async propose(command: Uint8Array) {
      if (role !== 'leader') throw new Error('not the leader');
      steps.push(`propose ${levelInEntry(command)}`);
      return machine.apply(command, ++world.index);
    },
    snapshot: () => void steps.push('snapshot'),
  } as unknown as Raft;
  const logger = recordingLogger();
  const level = new GroupLevel({
    group: () => ({ name: 'chat', wireName: 'chat', raft }),
    state: { level: () => world.stateLevel, raise: (to) => void (world.stateLevel = to) },
    mark: {
      read: () => world.marked,
      write(to) {
        if (world.isDiskFull) throw new Error('no space');
        steps.push(`mark ${(world.marked = to)}`);
      },
      remove: () => void steps.push(`mark ${(world.marked = 1)}`),
    },
    async ask(id, request) {
      if (request.level !== undefined) steps.push(`tell ${id} ${request.level}`);
      const release = peers[id];
      if (release === undefined) throw new Error('no answer');
      return { id, ...releases[release] };
    },
    clock,
    logger,
    ...ports,
  });
  const machine = level.watch({ apply: () => new Uint8Array(0), snapshot: () => new Uint8Array(0), restore: () => {} });
  let network = {} as Joining;
  const own = { receive: (from: string) => steps.push(`receive ${from}`), connected() {}, disconnected() {} };
  const link = level.join(own as unknown as Joining, (options) => {
    network = options;
    return { send: (to) => void steps.push(`send ${to}`), configure() {}, close() {} };
  });
  const message = {} as Message;
  /** Returns the steps since the last call. */
  const after = async (ms = 0): Promise<readonly string[]> => {
    await clock.advance(ms);
    return steps.splice(0);
  };
  const send = (to: string): void => link.send(to, message);
  return {
    level,
    machine,
    world,
    logger,
    network,
    link,
    clock,
    after,
    send,
    receive: (from: string) => network.receive(from, message),
  };
}

describe('a leader', () => {
  test('marks its directory before it proposes the level, once for all requests', async () => {
    const { level, after } = serverWith({ b: 'today', c: '508310f0' });
    expect(await Promise.all([level.raise(2), level.raise(2)])).toEqual([undefined, undefined]);
    expect(await after()).toEqual(['mark 2', 'propose 2']);
    expect(level.current).toBe(2);
  });

  test.each([
    ['b3ef1ef1', /c has an older release/],
    [undefined, /c does not respond/],
  ] as const)('changes nothing while a learner has the release %s', async (release, words) => {
    const { level, after } = serverWith({ b: 'today', c: release });
    expect((await level.raise(2))?.problem).toMatch(words);
    expect([await after(5_000), level.current]).toEqual([[], 1]);
  });

  test('rises up to the level that it holds, and names the setting beyond it', async () => {
    const { level, after } = serverWith({ b: 'today', c: 'today' }, { ports: { levelMax: 2 } });
    expect(await level.raise(3)).toEqual({
      problem: expect.stringMatching(/a holds level 2.*formatLevelMax/),
      isFinal: true,
    });
    expect([await level.raise(2), await after()]).toEqual([undefined, ['mark 2', 'propose 2']]);
  });

  test.each([
    ['a database', true, undefined],
    ['another state', false, expect.stringContaining('c does not respond')],
  ])('of %s uses its first level while a later server is down: %s', async (_, isDatabase, problem) => {
    const ports = { isEmbedded: true, isDatabase, founders: () => ['a', 'b'] };
    const { level } = serverWith({}, { marked: 5, ports });
    expect((await level.raise(4))?.problem).toEqual(problem);
  });

  test('proposes nothing while its directory cannot be marked', async () => {
    const { level, world, after } = serverWith({ b: 'today', c: 'today' });
    world.isDiskFull = true;
    expect((await level.raise(2))?.problem).toMatch(/a cannot write/);
    expect(await after(1_000)).toEqual([]);
  });
});

describe('a server', () => {
  test('that does not lead raises nothing', async () => {
    const { level, after } = serverWith({ b: 'today', c: 'today' }, { role: 'follower' });
    await expect(level.raise(2)).rejects.toThrow('not the leader');
    expect(await after()).toEqual([]);
  });

  test('that does not lead still names an older server, which may be its leader', async () => {
    const { level } = serverWith({ b: '508310f0', c: 'today' }, { role: 'follower' });
    expect((await level.raise(3))?.problem).toMatch(/b has an older release/);
  });

  test('that holds a lower level than its group has stays in it, warns, and stops further rises', () => {
    const { level, logger } = serverWith({}, { marked: 5, ports: { levelMax: 4 } });
    expect(level.facts).toEqual({ formatLevel: 5, isLevelHeld: true });
    expect(JSON.stringify(logger.lines)).toMatch(/warn.*formatLevelMax cannot lower/);
  });

  test('reports a blocked snapshot, also during a retry, until one succeeds or the level has risen', async () => {
    const { level, machine, world } = serverWith({ b: 'today', c: 'today' });
    level.blockSnapshot(3, 'c holds level 2');
    machine.snapshot();
    expect(level.snapshotProblem).toBe('c holds level 2');
    world.snapshotIndex++;
    expect(level.snapshotProblem).toBeUndefined();

    level.blockSnapshot(3, 'c holds level 2');
    expect(level.snapshotProblem).toBe('c holds level 2');
    await level.raise(3);
    expect(level.snapshotProblem).toBeUndefined();
  });

  test('at level 1 asks nobody', async () => {
    const { network, send, after } = serverWith({ b: 'b3ef1ef1' });
    network.connected('b');
    send('b');
    expect(await after()).toEqual(['send b']);
  });

  test('reports its level on open connections before it sends anything more', async () => {
    const { level, network, send, after } = serverWith({ b: 'today' });
    network.connected('b');
    expect(level.follow(2)).toBe(true);
    for (let count = 0; count < heldMax + 5; count++) send('b');
    expect(await after()).toEqual(['mark 2', 'tell b 2', ...Array<string>(heldMax).fill('send b')]);
  });

  test('does not respond to a peer of a higher level before its directory is marked', () => {
    const { level, world } = serverWith({});
    world.isDiskFull = true;
    expect(level.follow(2)).toBe(false);
    world.isDiskFull = false;
    expect([level.follow(2), world.marked]).toEqual([true, 2]);
  });

  test('asks again on each connection, and keeps out a peer that has returned with an older release', async () => {
    const peers: Record<string, Release | undefined> = { b: '508310f0' };
    const { network, link, clock, send, receive, after } = serverWith(peers, { marked: 2 });
    const talk = async (): Promise<readonly string[]> => {
      send('b');
      const before = await after();
      receive('b');
      return [...before, ...(await after())];
    };
    network.connected('b');
    expect(await talk()).toEqual(['tell b 2', 'send b', 'receive b']);
    network.disconnected('b');
    peers['b'] = 'b3ef1ef1';
    network.connected('b');
    expect(await talk()).toEqual(['tell b 2']);
    expect(await talk()).toEqual([]);
    network.disconnected('b');
    peers['b'] = undefined;
    network.connected('b');
    expect(await talk()).toEqual(['tell b 2', 'receive b']);
    peers['b'] = 'today';
    expect(await after(100)).toEqual(['tell b 2']);
    expect(await talk()).toEqual(['send b', 'receive b']);
    link.close();
    expect(clock.pendingCount).toBe(0);
  });

  test('takes the level of features that commit 508310f0 has used, and keeps its mark until a snapshot has them', async () => {
    const { level, machine, world, after } = serverWith({});
    world.stateLevel = 2;
    machine.apply(Uint8Array.of(1), 7);
    expect(level.current).toBe(2);
    world.snapshotIndex = 6;
    expect(await after(5_000)).toEqual(['mark 2', 'snapshot']);
    world.snapshotIndex = 7;
    expect(await after(5_000)).toEqual(['mark 1']);
  });

  test('marks its directory again if a snapshot of level 1 arrives', async () => {
    const { machine, world, after } = serverWith({});
    for (const stateLevel of [2, 1]) {
      world.stateLevel = stateLevel;
      machine.restore(new Uint8Array(0), { isFirst: true, isLast: true });
      expect(await after(5_000)).toEqual(stateLevel === 2 ? [] : ['mark 2']);
    }
  });

  test('ignores a level that this release does not read', async () => {
    const { level, machine, after } = serverWith({});
    machine.apply(levelEntry(99), 1);
    level.follow(99);
    expect([await after(), level.current]).toEqual([[], 1]);
  });
});
