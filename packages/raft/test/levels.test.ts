import { describe, expect, test } from 'vitest';
import type { Raft, RaftNetwork } from '../src/index.ts';
import type { Message } from '../src/protocol/messages.ts';
import { GroupLevel } from '../src/managed/level/group-level.ts';
import { heldMax } from '../src/managed/level/gate.ts';
import { levelEntry, levelInEntry, refusalToRise } from '../src/managed/level/rules.ts';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';

/** What the servers of each release report. The tests play a future release, so that the level can rise. */
const releases = { today: { formatLevel: 6 }, next: { formatLevel: 7 }, newest: { formatLevel: 8 }, ancient: {} };
type Release = keyof typeof releases;
type Joining = Parameters<RaftNetwork['join']>[0];

describe('the rules', () => {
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
});

/** The server `a` with the peers `b` and `c`. `steps` is what it does, in order. */
function serverWith(peers: Record<string, Release | undefined>, { marked = 6, role = 'leader', ports = {} } = {}) {
  const clock = new ManualClock();
  const steps: string[] = [];
  const world = { marked, stateLevel: 1, index: 0, isDiskFull: false };
  const raft = {
    status: () => {
      const configuration = { voters: ['a', 'b'], outgoing: [], learners: ['c'] };
      return { id: 'a', role, configuration };
    },
    async propose(command: Uint8Array) {
      if (role !== 'leader') throw new Error('not the leader');
      steps.push(`propose ${levelInEntry(command)}`);
      return machine.apply(command, ++world.index);
    },
  } as unknown as Raft;
  const logger = recordingLogger();
  const level = new GroupLevel({
    group: () => ({ name: 'chat', wireName: 'chat', raft }),
    newestLevel: 8,
    state: { level: () => world.stateLevel, raise: (to) => void (world.stateLevel = to) },
    mark: {
      read: () => world.marked,
      write(to) {
        if (world.isDiskFull) throw new Error('no space');
        steps.push(`mark ${(world.marked = to)}`);
      },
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

describe('level 6', () => {
  test.each([1, 3])('is marked at startup without an entry, in a directory of level %i', async (marked) => {
    const { level, after } = serverWith({}, { marked });
    expect([await after(), level.required, level.current]).toEqual([['mark 6'], 6, 1]);
  });

  test('cannot be prevented by formatLevelMax', async () => {
    const { level, logger, after } = serverWith({}, { marked: 3, ports: { levelMax: 3 } });
    expect([await after(), level.facts]).toEqual([['mark 6'], { formatLevel: 6, isLevelHeld: true }]);
    expect(JSON.stringify(logger.lines)).toMatch(/warn.*formatLevelMax cannot lower/);
  });

  test('is told to each peer, and keeps out one that cannot read it', async () => {
    const { network, send, logger, after } = serverWith({ b: 'today', c: 'ancient' });
    for (const peer of ['b', 'c']) {
      network.connected(peer);
      send(peer);
    }
    expect(await after(2_000)).toEqual(['tell b 6', 'tell c 6', 'send b', 'tell c 6']);
    expect(logger.lines.filter(({ event }) => event === 'raft.kept-out')).toHaveLength(1);
  });

  test('does not hide the entries of lower levels from the state', () => {
    const { level, machine, world } = serverWith({});
    machine.apply(levelEntry(4), 1);
    machine.apply(levelEntry(2), 2);
    expect([world.stateLevel, level.current]).toEqual([4, 4]);
  });
});

describe('a leader', () => {
  test('sends nothing to its peers during withoutPeers, and resumes even if the work fails', async () => {
    const { level, network, send, after } = serverWith({ c: 'today' });
    network.connected('c');
    await after();
    const failing = level.withoutPeers(async () => {
      send('c');
      expect(await after()).toEqual([]);
      throw new Error('no snapshot');
    });
    await expect(failing).rejects.toThrow('no snapshot');
    send('c');
    expect(await after()).toEqual(['send c']);
  });

  test('marks its directory before it proposes the level, once for all requests', async () => {
    const { level, after } = serverWith({ b: 'newest', c: 'next' });
    expect(await Promise.all([level.raise(7), level.raise(7)])).toEqual([undefined, undefined]);
    expect(await after()).toEqual(['mark 7', 'propose 7']);
    expect(level.current).toBe(7);
  });

  test.each([
    ['today', /c has an older release/],
    [undefined, /c does not respond/],
  ] as const)('changes nothing while a learner has the release %s', async (release, words) => {
    const { level, after } = serverWith({ b: 'newest', c: release });
    expect((await level.raise(7))?.problem).toMatch(words);
    expect([await after(5_000), level.current]).toEqual([[], 1]);
  });

  test('rises up to the level that it holds, and names the setting beyond it', async () => {
    const { level, after } = serverWith({ b: 'newest', c: 'newest' }, { ports: { levelMax: 7 } });
    expect(await level.raise(8)).toEqual({
      problem: expect.stringMatching(/a holds level 7.*formatLevelMax/),
      isFinal: true,
    });
    expect([await level.raise(7), await after()]).toEqual([undefined, ['mark 7', 'propose 7']]);
  });

  test('proposes nothing while its directory cannot be marked', async () => {
    const { level, world, after } = serverWith({ b: 'newest', c: 'newest' });
    world.isDiskFull = true;
    expect((await level.raise(7))?.problem).toMatch(/a cannot write/);
    expect(await after(1_000)).toEqual([]);
  });
});

describe('a server', () => {
  test('that does not lead raises nothing', async () => {
    const { level, after } = serverWith({ b: 'newest', c: 'newest' }, { role: 'follower' });
    await expect(level.raise(7)).rejects.toThrow('not the leader');
    expect(await after()).toEqual([]);
  });

  test('that does not lead still names an older server, which may be its leader', async () => {
    const { level } = serverWith({ b: 'next', c: 'newest' }, { role: 'follower' });
    expect((await level.raise(8))?.problem).toMatch(/b has an older release/);
  });

  test('that holds a lower level than its group has stays in it, warns, and stops further rises', () => {
    const { level, logger } = serverWith({}, { marked: 7, ports: { levelMax: 6 } });
    expect(level.facts).toEqual({ formatLevel: 7, isLevelHeld: true });
    expect(JSON.stringify(logger.lines)).toMatch(/warn.*formatLevelMax cannot lower/);
  });

  test('reports its level on open connections before it sends anything more', async () => {
    const { level, network, send, after } = serverWith({ b: 'newest' });
    network.connected('b');
    await after();
    expect(level.follow(7)).toBe(true);
    for (let count = 0; count < heldMax + 5; count++) send('b');
    expect(await after()).toEqual(['mark 7', 'tell b 7', ...Array<string>(heldMax).fill('send b')]);
  });

  test('does not respond to a peer of a higher level before its directory is marked', () => {
    const { level, world } = serverWith({});
    world.isDiskFull = true;
    expect(level.follow(7)).toBe(false);
    world.isDiskFull = false;
    expect([level.follow(7), world.marked]).toEqual([true, 7]);
  });

  test('asks again on each connection, and keeps out a peer that has returned with an older release', async () => {
    const peers: Record<string, Release | undefined> = { b: 'next' };
    const { network, link, clock, send, receive, after } = serverWith(peers, { marked: 7 });
    const talk = async (): Promise<readonly string[]> => {
      send('b');
      const before = await after();
      receive('b');
      return [...before, ...(await after())];
    };
    network.connected('b');
    expect(await talk()).toEqual(['tell b 7', 'send b', 'receive b']);
    network.disconnected('b');
    peers['b'] = 'today';
    network.connected('b');
    expect(await talk()).toEqual(['tell b 7']);
    expect(await talk()).toEqual([]);
    network.disconnected('b');
    peers['b'] = undefined;
    network.connected('b');
    expect(await talk()).toEqual(['tell b 7', 'receive b']);
    peers['b'] = 'newest';
    expect(await after(100)).toEqual(['tell b 7']);
    expect(await talk()).toEqual(['send b', 'receive b']);
    link.close();
    expect(clock.pendingCount).toBe(0);
  });

  test('takes the level that a command has given its state', () => {
    const { level, machine, world } = serverWith({});
    world.stateLevel = 2;
    machine.apply(Uint8Array.of(1), 7);
    expect(level.current).toBe(2);
  });

  test('tries again to mark its directory', async () => {
    const { level, world, after } = serverWith({});
    world.isDiskFull = true;
    level.follow(7);
    world.isDiskFull = false;
    expect(await after(1_000)).toEqual(['mark 7']);
  });

  test('ignores a level that this release does not read', async () => {
    const { level, machine, after } = serverWith({});
    machine.apply(levelEntry(99), 1);
    level.follow(99);
    expect([await after(), level.current]).toEqual([[], 1]);
  });
});
