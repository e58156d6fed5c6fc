import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { describe, expect, test } from 'vitest';
import { ClientStore, FailoverLog, isExpectedStore, StoreIdentity, storeName, successorMark } from '../src/internal.ts';

const [given, learnt] = ['tunnel:1', 'node:2'];

test.each<[string, string | undefined, string | undefined, boolean]>([
  ['the same store', storeName('a+', true), 'a+', true],
  ['the same store, before it knows that the id is final', storeName('a+', false), 'a+', true],
  ['another store', storeName('b+', true), 'a+', false],
  ['another store, whose id is not final', storeName('b+', false), 'a+', false],
  ['a restored copy of the store', storeName('a+0000abcd', true), 'a+', false],
  ['no group yet', storeName(undefined, false), 'a+', false],
  ['a release that names no store', undefined, 'a+', true],
  ['any store, if the client knows none', storeName('b+', true), undefined, true],
])('a server with %s: %s for %s is accepted: %s', (_, name, expected, isAccepted) => {
  expect(isExpectedStore(name, expected)).toBe(isAccepted);
});

describe('the store of a client', () => {
  test('is what a given address names first', () => {
    const store = new StoreIdentity({ given: [given] });
    store.record(learnt, 'b+');
    expect(store.id).toBeUndefined();

    store.record(given, 'a+');
    store.record(learnt, 'b+');
    expect([store.id, store.generation]).toEqual(['a+', 0]);
  });

  test('is known when a learnt server confirms the id that was not final at a given one', () => {
    const store = new StoreIdentity({ given: [given] });
    store.record(given, '?a+');
    store.record(learnt, 'b+');
    expect(store.id).toBeUndefined();

    store.record(learnt, 'a+');
    expect([store.id, store.generation]).toEqual(['a+', 0]);
  });

  test.each(['a+', '?a+', '', undefined, 'b+', '?b+', 'b+0000abcd'])('stays if a given address names %j', (name) => {
    const store = new StoreIdentity({ given: [given], id: 'a+' });
    store.record(given, name);
    expect([store.id, store.generation]).toEqual(['a+', 0]);
  });

  test('is never a name that would break a header', () => {
    const store = new StoreIdentity({ given: [given] });
    store.record(given, 'b\r\n');
    expect(store.id).toBeUndefined();
  });

  // The names are those at two given addresses, and at a learnt one. A silent address has the empty name.
  test.each<[string, string[], string | undefined]>([
    ['stays beside a trial node', ['b+', 'a+', ''], undefined],
    ['stays beside a rehearsal', ['b+1', '', 'a+'], undefined],
    ['stays while only a learnt address serves it', ['b+', 'b+', 'a+'], undefined],
    ['stays beside a trial node while all its servers restart', ['b+', '', ''], undefined],
    ['stays if the given addresses lead to two other stores', ['b+', 'c+', 'b+'], undefined],
    ['stays until its replacement serves', ['?b+1', '?b+1', ''], undefined],
    ['follows a restore at one given address', ['c+', 'b+1', '?a+'], 'b+1'],
    ['follows a new store at all given addresses', ['b+', '?b+', ''], 'b+'],
    ['prefers its recovered group to a rehearsal', ['c+1', '', 'b.a-+2'], 'b.a-+2'],
  ])('%s', (_, names, next) => {
    const servers = [given, 'other:1', learnt];
    const store = new StoreIdentity({ given: servers.slice(0, 2), id: 'a+' });
    expect(store.nextStore(servers.map((server, at) => ({ server, name: names[at] ?? '' })))?.name).toBe(next);
  });

  test('follows an emptied server at one of the default ports of its host', () => {
    const store = new StoreIdentity({ given: [['host:443', 'host:7951']], id: 'a+' });
    const emptied = { server: 'host:7951', name: 'b+' };
    expect(store.nextStore([{ server: 'host:443', name: '' }, emptied])).toBe(emptied);
  });
});

describe('the probes of a client', () => {
  const second = 'node:3';
  const recovered = `b${successorMark('a+')}+1`;

  /** An address without a name never responds. */
  function open(first: string, names: Record<string, string | undefined>) {
    const [clock, logger, asked] = [new ManualClock(), recordingLogger(), [] as string[]];
    const nameAt = async (server: string) => (asked.push(server), names[server] ?? new Promise<never>(() => {}));
    const servers = () => [learnt, second, given];
    const store = new ClientStore({ given: [given] }, { clock, logger, prefix: 'kv', servers, nameAt, onChange() {} });
    store.record(given, first);
    const repeat = async (seconds: number, event: 'used' | 'refused') => {
      for (let tick = 0; tick < 4 * seconds; tick++) {
        store[event]();
        await new Promise(setImmediate);
        clock.advanceSync(250);
      }
    };
    return { store, logger, asked, repeat };
  }

  test.each<[string, string, (string | undefined)[], string, string[]]>([
    ['follow its recovered group', 'a+', [undefined, recovered], recovered, ['store-changed']],
    ['follow it beside a fenced server', 'a+', ['?a+', recovered], recovered, ['store-changed']],
    ['follow a second recovery', recovered, [undefined, 'c.b-1+2'], 'c.b-1+2', ['store-changed']],
    ['follow a restore that a given address names', 'a+', ['c+1', 'c+1'], 'c+1', ['store-changed']],
    ['follow an emptied server', 'a+', ['c+'], 'c+', ['store-changed']],
    ['stay while the former group serves', 'a+', [undefined, recovered, 'a+'], 'a+', []],
    ['wait until the recovered group serves', 'a+', [undefined, `?${recovered}`], 'a+', []],
    ['do not follow a fork', 'a+', [undefined, 'c+1'], 'a+', []],
    ['do not follow the recovery of another lineage', 'a+', [undefined, 'b.a-7+1'], 'a+', []],
    ['stay and warn after a cutover', 'a+', ['c+', 'c+', 'a+'], 'a+', ['stores-differ']],
    ['stay at a new store after a cutover', '?a+', ['c+', 'a+'], 'a+', ['stores-differ']],
  ])('%s', async (_, first, [atGiven, atLearnt, atSecond], id, events) => {
    const { store, logger, repeat } = open(first, { [given]: atGiven, [learnt]: atLearnt, [second]: atSecond });
    await repeat(10, 'refused');
    expect([store.id, logger.events()]).toEqual([id, events.map((event) => `kv.client-${event}`)]);
  });

  test('are soon without a final id, and then rare, and only warn', async () => {
    const names = { [given]: 'b+', [learnt]: 'b+', [second]: 'b+' };
    const { store, logger, asked, repeat } = open('?a+', names);
    await repeat(1, 'used');
    expect([store.id, asked.splice(0).length, logger.lines]).toEqual(['b+', 3, []]);

    names[given] = 'c+';
    await repeat(65, 'used');
    expect([store.id, asked, logger.events()]).toEqual(['b+', [given, given], ['kv.client-stores-differ']]);
  });

  test('end with the client', async () => {
    const { store, asked, repeat } = open('a+', { [learnt]: recovered });
    await repeat(1, 'refused');
    store.close();
    await repeat(10, 'refused');
    expect([store.id, asked.length]).toEqual(['a+', 3]);
  });

  test('are not undone by a fenced server that returns at a given address', () => {
    const { store } = open(recovered, {});
    store.record(given, '?a+');
    expect([store.id, store.generation]).toEqual([recovered, 0]);
  });
});

describe('the log of a client', () => {
  function open() {
    const [clock, logger] = [new ManualClock(), recordingLogger()];
    return { clock, logger, log: new FailoverLog(logger, clock, 'kv') };
  }

  test('is empty while one server responds, and names each failover and recovery', () => {
    const { logger, log } = open();
    for (const server of ['a', 'a']) log.succeeded(server);
    expect(logger.lines).toEqual([]);

    log.retry('a', 'a is down');
    log.succeeded('a');
    for (const server of ['b', 'b']) log.succeeded(server);
    expect(logger.lines).toEqual([
      { level: 'info', event: 'kv.client-retry', server: 'a', problem: 'a is down' },
      { level: 'info', event: 'kv.client-recovered', server: 'a' },
      { level: 'info', event: 'kv.client-failover', from: 'a', to: 'b' },
    ]);
  });

  test('has a few lines for 1,100 retries in 11 seconds, and counts the others', () => {
    const { clock, logger, log } = open();
    for (let attempt = 0; attempt < 1_100; attempt++) {
      log.retry('a', 'a is down');
      log.otherStore('b');
      clock.advanceSync(10);
    }
    expect(logger.lines.map(({ event, skipped }) => [event, skipped])).toEqual([
      ['kv.client-retry', undefined],
      ['kv.client-other-store', undefined],
      ['kv.client-retry', 499],
      ['kv.client-retry', 499],
    ]);
  });
});
